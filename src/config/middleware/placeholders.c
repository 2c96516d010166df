#include "config/middleware/placeholders.h"

#include "config/reader/reader.h"
#include "http/template.h"

#include <ctype.h>
#include <string.h>

#define LETTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"
#define NAME_BYTES LETTERS "0123456789_"

/* Each spelling is between spaces: those of nginx, then Caddy, HAProxy and Apache. */
static const struct {
	const char *ours, *theirs;
} variables[] = {
	{"{client_ip}", " $remote_addr $realip_remote_addr $proxy_protocol_addr "
			"$proxy_add_x_forwarded_for {remote} {remote_host} {http.request.remote} "
			"{http.request.remote.host} {http.vars.client_ip} %[src] %ci "
			"%{REMOTE_ADDR} %{CONN_REMOTE_ADDR} "},
	{"{client_port}", " $remote_port {remote_port} {http.request.remote.port} %[src_port] %cp "
			  "%{REMOTE_PORT} "},
	{"{method}", " $request_method {http.request.method} %[method] %HM %{REQUEST_METHOD} "},
	{"{scheme}", " $scheme {http.request.scheme} %[ssl_fc,iif(https,http)] %{REQUEST_SCHEME} "},
	{"{host}", " $http_host {hostport} {http.request.hostport} %[hdr(host)] %[req.hdr(host)] "
		   "%[hdr(Host)] %[req.hdr(Host)] %{HTTP_HOST} "},
	{"{hostname}", " $host $server_name {http.request.host} %{SERVER_NAME} "},
	{"{port}", " $server_port {http.request.port} %[dst_port] %fp %{SERVER_PORT} "},
	{"{path}", " $uri $document_uri {http.request.uri.path} %[path] %HP %{REQUEST_URI} "},
	{"{query}", " $args $query_string {http.request.uri.query} %[query] %{QUERY_STRING} "},
	{"{uri}", " $request_uri {http.request.uri} {http.request.orig_uri} %[url] %[pathq] "
		  "%[capture.req.uri] %HU "},
	{"{node}", " $hostname {system.hostname} %[hostname] "},
	{"{uuid}", " $request_id {http.request.uuid} %[uuid] %[uuid()] %[unique-id] %ID "
		   "%{UNIQUE_ID} "},
};

/* The placeholders that contain the name of a header, a cookie or a query parameter. */
static const struct {
	const char *ours, *before, *after;
} families[] = {
	{"header", "$http_", ""},
	{"header", "{header.", "}"},
	{"header", "{http.request.header.", "}"},
	{"header", "%[hdr(", ")]"},
	{"header", "%[req.hdr(", ")]"},
	{"header", "%[req.fhdr(", ")]"},
	{"header", "%{HTTP:", "}"},
	{"header", "%{HTTP_", "}"},
	{"cookie", "$cookie_", ""},
	{"cookie", "{cookie.", "}"},
	{"cookie", "{http.request.cookie.", "}"},
	{"cookie", "%[cook(", ")]"},
	{"cookie", "%[req.cook(", ")]"},
	{"query", "$arg_", ""},
	{"query", "{query.", "}"},
	{"query", "{http.request.uri.query.", "}"},
	{"query", "%[urlp(", ")]"},
	{"query", "%[url_param(", ")]"},
};

static const char *family_variable(struct arena *a, const char *spelling)
{
	for (size_t i = 0; i < sizeof(families) / sizeof(families[0]); i++) {
		const char *rest;
		char *name;
		size_t n;

		if (!text_starts(spelling, families[i].before))
			continue;
		rest = spelling + strlen(families[i].before);
		n = strspn(rest, NAME_BYTES "-");
		if (n == 0 || strcmp(rest + n, families[i].after) != 0)
			continue;
		name = arena_printf(a, "%.*s", (int)n, rest);
		for (char *c = name; text_eq(families[i].ours, "header") && *c; c++)
			*c = *c == '_' ? '-' : *c;
		return arena_printf(a, "{%s:%s}", families[i].ours, name);
	}
	return NULL;
}

static const char *our_variable(struct arena *a, const char *spelling)
{
	const char *word = arena_printf(a, " %s ", spelling);

	for (size_t i = 0; i < sizeof(variables) / sizeof(variables[0]); i++)
		if (strstr(variables[i].theirs, word))
			return variables[i].ours;
	return family_variable(a, spelling);
}

/* --- the syntaxes; each function gets the first byte, and returns the length or 0 --- */

/* nginx: $name or ${name}. An unknown word without an underscore may be part of a password or a URL. */
static size_t after_dollar(struct arena *a, const char *p, bool is_first, const char **ret_ours)
{
	bool has_braces = p[1] == '{';
	const char *name = p + 1 + has_braces;
	size_t n = strspn(name, NAME_BYTES);

	if (!islower((unsigned char)name[0]) || (has_braces && name[n] != '}'))
		return 0;
	*ret_ours = our_variable(a, arena_printf(a, "$%.*s", (int)n, name));
	if (*ret_ours || has_braces || memchr(name, '_', n) || (is_first && !name[n]))
		return 1 + n + 2 * (size_t)has_braces;
	return 0;
}

/* HAProxy: %[fetch] or %ci. Apache: %{NAME}, which may end in a letter for its source. */
static size_t after_percent(struct arena *a, const char *p, const char **ret_ours)
{
	bool is_bare = p[1] != '[' && p[1] != '{';
	size_t n = is_bare ? 1 + strspn(p + 1, LETTERS) : 1 + strcspn(p, p[1] == '[' ? "] " : "} ");

	if (!is_bare && (!isalpha((unsigned char)p[2]) || p[n - 1] <= ' '))
		return 0;
	*ret_ours = our_variable(a, arena_printf(a, "%.*s", (int)n, p));
	if (is_bare)
		return *ret_ours ? n : 0;
	if (p[1] != '{' || strspn(p + n, NAME_BYTES) != 1)
		return n;
	if (p[n] == 'i')
		*ret_ours = family_variable(a, arena_printf(a, "%%{HTTP:%.*s", (int)n - 2, p + 2));
	return n + (strchr("esi", p[n]) != NULL);
}

/* Caddy, or our own: {name}. */
static size_t after_brace(struct arena *a, const char *p, const char **ret_ours)
{
	size_t n = 2 + strspn(p + 1, NAME_BYTES "-.:|");
	struct http_template_part part;
	const char *spelling;
	struct span rest;

	if (p[n - 1] != '}')
		return 0;
	spelling = arena_printf(a, "%.*s", (int)n, p);
	rest = span_str(spelling);
	*ret_ours = http_template_next(&rest, &part) && part.variable != HTTP_VAR_STATUS
			    ? spelling
			    : our_variable(a, spelling);
	return *ret_ours || text_starts(p, "{http.") || text_starts(p, "{env.") ? n : 0;
}

static bool placeholder_at(
	struct arena *a, const char *text, const char *p, struct placeholder *ret)
{
	const char *ours = NULL;
	size_t n = 0;

	if (*p == '$')
		n = after_dollar(a, p, p == text, &ours);
	else if (*p == '%')
		n = after_percent(a, p, &ours);
	else if (*p == '{' && (p == text || p[-1] != '$')) /* "${HOST}" has its own warning */
		n = after_brace(a, p, &ours);
	if (n > 0)
		*ret = (struct placeholder){span_of(p, n), ours};
	return n > 0;
}

bool placeholder_find(struct arena *a, const char *text, struct placeholder *ret)
{
	for (const char *p = text; *p; p++)
		if (placeholder_at(a, text, p, ret))
			return true;
	return false;
}

struct translation placeholders_translate(struct arena *a, const char *text, bool is_template)
{
	enum { GROWTH = 5 }; /* from "%cp" to "{client_port}" */
	char *template = arena_alloc(a, GROWTH * strlen(text) + 1), *end = template;
	struct translation result = {.template = template};
	struct placeholder found;

	for (const char *p = text; *p;) {
		if (is_template && text_starts(p, "{{")) {
			end = stpcpy(end, "{{");
			p += 2;
		} else if (!placeholder_at(a, text, p, &found)) {
			if (*p == '{' && !is_template)
				*end++ = '{';
			*end++ = *p++;
		} else if (!found.ours) {
			return (struct translation){.example = found};
		} else {
			if (result.example.text.n == 0 &&
				!(is_template && span_eq(found.text, span_str(found.ours))))
				result.example = found;
			end = stpcpy(end, found.ours);
			p += found.text.n;
		}
	}
	return result;
}

bool placeholders_can_show(const char *text)
{
	char quoted[CONFIG_QUOTED_MAX];
	size_t n = strlen(text);

	return !strpbrk(text, "\"\\") && strlen(config_quoted(text, quoted)) == n + 2 &&
	       strncmp(quoted + 1, text, n) == 0;
}
