/* The packet path's place on this host: its table, and the interfaces that its programs are attached to. */
#ifndef CONTROL_MIRROR_HOST_H
#define CONTROL_MIRROR_HOST_H

#include "config/config.h"
#include "runtime/inherited_sockets.h"
#include "runtime/mirror/table.h"

#include <net/if.h>

enum { MIRROR_WHY_MAX = 256, MIRROR_LINKS_MAX = 256 };

struct mirror_links {
	uint32_t handle; /* tells this instance's tc filters from those of another */
	unsigned attached[MIRROR_LINKS_MAX];
	size_t n;
	int error; /* the last scan's errno for the interface `failed`, or 0 */
	char failed[IF_NAMESIZE];
};

/* Tests whether any listener has `mirror`. */
bool mirror_is_wanted(const struct config *c);

/* Opens the table if a listener needs it. A hot upgrade passes `inherit`, and only continues with the
 * old process's table. Call before privileges are dropped. Returns NULL and explains if there is none. */
struct mirror_table *mirror_host_open(
	const struct config *c, struct inherit *inherit, char why[MIRROR_WHY_MAX]);

/* Derives the handle from the status socket, which two daemons cannot share. */
uint32_t mirror_host_handle(const struct config *c);

/* Attaches the programs to each Ethernet interface that has an address or may get a VIP. */
void mirror_host_attach(
	struct mirror_links *links, const struct mirror_table *t, const struct config *c);

/* Removes the programs with this handle from all interfaces, whichever process attached them. */
void mirror_host_detach(uint32_t handle);

#endif
