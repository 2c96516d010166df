#include "control/lifecycle/shared_config/host_targets.h"

#include "base/prng.h"
#include "config/middleware/settings.h"
#include "tls/client.h"

#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>

/* --- digests, which never leave this process --- */

static void add_number(uint64_t *digest, uint64_t number)
{
	*digest = prng_mix(*digest + 1) ^ number;
}

static void add_bytes(uint64_t *digest, struct span bytes)
{
	static const uint8_t key[crypto_shorthash_KEYBYTES];
	uint64_t hash = 0;

	if (bytes.n > 0)
		crypto_shorthash((uint8_t *)&hash, bytes.p, bytes.n, key);
	add_number(digest, hash);
}

static void add_text(uint64_t *digest, const char *text)
{
	add_bytes(digest, span_str(text ? text : ""));
}

static void add_address(uint64_t *digest, const struct addr *a)
{
	char text[ADDR_TEXT_MAX];

	add_text(digest, addr_format(a, text));
}

static uint64_t health_digest(const struct config_backend *b)
{
	const struct config_health *h = &b->health;
	const char *const texts[] = {
		b->members, h->type, h->command, h->user, h->method, h->path, h->host, h->ca};
	uint64_t digest = 0;

	for (size_t i = 0; i < sizeof(texts) / sizeof(texts[0]); i++)
		add_text(&digest, texts[i]);
	add_bytes(&digest, h->send);
	add_bytes(&digest, h->contains);
	add_bytes(&digest, span_of(h->expect, h->n_expect * sizeof(*h->expect)));
	add_number(&digest, (uint64_t)h->port << 16 | h->proxy_protocol << 8 | b->proxy_protocol);
	for (size_t i = 0; i < h->n_headers; i++)
		add_text(&digest, h->headers[i].value);
	for (const struct config_server *s = b->servers; s < b->servers + b->n_servers; s++) {
		add_address(&digest, &s->addr);
		add_text(&digest, s->host.name);
		add_number(&digest, (uint64_t)s->health_port << 1 | (s->weight > 0));
	}
	return digest;
}

static void add_backend(uint64_t *digest, const struct config_backend *b)
{
	add_number(digest, (uint64_t)b->protocol << 1 | (b->tls != NULL));
	for (size_t i = 0; i < b->source.n; i++)
		add_address(digest, &b->source.all[i]);
	if (!b->tls)
		return;
	add_text(digest, b->tls->ca);
	add_text(digest, b->tls->certificate);
	add_text(digest, b->tls->server_name);
	add_number(digest, (uint64_t)b->tls->min_version << 1 | b->tls->verify);
}

static void add_route(
	uint64_t *digest, const struct config_listener *l, const struct config_route *r)
{
	const struct config_middleware *chain[CONFIG_CHAIN_MAX];

	add_number(digest, (uint64_t)r->action << 1 | (r->closed != NULL));
	add_number(digest, r->timeouts.connect_ms);
	add_number(digest, r->timeouts.response_ms);
	for (size_t i = config_middleware_chain(l, r, chain); i-- > 0;) {
		add_bytes(digest, span_of(chain[i]->has_key, sizeof(chain[i]->has_key)));
		add_text(digest, chain[i]->forward_auth.url);
		add_text(digest, chain[i]->rewrite.host);
		add_text(digest, chain[i]->rewrite.path);
		add_text(digest, chain[i]->rewrite.add_prefix);
	}
}

/* --- listing the hosts to probe --- */

struct listing {
	struct host_targets *targets;
	const struct config *config;
	uint64_t *health_digests; /* by backend */
	size_t room;
};

static void set_keys(struct host_target *t, size_t share)
{
	const struct config_listener *l = t->listener;

	add_text(&t->loose_key, t->host[0] ? t->host : l->name);
	add_number(&t->loose_key, l->tls || l->mode == MODE_PASSTHROUGH);
	if (t->route) {
		add_text(&t->loose_key, t->route->path);
		add_text(&t->loose_key, t->route->selector);
		add_text(&t->loose_key, t->route->n_alpn > 0 ? t->route->alpn[0] : NULL);
		add_number(&t->loose_key, t->route->exact);
	}
	t->key = t->loose_key;
	add_text(&t->key, l->name);
	add_number(&t->key, share);
}

static bool add(struct listing *x, struct host_target t, int backend, size_t share)
{
	struct host_targets *list = x->targets;

	if (list->n == x->room) {
		struct host_target *all = reallocarray(list->all, 2 * x->room + 16, sizeof(*all));

		if (!all)
			return false;
		list->all = all;
		x->room = 2 * x->room + 16;
	}
	set_keys(&t, share);
	add_number(&t.digest, t.listener->mode);
	for (size_t i = 0; i < t.listener->n_binds; i++)
		add_text(&t.digest, t.listener->binds[i].text);
	if (t.route)
		add_route(&t.digest, t.listener, t.route);
	if (backend != CONFIG_NO_BACKEND) {
		t.backend = &x->config->backends[backend];
		t.health_digest = x->health_digests[backend];
		add_number(&t.digest, t.health_digest);
		add_backend(&t.digest, t.backend);
	}
	list->all[list->n++] = t;
	return true;
}

static bool add_host(struct listing *x, struct host_target t)
{
	const struct config_route *r = t.route;

	if (config_route_n_backends(r) == 0)
		return add(x, t, CONFIG_NO_BACKEND, 0);
	for (size_t i = 0; i < config_route_n_backends(r); i++)
		if ((!r->split || r->split->shares[i].weight > 0) &&
			!add(x, t, config_route_backend(r, i), i))
			return false;
	return true;
}

static bool add_listener(struct listing *x, const struct config_listener *l)
{
	for (const struct config_route *r = l->routes; r < l->routes + l->n_routes; r++)
		for (size_t i = 0; i < r->n_names || i == 0; i++)
			if (!add_host(x, (struct host_target){.listener = l,
						 .route = r,
						 .host = r->n_names > 0 ? r->names[i] : ""}))
				return false;
	return l->mode == MODE_HTTP || l->default_backend == CONFIG_NO_BACKEND ||
	       add(x, (struct host_target){.listener = l, .host = ""}, l->default_backend, 0);
}

static int compare(const void *a, const void *b)
{
	const struct host_target *x = a, *y = b;

	return (x->loose_key > y->loose_key) - (x->loose_key < y->loose_key);
}

bool host_targets_list(const struct config *c, struct host_targets *ret)
{
	struct listing x = {ret, c, calloc(c->n_backends + 1, sizeof(uint64_t)), 0};
	bool ok = x.health_digests != NULL;

	*ret = (struct host_targets){0};
	for (size_t i = 0; ok && i < c->n_backends; i++)
		x.health_digests[i] = health_digest(&c->backends[i]);
	for (size_t i = 0; ok && i < c->n_listeners; i++)
		ok = add_listener(&x, &c->listeners[i]);
	free(x.health_digests);
	if (!ok)
		host_targets_release(ret);
	else if (ret->n > 0)
		qsort(ret->all, ret->n, sizeof(*ret->all), compare);
	return ok;
}

void host_targets_release(struct host_targets *t)
{
	free(t->all);
	*t = (struct host_targets){0};
}

const struct host_target *host_targets_find(
	const struct host_targets *t, const struct host_target *other)
{
	const struct host_target *first =
		t->n > 0 ? bsearch(other, t->all, t->n, sizeof(*t->all), compare) : NULL;

	while (first && first > t->all && compare(first - 1, other) == 0)
		first--;
	for (const struct host_target *at = first;
		at && at < t->all + t->n && compare(at, other) == 0; at++)
		if (at->key == other->key)
			return at;
	return first;
}

const char *host_target_name(const struct host_target *t, char *buf, size_t size)
{
	const char *path =
		t->route && t->route->path && !t->route->private_path ? t->route->path : "";

	if (t->host[0])
		snprintf(buf, size, "%s%s", t->host, path);
	else
		snprintf(buf, size, "listener %s%s%s", t->listener->name, path[0] ? " at " : "",
			path);
	return buf;
}
