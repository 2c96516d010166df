/* The packet path's place on this host: its table, and the interfaces that its programs are attached to. */
#ifndef CONTROL_FAILOVER_MIRROR_HOST_H
#define CONTROL_FAILOVER_MIRROR_HOST_H

#include "config/config.h"
#include "control/failover/mirror/filters.h"
#include "runtime/mirror/table.h"
#include "runtime/sockets/inherited_sockets.h"

#include <net/if.h>

enum { MIRROR_WHY_MAX = 256, MIRROR_LINKS_MAX = 256 };

struct mirror_links {
	uint32_t handle; /* tells this instance's tc filters from those of another */
	struct mirror_link {
		struct mirror_filters filters;
		char name[IF_NAMESIZE];
		uint32_t mtu;
		bool is_up;
	} all[MIRROR_LINKS_MAX];
	size_t n;
	char left_out[IF_NAMESIZE]; /* an interface beyond MIRROR_LINKS_MAX, or "" */
	struct mirror_ports {
		struct mirror_link all[MIRROR_LINKS_MAX];
		size_t n;
		char left_out[IF_NAMESIZE]; /* one that exceeds a limit, or "" */
	} ports;			    /* of the bridges below those interfaces */
};

/* Tests whether any listener has `mirror`. */
bool mirror_is_wanted(const struct config *c);

/* Opens the table if a listener needs it. A hot upgrade passes `inherit`, and only continues with the
 * old process's table. Call before privileges are dropped. Returns NULL and explains if there is none.
 * `ret_needs_restart` then tells whether a restart is all that it takes, and `ret_is_outdated` whether
 * the old process has eBPF programs that rule out the upgrade. */
struct mirror_table *mirror_host_open(const struct config *c, struct inherit *inherit,
	char why[MIRROR_WHY_MAX], bool *ret_needs_restart, bool *ret_is_outdated);

/* Derives the handle from the status socket, which two daemons cannot share. */
uint32_t mirror_host_handle(const struct config *c);

/* Attaches the programs to each Ethernet interface that has an address or may get a VIP, and
 * to the loopback interface for local peers, and to the ports of bridges. Repairs their filters.
 * Returns whether an interface has changed. */
bool mirror_host_attach(
	struct mirror_links *links, const struct mirror_table *t, const struct config *c);

/* Find an interface that needs the programs, or return NULL. */
const struct mirror_link *mirror_link_by_index(const struct mirror_links *links, unsigned index);
const struct mirror_link *mirror_link_by_name(const struct mirror_links *links, const char *name);

/* Removes the programs with this handle from all interfaces, whichever process attached them. */
void mirror_host_detach(uint32_t handle);

#endif
