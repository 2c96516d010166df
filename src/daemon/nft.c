#include "daemon/nft.h"

#include "base/textfile.h"
#include "config/load.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

/* Rule templates. */
static const char head[] =
	"# SYN proxy: the kernel completes the TCP handshake before aegislb sees the\n"
	"# connection, so a SYN flood fills no queue.\n"
	"# See \"SYN floods\" in doc/security.md.\n"
	"#\n"
	"# Load it:   aegislb -f FILE --print-nft | nft -f -\n"
	"#            Load it again after changing `bind` or net.ipv4.tcp_rmem.\n"
	"# Remove it: nft flush chain inet aegislb syns\n"
	"#            New connections then bypass it. After the open ones have ended:\n"
	"#            nft delete table inet aegislb\n"
	"#\n"
	"# These rules enable connection tracking. If its table fills up, the host drops\n"
	"# new connections. In /etc/sysctl.d/aegislb.conf, for %" PRIu32 " clients:\n"
	"#            net.netfilter.nf_conntrack_max = %" PRIu64 "\n"
	"# net.netfilter.nf_conntrack_tcp_loose may be 0 or 1. In net.ipv4, tcp_timestamps,\n"
	"# tcp_sack, tcp_syncookies and ip_early_demux should be 1, as they are by default.\n"
	"\n"
	"table inet aegislb\n"
	"delete table inet aegislb\n"
	"table inet aegislb {\n";

static const char answers[] =
	"\t# The kernel replays the ACK of a verified client on lo. That ACK echoes a\n"
	"\t# wrong timestamp, which newer kernels reject.\n"
	"\tchain answer {\n"
	"\t\tiif lo tcp option timestamp tsecr set 0 accept\n"
	"\t\tsynproxy mss 1460 wscale %u timestamp sack-perm\n"
	"\t}\n"
	"\t# The SYN proxy advertises a zero window. A window of one byte makes the\n"
	"\t# client repeat a lost ACK. The MSS must fit the route to the client.\n"
	"\tchain amend {\n"
	"\t\ttcp window set 1 tcp option maxseg size set rt mtu\n"
	"\t}\n";

#define TWICE "limit rate over 1/minute burst 1 packets"
#define OPEN_REPLY "ct status assured ct direction reply"
static const char hooks[] =
	"\tset again4 {\n"
	"\t\ttype ipv4_addr . inet_service; flags dynamic, timeout; size 65535; timeout 10s;\n"
	"\t}\n"
	"\tset again6 {\n"
	"\t\ttype ipv6_addr . inet_service; flags dynamic, timeout; size 65535; timeout 10s;\n"
	"\t}\n"
	"\t# The client's ACK. This runs before the firewall, which has no state for it\n"
	"\t# yet. A valid cookie proves that the firewall accepted the SYN.\n"
	"\t# TCP handles the rest and resets unknown connections: those older than these\n"
	"\t# rules, packets with more than the one allowed byte, and retransmissions of\n"
	"\t# that byte after a handshake with the previous owner of a VIP.\n"
	"\tchain acks {\n"
	"\t\ttype filter hook input priority mangle; policy accept;\n"
	"\t\ttcp flags & (fin | syn | rst | ack) != ack accept\n"
	"\t\tiif lo fib saddr type != local jump listeners\n"
	"\t\tct state established,related,untracked accept\n"
	"\t\tmeta skuid >= 0 accept\n"
	"\t\tip length > 53 accept\n"
	"\t\tip6 length > 33 accept\n"
	"\t\tip length { 41, 53 } add @again4 { ip saddr . tcp sport " TWICE " } accept\n"
	"\t\tip6 length { 21, 33 } add @again6 { ip6 saddr . tcp sport " TWICE " } accept\n"
	"\t\tjump listeners\n"
	"\t}\n"
	"\t# This runs after the firewall, so dropped SYNs get no response. It skips\n"
	"\t# closed ports and local SYNs, including those of the SYN proxy itself.\n"
	"\tchain syns {\n"
	"\t\ttype filter hook input priority security + 10; policy accept;\n"
	"\t\ttcp flags & (fin | syn | rst | ack) != syn accept\n"
	"\t\tct state != new accept\n"
	"\t\tct status confirmed,dnat accept\n"
	"\t\tsocket transparent 0 jump listeners\n"
	"\t}\n"
	"\tchain synacks {\n"
	"\t\ttype filter hook output priority mangle; policy accept;\n"
	"\t\ttcp flags & (fin | syn | rst | ack) == (syn | ack) tcp window 0 jump answered\n"
	"\t}\n"
	"\t# The SYN proxy, at the priority between these chains, takes every RST from\n"
	"\t# the host for a refused SYN and gives it the first sequence number. Clients\n"
	"\t# would ignore that RST, so it passes as FIN+SYN, which TCP never sends.\n"
	"\t# @th,104,8 is the flags byte. Newer kernels skip `tcp flags set`.\n"
	"\tchain hide_resets {\n"
	"\t\ttype filter hook postrouting priority 2147483645; policy accept;\n"
	"\t\ttcp flags & rst == 0 accept\n"
	"\t\ttcp flags == rst " OPEN_REPLY " @th,104,8 set 0x03\n"
	"\t\ttcp flags == (rst | ack) " OPEN_REPLY " @th,104,8 set 0x13\n"
	"\t}\n"
	"\tchain restore_resets {\n"
	"\t\ttype filter hook postrouting priority 2147483647; policy accept;\n"
	"\t\ttcp flags & syn == 0 accept\n"
	"\t\ttcp flags == (fin | syn) " OPEN_REPLY " @th,104,8 set 0x04\n"
	"\t\ttcp flags == (fin | syn | ack) " OPEN_REPLY " @th,104,8 set 0x14\n"
	"\t}\n"
	"}\n";

/* Returns the last number in a sysctl file, such as the maximum in tcp_rmem, or 0 on failure. */
static uint64_t last_number(const char *path)
{
	char text[128];
	const char *last;

	textfile_read_start(path, 0, text, sizeof(text));
	last = strrchr(text, '\t');
	return strtoull(last ? last : text, NULL, 10);
}

/* Returns the kernel's window scale: the largest possible buffer must fit into 16 bits (RFC 7323 2.3). */
unsigned nft_window_scale(void)
{
	uint64_t buffer = last_number("/proc/sys/net/ipv4/tcp_rmem");
	uint64_t other = last_number("/proc/sys/net/core/rmem_max");
	unsigned scale = 0;

	if (last_number("/proc/sys/net/ipv4/tcp_window_scaling") == 0)
		return 0;
	if (other > buffer)
		buffer = other;
	while (scale < 14 && buffer >> scale > UINT16_MAX)
		scale++;
	return scale;
}

/* `side` is 'd' for packets to the listener and 's' for packets from it. */
static void print_bind(const struct config_bind *bind, char side, const char *verdict, FILE *out)
{
	const struct addr *a = &bind->addr;
	struct addr bare = *a;
	char text[ADDR_TEXT_MAX];

	bare.scope = 0; /* nft knows none */
	fputs("\t\t", out);
	if (!addr_is_any(a))
		fprintf(out, "%s %caddr %s ", a->family == AF_INET ? "ip" : "ip6", side,
			addr_format_ip(&bare, text));
	else if (a->family == AF_INET)
		fputs("meta nfproto ipv4 ", out);
	fprintf(out, "tcp %cport %u", side, (unsigned)a->port);
	if (bind->extra_ports > 0)
		fprintf(out, "-%d", a->port + bind->extra_ports);
	fprintf(out, " %s\n", verdict);
}

static void print_binds(
	const struct config *c, const char *chain, char side, const char *verdict, FILE *out)
{
	fprintf(out, "\tchain %s {\n", chain);
	for (size_t i = 0; i < c->n_listeners; i++)
		for (size_t j = 0; j < c->listeners[i].n_binds; j++)
			print_bind(&c->listeners[i].binds[j], side, verdict, out);
	fputs("\t}\n", out);
}

void nft_print(const struct config *c, unsigned window_scale, FILE *out)
{
	/* The service may have more descriptors than the shell that runs this command. */
	uint32_t clients = c->limits.has_default_connections ? CONFIG_DEFAULT_CONNECTIONS
							     : c->limits.connections;

	/* Each client also has a server connection, and conntrack keeps closed ones for two
	 * minutes. */
	fprintf(out, head, clients, (uint64_t)clients * 4);
	fprintf(out, answers, window_scale);
	print_binds(c, "listeners", 'd', "goto answer", out);
	print_binds(c, "answered", 's', "goto amend", out);
	fputs(hooks, out);
}
