/* `cluster init --shared`: turns a machine's working configuration into the first revision of a new
 * cluster. */
#ifndef CTL_CLUSTER_SHARING_H
#define CTL_CLUSTER_SHARING_H

#include "ctl/cluster/token.h"

/* Writes the cluster's files to `dir`, stores the revision, replaces `file`, and prints what it did.
 * `all` has every field of the new cluster. If an earlier `init` has left keys in `dir`, they replace
 * those of `all`. It adds TOKEN_HOSTS. After an error, it prints why and has changed nothing. */
bool sharing_begin(const char *file, const char *dir, bool keeps_tls_keys, struct token *all);

#endif
