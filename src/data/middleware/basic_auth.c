/* Basic authentication (RFC 7617). A request is suspended while the verifier thread checks its
 * password. Valid credentials are then cached as a keyed digest for five minutes. */
#include "data/http/middleware.h"
#include "data/http/respond.h"
#include "data/io/loop.h"
#include "http/basic.h"
#include "http/bytes.h"
#include "ratelimit/sources.h"
#include "runtime/verify.h"

#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>

enum {
	DIGEST_BYTES = 16,
	SETS = 256,
	WAYS = 4,
	CACHE_MS = 5 * 60 * 1000,
	BURST = 20, /* verifications that one source may start at once */
};

/* A cached login: a keyed digest of the client address, user, password and stored hash. An unknown
 * user is never cached, but is checked against another user's hash to take as long. */
struct cache_entry {
	uint8_t digest[DIGEST_BYTES];
	struct mono until; /* expiry; 0 marks a free entry */
};

struct basic_auth {
	struct middleware_deps deps;
	struct list pending; /* of struct login */
	uint64_t last_tag;
	uint8_t key[crypto_generichash_KEYBYTES];
	struct cache_entry sets[SETS][WAYS];
};

struct login {
	struct list pending;
	struct http_exchange *x;
	uint64_t tag; /* identifies the verification that it waits for */
	uint8_t digest[DIGEST_BYTES];
	char user[64]; /* for the log; truncated */
	bool valid;
};

/* --- the cache --- */

static void add(crypto_generichash_state *state, struct span part)
{
	uint64_t n = part.n;

	crypto_generichash_update(state, (const uint8_t *)&n, sizeof(n));
	crypto_generichash_update(state, part.p, part.n);
}

/* Computes the cache key. It includes the client's address, or a throttled client could test
 * guesses against other clients' cached logins. */
static void digest_of(const struct basic_auth *m, const struct addr *client, struct span user,
	const struct verify_question *q, uint8_t ret[DIGEST_BYTES])
{
	const uint8_t known = q->known;
	uint8_t source[ADDR_SOURCE_BYTES];
	crypto_generichash_state state;

	addr_source_key(client, source);
	crypto_generichash_init(&state, m->key, sizeof(m->key), DIGEST_BYTES);
	add(&state, span_of(source, sizeof(source)));
	add(&state, user);
	add(&state, q->password);
	add(&state, span_str(q->hash));
	add(&state, span_of(&known, 1));
	crypto_generichash_final(&state, ret, DIGEST_BYTES);
	sodium_memzero(&state, sizeof(state));
}

static struct cache_entry *set_of(struct basic_auth *m, const uint8_t digest[DIGEST_BYTES])
{
	return m->sets[digest[0] % SETS];
}

static bool is_cached(struct basic_auth *m, const uint8_t digest[DIGEST_BYTES], struct mono now)
{
	const struct cache_entry *set = set_of(m, digest);

	for (unsigned i = 0; i < WAYS; i++)
		if (set[i].until.us && !mono_reached(now, set[i].until) &&
			sodium_memcmp(set[i].digest, digest, DIGEST_BYTES) == 0)
			return true;
	return false;
}

/* Replaces the entry that expires first. */
static void cache_add(struct basic_auth *m, const uint8_t digest[DIGEST_BYTES], struct mono now)
{
	struct cache_entry *set = set_of(m, digest), *oldest = set;

	for (unsigned i = 1; i < WAYS; i++)
		if (set[i].until.us < oldest->until.us)
			oldest = &set[i];
	memcpy(oldest->digest, digest, DIGEST_BYTES);
	oldest->until = mono_add_ms(now, CACHE_MS);
}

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

/* Finds a pending login with the same credentials. Browsers send many such requests at once, and
 * they share one verification. */
static const struct login *find_same(struct basic_auth *m, const struct login *login)
{
	list_for_each (it, &m->pending) {
		const struct login *other = container_of(it, struct login, pending);

		if (memcmp(other->digest, login->digest, DIGEST_BYTES) == 0)
			return other;
	}
	return NULL;
}

static bool is_too_fast(struct http_exchange *x, uint64_t *ret_wait_us)
{
	static const struct sources_limit limit = {.count = 1, .per_us = 1000000, .burst = BURST};
	struct loop *loop = x->conn->loop;
	struct sources *table = load_sources_of(&loop->load->per_password);

	return table && sources_take(table, load_hash_source(loop->load, &x->client),
				loop_now(loop), &limit, ret_wait_us) == SOURCES_TOO_FAST;
}

static enum middleware_result verify(
	struct basic_auth *m, struct login *login, struct verify_question *q)
{
	const struct login *same = find_same(m, login);
	uint64_t wait_us;

	if (!same && !login->x->spread.is_counted && is_too_fast(login->x, &wait_us)) {
		http_respond_too_many(login->x, END_LIMIT_PASSWORDS, wait_us);
		return MIDDLEWARE_RESPONDED;
	}
	q->to = m->deps.mailbox;
	q->tag = login->tag = same ? same->tag : ++m->last_tag;
	if (!same && !(m->deps.verifier && verifier_ask(m->deps.verifier, q)))
		return middleware_refuse(login->x, 503, END_LIMIT_PASSWORDS, NULL);
	list_add_tail(&m->pending, &login->pending);
	return MIDDLEWARE_SUSPEND;
}

static enum middleware_result check(
	const struct middleware_call *call, struct span user, struct span password)
{
	const struct users *users = users_of(call->x, &call->group->auth);
	struct verify_question q = {.hash = users_hash(users, user), .password = password};
	struct basic_auth *m = call->shared;
	struct login *login = call->state;

	q.known = q.hash != NULL;
	if (!q.known)
		q.hash = users_any_hash(users);
	digest_of(m, &call->x->client, user, &q, login->digest);
	if (q.known && is_cached(m, login->digest, loop_now(m->deps.loop)))
		return MIDDLEWARE_CONTINUE;
	login->x = call->x;
	memcpy(login->user, user.p,
		user.n < sizeof(login->user) ? user.n : sizeof(login->user) - 1);
	return verify(m, login, &q);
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
 * however many requests carried it. */
static void worker_command(void *shared, const struct worker_command *command)
{
	struct basic_auth *m = shared;
	struct login *login =
		command->kind == WORKER_VERIFIED ? find_waiting(m, command->tag) : NULL;

	if (!login)
		return;
	if (command->good)
		cache_add(m, login->digest, loop_now(m->deps.loop));
	else
		report_failure(m->deps.loop, login);
	/* Resuming one request may end others, so the search restarts each time. */
	for (bool is_first = true; login; login = find_waiting(m, command->tag), is_first = false) {
		list_del(&login->pending);
		login->x->is_blameless = !command->good && !is_first;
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
	randombytes_buf(m->key, sizeof(m->key));
	return m;
}

static void worker_free(void *shared)
{
	sodium_memzero(shared, sizeof(struct basic_auth));
	free(shared);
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
