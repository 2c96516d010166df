#include "acme/ca.h"

#include "acme/jose.h"
#include "acme/text.h"
#include "base/redact.h"
#include "wording/acme_errors.h"

#include <openssl/rand.h>
#include <string.h>

enum {
	NONCE_ATTEMPTS = 40,
	READ_RETRIES = 4,
	RETRY_AFTER_MAX = 60, /* the daemon does a longer wait */
	LIMIT_RETRIES = 4,
	LAG_RETRIES = 5,
	LAG_FIRST_MS = 250,
	POLL_FIRST_MS = 100,
	POLL_MAX_MS = 5000,
	POLL_RETRY_AFTER_MAX = 10, /* ZeroSSL asks for a day, but is done within seconds */
};

static bool check_status(struct ca *ca, const char *url, const struct http_response *r)
{
	struct failure *f = &ca->ch->failure;
	enum failure_kind kind = r->status >= 500 ? FAILURE_NETWORK : FAILURE_CA;
	AUTO_STRING context = NULL;
	char shown[HTTP_SHOWN_URL_SIZE];

	if (r->status / 100 == 2)
		return true;
	if (r->status == 429)
		kind = FAILURE_RATE_LIMITED;
	context = text_format(ACME_ERROR_STATUS "%ld", r->status);
	if (failure_is_problem(r->json))
		fail_with_problem(f, kind, context, r->json);
	else
		fail(f, kind, "%s to %s: %s", context, redact(url, shown, sizeof(shown)),
			http_response_cause(r));
	if (f->kind != FAILURE_CA) /* waiting does not end a refusal */
		f->retry_after = r->retry_after;
	return false;
}

static bool send_request(struct ca *ca, const char *method, const char *url, const char *body,
	struct http_response *response)
{
	const struct http_request request = {
		.method = method,
		.url = url,
		.content_type = "application/jose+json",
		.body = body,
		.ca_file = ca->job->ca_file,
	};

	if (!http_send(ca->http, &request, response))
		return false;
	if (text_is_base64url(response->nonce)) {
		text_free(&ca->nonce);
		ca->nonce = text_format("%s", response->nonce);
	}
	return check_status(ca, url, response);
}

/* Pauses if the last request met a rate limit that may end soon. Returns whether to repeat it.
 *
 * A CA's front end refuses a burst with a bare 429, whereas a quota comes as a problem document or
 * with a Retry-After. Until there is an order to lose, waiting for a quota is left to the daemon. */
static bool await_rate_limit(struct ca *ca, unsigned *retries)
{
	const struct failure *f = &ca->ch->failure;
	unsigned allowed = LIMIT_RETRIES, step_ms = 1000U << *retries, ms;
	uint32_t random = 0;

	if (!ca->has_order && (f->retry_after || *f->problem))
		allowed = f->retry_after ? 0 : 1;
	if (f->kind != FAILURE_RATE_LIMITED || *retries >= allowed ||
		f->retry_after > RETRY_AFTER_MAX)
		return false;
	++*retries;
	/* The random part keeps orders that were refused together from returning together. */
	(void)RAND_bytes((unsigned char *)&random, sizeof(random));
	ms = (f->retry_after ? 1000 * f->retry_after : step_ms / 2) + random % step_ms;
	return channel_has_time(ca->ch, ms / 1000 + 1) && channel_sleep(ca->ch, ms);
}

bool ca_get(struct ca *ca, const char *url, struct http_response *response)
{
	unsigned limits = 0;

	while (!send_request(ca, "GET", url, NULL, response))
		if (!await_rate_limit(ca, &limits))
			return false;
	return true;
}

bool ca_open(struct ca *ca)
{
	AUTO_RESPONSE r = {0};
	char shown[HTTP_SHOWN_URL_SIZE];

	redact(ca->job->directory, shown, sizeof(shown));
	channel_step(ca->ch, "directory", "reading %s", shown);
	if (!ca_get(ca, ca->job->directory, &r))
		return false;
	if (!member(r.json, "newNonce") || !member(r.json, "newAccount") ||
		!member(r.json, "newOrder"))
		return fail(&ca->ch->failure, FAILURE_CA, "%s is not an ACME directory", shown);
	ca->directory = json_incref(r.json);
	return true;
}

void ca_close(struct ca *ca)
{
	json_decref(ca->directory);
	text_free(&ca->nonce);
	text_free(&ca->account);
	EVP_PKEY_free(ca->key);
}

const json_t *ca_meta(const struct ca *ca, const char *key)
{
	return json_object_get(json_object_get(ca->directory, "meta"), key);
}

static bool post_once(
	struct ca *ca, const char *url, const json_t *payload, struct http_response *response)
{
	AUTO_STRING body = NULL;

	if (!ca->nonce &&
		!send_request(ca, "HEAD", member_or(ca->directory, "newNonce", ""), NULL, response))
		return false;
	if (!ca->nonce)
		return fail(
			&ca->ch->failure, FAILURE_CA, "the CA sent no valid Replay-Nonce header");
	body = jose_sign(ca->key, ca->account, url, ca->nonce, payload);
	text_free(&ca->nonce);
	if (!body)
		return fail(&ca->ch->failure, FAILURE_CONFIG, "cannot sign with the account key");
	return send_request(ca, "POST", url, body, response);
}

/* Let's Encrypt reads from database replicas, which may lack what it has just created. */
static bool may_be_lagging(const struct ca *ca, const struct http_response *response)
{
	const char *problem = ca->ch->failure.problem;

	return ca->account && (response->status == 404 || strcmp(problem, "orderNotReady") == 0 ||
				      strcmp(problem, "accountDoesNotExist") == 0);
}

bool ca_post(struct ca *ca, const char *url, const json_t *payload, struct http_response *response)
{
	unsigned nonces = 0, lags = 0, limits = 0;

	while (!post_once(ca, url, payload, response)) {
		if (strcmp(ca->ch->failure.problem, "badNonce") == 0) {
			if (++nonces == NONCE_ATTEMPTS)
				return false;
		} else if (may_be_lagging(ca, response)) {
			if (lags == LAG_RETRIES ||
				!channel_sleep(ca->ch, (uint64_t)LAG_FIRST_MS << lags++))
				return false;
		} else if (!await_rate_limit(ca, &limits)) {
			return false;
		}
	}
	return true;
}

bool ca_read(struct ca *ca, const char *url, struct http_response *response)
{
	const struct failure *f = &ca->ch->failure;

	for (unsigned retries = 0; !ca_post(ca, url, NULL, response); retries++) {
		unsigned seconds = f->retry_after ? f->retry_after : 1U << retries;

		if (f->kind != FAILURE_NETWORK || retries == READ_RETRIES ||
			seconds > RETRY_AFTER_MAX || !channel_has_time(ca->ch, seconds) ||
			!channel_sleep(ca->ch, seconds * 1000ULL))
			return false;
	}
	return true;
}

bool ca_poll(struct ca *ca, const char *url, unsigned polls, struct http_response *response)
{
	uint64_t asked = response->retry_after, pause = POLL_FIRST_MS;

	for (; polls > 0 && pause < POLL_MAX_MS; polls--)
		pause = 2 * pause < POLL_MAX_MS ? 2 * pause : POLL_MAX_MS;
	if (asked)
		pause = 1000 * (asked < POLL_RETRY_AFTER_MAX ? asked : POLL_RETRY_AFTER_MAX);
	return channel_sleep(ca->ch, pause) && ca_read(ca, url, response);
}
