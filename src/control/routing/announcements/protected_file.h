/* The last announcement of each member, and the file that saves those of the other members. After a
 * header line with the format's version, each line has an id, a name and an announcement in base64. A line
 * "addresses ID BASE64" may follow it. Readers skip the lines that they do not understand. */
#ifndef CONTROL_ROUTING_ANNOUNCEMENTS_PROTECTED_FILE_H
#define CONTROL_ROUTING_ANNOUNCEMENTS_PROTECTED_FILE_H

#include "config/value.h"
#include "gossip/gossip.h"
#include "net/addr.h"

struct store;

struct protected_member {
	uint64_t id;
	char name[CONFIG_NAME_MAX + 1];
	uint8_t *bytes;
	size_t n_bytes;
	/* Its gossip address as 16 IPv6 bytes, and then its CLUSTER_RECORD_ADDRESSES. NULL: unknown. */
	uint8_t *addresses;
	size_t n_addresses;
	bool is_known; /* this process has seen it as a member */
	bool is_self;
};

struct protected_members {
	struct protected_member at[GOSSIP_MEMBERS_MAX];
	size_t n;
};

/* Adds or replaces a member, with a copy of the announcement. Returns false if that is malformed or
 * unchanged, or if there is no room. */
bool protected_members_set(
	struct protected_members *all, const struct protected_member *m, struct span announcement);
void protected_members_remove(struct protected_members *all, size_t i);

/* Copies the addresses of a listed member. An empty record keeps the last one, because a restart withdraws it.
 * Returns whether they have changed. */
bool protected_members_set_addresses(
	struct protected_members *all, uint64_t id, const struct addr *gossip, struct span record);

/* Return a member's gossip address without a port, and its record. They are AF_UNSPEC and empty if unknown. */
struct addr protected_member_addr(const struct protected_member *m);
struct span protected_member_record(const struct protected_member *m);

/* Adds the members in a file's text. Skips invalid lines, and a text of another version. */
void protected_file_parse(struct span text, struct protected_members *all);

void protected_file_read(const char *state_dir, struct protected_members *all);

/* Queues the write. Returns false if out of memory. */
bool protected_file_write(struct store *store, const struct protected_members *all);

#endif
