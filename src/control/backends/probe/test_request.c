#include "config-build.h"

#include "control/backends/probe/test_request.h"

#include "config/middleware/type.h"
#include "control/backends/probe/probe.h"
#include "net/local_addr.h"
#include "runtime/failure.h"
#include "textbuf/textbuf.h"
#include "tls/client.h"

#include <openssl/err.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

_Static_assert(TEST_HEADERS_MAX + 2 + 4 <= PROBE_HEADERS_MAX, "a probe adds up to four headers");

struct test_request {
	struct probe *probe;
	struct generation *generation; /* keeps the plan's settings alive; NULL after the result */
	struct probe_plan plan;
	struct config_health health;
	struct config_health_header headers[TEST_HEADERS_MAX + 2];
	struct tls_client tls;				   /* the backend's, with another name */
	char name[HOSTNAME_SIZE], host[HOSTNAME_SIZE + 8]; /* SNI, and the Host header */
	struct textbuf path;
	struct probe_record record;
	void (*done)(void *arg);
	void *arg;
};

/* --- targets --- */

struct test_target test_target_of_server(const struct server *s, bool is_passthrough)
{
	const struct config_backend *b = s->backend->conf;
	const char *name = s->initial.host.name;
	struct test_target target = {.addr = s->addr,
		.backend = b,
		.tls = is_passthrough || b->tls,
		.http2 = !is_passthrough && b->protocol == PROTOCOL_H2C,
		.proxy = b->proxy_protocol,
		.is_passthrough = is_passthrough};

	snprintf(target.name, sizeof(target.name), "%s", name ? name : "");
	return target;
}

const struct server *test_request_server(const struct backend *b, const char *address)
{
	const struct server *found = NULL;
	char text[ADDR_TEXT_MAX];

	for (size_t i = 0; i < b->n_servers; i++) {
		const struct server *s = b->servers[i];

		if (s->unresolved || s->admin != SERVER_READY)
			continue;
		if (strcmp(addr_format(&s->addr, text), address) == 0)
			return s;
		if (!found || (!server_is_up(found) && server_is_up(s)))
			found = s;
	}
	return found;
}

bool test_request_listener_address(const struct config_listener *l, struct addr *ret)
{
	for (const struct config_bind *b = l->binds; b < l->binds + l->n_binds; b++) {
		if (b->addr.family == AF_UNIX || !addr_is_local(&b->addr))
			continue;
		*ret = b->addr;
		if (addr_is_any(&b->addr))
			addr_parse_ip(b->addr.family == AF_INET || b->text[0] == '*' ? "127.0.0.1"
										     : "::1",
				ret);
		ret->port = b->addr.port;
		return true;
	}
	return false;
}

bool test_request_is_rerouted(const struct config_listener *l, const struct config_route *route)
{
	const struct config_middleware *groups[CONFIG_CHAIN_MAX];
	size_t n = config_middleware_chain(l, route, groups);

	for (size_t i = 0; i < n; i++)
		for (size_t k = 0; k < config_n_types; k++)
			if (config_middleware_types[k]->reroutes &&
				config_middleware_has(groups[i], k))
				return true;
	return false;
}

/* --- requests --- */

static const char *agent_of(enum test_kind kind)
{
	if (kind == TEST_OUTLIER)
		return "aegislb-outlier-detection";
	return kind == TEST_READINESS ? "aegislb-readiness" : FAILURE_TEST_AGENT PACKAGE_VERSION;
}

static void plan_headers(struct test_request *t, const struct test_request_setup *setup)
{
	size_t n = 0;

	/* This distinguishes the requests from health checks in the application's log. */
	t->headers[n++] = (struct config_health_header){"User-Agent", agent_of(setup->kind)};
	/* Many applications send their pages and redirects only to browsers. */
	if (setup->kind == TEST_PAGE || setup->kind == TEST_OUTLIER)
		t->headers[n++] = (struct config_health_header){"Accept", "text/html,*/*;q=0.8"};
	for (size_t i = 0; i < setup->n_headers; i++) {
		t->headers[n++] = setup->headers[i];
		t->plan.upgrades |= strcasecmp(setup->headers[i].name, "Upgrade") == 0;
	}
	t->health.headers = t->headers;
	t->health.n_headers = n;
}

/* A listener of aegislb accepts these groups. The system's default can be P-384, which costs so much more
 * that the test requests of an apply delay heartbeats. A system that lacks one of them keeps its default. */
static bool plan_tls(struct test_request *t, const struct test_target *to)
{
	if (!probe_plan_open_tls(&t->plan))
		return false;
	if (!to->backend && !to->is_passthrough &&
		SSL_CTX_set1_groups_list(t->plan.tls, "X25519:P-256:P-384") != 1)
		ERR_clear_error();
	return true;
}

/* Describes the request as the settings of a health check. Returns false if out of memory. */
static bool plan_request(struct test_request *t, const struct test_request_setup *setup)
{
	static const char preface[] = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\4\0\0\0\0\0";
	const struct test_target *to = &setup->target;
	const struct config_backend *b = to->backend;
	struct addr ip;

	for (const uint8_t *c = setup->path.p; c && c < span_end(setup->path); c++)
		textbuf_fmt(&t->path, *c > ' ' && *c <= '~' ? "%c" : "%%%02X", *c);
	textbuf_char(&t->path, '\0');
	snprintf(t->name, sizeof(t->name), "%s", setup->host);
	snprintf(t->host, sizeof(t->host), setup->port ? "%s:%u" : "%s", t->name, setup->port);
	t->health = (struct config_health){.path = setup->path.n > 0 ? t->path.buf : "/",
		.host = t->host[0] || !b ? t->host : b->health.host,
		.timeout_ms = setup->timeout_ms};
	t->plan = (struct probe_plan){.health = &t->health,
		.proxy = setup->kind == TEST_SILENCE ? PROXY_OFF : to->proxy,
		.only_listens = setup->kind == TEST_SILENCE,
		.source = b ? b->source : (struct source_list){0},
		.h2c = to->http2,
		.may_not_be_http = to->is_passthrough,
		.name = t->name[0] && !addr_parse_ip(t->name, &ip) ? t->name : NULL};
	if (setup->kind == TEST_CONNECT || setup->kind == TEST_SILENCE)
		return true;
	plan_headers(t, setup);
	/* A server's SETTINGS frame shows that it speaks HTTP/2, whatever its application does. */
	t->plan.http = !to->http2 || (setup->kind != TEST_REPLY && setup->kind != TEST_READINESS);
	if (t->plan.http)
		t->health.steps = HEALTH_STEP_HTTP;
	else
		t->health.send = span_of(preface, sizeof(preface) - 1);
	if (to->tls && b && !to->is_passthrough)
		t->plan.backend_tls = b->tls;
	if (t->plan.backend_tls && to->sni) {
		t->tls = *t->plan.backend_tls;
		t->tls.server_name = to->sni;
		t->plan.backend_tls = &t->tls;
	}
	return !t->path.failed && (!to->tls || t->plan.backend_tls || plan_tls(t, to));
}

static void drop_generation(struct test_request *t)
{
	if (t->generation)
		generation_drop_snapshot(t->generation);
	t->generation = NULL;
}

static void on_result(void *arg, const struct check_result *result)
{
	struct test_request *t = arg;

	t->record.check = *result;
	if (t->plan.h2c && t->plan.http) {
		t->record.stage = STAGE_REQUEST;
		t->record.status = (unsigned)result->code;
		t->record.ms = result->duration_us / 1000;
	}
	drop_generation(t);
	t->done(t->arg);
}

struct test_request *test_request_new(const struct test_request_setup *setup)
{
	struct test_request *t = calloc(1, sizeof(*t));

	if (t)
		t->probe = probe_new(setup->base, on_result, t);
	if (!t || !t->probe || !plan_request(t, setup)) {
		test_request_free(t);
		return NULL;
	}
	t->done = setup->done;
	t->arg = setup->arg;
	t->generation = servers_snapshot(setup->servers)->generation;
	generation_add_snapshot(t->generation);
	probe_set_target(t->probe, setup->target.name, false);
	probe_sign_headers(t->probe, setup->servers);
	probe_set_record(t->probe,
		setup->kind == TEST_OUTLIER || (t->plan.h2c && t->plan.http) ? NULL : &t->record);
	probe_start(t->probe, &t->plan, &setup->target.addr, setup->timeout_ms);
	return t;
}

void test_request_free(struct test_request *t)
{
	if (!t)
		return;
	probe_free(t->probe);
	probe_plan_close(&t->plan);
	drop_generation(t);
	textbuf_release(&t->path);
	free(t);
}

const struct probe_record *test_request_result(const struct test_request *t)
{
	return t->generation ? NULL : &t->record;
}

struct addr test_request_source(const struct test_request *t)
{
	return t->record.source;
}
