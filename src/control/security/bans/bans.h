/* The cluster-wide list of banned networks. A ban refuses a client's new connections and closes
 * its open ones. Behind a trusted proxy it applies to the address in the PROXY header. */
#ifndef CONTROL_SECURITY_BANS_BANS_H
#define CONTROL_SECURITY_BANS_BANS_H

#include "base/mono.h"
#include "control/security/bans/item.h"

#include <jansson.h>

struct bans;

struct bans_deps {
	struct event_base *base;
	struct event_log *event_log;
	struct workers *workers;
	struct servers *servers;
	struct cluster *cluster;
};

struct bans *bans_new(const struct bans_deps *deps);

/* Accepts NULL. */
void bans_free(struct bans *b);

/* Applies all ban items. Call after loading the saved state. */
void bans_apply_all(struct bans *b);

/* Add or remove a ban. Each returns NULL or an error message. Call state_save() afterwards. */
const char *bans_set(struct bans *b, const struct addr_prefix *p, const struct ban_value *v);
const char *bans_lift(struct bans *b, const struct addr_prefix *p);

/* Adds a ban for `bans import`, unless the network has a ban that lasts as long. The
 * workers get it a moment later. Returns NULL or an error message. */
const char *bans_import(struct bans *b, const struct addr_prefix *p, const struct ban_value *v);

/* Automatic bans take at most half of the list, and are evicted for an operator's bans. */
enum { BANS_AUTOMATIC_MAX = BANS_MAX / 2 };

/* Adds an automatic ban. At the limit, it replaces the one that expires first. Returns false if
 * the network is banned already, or if there is no room. */
bool bans_set_automatic(struct bans *b, const struct addr_prefix *p, const struct ban_value *v);

struct ban {
	struct addr_prefix prefix;
	struct ban_value value;
	struct mono due; /* expiry; zero for a permanent ban */
	uint64_t stamp,	 /* when (wall clock, ms) and by which node it was set */
		origin;
	bool is_automatic;
};

/* Returns the ban of exactly this network, or NULL. */
const struct ban *bans_find(const struct bans *b, const struct addr_prefix *p);

/* Enumerate the bans by network, IPv4 first. An entry is valid until the list changes. */
size_t bans_count(const struct bans *b);
const struct ban *bans_at(const struct bans *b, size_t i);

uint64_t ban_remaining_s(const struct ban *ban, struct mono now);

/* Tests whether a ban covers some address of `p`. Every ban matches NULL. */
bool ban_matches(const struct ban *ban, const struct addr_prefix *p);

/* Returns `show bans json` for the bans that match `p` as a new reference, or NULL if out of memory. */
json_t *bans_json(const struct bans *b, const struct addr_prefix *p);

#endif
