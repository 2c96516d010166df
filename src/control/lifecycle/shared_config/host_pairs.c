#include "control/lifecycle/shared_config/host_pairs.h"

#include "base/hostname.h"
#include "config/discovered/discovery.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { NAME_SIZE = 256 };

/* One of the two configurations. A target is loose if the other configuration has none with its keys. */
struct side {
	const struct host_targets *list;
	bool *is_loose, *is_paired; /* by target */
};

struct pairing {
	struct side old, next;
	struct host_pairs *pairs;
};

static const char *container_of_target(const struct host_target *t)
{
	const struct config_backend *b = t->backend;

	if (t->route && t->route->container)
		return t->route->container;
	return b && b->n_servers > 0 &&
			       strncmp(b->name, CONFIG_DISCOVERED_PREFIX,
				       strlen(CONFIG_DISCOVERED_PREFIX)) == 0
		       ? b->servers[0].name
		       : NULL;
}

/* Tests whether a pattern matches fewer names than another one that overlaps it. */
static bool is_narrower(const char *a, const char *b)
{
	return a[0] && (!b[0] || (b[0] == '*' && (a[0] != '*' || strlen(a) > strlen(b))));
}

/* `old` is NULL for a new target. Returns NULL if out of memory. */
static struct host_pair *add(
	struct pairing *x, const struct host_target *old, const struct host_target *next)
{
	struct host_pair *p = &x->pairs->all[x->pairs->n++];
	const char *container = container_of_target(next);
	struct host_target named = *next;
	char name[NAME_SIZE];

	if (old && is_narrower(old->host, next->host))
		named.host = old->host;
	*p = (struct host_pair){.after = next->keys,
		.host = strdup(named.host),
		.name = strdup(host_target_name(&named, name, sizeof(name))),
		.container = container ? strdup(container) : NULL,
		.digest = next->digest,
		.is_new = !old};
	if (old) {
		p->before = old->keys;
		p->old_health_digest = old->health_digest;
		p->is_changed = old->digest != next->digest || old->keys.loose != next->keys.loose;
	}
	return p->host && p->name && (p->container || !container) ? p : NULL;
}

/* --- discovered targets --- */

static uint16_t port_of(const struct config_listener *l)
{
	return l->n_binds > 0 ? l->binds[0].addr.port : 0;
}

static bool has_port(const struct config_listener *l, uint16_t port)
{
	for (size_t i = 0; i < l->n_binds; i++)
		if (l->binds[i].addr.port == port)
			return true;
	return false;
}

static bool has_entrypoint_at(const struct config *c, uint16_t port)
{
	for (const struct config_listener *l = c->listeners; l < c->listeners + c->n_listeners; l++)
		if (has_port(l, port) && config_is_entrypoint(c, l->name))
			return true;
	return false;
}

/* A new default rule renames hosts on purpose. An entry point that goes while another one appears has probably
 * been renamed, and labels still have its old name. */
static bool may_vanish(
	const struct config *old, const struct config *next, const struct config_listener *l)
{
	const struct config_docker *d = next->discovery.docker;

	if (!text_eq(old->discovery.docker->default_rule, d->default_rule))
		return true;
	for (size_t i = 0; i < d->n_entrypoints; i++)
		if (!config_is_entrypoint(old, d->entrypoints[i].name))
			return false;
	return !config_is_entrypoint(next, l->name);
}

/* The proposal's discovered routes were made for the running settings. Discovery makes new ones only after the
 * activation, so a target may be missing now and work then, or the reverse. */
static bool add_discovered(struct pairing *x, const struct host_target *t)
{
	const struct config *old = x->old.list->config, *next = x->next.list->config;
	const struct host_target *known = host_targets_find(x->next.list, &t->keys);
	struct host_pair *p;

	if (!next->discovery.socket)
		return true;
	p = add(x, t, t);
	if (!p)
		return false;
	p->is_discovered = true;
	p->may_vanish = may_vanish(old, next, t->listener);
	p->port = has_entrypoint_at(next, port_of(t->listener)) ? port_of(t->listener) : 0;
	p->digest = known ? known->digest : t->digest;
	p->is_changed = !known || known->digest != t->digest ||
			!config_docker_eq(old->discovery.docker, next->discovery.docker);
	return true;
}

/* Finds the same host and path on a listener that has been renamed, or that has gained or lost TLS. */
static const struct host_target *find_discovered(
	const struct host_pair *p, const struct host_targets *list)
{
	const struct host_target *t = host_targets_find(list, &p->after);
	size_t n;

	if (t && t->keys.exact == p->after.exact)
		return t;
	for (t = host_targets_of(list, p->host, &n); n > 0; t++, n--)
		if (t->keys.place == p->after.place &&
			(p->port == 0 || has_port(t->listener, p->port)))
			return t;
	return NULL;
}

/* --- targets of the file that have moved --- */

static unsigned likeness(const struct host_target *a, const struct host_target *b)
{
	return 1 + 4u * (!a->backend == !b->backend) + 2u * (a->keys.place == b->keys.place) +
	       (port_of(a->listener) == port_of(b->listener));
}

/* A route for any host is related only to the others of its port. */
static const struct host_target *find_loose(
	const struct side *side, const char *host, const struct host_target *other)
{
	const struct host_target *best = NULL;
	size_t n;

	for (const struct host_target *t = host_targets_of(side->list, host, &n); n > 0; t++, n--)
		if (side->is_loose[t - side->list->all] &&
			(host[0] || port_of(t->listener) == port_of(other->listener)) &&
			(!best || likeness(t, other) > likeness(best, other)))
			best = t;
	return best;
}

/* Finds a loose target with the host of `other`, or else with the nearest wildcard that covers it. */
static const struct host_target *find_covering(
	const struct side *side, const struct host_target *other)
{
	const struct host_target *t = find_loose(side, other->host, other);
	char wildcard[HOSTNAME_SIZE + 1];

	for (const char *dot = strchr(other->host, '.'); !t && dot; dot = strchr(dot + 1, '.')) {
		snprintf(wildcard, sizeof(wildcard), "*%s", dot);
		t = find_loose(side, wildcard, other);
	}
	/* A catch-all that only refuses or redirects does not take over from a removed host. */
	if (!t && (t = find_loose(side, "", other)) && !t->backend)
		return NULL;
	return t;
}

static bool add_moved(
	struct pairing *x, const struct host_target *old, const struct host_target *next)
{
	x->old.is_paired[old - x->old.list->all] = true;
	x->next.is_paired[next - x->next.list->all] = true;
	return add(x, old, next) != NULL;
}

/* --- all targets --- */

static bool pair_all(struct pairing *x)
{
	const struct host_targets *old = x->old.list, *next = x->next.list;
	const struct host_target *other;
	bool ok = true;

	for (size_t i = 0; ok && i < next->n; i++) {
		const struct host_target *t = &next->all[i];

		other = x->next.is_loose[i] ? find_covering(&x->old, t)
					    : host_targets_find(old, &t->keys);
		if (other && !(other->is_discovered && t->is_discovered))
			ok = add_moved(x, other, t);
	}
	for (size_t i = 0; ok && i < old->n; i++) {
		const struct host_target *t = &old->all[i];

		if (x->old.is_paired[i])
			continue;
		if (t->is_discovered)
			ok = add_discovered(x, t);
		else if (x->old.is_loose[i] && (other = find_covering(&x->next, t)))
			ok = add_moved(x, t, other);
	}
	/* A new target gets only the test of its server. */
	for (size_t i = 0; ok && i < next->n; i++)
		if (x->next.is_loose[i] && !x->next.is_paired[i] && next->all[i].backend)
			ok = add(x, NULL, &next->all[i]) != NULL;
	return ok;
}

static bool side_init(
	struct side *side, const struct host_targets *list, const struct host_targets *other)
{
	*side = (struct side){
		list, calloc(list->n + 1, sizeof(bool)), calloc(list->n + 1, sizeof(bool))};
	for (size_t i = 0; side->is_loose && i < list->n; i++)
		side->is_loose[i] = !list->all[i].is_discovered &&
				    !host_targets_find(other, &list->all[i].keys);
	return side->is_loose && side->is_paired;
}

static void side_release(struct side *side)
{
	free(side->is_loose);
	free(side->is_paired);
}

bool host_pairs_list(
	const struct host_targets *running, const struct config *next, struct host_pairs *ret)
{
	struct host_targets targets;
	struct pairing x = {.pairs = ret};
	bool ok;

	*ret = (struct host_pairs){0};
	if (!host_targets_list(next, &targets))
		return false;
	ret->all = calloc(running->n + targets.n + 1, sizeof(*ret->all));
	ok = ret->all && side_init(&x.old, running, &targets) &&
	     side_init(&x.next, &targets, running) && pair_all(&x);
	side_release(&x.old);
	side_release(&x.next);
	host_targets_release(&targets);
	if (!ok)
		host_pairs_release(ret);
	return ok;
}

void host_pairs_release(struct host_pairs *pairs)
{
	for (size_t i = 0; pairs->all && i < pairs->n; i++) {
		free(pairs->all[i].host);
		free(pairs->all[i].name);
		free(pairs->all[i].container);
	}
	free(pairs->all);
	*pairs = (struct host_pairs){0};
}

bool host_pair_find(const struct host_pair *p, const struct host_targets *list, bool is_after,
	struct host_target *ret)
{
	const struct host_target *t =
		is_after && p->is_discovered
			? find_discovered(p, list)
			: host_targets_find(list, is_after ? &p->after : &p->before);

	if (!t)
		return false;
	*ret = *t;
	ret->host = p->host;
	return true;
}
