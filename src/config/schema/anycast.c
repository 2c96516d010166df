/* Reads the `anycast` group. */
#include "config/schema/groups.h"

#include "config/reader/secret.h"
#include "config/schema/address.h"

#include <net/if.h>
#include <string.h>

enum { PASSWORD_MAX = 80 }; /* TCP_MD5SIG_MAXKEYLEN */

#define AS_EXPECTED "an AS number"
#define INTERFACE_EXPECTED "a name for a new interface: letters, digits, '-' and '_'"

bool config_is_anycast(const struct config_anycast *anycast, const struct addr *a)
{
	for (size_t i = 0; i < anycast->n_addresses; i++)
		if (config_same_ip(a, &anycast->addresses[i]))
			return true;
	return false;
}

/* --- values --- */

/* Also accepts the /32 or /128 with which the address appears in a routing table. */
static void read_address(struct config_reader *r, const config_setting_t *s, void *to)
{
	static const char expected[] = "a single routable address";
	const char *text = config_setting_get_string(s);
	bool has_length = text && strchr(text, '/');
	struct addr_prefix p = {0};

	if (has_length)
		config_read_ip_in_network(r, s, &p);
	else
		config_read_ip(r, s, &p.addr);
	if (p.addr.family == AF_UNSPEC)
		return;
	if (has_length && p.bits != (p.addr.family == AF_INET ? 32 : 128))
		config_error_why(r, s, "a network", expected);
	else if (addr_is_loopback(&p.addr) || addr_is_link_local(&p.addr))
		config_error_why(r, s, "a loopback or link-local address", expected);
	else
		memcpy(to, &p.addr, sizeof(p.addr));
}

static void read_router_id(struct config_reader *r, const config_setting_t *s, void *to)
{
	struct addr *id = to;

	config_read_ip(r, s, id);
	if (id->family == AF_INET6)
		config_error_found(r, s, "an IPv4 address");
}

static bool is_interface(const char *name)
{
	static const char allowed[] =
		"abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_";

	/* BIRD reads a leading '-' as a negation. */
	return name[0] && name[0] != '-' && !name[strspn(name, allowed)];
}

/* BIRD 2.0 has no escapes in strings. */
static void read_password_file(struct config_reader *r, const config_setting_t *s, void *to)
{
	const char *password = config_read_secret_file(r, s, PASSWORD_MAX, SECRET_TRIM_BOM);
	struct config_neighbor *n = to;

	if (!password)
		return;
	for (const char *p = password; *p; p++)
		if (*p < ' ' || *p > '~' || *p == '"' || *p == '\\') {
			config_error_why(r, s, "BIRD cannot read this password",
				"printable ASCII without double quotes or backslashes");
			return;
		}
	n->password = password;
	n->password_file = config_resolve_path(r, s, config_setting_get_string(s));
}

/* --- neighbors --- */

static const struct config_key neighbor_keys[] = {
	CONFIG_KEY("address", CONFIG_OWN, config_neighbor, address, .read = read_address,
		.required = true, .expected = "the router's address"),
	CONFIG_KEY("as", CONFIG_NUMBER, config_neighbor, as, .min = 1, .max = UINT32_MAX - 1,
		.required = true, .expected = AS_EXPECTED),
	CONFIG_KEY_OWN("local_address", config_neighbor, local_address, read_address),
	CONFIG_KEY_NUMBER("multihop", config_neighbor, multihop, 1, 255, .can_be_off = true),
	CONFIG_KEY("bfd", CONFIG_FLAG, config_neighbor, bfd),
	{.name = "password_file", .type = CONFIG_OWN, .read = read_password_file},
	{0},
};

static void read_neighbor(struct config_reader *r, const config_setting_t *s, void *to)
{
	const config_setting_t *local = config_setting_get_member(s, "local_address");
	struct config_neighbor *n = to;

	*n = (struct config_neighbor){.bfd = true};
	config_read_group(r, s, neighbor_keys, n);
	if (n->multihop > 0 && n->bfd && !local)
		config_error_missing(r, s, "local_address",
			"this node's address, which BFD needs with multihop; or set bfd = false");
	if (n->local_address.family != AF_UNSPEC && n->address.family != AF_UNSPEC &&
		n->local_address.family != n->address.family)
		config_error_found(r, local, "an address of the same family as the neighbor's");
}

/* --- the keys of `anycast` --- */

const struct config_key config_anycast_keys[] = {
	{.name = "addresses",
		.type = CONFIG_LIST,
		.read = read_address,
		.required = true,
		.min = 1,
		.max = CONFIG_ANYCAST_MAX,
		.expected = "a list of addresses",
		CONFIG_ELEMENTS(config_anycast, addresses, n_addresses)},
	CONFIG_KEY("local_as", CONFIG_NUMBER, config_anycast, local_as, .min = 1,
		.max = UINT32_MAX - 1, .required = true, .expected = AS_EXPECTED),
	{.name = "neighbors",
		.type = CONFIG_LIST,
		.read = read_neighbor,
		.required = true,
		.min = 1,
		.max = CONFIG_NEIGHBORS_MAX,
		.expected = "a list of routers",
		CONFIG_ELEMENTS(config_anycast, neighbors, n_neighbors)},
	CONFIG_KEY_OWN("router_id", config_anycast, router_id, read_router_id),
	CONFIG_KEY_DURATION("bfd_interval", config_anycast, bfd_interval_ms, 10, 10000),
	CONFIG_KEY_DURATION("stop_delay", config_anycast, stop_delay_ms, 0, 600000),
	CONFIG_KEY_TEXT("interface", config_anycast, interface, IF_NAMESIZE - 1, is_interface,
		INTERFACE_EXPECTED, .applied_by = CONFIG_BY_ROOT_UPGRADE),
	{0},
};

static const char *family_word(const struct addr *a)
{
	return a->family == AF_INET ? "IPv4" : "IPv6";
}

/* Returns the other key that already uses the address, or NULL. */
static const char *other_use(const struct config *c, const struct config_anycast *a, size_t i)
{
	const struct addr *address = &a->addresses[i];

	for (size_t j = 0; j < i; j++)
		if (config_same_ip(address, &a->addresses[j]))
			return "it is listed twice";
	for (size_t j = 0; j < c->cluster.n_vips; j++)
		if (config_same_ip(address, &c->cluster.vips[j].addr))
			return "it is in cluster.vips";
	for (size_t j = 0; j < a->n_neighbors; j++)
		if (config_same_ip(address, &a->neighbors[j].address) ||
			config_same_ip(address, &a->neighbors[j].local_address))
			return "a BGP session uses it";
	if (config_same_ip(address, &a->router_id))
		return "it is router_id, which must be unique";
	return config_same_ip(address, &c->cluster.bind) ? "it is cluster.bind" : NULL;
}

static void check_address(struct config_reader *r, const config_setting_t *at,
	const struct config_anycast *a, size_t i)
{
	const char *why = other_use(r->config, a, i);
	bool has_neighbor = false;

	for (size_t j = 0; j < a->n_neighbors; j++)
		has_neighbor |= a->neighbors[j].address.family == a->addresses[i].family;
	if (why)
		config_error_why(r, at, why, "an address that is used only for anycast");
	else if (!has_neighbor)
		config_error(r, at, "cannot be announced; add an %s router to neighbors",
			family_word(&a->addresses[i]));
}

static void check_neighbor(struct config_reader *r, const config_setting_t *at,
	const struct config_anycast *a, size_t i)
{
	const struct addr *address = &a->neighbors[i].address;
	bool has_address = false;

	for (size_t j = 0; j < a->n_addresses; j++)
		has_address |= a->addresses[j].family == address->family;
	if (!has_address)
		config_warning(r, at, "has no effect without an %s address in addresses",
			family_word(address));
	for (size_t j = 0; j < i; j++)
		if (config_same_ip(address, &a->neighbors[j].address))
			config_error(r, at, "has the same address as neighbors[%zu]", j);
}

void config_read_anycast(struct config_reader *r, const config_setting_t *s, void *to)
{
	struct config_anycast *a = to;
	size_t errors = r->errors->n_errors;

	*a = (struct config_anycast){
		.interface = "aegislb0", .stop_delay_ms = 2000, .bfd_interval_ms = 100};
	config_read_group(r, s, config_anycast_keys, a);
	if (r->errors->n_errors > errors)
		return;
	for (size_t i = 0; i < a->n_addresses; i++)
		check_address(
			r, config_element(config_setting_get_member(s, "addresses"), i), a, i);
	for (size_t i = 0; i < a->n_neighbors; i++)
		check_neighbor(
			r, config_element(config_setting_get_member(s, "neighbors"), i), a, i);
}
