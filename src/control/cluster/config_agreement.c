#include "control/cluster/config_agreement.h"

#include "config/digest.h"
#include "config/sections.h"
#include "control/cluster/internal.h"
#include "log/log.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

enum { GROUPS_MAX = 8, NAMES_MAX = 4, SECTIONS_MAX = 4 };

/* The live members with one configuration. */
struct group {
	uint64_t key;	 /* the digest that ignores the order of sections */
	uint64_t digest; /* of the first member */
	bool has_sections;
	struct textbuf sections; /* empty until the list arrives */
	unsigned n;
	const char *names[NAMES_MAX];
};

bool cluster_has_public_member(struct cluster *cl)
{
	for (size_t i = 0; i < cluster_members(cl); i++)
		if (cluster_member_at(cl, i)->public_addresses.n > 0)
			return true;
	return false;
}

const char *cluster_role_name(struct cluster *cl, enum cluster_role role)
{
	static const char *const names[] = {
		[CLUSTER_ROLE_BALANCER] = "balancers",
		[CLUSTER_ROLE_PASSTHROUGH] = "passthrough nodes",
		[CLUSTER_ROLE_BACKEND] = "backend nodes",
	};

	return role == CLUSTER_ROLE_BACKEND && cluster_has_public_member(cl) ? "nodes"
									     : names[role];
}

enum cluster_role cluster_role_of(const struct cluster_member *m)
{
	if (m->balancer)
		return CLUSTER_ROLE_BALANCER;
	return m->config_digest & CONFIG_DIGEST_PASSES ? CLUSTER_ROLE_PASSTHROUGH
						       : CLUSTER_ROLE_BACKEND;
}

static bool counts(const struct cluster_member *m, enum cluster_role role)
{
	return m->has_digest && cluster_role_of(m) == role && cluster_is_live(m);
}

/* Tests whether routing by host makes up for the differences between backend nodes. */
static bool is_routed_by_host(struct cluster *cl)
{
	uint64_t own = cluster_member_at(cl, 0)->common_digest;
	bool has_router = false;

	for (size_t i = 0; i < cluster_members(cl); i++) {
		const struct cluster_member *m = cluster_member_at(cl, i);

		if (m->has_digest && cluster_is_live(m) && m->common_digest != own)
			return false;
		has_router |= m->config_digest & CONFIG_DIGEST_PASSES;
	}
	return has_router && own != 0;
}

/* Tests whether an earlier member runs another revision of the same shared configuration. Either an
 * apply is in progress, or one of them reports that it is behind. */
static bool has_other_revision(const struct cluster *cl, const struct cluster_entry *e)
{
	for (const struct cluster_entry *o = cl->entries; e->node.shared && o < e; o++)
		if (o->node.shared == e->node.shared && cluster_is_live(&o->m) &&
			o->m.balancer == e->m.balancer)
			return o->node.revision != e->node.revision;
	return false;
}

/* Returns NULL if the array is full. */
static struct group *group_of(struct group *groups, unsigned *n, uint64_t key)
{
	for (unsigned i = 0; i < *n; i++)
		if (groups[i].key == key)
			return &groups[i];
	if (*n == GROUPS_MAX)
		return NULL;
	groups[*n] = (struct group){.key = key};
	return &groups[(*n)++];
}

static void describe(const struct group *g, FILE *out)
{
	for (unsigned i = 0; i < g->n && i < NAMES_MAX; i++)
		fprintf(out, "%s%s", i ? ", " : ftell(out) > 0 ? "; " : "", g->names[i]);
	if (g->n > NAMES_MAX)
		fprintf(out, " and %u more", g->n - NAMES_MAX);
	fprintf(out, " %s %016" PRIx64, g->n == 1 ? "has" : "have", g->digest);
}

/* --- naming the sections that differ --- */

struct differences {
	FILE *out;
	char *hosts; /* cluster_agreement.differing_hosts */
	const struct group *pair[2];
	struct span named[SECTIONS_MAX];
	unsigned n;
	bool has_more;
};

static void add_host(char hosts[CLUSTER_AGREEMENT_SIZE], struct span section)
{
	size_t used = strlen(hosts), prefix = strlen(CONFIG_SECTION_HOST);

	if (section.n > prefix && memcmp(section.p, CONFIG_SECTION_HOST, prefix) == 0)
		snprintf(hosts + used, CLUSTER_AGREEMENT_SIZE - used, "%s%.*s", used > 0 ? " " : "",
			(int)(section.n - prefix), (const char *)section.p + prefix);
}

static void name_section(void *arg, struct span name, const bool is_in[2])
{
	struct differences *d = arg;

	for (unsigned i = 0; i < d->n; i++)
		if (span_eq(d->named[i], name))
			return;
	if (d->n == SECTIONS_MAX) {
		d->has_more = true;
		return;
	}
	fprintf(d->out, "%s%.*s", d->n ? ", " : "; they differ in ", (int)name.n,
		(const char *)name.p);
	if (is_in[0] != is_in[1])
		fprintf(d->out, " (not on %s)", d->pair[is_in[0]]->names[0]);
	d->named[d->n++] = name;
	add_host(d->hosts, name);
}

/* Any member of a group can supply its list. */
static void find_sections(struct cluster *cl, struct group *g)
{
	for (size_t i = 0; g->has_sections && g->sections.len == 0 && i < cl->n_entries; i++)
		if (cl->entries[i].node.sections_digest == g->key &&
			cluster_sections_of(cl, cl->entries[i].m.id, g->key, &g->sections) ==
				SECTIONS_UNREADABLE)
			g->has_sections = false;
}

static struct span sections_of(const struct group *g)
{
	return span_of(g->sections.buf, g->sections.len);
}

/* Returns false if a list has not arrived. */
static bool name_sections(struct cluster *cl, struct group *groups, unsigned n, FILE *out,
	char ret_hosts[CLUSTER_AGREEMENT_SIZE])
{
	struct differences d = {.out = out, .hosts = ret_hosts};
	bool is_complete = true;

	for (unsigned i = 0; i < n; i++) {
		find_sections(cl, &groups[i]);
		if (groups[i].sections.len == 0) {
			is_complete &= !groups[i].has_sections;
			continue;
		}
		d.pair[d.pair[0] != NULL] = &groups[i];
		if (d.pair[1])
			config_sections_compare(
				sections_of(d.pair[0]), sections_of(d.pair[1]), name_section, &d);
	}
	fputs(d.has_more ? " and more" : "", out);
	for (unsigned i = 0; i < n; i++)
		textbuf_release(&groups[i].sections);
	return is_complete;
}

/* --- the result --- */

void cluster_agreement(struct cluster *cl, enum cluster_role role, struct cluster_agreement *ret)
{
	struct group groups[GROUPS_MAX];
	unsigned n = 0;
	FILE *out;

	*ret = (struct cluster_agreement){0};
	cluster_entries_refresh(cl);
	for (size_t i = 0; i < cl->n_entries; i++) {
		const struct cluster_entry *e = &cl->entries[i];
		struct group *g = counts(&e->m, role) && !has_other_revision(cl, e)
					  ? group_of(groups, &n, e->node.sections_digest)
					  : NULL;

		if (!g)
			continue;
		if (g->n == 0)
			g->digest = e->m.config_digest;
		if (g->n < NAMES_MAX)
			g->names[g->n] = e->m.name;
		g->has_sections |=
			e->node.shared == 0 || e->node.flags & CLUSTER_FLAG_SHARED_SECTIONS;
		g->n++;
	}
	ret->may_differ = role == CLUSTER_ROLE_BACKEND && n > 1 && is_routed_by_host(cl);
	ret->digests = ret->may_differ ? 1 : n;
	out = ret->digests > 1 ? fmemopen(ret->text, sizeof(ret->text) - 1, "w") : NULL;
	if (!out)
		return;
	for (unsigned i = 0; i < n; i++)
		describe(&groups[i], out);
	ret->is_incomplete = !name_sections(cl, groups, n, out, ret->differing_hosts);
	fclose(out);
}

static void check_role(
	struct cluster *cl, enum cluster_role role, char logged[CLUSTER_AGREEMENT_SIZE])
{
	const char *nodes = cluster_role_name(cl, role);
	struct cluster_agreement a;

	cluster_agreement(cl, role, &a);
	if (role == cluster_role_of(cluster_member_at(cl, 0)))
		cluster_sections_offer(cl, a.digests > 1);
	if (a.is_incomplete || strcmp(a.text, logged) == 0)
		return;
	if (a.text[0])
		log_warning("cluster",
			"digest differs: the configurations of the %s are not equal: %s; make "
			"listeners, backends, cluster.vips, cluster.profile and cluster.quorum the "
			"same on all of them",
			nodes, a.text);
	else
		log_notice("cluster", "the configurations of the %s %s", nodes,
			a.may_differ ? "may differ now" : "are equal again");
	memcpy(logged, a.text, sizeof(a.text));
}

void cluster_agreement_log(struct cluster *cl, char logged[CLUSTER_ROLES][CLUSTER_AGREEMENT_SIZE])
{
	for (enum cluster_role role = 0; role < CLUSTER_ROLES; role++)
		check_role(cl, role, logged[role]);
}
