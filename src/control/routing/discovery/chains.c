#include "control/routing/discovery/chains.h"

#include "control/routing/discovery/containers_servers.h"
#include "control/routing/discovery/names.h"
#include "control/routing/discovery/waits.h"
#include "traefik/default_rule.h"

#include <sodium.h>
#include <string.h>

enum { STEPS_MAX = 64, HASH_BYTES = 8 };

struct definition {
	const struct container *container;
	const char *name;
	bool is_tcp;
	struct traefik_middleware secure, plain;
	struct traefik_list needs;
	const char *why; /* NULL if it is usable */
};

struct source {
	struct scan *scan;
	const struct container *container;
	struct traefik_list *needs;
};

static const char *backend_for_url(
	void *arg, struct traefik_object *o, const char *key, const char *tls)
{
	const struct source *source = arg;
	struct scan *r = source->scan;
	const char *name = container_backend_for_url(r, source->container, o, key, tls);

	if (r->out->n_waits > 0 && source->needs->n == 0) {
		const struct container *c =
			names_find_enabled(r, source->container, traefik_string(o, key));

		/* An unhealthy container still gets subrequests, and may well respond to them. */
		if (c && (!name || container_is_ready(c) || container_is_coming(c)))
			waits_need_container(r, source->needs, c);
		if (name)
			traefik_append(r->arena, source->needs, name);
	}
	/* Otherwise a forgotten container would cause health checks of that URL, and alerts. */
	if (!name && !container_is_ready(source->container))
		traefik_fail(o, key, "not a running container");
	return name;
}

static const char *backend_of(void *arg, const char *reference)
{
	const struct source *source = arg;
	struct scan *r = source->scan;
	const struct service *s = container_service_find(r, NULL, false, reference);

	if (!s)
		waits_need_service(r, source->needs, reference);
	if (s && s->backend && !s->backend->pass_host)
		return NULL; /* an error page is fetched with the client's Host */
	return s && s->backend ? s->backend->name : scan_name_in(r, reference, "file");
}

/* Only an absent container sees the definitions of absent ones, and it prefers its own. */
static struct definition *find(
	struct scan *r, const struct container *user, const char *name, bool is_tcp)
{
	struct definition *first = NULL;

	for (struct definition *d = r->definitions; name && d < r->definitions + r->n_definitions;
		d++) {
		if (d->is_tcp != is_tcp || strcmp(d->name, name) != 0)
			continue;
		if (container_is_ready(user) ? container_is_ready(d->container)
					     : d->container == user)
			return d;
		first = first ? first : d;
	}
	return container_is_ready(user) ? NULL : first;
}

/* Returns the name of the file's middleware that a reference means, or NULL. The file's docker:NAME
 * precedes the labels, so that no container can replace an access rule which others rely on. */
static const char *name_in_file(struct scan *r, const char *reference)
{
	const char *name = scan_name_in(r, reference, "docker");

	if (config_docker_lists(r->out->settings.middleware, name))
		return arena_printf(r->arena, CONFIG_DISCOVERED_PREFIX "%s", name);
	return scan_name_in(r, reference, "file");
}

static bool is_same(
	struct arena *a, const struct traefik_middleware *x, const struct traefik_middleware *y)
{
	return strcmp(x->keys, y->keys) == 0 && x->retry.attempts == y->retry.attempts &&
	       memcmp(x->retry.statuses.bits, y->retry.statuses.bits,
		       sizeof(x->retry.statuses.bits)) == 0 &&
	       strcmp(traefik_join(a, x->chain, ","), traefik_join(a, y->chain, ",")) == 0;
}

static bool has_room(struct scan *r, const struct container *c)
{
	if (r->n_definitions < SCAN_OBJECTS_MAX)
		return true;
	scan_note(r, c,
		"all containers together define more than %d middlewares; routers that need a "
		"further "
		"one are closed",
		SCAN_OBJECTS_MAX);
	scan_mark_limit(r, c);
	return false;
}

static void read_protocol(struct scan *r, const struct container *c, bool is_tcp)
{
	const char *prefix = is_tcp ? "tcp.middlewares" : "http.middlewares";
	struct traefik_list names = scan_names(r, c, prefix);

	for (size_t i = 0; i < names.n && has_room(r, c); i++) {
		struct definition d = {.container = c, .name = names.items[i], .is_tcp = is_tcp};
		struct traefik_context context = {.backend_of = backend_of,
			.backend_for_url = backend_for_url,
			.arg = &(struct source){r, c, &d.needs}};
		struct traefik_object o = scan_object(r, c, prefix, d.name);
		struct definition *first =
			container_is_ready(c) ? find(r, c, d.name, is_tcp) : NULL;

		if (!is_tcp && config_docker_lists(r->out->settings.middleware, d.name)) {
			o.prefix = prefix;
			traefik_note(&o, d.name, "the configuration file defines this middleware");
			continue;
		}
		traefik_middleware(&o, &context, &d.secure);
		context.is_plain = true;
		traefik_middleware(&o, &context, &d.plain);
		d.why = o.why ? scan_why(r, c, &o) : c->why;
		if (!first) {
			r->definitions[r->n_definitions++] = d;
		} else if (!first->why &&
			   (d.why || !is_same(r->arena, &d.secure, &first->secure))) {
			scan_note(r, c, "another container defines middleware %s differently",
				scan_printable(r, d.name));
			first->why = r->last_note;
		}
	}
}

void chains_read(struct scan *r)
{
	r->definitions = arena_array(r->arena, SCAN_OBJECTS_MAX, sizeof(*r->definitions));
	for (size_t i = 0; i < r->n_routed; i++) {
		read_protocol(r, &r->all[i], false);
		if (i < r->n)
			read_protocol(r, &r->all[i], true);
	}
}

/* The name is stable, so that limits keep their counters when other containers change. */
static void add_instance(struct scan *r, struct chain *chain, const char *name, const char *keys)
{
	const char *identity = arena_printf(r->arena, "%u %s %s", chain->steps, chain->owner, keys),
		   *entry;
	struct traefik_list *all = &r->out->middleware;
	uint8_t hash[crypto_generichash_BYTES];
	char hex[2 * HASH_BYTES + 1];

	crypto_generichash(
		hash, sizeof(hash), (const uint8_t *)identity, strlen(identity), NULL, 0);
	name = arena_printf(r->arena, CONFIG_DISCOVERED_PREFIX "%.36s.%s",
		traefik_normalize(r->arena, name),
		sodium_bin2hex(hex, sizeof(hex), hash, HASH_BYTES));
	traefik_append(r->arena, &chain->names, name);
	entry = arena_printf(r->arena, "{ name = \"%s\"; %s}", name, keys);
	for (size_t i = 0; i < all->n; i++)
		if (strcmp(all->items[i], entry) == 0)
			return;
	if (r->text_size + strlen(keys) < CONFIG_TEXT_MAX / 2 && scan_reserve(r, strlen(keys)))
		traefik_append(r->arena, all, entry);
	else
		chain->expected = "at most 2 MiB of middleware in all routers";
}

static const char *why_undefined(struct scan *r, const char *reference)
{
	return scan_name_in(r, reference, "docker") ? "no running container defines it"
						    : "its provider is not supported";
}

static void need_absent_definition(struct scan *r, struct chain *chain, const char *reference)
{
	static const struct container absent = {.state = CONTAINER_STOPPED};
	const struct definition *d =
		find(r, &absent, scan_name_in(r, reference, "docker"), chain->is_tcp);

	if (d)
		waits_need_container(r, &chain->needs, d->container);
}

static void add(struct scan *r, struct chain *chain, const char *reference)
{
	const struct definition *d =
		find(r, chain->container, scan_name_in(r, reference, "docker"), chain->is_tcp);
	const char *configured = name_in_file(r, reference);
	const struct traefik_middleware *m;

	if (++chain->steps > STEPS_MAX) {
		chain->expected = "at most 64 middleware, and no chain that contains itself";
		return;
	}
	if (configured && !chain->is_tcp) {
		traefik_append(r->arena, &chain->names, configured);
		return;
	}
	if (!d)
		need_absent_definition(r, chain, reference);
	for (size_t i = 0; d && i < d->needs.n; i++)
		traefik_append(r->arena, &chain->needs, d->needs.items[i]);
	if (!d || d->why) {
		chain->expected = arena_printf(r->arena, "a usable middleware %s (%s)",
			scan_printable(r, reference), d ? d->why : why_undefined(r, reference));
		return;
	}
	m = chain->is_plain ? &d->plain : &d->secure;
	traefik_retry_merge(&chain->retry, &m->retry);
	if (m->refuses_with & chain->replaced)
		chain->hidden = d->name;
	chain->replaced |= m->replaces;
	for (size_t i = 0; i < m->chain.n && !chain->expected; i++)
		add(r, chain, m->chain.items[i]);
	if (!m->keys[0])
		return;
	if (!chain->is_tcp)
		add_instance(r, chain, d->name, m->keys);
	else if (chain->keys[0])
		chain->expected = "at most one middleware on a TCP router";
	else
		chain->keys = m->keys;
}

void chains_build(struct scan *r, struct traefik_list references, struct chain *chain)
{
	chain->keys = "";
	for (size_t i = 0; i < references.n && !chain->expected; i++)
		add(r, chain, references.items[i]);
	if (chain->names.n > 0)
		chain->keys = arena_printf(
			r->arena, "middleware = %s; ", traefik_quote_list(r->arena, chain->names));
}

void chains_summarize(struct scan *r, const struct container *c, bool is_tcp,
	struct traefik_list references, struct chain_summary *summary)
{
	for (size_t i = 0; i < references.n && summary->steps <= STEPS_MAX; i++) {
		const char *reference = references.items[i];
		const struct definition *d =
			find(r, c, scan_name_in(r, reference, "docker"), is_tcp);
		const char *configured = name_in_file(r, reference);

		summary->uses_file |= configured != NULL;
		if (++summary->steps > STEPS_MAX || configured || !d || d->why) {
			traefik_append(r->arena, &summary->access_rules,
				configured ? configured : reference);
			continue;
		}
		if (d->secure.refuses_with || d->secure.replaces)
			traefik_append(r->arena, &summary->access_rules, d->secure.keys);
		if (d->secure.redirect > summary->redirect)
			summary->redirect = d->secure.redirect;
		chains_summarize(r, c, is_tcp, d->secure.chain, summary);
	}
}
