/* Reads middleware groups. Routes, HTTP listeners and named middleware share these keys. */
#ifndef CONFIG_MIDDLEWARE_GROUP_H
#define CONFIG_MIDDLEWARE_GROUP_H

#include "config/middleware/type.h"
#include "config/reader/keys.h"

/* The kinds of configuration group that have middleware keys. Stream listeners and their routes
 * have them only to report that they need HTTP mode. */
enum config_owner { OWNER_ROUTE, OWNER_LISTENER, OWNER_NAMED, OWNER_STREAM };

enum { CONFIG_OWNER_KEYS_MAX = 40 + CONFIG_TYPES_MAX };

/* Copies the table `own` to `buf`, appends the middleware keys that it lacks, and returns `buf`. A
 * listener thus keeps its own `allow`, `deny` and `rate_limit`, which apply to connections. */
const struct config_key *config_with_middleware_keys(const struct config_key *own,
	enum config_owner owner, struct config_key buf[CONFIG_OWNER_KEYS_MAX]);

/* Adds an empty group to r->config. */
struct config_middleware *config_middleware_new(struct config_reader *r);

/* Returns the struct that the type's key fills, and adds it to `m` if the type has its own. */
void *config_middleware_add_settings(
	struct arena *arena, struct config_middleware *m, const struct config_middleware_type *t);

/* Reads `auto_ban` of a passthrough or TCP listener into a new group, and stores it in *to. */
config_read_fn config_read_stream_auto_ban;

/* Read the status of a redirect, or of a response with a body, into a uint16_t. */
config_read_fn config_read_redirect_status, config_read_respond_status;

/* Tests whether an entry of request_set or response_set has this key, in any letter case. */
bool config_is_header_key(const char *name);

/* Reads a media type into a const char *. */
config_read_fn config_read_media_type;

/* Reads a template with at least one variable into a const struct config_template *. */
config_read_fn config_read_hash_key;

/* Reads the top-level list into r->config. The backends and Redis must have been read. */
config_read_fn config_read_named_middleware;

/* Reads one more named group. An invalid one is reported and not added. */
void config_add_named_middleware(struct config_reader *r, const config_setting_t *s);

/* Sets used[i] for each backend that a middleware names. */
void config_middleware_mark_backends(const struct config *c, bool *used);

/* Appends the backends that forward auth URLs imply. They have no settings of their own in the
 * file, so this runs after all checks. */
void config_middleware_add_backends(struct config_reader *r, const config_setting_t *root);

/* Releases the references that the groups hold. */
void config_middleware_release(struct config *c);

#endif
