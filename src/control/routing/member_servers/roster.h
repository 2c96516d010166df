/* The addresses that this node has learned from the cluster, and their file in state_dir.
 *
 * Format 1 has the line "aegislb members 1", and then one line for each entry:
 * KIND NODE LISTENER ADDRESS:PORT, with "-" for an absent name. Readers skip unknown kinds. */
#ifndef CONTROL_ROUTING_MEMBER_SERVERS_ROSTER_H
#define CONTROL_ROUTING_MEMBER_SERVERS_ROSTER_H

#include "net/addr.h"

#define ROSTER_FILE "members"

enum roster_kind {
	ROSTER_NODE,	 /* a member's cluster address */
	ROSTER_BALANCER, /* the same, for a member that forwards connections to others */
	ROSTER_VIP,	 /* has no node, and its port means nothing */
	ROSTER_LISTENER, /* a member's listener that a backend's `members` names */
	ROSTER_SIGNER,	 /* a member that signs its PROXY headers */
	ROSTER_ADDRESS,	 /* one of a member's interface addresses; its port means nothing */
	ROSTER_RECEIVER, /* a bind address of a member's listener with accept_proxy */
	ROSTER_PORT,	 /* the same for a wildcard bind; only the port counts */
	ROSTER_ABSENT,	 /* a member that is stopped or dead, whose servers get no clients */
	ROSTER_PUBLIC,	 /* the cluster address of a member that has public addresses */
	ROSTER_KINDS
};

enum { ROSTER_NAME_SIZE = 64 };

struct roster_entry {
	enum roster_kind kind;
	char node[ROSTER_NAME_SIZE], listener[ROSTER_NAME_SIZE];
	struct addr addr;
};

/* A zeroed roster is empty. free(all) releases it. */
struct roster {
	struct roster_entry *all;
	size_t n;
	bool failed; /* memory ran out, so entries are missing */
};

/* Appends an entry, unless a name or the address is invalid. */
void roster_add(struct roster *r, enum roster_kind kind, const char *node, const char *listener,
	const struct addr *addr);

/* Tests for an entry of this kind and node. A NULL node stands for any. */
bool roster_has(const struct roster *r, enum roster_kind kind, const char *node);

/* Appends the entries of `from` that have this kind, node and listener. */
void roster_copy(struct roster *r, const struct roster *from, enum roster_kind kind,
	const char *node, const char *listener);

/* Returns the file's text, which the caller frees, or NULL if out of memory. */
char *roster_format(const struct roster *r);

/* Appends the entries of a file's text, which it overwrites. Skips malformed lines. */
void roster_parse(struct roster *r, char *text);

/* Reads the file. A missing one gives an empty roster. */
struct roster roster_load(const char *state_dir, const char *user);

#endif
