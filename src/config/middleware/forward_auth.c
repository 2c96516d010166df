/* Describes `forward_auth`. The service is reached through a backend, which gives it name resolution,
 * TLS, health checks, pooled connections and statistics. */
#include "base/redact.h"
#include "config/discovered/discovery.h"
#include "config/middleware/internal.h"
#include "config/schema/backend.h"
#include "config/schema/dns.h"
#include "config/schema/listener.h"
#include "config/schema/transport.h"
#include "http/authority.h"
#include "http/bytes.h"
#include "http/field.h"
#include "url/url.h"

enum { TIMEOUT_DEFAULT_MS = 10000, TIMEOUT_MAX_MS = 14000 };

#define URL_EXPECTED "a URL, without credentials"

struct reading {
	struct config_forward_auth auth;
	struct http_authority host;
	const struct tls_client *tls;
	bool is_https;
};

static void read_url(struct config_reader *r, const config_setting_t *s, void *to)
{
	const char *url = config_read_text(r, s, MIDDLEWARE_TEXT_MAX, URL_EXPECTED);
	struct url_parts u = url_split(url);
	struct reading *in = to;

	if (!url)
		return;
	in->is_https = u.is_https;
	if (!(u.is_http || u.is_https) || !http_is_all(span_str(url), HTTP_BYTE_TARGET) ||
		!http_authority_parse(u.authority, &in->host)) {
		config_error_found(r, s, URL_EXPECTED);
		return;
	}
	if (in->host.port == 0)
		in->host.port = in->is_https ? 443 : 80;
	in->auth.url = url;
	in->auth.authority = arena_printf(r->arena, "%.*s", (int)u.authority.n, u.after_scheme);
	in->auth.target = arena_printf(r->arena, "%s%s", u.rest[0] == '/' ? "" : "/", u.rest);
}

/* Refuses wildcards. One would be taken as a literal name, so clients could forge the headers that
 * it was meant to cover. */
static void read_copied_header(struct config_reader *r, const config_setting_t *s, void *to)
{
	const char *name = config_setting_get_string(s);

	if (name && strchr(name, '*'))
		config_error_why(r, s, "wildcards are not supported", "the full name of a header");
	else
		config_read_editable_header(r, s, to);
}

static const struct config_key keys[] = {
	{.name = "url",
		.type = CONFIG_OWN,
		.read = read_url,
		.required = true,
		.expected = URL_EXPECTED,
		.secret = SECRET_URL_TOKENS},
	CONFIG_KEY_OWN("backend", reading, auth.backend, config_read_backend_name),
	{.name = "tls",
		.type = CONFIG_OWN,
		.read = config_read_client_tls,
		.offset = offsetof(struct reading, tls)},
	MIDDLEWARE_KEY_STRINGS("copy_headers", reading, auth.copy_headers, read_copied_header),
	MIDDLEWARE_KEY_STRINGS("copy_cookies", reading, auth.copy_cookies, config_read_token),
	MIDDLEWARE_KEY_STRINGS("request_headers", reading, auth.request_headers, config_read_token),
	CONFIG_KEY_DURATION("timeout", reading, auth.timeout_ms, 1, TIMEOUT_MAX_MS),
	{0},
};

static struct config_backend *imply_backend(
	struct config_reader *r, const config_setting_t *url, const struct reading *in)
{
	struct config_backend *b = arena_alloc(r->arena, sizeof(*b));
	struct config_server *server = arena_alloc(r->arena, sizeof(*server));
	struct span host = in->host.host;
	const char *address =
		arena_printf(r->arena, "%.*s:%u", (int)host.n, (const char *)host.p, in->host.port);

	*b = config_backend_defaults;
	b->retries = 1;
	b->line = (int)config_place_of(r, url).line;
	*server = (struct config_server){.name = "service", .weight = 1};
	if (!config_parse_hostname(r, address, &server->addr, &server->host) &&
		!addr_parse(address, false, &server->addr))
		config_error_found(r, url, URL_EXPECTED);
	if (host.p[0] == '[')
		host = span_of(host.p + 1, host.n - 2);
	if (host.n > CONFIG_NAME_MAX - 20)
		host.n = CONFIG_NAME_MAX - 20;
	b->name = arena_printf(
		r->arena, "auth:%.*s:%u", (int)host.n, (const char *)host.p, in->host.port);
	b->servers = server;
	b->n_servers = 1;
	if (in->is_https)
		b->tls = in->tls ? in->tls : config_default_client_tls(r, url);
	return b;
}

static void read_forward_auth(struct config_reader *r, const config_setting_t *s, void *to)
{
	struct reading in = {
		.auth = {.backend = CONFIG_NO_BACKEND, .timeout_ms = TIMEOUT_DEFAULT_MS}};
	const config_setting_t *url = config_setting_get_member(s, "url");
	const config_setting_t *tls = config_setting_get_member(s, "tls");
	size_t errors = r->errors->n_errors;

	config_read_group(r, s, keys, &in);
	if (r->errors->n_errors > errors || !in.auth.url)
		return;
	if (tls && in.auth.backend != CONFIG_NO_BACKEND)
		config_error(r, tls, "cannot be combined with backend; set tls in the backend");
	else if (tls && in.is_https != (in.tls != NULL))
		config_error(
			r, tls, "contradicts the scheme of url; remove it, or change the scheme");
	else if (in.auth.backend == CONFIG_NO_BACKEND)
		in.auth.implied = imply_backend(r, url, &in);
	else if (in.is_https && !r->config->backends[in.auth.backend].tls)
		config_error(r, url,
			"uses https, but the backend has no tls setting; set tls = true; in the "
			"backend");
	*(struct config_forward_auth *)to = in.auth;
}

static void explain(const struct config_middleware *m, const struct config_explanation *out)
{
	char url[MIDDLEWARE_TEXT_MAX];

	config_explain(out, "auth     forwarded to %s (backend %s)",
		redact(m->forward_auth.url, url, sizeof(url)),
		out->config->backends[m->forward_auth.backend].name);
}

static bool sets_header(const struct config_middleware *m, struct span name)
{
	for (size_t i = 0; i < m->forward_auth.copy_headers.n; i++)
		if (http_field_same(span_str(m->forward_auth.copy_headers.items[i]), name))
			return true;
	return false;
}

/* A container has another address on each node, so its service counts by name. */
static uint64_t digest_of_service(const struct config_backend *b)
{
	uint64_t sum = b->members ? config_digest_of("members %s", b->members) : 0;
	char text[ADDR_TEXT_MAX];

	if (text_starts(b->name, CONFIG_DISCOVERED_PREFIX))
		return config_digest_of("%s", b->name);
	for (const struct config_server *s = b->servers; s < b->servers + b->n_servers; s++)
		sum += s->host.lookup ? config_digest_of("%s:%u", s->host.lookup, s->addr.port)
				      : config_digest_of("%s", addr_format(&s->addr, text));
	return sum;
}

static uint64_t digest(const struct config_middleware *m)
{
	const struct config_forward_auth *auth = &m->forward_auth;
	uint64_t sum = config_digest_of("%s", auth->url);

	for (size_t i = 0; i < auth->copy_headers.n; i++)
		sum += config_digest_header("copy", auth->copy_headers.items[i]);
	for (size_t i = 0; i < auth->request_headers.n; i++)
		sum += config_digest_header("send", auth->request_headers.items[i]);
	return sum + auth->service;
}

/* A site that repeats a label may need `backend` to reach the same service. */
static enum access_answer is_as_strict(
	const struct config_middleware *have, const struct config_middleware *want)
{
	if (!text_eq(have->forward_auth.url, want->forward_auth.url))
		return ACCESS_NO;
	return have->forward_auth.service == want->forward_auth.service ||
			       config_either_is_label(have, want)
		       ? ACCESS_YES
		       : ACCESS_PARTLY;
}

const struct config_middleware_type config_forward_auth_type = {
	.order = 320,
	.key = CONFIG_KEY_OWN("forward_auth", config_middleware, forward_auth, read_forward_auth),
	.rule_class = ACCESS_LOGIN,
	.kind = ANNOUNCED_RULE_FORWARD_AUTH,
	.digest = digest,
	.is_as_strict = is_as_strict,
	.reroutes = true,
	.explain = explain,
	.sets_header = sets_header,
};

/* --- implied backends --- */

static const struct config_forward_auth *first_with_same_service(
	const struct config *c, const struct config_forward_auth *auth)
{
	const struct config_middleware *m = c->middleware;

	while (!m->forward_auth.implied || m->forward_auth.implied->tls != auth->implied->tls ||
		strcmp(m->forward_auth.authority, auth->authority) != 0)
		m = m->next;
	return &m->forward_auth;
}

static const char *unused_name(struct config_reader *r, const char *wanted)
{
	const char *name = wanted;

	for (unsigned n = 2; config_find_backend(r, name) != CONFIG_NO_BACKEND; n++)
		name = arena_printf(r->arena, "%s-%u", wanted, n);
	return name;
}

static void add_implied(struct config_reader *r, const config_setting_t *root)
{
	struct config *c = r->config;
	struct config_backend *all;
	size_t n = 0, before = c->n_backends;

	for (const struct config_middleware *m = c->middleware; m; m = m->next)
		n += m->forward_auth.implied != NULL;
	if (n == 0)
		return;
	all = arena_array(r->arena, c->n_backends + n, sizeof(*all));
	for (size_t i = 0; i < c->n_backends; i++)
		all[i] = c->backends[i];
	c->backends = all;
	for (struct config_middleware *m = c->middleware; m; m = m->next) {
		struct config_forward_auth *auth = &m->forward_auth;

		if (!auth->implied || auth->backend != CONFIG_NO_BACKEND)
			continue;
		auth->backend = first_with_same_service(c, auth)->backend;
		if (auth->backend != CONFIG_NO_BACKEND)
			continue;
		auth->implied->name = unused_name(r, auth->implied->name);
		auth->backend = (int)c->n_backends;
		all[c->n_backends++] = *auth->implied;
	}
	if (c->n_backends > CONFIG_BACKENDS_MAX)
		config_error(r,
			config_member(root, config_member(root, "sites") ? "sites" : "listeners"),
			"%zu forward_auth services and %zu sites, paths and backends with their "
			"own `servers` or `files` together exceed the limit of %d",
			c->n_backends - before, before, CONFIG_BACKENDS_MAX);
}

void config_middleware_add_backends(struct config_reader *r, const config_setting_t *root)
{
	add_implied(r, root);
	for (struct config_middleware *m = r->config->middleware; m; m = m->next)
		if (m->forward_auth.url && m->forward_auth.backend != CONFIG_NO_BACKEND)
			m->forward_auth.service =
				digest_of_service(&r->config->backends[m->forward_auth.backend]);
}
