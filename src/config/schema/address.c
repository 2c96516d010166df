#include "config/schema/address.h"

#include "config/routing/addr_set.h"
#include "config/schema/dns.h"
#include "config/schema/transport.h"
#include "url/url.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define BIND_EXPECTED                                                                              \
	"an address and a port such as \"*:443\", \"10.10.10.100:443\" or \"[2001:db8::1]:443\""
#define SERVER_EXPECTED                                                                            \
	"an address and a port such as \"10.10.10.103:443\" or \"[2001:db8::1]:443\""
#define IP_EXPECTED "an address such as \"10.10.10.1\" or \"2001:db8::1\""
#define IP_IN_NETWORK_EXPECTED                                                                     \
	"an address with a prefix length such as \"10.10.10.100/24\" or \"2001:db8::100/64\""
#define PREFIX_EXPECTED "a network or an address such as \"100.64.0.0/10\" or \"10.10.10.10\""

static bool is_multicast(const struct addr *a)
{
	return a->family == AF_INET ? (a->ip[0] & 0xf0) == 0xe0 : a->ip[0] == 0xff;
}

/* 240.0.0.0/4, which includes the broadcast address. */
static bool is_reserved(const struct addr *a)
{
	return a->family == AF_INET && a->ip[0] >= 0xf0;
}

/* 0.0.0.0/8 or ::. */
static bool is_unspecified(const struct addr *a)
{
	return addr_is_any(a) || (a->family == AF_INET && a->ip[0] == 0);
}

/* Returns why the address can be neither bound nor connected to, or NULL. */
static const char *unusable(const struct addr *a)
{
	if (is_multicast(a))
		return "a multicast address";
	if (is_reserved(a))
		return "a reserved address";
	if (addr_is_link_local(a) && a->scope == 0)
		return "a link-local address needs its interface, as in \"[fe80::1%eth0]:443\"";
	return NULL;
}

static const char wildcard_reason[] = "a wildcard address is not allowed here";

/* Explains why addr_parse() rejected the string. */
static const char *why_no_address(const char *text)
{
	const char *colon = strrchr(text, ':');
	size_t digits = colon ? strspn(colon + 1, "0123456789") : 0;

	if (strncasecmp(text, "unix:", 5) == 0 || text[0] == '/')
		return "a UNIX socket is not allowed here";
	if (strpbrk(text, ", "))
		return "an address cannot contain spaces or commas";
	if (strstr(text, "://"))
		return "this URL scheme is not allowed here";
	if (text[0] == '_')
		return "an SRV name has the form _service._tcp.domain, without a port";
	if (!colon || (text[0] == '[' && text[strlen(text) - 1] == ']'))
		return "the port is missing";
	if (text[0] != '[' && memchr(text, ':', (size_t)(colon - text)))
		return "an IPv6 address needs brackets";
	if (colon[1] == '\0' || colon[1 + digits] != '\0')
		return "the port is not a number";
	if (digits > 5 || strspn(colon + 1, "0") == digits ||
		(digits == 5 && strcmp(colon + 1, "65535") > 0))
		return "the port must be from 1 to 65535";
	if (colon == text + 1 && text[0] == '*')
		return wildcard_reason;
	if (strchr(text, '%'))
		return "invalid IP address or unknown interface";
	if (text[0] != '[' && strspn(text, "0123456789.") != (size_t)(colon - text))
		return "the host name is invalid, or only an IP address is allowed here";
	return "invalid IP address";
}

/* Parses `text`, the normalised value of `s`. `any` allows wildcard addresses. */
static bool parse_address(struct config_reader *r, const config_setting_t *s, const char *text,
	bool any, const char *expected, struct addr *ret)
{
	const char *why;
	struct addr a;

	if (!text) {
		config_error_found(r, s, expected);
		return false;
	}
	why = addr_parse(text, any, &a) ? unusable(&a) : why_no_address(text);
	if (!why && !any && is_unspecified(&a))
		why = wildcard_reason;
	if (!why && any && is_unspecified(&a) && !addr_is_any(&a))
		why = "a reserved address";
	if (why)
		config_error_why(r, s, why, expected);
	else
		*ret = a;
	return !why;
}

static bool has_prefix(const char *text, const char *prefix)
{
	return text && strncasecmp(text, prefix, strlen(prefix)) == 0;
}

/* Replaces "localhost", the one name that needs no lookup. */
static const char *expand_localhost(struct config_reader *r, const char *text)
{
	return has_prefix(text, "localhost:")
		       ? arena_printf(r->scratch, "127.0.0.1%s", strchr(text, ':'))
		       : text;
}

/* Turns 443, "443", ":443" and HAProxy's ":::443" into "*:443". */
static const char *bind_text(struct config_reader *r, const config_setting_t *s)
{
	const char *text = config_scalar_text(r, s), *port;

	if (!text)
		return NULL;
	port = text + (has_prefix(text, ":::") ? 3 : text[0] == ':');
	if (port[0] && port[0] != '-' && !port[strspn(port, "0123456789-")])
		return arena_printf(r->scratch, "*:%s", port);
	return expand_localhost(r, text);
}

void config_read_bind_addr(struct config_reader *r, const config_setting_t *s, void *to)
{
	parse_address(r, s, bind_text(r, s), true, BIND_EXPECTED, to);
}

/* Reads `last`, the text after the dash of a port range. */
static void read_range(struct config_reader *r, const config_setting_t *s, const char *last,
	struct config_bind *bind)
{
	unsigned long port = last[strspn(last, "0123456789")] ? 0 : strtoul(last, NULL, 10);

	if (port < bind->addr.port || port > UINT16_MAX)
		config_error_found(r, s, "an ascending range of ports up to 65535");
	else
		bind->extra_ports = (uint16_t)(port - bind->addr.port);
}

void config_read_bind(struct config_reader *r, const config_setting_t *s, void *to)
{
	const char *text = bind_text(r, s);
	const char *colon = text ? strrchr(text, ':') : NULL;
	const char *dash = colon ? strchr(colon, '-') : NULL;
	const char *first =
		dash ? arena_printf(r->scratch, "%.*s", (int)(dash - text), text) : text;
	struct config_bind *bind = to;

	if (!parse_address(r, s, first, true, BIND_EXPECTED, &bind->addr))
		return;
	bind->text = arena_strdup(r->arena, text);
	if (dash)
		read_range(r, s, dash + 1, bind);
}

void config_read_url_addr(struct config_reader *r, const config_setting_t *s, const char *text,
	const char *scheme, unsigned default_port, struct addr *to, struct config_hostname *name)
{
	struct url_parts u = url_split(text);

	if (text && strchr(text, '@')) {
		config_error_as(r, CONFIG_ERROR, s, config_example(r, s, NULL),
			"an address cannot contain a user name or password");
		return;
	}
	if (text && has_prefix(text, scheme)) {
		if (u.rest[0] && !text_eq(u.rest, "/")) {
			config_error_why(r, s, "the URL cannot have a path", SERVER_EXPECTED);
			return;
		}
		text = arena_printf(r->scratch, "%.*s", (int)u.authority.n, u.after_scheme);
		if (u.host.n == u.authority.n)
			text = arena_printf(r->scratch, "%s:%u", text, default_port);
	}
	if (!config_parse_hostname(r, text, to, name))
		parse_address(r, s, text, false, SERVER_EXPECTED, to);
}

void config_read_server_addr(struct config_reader *r, const config_setting_t *s, void *to)
{
	const char *text = config_setting_get_string(s);
	struct config_server *server = to;

	if (config_read_unix_addr(r, s, &server->addr))
		return;
	if (config_starts_with(s, "https://"))
		config_read_url_addr(r, s, text, "https://", 443, &server->addr, &server->host);
	else if (config_starts_with(s, "h2c://"))
		config_read_url_addr(r, s, text, "h2c://", 80, &server->addr, &server->host);
	else
		config_read_url_addr(r, s, text, "http://", 80, &server->addr, &server->host);
}

const char *config_node_text(struct config_reader *r, const config_setting_t *s)
{
	const char *text = config_setting_get_string(s);
	struct addr a;

	if (!text || !text[0] || config_is_srv(text))
		return text;
	if (!strchr(text, ':') || text[strlen(text) - 1] == ']')
		return arena_printf(r->scratch, "%s:%d", text, CONFIG_CLUSTER_PORT);
	return addr_parse_ip(text, &a)
		       ? arena_printf(r->scratch, "[%s]:%d", text, CONFIG_CLUSTER_PORT)
		       : text;
}

void config_read_peer_addr(struct config_reader *r, const config_setting_t *s, void *to)
{
	parse_address(r, s, config_node_text(r, s), false, "a node's address", to);
}

void config_read_node_addr(struct config_reader *r, const config_setting_t *s, void *to)
{
	parse_address(r, s, config_node_text(r, s), false, CONFIG_NODE_EXPECTED, to);
}

bool config_same_ip(const struct addr *a, const struct addr *b)
{
	return a->family != AF_UNSPEC && addr_ip_eq(a, b);
}

/* Explains why addr_parse_prefix() rejected the string. */
static const char *why_no_prefix(const char *text)
{
	char host[ADDR_TEXT_MAX];
	size_t n = strcspn(text, "/");
	struct addr a;
	size_t digits;

	if (n >= sizeof(host))
		return "invalid IP address";
	memcpy(host, text, n);
	host[n] = '\0';
	if (!addr_parse_ip(host, &a))
		return "invalid IP address";
	digits = strspn(text + n + 1, "0123456789");
	if (digits == 0 || digits > 3 || text[n + 1 + digits] != '\0')
		return "the prefix length is not a number";
	return "the prefix length is too large, or host bits are set";
}

void config_read_prefix(struct config_reader *r, const config_setting_t *s, void *to)
{
	const char *text = config_read_text(r, s, 128, PREFIX_EXPECTED);
	struct addr_prefix p;

	if (!text)
		return;
	if (addr_parse_prefix(text, &p))
		memcpy(to, &p, sizeof(p));
	else
		config_error_why(r, s, why_no_prefix(text), PREFIX_EXPECTED);
}

const void *config_index_networks(struct arena *a, const void *networks, size_t n)
{
	return addr_set_new(a, networks, n);
}

static bool is_cluster_word(const config_setting_t *s)
{
	return text_eq(config_setting_get_string(s), "cluster");
}

static void read_proxy(struct config_reader *r, const config_setting_t *s, void *to)
{
	if (!is_cluster_word(s))
		config_read_prefix(r, s, to);
	else if (!config_lookup(s->config, "cluster"))
		config_error_why(r, s, "no cluster is configured", PREFIX_EXPECTED);
}

void config_read_accept_proxy(struct config_reader *r, const config_setting_t *s, void *to)
{
	static const struct config_key key = {.name = "accept_proxy",
		.type = CONFIG_LIST,
		.read = read_proxy,
		.max = CONFIG_PREFIXES_MAX,
		CONFIG_ELEMENTS(config_listener, accept_proxy, n_accept_proxy)};
	struct config_listener *l = to;
	struct addr_prefix *networks;
	size_t n = 0;

	config_read_key(r, s, &key, l);
	networks = arena_array(r->arena, l->n_accept_proxy, sizeof(*networks));
	for (size_t i = 0; i < l->n_accept_proxy; i++) {
		if (is_cluster_word(config_element(s, i)))
			l->accept_cluster = true;
		else
			networks[n++] = l->accept_proxy[i];
	}
	l->accept_proxy = networks;
	l->n_accept_proxy = n;
}

/* Parses a unicast address without a port. Returns NULL, or the reason for rejecting it. */
static const char *why_no_host(const char *text, struct addr *ret)
{
	if (!addr_parse_ip(text, ret))
		return "invalid IP address";
	if (is_unspecified(ret))
		return "not a unicast address";
	if (is_multicast(ret))
		return "a multicast address";
	return is_reserved(ret) ? "a reserved address" : NULL;
}

void config_read_ip(struct config_reader *r, const config_setting_t *s, void *to)
{
	const char *text = config_read_text(r, s, 128, IP_EXPECTED), *why;
	struct addr a;

	if (!text)
		return;
	why = why_no_host(text, &a);
	if (why)
		config_error_why(r, s, why, IP_EXPECTED);
	else
		memcpy(to, &a, sizeof(a));
}

static const char *why_no_ip_in_network(const char *text, struct addr_prefix *ret)
{
	char host[ADDR_TEXT_MAX];
	const char *slash = strchr(text, '/'), *why;
	unsigned long bits;

	if (!slash)
		return "the prefix length is missing";
	if ((size_t)(slash - text) >= sizeof(host))
		return "invalid IP address";
	snprintf(host, sizeof(host), "%.*s", (int)(slash - text), text);
	why = why_no_host(host, &ret->addr);
	if (why)
		return why;
	if (strspn(slash + 1, "0123456789") != strlen(slash + 1) || strlen(slash + 1) > 3 ||
		!slash[1])
		return "the prefix length is not a number";
	bits = strtoul(slash + 1, NULL, 10);
	if (bits < 1 || bits > (ret->addr.family == AF_INET ? 32 : 128))
		return ret->addr.family == AF_INET ? "the prefix length must be from 1 to 32"
						   : "the prefix length must be from 1 to 128";
	ret->bits = (uint8_t)bits;
	return NULL;
}

void config_read_ip_in_network(struct config_reader *r, const config_setting_t *s, void *to)
{
	const char *text = config_read_text(r, s, 128, IP_IN_NETWORK_EXPECTED), *why;
	struct addr_prefix p = {0};

	if (!text)
		return;
	why = why_no_ip_in_network(text, &p);
	if (why)
		config_error_why(r, s, why, IP_IN_NETWORK_EXPECTED);
	else
		memcpy(to, &p, sizeof(p));
}
