#include "control/web/login.h"

#include "control/lifecycle/handoff_state.h"
#include "control/security/secrets/user_files.h"
#include "http/basic.h"
#include "log/log.h"
#include "ratelimit/sources.h"
#include "runtime/load_counters.h"
#include "runtime/message.h"
#include "runtime/passwords/verify.h"

#include <inttypes.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>

enum { SOURCES = 4096, MINUTE_US = 60 * 1000 * 1000, LOGGED_USER_MAX = 63 };

static const struct sources_limit per_source = {.count = 10, .per_us = MINUTE_US};
static const struct sources_limit in_total = {.count = 60, .per_us = MINUTE_US};

struct login {
	struct login_deps deps;
	struct mailbox *mailbox; /* receives the verifier's results */
	struct handoff_login state;
	struct list attempts;
	uint64_t last_expiry_s;
	uint8_t key[SESSION_KEY_BYTES];
};

/* Outlives its connection, so that a client cannot keep a failure out of the log by disconnecting. */
struct attempt {
	struct list node;
	uint64_t tag;
	struct web_response *response; /* NULL: the connection has ended */
	struct addr client;
	struct session session;
	char hash[USERS_HASH_MAX];
};

static const struct users *users_of(const struct login *l)
{
	return user_files_current(l->deps.user_files, l->deps.process->config->status.actions.auth);
}

static uint64_t now_s(void)
{
	return mono_now().us / 1000000;
}

static bool is_signed_out(const struct login *l, uint64_t expires_s)
{
	return l->state.signed_out[expires_s % HANDOFF_SESSIONS] == expires_s;
}

/* The limit on attempts keeps the result within a minute of the nominal time. */
static uint64_t unique_expiry(struct login *l)
{
	uint64_t expires_s = now_s() + SESSION_S;

	_Static_assert(SESSION_S + 120 < HANDOFF_SESSIONS, "valid sessions do not share an entry");
	while (expires_s <= l->last_expiry_s || is_signed_out(l, expires_s))
		expires_s++;
	return l->last_expiry_s = expires_s;
}

/* --- results of the verifier --- */

/* A failure has the format of a route's `auth`, so the same fail2ban filter matches it. */
static void log_attempt(const struct attempt *t, bool good)
{
	size_t n = t->session.user_n < LOGGED_USER_MAX ? t->session.user_n : LOGGED_USER_MAX;
	char addr[ADDR_TEXT_MAX];
	struct textbuf line = {0};

	textbuf_fmt(&line, "event=%s src=%s port=%u listener=status.http user=",
		good ? "sign-in" : "auth-fail", addr_format_ip(&t->client, addr), t->client.port);
	textbuf_log_quoted(&line, span_of(t->session.user, n));
	if (!line.failed)
		log_notice("security", "%.*s", (int)line.len, line.buf);
	textbuf_release(&line);
}

static void finish(struct login *l, struct attempt *t, bool good)
{
	struct web_response *a = t->response;
	char token[SESSION_TOKEN_SIZE];

	log_attempt(t, good);
	if (a && good) {
		t->session.expires_s = unique_expiry(l);
		session_write(&t->session, t->hash, l->key, token);
		a->type = "application/json";
		textbuf_fmt(&a->body, "{\"token\":\"%s\",\"expires_in_s\":%d}", token, SESSION_S);
	} else if (a) {
		web_respond_text(a, 403, "Wrong user name or password.\n");
	}
	if (a)
		web_response_send(a);
	list_del(&t->node);
	free(t);
}

static struct attempt *find_attempt(struct login *l, uint64_t tag)
{
	list_for_each (it, &l->attempts) {
		struct attempt *t = container_of(it, struct attempt, node);

		if (t->tag == tag)
			return t;
	}
	return NULL;
}

static void on_results(struct mail *batch, void *arg)
{
	for (struct mail *m = batch, *next; m; m = next) {
		struct worker_command *result = container_of(m, struct worker_command, mail);
		struct attempt *t = find_attempt(arg, result->tag);

		next = m->next;
		if (t)
			finish(arg, t, result->good);
		free(result);
	}
}

/* --- requests --- */

static void on_cancel(void *arg)
{
	struct attempt *t = arg;

	t->response = NULL;
}

static bool is_too_fast(struct login *l, const struct addr *client, struct web_response *a)
{
	uint64_t source = load_hash_source(l->deps.load, client), wait_us = 0, wait_s;
	struct mono now = mono_now();

	if (sources_take(l->state.per_source, source, now, &per_source, &wait_us) !=
			SOURCES_TOO_FAST &&
		sources_take(l->state.total, 1, now, &in_total, &wait_us) != SOURCES_TOO_FAST)
		return false;
	wait_s = wait_us / 1000000 + 1;
	a->code = 429;
	a->retry_after_s = (unsigned)wait_s;
	textbuf_fmt(&a->body, "Too many sign-in attempts. Try again in %" PRIu64 " s.\n", wait_s);
	return true;
}

static void verify(struct login *l, const struct addr *client, struct span user,
	struct span password, struct web_response *a)
{
	const char *hash = users_hash(users_of(l), user);
	struct verify_question question = {.to = l->mailbox,
		.credentials = {.user = user,
			.password = password,
			.hash = hash ? hash : users_any_hash(users_of(l)),
			.known = hash != NULL}};
	struct verify_reply reply = {.status = VERIFY_BUSY};
	struct attempt *t = malloc(sizeof(*t));

	if (t)
		reply = verifier_ask(l->deps.verifier, &question);
	if (reply.status != VERIFY_QUEUED) {
		free(t);
		return web_respond_text(
			a, 503, "Too many passwords are being checked. Try again.\n");
	}
	*t = (struct attempt){
		.tag = reply.tag, .response = a, .client = *client, .session.user_n = user.n};
	memcpy(t->session.user, user.p, user.n);
	snprintf(t->hash, sizeof(t->hash), "%s", question.credentials.hash);
	list_add_tail(&l->attempts, &t->node);
	web_response_defer(a, on_cancel, t);
}

void login_respond(struct login *l, const struct web_request *q, struct web_response *a)
{
	uint8_t buf[HTTP_BASIC_MAX];
	struct span user, password;

	if (!http_basic_parse(web_header(q, LOGIN_HEADER), buf, &user, &password) ||
		user.n > SESSION_USER_MAX || password.n >= VERIFY_PASSWORD_MAX)
		web_respond_text(a, 400,
			"Expected the header " LOGIN_HEADER ": Basic BASE64(USER:PASSWORD), with a "
			"name of at most 256 bytes and a password of at most 511.\n");
	else if (!is_too_fast(l, &q->client, a))
		verify(l, &q->client, user, password, a);
	sodium_memzero(buf, sizeof(buf));
}

/* The status is 403, because a 401 could make the browser forget the credentials of a proxy's
 * basic authentication. */
bool login_check(const struct login *l, const struct web_request *q, struct web_response *a,
	struct session *ret)
{
	struct span token;

	if (web_strip_prefix(web_header(q, LOGIN_HEADER), "Bearer ", &token) &&
		session_read(token, users_of(l), l->key, now_s(), ret) &&
		!is_signed_out(l, ret->expires_s))
		return true;
	a->fields = "Aegislb-Sign-In: required\r\n";
	web_respond_text(a, 403, "Not signed in, or the session has ended.\n");
	return false;
}

void login_sign_out(struct login *l, const struct web_request *q, struct web_response *a)
{
	struct session session;

	if (!login_check(l, q, a, &session))
		return;
	l->state.signed_out[session.expires_s % HANDOFF_SESSIONS] = session.expires_s;
	web_respond_text(a, 200, "Signed out.\n");
}

/* --- creation --- */

struct login *login_new(const struct login_deps *deps, const uint8_t *inherited)
{
	struct login *l = calloc(1, sizeof(*l));

	if (!l)
		return NULL;
	l->deps = *deps;
	list_init(&l->attempts);
	if (inherited)
		memcpy(l->key, inherited, sizeof(l->key));
	else
		randombytes_buf(l->key, sizeof(l->key));
	l->mailbox = mailbox_new(deps->base, on_results, l);
	l->state.per_source = sources_new(SOURCES);
	l->state.total = sources_new(1);
	if (l->mailbox && l->state.per_source && l->state.total)
		return l;
	login_free(l);
	return NULL;
}

void login_free(struct login *l)
{
	if (!l)
		return;
	mailbox_free(l->mailbox, on_results, l);
	for (struct list *it = l->attempts.next, *next; it != &l->attempts; it = next) {
		next = it->next;
		free(container_of(it, struct attempt, node));
	}
	sources_free(l->state.per_source);
	sources_free(l->state.total);
	sodium_memzero(l->key, sizeof(l->key));
	free(l);
}

struct handoff_login *login_state(struct login *l)
{
	return &l->state;
}

const uint8_t *login_key(const struct login *l)
{
	return l->key;
}
