/* Describes what protects a request, and compares two such descriptions. A guard is identified by
 * its settings, so the name of a middleware and its place in a chain do not matter. The checks of
 * rewrites, of discovered routes and of cluster members all use this comparison. Thread-safe. */
#ifndef CONFIG_ACCESS_ACCESS_H
#define CONFIG_ACCESS_ACCESS_H

#include "config/middleware/settings.h"
#include "hostmatch/announced_route.h"

struct mtls_policy;

/* Two lists of encoded guards. Those of the host come from the listener. */
struct protection {
	struct span of_host, of_route;
};

enum { GUARDS_BYTES_MAX = ANNOUNCED_RULE_BYTES * ((CONFIG_USES_MAX + 1) * CONFIG_TYPES_MAX + 3) };

/* Finds the current contents of a user file. Without it, or if it returns NULL, the users that were
 * loaded with the configuration count. */
struct access_users {
	const struct users *(*find)(const void *arg, const char *path);
	const void *arg;
};

/* Encode guards into `buf`. `users` and `policy`, the host's client certificate policy, may be NULL. */
struct span guards_of_host(const struct config_listener *l, const struct mtls_policy *policy,
	const struct access_users *users, uint8_t buf[GUARDS_BYTES_MAX]);
struct span guards_of_route(const struct config_route *r, const struct access_users *users,
	uint8_t buf[GUARDS_BYTES_MAX]);

/* The guards that a comparison covers. */
enum guards_scope {
	GUARDS_ADMISSION, /* guards that admit only chosen clients: GUARDS_ACCESS without `deny` */
	GUARDS_ACCESS,
	GUARDS_LIMIT_KINDS, /* all, but the settings of limits may differ */
	GUARDS_KINDS,	    /* all, but any settings may differ */
	GUARDS_ALL,
};
enum { GUARDS_NONE = -1 };

/* Returns the kind of a guard that `want` has and `have` lacks, or GUARDS_NONE. Access guards come
 * first. A guard with other settings counts as missing. A refusal satisfies every guard. A digest of
 * 0 stands for unknown settings, and matches any guard of its kind. */
int protection_lacks(struct protection have, struct protection want, enum guards_scope scope);

bool protection_has(struct protection p, enum announced_rule kind);

/* Tests for a guard of GUARDS_ADMISSION. */
bool protection_admits_few(struct protection p);

/* Returns words such as "an allow list". */
const char *access_rule_name(int kind);

#endif
