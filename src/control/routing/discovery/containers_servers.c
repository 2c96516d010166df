#include "control/routing/discovery/containers_servers.h"

#include "control/routing/discovery/bypass.h"
#include "control/routing/discovery/names.h"
#include "control/routing/discovery/ports.h"
#include "http/bytes.h"

#include <string.h>
#include <strings.h>

/* --- addresses --- */

static const char *address_in(const json_t *network)
{
	const char *v4 = json_text_of(network, "IPAddress");

	return v4[0] ? v4 : json_text_of(network, "GlobalIPv6Address");
}

static const char *network_mode(const json_t *json)
{
	return json_text_of(json_object_get(json, "HostConfig"), "NetworkMode");
}

/* Returns the container whose network namespace `c` uses, or NULL if that one is not listed. */
static const json_t *network_owner(const struct scan *r, const struct container *c)
{
	const char *mode = network_mode(c->json);

	if (!text_starts(mode, "container:"))
		return c->json;
	for (size_t i = 0; i < json_array_size(r->list); i++)
		if (text_eq(json_text_of(json_array_get(r->list, i), "Id"), strchr(mode, ':') + 1))
			return json_array_get(r->list, i);
	return NULL;
}

/* Returns the address in the network that the label names. Without such a network (Compose
 * prefixes their names), it uses the first one that has an address. The wildcard address stands for
 * the engine's machine. */
static const char *ip_of(struct scan *r, struct container *c, const json_t *owner)
{
	json_t *networks = scan_networks(owner);
	const char *wanted = scan_label(c, "traefik.docker.network");
	void *it;

	if (strcmp(network_mode(owner), "host") == 0)
		return "0.0.0.0";
	c->network_owner = arena_strdup(r->arena, json_text_of(owner, "Id"));
	if (!wanted[0] && json_object_get(networks, r->out->settings.network))
		wanted = r->out->settings.network;
	it = wanted[0] ? json_object_iter_at(networks, wanted) : NULL;
	if (!it && wanted[0] && json_object_size(networks) > 0)
		scan_note_label(r, c, "traefik.docker.network", span_str(wanted),
			"the full name of one of the container's networks; using the first "
			"network");
	for (void *at = json_object_iter(networks); at && !it;
		at = json_object_iter_next(networks, at))
		it = address_in(json_object_iter_value(at))[0] ? at : NULL;
	if (!it)
		return "";
	c->network = arena_strdup(r->out->arena, json_object_iter_key(it));
	return address_in(json_object_iter_value(it));
}

static bool find_address(
	struct scan *r, struct container *c, const json_t *owner, uint16_t port, struct addr *ret)
{
	const char *network = scan_label(c, "traefik.docker.network");
	uint16_t own_port = ports_published_as(owner, port);

	if (addr_parse_ip(ip_of(r, c, owner), ret))
		return true;
	c->lacks_address = true;
	if (!owner)
		scan_note_label(r, c, "network_mode", span_str(network_mode(c->json)),
			"an existing container");
	else if (own_port != 0 && own_port != port)
		scan_note(r, c,
			"loadbalancer.server.port: found the published port %u; expected the "
			"container's own port, %u",
			port, own_port);
	else if (network[0])
		scan_note_label(r, c, "traefik.docker.network", span_str(network),
			"a network in which the container has an address");
	else
		scan_note(r, c,
			"has no IP address; expected a container network, host networking or, "
			"without root, a published port");
	return false;
}

/* --- services --- */

/* A rootless Podman container has no address that the host can reach, only published ports. */
static bool is_rootless(const json_t *owner)
{
	return text_starts(network_mode(owner), "pasta") ||
	       text_starts(network_mode(owner), "slirp4netns") ||
	       json_is_true(json_object_get(json_object_get(owner, "HostConfig"), "Rootless"));
}

static bool has_same(const struct container *a, const struct container *b, const char *label)
{
	return json_equal(json_object_get(a->labels, label), json_object_get(b->labels, label));
}

/* Tests whether unrelated containers define the same router with different rules, typically from a copied Compose
 * file. Balancing between them would serve one site's pages under the other's host. Replicas of one Compose
 * service never clash, because Compose updates them one at a time. */
static bool do_clash(const struct container *a, const struct container *b)
{
	if (has_same(a, b, "com.docker.compose.project") &&
		has_same(a, b, "com.docker.compose.service"))
		return false;
	for (void *it = json_object_iter(a->labels); it;
		it = json_object_iter_next(a->labels, it)) {
		const char *label = json_object_iter_key(it);

		if (scan_is_rule(label) && json_object_get(b->labels, label) &&
			!has_same(a, b, label))
			return true;
	}
	return false;
}

/* Returns the backend that the service shares with other containers, or NULL with a note. */
static struct containers_backend *join_backend(
	struct scan *r, const struct service *s, struct containers_backend wanted)
{
	for (const struct service *other = r->services; other < s; other++) {
		struct containers_backend *b = other->backend;

		if (!b || strcmp(b->name, wanted.name) != 0)
			continue;
		if (!do_clash(s->container, other->container) &&
			strcmp(b->keys, wanted.keys) == 0 && b->pass_host == wanted.pass_host)
			return b;
		scan_note(r, s->container,
			"has service %s in common with %s, but a different rule or options; "
			"expected unique service and router names",
			scan_printable(r, s->name), other->container->name);
		return NULL;
	}
	return memcpy(arena_alloc(r->arena, sizeof(wanted)), &wanted, sizeof(wanted));
}

/* `host` is the name to verify if it is not the server's address, or NULL. */
static const char *server_tls(
	struct scan *r, struct traefik_object *o, const char *scheme, const char *host)
{
	static const char key[] = "loadbalancer.serverstransport";
	const char *name = traefik_string(o, key);
	bool is_default = !name[0] || strcmp(name, "default@internal") == 0;

	if (config_docker_lists(r->out->settings.insecure_transports,
		    is_default ? "default" : scan_name_in(r, name, "file")))
		return strcasecmp(scheme, "https") == 0 ? "tls = { verify = false; }; " : "";
	if (strcasecmp(scheme, "https") != 0) {
		traefik_note(o, key, "the listener's timeouts apply");
		return "";
	}
	if (!is_default)
		traefik_reject(o, key,
			"NAME@file, with NAME in discovery.docker.insecure_transports, which "
			"accepts any certificate");
	return host ? arena_printf(r->arena, "tls = { server_name = \"%s\"; }; ", host)
		    : "tls = true; ";
}

const char *container_backend_name(struct scan *r, const char *service, bool is_tcp)
{
	return arena_printf(
		r->arena, CONFIG_DISCOVERED_PREFIX "%s%.64s", is_tcp ? "tcp." : "", service);
}

static struct containers_backend read_backend(struct scan *r, struct traefik_object *o,
	const struct service *s, const char *scheme, const char *host)
{
	struct traefik_service service;
	const char *tls;

	if (s->is_tcp && traefik_flag(o, "loadbalancer.server.tls", false))
		scheme = "https";
	/* A TCP transport can turn on TLS or the PROXY protocol, so it stays unread. */
	tls = s->is_tcp && !scheme[0] ? "" : server_tls(r, o, scheme, host);
	traefik_service(o, scheme, &service);
	return (struct containers_backend){
		.keys = arena_printf(r->arena, "%s%s", tls, service.keys),
		.pass_host = service.pass_host,
		.name = container_backend_name(r, s->name, s->is_tcp)};
}

/* Reads server.url. If that is unset, only the scheme is set. */
static struct traefik_url read_url(struct traefik_object *o, bool is_tcp)
{
	struct traefik_url url = {.scheme = "", .path = ""};

	if (is_tcp)
		return url;
	if (!traefik_url(o, "loadbalancer.server.url", &url))
		url.scheme = traefik_string(o, "loadbalancer.server.scheme");
	if (traefik_flag(o, "loadbalancer.server.preservepath", false) && strlen(url.path) > 1)
		traefik_reject(
			o, "loadbalancer.server.preservepath", "addPrefix middleware instead");
	return url;
}

/* Completes the URL with the container's address, or leaves a note. */
static bool locate(struct scan *r, struct container *c, int64_t port, struct traefik_url *url)
{
	const json_t *owner = network_owner(r, c);
	char text[ADDR_TEXT_MAX];
	struct addr addr;

	if (!is_rootless(owner) || !ports_find_published(owner, (uint16_t)port, &addr)) {
		if (!find_address(r, c, owner, (uint16_t)port, &addr))
			return false;
		addr.port = (uint16_t)port;
	}
	url->address = addr_is_any(&addr) ? arena_printf(r->arena, "%s:%u", r->host, addr.port)
					  : arena_strdup(r->arena, addr_format(&addr, text));
	url->authority = url->authority ? url->authority : url->address;
	return true;
}

static bool reserve_server(struct scan *r, const struct container *c, size_t size)
{
	if (r->out->n_servers < CONTAINER_SERVERS_MAX && scan_reserve(r, size))
		return true;
	scan_note(r, c,
		"all containers together have more than %d services or 4 MiB of settings; this "
		"service is not served",
		CONTAINER_SERVERS_MAX);
	scan_mark_limit(r, c);
	return false;
}

static struct failure_clue port_clue(
	const struct scan *r, const struct container *c, struct traefik_object *o)
{
	uint16_t label = (uint16_t)traefik_number(o, "loadbalancer.server.port", 0);
	const char *old = scan_label(c, "traefik.port");
	uint64_t port;

	if (label == 0 && http_number(span_str(old), &port) && port > 0 && port <= UINT16_MAX &&
		ports_published_as(c->json, (uint16_t)port) != ports_next_exposed(c->json, 0) &&
		port != ports_next_exposed(c->json, 0))
		return failure_clue(CLUE_OLD_PORT_LABEL, old);
	return ports_clue(label ? network_owner(r, c) : c->json, label);
}

/* A rootless container must stay published where this process reaches it. */
static const char *bypass_of(struct scan *r, const struct container *c, int64_t port)
{
	const json_t *owner = network_owner(r, c);

	return bypass_describe(r->arena, owner, (uint16_t)port,
		is_rootless(owner) && !text_eq(r->host, "127.0.0.1") ? "PRIVATE_ADDRESS"
								     : "127.0.0.1");
}

/* Sets s->backend, or leaves a note. */
static void add_server(
	struct scan *r, struct container *c, struct service *s, struct traefik_object o)
{
	struct traefik_url url = read_url(&o, s->is_tcp);
	bool has_url = url.address != NULL;
	/* Without the label, Traefik also takes the lowest port. */
	int64_t port = url.address ? 1
				   : traefik_number(&o, "loadbalancer.server.port",
					     ports_next_exposed(c->json, 0));
	int64_t weight = traefik_number(&o, "loadbalancer.server.weight", 1);
	struct names_targets named;
	bool is_named = url.address && names_resolve(r, c, &o, "loadbalancer.server.url", &named);
	bool is_container = is_named || !has_url;
	struct container *target = is_named ? named.all[0] : c;
	struct containers_backend backend =
		read_backend(r, &o, s, url.scheme, is_named ? named.host : NULL);

	if (port < 1 || port > UINT16_MAX)
		traefik_reject(&o, "loadbalancer.server.port",
			"a port from 1 to 65535, or an image that exposes one");
	if (weight < 0 || weight > 256)
		traefik_reject(&o, "loadbalancer.server.weight", "a weight from 0 to 256");
	if (!config_name(backend.name))
		traefik_reject(&o, "loadbalancer",
			"a service name of at most 56 letters, digits, '-', '_' and ':'");
	if (is_named)
		port = named.port;
	if (scan_why(r, c, &o) || (is_container && !locate(r, target, port, &url)))
		return;
	if (!reserve_server(r, c, strlen(backend.keys) + strlen(url.address)))
		return;
	s->backend = join_backend(r, s, backend);
	if (s->backend)
		r->out->servers[r->out->n_servers++] = (struct containers_server){
			.backend = s->backend,
			.container = c,
			.target = target,
			.weight = weight,
			.address = url.address,
			.host = url.authority,
			.can_wait = !s->is_tcp && c->restart_wait_ms > 0,
			.clue = has_url ? failure_clue(CLUE_LABEL_URL, "") : port_clue(r, c, &o),
			.bypass = is_container ? bypass_of(r, target, port) : NULL,
		};
}

const char *container_backend_for_url(struct scan *r, const struct container *from,
	struct traefik_object *o, const char *key, const char *tls)
{
	struct containers_backend *b;
	struct names_targets named;

	if (!names_resolve(r, from, o, key, &named))
		return NULL;
	b = arena_alloc(r->arena, sizeof(*b));
	b->keys =
		tls ? arena_printf(r->arena, "tls = { server_name = \"%s\"; %s}; ", named.host, tls)
		    : "";
	b->name = arena_printf(r->arena, CONFIG_DISCOVERED_PREFIX "auth.%s.%u%s",
		strlen(named.all[0]->name) <= 36
			? named.all[0]->name
			: arena_printf(r->arena, "%.12s", named.all[0]->id),
		named.port,
		!tls	 ? ""
		: tls[0] ? ".insecure"
			 : ".tls");
	for (size_t i = 0; i < r->out->n_servers; i++)
		if (strcmp(r->out->servers[i].backend->name, b->name) == 0)
			return b->name;
	for (size_t i = 0; i < named.n; i++) {
		struct traefik_url url = {0};

		if (!locate(r, named.all[i], named.port, &url) ||
			!reserve_server(r, named.all[i], strlen(b->keys))) {
			traefik_fail(o, key, r->last_note);
			return NULL;
		}
		r->out->servers[r->out->n_servers++] = (struct containers_server){
			.backend = b,
			.container = named.all[i],
			.target = named.all[i],
			.weight = 1,
			.address = url.address,
			.clue = failure_clue(CLUE_LABEL_URL, ""),
		};
	}
	return b->name;
}

struct traefik_list container_service_names(struct scan *r, const struct container *c, bool is_tcp)
{
	struct traefik_list names = scan_names(r, c, is_tcp ? "tcp.services" : "http.services");

	if (names.n == 0 && (is_tcp ? scan_names(r, c, "tcp.routers").n > 0 : c->has_http))
		traefik_append(r->arena, &names, c->service);
	return names;
}

static void read_protocol(struct scan *r, struct container *c, bool is_tcp)
{
	const char *prefix = is_tcp ? "tcp.services" : "http.services";
	struct traefik_list names = container_service_names(r, c, is_tcp);

	for (size_t i = 0; i < names.n && r->n_services < SCAN_OBJECTS_MAX; i++) {
		struct service *s = &r->services[r->n_services++];

		*s = (struct service){.container = c, .name = names.items[i], .is_tcp = is_tcp};
		add_server(r, c, s, scan_object(r, c, prefix, s->name));
		s->why = s->backend ? NULL : r->last_note;
	}
}

void container_servers_read(struct scan *r)
{
	r->services = arena_array(r->arena, SCAN_OBJECTS_MAX, sizeof(*r->services));
	for (struct container *c = r->all; c < r->all + r->n; c++) {
		if (c->why)
			continue;
		read_protocol(r, c, false);
		read_protocol(r, c, true);
	}
}

bool container_service_is_called(const struct container *c, const char *service, const char *name)
{
	return strcasecmp(service, name) == 0 ||
	       (service == c->service && strcmp(c->normal, name) == 0);
}

const struct service *container_service_find(
	struct scan *r, const struct container *c, bool is_tcp, const char *reference)
{
	const char *name = scan_name_in(r, reference, "docker");
	const struct service *own = NULL, *other = NULL;

	for (const struct service *s = r->services; name && s < r->services + r->n_services; s++) {
		bool is_named = container_service_is_called(s->container, s->name, name);

		if (s->is_tcp != is_tcp || (name[0] ? !is_named : s->container != c))
			continue;
		if (s->container == c && own)
			return NULL;
		if (s->container == c)
			own = s;
		else if (!other || !other->backend)
			other = s;
	}
	return own ? own : other;
}
