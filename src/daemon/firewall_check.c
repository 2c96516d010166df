#include "daemon/firewall_check.h"

#include <ifaddrs.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { CLIENT_WARNINGS_MAX = 5 };

/* --- SSH --- */

/* sshd sets SSH_CONNECTION to "CLIENT PORT SERVER PORT". */
static bool keeps_own_session(const struct firewall_rule *rules)
{
	const char *session = getenv("SSH_CONNECTION");
	char text[ADDR_TEXT_MAX], port[6];
	struct addr client;

	if (!session || sscanf(session, "%63s %*s %*s %5[0-9]", text, port) != 2 ||
		!addr_parse_ip(text, &client) || addr_is_loopback(&client) ||
		firewall_allows(rules, (uint16_t)strtoul(port, NULL, 10), &client))
		return true;
	fprintf(stderr,
		"aegislb: these rules would lock you out: your SSH session comes from %s to port "
		"%s; check firewall.admin and firewall.ssh_ports, or unset SSH_CONNECTION to print "
		"the rules anyway\n",
		text, port);
	return false;
}

static bool has_address_in(struct firewall_networks set)
{
	struct ifaddrs *all;
	bool found = false;

	if (getifaddrs(&all) < 0)
		return false;
	for (const struct ifaddrs *i = all; i && !found; i = i->ifa_next) {
		struct addr a = i->ifa_addr ? addr_from_sockaddr(i->ifa_addr) : (struct addr){0};

		found = a.family != AF_UNSPEC && addr_in_any(&a, set.all, set.n);
	}
	freeifaddrs(all);
	return found;
}

static bool is_ssh_port(const struct config_firewall *f, uint16_t port)
{
	for (size_t i = 0; i < f->n_ssh_ports; i++)
		if (port >= f->ssh_ports[i].first && port <= f->ssh_ports[i].last)
			return true;
	return false;
}

/* --- open sockets --- */

struct survey {
	const struct config *config;
	const struct firewall_rule *rules;
	uint8_t reported_ports[(UINT16_MAX + 1) / 8];
	unsigned reported_clients;
};

/* The kernel prints an address as one or four 32-bit words in host order. */
static struct addr parse_socket_address(const char *hex)
{
	struct addr a = {.family = AF_INET};

	for (size_t i = 0; i < strlen(hex) / 8; i++) {
		char digits[9] = "";
		uint32_t word;

		memcpy(digits, hex + 8 * i, 8);
		word = (uint32_t)strtoul(digits, NULL, 16);
		memcpy(a.ip + 4 * i, &word, sizeof(word));
	}
	return strlen(hex) > 8 ? addr_from_ipv6(a.ip, 0) : a;
}

static void check_socket(struct survey *s, const char *line)
{
	char local_hex[33], port_hex[5], peer_hex[33], state_hex[3], text[ADDR_TEXT_MAX];
	struct addr local, peer;
	unsigned long state;
	uint16_t port;

	if (sscanf(line, "%*s %32[0-9A-F]:%4s %32[0-9A-F]:%*s %2s", local_hex, port_hex, peer_hex,
		    state_hex) != 4)
		return;
	local = parse_socket_address(local_hex);
	peer = parse_socket_address(peer_hex);
	port = (uint16_t)strtoul(port_hex, NULL, 16);
	state = strtoul(state_hex, NULL, 16);
	if (addr_is_loopback(&local))
		return;
	if (state == TCP_LISTEN && !firewall_allows(s->rules, port, NULL) &&
		!(s->reported_ports[port / 8] & 1 << port % 8)) {
		s->reported_ports[port / 8] |= (uint8_t)(1 << port % 8);
		fprintf(stderr,
			"aegislb: warning: a program listens on TCP port %u, which these rules "
			"close; see firewall.ports and firewall.ssh_ports\n",
			port);
	}
	if (state == TCP_ESTABLISHED && is_ssh_port(&s->config->firewall, port) &&
		!firewall_allows(s->rules, port, &peer) &&
		s->reported_clients++ < CLIENT_WARNINGS_MAX)
		fprintf(stderr,
			"aegislb: warning: %s is connected to SSH port %u and could not connect "
			"again; see firewall.admin\n",
			addr_format_ip(&peer, text), port);
}

static void check_sockets(struct survey *s, const char *path)
{
	FILE *f = fopen(path, "re");
	char line[512];

	if (!f)
		return;
	while (fgets(line, sizeof(line), f))
		check_socket(s, line);
	fclose(f);
}

/* --- the cluster --- */

/* Without the recorded members, the rules could lock out a machine that has joined. */
static bool knows_joined_machines(const struct config *c, const struct firewall_rule *rules)
{
	while (rules && strcmp(rules->comment, "cluster") != 0)
		rules = rules->next;
	if (!rules && !firewall_has_public_member(c)) {
		fputs("aegislb: these rules would lock out the other machines, because aegislb has "
		      "not run yet, or this user cannot read state_dir; list their addresses in "
		      "firewall.members\n",
			stderr);
		return false;
	}
	fprintf(stderr,
		"aegislb: the cluster port is %s; before another one joins, list them all in "
		"firewall.members\n",
		rules ? "open only to cluster.peers and the machines that have joined"
		      : "closed, because the cluster has no other machine");
	return true;
}

static bool knows_members(const struct config *c, const struct firewall_rule *rules)
{
	if (!c->cluster.name || c->firewall.members)
		return true;
	for (size_t i = 0; i < c->cluster.n_peers; i++) {
		if (c->cluster.peer_hosts[i].lookup) {
			fputs("aegislb: cluster.peers has host names, which a firewall cannot "
			      "follow; list the members' networks in firewall.members\n",
				stderr);
			return false;
		}
	}
	if (firewall_admits_known_members(c))
		return knows_joined_machines(c, rules);
	fputs("aegislb: warning: the cluster port is open only to the peers, proxies and servers "
	      "in this file; list every node in firewall.members\n",
		stderr);
	return true;
}

bool firewall_check(const struct config *c, const struct firewall_rule *rules)
{
	struct survey s = {.config = c, .rules = rules};

	if (!keeps_own_session(rules) || !knows_members(c, rules))
		return false;
	if (!c->firewall.admin && !has_address_in(firewall_admin(c)))
		fputs("aegislb: warning: SSH is open only to Tailscale (100.64.0.0/10), where this "
		      "machine has no address; set firewall.admin, or you may be locked out\n",
			stderr);
	check_sockets(&s, "/proc/net/tcp");
	check_sockets(&s, "/proc/net/tcp6");
	return true;
}
