/* Basic authentication (RFC 7617). A request is suspended while the verifier thread checks its
 * password. Valid credentials are then cached as a keyed digest for five minutes. */
#include "data/http/middleware.h"
#include "data/http/respond.h"
#include "data/io/loop.h"
#include "http/basic.h"
#include "http/bytes.h"
#include "runtime/passwords/verify.h"

#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>

struct basic_auth {
	struct middleware_deps deps;
	struct list pending;	  /* of struct login */
	struct login_cache cache; /* with the client's address; saves taking the verifier's lock */
};

struct login {
	struct list pending;
	struct http_exchange *x;
	uint64_t tag; /* identifies the verification that it waits for */
	struct login_digest digest;
	char user[64]; /* for the log; truncated */
	bool valid;
};

/* --- requests --- */

/* Returns the file's latest users, or those loaded with the configuration. */
static const struct users *users_of(struct http_exchange *x, const struct config_auth *auth)
{
	const struct users *now =
		auth->file ? snapshot_users(loop_snapshot(x->conn->loop), auth->file) : NULL;

	return now ? now : auth->users;
}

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

static enum middleware_result verify(
	struct basic_auth *m, struct login *login, const struct credentials *c)
{
	struct verify_reply reply = ask(m, login->x, c);

	switch (reply.status) {
	case VERIFY_QUEUED:
	case VERIFY_JOINED:
		login->tag = reply.tag;
		list_add_tail(&m->pending, &login->pending);
		return MIDDLEWARE_SUSPEND;
	case VERIFY_CACHED:
		login_cache_add(&m->cache, &login->digest, reply.until);
		return MIDDLEWARE_CONTINUE;
	case VERIFY_THROTTLED:
		http_respond_too_many(login->x, END_LIMIT_PASSWORDS, reply.wait_us);
		return MIDDLEWARE_RESPONDED;
	case VERIFY_BUSY:
		break;
	}
	return middleware_refuse(login->x, 503, END_LIMIT_PASSWORDS, NULL);
}

/* An unknown user is never cached, but is checked against another user's hash to take as long. */
static enum middleware_result check(
	const struct middleware_call *call, struct span user, struct span password)
{
	const struct users *users = users_of(call->x, &call->group->auth);
	struct credentials c = {
		.user = user, .password = password, .hash = users_hash(users, user)};
	struct basic_auth *m = call->shared;
	struct login *login = call->state;

	c.known = c.hash != NULL;
	if (!c.known)
		c.hash = users_any_hash(users);
	login->digest = login_cache_digest(&m->cache, &c, &call->x->client);
	if (login_cache_find(&m->cache, &login->digest, loop_now(m->deps.loop), NULL))
		return MIDDLEWARE_CONTINUE;
	login->x = call->x;
	memcpy(login->user, user.p,
		user.n < sizeof(login->user) ? user.n : sizeof(login->user) - 1);
	return verify(m, login, &c);
}

static enum middleware_result challenge(const struct middleware_call *call)
{
	const struct config_auth *auth = &call->group->auth;
	char value[256];
	const struct http_local_response response = {
		.status = 401, .headers = {{"WWW-Authenticate", value}}};

	snprintf(value, sizeof(value), "Basic realm=\"%s\", charset=\"UTF-8\"", auth->realm);
	call->x->reason = END_UNAUTHORIZED;
	http_respond_text(call->x, &response, NULL);
	return MIDDLEWARE_RESPONDED;
}

static void set_user_header(const struct middleware_call *call, struct span user)
{
	const struct config_auth *auth = &call->group->auth;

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
		password.n < VERIFY_PASSWORD_MAX) {
		result = check(call, user, password);
	} else {
		call->x->is_blameless = true; /* no password was tried */
		result = challenge(call);
	}
	if (result == MIDDLEWARE_CONTINUE)
		set_user_header(call, user);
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
		set_user_header(call, user);
	sodium_memzero(buf, sizeof(buf));
	return MIDDLEWARE_CONTINUE;
}

static void on_cancel(const struct middleware_call *call)
{
	struct login *login = call->state;

	list_del(&login->pending);
}

/* --- results of the verifier --- */

/* Reports a failed login. The control thread logs it for tools such as fail2ban. */
static void report_failure(struct loop *loop, const struct login *login)
{
	struct worker_event *r = worker_event_new(WORKER_EVENT_AUTH_FAILED, loop->index);
	struct refusal_info *e = r ? calloc(1, sizeof(*e)) : NULL;

	_Static_assert(sizeof(login->user) <= sizeof(e->name), "the user name fits the event");
	if (e) {
		e->client = login->x->client;
		e->listener = login->x->conn->listener;
		memcpy(e->name, login->user, sizeof(login->user));
		r->items.errors = e;
		r->n = 1;
	}
	loop_send_event(loop, r);
}

static struct login *find_waiting(struct basic_auth *m, uint64_t tag)
{
	list_for_each (it, &m->pending) {
		struct login *login = container_of(it, struct login, pending);

		if (login->tag == tag)
			return login;
	}
	return NULL;
}

/* Resumes the requests that wait for a verification. One wrong password counts as one failure,
 * however many requests and workers carried it. */
static void worker_command(void *shared, const struct worker_command *command)
{
	struct basic_auth *m = shared;
	struct login *login =
		command->kind == WORKER_VERIFIED ? find_waiting(m, command->tag) : NULL;
	bool is_failure;

	if (!login)
		return;
	if (command->good)
		login_cache_add(&m->cache, &login->digest,
			mono_add_ms(loop_now(m->deps.loop), LOGIN_CACHE_MS));
	is_failure = !command->good && verifier_claim_failure(m->deps.verifier, command->tag);
	if (is_failure)
		report_failure(m->deps.loop, login);
	/* Resuming one request may end others, so the search restarts each time. */
	for (; login; login = find_waiting(m, command->tag), is_failure = false) {
		list_del(&login->pending);
		login->x->is_blameless = !command->good && !is_failure;
		login->valid = command->good;
		middleware_resume(login->x);
	}
}

static void *worker_new(const struct middleware_deps *deps)
{
	struct basic_auth *m = calloc(1, sizeof(*m));

	if (!m)
		return NULL;
	m->deps = *deps;
	list_init(&m->pending);
	login_cache_init(&m->cache);
	return m;
}

static void worker_free(void *shared)
{
	struct basic_auth *m = shared;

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
	.worker_new = worker_new,
	.worker_free = worker_free,
	.worker_command = worker_command,
};
