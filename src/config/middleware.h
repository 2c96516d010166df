/* The settings of rate limits, headers, basic authentication and compression.
 * config/middleware/settings.h has the other kinds of middleware. */
#ifndef CONFIG_MIDDLEWARE_H
#define CONFIG_MIDDLEWARE_H

#include "http/coding.h"
#include "net/addr.h"

/* Where a rate limit is counted: on each node, across the cluster, or in Redis. */
enum config_limit_store { LIMIT_LOCAL, LIMIT_CLUSTER, LIMIT_REDIS };

/* What happens to requests while Redis is unavailable. ON_FAILURE_COUNT_LOCALLY applies if on_failure is
 * not set, and has no name in the file. */
enum config_on_failure { ON_FAILURE_COUNT_LOCALLY, ON_FAILURE_ALLOW, ON_FAILURE_DENY };

struct config_rate_limit {
	uint32_t count; /* 0: no rate limit */
	uint64_t per_ms;
	uint32_t burst;
	enum config_limit_store store;
	bool is_inherited; /* a copy for an entry of `paths`, which uses the original's counters */
};

/* A header to set, or to remove if value is NULL. */
struct config_header {
	const char *name, *value;
	const struct config_template *template; /* computes the value; may be NULL */
	const struct regex *regex;		/* edits the received lines; may be NULL */
	const char *replacement;
	bool each; /* `regex` applies to each element of a comma-separated list */
	bool add;  /* keeps the existing lines */
	const struct addr_prefix *except; /* the clients that get no such line */
	size_t n_except;
};

/* The key by which requests are counted. */
enum config_limit_by { LIMIT_BY_SOURCE, LIMIT_BY_HOST, LIMIT_BY_HEADER };

struct config_request_limit {
	struct config_rate_limit rate;
	const char *name; /* of its named middleware; NULL: it belongs to a route */
	enum config_limit_by by;
	const char *header; /* LIMIT_BY_HEADER; a request without it is counted by its source */
	uint32_t table;	    /* index into load.per_limit */
	enum config_on_failure on_failure; /* LIMIT_REDIS */
};

/* A route's header edits. Setting a header replaces any existing value. */
struct config_headers {
	const struct config_header *request_set, *response_set;
	size_t n_request_set, n_response_set;
	const struct config_header *request_remove, *response_remove;
	size_t n_request_remove, n_response_remove;
};

/* Basic authentication. */
struct config_auth {
	const char *realm;
	const char *file;	 /* NULL: the users are in the configuration */
	const char *shared_file; /* the users are in this file of the revision; may be NULL */
	struct users *users; /* a reference to the users at load time; NULL: no authentication */
	const char *user_header; /* gets the user's name; may be NULL */
	bool forward;		 /* pass the Authorization header to the server */
};

/* Response compression. */
struct config_compress {
	bool on;
	const enum http_encoding *encodings; /* in order of preference */
	size_t n_encodings;
	const char **types; /* media types; * is a wildcard */
	size_t n_types;
	uint64_t min_length; /* bytes; responses of unknown length are compressed */
	unsigned level;	     /* 1 … 9, or 0 if not set */
};

#endif
