#include "config/schema/dns.h"

#include "config/schema/address.h"
#include "config/value.h"
#include "idna/idna.h"

#include <stdlib.h>
#include <string.h>

enum { DNS_PORT = 53 };

static const char digits[] = "0123456789";

/* Converts to lower-case ASCII without a final dot. A numeric last label indicates a mistyped IP
 * address. */
static bool normalize(struct span text, char ret[HOSTNAME_SIZE])
{
	char ascii[IDNA_SIZE];
	const char *why, *last;

	if (idna_to_ascii(text, ascii, &why) != IDNA_OK || strpbrk(ascii, ":[*") ||
		hostname_normalize(span_str(ascii), ret) < 0)
		return false;
	last = strrchr(ret, '.');
	last = last ? last + 1 : ret;
	return last[strspn(last, digits)] != '\0';
}

/* Returns 0 for an invalid port. */
static uint16_t parse_port(const char *text)
{
	unsigned long port = strtoul(text, NULL, 10);

	return text[strspn(text, digits)] || port > UINT16_MAX ? 0 : (uint16_t)port;
}

/* Returns the domain of "_service._protocol.domain", or NULL. */
static const char *srv_domain(const char *name)
{
	const char *dot = strchr(name, '.');

	dot = dot && dot[1] == '_' ? strchr(dot + 1, '.') : NULL;
	return dot ? dot + 1 : NULL;
}

bool config_parse_hostname(
	struct config_reader *r, const char *text, struct addr *addr, struct config_hostname *host)
{
	size_t n = text ? strcspn(text, ":") : 0;
	char normal[HOSTNAME_SIZE];
	const char *name;
	uint16_t port;

	if (n == 0 || !normalize(span_of(text, n), normal))
		return false;
	port = text[n] ? parse_port(text + n + 1) : 0;
	name = config_is_srv(normal) ? srv_domain(normal) : normal;
	if (!name || (config_is_srv(normal) ? text[n] != '\0' : port == 0))
		return false;
	*host = (struct config_hostname){.name = arena_strdup(r->arena, name)};
	if (strcmp(normal, "localhost") == 0) {
		*addr = (struct addr){.ip = {127, 0, 0, 1}, .family = AF_INET, .port = port};
		return true;
	}
	*addr = (struct addr){.port = port};
	/* A final dot turns the search domains off. */
	host->lookup = arena_printf(r->arena, "%s%s", normal, text[n - 1] == '.' ? "." : "");
	return true;
}

void config_read_peer(struct config_reader *r, const config_setting_t *s, void *to)
{
	struct config_hostname host;

	if (!config_parse_hostname(r, config_node_text(r, s), to, &host))
		config_read_peer_addr(r, s, to);
}

const struct config_hostname *config_peer_hosts(
	struct config_reader *r, const config_setting_t *peers, size_t n)
{
	struct config_hostname *hosts = arena_alloc(r->arena, (n + 1) * sizeof(*hosts));
	struct addr unused;

	for (size_t i = 0; i < n; i++) {
		hosts[i] = (struct config_hostname){0};
		config_parse_hostname(
			r, config_node_text(r, config_element(peers, i)), &unused, &hosts[i]);
	}
	return hosts;
}

static void read_nameserver(struct config_reader *r, const config_setting_t *s, void *to)
{
	const char *text = config_setting_get_string(s);
	struct addr *a = to;

	if (text && addr_parse_ip(text, a))
		a->port = DNS_PORT;
	else if (!text || !addr_parse(text, false, a))
		config_error_found(
			r, s, "an IP address such as \"10.10.10.1\" or \"127.0.0.1:8600\"");
	if (a->scope != 0)
		config_error(r, s, "a link-local nameserver is not supported");
}

static void read_search(struct config_reader *r, const config_setting_t *s, void *to)
{
	const char *text = config_setting_get_string(s);
	char normal[HOSTNAME_SIZE];

	if (text && normalize(span_str(text), normal))
		*(const char **)to = arena_strdup(r->arena, normal);
	else
		config_error_found(r, s, "a domain");
}

static const struct config_word family_words[] = {
	{"any", DNS_FAMILY_ANY},
	{"ipv4", DNS_FAMILY_IPV4},
	{"ipv6", DNS_FAMILY_IPV6},
	{0},
};

static const struct config_key dns_keys[] = {
	{.name = "nameservers",
		.type = CONFIG_LIST,
		.read = read_nameserver,
		.min = 1,
		.max = CONFIG_NAMESERVERS_MAX,
		.expected = "a list of IP addresses",
		CONFIG_ELEMENTS(config_dns, nameservers, n_nameservers)},
	{.name = "search",
		.type = CONFIG_LIST,
		.read = read_search,
		.min = 1,
		.max = CONFIG_SEARCH_MAX,
		.expected = "a list of domains",
		CONFIG_ELEMENTS(config_dns, search, n_search)},
	CONFIG_KEY_CHOICE("family", config_dns, family, family_words),
	CONFIG_KEY_DURATION("timeout", config_dns, timeout_ms, 250, 5000),
	CONFIG_KEY_DURATION(
		"min_ttl", config_dns, min_ttl_ms, 100, CONFIG_DAY_MS, .hides_default = true),
	CONFIG_KEY_DURATION(
		"max_ttl", config_dns, max_ttl_ms, 100, CONFIG_DAY_MS, .hides_default = true),
	{0},
};

void config_read_dns(struct config_reader *r, const config_setting_t *s, void *to)
{
	const config_setting_t *min = config_setting_get_member(s, "min_ttl");
	struct config_dns *dns = to;

	config_read_group(r, s, dns_keys, dns);
	if (dns->min_ttl_ms <= dns->max_ttl_ms)
		return;
	if (!min)
		dns->min_ttl_ms = dns->max_ttl_ms;
	else if (!config_setting_get_member(s, "max_ttl"))
		dns->max_ttl_ms = dns->min_ttl_ms;
	else
		config_error(r, min, "must not be greater than max_ttl");
}
