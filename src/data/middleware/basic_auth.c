/* Basic authentication (RFC 7617). A request is suspended while the verifier thread checks its
 * password. Valid credentials are then cached as a keyed digest for five minutes. A wrong password
 * is logged and counted for auto_ban when its result arrives, even if its client has left. */
#include "data/http/middleware.h"
#include "data/http/respond.h"
#include "data/io/loop.h"
#include "data/middleware/auto_ban.h"
#include "data/middleware/login_watch.h"
#include "http/basic.h"
#include "http/bytes.h"
#include "runtime/passwords/verify.h"

#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>

struct basic_auth {
	struct middleware_deps deps;
	struct list attempts;
	struct login_cache cache; /* with the client's address; saves taking the verifier's lock */
};

/* A verification whose result this worker expects. It outlives its requests, because a client that
 * has left can still learn the result: a right password passes at once the next time. */
struct attempt {
	struct list node;
	struct list logins;
	uint64_t tag;
	struct login_digest digest;
	/* The rest describes the first request, in case the password is wrong. */
	struct addr client;
	uint16_t listener;
	char user[64]; /* truncated */
	pin_t pin;     /* keeps `rules` valid */
	struct auto_ban_rules rules;
};

/* The state of a request. */
struct login {
	struct list node; /* in an attempt's `logins` while the request is suspended */
	struct http_exchange *x;
	bool valid;
	struct login_watch watch;
};

/* --- attempts --- */

static struct attempt *find_attempt(struct basic_auth *m, uint64_t tag)
{
	list_for_each (it, &m->attempts) {
		struct attempt *t = container_of(it, struct attempt, node);

		if (t->tag == tag)
			return t;
	}
	return NULL;
}

static void begin_attempt(const struct middleware_call *call, struct attempt *t, struct span user)
{
	struct basic_auth *m = call->shared;

	list_init(&t->logins);
	t->client = call->x->client;
	t->listener = call->x->conn->listener;
	memcpy(t->user, user.p, user.n < sizeof(t->user) ? user.n : sizeof(t->user) - 1);
	t->pin = pins_add(&m->deps.loop->pins, call->x->pin);
	auto_ban_find_rules(call, &auth_hooks, 401, &t->rules);
	list_add_tail(&m->attempts, &t->node);
}

static void end_attempt(struct basic_auth *m, struct attempt *t)
{
	list_del(&t->node);
	pins_drop(&m->deps.loop->pins, t->pin);
	free(t);
}

/* --- requests --- */

static struct span authorization(const struct http_exchange *x, struct span bytes)
{
	const struct http_head *h = &x->head;
	struct span value = span_of(NULL, 0);
	unsigned n = 0;

	for (unsigned i = 0; i < h->n_fields; i++)
		if (h->fields[i].id == HTTP_AUTHORIZATION && n++ == 0)
			value = http_part(bytes, h->fields[i].value);
	return n == 1 ? value : span_of(NULL, 0);
}

static struct verify_reply ask(
	struct basic_auth *m, const struct http_exchange *x, const struct credentials *c)
{
	struct load *load = m->deps.loop->load;
	const struct verify_question q = {.to = m->deps.mailbox,
		.credentials = *c,
		.client = &x->client,
		.throttle = x->spread.is_counted ? NULL : load_sources_of(&load->per_password),
		.source = load_hash_source(load, &x->client),
		.now = loop_now(m->deps.loop)};

	if (!m->deps.verifier)
		return (struct verify_reply){.status = VERIFY_BUSY};
	return verifier_ask(m->deps.verifier, &q);
}

/* Handles a reply that needs no verification. */
static enum middleware_result decide_at_once(const struct middleware_call *call,
	const struct verify_reply *reply, const struct login_digest *digest)
{
	struct basic_auth *m = call->shared;

	if (reply->status == VERIFY_CACHED) {
		login_cache_add(&m->cache, digest, reply->until);
		return MIDDLEWARE_CONTINUE;
	}
	if (reply->status == VERIFY_THROTTLED) {
		http_respond_too_many(call->x, END_LIMIT_PASSWORDS, reply->wait_us);
		return MIDDLEWARE_RESPONDED;
	}
	return middleware_refuse(call->x, 503, END_LIMIT_PASSWORDS, NULL);
}

/* The attempt is allocated first, so that no verification can start without one. */
static enum middleware_result verify(const struct middleware_call *call,
	const struct credentials *c, const struct login_digest *digest)
{
	struct basic_auth *m = call->shared;
	struct login *login = call->state;
	struct attempt *fresh = malloc(sizeof(*fresh)), *t;
	struct verify_reply reply;

	if (!fresh)
		return middleware_refuse(call->x, 503, END_NO_MEMORY, NULL);
	reply = ask(m, call->x, c);
	if (reply.status != VERIFY_QUEUED && reply.status != VERIFY_JOINED) {
		free(fresh);
		return decide_at_once(call, &reply, digest);
	}
	t = find_attempt(m, reply.tag);
	if (t) {
		free(fresh);
	} else {
		t = fresh;
		*t = (struct attempt){.tag = reply.tag, .digest = *digest};
		begin_attempt(call, t, c->user);
	}
	login->x = call->x;
	list_add_tail(&t->logins, &login->node);
	return MIDDLEWARE_SUSPEND;
}

/* An unknown user is never cached, but is checked against another user's hash to take as long. */
static enum middleware_result check(
	const struct middleware_call *call, struct span user, struct span password)
{
	const struct users *users = login_users(call->x->conn->loop, &call->group->auth);
	struct credentials c = {
		.user = user, .password = password, .hash = users_hash(users, user)};
	struct basic_auth *m = call->shared;
	struct login_digest digest;

	c.known = c.hash != NULL;
	if (!c.known)
		c.hash = users_any_hash(users);
	digest = login_cache_digest(&m->cache, &c, &call->x->client);
	if (login_cache_find(&m->cache, &digest, loop_now(m->deps.loop), NULL))
		return MIDDLEWARE_CONTINUE;
	return verify(call, &c, &digest);
}

/* auto_ban ignores this response: either no password was tried, or report_failure() counts it. */
static enum middleware_result challenge(const struct middleware_call *call)
{
	const struct config_auth *auth = &call->group->auth;
	char value[256];
	const struct http_local_response response = {
		.status = 401, .headers = {{"WWW-Authenticate", value}}};

	snprintf(value, sizeof(value), "Basic realm=\"%s\", charset=\"UTF-8\"", auth->realm);
	call->x->reason = END_UNAUTHORIZED;
	call->x->is_blameless = true;
	call->x->log.user_len = 0; /* an earlier login of the chain may have admitted the user */
	http_respond_text(call->x, &response, NULL);
	return MIDDLEWARE_RESPONDED;
}

/* Records and watches the user's name, and passes it to the server if the route asks for that. */
static void admit(const struct middleware_call *call, struct span user)
{
	const struct config_auth *auth = &call->group->auth;
	struct http_log_text *log = &call->x->log;
	struct login *login = call->state;

	BUG_ON(user.n > sizeof(log->user));
	memcpy(log->user, user.p, user.n);
	log->user_len = (uint8_t)user.n;
	login_watch_start(&login->watch, call->x, auth);
	if (!auth->user_header)
		return;
	http_edits_remove(&call->x->request_edits, span_str(auth->user_header));
	if (http_is_text(user))
		http_edits_add(&call->x->request_edits, span_str(auth->user_header), user);
}

static enum middleware_result on_start(const struct middleware_call *call)
{
	const struct config_auth *auth = &call->group->auth;

	if (auth->user_header && !config_is_credential_header(auth->user_header))
		http_edits_drop_received(&call->x->request_edits, span_str(auth->user_header));
	return MIDDLEWARE_CONTINUE;
}

static enum middleware_result on_request(const struct middleware_call *call)
{
	const struct config_auth *auth = &call->group->auth;
	enum middleware_result result;
	uint8_t buf[HTTP_BASIC_MAX];
	struct span user = {0}, password;

	/* The login of another route leaves in place what the request's own route has set. */
	if (!auth->forward && middleware_route(call->x) != call->x->route)
		http_edits_drop_received(&call->x->request_edits, span_str("Authorization"));
	else if (!auth->forward)
		http_edits_remove(&call->x->request_edits, span_str("Authorization"));
	if (http_basic_parse(authorization(call->x, call->head), buf, &user, &password) &&
		password.n < VERIFY_PASSWORD_MAX)
		result = check(call, user, password);
	else
		result = challenge(call);
	if (result == MIDDLEWARE_CONTINUE)
		admit(call, user);
	sodium_memzero(buf, sizeof(buf));
	return result;
}

static enum middleware_result on_resume(const struct middleware_call *call)
{
	const struct login *login = call->state;
	uint8_t buf[HTTP_BASIC_MAX];
	struct span user, password;

	if (!login->valid)
		return challenge(call);
	if (http_basic_parse(authorization(call->x, call->head), buf, &user, &password))
		admit(call, user);
	sodium_memzero(buf, sizeof(buf));
	return MIDDLEWARE_CONTINUE;
}

static void on_cancel(const struct middleware_call *call)
{
	struct login *login = call->state;

	list_del(&login->node);
}

static void on_end(const struct middleware_call *call)
{
	struct login *login = call->state;

	login_watch_stop(&login->watch);
}

/* --- results of the verifier --- */

/* Counts a wrong password for auto_ban, and has the control thread log it for tools such as
 * fail2ban. */
static void report_failure(struct loop *loop, const struct attempt *t)
{
	struct worker_event *r = worker_event_new(WORKER_EVENT_AUTH_FAILED, loop->index);
	struct refusal_info *e = r ? calloc(1, sizeof(*e)) : NULL;

	_Static_assert(sizeof(t->user) <= sizeof(e->name), "the user name fits the event");
	if (e) {
		e->client = t->client;
		e->listener = t->listener;
		memcpy(e->name, t->user, sizeof(t->user));
		r->items.errors = e;
		r->n = 1;
	}
	loop_send_event(loop, r);
	for (size_t i = 0; i < t->rules.n; i++)
		offenses_add(loop, t->rules.all[i], &t->client);
}

/* Ends an attempt, and resumes the requests that still wait for it. One wrong password counts as one
 * failure, however many requests and workers carried it. */
static void worker_command(void *shared, const struct worker_command *command)
{
	struct basic_auth *m = shared;
	struct attempt *t = command->kind == WORKER_VERIFIED ? find_attempt(m, command->tag) : NULL;

	if (!t)
		return;
	if (command->good)
		login_cache_add(
			&m->cache, &t->digest, mono_add_ms(loop_now(m->deps.loop), LOGIN_CACHE_MS));
	else if (verifier_claim_failure(m->deps.verifier, t->tag))
		report_failure(m->deps.loop, t);
	/* Resuming one request may end others, which then leave the list. */
	while (!list_is_empty(&t->logins)) {
		struct login *login = container_of(t->logins.next, struct login, node);

		list_del(&login->node);
		login->valid = command->good;
		middleware_resume(login->x);
	}
	end_attempt(m, t);
}

static void *worker_new(const struct middleware_deps *deps)
{
	struct basic_auth *m = calloc(1, sizeof(*m));

	if (!m)
		return NULL;
	m->deps = *deps;
	list_init(&m->attempts);
	login_cache_init(&m->cache);
	return m;
}

static void worker_free(void *shared)
{
	struct basic_auth *m = shared;

	list_for_each_safe (it, &m->attempts)
		end_attempt(m, container_of(it, struct attempt, node));
	login_cache_release(&m->cache);
	free(m);
}

const struct middleware_hooks auth_hooks = {
	.name = "auth",
	.state_size = sizeof(struct login),
	.timeout_reason = END_LIMIT_PASSWORDS,
	.on_start = on_start,
	.on_request = on_request,
	.on_resume = on_resume,
	.on_cancel = on_cancel,
	.on_end = on_end,
	.worker_new = worker_new,
	.worker_free = worker_free,
	.worker_command = worker_command,
};
