/* Applies one `rewrite` to a path. The workers, the check for unprotected routes and `diagnose` all
 * use it, so they agree on the path that a server gets. No allocation; any thread. */
#ifndef CONFIG_MIDDLEWARE_PATH_REWRITE_H
#define CONFIG_MIDDLEWARE_PATH_REWRITE_H

#include "config/middleware/settings.h"
#include "http/head.h"

/* The spans point into the struct or into the original path. */
struct path_rewrite {
	struct span path;
	bool is_empty; /* nothing is left of the path, which is then "/" */
	bool has_regex_matched;
	/* The values of X-Forwarded-Prefix and X-Replaced-Path; empty if the header is not sent. */
	struct span stripped_prefix, replaced_path;
	uint8_t _stripped[HTTP_HEAD_MAX], _result[HTTP_HEAD_MAX];
};

/* Returns REGEX_MATCH if a step applied, REGEX_NO_MATCH if none did, or an error, after which *ret is
 * invalid. `is_empty` comes from the previous rewrite of the request. `path` must not point into *ret. */
enum regex_result path_rewrite_apply(const struct config_rewrite *conf, struct span path,
	bool is_empty, struct path_rewrite *ret);

#endif
