#include "runtime/explain_middleware.h"

#include "base/redact.h"
#include "config/middleware/settings.h"

#include <inttypes.h>

static void explain_networks(const char *key, const struct addr_prefix *all, size_t n, FILE *out)
{
	char text[ADDR_TEXT_MAX];

	if (n == 0)
		return;
	fprintf(out, "  %-8s ", key);
	for (size_t i = 0; i < n; i++)
		fprintf(out, "%s%s/%u", i ? ", " : "", addr_format_ip(&all[i].addr, text),
			(unsigned)all[i].bits);
	fputc('\n', out);
}

static void explain_text(const char *label, const char *text, FILE *out)
{
	if (text)
		fprintf(out, "  %s %s\n", label, text);
}

static void explain_regex(const char *label, const struct regex *re, FILE *out)
{
	explain_text(label, re ? regex_pattern(re) : NULL, out);
}

static void explain_strings(const char *label, const struct config_strings *list, FILE *out)
{
	for (size_t i = 0; i < list->n; i++)
		explain_text(label, list->items[i], out);
}

static void explain_substitution(const char *key, const struct config_substitution *s, FILE *out)
{
	if (s->pattern)
		fprintf(out, "  %-8s %s to %s\n", key, regex_pattern(s->pattern), s->replacement);
}

/* Values are left out, because they may be secrets. */
static void explain_headers(const char *key, const struct config_header *all, size_t n, FILE *out)
{
	for (size_t i = 0; i < n; i++)
		fprintf(out, "  headers  %s %s\n", key, all[i].name);
}

static void explain_statuses(const struct config_status_range *all, size_t n, FILE *out)
{
	for (size_t i = 0; i < n; i++) {
		fprintf(out, " %u", all[i].from);
		if (all[i].to != all[i].from)
			fprintf(out, "-%u", all[i].to);
	}
}

static void explain_page(const struct config *c, const struct config_error_page *page, FILE *out)
{
	fputs("  errors  ", out);
	explain_statuses(page->statuses, page->n_statuses, out);
	if (page->path)
		fprintf(out, ": a page from backend %s\n", c->backends[page->backend].name);
	else if (page->redirect)
		fprintf(out, ": redirect %u\n", page->status);
	else
		fprintf(out, ": %s\n", page->file ? page->file : "a fixed page");
}

static void explain_rewrite(const struct config_rewrite *r, FILE *out)
{
	explain_strings("rewrite  strip prefix", &r->strip_prefixes, out);
	explain_regex("rewrite  strip prefix", r->strip_regex, out);
	explain_text("rewrite  path to", r->path, out);
	explain_substitution("rewrite", &r->substitution, out);
	explain_text("rewrite  add prefix", r->add_prefix, out);
	explain_text("rewrite  Host to", r->host, out);
}

static void explain_auto_ban(const struct config_auto_ban *rule, FILE *out)
{
	if (!rule->id)
		return;
	fprintf(out, "  auto_ban for %" PRIu64 " s after %u failures within %" PRIu64 " s:",
		rule->duration_ms / 1000, rule->failures, rule->within_ms / 1000);
	explain_statuses(rule->statuses, rule->n_statuses, out);
	fputc('\n', out);
	explain_networks("exempt", rule->exempt, rule->n_exempt, out);
}

static void explain_challenge(const struct config_challenge *c, FILE *out)
{
	if (!c->on)
		return;
	fprintf(out, "  challenge above %u requests per %" PRIu64 " ms\n", c->rate.count,
		c->rate.per_ms);
	explain_networks("exempt", c->exempt, c->n_exempt, out);
}

static void explain_group(const struct config *c, const struct config_middleware *m, FILE *out)
{
	const struct config_headers *h = &m->headers;
	char url[1024];

	explain_text("uses     middleware", m->name, out);
	explain_headers("response_remove", h->response_remove, h->n_response_remove, out);
	explain_headers("response_set", h->response_set, h->n_response_set, out);
	explain_strings("cors     origin", &m->cors.origins, out);
	explain_regex("cors     origin", m->cors.origin_regex, out);
	for (size_t i = 0; i < m->n_error_pages; i++)
		explain_page(c, &m->error_pages[i], out);
	explain_networks("allow", m->access.allow, m->access.n_allow, out);
	explain_networks("deny", m->access.deny, m->access.n_deny, out);
	explain_auto_ban(&m->auto_ban, out);
	if (m->limit.rate.count > 0)
		fprintf(out, "  limit    %u requests per %" PRIu64 " ms\n", m->limit.rate.count,
			m->limit.rate.per_ms);
	if (m->in_flight.rate.count > 0)
		fprintf(out, "  limit    %u requests at a time\n", m->in_flight.rate.count);
	explain_substitution("redirect", &m->redirect.substitution, out);
	explain_challenge(&m->challenge, out);
	if (m->max_body > 0)
		fprintf(out, "  max_body %" PRIu64 " bytes\n", m->max_body);
	if (m->auth.users)
		explain_text("auth     basic, users from",
			m->auth.file ? m->auth.file : "auth.entries", out);
	if (m->forward_auth.url)
		fprintf(out, "  auth     forwarded to %s (backend %s)\n",
			redact(m->forward_auth.url, url, sizeof(url)),
			c->backends[m->forward_auth.backend].name);
	explain_rewrite(&m->rewrite, out);
	explain_text("compress", m->compress.on ? "gzip" : NULL, out);
	explain_headers("request_remove", h->request_remove, h->n_request_remove, out);
	explain_headers("request_set", h->request_set, h->n_request_set, out);
}

void explain_middleware(const struct config *c, const struct config_listener *l,
	const struct config_route *route, FILE *out)
{
	const struct config_middleware *groups[CONFIG_CHAIN_MAX];
	size_t n = config_middleware_chain(l, route, groups);

	for (size_t i = 0; i < n; i++)
		explain_group(c, groups[i], out);
	for (size_t i = 0; i < 2 * n; i++) {
		const struct config_middleware *m = groups[i / 2];
		const struct config_request_limit *limit = i % 2 ? &m->in_flight : &m->limit;

		if (config_limit_waits_for(limit, groups, i / 2, n) < n)
			explain_text("limit    runs after auth, which sets", limit->header, out);
	}
}
