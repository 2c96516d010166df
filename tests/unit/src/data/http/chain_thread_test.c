/* The middleware contract, tested with three instances of one type. */
#include "../rig.h"
#include "base/asan.h"
#include "data/http/chain.h"
#include "data/http/respond.h"
#include "data/middleware/registry.h"

#include <stdio.h>
#include <string.h>

struct settings {
	const char *name, *path, *host;
	unsigned suspend_ms, refuses, replaces;
};

struct state {
	struct timer timer;
	struct http_exchange *x;
};

static const struct config_middleware groups[3]; /* only identify the instances */
static struct settings instances[3];
static atomic_uint entered, cancelled, ended;
static struct state *last_state; /* set before `entered` is counted */
static struct http_exchange *last_exchange;
static struct http_conn *last_conn;

static void on_timer(struct timer *t)
{
	middleware_resume(container_of(t, struct state, timer)->x);
}

static enum middleware_result on_resume(const struct middleware_call *call)
{
	const struct settings *s = &instances[call->group - groups];
	struct http_edits *edits = &call->x->request_edits;

	if (s->refuses) {
		http_respond_text(
			call->x, &(struct http_local_response){.status = s->refuses}, NULL);
		return MIDDLEWARE_RESPONDED;
	}
	http_edits_add(edits, span_str("Seen"), span_str(s->name));
	http_edits_remove(edits, span_str("Last"));
	http_edits_add(edits, span_str("Last"), span_str(s->name));
	return MIDDLEWARE_CONTINUE;
}

static enum middleware_result on_request(const struct middleware_call *call)
{
	const struct settings *s = &instances[call->group - groups];
	struct loop *loop = call->x->conn->loop;
	struct state *state = call->state;

	last_state = state;
	last_exchange = call->x;
	last_conn = call->x->conn;
	entered++;
	if (s->path)
		middleware_set_path(call->x, span_str(s->path));
	if (s->host)
		middleware_set_host(call->x, span_str(s->host));
	if (s->suspend_ms == 0)
		return on_resume(call);
	state->x = call->x;
	timer_init(&state->timer, on_timer);
	loop_set_timer(loop, &state->timer, mono_add_ms(loop_now(loop), s->suspend_ms));
	return MIDDLEWARE_SUSPEND;
}

static void on_cancel(const struct middleware_call *call)
{
	struct state *state = call->state;

	loop_stop_timer(call->x->conn->loop, &state->timer);
	cancelled++;
}

static enum middleware_result on_response(
	const struct middleware_call *call, struct http_response *response)
{
	const struct settings *s = &instances[call->group - groups];

	if (response->status == s->replaces) {
		http_respond_text(call->x, &(struct http_local_response){.status = 410}, NULL);
		return MIDDLEWARE_RESPONDED;
	}
	http_edits_add(&response->edits, span_str("Seen"), span_str(s->name));
	return MIDDLEWARE_CONTINUE;
}

static void on_end(const struct middleware_call *call)
{
	(void)call;
	ended++;
}

static const struct middleware_hooks test_hooks = {
	.name = "test",
	.state_size = sizeof(struct state),
	.on_request = on_request,
	.on_resume = on_resume,
	.on_cancel = on_cancel,
	.on_response = on_response,
	.on_end = on_end,
};

static void compile(struct generation *g)
{
	middleware_compile(g);
	for (size_t i = 0; i < 3; i++)
		http_chain_append(g->arena, &g->chains[0][0],
			(struct http_chain_step){
				.hooks = &test_hooks, .group = &groups[i], .settings = &groups[i]});
}

static struct rig *rig;
static struct rig_pair pair;

/* Sends a request through instances a, b and c. */
static void start(struct settings b, struct settings c)
{
	b.name = "b";
	c.name = "c";
	instances[0] = (struct settings){.name = "a"};
	instances[1] = b;
	instances[2] = c;
	entered = cancelled = ended = 0;
	rig = rig_new(&(struct rig_options){.http = "{ backend = \"b\"; }", .compile = compile});
	pair = (struct rig_pair){rig_connect(rig), -1};
	CHECK(send_text(pair.client, "GET /old?q HTTP/1.1\r\nHost: site\r\nLast: client\r\n\r\n"));
}

static const char *forwarded(void)
{
	pair.server = rig_accept(rig, 0);
	return head(pair.server);
}

static void finish(unsigned n_entered, unsigned n_cancelled)
{
	CHECK(UNTIL(rig, ended == n_entered));
	rig_close(&pair);
	rig_free(rig);
	CHECK(entered == n_entered && ended == n_entered && cancelled == n_cancelled);
}

static void expect_only_first_hook(const char *status_line)
{
	const char *h = head(pair.client);

	CHECK(begins(h, status_line));
	CHECK(strstr(h, "Seen: a") && !strstr(h, "Seen: b") && !strstr(h, "Seen: c"));
}

static void order(void)
{
	const char *h;

	start((struct settings){0}, (struct settings){0});
	h = forwarded();
	CHECK(strstr(h, "Seen: a\r\nSeen: b\r\nSeen: c\r\nLast: c\r\n") && !strstr(h, "client"));
	CHECK(send_text(pair.server, "HTTP/1.1 204 No Content\r\n\r\n"));
	CHECK(strstr(head(pair.client), "Seen: c\r\nSeen: b\r\nSeen: a\r\n"));
	finish(3, 0);
}

static void rewriting(void)
{
	const char *h;

	start((struct settings){.path = "/new", .host = "inner:81", .suspend_ms = 1},
		(struct settings){.path = "/a\r\nb", .host = "a b", .suspend_ms = 1});
	h = forwarded();
	CHECK(begins(h, "GET /new?q HTTP/1.1\r\nHost: inner:81\r\n"));
	CHECK(strstr(h, "X-Forwarded-Host: site\r\n"));
	CHECK(send_text(pair.server, "HTTP/1.1 204 No Content\r\n\r\n"));
	finish(3, 0);
}

static void responding(void)
{
	start((struct settings){.refuses = 403, .suspend_ms = 1}, (struct settings){0});
	expect_only_first_hook("HTTP/1.1 403 ");
	finish(2, 0);
}

static void cancellation(void)
{
	start((struct settings){.suspend_ms = 60000}, (struct settings){0});
	CHECK(UNTIL(rig, entered == 2));
	reset(&pair.client);
	finish(2, 1);
}

static void replacing_upstream(void)
{
	start((struct settings){.replaces = 500}, (struct settings){0});
	forwarded();
	CHECK(send_text(pair.server, "HTTP/1.1 500 Oops\r\nContent-Length: 9\r\n\r\npart"));
	expect_only_first_hook("HTTP/1.1 410 ");
	CHECK(got_end(pair.server));
	finish(3, 0);
}

static void replacing_local(void)
{
	start((struct settings){.replaces = 403}, (struct settings){.refuses = 403});
	expect_only_first_hook("HTTP/1.1 410 ");
	finish(3, 0);
}

#if ASAN_ENABLED
static void poisoning(void)
{
	start((struct settings){.suspend_ms = 60000}, (struct settings){0});
	CHECK(UNTIL(rig, entered == 2));
	CHECK(!asan_is_poisoned(last_state) && asan_is_poisoned(last_state + 1));
	CHECK(!asan_is_poisoned(last_exchange) && asan_is_poisoned(last_exchange + 1));
	reset(&pair.client);
	CHECK(UNTIL(rig, asan_is_poisoned(last_conn)));
	CHECK(asan_is_poisoned(last_state) && asan_is_poisoned(last_exchange));
	finish(2, 1);
}
#endif

int main(void)
{
	static const struct tap_case cases[] = {
		{"requests run in order and responses in reverse", order},
		{"valid rewrites survive suspension and invalid ones are refused", rewriting},
		{"a response skips the rest of the chain", responding},
		{"a client reset cancels a suspended request", cancellation},
		{"a server's response can be replaced", replacing_upstream},
		{"a local response can be replaced", replacing_local},
#if ASAN_ENABLED
		{"ASan sees the bounds and the end of a request's memory", poisoning},
#endif
	};

	return tap_run(cases, sizeof(cases) / sizeof(cases[0]));
}
