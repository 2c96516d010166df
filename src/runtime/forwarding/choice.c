#include "runtime/forwarding/choice.h"

#include "config/routing/check.h"
#include "config/routing/condition.h"
#include "hostmatch/directory_pattern.h"
#include "http/path.h"
#include "http/readings.h"

struct search {
	const struct forwarding *table;
	const struct forwarding_request *request;
	struct own_request own;
	int32_t own_rank, rank; /* of this node's route, or -1, and of the candidates' */
	uint64_t client, score;
	struct forwarding_choice result;
};

static __attribute__((noinline)) bool has_several_readings(struct span path)
{
	struct http_readings readings;

	return !http_readings_list(path, &readings) || readings.n > 1;
}

/* Tests whether the request may have missed one of this node's routes because that route excludes the
 * client, or because the path is spelled so as to avoid a guard. */
static bool may_evade_route(const struct own_request *own, int32_t rank)
{
	const struct config_listener *l = own->listener;
	struct span path = own->in->request->path;
	bool is_protected = false;

	for (int at = hostmatch_find(l->match, own->in->host); at != HOSTMATCH_NONE;
		at = l->hosts[at].next)
		for (size_t i = 0; i < l->hosts[at].n_routes; i++) {
			const struct config_route *r = &l->routes[l->hosts[at].routes[i]];

			if (r->match && r->action == ACTION_BACKEND &&
				condition_tests_client(r->match) &&
				forwarding_own_rank(r, own->in->host) >= rank &&
				(!http_path_is_plain(path) ||
					http_path_begins(path, span_str(r->path))))
				return true;
			is_protected |=
				r != own->route && (r->match || config_route_is_protected(r));
		}
	return is_protected && path.n > 0 && path.p[0] == '/' && !http_path_is_plain(path) &&
	       has_several_readings(path);
}

/* Tests whether another node's route is the counterpart of this node's, or takes precedence. A
 * wildcard keeps serving a name whose own node cannot, as it does for a balancer. */
static bool is_relevant(
	const struct search *s, const struct announced_route *theirs, int32_t rank, bool serves)
{
	const struct config_route *own = s->request->own.route;
	bool is_backend = theirs->flags & ANNOUNCED_BACKEND;

	if (!is_backend && !(theirs->flags & ANNOUNCED_USABLE && theirs->pattern[0]))
		return false;
	if (!own)
		return serves || theirs->pattern[0];
	if (rank == s->own_rank)
		return is_backend && (own->action == ACTION_BACKEND || own->closed) &&
		       (!own->match || theirs->condition == own->match_digest);
	return rank > s->own_rank && forwarding_may_yield(own) && !theirs->condition &&
	       (serves || own->n_names == 0 ||
		       forwarding_host_rank(rank) == forwarding_host_rank(s->own_rank));
}

static const char *why_refused(const struct search *s, const struct forwarding_listener *l,
	enum member_verdict verdict, bool rewrites, int32_t rank)
{
	if (!forwarding_reaches(
		    s->table, &s->request->arrival, l, s->own.in->host, rank == s->own_rank))
		return "no common VIP or balancer leads the client there";
	if (verdict == MEMBER_WEAKER || (rank != s->own_rank && may_evade_route(&s->own, rank)))
		return "its guards differ from those of this node, or it needs a client "
		       "certificate";
	if (rewrites && protection_rewrite_may_evade(
				s->request->arrival.listener->routes, l->routes, &s->own))
		return "it rewrites the path, and lacks a guard that this node has on the host";
	return NULL;
}

static bool is_sticky(const struct search *s, uint64_t node)
{
	const struct sticky *secrets = s->own.snapshot->sticky;

	for (size_t i = 0; secrets && i < s->request->n_cookies; i++)
		if (sticky_names_node(secrets, s->request->cookies[i], node))
			return true;
	return false;
}

static bool is_excluded(const struct forwarding_request *r, uint64_t node)
{
	for (size_t i = 0; i < r->n_excluded; i++)
		if (r->excluded[i] == node)
			return true;
	return false;
}

static uint64_t mix(uint64_t x)
{
	x = (x ^ x >> 32) * UINT64_C(0x9e3779b97f4a7c15);
	x = (x ^ x >> 29) * UINT64_C(0xbf58476d1ce4e5b9);
	return x ^ x >> 32;
}

static void add_candidate(struct search *s, const struct forwarding_listener *l, bool is_usable)
{
	bool sticky = is_sticky(s, l->node->id);
	uint64_t score = (uint64_t)sticky << 63 | (uint64_t)is_usable << 62 |
			 mix(s->client ^ l->node->id) >> 2;

	if (s->result.n_candidates++ > 0 && score <= s->score)
		return;
	s->score = score;
	s->result.to = l;
	s->result.is_usable = is_usable;
	s->result.is_sticky = sticky;
}

static void consider(struct search *s, const struct forwarding_listener *l)
{
	const struct forwarding_request *r = s->request;
	const struct announced_route *theirs;
	bool rewrites;
	enum member_verdict verdict = protection_judge(l->routes, &s->own, &theirs, &rewrites);
	bool is_available = l->node->is_live && l->node->key && !is_excluded(r, l->node->id);
	const char *why;
	int32_t rank;

	if (!theirs)
		return;
	rank = forwarding_rank(theirs->pattern, theirs->path, theirs->flags & ANNOUNCED_EXACT);
	if (rank < s->rank ||
		!is_relevant(s, theirs, rank, is_available && theirs->flags & ANNOUNCED_USABLE))
		return;
	why = why_refused(s, l, verdict, rewrites, rank);
	if (!why && rank > s->rank) {
		s->rank = rank;
		s->result = (struct forwarding_choice){.is_foreign = rank > s->own_rank};
	}
	if (!why && !is_available)
		why = l->node->key ? "it is down" : "it has other keys in cluster.tls_keys";
	if (!why)
		add_candidate(s, l, verdict == MEMBER_SERVES);
	else if (r->on_refusal)
		r->on_refusal(r->arg, l, why);
}

/* The identity of a client certificate would not reach the other node's server. */
static bool asks_for_certificate(const struct own_request *own)
{
	const struct config_tls *tls = own->listener->tls;

	return tls && tls->n_mtls > 0 && mtls_policy_for(certs_policies(tls->certs), own->in->host);
}

/* Tests for the 404 page of a listener, which is no guard. */
static bool is_not_found_page(const struct config_route *r)
{
	return r->action == ACTION_RESPOND && r->respond.status == 404 && r->n_names == 0 &&
	       !r->middleware && forwarding_may_yield(r);
}

struct forwarding_choice forwarding_choose(
	const struct forwarding *f, const struct forwarding_request *r)
{
	const struct config_route *route = r->own.route;
	struct search s = {.table = f, .request = r, .own = r->own, .rank = -1};
	uint8_t source[ADDR_SOURCE_BYTES] = {0};

	if (!r->arrival.listener || asks_for_certificate(&r->own))
		return s.result;
	s.own_rank = route ? forwarding_own_rank(route, r->own.in->host) : -1;
	if (route && is_not_found_page(route))
		s.own.route = NULL;
	if (r->own.in->client)
		addr_source_key(r->own.in->client, source);
	for (size_t i = 0; i < sizeof(source); i++)
		s.client = s.client * 257 + source[i];
	for (const struct forwarding_listener *l = f->listeners; l < f->listeners + f->n_listeners;
		l++)
		if (!l->node->is_self && l->has_tls == r->arrival.listener->has_tls)
			consider(&s, l);
	return s.result;
}

/* A local response for any host is only a fallback. */
bool forwarding_route_serves_host(const struct snapshot *v, const struct generation *g,
	const struct config_route *r, struct span host)
{
	const struct snapshot_directory *d = v->directory;
	uint64_t others = d ? d->hosts->tags : 0;

	if (r->closed || (r->n_names == 0 && r->action != ACTION_BACKEND) ||
		!forwarding_route_is_usable(v, g, r))
		return false;
	for (unsigned tag = 1; d && tag < DIRECTORY_TAGS && d->own[tag]; tag++)
		others &= ~(UINT64_C(1) << tag);
	return !d || forwarding_host_rank(forwarding_own_rank(r, host)) >=
			     (int32_t)directory_pattern_length(d->hosts, host, others);
}
