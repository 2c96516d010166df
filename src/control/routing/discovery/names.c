#include "config-build.h"

#include "control/routing/discovery/names.h"

#include "url/url.h"

#include <string.h>
#include <strings.h>

bool names_are_used(const json_t *list)
{
	const char *key;
	json_t *value;

	for (size_t i = 0; i < json_array_size(list); i++)
		json_object_foreach(json_object_get(json_array_get(list, i), "Labels"), key, value)
		{
			if (strcasestr(key, ".forwardauth.address") ||
				strcasestr(key, ".server.url"))
				return true;
		}
	return false;
}

static bool has_alias(const json_t *json, const char *host)
{
	const char *name;
	json_t *network;

	json_object_foreach(scan_networks(json), name, network)
	{
		const json_t *aliases = json_object_get(network, "Aliases");

		for (size_t i = 0; i < json_array_size(aliases); i++) {
			const char *alias = json_string_value(json_array_get(aliases, i));

			if (alias && strcasecmp(alias, host) == 0)
				return true;
		}
	}
	return false;
}

/* Returns how well the container matches, or 0. Its own name wins while it runs, and then the same Compose project. */
static int rank_of(const struct container *from, const struct container *c, const char *host)
{
	const char *project = scan_label(from, "com.docker.compose.project");
	/* An image can set this label, and must not capture a public name with it. */
	bool is_service = !strchr(host, '.') && c->state != CONTAINER_ONE_OFF &&
			  strcasecmp(scan_label(c, "com.docker.compose.service"), host) == 0;
	int rank = 2;

	if (c->is_outdated)
		return 0;
	if (strcasecmp(c->name, host) == 0)
		rank = scan_is_running(c->json) ? 6 : 4;
	else if (!is_service && !has_alias(c->json, host))
		return 0;
	else if (project[0] && strcmp(project, scan_label(c, "com.docker.compose.project")) == 0)
		rank = 4;
	return rank + scan_is_running(c->json);
}

/* Reads the host name and port. Returns false for other hosts, and for invalid URLs. */
static bool split(struct scan *r, const char *url, struct names_targets *ret)
{
	struct url_parts parts = url_split(url);
	struct url u;

	if (parts.scheme.n == 0 ||
		!url_of_request(parts.is_https, parts.authority, span_str("/"), &u))
		return false;
	*ret = (struct names_targets){.host = arena_strdup(r->arena, u.host), .port = u.port};
	return !hostname_is_address(span_str(u.host)) && !text_eq(u.host, "localhost");
}

const struct container *names_find_enabled(
	struct scan *r, const struct container *from, const char *url)
{
	struct names_targets named;
	int best = 1;

	if (!split(r, url, &named))
		return NULL;
	for (size_t i = 0; i < r->n_listed; i++) {
		int rank = rank_of(from, &r->listed[i], named.host);

		best = rank > best ? rank : best;
	}
	for (const struct container *c = r->all; c < r->all + r->n_routed; c++)
		if (rank_of(from, c, named.host) == best)
			return c;
	return NULL;
}

bool names_resolve(struct scan *r, const struct container *from, struct traefik_object *o,
	const char *key, struct names_targets *ret)
{
	int best = 0;

	if (!split(r, traefik_string(o, key), ret))
		return false;
	for (struct container *c = r->listed; c < r->listed + r->n_listed; c++) {
		int rank = c->state == CONTAINER_REMOVED ? 0 : rank_of(from, c, ret->host);

		if (rank > best)
			ret->n = 0;
		if (rank > 0 && rank >= best && ret->n < NAMES_TARGETS_MAX)
			ret->all[ret->n++] = c;
		best = rank > best ? rank : best;
	}
	for (size_t i = 0; i < ret->n; i++) {
		const struct container *c = ret->all[i];

		if (!scan_is_running(c->json))
			traefik_fail(o, key,
				arena_printf(r->arena, "container %s is not running", c->name));
		else if (strcmp(scan_label(c, "com.docker.compose.project"),
				 scan_label(ret->all[0], "com.docker.compose.project")) != 0)
			traefik_fail(o, key,
				arena_printf(r->arena,
					"both %s and %s have the name %s; use a container name",
					ret->all[0]->name, c->name, ret->host));
	}
	return ret->n > 0 && !o->why;
}
