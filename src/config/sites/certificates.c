#include "config/sites/certificates.h"

#include "config/reader/tree.h"
#include "config/schema/certificates.h"
#include "config/schema/transport.h"
#include "config/sites/sites.h"
#include "tls/certs.h"
#include "tls/client.h"

static size_t count_values(const config_setting_t *s)
{
	return !s ? 0 : config_setting_is_list(s) ? (size_t)config_setting_length(s) : 1;
}

/* Keeps the line, because a relative path starts at the file that has it. */
static void copy_string(
	struct config_reader *r, const config_setting_t *s, config_setting_t *to, const char *key)
{
	config_setting_t *copy = config_add(to, key, CONFIG_TYPE_STRING);

	config_setting_set_string(copy, config_setting_get_string(s));
	copy->line = config_place_of(r, s).order;
	config_note(r, copy)->origin = s;
}

/* The route reports a value that is no string. */
static void copy_hosts(
	struct config_reader *r, const config_setting_t *hosts, config_setting_t *entry)
{
	config_setting_t *list = config_add(entry, "host", CONFIG_TYPE_LIST);

	list->line = hosts->line;
	for (size_t i = 0; i < count_values(hosts); i++)
		if (config_setting_get_string(config_element(hosts, i)))
			copy_string(r, config_element(hosts, i), list, NULL);
}

static void add_entry(struct config_reader *r, const config_setting_t *s,
	const config_setting_t *hosts, config_setting_t *tls)
{
	config_setting_t *entry;

	if (config_setting_is_group(s) ? config_member(s, "host") != NULL
				       : !config_setting_get_string(s))
		return config_error_found(r, s, CONFIG_CERTIFICATE_EXPECTED);
	entry = tree_append(r, tls, "certificates", s);
	entry->line = config_place_of(r, s).order;
	if (config_setting_get_string(s))
		copy_string(r, s, entry, "certificate");
	while (config_setting_length(s) > 0)
		tree_move(r, config_setting_get_elem(s, 0), entry);
	if (hosts)
		copy_hosts(r, hosts, entry);
}

void config_expand_site_certificates(struct config_reader *r, const config_setting_t *site,
	const config_setting_t *route, config_setting_t *tls)
{
	const config_setting_t *list = config_member(site, "certificates");
	const config_setting_t *acme = config_member(route, "acme");
	config_setting_t *others = config_member(tls, "certificates");

	if (!list)
		return;
	if (acme && config_boolean(acme) != 0)
		config_error(r, acme, "conflicts with certificates; keep one");
	if (count_values(list) == 0)
		config_error_found(r, list, CONFIG_CERTIFICATES_EXPECTED);
	if (others && !config_setting_is_list(others))
		tree_enclose(r, others, NULL);
	for (size_t i = 0; i < count_values(list); i++)
		add_entry(r, config_element(list, i), config_member(route, "host"), tls);
}

/* Tests whether anything but the certificate says that the servers speak TLS. */
static bool expects_tls(const config_setting_t *backend, const struct tls_client *tls)
{
	const config_setting_t *server = tree_element(config_member(backend, "servers"), 0);

	return tls->ca || tls->server_name || tls->follows_host || !tls->verify ||
	       config_starts_with(config_member(server, "address"), "https://");
}

void config_advise_site_tls(
	struct config_reader *r, const config_setting_t *s, const struct config_route *route)
{
	const struct tls_client *tls =
		route->backend >= 0 ? r->config->backends[route->backend].tls : NULL;
	const config_setting_t *backend;

	if (!tls || !tls->certificate || !config_is_site(r, s))
		return;
	backend = config_element(config_lookup(s->config, "backends"), (size_t)route->backend);
	if (config_note(r, backend)->origin != s || expects_tls(backend, tls))
		return;
	for (size_t i = 0; i < route->n_names; i++)
		if (certs_leaf_covers(
			    SSL_CTX_get0_certificate(tls->context), span_str(route->names[i])))
			return config_warning(r, config_member(backend, "tls"),
				"is a client certificate for TLS to the servers, but covers "
				"\"%s\"; to present it to visitors, rename \"tls\" to "
				"\"certificates\"; if the servers need it, give them https:// "
				"addresses",
				route->names[i]);
}
