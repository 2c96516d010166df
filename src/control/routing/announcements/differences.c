#include "control/routing/announcements/differences.h"

#include "base/fnv.h"
#include "config/access/protected_routes.h"
#include "config/reader/index.h"
#include "control/core/problems/problems.h"
#include "control/routing/announcements/internal.h"
#include "runtime/access/members.h"
#include "runtime/snapshot.h"

#include <stdarg.h>

struct comparison {
	struct differences *result;
	const struct announcements *announcements;
	const struct snapshot *snapshot;
	struct arena *arena;
	uint64_t peers[DIRECTORY_TAGS]; /* the other listeners that share a backend with each */
	const struct route_table *tables[DIRECTORY_TAGS];
	struct config_index listed; /* a pattern without its "*" -> uint64_t *, its listeners */
	struct config_index seen;   /* the hosts and paths that were compared */
};

/* Adds a difference, unless the host has one. */
static __attribute__((format(printf, 3, 4))) void add(
	struct differences *d, const char *host, const char *format, ...)
{
	va_list args;

	for (size_t i = 0; i < d->n; i++)
		if (strcmp(d->all[i].host, host) == 0)
			return;
	if (d->n == DIFFERENCES_MAX)
		return;
	snprintf(d->all[d->n].host, sizeof(d->all->host), "%s", host);
	va_start(args, format);
	vsnprintf(d->all[d->n++].text, sizeof(d->all->text), format, args);
	va_end(args);
}

static unsigned first_of(uint64_t tags)
{
	return (unsigned)__builtin_ctzll(tags);
}

/* --- host flags, which also cover fixed responses, redirects and nodes that announce no routes --- */

static void compare_flags(struct comparison *c, const struct directory_restricted *r)
{
	static const char *const names[] = {"authentication", "an allow list",
		"partial authentication", "a partial allow list", "mutual TLS"};
	const struct snapshot_directory *d = c->snapshot->directory;
	uint64_t serving = *r->serving;

	for (size_t k = 0; k < sizeof(names) / sizeof(names[0]); k++)
		for (uint64_t with = serving & r->with[k]; with; with &= with - 1) {
			uint64_t without = serving & ~r->with[k] & c->peers[first_of(with)];

			if (without)
				return add(c->result, r->pattern, "%s is set on %s but not on %s",
					names[k], d->nodes[first_of(with)],
					d->nodes[first_of(without)]);
		}
}

/* --- routes --- */

/* A member's listeners have consecutive tags. */
static struct span routes_of(const struct comparison *c, unsigned tag)
{
	const char *const *nodes = c->snapshot->directory->nodes;
	const struct cluster_member *m =
		cluster_find_name(c->announcements->deps.cluster, nodes[tag]);
	struct wire_reader r =
		announcement_open(m ? announcements_of(c->announcements, m) : span_str(""));
	struct announced_listener l;
	unsigned at = tag;

	while (at > 1 && strcmp(nodes[at - 1], nodes[tag]) == 0)
		at--;
	while (announcement_next_listener(&r, &l))
		if (announcements_terminates(&l) && at++ == tag)
			return announcement_part(&l, ANNOUNCED_PART_ROUTES);
	return span_str("");
}

static void load_table(struct comparison *c, unsigned tag)
{
	const struct route_table *t = c->tables[tag] = route_table_new(c->arena, routes_of(c, tag));

	for (const struct announced_route *e = NULL; t && (e = route_table_next(t, e));) {
		struct span key = span_str(e->pattern + (e->pattern[0] == '*'));
		size_t found = config_index_find(&c->listed, 0, key);

		if (e->flags & ANNOUNCED_HOST_RULES)
			continue;
		if (found == CONFIG_INDEX_NONE)
			found = config_index_add(&c->listed, 0, key,
				(uintptr_t)arena_alloc(c->arena, sizeof(uint64_t)));
		*(uint64_t *)found |= UINT64_C(1) << tag;
	}
}

/* Returns the listeners with a pattern that covers this one. A route for any host covers only itself. */
static uint64_t listeners_of(const struct comparison *c, struct span host)
{
	uint64_t tags = 0;

	for (size_t i = 0; i == 0 || i < host.n; i++) {
		size_t found = i == 0 || host.p[i] == '.' ? config_index_find(&c->listed, 0,
								    span_of(host.p + i, host.n - i))
							  : CONFIG_INDEX_NONE;

		tags |= found == CONFIG_INDEX_NONE ? 0 : *(const uint64_t *)found;
	}
	return tags;
}

/* How one listener handles the requests of an entry. */
struct outcome {
	struct access_set rules;
	bool protects; /* the other listeners should have its access rules */
	bool serves;
};

static struct outcome outcome_of(const struct route_table *t, const struct announced_route *e)
{
	uint64_t condition = e->condition;
	struct route_query q = {span_str(e->pattern), span_str(e->path[0] ? e->path : "/"),
		.test = member_rules_has_condition, .arg = &condition};
	const struct announced_route *r;
	struct route_candidates found;

	route_table_find(t, &q, &found);
	if (found.n == 0)
		return (struct outcome){0};
	r = found.all[0];
	return (struct outcome){route_candidate_rules(&found, 0),
		protected_routes_counts(r) ||
			(r->flags & ANNOUNCED_BACKEND && text_eq(r->pattern, e->pattern)),
		r->flags & ANNOUNCED_BACKEND};
}

static void describe(struct comparison *c, const struct announced_route *e, int kind,
	const unsigned tags[2], bool has_kind)
{
	const char *const *nodes = c->snapshot->directory->nodes;
	char path[64] = "";

	for (size_t i = 0; e->path[i] && i + 1 < sizeof(path); i++)
		path[i] = (char)(e->path[i] > ' ' && e->path[i] <= '~' ? e->path[i] : '?');
	add(c->result, e->pattern[0] ? e->pattern : "*",
		has_kind ? "%s%s%s has other settings on %s than on %s"
			 : "%s%s%s is set on %s but not on %s",
		access_rule_name(kind), path[0] ? " for " : "", path, nodes[tags[0]],
		nodes[tags[1]]);
}

/* Each listener is compared with the first of its peers, in both directions. */
static void compare_entry(struct comparison *c, const struct announced_route *e)
{
	uint64_t tags = listeners_of(c, span_str(e->pattern)), with_route = 0;
	struct outcome all[DIRECTORY_TAGS];

	for (uint64_t left = tags & (tags - 1) ? tags : 0; left; left &= left - 1) {
		unsigned tag = first_of(left);

		all[tag] = outcome_of(c->tables[tag], e);
		with_route |= (uint64_t)(all[tag].protects || all[tag].serves) << tag;
	}
	for (uint64_t left = with_route; left; left &= left - 1)
		for (unsigned turn = 0; turn < 2 && c->peers[first_of(left)] & with_route; turn++) {
			unsigned own = first_of(left), peer = first_of(c->peers[own] & with_route);
			const unsigned pair[2] = {turn ? peer : own, turn ? own : peer};
			const struct outcome *want = &all[pair[0]], *have = &all[pair[1]];
			int kind = want->protects && have->serves
					   ? access_first_lacking(
						     have->rules, want->rules, ACCESS_SAME_SETTINGS)
					   : ACCESS_NOTHING;

			if (kind != ACCESS_NOTHING)
				return describe(c, e, kind, pair,
					access_has(have->rules, (enum announced_rule)kind));
		}
}

static bool is_new(struct comparison *c, const struct announced_route *e)
{
	size_t n = c->seen.used, host = config_index_add(&c->seen, 0, span_str(e->pattern), n + 1);

	config_index_add(&c->seen, host + (size_t)e->condition, span_str(e->path), 0);
	return c->seen.used > n;
}

static void compare(void *arg)
{
	struct comparison *c = arg;

	for (const struct directory_restricted *r = c->snapshot->directory->hosts->restricted;
		r && c->result->n < DIFFERENCES_MAX; r = r->next)
		compare_flags(c, r);
	for (unsigned tag = 1; tag < DIRECTORY_TAGS; tag++)
		if (c->peers[tag])
			load_table(c, tag);
	for (unsigned tag = 1; tag < DIRECTORY_TAGS; tag++)
		for (const struct announced_route *e = NULL;
			c->tables[tag] && c->result->n < DIFFERENCES_MAX &&
			(e = route_table_next(c->tables[tag], e));)
			if (is_new(c, e))
				compare_entry(c, e);
}

void differences_update(struct differences *d, const struct announcements *s,
	const struct snapshot *v, bool has_changed)
{
	struct comparison c = {.result = d, .announcements = s, .snapshot = v};
	uint64_t sum = 0;

	for (size_t i = 0; v->directory && i < v->n_backends; i++) {
		uint64_t tags = v->backends[i].tags & v->directory->hosts->tags;

		for (uint64_t left = tags; left; left &= left - 1)
			c.peers[first_of(left)] |= tags & ~(UINT64_C(1) << first_of(left));
	}
	for (unsigned tag = 0; tag < DIRECTORY_TAGS; tag++)
		sum = fnv64_byte(sum, 0) + c.peers[tag];
	if (!has_changed && sum == d->backends)
		return;
	d->n = 0;
	c.arena = c.listed.arena = c.seen.arena = sum ? arena_try_new() : NULL;
	d->backends = c.arena && arena_try(c.arena, compare, &c) ? sum : 0;
	arena_free(c.arena);
}

PROBLEM_KIND(host_access_differs, PROBLEM_WARNING,
	"A balancer sends a host to nodes that [restrict it "
	"differently](backends.md#routing-by-host-in-a-cluster).",
	"Configure them alike.", .alert_after_s = 120);

void differences_report(const struct differences *d, struct problems *list)
{
	for (size_t i = 0; i < d->n; i++)
		problems_add(list, &problem_host_access_differs, d->all[i].host,
			"%s: configure both alike", d->all[i].text);
}
