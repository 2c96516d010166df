#include "runtime/counters.h"

#include "base/sparse.h"

#include <stdlib.h>

const struct end_reason_text end_reasons[END_REASONS] = {
	[END_CLIENT_CLOSED] = {"CD", "client_closed", "client closed"},
	[END_SERVER_CLOSED] = {"SD", "server_closed", "server closed"},
	[END_CLIENT_RESET] = {"CR", "client_reset", "client reset the connection"},
	[END_SERVER_RESET] = {"SR", "server_reset", "server reset the connection"},
	[END_IDLE_TIMEOUT] = {"TI", "idle_timeout", "idle timeout"},
	[END_HALF_CLOSE_TIMEOUT] = {"TF", "half_close_timeout", "half-close timeout"},
	[END_HELLO_TIMEOUT] = {"TH", "hello_timeout", "ClientHello timeout"},
	[END_HELLO_CLOSED] = {"CH", "hello_closed",
		"client closed before completing its ClientHello"},
	[END_HELLO_NOT_TLS] = {"HN", "not_tls", "not TLS"},
	[END_HELLO_MALFORMED] = {"HM", "hello_malformed", "malformed ClientHello"},
	[END_HELLO_TOO_LARGE] = {"HL", "hello_too_large", "ClientHello too large"},
	[END_NO_NAME] = {"RN", "no_name", "no server name in the ClientHello"},
	[END_NO_ROUTE] = {"RR", "no_route", "no route for the name"},
	[END_PROXY_MISSING] = {"PN", "proxy_missing", "PROXY header required from this source"},
	[END_PROXY_MALFORMED] = {"PM", "proxy_malformed", "malformed PROXY header"},
	[END_PROXY_REFUSED] = {"PR", "proxy_refused", "PROXY header not accepted from this source"},
	[END_LIMIT_PER_SOURCE] = {"LS", "limit_per_source",
		"too many connections from this source"},
	[END_LIMIT_RATE] = {"LR", "limit_rate", "too many new connections from this source"},
	[END_LIMIT_MEMORY] = {"LM", "limit_memory", "ended or refused by limits.memory"},
	[END_BANNED] = {"LB", "banned", "banned source"},
	[END_NO_SERVER] = {"SN", "no_server", "no server available"},
	[END_SERVERS_FULL] = {"SQ", "servers_full", "all servers full"},
	[END_QUEUE_FULL] = {"SF", "queue_full", "backend queue full"},
	[END_CONNECT_FAILED] = {"SC", "connect_failed", "cannot connect to any server"},
	[END_CONNECT_TIMEOUT] = {"ST", "connect_timeout", "connect timeout"},
	[END_SERVER_TLS] = {"SX", "server_tls_failed", "TLS handshake with the server failed"},
	[END_SERVER_SHUTDOWN] = {"KS", "server_shutdown",
		"closed by an operator, on_down or on_removed"},
	[END_STOPPING] = {"KT", "stopping", "closed at shutdown"},
	[END_VIP_MOVED] = {"KV", "vip_moved", "reset because the VIP left this node"},
	[END_MIRROR_STALLED] = {"KM", "mirror_stalled", "reset after a stall on the packet path"},
	[END_NO_MEMORY] = {"RM", "no_memory", "out of memory"},
	[END_NO_DESCRIPTORS] = {"RD", "no_descriptors", "out of descriptors"},
	[END_ANSWERED] = {"--", "answered", "answered"},
	[END_REQUEST_TIMEOUT] = {"TQ", "request_timeout", "request timeout"},
	[END_REQUEST_CLOSED] = {"CQ", "request_closed",
		"client closed before completing its request"},
	[END_REQUEST_MALFORMED] = {"QM", "request_malformed", "malformed request"},
	[END_REQUEST_TOO_LARGE] = {"QL", "request_too_large", "request too large"},
	[END_REQUEST_UNSUPPORTED] = {"QU", "request_unsupported", "unsupported request"},
	[END_REWRITE_REFUSED] = {"RW", "rewrite_refused",
		"another route protects the rewritten path"},
	[END_MAINTENANCE] = {"KW", "maintenance", "the host is in maintenance"},
	[END_CLIENT_FLOOD] = {"QF", "client_flood", "HTTP/2 frame flood"},
	[END_LIMIT_REQUESTS] = {"LQ", "limit_requests", "too many requests"},
	[END_LIMIT_UNKNOWN] = {"LU", "limit_unknown", "rate limit unknown: Redis is unavailable"},
	[END_CHALLENGED] = {"LC", "challenged", "proof of work required"},
	[END_ANSWER_TIMEOUT] = {"TS", "answer_timeout", "server response timeout"},
	[END_SILENCE_TIMEOUT] = {"TN", "silence_timeout", "no data during a request or response"},
	[END_CLIENT_STALLED] = {"TW", "client_stalled", "stalled while other clients waited"},
	[END_ANSWER_MALFORMED] = {"SM", "answer_malformed", "malformed server response"},
	[END_UNAUTHORIZED] = {"RU", "unauthorized", "missing or invalid credentials"},
	[END_AUTH_UNAVAILABLE] = {"RA", "auth_unavailable",
		"no usable response from the forward auth service"},
	[END_LIMIT_PASSWORDS] = {"LP", "limit_passwords", "too many passwords to verify"},
	[END_SOURCE_REFUSED] = {"RS", "source_refused", "source not allowed by allow or deny"},
	[END_MISDIRECTED] = {"RX", "misdirected",
		"the connection's certificate does not cover the requested host"},
	[END_TLS_TIMEOUT] = {"XT", "tls_timeout", "TLS handshake timeout"},
	[END_TLS_CLOSED] = {"XC", "tls_closed", "client closed during the TLS handshake"},
	[END_TLS_RESET] = {"XR", "tls_reset",
		"client reset the connection during the TLS handshake"},
	[END_TLS_VERSION] = {"XV", "tls_version", "client supports no allowed TLS version"},
	[END_TLS_NOTHING_SHARED] = {"XS", "tls_nothing_shared",
		"no cipher, group or signature in common with the client"},
	[END_TLS_CLIENT_ALERT] = {"XA", "tls_client_alert",
		"client aborted the TLS handshake (it may not trust the certificate)"},
	[END_CLIENT_CERT_MISSING] = {"XM", "client_cert_missing", "client sent no certificate"},
	[END_CLIENT_CERT_INVALID] = {"XI", "client_cert_invalid",
		"client certificate is not trusted"},
	[END_CLIENT_CERT_EXPIRED] = {"XE", "client_cert_expired",
		"client certificate has expired or is not valid yet"},
	[END_CLIENT_CERT_REVOKED] = {"XK", "client_cert_revoked", "client certificate is revoked"},
	[END_CLIENT_CERT_NO_CRL] = {"XL", "client_cert_no_crl",
		"no current CRL for the client certificate's issuer"},
	[END_TLS_FAILED] = {"XF", "tls_failed", "TLS handshake failed"},
};

const uint16_t counters_codes[COUNTERS_CODES] = {
	200, 204, 206, 301, 302, 304, 400, 401, 403, 404, 413, 429, 500, 502, 503, 504};

void counters_count_code(counter_t codes[COUNTERS_CODES], unsigned status)
{
	for (unsigned i = 0; i < COUNTERS_CODES && counters_codes[i] <= status; i++)
		if (counters_codes[i] == status)
			counter_add(&codes[i], 1);
}

uint64_t counters_bucket_limit_us(unsigned i)
{
	return 64ull << i;
}

void counters_observe(struct counters_histogram *h, uint64_t us)
{
	unsigned i = us < 64 ? 0 : 64 - (unsigned)__builtin_clzll(us >> 6);

	counter_add(&h->bucket[i < COUNTERS_BUCKETS ? i : COUNTERS_BUCKETS - 1], 1);
	counter_add(&h->count, 1);
	counter_add(&h->sum_us, us);
}

struct counters *counters_new(uint32_t n_listeners, uint32_t n_backends, uint32_t max_servers)
{
	struct counters *t = aligned_alloc(alignof(struct counters), sizeof(*t));

	if (!t)
		return NULL;
	*t = (struct counters){
		.n_listeners = n_listeners, .n_backends = n_backends, .max_servers = max_servers};
	t->listeners = sparse_new(n_listeners + 1, sizeof(*t->listeners));
	t->backends = sparse_new(n_backends + 1, sizeof(*t->backends));
	t->servers = sparse_new(max_servers + 1, sizeof(*t->servers));
	t->outcomes = sparse_new(max_servers + 1, sizeof(*t->outcomes));
	if (!t->listeners || !t->backends || !t->servers || !t->outcomes) {
		counters_free(t);
		return NULL;
	}
	return t;
}

void counters_free(struct counters *t)
{
	if (!t)
		return;
	free(t->listeners);
	free(t->backends);
	free(t->servers);
	free(t->outcomes);
	free(t);
}
