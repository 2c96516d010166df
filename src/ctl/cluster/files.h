/* A node's cluster files: cluster.conf, cluster.key, tls.key and admin.key. The functions print
 * their errors. */
#ifndef CTL_CLUSTER_FILES_H
#define CTL_CLUSTER_FILES_H

#include "ctl/cluster/admin_list.h"

#include <sys/stat.h>

struct file_access {
	mode_t mode;
	uid_t owner; /* Only root sets these two. -1 stands for the caller's. */
	gid_t group;
};

/* Prints "cannot VERB PATH" with the errno `error`. Returns false. */
bool cluster_files_fail(const char *verb, const char *path, int error);

/* Creates a complete file atomically. Fails if it exists. */
bool cluster_files_create(const char *path, struct span data, struct file_access access);

/* Returns false if the directory has a cluster key, and then lists all the files that it has. */
bool cluster_files_are_absent(const char *dir);

/* Writes the files for a token, and the directory if it is missing. Never changes an existing file:
 * one with other contents is an error. Leaves no new file behind after an error. */
bool cluster_files_write(const char *dir, const struct token *t);

/* Writes admin.key for the calling user alone, and the directory if it is missing. Fails if it exists. */
bool cluster_files_write_admin_key(const char *dir, const struct admin_key *key);

/* Replaces a file atomically. The new one gets the owner, mode and times of `old`. */
bool cluster_files_replace(const char *path, const char *text, const struct stat *old);

/* Updates the time of cluster.conf, which lets a node that has left join again at its next start. */
void cluster_files_touch(const char *dir);

/* Reads the files back. Prints a note if cluster.conf has settings that `join` does not write. */
bool cluster_files_read(const char *dir, struct token *ret);

/* Puts admin.key into the token. Fails if the cluster does not trust that key. */
bool cluster_files_read_admin_key(const char *dir, struct token *t);

/* Appends an address or a host name to a list, unless it is there. */
void cluster_files_add_address(struct token *t, enum token_field field, const char *address);

#endif
