/* A route's `match` setting: a tree of tests on a request. */
#ifndef CONFIG_ROUTING_CONDITION_H
#define CONFIG_ROUTING_CONDITION_H

#include "net/addr.h"
#include "regex/regex.h"

enum condition_kind {
	CONDITION_ALL,
	CONDITION_ANY,
	CONDITION_NONE,
	/* The leaves */
	CONDITION_CLIENT,
	CONDITION_METHOD,
	CONDITION_HOST,
	CONDITION_PATH,
	CONDITION_HEADER,
	CONDITION_COOKIE,
	CONDITION_QUERY,
	CONDITION_UP, /* servers of the backend `name`; `value` names one, or is NULL */
};

enum condition_test {
	CONDITION_EXISTS,
	CONDITION_EQUALS,
	CONDITION_STARTS,
	CONDITION_UNDER, /* a path by whole segments, or a host under a wildcard */
	CONDITION_REGEX,
};

struct config_condition {
	enum condition_kind kind;
	enum condition_test test;
	const struct config_condition *children;
	size_t n_children;
	const char *name;     /* of the header, cookie or query parameter */
	const char *value;    /* or the source of `regex` */
	const char *literal;  /* the path that `regex` matches in any case, or NULL */
	const char *variable; /* the environment variable that supplied `value`, or NULL */
	const struct regex *regex;
	struct addr_prefix network;
	int backend;
	unsigned at_least;
};

/* Returns the condition as one line. Without `redact`, different conditions give different lines. */
const char *condition_describe(struct arena *arena, const struct config_condition *c, bool redact);

/* Returns whether the condition can tell clients apart, by address, header or cookie. */
bool condition_tests_client(const struct config_condition *c);

/* Returns whether the condition has a test of this kind. */
bool condition_tests(const struct config_condition *c, enum condition_kind kind);

/* Returns whether a test of a header, a cookie or a parameter needs a value that a stranger does not know. */
bool condition_is_secret(const struct config_condition *c);

/* Returns whether the condition tests the host or the path. */
bool condition_tests_url(const struct config_condition *c);

/* Sets used[i] for each backend i whose servers the condition tests. */
void condition_mark_backends(const struct config_condition *c, bool *used);

#endif
