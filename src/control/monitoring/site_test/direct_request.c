#include "control/monitoring/site_test/direct_request.h"

#include "config/middleware/path_rewrite.h"
#include "http/field.h"
#include "http/rewrite.h"

#include <stdio.h>
#include <strings.h>

bool direct_request_set(struct direct_request *r, const char *name, const char *value)
{
	size_t i = 0, size = value ? strlen(value) + 1 : 0;

	while (i < r->n_headers && strcasecmp(r->headers[i].name, name) != 0)
		i++;
	if (i == TEST_HEADERS_MAX ||
		text_eq(i < r->n_headers ? r->headers[i].value : NULL, value) ||
		size > sizeof(r->values) - r->n_values)
		return false;
	if (!value) {
		r->headers[i] = r->headers[--r->n_headers];
		return true;
	}
	r->headers[i] =
		(struct config_health_header){name, memcpy(r->values + r->n_values, value, size)};
	r->n_headers += i == r->n_headers;
	r->n_values += size;
	return true;
}

static void add_forwarding_headers(
	struct direct_request *r, const struct url *url, uint32_t omitted)
{
	const char *scheme = url->is_https ? "https" : "http",
		   *quote = strchr(r->host, ':') ? "\"" : "";
	char port[8], forwarded[URL_ORIGIN_SIZE + 48];
	const struct config_health_header all[] = {{"X-Forwarded-For", r->client},
		{"X-Forwarded-Proto", scheme}, {"X-Forwarded-Host", r->host},
		{"X-Forwarded-Port", port}, {"X-Real-IP", r->client}, {"Forwarded", forwarded}};

	snprintf(port, sizeof(port), "%u", url->port);
	snprintf(forwarded, sizeof(forwarded), "for=%s;host=%s%s%s;proto=%s", r->client, quote,
		r->host, quote, scheme);
	for (size_t i = 0; i < sizeof(all) / sizeof(all[0]); i++)
		if (!(omitted & 1u << http_field_id(span_str(all[i].name))))
			direct_request_set(r, all[i].name, all[i].value);
}

/* The variables that do not follow from the URL are empty, as they are for a request without that header. */
static void set_computed(
	struct direct_request *r, const struct config_header *h, const struct url *url)
{
	char origin[URL_ORIGIN_SIZE], port[8];
	const char *values[HTTP_VAR_PARAMETER + 1] = {[HTTP_VAR_CLIENT_IP] = r->client,
		[HTTP_VAR_METHOD] = "GET",
		[HTTP_VAR_SCHEME] = url->is_https ? "https" : "http",
		[HTTP_VAR_HOST] = strrchr(url_origin(url, origin), '/') + 1,
		[HTTP_VAR_HOSTNAME] = url->host,
		[HTTP_VAR_PORT] = port,
		[HTTP_VAR_PATH] = url->target,
		[HTTP_VAR_URI] = url->target};
	struct textbuf text = {0};

	snprintf(port, sizeof(port), "%u", url->port);
	for (size_t i = 0; i < h->template->n_parts; i++) {
		const struct http_template_part *part = &h->template->parts[i];

		if (part->variable == HTTP_VAR_LITERAL)
			textbuf_terminated(&text, part->text);
		else if (values[part->variable])
			textbuf_terminated(&text, span_str(values[part->variable]));
	}
	direct_request_set(r, h->name, text.failed ? NULL : text.buf);
	textbuf_release(&text);
}

static void edit_headers(
	struct direct_request *r, const struct config_headers *edits, const struct url *url)
{
	for (size_t i = 0; i < edits->n_request_remove; i++)
		direct_request_set(r, edits->request_remove[i].name, NULL);
	for (size_t i = 0; i < edits->n_request_set; i++) {
		const struct config_header *h = &edits->request_set[i];

		if (h->template)
			set_computed(r, h, url);
		else if (!h->regex)
			direct_request_set(r, h->name, h->value);
	}
}

static void set_from_path(struct direct_request *r, const char *name, struct span value)
{
	char text[sizeof(r->path) + 1];

	snprintf(text, sizeof(text), "%.*s", (int)value.n, (const char *)value.p);
	if (value.n > 0)
		direct_request_set(r, name, text);
}

/* Updates *is_empty; see path_rewrite_apply(). */
static void rewrite_path(
	struct direct_request *r, struct config_rewrite conf, bool strips, bool *is_empty)
{
	struct path_rewrite w;

	if (!strips)
		conf.strip_prefixes.n = 0;
	if (path_rewrite_apply(&conf, span_str(r->path), *is_empty, &w) != REGEX_MATCH ||
		w.path.n >= sizeof(r->path))
		return;
	set_from_path(r, "X-Forwarded-Prefix", w.stripped_prefix);
	set_from_path(r, "X-Replaced-Path", w.replaced_path);
	memcpy(r->path, w.path.p, w.path.n);
	r->path[w.path.n] = '\0';
	*is_empty = w.is_empty;
}

void direct_request_init(struct direct_request *r, const struct page *p,
	const struct test_target *to, bool is_websocket, enum direct_omission omission)
{
	const struct config_middleware *groups[CONFIG_CHAIN_MAX];
	size_t n = config_middleware_chain(p->listener, p->route, groups),
	       n_path = url_path(&p->url).n;
	char origin[URL_ORIGIN_SIZE];
	bool is_empty = false;

	*r = (struct direct_request){.target = *to, .client = "127.0.0.1"};
	if (p->is_for_stranger && omission != OMIT_STRANGER)
		r->client =
			"203.0.113.1"; /* reserved for documentation, so that no real client gets banned */
	snprintf(r->host, sizeof(r->host), "%s", strrchr(url_origin(&p->url, origin), '/') + 1);
	if (p->cleans_path && omission != OMIT_CLEANING)
		r->path[http_path_clean(url_path(&p->url), (uint8_t *)r->path)] = '\0';
	else
		memcpy(r->path, p->url.target, n_path);
	add_forwarding_headers(
		r, &p->url, omission == OMIT_HEADER_CHOICE ? 0 : p->listener->omitted_headers);
	if (is_websocket) {
		direct_request_set(r, "Upgrade", "websocket");
		direct_request_set(r, "Sec-WebSocket-Version", "13");
		direct_request_set(r, "Sec-WebSocket-Key", "YWVnaXNsYi1kaWFnbm9zZQ==");
		direct_request_set(r, "Origin", origin);
	}
	for (size_t i = 0; i < n; i++) {
		rewrite_path(r, groups[i]->rewrite, omission != OMIT_STRIP_PREFIX, &is_empty);
		if (omission != OMIT_HEADER_EDITS)
			edit_headers(r, &groups[i]->headers, &p->url);
	}
	snprintf(r->path + strlen(r->path), sizeof(r->path) - strlen(r->path), "%s",
		p->url.target + n_path);
	if (p->rewritten_host && omission != OMIT_HOST_REWRITE)
		snprintf(r->host, sizeof(r->host), "%s",
			p->rewritten_host[0] == '{' ? p->url.host : p->rewritten_host);
}

void direct_request_describe(const struct direct_request *r, struct test_request_setup *setup)
{
	setup->target = r->target;
	setup->host = r->host;
	setup->path = span_str(r->path);
	setup->headers = r->headers;
	setup->n_headers = r->n_headers;
}
