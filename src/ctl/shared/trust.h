/* Decides which keys a command may rely on. The daemon says where its key files are, but it may be
 * compromised. A path therefore counts only if the daemon's user cannot change what it leads to. */
#ifndef CTL_SHARED_TRUST_H
#define CTL_SHARED_TRUST_H

#include "ctl/cluster/admin_list.h"

#include <linux/limits.h>

struct trust_request {
	const char *socket;
	const char *key_file;	     /* from --key, or NULL */
	const char *keys, *tls_keys; /* as the daemon names them; each may be NULL */
	bool is_quiet;		     /* a background check: no warnings, and stricter rules */
};

struct trust {
	char dir[PATH_MAX];	  /* of the cluster's files on this machine */
	char tls_keys[PATH_MAX];  /* "": none */
	struct admin_list admins; /* this node's cluster.admin_keys; empty if they are unknown */
};

/* Falls back to the default directory if the daemon's cannot be trusted. */
void trust_find(const struct trust_request *q, struct trust *ret);

/* Returns whether cluster.admin_keys has the key. */
bool trust_lists(const struct trust *t, const struct admin_public *key);

#endif
