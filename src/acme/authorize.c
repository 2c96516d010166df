#include "acme/authorize.h"

#include "acme/jose.h"
#include "acme/pki.h"
#include "acme/text.h"
#include "wording/acme_errors.h"

#include <string.h>

enum {
	TOKEN_MAX = 255,
	RETRY_MS = 5000,       /* after a validation attempt has failed (RFC 8555 8.2) */
	OWN_RETRIES = 3,       /* retries that this program requests */
	CA_RETRY_POLLS = 24,   /* while the CA retries by itself */
	RESERVE_SECONDS = 180, /* of the job's time, for the steps after validation */
};

/* An authorization that is not valid yet. */
struct pending {
	const char *url;
	const char *name; /* from the job, without a wildcard label */
	json_t *challenge;
};

/* Returns the job's name that the authorization is for, without a wildcard label, or NULL. */
static const char *ordered_name(const struct job *job, const json_t *authorization)
{
	const char *value = member_or(json_object_get(authorization, "identifier"), "value", "");

	for (size_t i = 0; i < job->n_names; i++) {
		const char *base = job->names[i] + (job->names[i][0] == '*' ? 2 : 0);

		if (strcasecmp(value, base) == 0 || strcasecmp(value, job->names[i]) == 0)
			return base;
	}
	return NULL;
}

static json_t *find_challenge(const json_t *authorization, const char *type)
{
	const json_t *challenges = json_object_get(authorization, "challenges");

	for (size_t i = 0; i < json_array_size(challenges); i++) {
		if (member_is(json_array_get(challenges, i), "type", type))
			return json_array_get(challenges, i);
	}
	return NULL;
}

/* Some CAs send an empty `error` object with every challenge. */
static const json_t *error_of(const json_t *challenge)
{
	const json_t *error = json_object_get(challenge, "error");

	return failure_is_problem(error) ? error : NULL;
}

static bool fail_validation(struct ca *ca, const char *name, const json_t *authorization)
{
	const json_t *error = error_of(find_challenge(authorization, ca->job->challenge));
	AUTO_STRING context =
		text_format("%s " ACME_ERROR_VALIDATION_FORMAT, ca->job->challenge, name);

	if (error)
		return fail_with_problem(&ca->ch->failure, FAILURE_VALIDATION, context, error);
	return fail(&ca->ch->failure, FAILURE_VALIDATION, "%s: the authorization is %s", context,
		member_or(authorization, "status", "malformed"));
}

/* Reads an authorization. Leaves `p->challenge` NULL if it is already valid. */
static bool load(struct ca *ca, struct pending *p)
{
	struct failure *f = &ca->ch->failure;
	AUTO_RESPONSE r = {0};
	const char *token;

	if (!p->url)
		return fail(f, FAILURE_CA, "the order has an authorization without a URL");
	if (!ca_read(ca, p->url, &r))
		return false;
	if (member_is(r.json, "status", "valid"))
		return true;
	p->name = ordered_name(ca->job, r.json);
	if (!p->name)
		return fail(f, FAILURE_CA, "the CA asks to validate a name that was not ordered");
	if (!member_is(r.json, "status", "pending"))
		return fail_validation(ca, p->name, r.json);
	p->challenge = json_incref(find_challenge(r.json, ca->job->challenge));
	if (!p->challenge)
		return fail(f, FAILURE_CONFIG, "the CA does not offer %s for %s",
			ca->job->challenge, p->name);
	token = member_or(p->challenge, "token", "");
	if (!text_is_base64url(token) || strlen(token) > TOKEN_MAX || !member(p->challenge, "url"))
		return fail(
			f, FAILURE_CA, "the challenge for %s has an invalid token or URL", p->name);
	return true;
}

static bool add_certificate(json_t *event, const char *name, const char *key_authorization)
{
	AUTO_KEY key = pki_new_key("ec256");
	AUTO_STRING key_pem = pki_key_pem(key);
	AUTO_STRING certificate = pki_challenge_certificate(key, name, key_authorization);

	return json_object_set_new(event, "certificate", json_string(certificate)) == 0 &&
	       json_object_set_new(event, "key", json_string(key_pem)) == 0;
}

static bool present(struct ca *ca, const struct pending *p, struct records *records)
{
	const char *token = member_or(p->challenge, "token", "");
	AUTO_STRING thumbprint = jose_thumbprint(ca->key);
	AUTO_STRING key_authorization = text_format("%s.%s", token, thumbprint);
	json_auto_t *event = NULL;

	channel_step(ca->ch, "challenge", "setting up %s for %s", ca->job->challenge, p->name);
	if (records)
		return records_add(records, p->name, key_authorization);
	event = must(json_pack("{ss ss ss ss ss}", "event", "challenge", "type", ca->job->challenge,
		"name", p->name, "token", token, "key_authorization", key_authorization));
	if (job_uses(ca->job, "tls-alpn-01") && !add_certificate(event, p->name, key_authorization))
		return fail(&ca->ch->failure, FAILURE_INTERNAL,
			"cannot sign the challenge certificate");
	return channel_ask(ca->ch, json_incref(event));
}

static bool start_validation(struct ca *ca, const struct pending *p)
{
	struct failure *f = &ca->ch->failure, refusal;
	json_auto_t *empty = must(json_object());
	AUTO_RESPONSE r = {0};

	if (!member_is(p->challenge, "status", "pending") ||
		ca_post(ca, member_or(p->challenge, "url", ""), empty, &r))
		return true;
	if (f->kind != FAILURE_CA)
		return false;
	/* Another order of this account may share the authorization, and may have started it. */
	refusal = *f;
	if (!ca_read(ca, p->url, &r))
		return false;
	*f = refusal;
	return !member_is(find_challenge(r.json, ca->job->challenge), "status", "pending");
}

/* A failed attempt need not end the authorization. step-ca leaves the challenge pending with an
 * error, and tries again only on request. Other CAs keep processing it. */
static bool await_validation(struct ca *ca, const struct pending *p)
{
	AUTO_RESPONSE r = {0};
	bool ok = ca_read(ca, p->url, &r);

	for (unsigned polls = 0, errors = 0; ok && member_is(r.json, "status", "pending");
		polls++) {
		json_t *challenge = find_challenge(r.json, ca->job->challenge);
		bool is_idle = member_is(challenge, "status", "pending");

		if (!error_of(challenge)) {
			ok = ca_poll(ca, p->url, polls, &r);
			continue;
		}
		if (errors++ >= (is_idle ? OWN_RETRIES : CA_RETRY_POLLS) ||
			!channel_has_time(ca->ch, 2 * RETRY_MS / 1000))
			break;
		ok = channel_sleep(ca->ch, RETRY_MS) &&
		     start_validation(ca, &(struct pending){p->url, p->name, challenge}) &&
		     ca_read(ca, p->url, &r);
	}
	return ok && (member_is(r.json, "status", "valid") || fail_validation(ca, p->name, r.json));
}

/* Sets up all `n` challenges, then has them validated. */
static bool solve(struct ca *ca, const struct pending *all, size_t n, struct records *records)
{
	for (size_t i = 0; i < n; i++) {
		if (!present(ca, &all[i], records))
			return false;
	}
	if (records && !records_await(records))
		return false;
	channel_step(ca->ch, "validation", "waiting for the CA to validate %zu name%s", n,
		n == 1 ? "" : "s");
	for (size_t i = 0; i < n; i++) {
		if (!start_validation(ca, &all[i]))
			return false;
	}
	for (size_t i = 0; i < n; i++) {
		if (!await_validation(ca, &all[i]))
			return false;
	}
	return true;
}

/* A DNS hook may hold only one TXT value, so it gets one challenge at a time. If the job's time
 * would not suffice for that, the remaining ones are set up together. That last round must have
 * time for a full wait, even if the round before it needs one too. */
static bool solve_in_turn(
	struct ca *ca, const struct pending *all, size_t n, struct records *records)
{
	const struct job_dns *dns = &ca->job->dns;
	const unsigned two_waits = 2 * (dns->propagation_timeout + dns->propagation_delay);
	unsigned seconds_each = dns->propagation_delay;

	for (size_t i = 0; i < n; i++) {
		const struct mono start = mono_now();
		const unsigned left = (unsigned)(n - i), expected = left * seconds_each;
		const unsigned needed = expected > two_waits ? expected : two_waits;

		if (left > 1 && !channel_has_time(ca->ch, needed + RESERVE_SECONDS))
			return solve(ca, &all[i], left, records);
		if (!solve(ca, &all[i], 1, records) || !records_withdraw(records, left > 1))
			return false;
		seconds_each = (unsigned)(mono_diff_us(start, mono_now()) / 1000000);
	}
	return true;
}

bool authorize(struct ca *ca, const json_t *urls, struct records *records)
{
	struct pending all[JOB_NAMES_MAX];
	size_t n = 0;
	bool ok = true;

	if (json_array_size(urls) > JOB_NAMES_MAX)
		return fail(&ca->ch->failure, FAILURE_CA,
			"the order has more than %d authorizations", JOB_NAMES_MAX);
	for (size_t i = 0; ok && i < json_array_size(urls); i++) {
		all[n] = (struct pending){.url = json_string_value(json_array_get(urls, i))};
		ok = load(ca, &all[n]);
		if (all[n].challenge)
			n++;
	}
	if (ok && n > 0)
		ok = records && ca->job->dns.program ? solve_in_turn(ca, all, n, records)
						     : solve(ca, all, n, records);
	for (size_t i = 0; i < n; i++)
		json_decref(all[i].challenge);
	return ok;
}
