/* A node's cluster files: cluster.conf, cluster.key and tls.key. The functions print their errors. */
#ifndef CTL_CLUSTER_FILES_H
#define CTL_CLUSTER_FILES_H

#include "ctl/cluster/token.h"

/* Writes the files for a token, and the directory if it is missing. Never changes an existing file:
 * one with other contents is an error. Leaves no new file behind after an error. */
bool cluster_files_write(const char *dir, const struct token *t);

/* Reads the files back. Prints a note if cluster.conf has settings that a token cannot carry. */
bool cluster_files_read(const char *dir, struct token *ret);

/* Appends an address to TOKEN_PEERS or TOKEN_VIPS, unless it is there. */
void cluster_files_add_address(struct token *t, enum token_field field, const char *address);

#endif
