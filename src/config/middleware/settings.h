/* A middleware group: the middleware keys of a route, of a listener or of a named middleware. */
#ifndef CONFIG_MIDDLEWARE_SETTINGS_H
#define CONFIG_MIDDLEWARE_SETTINGS_H

#include "config/config.h"
#include "config/reader/errors.h"
#include "http/template.h"
#include "regex/regex.h"

enum { CONFIG_TYPES_MAX = 24 }; /* middleware types (type.h) */

struct config_template {
	const struct http_template_part *parts;
	size_t n_parts;
	const char *text;
};

struct config_strings {
	const char **items;
	size_t n;
};

struct config_substitution {
	const struct regex *pattern; /* NULL: unused */
	const char *replacement;
};

/* The steps apply in the order of the members. NULL skips a step. */
struct config_rewrite {
	struct config_strings strip_prefixes;
	const struct regex *strip_regex; /* anchored at the start */
	const char *path;
	struct config_substitution substitution;
	const char *add_prefix;
	const char *host; /* or "{hostname}" */
	bool verbatim;
	bool has_star; /* one of strip_prefixes was written with a final slash and star */
};

struct config_redirect_regex {
	struct config_substitution substitution;
	uint16_t status;
};

struct config_forward_auth {
	const char *url;
	const char *authority, *target; /* the parts of the URL */
	int backend;			/* index into config.backends */
	uint64_t service;		/* a digest of that backend's servers */
	struct config_backend *implied; /* the URL's backend, if the file names none */
	struct config_strings copy_headers, copy_cookies;
	struct config_strings request_headers; /* empty: all */
	uint64_t timeout_ms;
};

/* Exactly one of body, unreadable, redirect and path is set. */
struct config_error_page {
	const struct config_status_range *statuses;
	size_t n_statuses;
	uint16_t status; /* 0: unchanged */
	const char *file, *type;
	struct span body;
	const char *unreadable; /* why `file` has not loaded; the entry is then skipped */
	const struct config_template *redirect;
	const struct config_template *path; /* requested from `backend` */
	int backend;
	bool local_only; /* responses from servers are kept */
	const struct config_header *headers;
	size_t n_headers;
};

struct config_auto_ban {
	uint32_t id; /* 0: off. Equal rules have one id on all nodes, and share their counters. */
	const struct config_status_range *statuses;
	size_t n_statuses;
	uint32_t failures;
	uint64_t within_ms, duration_ms;
	const struct addr_prefix *exempt;
	size_t n_exempt;
};

/* Tests whether a response with this status is an offense. */
bool config_auto_ban_counts(const struct config_auto_ban *rule, unsigned status);

enum config_challenge_by { CHALLENGE_BY_SOURCE, CHALLENGE_BY_ROUTE };

struct config_challenge {
	struct config_rate_limit rate; /* a count of 0 challenges every client */
	enum config_challenge_by by;
	unsigned difficulty; /* in bits */
	uint64_t duration_ms;
	const struct addr_prefix *exempt;
	size_t n_exempt;
};

struct config_middleware {
	struct config_middleware *next; /* in config.middleware */
	const char *name;		/* NULL: part of a route or listener */
	struct config_place place;	/* of a named group that is not discovered */
	/* The groups that run before this one, with nested lists expanded. They are named, except for those
	 * that config/sites/inherit.c adds. */
	const struct config_middleware **uses;
	size_t n_uses;
	bool has_key[CONFIG_TYPES_MAX];
	struct config_own_settings *own; /* of the types with a settings_size */

	/* The settings of the types that other code reads too. */
	const struct addr_prefix *allow, *deny; /* client networks; a client must pass both lists */
	size_t n_allow, n_deny;
	const struct addr_set *allow_set, *deny_set; /* the same networks, for lookups */
	struct config_headers headers;
	struct config_auth auth;
	struct config_compress compress;
	uint64_t max_body; /* 0: no limit */
	struct config_request_limit limit;
	struct config_request_limit in_flight; /* uses rate.count, by and header */
	struct config_auto_ban auto_ban;
	struct config_challenge challenge;
	struct config_rewrite rewrite;
	struct config_redirect_regex redirect;
	struct config_forward_auth forward_auth;
	const struct config_error_page *error_pages;
	size_t n_error_pages;
};

enum {
	CONFIG_USES_MAX = 32,
	CONFIG_CHAIN_MAX = 2 * (CONFIG_USES_MAX + 1),
	CONFIG_PAGE_MAX = 1 << 20, /* bytes in an error page */
};

/* Lists the groups that a request passes, in order, and returns their number. A group that is listed
 * twice runs only at its first position. `route` is NULL for requests that match no route. */
size_t config_middleware_chain(const struct config_listener *l, const struct config_route *route,
	const struct config_middleware *ret[CONFIG_CHAIN_MAX]);

/* Tests whether `m` has a `redirect_regex`, other than a `redirectscheme` to the listener's own scheme. */
bool config_middleware_redirects(const struct config_middleware *m, bool has_tls);

/* Tests whether the route exists for its `redirect_regex`: the other requests get 404, or the 418 of
 * Traefik's noop@internal. For status only; as an access rule, such a route still refuses. */
bool config_route_redirects_by_regex(const struct config_route *route);

/* Tests for Authorization and Cookie, which authentication may replace but must first read. */
bool config_is_credential_header(const char *name);

/* Tests whether the group's authentication sets this header, so that the client's is removed. */
bool config_is_identity_header(const struct config_middleware *m, const char *name);

/* Returns the next of those headers, or NULL. *at starts as 0. */
const char *config_next_identity_header(const struct config_middleware *m, size_t *at);

/* Returns the enum access_class of each type in the group itself. */
unsigned config_middleware_classes(const struct config_middleware *m);

/* Tests whether a group, which may be NULL, or one that it uses has a login or an address list. */
bool config_middleware_protects(const struct config_middleware *m);

/* Tests whether one of two groups comes from a container's labels. */
static inline bool config_either_is_label(
	const struct config_middleware *a, const struct config_middleware *b)
{
	return (a->name && !a->place.file) || (b->name && !b->place.file);
}

static inline bool config_rewrites_path(const struct config_rewrite *r)
{
	return r->strip_prefixes.n > 0 || r->strip_regex || r->path || r->substitution.pattern ||
	       r->add_prefix;
}

#endif
