#include "config-build.h"

#include "control/backends/probe/probe_plan.h"

#include "base/wire.h"
#include "http/get.h"
#include "proxyproto/proxyproto.h"
#include "tls/client.h"
#include "tls/pem.h"

#include <openssl/err.h>
#include <openssl/x509v3.h>
#include <stdio.h>
#include <strings.h>

#define USER_AGENT "aegislb/" PACKAGE_VERSION

bool probe_plan_uses_tls(const struct probe_plan *plan, const struct probe_target *target)
{
	return plan->tls || (plan->backend_tls && !target->has_health_port);
}

bool probe_plan_is_bare(
	const struct probe_plan *plan, const struct probe_target *target, const struct addr *addr)
{
	const struct config_health *h = plan->health;

	return addr->family != AF_UNIX && !plan->only_listens &&
	       !probe_plan_uses_tls(plan, target) &&
	       !(h->steps & (HEALTH_STEP_HTTP | HEALTH_STEP_MYSQL)) && h->send.n == 0 &&
	       h->contains.n == 0 && h->proxy_protocol <= HEALTH_PROXY_OFF;
}

/* --- TLS --- */

static bool follows_host(const struct probe_plan *plan)
{
	return plan->backend_tls && plan->backend_tls->follows_host;
}

static bool set_tls_options(SSL_CTX *tls, const struct probe_plan *plan)
{
	struct span alpn = span_str(plan->h2c ? "\x02h2" : "\x08http/1.1");
	const struct span *ca = plan->health->ca_text;

	/* Every check does a full handshake. A close without close_notify is not an error. */
	SSL_CTX_set_session_cache_mode(tls, SSL_SESS_CACHE_OFF);
	SSL_CTX_set_options(tls, SSL_OP_IGNORE_UNEXPECTED_EOF);
	SSL_CTX_set_mode(tls, SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER);
	if ((plan->http || plan->h2c) &&
		SSL_CTX_set_alpn_protos(tls, alpn.p, (unsigned)alpn.n) != 0)
		return false;
	if (!ca)
		return true;
	SSL_CTX_set_verify(tls, SSL_VERIFY_PEER, NULL);
	return !pem_parse_store(SSL_CTX_get_cert_store(tls), *ca);
}

bool probe_plan_open_tls(struct probe_plan *plan)
{
	plan->tls = SSL_CTX_new(TLS_client_method());
	if (plan->tls && set_tls_options(plan->tls, plan))
		return true;
	probe_plan_close(plan);
	return false;
}

static bool is_ip(const char *text)
{
	struct addr ip;

	return addr_parse_ip(text, &ip);
}

static bool set_expected_name(
	SSL *ssl, const struct probe_plan *plan, const char *name, const struct addr *addr)
{
	const char *host = plan->health->host;
	char text[ADDR_TEXT_MAX];

	if (!plan->health->ca)
		return true;
	if (name)
		return X509_VERIFY_PARAM_set1_host(SSL_get0_param(ssl), name, 0) == 1;
	return X509_VERIFY_PARAM_set1_ip_asc(
		       SSL_get0_param(ssl), host ? host : addr_format_ip(addr, text)) == 1;
}

/* If the check has its own TLS step, health.host and health.ca refine the backend's settings. */
static SSL *backend_ssl(const struct probe_plan *plan, const char *name, const struct addr *addr)
{
	const struct config_health *h = plan->health;
	const char *alpn = plan->h2c ? "h2" : "http/1.1";
	SSL *ssl = tls_client_ssl(plan->backend_tls, plan->tls && h->host ? h->host : name, addr,
		plan->http || plan->h2c ? alpn : NULL);

	if (!ssl || !plan->tls || !h->ca)
		return ssl;
	SSL_set_verify(ssl, SSL_VERIFY_PEER, NULL);
	if (SSL_set1_verify_cert_store(ssl, SSL_CTX_get_cert_store(plan->tls)) == 1)
		return ssl;
	SSL_free(ssl);
	return NULL;
}

SSL *probe_plan_ssl(
	const struct probe_plan *plan, const struct probe_target *target, const struct addr *addr)
{
	const char *name = target->name[0] ? target->name : NULL;
	char text[ADDR_TEXT_MAX], followed[HOSTNAME_SIZE];
	SSL *ssl;

	if (follows_host(plan) &&
		tls_client_name_of_host(
			span_str(probe_plan_host(plan, target, addr, text)), followed))
		name = followed;
	if (plan->backend_tls)
		return backend_ssl(plan, name, addr);
	if (plan->health->host)
		name = plan->name;
	ssl = SSL_new(plan->tls);
	if (ssl && (!name || SSL_set_tlsext_host_name(ssl, name) == 1) &&
		set_expected_name(ssl, plan, name, addr)) {
		SSL_set_connect_state(ssl);
		return ssl;
	}
	SSL_free(ssl);
	return NULL;
}

/* --- requests --- */

static struct proxyproto_addr endpoint(int fd, bool of_peer)
{
	struct proxyproto_addr ret = {0};
	struct sockaddr_storage storage = {0};
	struct sockaddr *sa = (struct sockaddr *)&storage;
	socklen_t size = sizeof(storage);
	struct addr a;

	if ((of_peer ? getpeername(fd, sa, &size) : getsockname(fd, sa, &size)) < 0 ||
		sa->sa_family == AF_UNIX)
		return ret;
	a = addr_from_sockaddr(sa);
	ret.family = a.family == AF_INET ? PROXYPROTO_INET : PROXYPROTO_INET6;
	ret.port = a.port;
	memcpy(ret.bytes, a.ip, a.family == AF_INET ? 4 : 16);
	return ret;
}

/* Version 1 has no LOCAL command, and servers such as Postfix reject its UNKNOWN. */
static size_t write_v1(int fd, char buf[PROBE_REQUEST_MAX])
{
	struct proxyproto_addr source = endpoint(fd, false), destination = endpoint(fd, true);

	return proxyproto_write_v1(buf, PROBE_REQUEST_MAX, &source, &destination);
}

size_t probe_plan_proxy_header(const struct probe_plan *plan, int fd, char buf[PROBE_REQUEST_MAX])
{
	switch (plan->proxy) {
	case PROXY_V1:
		return write_v1(fd, buf);
	case PROXY_V2:
		return proxyproto_write_v2_local(buf, PROBE_REQUEST_MAX);
	case PROXY_OFF:
		break;
	}
	return 0;
}

/* HTTP/2 needs an authority. */
static bool omits_host(const struct probe_plan *plan)
{
	return plan->health->host_rule == HEALTH_HOST_NONE && !plan->h2c;
}

const char *probe_plan_host(const struct probe_plan *plan, const struct probe_target *target,
	const struct addr *addr, char buf[ADDR_TEXT_MAX])
{
	const char *tls_name = plan->backend_tls ? plan->backend_tls->server_name : NULL;

	if (plan->health->host)
		return plan->health->host;
	if (omits_host(plan))
		return "";
	if (plan->health->site_host && (target->gets_site_host || follows_host(plan)))
		return plan->health->site_host;
	if (tls_name && !is_ip(tls_name) && plan->health->host_rule == HEALTH_HOST_DEFAULT)
		return tls_name;
	if (target->name[0])
		return target->name;
	return addr->family == AF_UNIX ? "localhost" : addr_format(addr, buf);
}

const char *probe_plan_method(const struct probe_plan *plan)
{
	return plan->health->method ? plan->health->method : "GET";
}

static void add_default(struct probe_headers *headers, const char *name, const char *value)
{
	for (size_t i = 0; i < headers->n; i++)
		if (strcasecmp(headers->all[i].name, name) == 0)
			return;
	headers->all[headers->n++] = (struct config_health_header){name, value};
}

void probe_plan_headers(
	const struct probe_plan *plan, const struct probe_target *target, struct probe_headers *ret)
{
	const struct config_health *h = plan->health;

	for (ret->n = 0; ret->n < h->n_headers; ret->n++)
		ret->all[ret->n] = h->headers[ret->n];
	add_default(ret, "User-Agent", USER_AGENT);
	add_default(ret, "Accept", "*/*");
	if (target->mark[0])
		add_default(ret, PROXY_TRUST_CHECK_HEADER,
			target->gets_site_host ? target->site_mark : target->mark);
	snprintf(ret->length, sizeof(ret->length), "%zu", h->send.n);
	if (h->send.n > 0 || text_eq(h->method, "POST") || text_eq(h->method, "PUT") ||
		text_eq(h->method, "PATCH"))
		add_default(ret, "Content-Length", ret->length);
}

static void put_all(struct wire_writer *w, const char *const *parts)
{
	for (; *parts; parts++)
		wire_put_bytes(w, span_str(*parts));
}

static void put_head(struct wire_writer *w, const struct probe_plan *plan,
	const struct probe_target *target, const char *host)
{
	struct probe_headers headers;

	probe_plan_headers(plan, target, &headers);
	put_all(w, (const char *[]){probe_plan_method(plan), " ", plan->health->path, NULL});
	if (omits_host(plan))
		wire_put_bytes(w, span_str(" HTTP/1.0\r\n"));
	else
		put_all(w, (const char *[]){" HTTP/1.1\r\nHost: ", host, "\r\n", NULL});
	for (size_t i = 0; i < headers.n; i++)
		put_all(w, (const char *[]){
				   headers.all[i].name, ": ", headers.all[i].value, "\r\n", NULL});
	put_all(w, (const char *[]){
			   "Connection: ", plan->upgrades ? "Upgrade" : "close", "\r\n\r\n", NULL});
}

size_t probe_plan_request(const struct probe_plan *plan, const struct probe_target *target,
	const char *host, char *buf, size_t size)
{
	struct wire_writer w = wire_write(buf, size);

	if (plan->http)
		put_head(&w, plan, target, host);
	if (plan->health->send.n > 0)
		wire_put_bytes(&w, plan->health->send);
	return w.failed ? 0 : wire_written(&w);
}

static bool is_valid_path(const char *path)
{
	const struct http_get get = {span_str(path), span_str("localhost"), span_str(USER_AGENT)};

	return http_get_check(&get) == HTTP_GET_OK;
}

bool probe_plan_expects(const struct probe_plan *plan, unsigned status)
{
	const struct config_health *h = plan->health;

	for (size_t i = 0; i < h->n_expect; i++)
		if (status >= h->expect[i].from && status <= h->expect[i].to)
			return true;
	return false;
}

struct addr probe_plan_addr(
	const struct probe_plan *plan, const struct addr *server, uint16_t health_port)
{
	struct addr addr = *server;

	if (addr.family == AF_UNIX)
		return addr;
	if (health_port)
		addr.port = health_port;
	else if (plan->health->port)
		addr.port = plan->health->port;
	return addr;
}

/* --- lifecycle --- */

bool probe_plan_open(
	struct probe_plan *plan, const struct config_backend *b, char *why, size_t why_size)
{
	const struct config_health *h = &b->health;
	bool has_tls = h->steps & HEALTH_STEP_TLS;

	*plan = (struct probe_plan){.health = h,
		.proxy = h->proxy_protocol == HEALTH_PROXY_BACKEND
				 ? b->proxy_protocol
				 : (enum config_proxy)(h->proxy_protocol - HEALTH_PROXY_OFF),
		.source = b->source,
		.backend_tls = b->tls};
	plan->http = h->steps & HEALTH_STEP_HTTP;
	plan->h2c = plan->http && b->protocol == PROTOCOL_H2C && (b->tls || !has_tls);
	/* A TCP check has no host, and the server may refuse a handshake without one. */
	if (follows_host(plan) && !plan->http && !has_tls && h->send.n == 0 && h->contains.n == 0)
		plan->backend_tls = NULL;
	if (h->host && !is_ip(h->host))
		plan->name = h->host;
	if (plan->http && !is_valid_path(h->path)) {
		snprintf(why, why_size, "backend %s: health.path %s is not a valid request path",
			b->name, h->path);
		return false;
	}
	if (has_tls && !probe_plan_open_tls(plan)) {
		snprintf(why, why_size, "backend %s: out of memory", b->name);
		ERR_clear_error();
		return false;
	}
	return true;
}

static bool expect_eq(const struct config_health *a, const struct config_health *b)
{
	return a->n_expect == b->n_expect &&
	       (a->n_expect == 0 ||
		       memcmp(a->expect, b->expect, a->n_expect * sizeof(a->expect[0])) == 0);
}

static bool content_eq(const struct config_health *a, const struct config_health *b)
{
	if (a->n_headers != b->n_headers)
		return false;
	for (size_t i = 0; i < a->n_headers; i++)
		if (!text_eq(a->headers[i].name, b->headers[i].name) ||
			!text_eq(a->headers[i].value, b->headers[i].value))
			return false;
	return text_eq(a->method, b->method) && span_eq(a->send, b->send) &&
	       span_eq(a->contains, b->contains);
}

static uint64_t tls_identity(const struct probe_plan *plan)
{
	return plan->backend_tls ? tls_client_identity(plan->backend_tls, NULL) : 0;
}

bool probe_plan_eq(const struct probe_plan *a, const struct probe_plan *b)
{
	const struct config_health *x = a->health, *y = b->health;

	return a->proxy == b->proxy && text_eq(x->type, y->type) &&
	       x->proxy_protocol == y->proxy_protocol && text_eq(x->user, y->user) &&
	       text_eq(x->command, y->command) && text_eq(x->path, y->path) &&
	       text_eq(x->host, y->host) && text_eq(x->site_host, y->site_host) &&
	       x->host_rule == y->host_rule && text_eq(x->ca, y->ca) && expect_eq(x, y) &&
	       x->interval_ms == y->interval_ms && x->timeout_ms == y->timeout_ms &&
	       x->port == y->port && content_eq(x, y) && a->h2c == b->h2c &&
	       tls_identity(a) == tls_identity(b) && source_list_eq(&a->source, &b->source);
}

void probe_plan_close(struct probe_plan *plan)
{
	SSL_CTX_free(plan->tls);
	plan->tls = NULL;
}
