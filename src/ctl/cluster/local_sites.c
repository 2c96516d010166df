#include "ctl/cluster/local_sites.h"

#include "base/span.h"
#include "ctl/cluster/files.h"
#include "net/local_addr.h"
#include "url/url.h"

#include <stdio.h>
#include <strings.h>

enum { HOSTS_BYTES = 600 }; /* keeps a token short enough to paste */

/* Returns a key's value, or the first of its list. The group is the list entry at `depth` in the path of
 * `s`: in "listeners[0].routes[1].backend", 1 is the listener and 2 the route. */
static const char *value_in(const struct effective *e, const struct effective_setting *s,
	unsigned depth, const char *key)
{
	const char *end = s->path, *value;
	char path[256];

	for (; depth > 0 && end; depth--)
		end = strchr(end + 1, ']');
	if (!end)
		return NULL;
	snprintf(path, sizeof(path), "%.*s].%s", (int)(end - s->path), s->path, key);
	value = effective_find(e, path);
	snprintf(path, sizeof(path), "%.*s].%s[0]", (int)(end - s->path), s->path, key);
	return value ? value : effective_find(e, path);
}

/* Returns a value of the route that has `s`. An entry of `paths` inherits from its site. */
static const char *route_value(
	const struct effective *e, const struct effective_setting *s, const char *key)
{
	const char *own = strstr(s->path, ".paths[") ? value_in(e, s, 3, key) : NULL;

	return own ? own : value_in(e, s, 2, key);
}

/* Returns the setting by which the first HTTP route names the server's backend, or NULL. */
static const struct effective_setting *find_use(
	const struct effective *e, const struct effective_setting *address)
{
	const char *backend =
		text_eq(address->key, "address") && text_starts(address->path, "backends[")
			? value_in(e, address, 1, "name")
			: NULL;

	for (const struct effective_setting *s = e->all; backend && s < e->all + e->n; s++) {
		const char *mode;

		if (!text_eq(s->key, "backend") || !text_eq(s->value, backend) ||
			!(strstr(s->path, ".split[") || route_value(e, s, "backend") == s->value))
			continue;
		mode = value_in(e, s, 1, "mode");
		if (mode && strcasecmp(mode, "http") == 0 && strstr(s->path, ".routes["))
			return s;
	}
	return NULL;
}

bool local_sites_has_server(const struct effective *e, const struct effective_setting *address)
{
	return find_use(e, address) != NULL;
}

static bool is_local(const char *address)
{
	struct url_parts url = url_split(address);
	const char *host = url.after_scheme;
	char bare[ADDR_TEXT_MAX];
	struct addr a;

	snprintf(bare, sizeof(bare), "%.*s", (int)url.authority.n, host);
	return host[0] == '/' || text_starts(host, "unix:") || text_starts(host, "localhost:") ||
	       (addr_parse(bare, false, &a) && addr_is_loopback(&a));
}

void local_sites_print(const struct effective *e)
{
	const char *node = effective_find(e, "node");
	size_t n = 0;

	for (const struct effective_setting *s = e->all; s < e->all + e->n; s++) {
		const struct effective_setting *use = is_local(s->value) ? find_use(e, s) : NULL;
		const char *host, *path;

		if (!use || route_value(e, use, "nodes") ||
			text_eq(route_value(e, use, "spread"), "true"))
			continue;
		host = route_value(e, use, "host");
		path = route_value(e, use, "path");
		if (n++ == 0)
			puts("\nThese sites have servers on this machine:");
		printf("  - %s%s (%s)\n", host ? host : "*", path ? path : "", s->value);
	}
	if (n > 0)
		printf("A pair does not copy an application's data, so choose for each site:\n"
		       "  - If it keeps data on this machine, add nodes = [\"%s\"]; to the site "
		       "with\n"
		       "    \"aegisctl edit\", before the other machine joins. That one then "
		       "forwards its\n"
		       "    visitors here, and responds with 503 while this one is down.\n"
		       "  - Otherwise run the application on both machines. Either copy can get "
		       "any request.\n"
		       "  - If it keeps no sessions, uploads or data on its machine, also add "
		       "spread = true;\n"
		       "    to the site. Both copies then share the requests, and visitors leave "
		       "a broken\n"
		       "    one sooner.\n",
			node ? node : "NODE");
}

void local_sites_print_private(const struct effective *e, const struct token *t)
{
	const char *node = effective_find(e, "node");

	local_sites_print_hosts(stdout,
		"The other machine gets the same sites, and responds for these hosts:",
		t->fields[TOKEN_HOSTS]);
	printf("It forwards a site here only if that has nodes = [\"%s\"]; which you can add with\n"
	       "\"aegisctl edit\". For other sites, 127.0.0.1 and containers mean its own.\n",
		node ? node : "NODE");
	local_sites_print_hosts(stdout,
		"A public machine cannot join yet. " LOCAL_SITES_PRIVATE_ADVICE,
		t->fields[TOKEN_PRIVATE_HOSTS]);
}

/* Tests whether the listener that has `s` binds more than private addresses. */
static bool has_visitors(const struct effective *e, const struct effective_setting *s)
{
	size_t n = strcspn(s->path, "]") + 1;
	struct addr a;

	for (const struct effective_setting *b = e->all; b < e->all + e->n; b++)
		if (strncmp(b->path, s->path, n) == 0 && text_starts(b->path + n, ".bind") &&
			!is_local(b->value) &&
			(!addr_parse(b->value, true, &a) || addr_is_any(&a) || addr_is_public(&a)))
			return true;
	return false;
}

/* Returns a host that the setting gives a route, "*" for the backend of a route for any host, or NULL. */
static const char *host_of(const struct effective *e, const struct effective_setting *s)
{
	if (!text_starts(s->path, "listeners[") || !strstr(s->path, ".routes["))
		return NULL;
	if (strstr(s->path, "].host") || strstr(s->path, "].sni"))
		return s->value;
	return text_eq(s->key, "backend") && !route_value(e, s, "host") && !route_value(e, s, "sni")
		       ? "*"
		       : NULL;
}

static void put_host(struct token *t, enum token_field field, const char *host)
{
	if (host[0] && !host[strspn(host, TOKEN_HOST_CHARACTERS)])
		cluster_files_add_address(
			t, field, strlen(t->fields[field]) > HOSTS_BYTES ? "..." : host);
}

static bool has_remote_server(const struct effective *e, const char *backend)
{
	for (const struct effective_setting *s = e->all; s < e->all + e->n; s++)
		if (text_eq(s->key, "address") && text_starts(s->path, "backends[") &&
			!is_local(s->value) && text_eq(value_in(e, s, 1, "name"), backend))
			return true;
	return false;
}

/* If the setting sends all visitors to a server beyond loopback, returns the host, or else the listener. */
static const char *find_exposure(const struct effective *e, const struct effective_setting *s)
{
	const char *host;

	if (!text_starts(s->path, "listeners[") || !text_ends(s->key, "backend") ||
		route_value(e, s, "nodes") || route_value(e, s, "allow") ||
		value_in(e, s, 1, "allow") || !has_remote_server(e, s->value) ||
		!has_visitors(e, s))
		return NULL;
	host = route_value(e, s, "host");
	host = host ? host : route_value(e, s, "sni");
	return host ? host : value_in(e, s, 1, "name");
}

void local_sites_put_hosts(const struct effective *e, struct token *t)
{
	for (const struct effective_setting *s = e->all; s < e->all + e->n; s++) {
		const char *host = host_of(e, s);

		if (host && !text_ends(t->fields[TOKEN_HOSTS], "...") && has_visitors(e, s))
			put_host(t, TOKEN_HOSTS, host);
		if (!t->fields[TOKEN_PUBLIC][0] && (host = find_exposure(e, s)))
			put_host(t, TOKEN_PRIVATE_HOSTS, host);
	}
}

void local_sites_print_hosts(FILE *out, const char *title, const char *hosts)
{
	char host[256];

	if (hosts[0])
		fprintf(out, "%s\n", title);
	for (int n; sscanf(hosts, "%255s%n", host, &n) == 1; hosts += n)
		fprintf(out, "  - %s\n",
			strcmp(host, "...") == 0
				? "and more; \"aegisctl show routes\" lists them all"
				: host);
}
