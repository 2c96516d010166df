/* Keeps a request for a folder from getting a file that has an access rule under its own URL. That matters
 * where the client does not name the file: for a page without its ending, an index, a fallback, a 404 page, a
 * listing and a rewrite. Thread-safe. */
#ifndef RUNTIME_ACCESS_FOLDER_H
#define RUNTIME_ACCESS_FOLDER_H

#include "base/wire.h"
#include "config/config.h"
#include "runtime/match.h"

/* A request that has passed the middleware of a `files` route. in->listener must be set. */
struct folder_request {
	const struct config_route *route;
	struct match_input *in;
	/* Tests whether it has passed a rule that another route has added (added.h). */
	bool (*has_passed)(const struct folder_request *q, const struct access_rule *rule);
};

/* A public entry for exactly one path can only be meant for the page or the index that it leads to. */
static inline bool folder_is_opened_on_purpose(const struct folder_request *q)
{
	return q->route->exact && q->route->is_public;
}

/* Tests whether a request for `directory` + `name` would meet an access rule that this one has not passed.
 * `directory` is a decoded path within the folder. */
bool folder_protects(const struct folder_request *q, const char *directory, const char *name);

/* Does the same with less work for the page of the request's own `path`, which no rewrite has changed. */
bool folder_protects_page(const struct folder_request *q, const char *path);

/* Tests whether a rewrite to `path`, which is decoded, evades a rule that rewritten_evades_rule() misses. */
bool folder_refuses_rewrite(const struct folder_request *q, const char *path);

/* Writes the value of FILES_HEADER_LISTING for a directory whose path ends with a slash. */
void folder_write_protected_names(
	const struct folder_request *q, const char *directory, struct wire_writer *w);

/* Tests whether other routes share the request's host. */
bool folder_has_other_routes(const struct folder_request *q);

#endif
