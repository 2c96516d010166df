#include "config/access/listing.h"

#include "config/routing/condition.h"
#include "tls/certs.h"
#include "tls/mtls_policy.h"

struct announced_route route_listing_entry(const struct config_listener *l, size_t route)
{
	const struct config_route *r = &l->routes[route];
	unsigned flags =
		(route >= l->n_routes - l->n_discovered ? ANNOUNCED_DISCOVERED : 0) |
		(config_route_can_be_forwarded(r) ? ANNOUNCED_BACKEND : 0) |
		(r->may_inherit ? ANNOUNCED_INHERITS : 0) |
		(r->forward ? 0 : ANNOUNCED_NO_FORWARD) |
		(r->match && r->has_private_match ? ANNOUNCED_PRIVATE_CONDITION : 0) |
		(r->match && condition_tests_client(r->match) ? ANNOUNCED_TESTS_CLIENT : 0);
	uint64_t condition = r->match ? r->match_digest : 0;

	if (r->private_path) {
		flags |= ANNOUNCED_PRIVATE_PATH | ANNOUNCED_PRIVATE_CONDITION;
		condition = (condition + r->private_path) | 1;
	} else {
		flags |= (r->exact ? ANNOUNCED_EXACT : 0) | (r->any_case ? ANNOUNCED_ANY_CASE : 0) |
			 (r->all_endings ? ANNOUNCED_ALL_ENDINGS : 0);
	}
	return (struct announced_route){.pattern = "",
		.path = r->private_path ? "" : r->path,
		.flags = (uint16_t)flags,
		.priority = r->priority,
		.condition = condition};
}

static struct span encode(
	const struct route_listing *to, struct access_set rules, uint8_t buf[ACCESS_ENCODED_MAX])
{
	if (to->users)
		rules.users = *to->users;
	return access_encode(rules, buf);
}

static void list_host_rules(
	const struct route_listing *to, const char *pattern, const struct mtls_policy *policy)
{
	uint8_t buf[ACCESS_ENCODED_MAX];

	to->put(to->arg,
		&(struct announced_route){.pattern = pattern,
			.path = "",
			.flags = ANNOUNCED_HOST_RULES | ANNOUNCED_INHERITS,
			.rules = encode(to, access_of_host(to->listener, NULL, policy), buf)},
		NULL);
}

static void list_route(const struct route_listing *to, size_t route)
{
	const struct config_route *r = &to->listener->routes[route];
	struct announced_route entry = route_listing_entry(to->listener, route);
	uint8_t buf[ACCESS_ENCODED_MAX];

	entry.rules = encode(to, access_of_route(r), buf);
	if (r->n_names == 0)
		to->put(to->arg, &entry, r);
	for (size_t i = 0; i < r->n_names; i++) {
		entry.pattern = r->names[i];
		to->put(to->arg, &entry, r);
	}
}

void route_listing_run(const struct route_listing *listing)
{
	const struct mtls_policies *p = listing->certs ? certs_policies(listing->certs) : NULL;
	const struct config_listener *l = listing->listener;
	size_t n_policies = p ? p->n : 0;

	list_host_rules(listing, "", n_policies > 0 ? &p->all[0] : NULL);
	for (size_t i = 1; i < n_policies; i++)
		for (size_t k = 0; k < p->conf[i].n_hosts; k++)
			list_host_rules(listing, p->conf[i].hosts[k], &p->all[i]);
	/* The position decides a tie, so a site follows its entries. */
	for (size_t i = 0, site = 0; site < l->n_routes; site = i) {
		while (++i < l->n_routes && l->routes[i].nesting > 0)
			list_route(listing, i);
		if (!config_route_lacks_container(&l->routes[site]))
			list_route(listing, site);
	}
}

void route_listing_run_away(const struct route_listing *listing)
{
	for (size_t i = 0; i < listing->listener->n_routes; i++)
		if (config_route_lacks_container(&listing->listener->routes[i]) &&
			listing->listener->routes[i].closed_by != CLOSED_BY_ENTRYPOINT)
			list_route(listing, i);
}
