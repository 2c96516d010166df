#include "data/http/client_cert.h"

#include "data/http/hop.h"
#include "data/http/misdirected.h"
#include "data/io/mtls_reason.h"
#include "data/io/tls.h"

/* Removes a header that the client may have forged. Middleware reads the received head, so an edit
 * alone would not hide the value. The field keeps its position, on which subrequests rely. */
static void remove_header(struct http_exchange *x, struct span head, struct span name)
{
	for (size_t i = 0; i < x->head.n_fields; i++)
		if (http_field_same(http_part(head, x->head.fields[i].name), name))
			x->head.fields[i].value.n = 0;
	http_edits_remove(&x->request_edits, name);
}

static void log_subject(struct http_log_text *log, struct span subject)
{
	size_t at = (size_t)log->host_len + log->method_len + log->path_len + log->agent_len +
		    log->referer_len;

	log->subject_len =
		(uint8_t)(subject.n < ACCESS_SUBJECT_MAX ? subject.n : ACCESS_SUBJECT_MAX);
	memcpy(log->bytes + at, subject.p, log->subject_len);
}

static bool refuse(struct http_exchange *x, struct span head, enum mtls_result result)
{
	x->closes = true;
	if (result == MTLS_MISDIRECTED)
		http_refuse_misdirected(x, head,
			"open a new TLS connection to this host to present a client certificate");
	else
		http_exchange_refuse(
			x, 403, mtls_end_reason(result), "a valid client certificate is required");
	return false;
}

/* A server might read a malformed Host as a name whose policy was not applied. */
static bool has_malformed_host(const struct http_exchange *x, struct span normal)
{
	struct span host = x->request.host.host;

	return normal.n == 0 && host.n > 0 && !memchr(host.p, ':', host.n);
}

/* The client of a forwarded request was not asked for a certificate. */
static bool screen_forwarded(
	struct http_exchange *x, const struct config_tls *conf, struct span host)
{
	if (!mtls_policy_for(certs_policies(conf->certs), host))
		return true;
	http_hop_decline(x, END_CLIENT_CERT_MISSING);
	return false;
}

static bool authenticate(
	struct http_exchange *x, const struct config_tls *conf, struct span host, struct span head)
{
	const struct mtls_identity *identity;
	bool is_offloaded = x->listener != x->conn->listener;
	enum mtls_result result;

	if (!x->conn->link.tls && !is_offloaded) /* a reload added TLS to the listener */
		return refuse(x, head, MTLS_MISDIRECTED);
	if (conf->n_mtls > 1 && has_malformed_host(x, host)) {
		http_exchange_refuse(x, 400, END_REQUEST_MALFORMED, "Host is not a valid name");
		return false;
	}
	if (x->conn->hop)
		return screen_forwarded(x, conf, host);
	if (is_offloaded) /* the client was not asked for a certificate */
		return !mtls_policy_for(certs_policies(conf->certs), host) ||
		       refuse(x, head, MTLS_MISSING);
	result = tls_check_host(x->conn->link.tls, host, &identity);
	if (result != MTLS_OK)
		return refuse(x, head, result);
	if (!identity)
		return true;
	x->has_client_cert = true;
	http_edits_add(
		&x->request_edits, span_str(conf->client_header), span_str(identity->subject));
	http_edits_add(&x->request_edits, span_str(MTLS_FINGERPRINT_HEADER),
		span_str(identity->fingerprint));
	log_subject(&x->log, span_str(identity->subject));
	return true;
}

bool http_client_cert_check(struct http_exchange *x, struct span host, struct span head)
{
	const struct config *config = http_exchange_generation(x)->config;
	const struct config_tls *conf = http_exchange_listener(x)->tls;
	const struct generation *newest = loop_newest(x->conn->loop);
	bool has_policy = conf && conf->n_mtls > 0;

	/* A removed listener's CRL is out of date, and its successor may require a certificate. */
	if (!generation_listener(newest, x->listener) &&
		(has_policy || newest->config->n_identity_headers > 0))
		return refuse(x, head, MTLS_MISDIRECTED);
	x->request_edits.pool = http_conn_pool(x->conn);
	for (size_t i = 0; i < config->n_identity_headers; i++)
		remove_header(x, head, span_str(config->identity_headers[i]));
	if (has_policy && !authenticate(x, conf, host, head))
		return false;
	if (x->request_edits.failed)
		http_exchange_refuse(x, 503, END_NO_MEMORY, NULL);
	return !x->request_edits.failed;
}
