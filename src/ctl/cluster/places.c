#include "ctl/cluster/places.h"

#include "ctl/cluster/files.h"
#include "ctl/cluster/local_sites.h"
#include "net/local_addr.h"

#include <libgen.h>
#include <stdio.h>

enum { PUBLIC_MAX = 8 }; /* the limit of cluster.public_addresses */

static const struct addr_prefix internet = {.addr.family = AF_INET};

/* --- addresses --- */

/* Reads an address of a token's list, and advances past it. */
static bool next_address(const char **list, struct addr *ret)
{
	char text[ADDR_TEXT_MAX];
	int n = 0;

	if (sscanf(*list, "%63s%n", text, &n) != 1)
		return false;
	*list += n;
	return addr_parse_ip(text, ret);
}

static void add(struct token *t, enum token_field field, const struct addr *a)
{
	char text[ADDR_TEXT_MAX];

	cluster_files_add_address(t, field, addr_format_ip(a, text));
}

const char *places_add_public(struct token *t, const char *text)
{
	const char *list = t->fields[TOKEN_PUBLIC];
	struct addr a;
	size_t n = 0;

	if (!token_is_address(TOKEN_PEERS, text) || !addr_parse_ip(text, &a))
		return "--public-address expects an IP address without a port or a prefix length";
	if (!addr_is_public(&a))
		return "--public-address expects an address at which visitors from the Internet "
		       "reach this machine, not a private or reserved one";
	add(t, TOKEN_PUBLIC, &a);
	while (next_address(&list, &a))
		n++;
	return n > PUBLIC_MAX ? "--public-address can be given at most 8 times" : NULL;
}

void places_find_public(struct token *t)
{
	struct addr own;

	if (t->fields[TOKEN_PUBLIC][0] || !addr_source_for(&internet, &own) ||
		!addr_is_public(&own))
		return;
	add(t, TOKEN_PUBLIC, &own);
	if (addr_stable_ipv6(&own) && addr_is_public(&own))
		add(t, TOKEN_PUBLIC, &own);
}

static bool find_public(const struct token *t, int family, struct addr *ret)
{
	for (const char *list = t->fields[TOKEN_PUBLIC]; next_address(&list, ret);)
		if (ret->family == family)
			return true;
	return false;
}

/* Finds the first peer, and the address from which this machine reaches it. */
static bool find_route(const struct token *t, struct addr *ret_peer, struct addr *ret_own)
{
	return next_address(&(const char *){t->fields[TOKEN_PEERS]}, ret_peer) &&
	       addr_source_for(&(struct addr_prefix){*ret_peer, 128}, ret_own);
}

static bool is_behind_nat(const struct token *t, struct addr *ret_peer)
{
	struct addr own;

	return find_route(t, ret_peer, &own) && addr_is_public(ret_peer) && !addr_is_public(&own);
}

/* A node binds its own entry in `peers`, or else the source of its route to them. */
bool places_use_public(struct token *t)
{
	bool is_first = !t->fields[TOKEN_PEERS][0];
	struct addr a;

	if (is_first && addr_source_for(&internet, &a) && addr_is_public(&a))
		return false;
	if (is_first && !find_public(t, AF_INET, &a) && !find_public(t, AF_INET6, &a))
		return false;
	if (!is_first && !(is_behind_nat(t, &a) && find_public(t, a.family, &a)))
		return false;
	if (is_first || addr_is_local(&a))
		add(t, TOKEN_PEERS, &a);
	if (!addr_is_local(&a))
		add(t, TOKEN_ADVERTISE, &a);
	return true;
}

/* --- hosts --- */

bool places_read_hosts(const char *file, struct token *t)
{
	struct arena *a = arena_new();
	struct effective e;
	bool is_loaded;

	t->fields[TOKEN_HOSTS][0] = '\0';
	effective_use_environment(dirname(arena_strdup(a, file)));
	is_loaded = effective_try(a, file, &e);
	if (is_loaded)
		local_sites_put_hosts(&e, t);
	arena_free(a);
	return is_loaded;
}

/* Such a machine may be public behind a provider's NAT, although it has no public address. */
static bool joins_over_vpn(const struct token *t)
{
	struct addr peer, own, outward;
	struct addr_prefix network;

	return find_route(t, &peer, &own) && addr_source_for(&internet, &outward) &&
	       !addr_ip_eq(&own, &outward) &&
	       !(addr_local_network(&own, &network) && addr_in_prefix(&peer, &network));
}

bool places_may_join(const struct token *t)
{
	if ((!t->fields[TOKEN_PUBLIC][0] && !joins_over_vpn(t)) || !t->fields[TOKEN_SHARED][0] ||
		!t->fields[TOKEN_PRIVATE_HOSTS][0])
		return true;
	local_sites_print_hosts(stderr,
		"aegisctl: this machine may be public, so nothing was "
		"written. " LOCAL_SITES_PRIVATE_ADVICE,
		t->fields[TOKEN_PRIVATE_HOSTS]);
	return false;
}

/* --- messages --- */

static const char data_warning[] = "An application that keeps data on its machine needs `nodes` in "
				   "its site, because\notherwise both copies get visitors.";

static void print_finding(const struct token *t)
{
	if (!t->fields[TOKEN_PUBLIC][0])
		puts("\nThis machine has no public IPv4 address, so other members forward to it "
		     "only the "
		     "sites\nthat name it in `nodes`. Its profile is \"slow\", which suits the "
		     "Internet or a VPN.");
	else
		printf("\nThis machine is public at %s, so it shares its visitors\n"
		       "with any other public machine. Your sites' DNS names should have each "
		       "public address.\n",
			t->fields[TOKEN_PUBLIC]);
	if (t->fields[TOKEN_ADVERTISE][0])
		printf("It is behind NAT, which must forward UDP and TCP port %d of %s to it.\n",
			TOKEN_PORT, t->fields[TOKEN_ADVERTISE]);
}

void places_print_init(const struct token *t, const char *dir)
{
	struct addr peer, own;

	print_finding(t);
	if (t->fields[TOKEN_PUBLIC][0]) {
		local_sites_print_hosts(stdout,
			"These hosts become reachable through the other machine, if that is public "
			"too:",
			t->fields[TOKEN_HOSTS]);
	} else if (find_route(t, &peer, &own) && !addr_is_public(&peer) &&
		   addr_source_for(&internet, &own) && addr_ip_eq(&own, &peer)) {
		printf("The other machine must reach it at %s. To use a VPN's address instead, "
		       "replace\n"
		       "that entry of `peers` in %s/cluster.conf, and get a new token with\n"
		       "\"aegisctl cluster token --admin\". If it is public behind a provider's "
		       "NAT, add\n"
		       "`public_addresses` and `advertise` to that file.\n\n",
			t->fields[TOKEN_PEERS], dir);
	}
	puts(data_warning);
}

/* The node has no revision yet, so the token names the hosts. */
void places_print_join(const struct token *t, const char *dir, const char *file)
{
	struct token own = {0};
	struct addr peer;

	print_finding(t);
	local_sites_print_hosts(stdout,
		"When it made the token, the other machine had these hosts:",
		t->fields[TOKEN_HOSTS]);
	if (t->fields[TOKEN_PUBLIC][0]) {
		puts("They become reachable through this machine. If the other one is not public, "
		     "only the\n"
		     "sites that name it in `nodes` are forwarded there.");
		places_read_hosts(file, &own);
		local_sites_print_hosts(stdout,
			"These hosts of this machine become reachable through a public one too:",
			own.fields[TOKEN_HOSTS]);
		puts(data_warning);
	}
	if (is_behind_nat(t, &peer) && !find_public(t, peer.family, &peer))
		printf("\nThis machine is behind NAT, so the other one cannot reach it, and the "
		       "cluster will not work.\n"
		       "Delete %s/cluster.conf, and join again in one of these ways:\n"
		       "  - Behind a provider's NAT, add --public-address.\n"
		       "  - At home, use a VPN. On the other machine, replace its address in "
		       "`peers` of\n"
		       "    cluster.conf with that of the VPN, restart it, and get a new token "
		       "with\n"
		       "    \"aegisctl cluster token --admin\".\n",
			dir);
}
