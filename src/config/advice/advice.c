#include "config/advice/advice.h"

#include "base/textfile.h"
#include "config/advice/parts.h"
#include "config/reader/keys.h"
#include "config/reader/tree.h"
#include "config/schema/certificates.h"
#include "config/sites/certificates.h"
#include "config/sites/sites.h"
#include "net/local_addr.h"
#include "paths/paths.h"
#include "rollout/warning_text.h"
#include "tls/certs.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

static const config_setting_t *element(const config_setting_t *group, const char *list, size_t i)
{
	return config_element(config_setting_get_member(group, list), i);
}

/* --- addresses --- */

bool config_is_shared_ip(const struct config *c, const struct addr *a)
{
	for (size_t i = 0; i < c->cluster.n_vips; i++)
		if (addr_ip_eq(a, &c->cluster.vips[i].addr))
			return true;
	return config_is_anycast(&c->anycast, a);
}

bool config_bind_is_nonlocal(const struct config *c, const struct config_bind *bind)
{
	return !config_is_shared_ip(c, &bind->addr) && !addr_is_local(&bind->addr);
}

static void warn_nonlocal(
	struct config_reader *r, const config_setting_t *s, const struct config_listener *l)
{
	for (size_t i = 0; i < l->n_binds; i++)
		if (config_bind_is_nonlocal(r->config, &l->binds[i]))
			config_warning_unlisted(r, element(s, "bind", i),
				"found \"%s\": no local interface has this address; clients cannot "
				"connect until it is added",
				l->binds[i].text);
}

/* A network outside trusted_proxies was probably meant for the clients behind the proxies. */
static void warn_allow(
	struct config_reader *r, const config_setting_t *s, const struct config_listener *l)
{
	for (size_t i = 0; l->client_address_header && i < l->n_allow; i++) {
		if (addr_in_any(&l->allow[i].addr, l->trusted_proxies, l->n_trusted_proxies))
			continue;
		config_warning(r, element(s, "allow", i),
			"applies to connections, not to client_address; to restrict clients behind "
			"a proxy, set allow on a route or in a named middleware");
		return;
	}
}

static void warn_quic_source(
	struct config_reader *r, const config_setting_t *s, const struct config_listener *l)
{
	for (size_t i = 0; l->quic && l->mode == MODE_PASSTHROUGH && i <= l->n_routes; i++) {
		int backend = i < l->n_routes ? l->routes[i].backend : l->default_backend;

		if (backend < 0 || r->config->backends[backend].source.n == 0)
			continue;
		config_warning(r, config_setting_get_member(s, "quic"),
			"backend \"%s\" has source addresses, which only TCP uses; the kernel "
			"chooses the source for QUIC",
			r->config->backends[backend].name);
		return;
	}
}

/* --- the cluster --- */

/* Warns about a cluster.bind that is not local, as in a file copied from another node. With
 * net.ipv4.ip_nonlocal_bind, the daemon would start without an error. */
static void warn_foreign_bind(struct config_reader *r, const config_setting_t *s)
{
	char text[ADDR_TEXT_MAX];

	if (!addr_is_local(&r->config->cluster.bind))
		config_warning_unlisted(r, config_setting_get_member(s, "bind"),
			"found \"%s\": no local interface has this address; the cluster cannot "
			"work until it is added",
			addr_format(&r->config->cluster.bind, text));
}

/* Two nodes that list only themselves never meet, and both take every VIP. */
static void warn_own_peers(struct config_reader *r, const config_setting_t *s)
{
	const struct config_cluster *c = &r->config->cluster;

	for (size_t i = 0; i < c->n_peers; i++)
		if (!addr_eq(&c->peers[i], &c->advertise))
			return;
	if (c->n_peers > 0 && c->n_vips > 0)
		config_warning(r, config_setting_get_member(s, "peers"),
			"lists only this node, so it will take every VIP and may cause a split "
			"brain; add the other nodes");
}

/* Finds the real path of the folder DIR + SUFFIX, if that has cluster.conf and its key. */
static bool has_cluster_files(struct span dir, const char *suffix, char ret[PATH_MAX])
{
	static const char *const names[] = {"/cluster.conf", "/cluster.key", ""};
	char path[PATH_MAX];

	for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++)
		if (snprintf(path, sizeof(path), "%.*s%s%s", (int)dir.n, (const char *)dir.p,
			    suffix, names[i]) >= (int)sizeof(path) ||
			access(path, F_OK) < 0)
			return false;
	return realpath(path, ret) != NULL;
}

bool config_find_cluster_dir(const char *file, char *ret)
{
	const char *slash = strrchr(file, '/');
	struct span beside = slash ? span_of(file, (size_t)(slash + 1 - file)) : span_str("");

	return has_cluster_files(beside, ".", ret) || has_cluster_files(beside, "aegislb", ret) ||
	       has_cluster_files(span_str(PATHS_CLUSTER_DIR), "", ret);
}

/* Tests whether the file now has a line that loads cluster.conf. The running daemon may have an older text. */
static bool loads_cluster(const char *file)
{
	enum { SIZE_MAX_READ = 4 << 20 };
	bool is_found = false;
	struct textfile f;
	char *rest;

	if (textfile_read(file, SIZE_MAX_READ, TEXTFILE_NORMALIZE, &f) != 0)
		return false;
	rest = f.text;
	while (rest && !is_found) {
		const char *line;

		if (text_starts(rest, "/*"))
			rest = strstr(rest, "*/");
		line = strsep(&rest, "\n");
		is_found =
			line &&
			(text_starts(line, "shared =") ||
				(text_starts(line, "@include") && strstr(line, "cluster.conf\"")));
	}
	textfile_release(&f);
	return is_found;
}

const char *config_forgotten_cluster(const struct config *c, char buf[CONFIG_ADVICE_SIZE])
{
	char dir[PATH_MAX];

	if (c->cluster.name || !config_find_cluster_dir(c->file, dir))
		return NULL;
	if (loads_cluster(c->file)) {
		snprintf(buf, CONFIG_ADVICE_SIZE,
			"this node is in no cluster until it restarts: run systemctl restart "
			"aegislb");
		return buf;
	}
	snprintf(buf, CONFIG_ADVICE_SIZE,
		"this node is in no cluster, because cluster.conf is not included: add @include "
		"\"%.800s/cluster.conf\" and restart, or delete that file",
		dir);
	return buf;
}

/* --- cookies --- */

static const char *cookie_of(const struct config *c, const struct config_route *route)
{
	return config_route_has_backends(route) && !route->split
		       ? c->backends[route->backend].sticky.cookie
		       : NULL;
}

/* A browser keeps one cookie per name and host. Returns true after a warning. */
static bool warn_cookies(struct config_reader *r, const config_setting_t *s,
	const struct config_listener *l, const struct config_host *host)
{
	const struct config *c = r->config;
	struct config_index cookies = {.arena = r->scratch};

	for (size_t i = 0; i < host->n_routes; i++) {
		uint16_t at = host->routes[i];
		const char *cookie = cookie_of(c, &l->routes[at]);
		const struct config_route *first;

		if (!cookie)
			continue;
		first = &l->routes[config_index_add(&cookies, 0, span_str(cookie), at)];
		if (first->backend == l->routes[at].backend)
			continue;
		config_warning(r, config_setting_get_member(element(s, "routes", at), "backend"),
			"\"%s\" and \"%s\" set the same cookie on one host, which breaks sticky "
			"sessions; give each its own sticky.cookie",
			c->backends[l->routes[at].backend].name, c->backends[first->backend].name);
		return true;
	}
	return false;
}

/* --- TLS --- */

static void warn_plain_port(
	struct config_reader *r, const config_setting_t *s, const struct config_listener *l)
{
	bool has_others = false;

	for (size_t i = 0; i < l->n_binds; i++)
		has_others |= l->binds[i].addr.port != 80;
	for (size_t i = 0; i < l->n_binds && has_others; i++)
		if (l->binds[i].addr.port == 80)
			config_warning(r, element(s, "bind", i),
				"port 80 will require TLS, like every port of this listener; use a "
				"separate listener for plain HTTP");
}

/* Returns whether any certificate has a name that ends in `domain`. */
static bool has_name_below(const struct certs *certs, const char *domain)
{
	size_t n = strlen(domain);

	for (size_t i = 0; i < certs_count(certs); i++) {
		const struct cert *cert = certs_at(certs, i);

		for (size_t k = 0; k < cert->n_names; k++) {
			size_t length = strlen(cert->names[k]);

			if (length > n && strcmp(cert->names[k] + length - n, domain) == 0)
				return true;
		}
	}
	return false;
}

bool config_lacks_certificate(const struct certs *certs, const char *host)
{
	return !hostname_is_address(span_str(host)) && !certs_cover(certs, span_str(host)) &&
	       !(host[0] == '*' && has_name_below(certs, host + 1));
}

void config_advise_names(struct config_reader *r, const config_setting_t *s,
	const struct config_tls *tls, const struct config_route *route)
{
	if (certs_use_acme(tls->certs))
		return; /* config_acme_plan() checks these */
	for (size_t i = 0; i < route->n_names; i++) {
		const char *name = route->names[i];

		if (config_lacks_certificate(tls->certs, name) &&
			!config_has_own_certificate(tls, name))
			config_warning_unlisted(r, element(s, "host", i),
				WARNING_OF_CERTIFICATE " \"%s\", so clients will "
						       "see a name mismatch; %s",
				name,
				config_tls_hosts(tls, 0).n > 0 && config_is_site(r, s)
					? "give the site certificates, or add a top-level acme "
					  "group"
					: "add one to tls.certificates");
	}
}

/* Warns about certificates that are served although clients will reject them. */
static void warn_certificates(
	struct config_reader *r, const config_setting_t *s, const struct certs *certs)
{
	const config_setting_t *list =
		config_setting_get_member(config_setting_get_member(s, "tls"), "certificates");

	for (size_t i = 0; i < certs_count(certs); i++) {
		const struct cert *cert = certs_at(certs, i);
		const char *trouble = cert_trouble(cert, (int64_t)time(NULL));

		if (trouble)
			config_warning_unlisted(r, list, "%s %s", cert->path, trouble);
		if (cert->n_names == CERT_NAMES_MAX)
			config_warning_unlisted(r, list,
				"%s reaches the limit of %d names; further names are not used",
				cert->path, CERT_NAMES_MAX);
	}
}

static bool is_checked_where_it_serves(const struct config_backend *b)
{
	for (size_t i = 0; i < b->n_servers; i++) {
		const struct config_server *server = &b->servers[i];
		uint16_t port = server->health_port ? server->health_port : b->health.port;

		if (port == 0 || port == server->addr.port)
			return true;
	}
	return false;
}

static void warn_checks(struct config_reader *r, const config_setting_t *s,
	const struct config_backend *b, const struct config_use *use)
{
	if (b->tls || !(b->health.steps & HEALTH_STEP_TLS) || !is_checked_where_it_serves(b))
		return;
	for (; use; use = use->next) {
		const struct config_listener *l = use->listener;

		if (l->mode != MODE_HTTP)
			continue;
		config_warning(r,
			config_setting_get_member(config_setting_get_member(s, "health"), "type"),
			"health checks use TLS, but listener \"%s\" sends plain HTTP to the same "
			"port; use a plain HTTP port and type = \"http\", or a listener with mode "
			"= \"passthrough\"",
			l->name);
		return;
	}
}

/* --- all checks --- */

static void advise_backend(struct config_reader *r, const config_setting_t *s,
	const struct config_backend *b, const struct config_use *use)
{
	const config_setting_t *reuse = s ? config_setting_get_member(s, "reuse") : NULL;

	if (reuse && b->reuse != REUSE_NEVER && b->proxy_protocol)
		config_warning(r, reuse,
			"has no effect with proxy_protocol, which opens a connection for each "
			"request");
	warn_checks(r, s, b, use);
}

/* `s` is a route, a listener or a named middleware. */
static void advise_middleware(struct config_reader *r, const config_setting_t *s)
{
	advise_headers(r, s);
	advise_placeholders(r, s);
	advise_access_lists(r, s);
}

static void advise_route(struct config_reader *r, const config_setting_t *s,
	const struct config_listener *l, const struct config_route *route)
{
	advise_redirect(r, s, l, route);
	advise_plain_http(r, s, l, route);
	if (l->tls)
		config_advise_names(r, s, l->tls, route);
	config_advise_site_tls(r, s, route);
}

void config_advise(
	struct config_reader *r, const config_setting_t *root, struct config_use *const *uses)
{
	const config_setting_t *cluster = config_setting_get_member(root, "cluster");
	const struct config *c = r->config;
	char advice[CONFIG_ADVICE_SIZE];

	if (config_forgotten_cluster(c, advice))
		config_warning_unlisted(r, root, "%s", advice);
	advise_wide_networks(r, root);
	/* A file without cluster.bind suits every node, including the one that it names as a peer. */
	if (cluster && config_setting_get_member(cluster, "bind")) {
		warn_foreign_bind(r, cluster);
		warn_own_peers(r, cluster);
	}
	for (size_t i = 0; i < c->n_listeners; i++) {
		const struct config_listener *l = &c->listeners[i];
		const config_setting_t *s = element(root, "listeners", i);

		warn_nonlocal(r, s, l);
		warn_allow(r, s, l);
		warn_quic_source(r, s, l);
		if (l->tls) {
			warn_plain_port(r, s, l);
			warn_certificates(r, s, l->tls->certs);
		}
		advise_middleware(r, s);
		for (size_t k = 0; k < l->n_routes; k++)
			advise_middleware(r, element(s, "routes", k));
		for (size_t k = 0; k < l->n_routes && l->mode == MODE_HTTP; k++)
			advise_route(r, element(s, "routes", k), l, &l->routes[k]);
		for (size_t k = 0; k < l->n_hosts && !warn_cookies(r, s, l, &l->hosts[k]); k++)
			;
	}
	for (unsigned i = 0; tree_element(config_member(root, "middleware"), i); i++)
		advise_middleware(r, element(root, "middleware", i));
	for (size_t i = 0; i < c->n_backends; i++)
		advise_backend(r, element(root, "backends", i), &c->backends[i], uses[i]);
}
