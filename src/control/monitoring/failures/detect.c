#include "control/monitoring/failures/detect.h"

#include "config/discovered/discovery.h"
#include "tls/client.h"

#include <errno.h>
#include <stdlib.h>

enum { GREETING_SHOWN = 40 };

/* How an attempt differs from the configuration. If several work, the first one counts. */
enum variant {
	CONFIGURED,
	OTHER_SNI,
	OTHER_TLS,
	OTHER_HTTP,
	OTHER_TLS_AND_HTTP,
	OTHER_PROXY,
	VARIANTS
};

struct detection {
	struct test_request_setup setup;
	struct generation *generation; /* a reload must not free the backend between attempts */
	struct test_request *attempts[VARIANTS];
	char name[HOSTNAME_SIZE]; /* the host without its port; "" if it is an address */
	bool has_others;
};

static struct test_target target_of(const struct detection *d, enum variant v)
{
	struct test_target p = d->setup.target;

	p.tls ^= v == OTHER_TLS || v == OTHER_TLS_AND_HTTP;
	p.http2 ^= v == OTHER_HTTP || v == OTHER_TLS_AND_HTTP;
	if (v == OTHER_SNI)
		p.sni = d->name;
	if (v == OTHER_PROXY)
		p.proxy = p.proxy == PROXY_OFF ? PROXY_V2 : PROXY_OFF;
	return p;
}

static const struct probe_record *result_of(const struct detection *d, enum variant v)
{
	return d->attempts[v] ? test_request_result(d->attempts[v]) : NULL;
}

/* A TLS server often answers plain HTTP with 400, and an HTTP/1 server a PROXY header. */
static bool works(const struct detection *d, enum variant v)
{
	const struct probe_record *r = result_of(d, v);
	struct test_target p = target_of(d, v);

	if (!r)
		return false;
	/* Without a name, the server has refused the handshake or has shown another site's certificate. */
	if (v == OTHER_SNI)
		return r->stage > STAGE_HANDSHAKE ||
		       (r->check.status == CHECK_L6CERTIFICATE &&
			       detection_first(d)->check.status != CHECK_L6CERTIFICATE);
	/* A server sends its certificate only after it has accepted the PROXY header and ALPN. */
	if (v != CONFIGURED && r->check.status == CHECK_L6CERTIFICATE)
		return true;
	if (p.is_passthrough && p.tls)
		return r->stage > STAGE_HANDSHAKE || r->got_alert;
	return p.http2 ? r->is_http2 : r->status != 0 && r->status != 400 && r->status != 505;
}

static void on_attempt(void *arg);

static void start(struct detection *d, enum variant v)
{
	struct test_request_setup setup = d->setup;

	setup.target = target_of(d, v);
	/* The route's headers may hold secrets, which are meant only for the verified server. */
	if (d->setup.target.tls && (!setup.target.tls || v == OTHER_SNI))
		setup.n_headers = 0;
	setup.done = on_attempt;
	setup.arg = d;
	d->attempts[v] = test_request_new(&setup);
}

/* No other protocol helps if the server is unreachable, or if this node refuses its certificate. */
static bool may_help(const struct detection *d, enum variant v)
{
	const struct probe_record *first = detection_first(d);
	bool is_passthrough = d->setup.target.is_passthrough;

	if (v == OTHER_SNI)
		return d->name[0] && first->stage == STAGE_HANDSHAKE && first->error != ETIMEDOUT &&
		       !is_passthrough;
	if (d->setup.target.tls && first->stage > STAGE_HANDSHAKE)
		return v == OTHER_HTTP && !is_passthrough; /* the handshake has proved the rest */
	return first->stage != STAGE_CONNECT && first->check.status != CHECK_L6CERTIFICATE &&
	       (!is_passthrough || v == OTHER_TLS || v == OTHER_PROXY);
}

static void on_attempt(void *arg)
{
	struct detection *d = arg;

	if (d->setup.path.n == 0 && !d->has_others && !works(d, CONFIGURED)) {
		d->has_others = true;
		for (enum variant v = OTHER_SNI; v < VARIANTS; v++)
			if (may_help(d, v))
				start(d, v);
	}
	for (enum variant v = CONFIGURED; v < VARIANTS && !works(d, v); v++)
		if (d->attempts[v] && !result_of(d, v))
			return;
	for (enum variant v = OTHER_SNI; v < VARIANTS; v++) {
		if (!result_of(d, v)) {
			test_request_free(d->attempts[v]);
			d->attempts[v] = NULL;
		}
	}
	d->setup.done(d->setup.arg);
}

struct detection *detection_start(const struct test_request_setup *first)
{
	struct detection *d = calloc(1, sizeof(*d));

	if (!d)
		return NULL;
	d->setup = *first;
	if (!tls_client_name_of_host(span_str(first->host), d->name))
		d->name[0] = '\0';
	d->generation = servers_snapshot(first->servers)->generation;
	generation_add_snapshot(d->generation);
	start(d, CONFIGURED);
	if (d->attempts[CONFIGURED])
		return d;
	detection_free(d);
	return NULL;
}

void detection_free(struct detection *d)
{
	if (!d)
		return;
	for (enum variant v = CONFIGURED; v < VARIANTS; v++)
		test_request_free(d->attempts[v]);
	generation_drop_snapshot(d->generation);
	free(d);
}

const struct probe_record *detection_first(const struct detection *d)
{
	return result_of(d, CONFIGURED);
}

static void explain_variant(
	const struct detection *d, enum variant v, const char *server, struct textbuf *out)
{
	struct test_target p = target_of(d, v);
	const char *h2 = p.tls ? "h2" : "h2c";

	if (v == OTHER_SNI)
		textbuf_fmt(out,
			"%s needs the site's name in the TLS handshake (SNI): set tls = { "
			"server_name = \"{hostname}\"; }%s",
			server,
			result_of(d, v)->stage > STAGE_HANDSHAKE
				? ""
				: ", and tls.ca to the issuer of its certificate");
	else if (v == OTHER_PROXY && p.proxy == PROXY_OFF)
		textbuf_fmt(
			out, "%s does not accept the PROXY header: remove proxy_protocol", server);
	else if (v == OTHER_PROXY)
		textbuf_fmt(out, "%s requires a PROXY header: set proxy_protocol = \"v2\"", server);
	else if (p.is_passthrough)
		textbuf_fmt(out,
			"%s speaks plain HTTP, but passthrough needs TLS: use its TLS port, or "
			"serve the host from sites",
			server);
	else if (v == OTHER_HTTP && p.http2)
		textbuf_fmt(out, "%s speaks only HTTP/2: set protocol = \"%s\"", server, h2);
	else if (v == OTHER_HTTP)
		textbuf_fmt(out, "%s does not speak HTTP/2: remove protocol or h2c://", server);
	else if (v == OTHER_TLS && p.tls && text_starts(p.backend->name, CONFIG_DISCOVERED_PREFIX))
		textbuf_fmt(out,
			"%s speaks TLS: set the container's label "
			"loadbalancer.server.scheme=https, or use its HTTP port",
			server);
	else if (p.tls)
		textbuf_fmt(out, "%s speaks TLS%s: write https://%s in servers%s", server,
			v == OTHER_TLS || !p.http2 ? "" : " and only HTTP/2", server,
			v == OTHER_TLS ? ""
			: p.http2      ? ", and set protocol = \"h2\""
				       : ", and remove protocol");
	else
		textbuf_fmt(out,
			"%s does not speak TLS: remove https:// and the backend's tls%s; anyone on "
			"the network can then read the traffic, so prefer its TLS port",
			server,
			v == OTHER_TLS ? ""
			: p.http2      ? ", and set protocol = \"h2c\""
				       : ", and remove protocol");
}

/* Returns the start of a reply that is text but not HTTP, such as the greeting of SSH or SMTP. */
static struct span greeting_of(const struct probe_record *r)
{
	size_t n = 0;

	if (!r || r->status != 0 || (r->n_reply >= 5 && memcmp(r->reply, "HTTP/", 5) == 0))
		return span_of(NULL, 0);
	while (n < r->n_reply && r->reply[n] >= ' ' && r->reply[n] <= '~')
		n++;
	return span_of(r->reply, n >= 3 ? n : 0);
}

/* A server that speaks both versions of HTTP answers the preface even if its application is slow, or
 * refuses the request. */
static bool is_conclusive(const struct detection *d, enum variant v)
{
	const struct probe_record *first = detection_first(d);

	if (v == OTHER_PROXY && first->status == 400 && result_of(d, v)->status > 404 &&
		target_of(d, v).proxy != PROXY_OFF)
		return false; /* the server may have read the header as an unknown method */
	if (v == OTHER_HTTP && target_of(d, v).http2)
		return first->error != ETIMEDOUT && first->status != 400;
	return v != OTHER_PROXY || first->error != ETIMEDOUT;
}

bool detection_explain(const struct detection *d, struct textbuf *out)
{
	const struct probe_record *tls = result_of(d, OTHER_TLS);
	struct span greeting = greeting_of(d->setup.target.tls ? tls : detection_first(d));
	char text[ADDR_TEXT_MAX], shown[GREETING_SHOWN + 1];
	const char *server = addr_format(&d->setup.target.addr, text);

	if (!d->has_others)
		return false;
	for (enum variant v = OTHER_SNI; v < VARIANTS; v++) {
		if (works(d, v) && is_conclusive(d, v)) {
			explain_variant(d, v, server, out);
			return true;
		}
	}
	if (!d->setup.target.tls && tls && (tls->stage > STAGE_HANDSHAKE || tls->got_alert))
		explain_variant(d, OTHER_TLS, server, out);
	else if (detection_first(d)->got_alert && detection_first(d)->stage == STAGE_HANDSHAKE &&
		 d->setup.target.backend->tls && d->setup.target.backend->tls->follows_host)
		textbuf_fmt(out,
			"%s refuses the TLS handshake for %s: add that name to the server's sites, "
			"or see its log",
			server, d->name);
	else if (greeting.n > 0)
		textbuf_fmt(out,
			"%s does not speak HTTP, it sent \"%s\": correct the port in servers, or "
			"in the container's label",
			server,
			redact_quote(
				&d->generation->config->secrets, greeting, shown, sizeof(shown)));
	else
		return false;
	return true;
}
