/* Adds the texts that `shared` stands for to a load: cluster.conf, and the revision's file. */
#ifndef CONFIG_SHARED_SOURCE_H
#define CONFIG_SHARED_SOURCE_H

#include "base/textfile.h"
#include "config/reader/keys.h"
#include "config/shared.h"

enum config_revision_from {
	REVISION_FROM_STATE_DIR,
	REVISION_FROM_RUNNING, /* `bytes` have been loaded before */
	REVISION_FROM_CALLER,
};

/* Set the first four members. The others must outlive a load that runs out of memory. */
struct config_shared_source {
	enum config_revision_from from;
	struct span bytes;   /* empty: no revision */
	bool is_waiting;     /* load only the node's own settings */
	const char *problem; /* for struct config_shared */

	struct config_text **text; /* the load's reference, which an extended text replaces */
	struct textfile stored;
	struct revision *revision;
	struct revision_content content;
};

/* Creates r->config->shared, and includes cluster.conf if the file has no cluster group. That may give
 * r->config->user a default. Both functions parse again into `parsed`, and return false after an error. */
bool config_shared_begin(struct config_reader *r, struct config_shared_source *s, config_t *parsed);

/* Verifies the revision and merges it. r->config->state_dir must have its default. */
bool config_shared_add_revision(
	struct config_reader *r, struct config_shared_source *s, config_t *parsed);

void config_shared_source_release(struct config_shared_source *s);

/* The members of the rows for `shared`, and for an element of cluster.admin_keys. */
config_read_fn config_read_shared, config_read_admin_key;
config_show_fn config_show_shared;

#define CONFIG_KEY_ADMIN_KEYS                                                                      \
	{                                                                                          \
		.name = "admin_keys", .type = CONFIG_LIST, .read = config_read_admin_key,          \
		.max = ADMIN_KEYS_MAX, .expected = "a list of public keys",                        \
		CONFIG_ELEMENTS(config_cluster, admin_keys, n_admin_keys)                          \
	}

/* Returns the revision's copy of the file that a setting of the shared file names. Reports an error
 * and returns NULL if there is none. */
const struct revision_file *config_shared_file(struct config_reader *r, const config_setting_t *s);

#endif
