/*
 * Manages VIPs on Linux interfaces. Netlink adds, removes and monitors addresses. Raw sockets
 * announce them (gratuitous ARP, RFC 5227; unsolicited neighbour advertisements, RFC 4861) and
 * probe the gateway.
 *
 * An address is added as /32 or /128 with a lifetime. The kernel removes it unless it is renewed,
 * so a killed or stopped process loses its VIPs. It is never chosen as a source address: an IPv4
 * address has host scope, and an IPv6 address is deprecated.
 *
 * vipaddr_open() needs CAP_NET_ADMIN and CAP_NET_RAW; adding and deleting need CAP_NET_ADMIN.
 * Nothing blocks. The caller drains the events whenever vipaddr_fd() is readable:
 *
 *         while (vipaddr_event(v, &e)) …
 *
 * Not thread-safe. Functions that return int give 0 or a negative errno.
 */
#ifndef VIPADDR_VIPADDR_H
#define VIPADDR_VIPADDR_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum {
	VIPADDR_MAC_BYTES = 6,
	VIPADDR_NAME_SIZE = 16,	 /* interface name and its NUL (IFNAMSIZ) */
	VIPADDR_PROTOCOL = 0xae, /* marks our addresses (IFA_PROTO, Linux 5.18) */
	VIPADDR_LOOPBACK_INDEX = 1,
	VIPADDR_LIST_MAX = 1024, /* limit on the local addresses examined */
};

/* Network order; IPv4 as ::ffff:a.b.c.d. */
struct vipaddr_ip {
	uint8_t bytes[16];
};

static inline bool vipaddr_ip_is_v4(const struct vipaddr_ip *ip)
{
	return __builtin_memcmp(ip->bytes, "\0\0\0\0\0\0\0\0\0\0\xff\xff", 12) == 0;
}

static inline bool vipaddr_ip_eq(const struct vipaddr_ip *a, const struct vipaddr_ip *b)
{
	return __builtin_memcmp(a->bytes, b->bytes, sizeof(a->bytes)) == 0;
}

struct vipaddr_link {
	uint32_t ifindex;
	char name[VIPADDR_NAME_SIZE];
	bool up;	    /* administratively up, with carrier */
	bool lacks_carrier; /* administratively up, without carrier */
	bool ethernet;	    /* has a MAC address, so announcements and probes work */
	uint8_t mac[VIPADDR_MAC_BYTES];
};

/* One address on an interface. */
struct vipaddr_entry {
	struct vipaddr_ip ip;
	uint32_t ifindex;
	uint8_t prefix;	    /* prefix length in bits */
	bool ours;	    /* added by this library, possibly in an earlier run */
	uint32_t valid_sec; /* remaining lifetime; UINT32_MAX: forever */
	bool failed;	    /* IPv6 duplicate address detection failed (RFC 4862 5.4) */
};

struct vipaddr;

/* Opens all sockets. On failure, returns NULL, sets errno, and names the socket in *ret_what. */
struct vipaddr *vipaddr_open(const char **ret_what);
void vipaddr_close(struct vipaddr *v); /* NULL is allowed; addresses stay until they expire */

/* --- interfaces --- */

int vipaddr_link_by_name(
	/* -ENODEV: no such interface */
	struct vipaddr *v, const char *name, struct vipaddr_link *ret);
int vipaddr_link_by_index(struct vipaddr *v, uint32_t ifindex, struct vipaddr_link *ret);

/* Tests whether the kernel delivers packets for `ip` to this host. For an IPv6 address, that begins a
 * moment after it was added. */
bool vipaddr_is_local(const struct vipaddr_ip *ip);

/* Returns the index of the interface that has `ip`, or else of the route to it, or 0. Needs no
 * privileges. */
uint32_t vipaddr_interface_for(const struct vipaddr_ip *ip);

/* --- addresses --- */

/* Adds or renews the address, with a lifetime of `valid_sec` seconds (at least 1). */
int vipaddr_add(
	struct vipaddr *v, const struct vipaddr_ip *ip, uint32_t ifindex, uint32_t valid_sec);

/* Like vipaddr_add(), for an interface without an address of its own, which needs this one as its
 * source. A renewal does not switch between the two kinds: delete the address first. */
int vipaddr_add_as_source(
	struct vipaddr *v, const struct vipaddr_ip *ip, uint32_t ifindex, uint32_t valid_sec);

/* An on-link route to the network of an address. Any other route to that network has priority. */
struct vipaddr_route {
	struct vipaddr_ip ip;
	uint32_t ifindex;
	uint8_t prefix;
	uint8_t number; /* distinguishes the routes of addresses in one network */
};

/* Adds or deletes the route. Succeeds if there is nothing to do. */
int vipaddr_set_route(struct vipaddr *v, const struct vipaddr_route *route, bool present);

/* Clears all bits after the prefix. */
struct vipaddr_ip vipaddr_network(const struct vipaddr_ip *ip, uint8_t prefix);

/* Deletes the address. Succeeds if it is not there. */
int vipaddr_delete(struct vipaddr *v, const struct vipaddr_ip *ip, uint32_t ifindex);

/* Deletes an address with any prefix length, such as one that another program added. */
int vipaddr_delete_entry(struct vipaddr *v, const struct vipaddr_entry *e);

/* Lists up to `max` local addresses. Returns their number, or a negative errno. */
int vipaddr_list(struct vipaddr *v, struct vipaddr_entry *entries, size_t max);

/*
 * Deletes the addresses left by an earlier run, except those in `keep`, and returns their number.
 * These are all addresses with our mark and, for kernels without IFA_PROTO, any of `ips` that is a
 * /32 or /128 with at most ten seconds to live.
 */
int vipaddr_sweep(struct vipaddr *v, const struct vipaddr_ip *ips, size_t n_ips,
	const struct vipaddr_ip *keep, size_t n_keep);

/* Resets up to `max` TCP connections of any process that have this local address. Returns how many,
 * or a negative errno value: -EOPNOTSUPP if the kernel lacks CONFIG_INET_DIAG_DESTROY. */
int vipaddr_reset_connections(const struct vipaddr_ip *ip, int max);

/* --- neighbours --- */

/*
 * Announces the address on the link: gratuitous ARP as request and as reply, or an unsolicited
 * neighbour advertisement with the override flag. Returns -ENETDOWN while the link is down.
 */
int vipaddr_announce(
	struct vipaddr *v, const struct vipaddr_ip *ip, const struct vipaddr_link *link);

/* Sends an ARP request or neighbour solicitation. A reply arrives as VIPADDR_HEARD. */
int vipaddr_ask(struct vipaddr *v, const struct vipaddr_ip *ip, const struct vipaddr_link *link);

/* Like vipaddr_ask(), but without a sender address (an RFC 5227 probe). It works from any subnet,
 * and for an address that this machine has too. */
int vipaddr_probe(struct vipaddr *v, const struct vipaddr_ip *ip, const struct vipaddr_link *link);

/* Finds the interface on which `ip` is on-link. Returns -ENOENT for none, or a link-local `ip`. */
int vipaddr_neighbour(struct vipaddr *v, const struct vipaddr_ip *ip, uint32_t *ret_ifindex);

/*
 * Finds the gateway and interface of the default route with the best metric, on interface `ifindex`
 * unless that is 0. Returns -ENOENT if no default route has a gateway.
 */
int vipaddr_gateway(bool v6, uint32_t ifindex, struct vipaddr_ip *ret_ip, uint32_t *ret_ifindex);

/* Tests whether the main table has no default route, not even one without a gateway. Returns false
 * if the table cannot be read. */
bool vipaddr_lacks_default_route(bool v6);

/* --- events --- */

enum vipaddr_event_kind {
	VIPADDR_ADDED,	   /* entry: any process added or renewed an address */
	VIPADDR_REMOVED,   /* entry: an address was deleted or expired */
	VIPADDR_LINK,	   /* link: an interface appeared or changed */
	VIPADDR_LINK_GONE, /* link: an interface was removed */
	VIPADDR_HEARD,	   /* ip, ifindex, mac, to_us: another host claims this address */
	VIPADDR_PROBED,	   /* ip, ifindex, mac: another host asks whether this address is in use */
	VIPADDR_MISSED,	   /* notifications were lost: reread links and addresses */
};

struct vipaddr_event {
	enum vipaddr_event_kind kind;
	struct vipaddr_entry entry;
	struct vipaddr_link link;
	struct vipaddr_ip ip;
	uint32_t ifindex;
	uint8_t mac[VIPADDR_MAC_BYTES];
	bool to_us;	    /* a reply to this machine, not a broadcast announcement */
	bool is_gratuitous; /* an announcement, not a reply to any host */
};

int vipaddr_fd(const struct vipaddr *v); /* readable while events are pending (level-triggered) */
bool vipaddr_event(struct vipaddr *v, struct vipaddr_event *ret);

#endif
