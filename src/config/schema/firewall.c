/* Reads the `firewall` group. */
#include "config/schema/groups.h"

#include "config/firewall.h"
#include "config/schema/address.h"

#include <stdlib.h>

#define PORT_EXPECTED "a port from 1 to 65535, or a range"

enum { SSH_PORTS_MAX = 16, PORTS_MAX = 256 };

/* The default address pools of Podman (the first three) and Docker. */
static const struct addr_prefix docker_pools[] = {
	{{.family = AF_INET, .ip = {10, 88}}, 13},
	{{.family = AF_INET, .ip = {10, 96}}, 11},
	{{.family = AF_INET, .ip = {10, 128}}, 9},
	{{.family = AF_INET, .ip = {172, 16}}, 12},
	{{.family = AF_INET, .ip = {192, 168}}, 16},
};
static const struct config_port_range ssh_port = {22, 22};

const struct config_firewall config_firewall_defaults = {
	.docker = docker_pools,
	.n_docker = sizeof(docker_pools) / sizeof(docker_pools[0]),
	.ssh_ports = &ssh_port,
	.n_ssh_ports = 1,
	.tailscale = true,
	.synproxy = true,
	.log = true,
};

/* Returns 0 if *text does not start with a port. */
static uint16_t take_port(const char **text)
{
	size_t digits = strspn(*text, "0123456789");
	unsigned long port = digits > 0 ? strtoul(*text, NULL, 10) : 0;

	*text += digits;
	return port <= UINT16_MAX ? (uint16_t)port : 0;
}

static void read_ports(struct config_reader *r, const config_setting_t *s, void *to)
{
	const char *text = config_scalar_text(r, s);
	struct config_port_range *range = to;

	if (text)
		range->first = range->last = take_port(&text);
	if (text && *text == '-') {
		text++;
		range->last = take_port(&text);
	}
	if (!text || *text || range->first == 0 || range->last < range->first)
		config_error_found(r, s, PORT_EXPECTED);
}

static const struct config_word protocol_words[] = {
	{"tcp", FIREWALL_TCP},
	{"udp", FIREWALL_UDP},
	{"both", FIREWALL_BOTH},
	{0},
};

static const struct config_key port_keys[] = {
	CONFIG_KEY("port", CONFIG_OWN, config_firewall_port, ports, .read = read_ports,
		.required = true, .expected = PORT_EXPECTED),
	CONFIG_KEY_CHOICE("protocol", config_firewall_port, protocols, protocol_words),
	CONFIG_KEY_NETWORKS("allow", config_firewall_port, from, .min = 1),
	{0},
};

static void read_port(struct config_reader *r, const config_setting_t *s, void *to)
{
	struct config_firewall_port *port = to;

	port->protocols = FIREWALL_TCP;
	if (config_setting_is_group(s))
		config_read_group(r, s, port_keys, port);
	else
		read_ports(r, s, &port->ports);
}

static const struct config_key firewall_keys[] = {
	CONFIG_KEY_NETWORKS("admin", config_firewall, admin, .min = 1),
	{.name = "ssh_ports",
		.type = CONFIG_LIST,
		.read = read_ports,
		.min = 1,
		.max = SSH_PORTS_MAX,
		.expected = "a list of ports",
		CONFIG_ELEMENTS(config_firewall, ssh_ports, n_ssh_ports)},
	CONFIG_KEY_NETWORKS("balancers", config_firewall, balancers),
	CONFIG_KEY_NETWORKS("members", config_firewall, members, .min = 1),
	CONFIG_KEY_NETWORKS("docker", config_firewall, docker),
	{.name = "ports",
		.type = CONFIG_LIST,
		.read = read_port,
		.max = PORTS_MAX,
		.expected = "a list of groups",
		CONFIG_ELEMENTS(config_firewall, ports, n_ports)},
	CONFIG_KEY("tailscale", CONFIG_FLAG, config_firewall, tailscale),
	CONFIG_KEY("synproxy", CONFIG_FLAG, config_firewall, synproxy),
	CONFIG_KEY("log", CONFIG_FLAG, config_firewall, log),
	{0},
};

void config_read_firewall(struct config_reader *r, const config_setting_t *s, void *to)
{
	config_read_group(r, s, firewall_keys, to);
	if (config_setting_get_member(s, "members") && !config_lookup(s->config, "cluster"))
		config_warning(r, config_setting_get_member(s, "members"),
			"has no effect without a cluster");
}
