#include "acme/order.h"

#include "acme/account.h"
#include "acme/authorize.h"
#include "acme/pki.h"
#include "acme/text.h"
#include "wording/acme_errors.h"

static bool check_profile(struct ca *ca)
{
	json_t *profiles = json_object_get(json_object_get(ca->directory, "meta"), "profiles");
	struct failure *f = &ca->ch->failure;
	const char *profile = ca->job->profile;

	if (!profile || json_object_get(profiles, profile))
		return true;
	fail(f, FAILURE_CONFIG, "the CA has no profile \"%s\"; it offers%s", profile,
		json_object_size(profiles) ? ":" : " none");
	for (void *i = json_object_iter(profiles); i; i = json_object_iter_next(profiles, i))
		fail(f, FAILURE_CONFIG, "%s %s", f->message, json_object_iter_key(i));
	return false;
}

static json_t *order_payload(const struct ca *ca)
{
	const struct job *job = ca->job;
	json_t *identifiers = must(json_array());
	AUTO_STRING replaces = job->certificate && member(ca->directory, "renewalInfo")
				       ? pki_renewal_id(job->certificate)
				       : NULL;

	for (size_t i = 0; i < job->n_names; i++)
		json_array_append_new(
			identifiers, json_pack("{ss ss}", "type", "dns", "value", job->names[i]));
	return must(json_pack("{so ss* ss*}", "identifiers", identifiers, "profile", job->profile,
		"replaces", replaces));
}

static bool create(struct ca *ca, struct http_response *order)
{
	const char *url = member_or(ca->directory, "newOrder", "");
	const struct failure *f = &ca->ch->failure;
	json_auto_t *payload = order_payload(ca);

	channel_step(ca->ch, "order", "ordering a certificate for %s%s", ca->job->names[0],
		ca->job->n_names > 1 ? " and other names" : "");
	if (ca_post(ca, url, payload, order))
		return true;
	/* The old certificate may be replaced already, or belong to another account or CA. CAs report
	 * that with various problem types. */
	if (!*f->problem || f->kind == FAILURE_RATE_LIMITED || f->retry_after ||
		json_object_del(payload, "replaces") != 0)
		return false;
	channel_warn(ca->ch, "ordering a new certificate instead of a replacement");
	return ca_post(ca, url, payload, order);
}

static bool expect_status(struct ca *ca, const json_t *order, const char *status)
{
	const json_t *error = json_object_get(order, "error");

	if (member_is(order, "status", status))
		return true;
	if (failure_is_problem(error))
		return fail_with_problem(&ca->ch->failure, FAILURE_CA, ACME_ERROR_ORDER, error);
	return fail(&ca->ch->failure, FAILURE_CA, "the order is %s, expected %s",
		member_or(order, "status", "malformed"), status);
}

/* Polls until the order has `status` or has failed. A lagging replica may report an earlier status. */
static bool await_status(
	struct ca *ca, const char *url, const char *status, struct http_response *order)
{
	static const char *const sequence[] = {"pending", "ready", "processing", "valid"};

	for (unsigned polls = 0;; polls++) {
		size_t i = 0;

		while (strcmp(sequence[i], status) != 0 &&
			!member_is(order->json, "status", sequence[i]))
			i++;
		if (strcmp(sequence[i], status) == 0)
			return expect_status(ca, order->json, status);
		if (!ca_poll(ca, url, polls, order))
			return false;
	}
}

/* Sends the signing request, and leaves the valid order in `order`. */
static bool finalize(struct ca *ca, const char *url, EVP_PKEY *key, struct http_response *order)
{
	struct failure *f = &ca->ch->failure;
	AUTO_STRING finalize_url = text_format("%s", member_or(order->json, "finalize", ""));
	AUTO_STRING request = pki_request(key, ca->job->names, ca->job->n_names);
	json_auto_t *payload = json_pack("{ss}", "csr", request);

	if (!payload)
		return fail(f, FAILURE_INTERNAL, "cannot create the signing request");
	if (!ca_post(ca, finalize_url, payload, order)) {
		const struct failure cause = *f;

		/* If only the response was lost, the certificate exists and counts against the limits. */
		if (f->kind != FAILURE_NETWORK || f->retry_after || !ca_read(ca, url, order))
			return false;
		*f = cause;
		if (member_is(order->json, "status", "ready"))
			return false;
	}
	return await_status(ca, url, "valid", order);
}

static json_t *download(struct ca *ca, const json_t *order, const EVP_PKEY *key)
{
	AUTO_RESPONSE r = {0};

	channel_step(ca->ch, "download", "downloading the certificate");
	if (!ca_read(ca, member_or(order, "certificate", ""), &r))
		return NULL;
	return pki_certificate_event(
		r.body, key, ca->job->names, ca->job->n_names, &ca->ch->failure);
}

json_t *order_certificate(struct ca *ca, struct records *records)
{
	AUTO_RESPONSE order = {0};
	AUTO_STRING url = NULL;
	AUTO_KEY key = NULL;

	if (!check_profile(ca) || !account_open(ca) || !create(ca, &order))
		return NULL;
	if (!order.location) {
		fail(&ca->ch->failure, FAILURE_CA, "the CA sent no order URL");
		return NULL;
	}
	url = text_format("%s", order.location);
	ca->has_order = true;
	if (records)
		records_begin(records, ca->account);
	if (!authorize(ca, json_object_get(order.json, "authorizations"), records))
		return NULL;
	channel_step(ca->ch, "finalize", "requesting the certificate");
	if (!ca_read(ca, url, &order) || !await_status(ca, url, "ready", &order))
		return NULL;
	key = pki_new_key(ca->job->key_type);
	return finalize(ca, url, key, &order) ? download(ca, order.json, key) : NULL;
}
