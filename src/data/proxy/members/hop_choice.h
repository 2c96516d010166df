/* Chooses the member for a request. Adds to runtime/forwarding/choice.h what only the worker knows:
 * the client's connection, its cookies, and the connects that have just failed. */
#ifndef DATA_PROXY_MEMBERS_HOP_CHOICE_H
#define DATA_PROXY_MEMBERS_HOP_CHOICE_H

#include "data/proxy/context.h"
#include "runtime/forwarding/choice.h"

struct hop_choice {
	struct forwarding_choice member;
	uint8_t retries; /* the lower setting of the two nodes if it is known, or HOP_ANY_RETRIES */
	bool waits;	 /* the member keeps the request during a restart; set by the caller */
	bool is_needed;	 /* no other node has a usable server, or a sticky cookie names this one */
	bool retires;	 /* a balancer would send a new connection for this host to another node */
};

/* Tests whether the link to a member may only be in a gap of some seconds, as the slow profile expects. */
static inline bool hop_expects_gaps(const struct http_exchange *x, uint64_t member)
{
	return loop_snapshot(x->conn->loop)->config->cluster.profile == PROFILE_SLOW &&
	       x->conn->http->proxy->blocked_member != member;
}

/* Chooses a member for a request that has the local route `route`, or NULL, among those that have not
 * been tried. Prefers x->spread.to, and avoids members to which a connect has just failed. */
struct hop_choice hop_choose(struct http_exchange *x, struct match_input *in,
	const struct config_route *route, const uint64_t *tried, size_t n_tried);

/* Tests whether the client's balancers mark this node as down, and as up another node that has a usable
 * server for the request. A new connection would then not lead back here. */
bool hop_is_up_elsewhere(
	struct http_exchange *x, struct match_input *in, const struct config_route *route);

/* Lists the members that take part in the route's `spread`, among those that have not been tried. Returns the
 * choice that applies without that key. */
struct forwarding_choice hop_list_copies(struct http_exchange *x, struct match_input *in,
	const struct config_route *route, const uint64_t *tried, size_t n_tried,
	struct forwarding_copies *ret);

/* Returns the backend whose sticky cookie counts: of a split, the first for which the request has one.
 * Returns NULL for a route without backends. `r` may be NULL. */
const struct config_backend *hop_cookie_backend(
	const struct match_input *in, const struct config_route *r);

enum hop_cookie { HOP_COOKIE_NONE, HOP_COOKIE_LOCAL, HOP_COOKIE_OTHER };

/* Tests whether the request has a sticky cookie of this backend, and whether that names another node. */
enum hop_cookie hop_read_cookie(const struct match_input *in, const struct config_backend *b);

/* Tests whether the request's sticky cookie names a server of the backend that still serves. */
bool hop_keeps_cookie(const struct match_input *in, const struct snapshot_backend *b);

/* Remember for a second that a connect has failed. The key is a backend slot or a node id. */
void hop_note_failure(struct http_proxy *proxy, uint64_t key);
bool hop_has_failed(struct http_proxy *proxy, uint64_t key);

/* Tests whether the client came through a balancer that might as well have chosen another node. Any
 * other client, such as that of a VIP, is bound to this node. */
bool hop_is_spread(struct http_exchange *x);

#endif
