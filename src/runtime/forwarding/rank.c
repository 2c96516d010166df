#include "runtime/forwarding/rank.h"

#include "config/access/listing.h"
#include "config/routing/condition.h"

const char *forwarding_pattern(const struct config_route *r, struct span host)
{
	const char *best = "";

	for (size_t i = 0; i < r->n_names; i++) {
		bool is_wildcard = r->names[i][0] == '*';
		struct span name = span_str(r->names[i] + is_wildcard);

		if (!is_wildcard && span_eq(host, name))
			return r->names[i];
		if (is_wildcard && host.n >= name.n && name.n >= strlen(best) &&
			span_eq(span_of(span_end(host) - name.n, name.n), name))
			best = r->names[i];
	}
	return best;
}

struct announced_route forwarding_own_entry(
	const struct config_listener *l, const struct config_route *r, struct span host)
{
	struct announced_route entry = route_listing_entry(l, (size_t)(r - l->routes));

	entry.pattern = forwarding_pattern(r, host);
	return entry;
}

/* A discovered route's priority only orders it among other discovered routes, so it counts as 0. */
static int32_t priority_of(const struct announced_route *r)
{
	return r->flags & ANNOUNCED_DISCOVERED ? 0 : r->priority;
}

bool forwarding_yields(const struct config_listener *l, const struct config_route *own,
	struct span host, const struct announced_route *theirs)
{
	struct announced_route ours = forwarding_own_entry(l, own, host);
	int32_t rank = forwarding_rank(&ours);

	/* A local response for some requests, such as /health or a blocking rule, is the node's own. */
	if (!config_route_can_be_forwarded(own) && !own->closed &&
		(own->path[0] || own->exact || own->match))
		return false;
	/* A rank ignores a secret path and a condition on the URL, so it would understate this
	 * route. */
	if (own->private_path || (own->match && condition_tests_url(own->match)))
		return false;
	if (priority_of(&ours) > 0 && priority_of(&ours) > priority_of(theirs))
		return false;
	/* As on one node, a container's route overrides one from the file only with a more specific
	 * host or a longer path. An exact path or a condition is not enough. */
	if (theirs->flags & ~ours.flags & ANNOUNCED_DISCOVERED)
		rank |= RANK_EXACT | RANK_MATCH;
	return forwarding_rank(theirs) > rank;
}
