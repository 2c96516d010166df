#include "config/check.h"

#include "config/advice/advice.h"
#include "config/middleware/group.h"
#include "config/reader/misspelt.h"
#include "config/routing/check.h"
#include "config/routing/condition.h"
#include "config/schema/address.h"
#include "config/schema/backend.h"
#include "config/schema/listener.h"
#include "config/shared.h"
#include "config/sites/ports.h"
#include "config/sites/sites.h"
#include "tls/client.h"

#include <stdio.h>
#include <string.h>

/* Returns a key of list element i, or the element itself if the key is absent. */
static const config_setting_t *element(const config_setting_t *list, size_t i, const char *key)
{
	const config_setting_t *e = config_setting_get_elem(list, (unsigned)i);
	const config_setting_t *s = config_setting_get_member(e, key);

	return s ? s : e;
}

/* Reports duplicate names. Each element has `size` bytes and starts with its name. */
static void check_names(struct config_reader *r, const config_setting_t *list, const void *elements,
	size_t n, size_t size)
{
	struct config_index names = {.arena = r->scratch};

	for (size_t i = 0; i < n; i++) {
		const char *name;
		size_t first;

		memcpy(&name, (const char *)elements + i * size, sizeof(name));
		first = name ? config_index_add(&names, 0, span_str(name), i) : i;
		if (first != i)
			config_error(r, element(list, i, "name"),
				"found \"%s\", which is already the name of %s[%zu]; names must be "
				"unique",
				name, config_setting_name(list), first);
	}
}

/* struct addr has no padding, and the parser zeroes its unused bytes. */
static struct span address_key(const struct addr *a)
{
	return span_of(a, sizeof(*a));
}

/* The ports of all ranges together. Each port needs one socket per worker. */
enum { RANGE_PORTS_MAX = 1024 };

/* One address that something listens on. */
struct bound {
	const struct addr *addr;
	const config_setting_t *setting;
};

/* The IPv6 wildcard covers both families; the IPv4 wildcard covers only IPv4. */
static bool covers(const struct addr *all, const struct addr *one)
{
	return addr_is_any(all) && (all->family == AF_INET6 || one->family == AF_INET);
}

/* Tests whether one listener binds both "0.0.0.0:PORT" and "[::]:PORT". */
static bool are_both_families(const struct bound *a, const struct bound *b)
{
	return addr_is_any(a->addr) && addr_is_any(b->addr) && a->addr->family != b->addr->family &&
	       config_setting_parent(a->setting) == config_setting_parent(b->setting);
}

static void refuse_bound(
	struct config_reader *r, const struct bound *bound, const struct bound *first)
{
	char text[CONFIG_QUOTED_MAX], expected[64] = "a different address or port";

	if (config_refuse_port_of_sites(r, first->setting, bound->setting, bound->addr->port) ||
		config_refuse_port_of_sites(r, bound->setting, first->setting, bound->addr->port))
		return;
	if (are_both_families(bound, first))
		snprintf(expected, sizeof(expected), "\"*:%u\" alone, which covers IPv4 and IPv6",
			bound->addr->port);
	config_error(r, bound->setting,
		"found %s, which conflicts with \"%s\" on line %u%s; expected %s",
		config_quoted(config_scalar_text(r, bound->setting), text),
		config_scalar_text(r, first->setting), config_place_of(r, first->setting).line,
		config_of_file(r, first->setting), expected);
}

static size_t earlier(size_t a, size_t b)
{
	return a < b ? a : b;
}

/* Reports each address whose bind() would fail because of an earlier one. */
static void check_bound(struct config_reader *r, const struct bound *bound, size_t n)
{
	enum { SAME_ADDRESS, SAME_PORT, SAME_IPV4_PORT };
	struct config_index seen = {.arena = r->scratch};
	const config_setting_t *reported = NULL;

	for (size_t i = 0; i < n; i++) {
		const struct addr *a = bound[i].addr;
		const struct addr any = {.family = AF_INET6, .port = a->port};
		const struct addr any_of_family = {.family = a->family, .port = a->port};
		struct span port = span_of(&a->port, sizeof(a->port));
		size_t first = config_index_add(&seen, SAME_ADDRESS, address_key(a), i);
		size_t covered = config_index_add(&seen, SAME_PORT, port, i);

		if (a->family == AF_INET)
			covered = config_index_add(&seen, SAME_IPV4_PORT, port, i);
		if (addr_is_any(a))
			first = earlier(first, covered);
		first = earlier(first, config_index_find(&seen, SAME_ADDRESS, address_key(&any)));
		first = earlier(
			first, config_index_find(&seen, SAME_ADDRESS, address_key(&any_of_family)));
		if (first == i || bound[i].setting == reported)
			continue;
		refuse_bound(r, &bound[i], &bound[first]);
		reported = bound[i].setting;
	}
}

static size_t count_binds(const struct config *c)
{
	size_t n = c->status.n_http_binds + 1; /* one for cluster.bind */

	for (size_t i = 0; i < c->n_listeners; i++)
		n += c->listeners[i].n_binds;
	return n;
}

static const config_setting_t *status_binds(const config_setting_t *root)
{
	const config_setting_t *s = config_setting_get_member(root, "status");

	s = s ? config_setting_get_member(s, "http") : NULL;
	return s ? config_setting_get_member(s, "bind") : NULL;
}

/* Returns cluster.bind, or the group if the address is the default. */
static const config_setting_t *cluster_bind(const config_setting_t *root)
{
	const config_setting_t *cluster = config_setting_get_member(root, "cluster");
	const config_setting_t *bind = config_setting_get_member(cluster, "bind");

	return bind ? bind : cluster;
}

/* Writes one entry for each port of `bind` and returns their number. */
static size_t expand_bind(struct config_reader *r, const config_setting_t *s,
	const struct config_bind *bind, size_t *range_ports, struct bound *to)
{
	size_t n = 1u + bind->extra_ports;
	struct addr *addrs;

	if (n > 1 && *range_ports + n > RANGE_PORTS_MAX) {
		config_error(r, s,
			"found \"%s\"; all port ranges together may have at most %d ports",
			bind->text, RANGE_PORTS_MAX);
		return 0;
	}
	if (n > 1)
		*range_ports += n;
	addrs = arena_array(r->scratch, n, sizeof(*addrs));
	for (size_t i = 0; i < n; i++) {
		addrs[i] = bind->addr;
		addrs[i].port = (uint16_t)(bind->addr.port + i);
		to[i] = (struct bound){&addrs[i], s};
	}
	return n;
}

static void check_binds(struct config_reader *r, const config_setting_t *root)
{
	const struct config *c = r->config;
	const config_setting_t *listeners = config_setting_get_member(root, "listeners");
	struct bound *bound =
		arena_array(r->scratch, count_binds(c) + RANGE_PORTS_MAX, sizeof(*bound));
	size_t n = 0, range_ports = 0;

	for (size_t i = 0; i < c->n_listeners; i++) {
		const struct config_listener *l = &c->listeners[i];
		const config_setting_t *binds = element(listeners, i, "bind");

		for (size_t j = 0; j < l->n_binds; j++)
			if (l->binds[j].addr.family != AF_UNSPEC)
				n += expand_bind(r, config_element(binds, j), &l->binds[j],
					&range_ports, bound + n);
	}
	for (size_t i = 0; i < c->status.n_http_binds; i++)
		if (c->status.http_binds[i].family != AF_UNSPEC)
			bound[n++] = (struct bound){
				&c->status.http_binds[i], config_element(status_binds(root), i)};
	if (c->cluster.bind.family != AF_UNSPEC)
		bound[n++] = (struct bound){&c->cluster.bind, cluster_bind(root)};
	check_bound(r, bound, n);
}

/* Two servers may share an address, but it is usually a mistake. */
static void warn_addresses(
	struct config_reader *r, const config_setting_t *list, const struct config_backend *b)
{
	struct config_index seen = {.arena = r->scratch};
	char text[ADDR_TEXT_MAX];

	for (size_t i = 0; i < b->n_servers; i++) {
		const struct addr *a = &b->servers[i].addr;
		size_t first = config_index_add(&seen, 0, address_key(a), i);

		if (first != i && a->family != AF_UNSPEC)
			config_warning(r, element(list, i, "address"),
				"found \"%s\", which is also the address of servers[%zu]",
				addr_format(a, text), first);
	}
}

static void add_use(struct config_reader *r, struct config_use **uses, int backend,
	const struct config_listener *l)
{
	struct config_use *use;

	if (backend == CONFIG_NO_BACKEND || (uses[backend] && uses[backend]->listener == l))
		return;
	use = arena_alloc(r->scratch, sizeof(*use));
	*use = (struct config_use){l, uses[backend]};
	uses[backend] = use;
}

/* Returns, for each backend, the listeners that send traffic to it, in file order. */
static struct config_use **find_uses(struct config_reader *r)
{
	const struct config *c = r->config;
	struct config_use **uses =
		arena_array(r->scratch, c->n_backends, sizeof(struct config_use *));

	for (size_t i = c->n_listeners; i-- > 0;) {
		const struct config_listener *l = &c->listeners[i];

		add_use(r, uses, l->default_backend, l);
		add_use(r, uses, l->non_tls_backend, l);
		for (size_t k = 0; k < l->n_routes; k++)
			for (size_t b = 0; b < config_route_n_backends(&l->routes[k]); b++)
				add_use(r, uses, config_route_backend(&l->routes[k], b), l);
	}
	return uses;
}

/* Returns whether the configuration shows that the address is local. VIPs count as local. */
static bool is_local(const struct config *c, const struct addr *a)
{
	return addr_is_loopback(a) || config_same_ip(a, &c->cluster.bind) ||
	       config_is_shared_ip(c, a);
}

bool config_listens_at(
	const struct config *c, const struct config_listener *l, const struct addr *a)
{
	for (size_t i = 0; i < l->n_binds; i++) {
		struct addr bind = l->binds[i].addr;
		bool in_range =
			a->port >= bind.port && a->port - bind.port <= l->binds[i].extra_ports;

		bind.port = a->port;
		if ((in_range || l->preserve_port) &&
			(addr_eq(&bind, a) || (covers(&bind, a) && is_local(c, a))))
			return true;
	}
	return false;
}

bool config_uses_backend(const struct config_listener *l, int backend)
{
	for (size_t i = 0; i < l->n_routes; i++)
		for (size_t k = 0; k < config_route_n_backends(&l->routes[i]); k++)
			if (config_route_backend(&l->routes[i], k) == backend)
				return true;
	return l->default_backend == backend || l->non_tls_backend == backend;
}

/* Rejects servers that would make a listener connect to itself. */
static void check_loops(struct config_reader *r, const config_setting_t *servers,
	const struct config_backend *b, const struct config_use *uses)
{
	const struct config *c = r->config;
	char text[ADDR_TEXT_MAX];

	for (size_t i = 0; i < b->n_servers; i++) {
		const struct addr *a = &b->servers[i].addr;

		for (const struct config_use *use = uses; use && a->family != AF_UNSPEC;
			use = use->next) {
			const struct config_listener *l = use->listener;

			if (!l->name || !config_listens_at(c, l, a))
				continue;
			config_error(r, element(servers, i, "address"),
				"found \"%s\", which is listener \"%s\" itself; expected the "
				"address of a server",
				addr_format(a, text), l->name);
			break;
		}
	}
}

static void check_preserved_ports(struct config_reader *r, const config_setting_t *servers,
	const struct config_backend *b, const struct config_use *use)
{
	while (use && !use->listener->preserve_port)
		use = use->next;
	for (size_t i = 0; use && i < b->n_servers; i++)
		if (b->servers[i].addr.family == AF_UNIX)
			config_error(r, element(servers, i, "address"),
				"a UNIX socket has no port, but the listener on line %d sets "
				"preserve_port",
				use->listener->line);
}

static void check_servers(
	struct config_reader *r, const config_setting_t *backends, struct config_use *const *uses)
{
	const struct config *c = r->config;

	for (size_t i = 0; i < c->n_backends; i++) {
		const struct config_backend *b = &c->backends[i];
		const config_setting_t *servers = element(backends, i, "servers");

		check_names(r, servers, b->servers, b->n_servers, sizeof(*b->servers));
		if (b->members && !c->cluster.name)
			config_error(r, element(backends, i, "members"),
				"needs a cluster; run \"aegisctl cluster init\" or \"aegisctl "
				"cluster join\", and include its cluster.conf");
		warn_addresses(r, servers, b);
		check_loops(r, servers, b, uses[i]);
		check_preserved_ports(r, servers, b, uses[i]);
	}
}

/* A container's labels can route to a backend of the file, so with discovery this is no lasting problem. */
static void warn_of_file_routes(
	struct config_reader *r, const config_setting_t *s, const char *text)
{
	if (r->config->discovery.socket)
		config_warning_unlisted(r, s, "%s", text);
	else
		config_warning(r, s, "%s", text);
}

static void warn_unused(
	struct config_reader *r, const config_setting_t *backends, struct config_use *const *uses)
{
	const struct config *c = r->config;
	bool *monitored = arena_array(r->scratch, c->n_backends, sizeof(bool));

	for (size_t i = 0; i < c->n_listeners; i++) {
		for (size_t k = 0; k < c->listeners[i].n_routes; k++) {
			const struct config_respond *respond = &c->listeners[i].routes[k].respond;

			for (size_t j = 0; j < respond->n_healthy_if; j++)
				monitored[respond->healthy_if[j]] = true;
			if (c->listeners[i].routes[k].match)
				condition_mark_backends(c->listeners[i].routes[k].match, monitored);
		}
	}
	config_middleware_mark_backends(c, monitored);
	for (size_t i = 0; i < c->n_backends; i++)
		if (!uses[i] && !monitored[i])
			warn_of_file_routes(
				r, element(backends, i, "name"), "no route uses this backend");
}

static void warn_needs_http(struct config_reader *r, const config_setting_t *key,
	const struct config_use *use, const char *input)
{
	for (; use; use = use->next)
		if (use->listener->mode != MODE_HTTP)
			config_warning(r, key,
				"has no effect on listener \"%s\", because %s cannot read %s",
				use->listener->name,
				use->listener->mode == MODE_TCP ? "TCP mode" : "passthrough",
				input);
}

static bool has_http_use(const struct config_use *use)
{
	while (use && use->listener->mode != MODE_HTTP)
		use = use->next;
	return use != NULL;
}

static void warn_restart_wait(struct config_reader *r, const config_setting_t *key,
	const struct config_backend *b, const struct config_use *uses)
{
	if (!uses)
		warn_of_file_routes(r, key,
			"has no effect, because no route sends requests to this backend; "
			"subrequests do not wait");
	else if (!has_http_use(uses))
		warn_needs_http(r, key, uses, "requests");
	else if (b->queue.length == 0)
		config_warning(r, key,
			"lets no request wait, because queue.length is 0; raise it or remove it");
}

static void warn_http_keys(
	struct config_reader *r, const config_setting_t *backends, struct config_use *const *uses)
{
	for (size_t b = 0; b < r->config->n_backends; b++) {
		const config_setting_t *detection = config_setting_get_member(
			config_setting_get_elem(backends, (unsigned)b), "outlier_detection");
		const config_setting_t *site_test = config_setting_get_member(
			config_setting_get_elem(backends, (unsigned)b), "site_test");

		if (detection && r->config->backends[b].outlier_detection && !has_http_use(uses[b]))
			warn_needs_http(r, detection, uses[b], "responses");
		if (site_test && r->config->backends[b].site_test && !has_http_use(uses[b]))
			warn_needs_http(r, site_test, uses[b], "responses");
		if (r->config->backends[b].sticky.cookie)
			warn_needs_http(r, element(backends, b, "sticky"), uses[b], "cookies");
		if (r->config->backends[b].n_retry_on > 0)
			warn_needs_http(r, element(backends, b, "retry_on"), uses[b], "statuses");
		if (r->config->backends[b].restart_wait_ms > 0)
			warn_restart_wait(r, element(backends, b, "restart_wait"),
				&r->config->backends[b], uses[b]);
	}
}

/* Returns whether the listener forwards its clients' TLS to the backend. */
static bool passes_tls_to(const struct config_listener *l, int backend)
{
	if (l->mode != MODE_PASSTHROUGH)
		return false;
	for (size_t i = 0; i < l->n_routes; i++)
		if (l->routes[i].backend == backend)
			return true;
	return l->default_backend == backend;
}

static void check_server_tls(
	struct config_reader *r, const config_setting_t *backends, struct config_use *const *uses)
{
	const struct config *c = r->config;

	for (size_t b = 0; b < c->n_backends; b++)
		for (const struct config_use *use = uses[b]; use; use = use->next)
			if (c->backends[b].tls && passes_tls_to(use->listener, (int)b))
				config_error(r, element(backends, b, "tls"),
					"listener \"%s\" passes the client's TLS through; remove "
					"tls and https://, or change the listener's mode",
					use->listener->name);
			else if (c->backends[b].tls && c->backends[b].tls->follows_host &&
				 use->listener->mode != MODE_HTTP)
				config_error(r,
					config_member(element(backends, b, "tls"), "server_name"),
					"\"{hostname}\" needs a Host header, but listener \"%s\" "
					"is not in HTTP mode; set a fixed name",
					use->listener->name);
}

/* Returns whether the listener balances over the backend with the backend's own algorithm. */
static bool uses_algorithm_of(const struct config_listener *l, int backend)
{
	for (size_t i = 0; i < l->n_routes; i++)
		if (l->routes[i].backend == backend && !l->routes[i].balance.is_set)
			return true;
	return l->default_backend == backend || l->non_tls_backend == backend;
}

static void check_hash_keys(
	struct config_reader *r, const config_setting_t *backends, struct config_use *const *uses)
{
	for (size_t b = 0; b < r->config->n_backends; b++)
		for (const struct config_use *use = uses[b]; use; use = use->next)
			if (r->config->backends[b].hash_key && use->listener->mode != MODE_HTTP &&
				uses_algorithm_of(use->listener, (int)b))
				config_error(r, element(backends, b, "balance"),
					"\"hash\" needs HTTP requests, but listener \"%s\" is not "
					"in HTTP mode; use \"source\"",
					use->listener->name);
}

static void check_tickets(struct config_reader *r, const config_setting_t *listeners)
{
	const struct config *c = r->config;

	for (size_t i = 0; i < c->n_listeners && !c->cluster.name; i++) {
		const struct config_tls *tls = c->listeners[i].tls;

		if (tls && tls->session_tickets == TICKETS_CLUSTER)
			config_error_found(r,
				config_setting_get_member(
					element(listeners, i, "tls"), "session_tickets"),
				"\"local\" or \"off\", because no cluster is configured");
	}
}

static void check_stores(struct config_reader *r, const config_setting_t *listeners)
{
	const struct config *c = r->config;

	for (size_t i = 0; i < c->n_listeners && !c->cluster.name; i++)
		if (c->listeners[i].rate_limit.store == LIMIT_CLUSTER)
			config_error_found(r,
				config_setting_get_member(
					element(listeners, i, "rate_limit"), "store"),
				"\"local\", because no cluster is configured");
}

/* Returns whether every route redirects or responds directly. */
static bool needs_no_backend(const struct config *c)
{
	for (size_t i = 0; i < c->n_listeners; i++) {
		const struct config_listener *l = &c->listeners[i];

		if (l->mode != MODE_HTTP)
			return false;
		for (size_t k = 0; k < l->n_routes; k++)
			if (config_route_has_backends(&l->routes[k]))
				return false;
	}
	return c->n_listeners > 0 || c->cluster.n_vips > 0;
}

static bool names_backend(const config_setting_t *s)
{
	const char *key = config_setting_name(s);
	bool found = key && strstr(key, "backend") && config_setting_get_string(s);

	for (int i = 0; !found && i < config_setting_length(s); i++)
		found = names_backend(config_setting_get_elem(s, (unsigned)i));
	return found;
}

static void refuse_no_listener(struct config_reader *r, const config_setting_t *root)
{
	if (config_member(root, "discovery"))
		config_error_missing_with(r, root, "listeners",
			"listeners or sites; " SITES_FOR_CONTAINERS, SITES_EMPTY);
	else
		config_error_missing_with(r, root, "listeners", "listeners or sites",
			config_example(r, root, "sites"));
}

/* Reports missing top-level keys. Such an error is printed first, so it is left out if another
 * error may be its cause. */
static void check_required(struct config_reader *r, const config_setting_t *root)
{
	const config_setting_t *listeners = config_setting_get_member(root, "listeners");
	const struct config *c = r->config;
	bool lacks_backends = !config_setting_get_member(root, "backends") && c->n_backends == 0 &&
			      !needs_no_backend(c) &&
			      (r->errors->n_errors == 0 || (listeners && names_backend(listeners)));

	if (!listeners && c->shared && c->shared->bytes.n == 0)
		return; /* the node waits for its first revision */
	if (!listeners && c->cluster.n_vips == 0 && !config_is_misspelt(r, root, "listeners") &&
		!config_is_misspelt(r, root, "sites"))
		refuse_no_listener(r, root);
	else if (lacks_backends)
		config_error_missing(r, root, "backends", CONFIG_BACKENDS_EXPECTED);
}

void config_check(struct config_reader *r, const config_setting_t *root)
{
	const config_setting_t *listeners = config_setting_get_member(root, "listeners");
	const config_setting_t *backends = config_setting_get_member(root, "backends");
	const struct config *c = r->config;
	struct config_use **uses = find_uses(r);

	check_names(r, listeners, c->listeners, c->n_listeners, sizeof(*c->listeners));
	check_names(r, backends, c->backends, c->n_backends, sizeof(*c->backends));
	check_binds(r, root);
	check_servers(r, backends, uses);
	check_tickets(r, listeners);
	check_stores(r, listeners);
	check_required(r, root);
	if (r->errors->n_errors > 0)
		return;
	check_server_tls(r, backends, uses);
	check_hash_keys(r, backends, uses);
	warn_unused(r, backends, uses);
	warn_http_keys(r, backends, uses);
	config_check_conditions(r, root);
	config_advise(r, root, uses);
}
