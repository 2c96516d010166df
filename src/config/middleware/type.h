/* The descriptor of a middleware type. Key tables, chains, route checks, --explain and the status
 * interfaces are all derived from it. The workers' hooks are in a higher layer: list-types.sh
 * finds each config_NAME_type in this folder and joins it with NAME_hooks (data/http/middleware.h). */
#ifndef CONFIG_MIDDLEWARE_TYPE_H
#define CONFIG_MIDDLEWARE_TYPE_H

#include "config/middleware/settings.h"
#include "config/reader/keys.h"

#include <stdio.h>

/* The destination of --explain and `diagnose`. */
struct config_explanation {
	const struct config *config;
	FILE *file;
};

enum { CONFIG_ORDER_OF_CHANGES = 400 };

struct config_middleware_type {
	/* The position among the keys of one group: a unique literal, on the descriptor's first line.
	 * 1xx see the responses of all others, and a CORS preflight request has no credentials. 2xx
	 * refuse requests before the costly authentication of 3xx. 4xx change admitted requests. */
	unsigned order;
	struct config_key key; /* fills the settings; nameless in a `second` type */
	size_t settings_size; /* of the type's own struct; 0: they are in struct config_middleware */
	const struct config_middleware_type *second; /* another type that this key configures */
	bool reroutes; /* changes the target or source of a response, so `show routes` lists it */

	/* Tests whether a group uses the type. By default, a flag must be true, a list must have
	 * elements, and any other key must be present. */
	bool (*is_on)(const struct config_middleware *m);
	/* Prints the type's lines for a group that uses it. Required. */
	void (*explain)(const struct config_middleware *m, const struct config_explanation *out);

	/* The rest is for access rules and limits (config/access/access.h), and only the class is required. */
	enum access_class rule_class;
	enum announced_rule kind; /* names the rule in messages, also on other nodes */
	/* Returns a digest of the settings that decide which requests pass. Nodes of different versions
	 * compare digests, so equal settings must keep theirs. The second adds what changes without a reload. */
	uint64_t (*digest)(const struct config_middleware *m);
	uint64_t (*digest_of_users)(
		const struct config_middleware *m, const struct access_users *now);
	/* Tests whether `have` stops every request that `want` stops. By default, the digests must be equal. */
	enum access_answer (*is_as_strict)(
		const struct config_middleware *have, const struct config_middleware *want);
	/* Tests whether the instance keeps out most of the internet. By default, it does. */
	enum access_answer (*restricts)(const struct config_middleware *m);
	/* Address lists only. Test whether the clients of a network pass, and return the listed networks. */
	enum access_answer (*admits)(
		const struct config_middleware *m, const struct addr_prefix *p);
	const struct addr_prefix *(*networks)(const struct config_middleware *m, size_t *ret_n);
	/* Authentication only. Tests whether it sets this request header. */
	bool (*sets_header)(const struct config_middleware *m, struct span name);
	/* Limits only. Returns the request header by which clients are counted, or NULL. */
	const char *(*counted_header)(const struct config_middleware *m);
};

/* All types, in chain order. */
extern const struct config_middleware_type *const config_middleware_types[];
extern const size_t config_n_types;
extern const struct config_middleware_type config_rate_limit_type, config_request_headers_type,
	config_challenge_type;

struct config_own_settings {
	struct config_own_settings *next;
	const struct config_middleware_type *type;
	max_align_t bytes[];
};

/* Returns the struct that the type's key fills: its own, which is NULL without the key, or `m`. */
const void *config_middleware_settings(
	const struct config_middleware *m, const struct config_middleware_type *t);

/* Tests whether a group uses a type. */
bool config_middleware_has(const struct config_middleware *m, size_t type);

/* Tests whether a group uses any type that the key of `type` configures. */
bool config_middleware_has_key(const struct config_middleware *m, size_t type);

/* Returns the group's last type that admits only some requests, so not `deny`, or NULL. */
const struct config_middleware_type *config_middleware_admission(const struct config_middleware *m);

/* Delays a limit by an identity header until authentication has set that header. Returns the index
 * of the group that `type` in group `at` must wait for, or n, the chain's length, if there is none. */
size_t config_middleware_waits_for(
	size_t type, const struct config_middleware *const *chain, size_t at, size_t n);

/* Returns a digest of a formatted string of up to 2 KiB. Add digests to combine them in any order. */
uint64_t config_digest_of(const char *format, ...) __attribute__((format(printf, 1, 2)));
uint64_t config_digest_networks(const struct addr_prefix *all, size_t n);
uint64_t config_digest_header(const char *purpose, const char *name); /* `name` may be NULL */

/* Prints one indented line. */
void config_explain(const struct config_explanation *out, const char *format, ...)
	__attribute__((format(printf, 2, 3)));

/* Prints a label and the first networks on one line, or nothing if n is 0. */
void config_explain_networks(const struct config_explanation *out, const char *label,
	const struct addr_prefix *all, size_t n);

#endif
