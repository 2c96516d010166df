/* The public admin keys of a cluster, as cluster.conf and join tokens carry them.
 *
 * A token has them as `# admin KEY` lines after its cluster keys. The daemon's user may own
 * cluster.key, so such lines count only in a token. */
#ifndef CTL_CLUSTER_ADMIN_LIST_H
#define CTL_CLUSTER_ADMIN_LIST_H

#include "ctl/cluster/token.h"
#include "revision/admin_key.h"

enum { ADMIN_LIST_TEXT_SIZE = 32 + ADMIN_KEYS_MAX * (ADMIN_PUBLIC_TEXT_SIZE + 4) };

struct admin_list {
	struct admin_public keys[ADMIN_KEYS_MAX];
	size_t n;
	/* The setting in the text, without its semicolon. If it is missing, an empty span at the end of
	 * the cluster group, or a NULL span if that is missing too. */
	struct span setting;
};

/* Finds cluster.admin_keys in configuration text, and skips invalid keys. */
void admin_list_read(struct span conf, struct admin_list *ret);

/* Writes the setting without its semicolon, and returns `buf`. */
const char *admin_list_format(const struct admin_list *list, char buf[ADMIN_LIST_TEXT_SIZE]);

/* Moves the admin keys out of a token. */
void admin_list_take(struct token *t, struct admin_list *ret);

/* Adds admin keys to a token. Returns false if they do not fit. */
bool admin_list_put(struct token *t, const struct admin_list *list);

#endif
