/* Warns about address lists that admit other clients than their author expects. */
#include "config/advice/parts.h"

#include <sys/socket.h>

enum { SHOWN_MAX = 8 };

static size_t length_of(const config_setting_t *list)
{
	return !list ? 0 : config_setting_is_list(list) ? (size_t)config_setting_length(list) : 1;
}

static const char *text_at(const config_setting_t *list, size_t i)
{
	const char *text = config_setting_get_string(config_element(list, i));

	return text ? text : "";
}

/* --- nginx's `allow NETWORK; deny all;`, where the first matching rule wins, whereas here `deny` does --- */

/* Returns the address family of which element i is all (`whole`) or a part, and else AF_UNSPEC. */
static int family_at(const config_setting_t *list, size_t i, bool whole)
{
	struct addr_prefix p;

	return addr_parse_prefix(text_at(list, i), &p) && (p.bits == 0) == whole ? p.addr.family
										 : AF_UNSPEC;
}

/* Returns a network of `allow` whose whole address family is in `deny`, or NULL. */
static const char *locked_out(const config_setting_t *allow, const config_setting_t *deny)
{
	bool denies_ipv4 = false, denies_ipv6 = false;

	for (size_t i = 0; i < length_of(deny); i++) {
		denies_ipv4 |= family_at(deny, i, true) == AF_INET;
		denies_ipv6 |= family_at(deny, i, true) == AF_INET6;
	}
	for (size_t i = 0; (denies_ipv4 || denies_ipv6) && i < length_of(allow); i++)
		if ((denies_ipv4 && family_at(allow, i, false) == AF_INET) ||
			(denies_ipv6 && family_at(allow, i, false) == AF_INET6))
			return text_at(allow, i);
	return NULL;
}

/* Formats the elements of a list, without brackets. */
static const char *networks(struct arena *a, const config_setting_t *list, bool only_parts)
{
	const char *text = "";
	size_t n = 0;

	for (size_t i = 0; i < length_of(list); i++) {
		if (only_parts && family_at(list, i, true) != AF_UNSPEC)
			continue;
		if (++n > SHOWN_MAX)
			return arena_printf(a, "%s, ...", text);
		text = arena_printf(a, "%s%s\"%s\"", text, n > 1 ? ", " : "", text_at(list, i));
	}
	return text;
}

void advise_access_lists(struct config_reader *r, const config_setting_t *s)
{
	const config_setting_t *allow = config_member(s, "allow"), *deny = config_member(s, "deny");
	const char *network = allow && deny ? locked_out(allow, deny) : NULL, *rest;

	if (!network)
		return;
	rest = networks(r->scratch, deny, true);
	config_warning(r, deny,
		"also refuses %s, because deny wins over allow; allow already refuses all other "
		"clients, so %s = [%s];",
		network, rest[0] ? "write deny" : "remove deny and keep only allow",
		rest[0] ? rest : networks(r->scratch, allow, false));
}

/* --- networks that are wider than the private one that was meant --- */

static const struct private_network {
	struct addr_prefix prefix;
	const char *text, *use;
} private_networks[] = {
	{{{.family = AF_INET, .ip = {100, 64}}, 10}, "100.64.0.0/10", "Tailscale's addresses"},
	{{{.family = AF_INET, .ip = {169, 254}}, 16}, "169.254.0.0/16", "the link-local addresses"},
	{{{.family = AF_INET, .ip = {172, 16}}, 12}, "172.16.0.0/12", "the private addresses"},
	{{{.family = AF_INET, .ip = {192, 168}}, 16}, "192.168.0.0/16", "the private addresses"},
};

/* A network of more than a /8, such as 0.0.0.0/0, is public on purpose. */
static void warn_wide_network(struct config_reader *r, const config_setting_t *s)
{
	const char *text = config_setting_get_string(s);
	struct addr_prefix p;

	if (!text || !addr_parse_prefix(text, &p) || p.bits < 8)
		return;
	for (size_t i = 0; i < sizeof(private_networks) / sizeof(private_networks[0]); i++) {
		const struct private_network *meant = &private_networks[i];

		if (p.bits < meant->prefix.bits && addr_in_prefix(&meant->prefix.addr, &p))
			config_warning(r, s,
				"\"%s\" includes public addresses; for only %s, write \"%s\"", text,
				meant->use, meant->text);
	}
}

/* Tests for a key whose networks are admitted, trusted or exempt. */
static bool grants_access(const char *key)
{
	static const char *const keys[] = {"accept_proxy", "admin", "allow", "balancers", "client",
		"docker", "except", "exempt", "members", "trusted_proxies"};

	for (size_t i = 0; i < sizeof(keys) / sizeof(keys[0]); i++)
		if (text_eq(key, keys[i]))
			return true;
	return false;
}

void advise_wide_networks(struct config_reader *r, const config_setting_t *s)
{
	bool is_list = !config_setting_is_group(s) && grants_access(config_setting_name(s));

	for (size_t i = 0; is_list && i < length_of(s); i++)
		warn_wide_network(r, config_element(s, i));
	for (int i = 0; !is_list && i < config_setting_length(s); i++)
		advise_wide_networks(r, config_setting_get_elem(s, (unsigned)i));
}
