/* Decides which certificates to order. */
#include "config/acme.h"

#include "base/hostname.h"
#include "config/config.h"
#include "config/reader/keys.h"
#include "config/schema/acme.h"
#include "config/schema/acme_ciphers.h"
#include "config/schema/certificates.h"
#include "keydoc/keydoc.h"
#include "net/addr.h"
#include "rollout/warning_text.h"
#include "tls/certs.h"

#include <openssl/x509v3.h>
#include <string.h>

enum { SMALL_PROFILE_NAMES_MAX = 25 }; /* https://letsencrypt.org/docs/profiles/ */

struct plan {
	struct config_reader *r;
	const struct config_acme *acme;
	struct config_acme_request *requests;
	size_t n;
	bool is_full;
	struct config_index names; /* every requested name, by listener */
	/* The listener being planned. */
	size_t index;
	const struct config_listener *listener;
	const config_setting_t *setting;
	struct config_cert_names addresses;
};

/* --- the issuer of a name --- */

static bool is_address(const char *name)
{
	return hostname_is_address(span_str(name));
}

static bool is_private_address(const char *name)
{
	struct addr a;

	return addr_parse_ip(name, &a) && addr_is_private(&a);
}

bool config_acme_is_private(const char *name)
{
	static const char *const domains[] = {".local", ".localdomain", ".localhost", ".lan",
		".home", ".home.arpa", ".internal", ".intranet", ".corp", ".private", ".test"};
	size_t n = strlen(name);

	for (size_t i = 0; i < sizeof(domains) / sizeof(domains[0]); i++)
		if (n > strlen(domains[i]) && text_eq(name + n - strlen(domains[i]), domains[i]))
			return true;
	return !strchr(name, '.') || is_private_address(name);
}

static bool is_public_ca(const char *directory)
{
	static const char *const domains[] = {".letsencrypt.org/", ".zerossl.com/", ".pki.goog/",
		".ssl.com/", ".buypass.com/", ".actalis.com/"};

	for (size_t i = 0; i < sizeof(domains) / sizeof(domains[0]); i++)
		if (strstr(directory, domains[i]))
			return true;
	return false;
}

/* Any other ACME server may be a private CA whose root the clients trust. It keeps all the names
 * that can be ordered, which excludes addresses and names without a dot. */
bool config_acme_is_internal(const struct config_acme *acme, const char *name)
{
	const char *directory = acme->directory;

	if (text_eq(directory, CONFIG_ACME_INTERNAL))
		return true;
	return config_acme_is_private(name) &&
	       (is_public_ca(directory) || is_address(name) || !strchr(name, '.'));
}

const char *config_acme_why_not(const struct config_acme *acme, const char *name)
{
	const char *host = name[0] == '*' && name[1] == '.' ? name + 2 : name;
	bool internal = config_acme_is_internal(acme, name);
	struct addr ip;

	if (name[0] == '*' && !internal && acme->challenge != ACME_DNS_01)
		return "a wildcard needs acme.challenge = \"dns-01\"";
	if (is_address(host) && !internal)
		return "certificates for public IP addresses are not supported";
	if (host != name && !strchr(host, '.'))
		return "clients reject a wildcard directly below a top-level domain";
	if ((is_address(host) && !addr_parse_ip(name, &ip)) ||
		strpbrk(host, internal ? "*:" : "*:_") || host[0] == '-' || strstr(host, ".-") ||
		strstr(host, "-."))
		return "a certificate cannot have this name";
	return NULL;
}

/* --- the plan --- */

static const config_setting_t *listener_key(const struct plan *p)
{
	return config_member(config_member(p->setting, "tls"), "acme");
}

/* Returns NULL for a discovered route. */
static const config_setting_t *route_setting(const struct plan *p, size_t i)
{
	const config_setting_t *routes = config_member(p->setting, "routes");

	return routes && i < p->listener->n_routes - p->listener->n_discovered
		       ? config_element(routes, i)
		       : NULL;
}

static bool is_requested(const struct plan *p, const char *name)
{
	return config_index_find(&p->names, p->index, span_str(name)) != CONFIG_INDEX_NONE;
}

/* A client that connects to an address gets the default certificate. If that is a file with one of
 * the listener's addresses, an internal certificate would hide it. */
static bool has_file_for_address(const struct config_listener *l)
{
	const struct cert *cert =
		certs_count(l->tls->certs) > 0 ? certs_at(l->tls->certs, 0) : NULL;

	for (size_t i = 0; cert && i < l->n_routes; i++)
		for (size_t k = 0; k < l->routes[i].n_names; k++)
			if (is_address(l->routes[i].names[k]) && cert_open(cert) &&
				X509_check_ip_asc(cert->leaf, l->routes[i].names[k], 0) == 1)
				return true;
	return false;
}

static bool is_covered(const struct plan *p, const char *name)
{
	const char *dot = strchr(name, '.');

	if (config_has_own_certificate(p->listener->tls, name))
		return true;
	if (is_address(name))
		return is_requested(p, name) || has_file_for_address(p->listener);
	return certs_cover(p->listener->tls->certs, span_str(name)) || is_requested(p, name) ||
	       (dot && is_requested(p, arena_printf(p->r->scratch, "*%s", dot)));
}

/* `at` is NULL for a discovered route, which must not make the load fail. */
static void add(struct plan *p, const config_setting_t *at, struct config_cert_names names)
{
	if (p->n == CONFIG_ACME_CERTIFICATES_MAX) {
		if (!p->is_full)
			(at ? config_error : config_warning)(p->r, at ? at : listener_key(p),
				"no certificate is ordered for \"%s\" and later names: the limit "
				"is "
				"%d certificates; list several names in one, or use wildcards",
				names.names[0], CONFIG_ACME_CERTIFICATES_MAX);
		p->is_full = true;
		return;
	}
	p->requests[p->n++] = (struct config_acme_request){
		names, p->index, config_acme_is_internal(p->acme, names.names[0])};
	for (size_t i = 0; i < names.n; i++)
		config_index_add(&p->names, p->index, span_str(names.names[i]), 0);
}

static void add_address(struct plan *p, const config_setting_t *at, const char *address)
{
	if (is_requested(p, address))
		return;
	if (p->addresses.n == CONFIG_ACME_NAMES_MAX) {
		config_warning(p->r, at ? at : listener_key(p),
			"no certificate is issued for \"%s\": the limit is %d addresses per "
			"listener",
			address, CONFIG_ACME_NAMES_MAX);
		return;
	}
	if (!p->addresses.names)
		p->addresses.names = arena_array(
			p->r->arena, CONFIG_ACME_NAMES_MAX, sizeof(*p->addresses.names));
	p->addresses.names[p->addresses.n++] = address;
	config_index_add(&p->names, p->index, span_str(address), 0);
}

/* An order leaves out the names that a wildcard of the same list covers. */
static size_t count_ordered(struct config_cert_names list)
{
	size_t n = 0;

	for (size_t i = 0; i < list.n; i++) {
		const char *parent = list.names[i][0] == '*' ? NULL : strchr(list.names[i], '.');
		bool is_left_out = false;

		for (size_t k = 0; parent && k < list.n; k++)
			is_left_out |=
				list.names[k][0] == '*' && text_eq(list.names[k] + 1, parent);
		n += !is_left_out;
	}
	return n;
}

static void warn_profile_limit(
	const struct plan *p, const config_setting_t *at, struct config_cert_names list)
{
	const char *profile = p->acme->profile;

	if (strstr(p->acme->directory, ".letsencrypt.org/") &&
		(text_eq(profile, "tlsserver") || text_eq(profile, "shortlived")) &&
		count_ordered(list) > SMALL_PROFILE_NAMES_MAX)
		config_warning(p->r, at ? at : listener_key(p),
			"the certificate for \"%s\" has %zu names, but Let's Encrypt allows %d "
			"with the profile \"%s\"; split the list, or set "
			"acme.profile = \"classic\"",
			list.names[0], count_ordered(list), SMALL_PROFILE_NAMES_MAX, profile);
}

/* Adds the names of a list that belong to one of the two issuers. */
static void add_part(
	struct plan *p, const config_setting_t *at, struct config_cert_names list, bool internal)
{
	const char **usable = arena_array(p->r->arena, list.n, sizeof(*usable));
	bool is_new = false;
	size_t n = 0;

	for (size_t i = 0; i < list.n; i++) {
		const char *name = list.names[i], *why = config_acme_why_not(p->acme, name);

		if (config_acme_is_internal(p->acme, name) != internal)
			continue;
		if (why) {
			(at ? config_error : config_warning)(p->r, at ? at : listener_key(p),
				"cannot order \"%s\": %s", name, why);
		} else if (is_address(name)) {
			add_address(p, at, name);
		} else {
			usable[n++] = name;
			is_new |= !is_requested(p, name);
		}
	}
	if (is_new && !internal)
		warn_profile_limit(p, at, (struct config_cert_names){usable, n});
	if (is_new)
		add(p, at, (struct config_cert_names){usable, n});
}

static void add_lists(struct plan *p, const config_setting_t *at, const struct config_acme_use *use)
{
	for (size_t i = 0; i < use->n_lists; i++) {
		add_part(p, at, use->lists[i], false);
		add_part(p, at, use->lists[i], true);
	}
}

/* The names of absent containers are left to the daemon, which knows whether they have a certificate. */
static void add_hosts(struct plan *p, size_t index, bool wildcards)
{
	const struct config_route *route = &p->listener->routes[index];
	const config_setting_t *at = route_setting(p, index);
	enum config_acme_mode mode =
		route->acme.mode != ACME_UNSET ? route->acme.mode : p->listener->tls->acme.mode;

	for (size_t i = 0; mode == ACME_HOSTS && i < route->n_names; i++) {
		const char *name = route->names[i];

		if ((name[0] == '*') != wildcards || config_acme_why_not(p->acme, name) ||
			is_covered(p, name))
			continue;
		if (is_address(name))
			add_address(p, at, name);
		else if (!config_route_lacks_container(route))
			add(p, at, (struct config_cert_names){&route->names[i], 1});
	}
}

static void warn_uncovered(struct plan *p, size_t index)
{
	const struct config_route *route = &p->listener->routes[index];
	const config_setting_t *at = route_setting(p, index);

	for (size_t i = 0; i < route->n_names && route->acme.mode != ACME_OFF; i++) {
		const char *name = route->names[i], *why = config_acme_why_not(p->acme, name);

		if (!config_route_lacks_container(route) && !is_address(name) &&
			!is_covered(p, name))
			config_warning_unlisted(p->r, at ? at : listener_key(p),
				WARNING_OF_CERTIFICATE " \"%s\", so clients will "
						       "see a name mismatch; %s",
				name,
				why ? why
				    : "add the name to tls.acme, unless a stored or imported "
				      "certificate has it");
	}
}

/* Lists and wildcards come first, because they may cover the other hosts. */
static void plan_listener(struct plan *p)
{
	const struct config_listener *l = p->listener;
	size_t first = p->n;

	p->addresses = (struct config_cert_names){0};
	add_lists(p, listener_key(p), &l->tls->acme);
	for (size_t i = 0; i < l->n_routes; i++)
		if (!config_route_lacks_container(&l->routes[i]))
			add_lists(
				p, config_member(route_setting(p, i), "acme"), &l->routes[i].acme);
	for (size_t i = 0; i < l->n_routes; i++)
		add_hosts(p, i, true);
	for (size_t i = 0; i < l->n_routes; i++)
		add_hosts(p, i, false);
	if (p->addresses.n > 0)
		add(p, NULL, p->addresses);
	for (size_t i = 0; i < l->n_routes && !p->is_full; i++)
		warn_uncovered(p, i);
	config_check_acme_ciphers(p->r, p->setting, l->tls, p->requests + first, p->n - first);
}

static void warn_unused_routes(const struct plan *p)
{
	for (size_t i = 0; i < p->listener->n_routes; i++) {
		const config_setting_t *at = config_member(route_setting(p, i), "acme");

		if (at && config_acme_is_on(&p->listener->routes[i].acme))
			config_warning(p->r, at, "has no effect without tls.acme on the listener");
	}
}

static bool has_own_certificates(const struct config_tls *tls)
{
	for (size_t i = 0; i < tls->n_certificates; i++)
		if (config_tls_hosts(tls, i).n > 0)
			return true;
	return false;
}

void config_acme_plan(struct config_reader *r, const config_setting_t *root)
{
	struct config *c = r->config;
	struct plan p = {.r = r, .acme = &c->acme, .names.arena = r->scratch};
	const config_setting_t *first = NULL;
	bool has_own = false; /* some host has its own files */

	if (c->acme.directory)
		p.requests =
			arena_array(r->arena, CONFIG_ACME_CERTIFICATES_MAX, sizeof(*p.requests));
	for (; p.index < c->n_listeners; p.index++) {
		p.listener = &c->listeners[p.index];
		p.setting = config_element(config_member(root, "listeners"), p.index);
		if (!p.listener->tls || !config_acme_is_on(&p.listener->tls->acme)) {
			warn_unused_routes(&p);
		} else if (!c->acme.directory) {
			config_error_as(r, CONFIG_UNDEFINED, listener_key(&p),
				keydoc_find("acme")->example,
				"needs the top-level group \"acme\" to get certificates (without a "
				"public name, acme = { directory = \"internal\"; };)");
		} else {
			first = first ? first : listener_key(&p);
			has_own |= has_own_certificates(p.listener->tls);
			plan_listener(&p);
		}
	}
	c->acme.requests = p.requests;
	c->acme.n_requests = p.n;
	if (first && p.n == 0 && !has_own && !c->discovery.socket)
		config_warning(r, first,
			"orders nothing: no route has a host that needs a certificate; list the "
			"names, as in acme = [\"example.org\"]");
	if (first && c->acme.challenge == ACME_HTTP_01 && !config_has_listener(c, MODE_HTTP) &&
		!text_eq(c->acme.directory, CONFIG_ACME_INTERNAL))
		config_error(r, first,
			"the challenge \"http-01\" needs a listener with mode = \"http\"; add one, "
			"or set challenge = \"tls-alpn-01\"; in acme");
	if (c->acme.directory && !first && !config_acme_lends_token(config_member(root, "acme")))
		config_warning(
			r, config_member(root, "acme"), "is unused: no listener sets tls.acme");
}
