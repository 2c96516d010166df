#include "control/cluster/config_agreement.h"

#include "config/digest.h"
#include "log/log.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

enum { GROUPS_MAX = 8, NAMES_MAX = 4 };

/* The live members with one digest. */
struct group {
	uint64_t digest;
	unsigned n;
	const char *names[NAMES_MAX];
};

const char *cluster_role_name(enum cluster_role role)
{
	static const char *const names[] = {
		[CLUSTER_ROLE_BALANCER] = "balancers",
		[CLUSTER_ROLE_PASSTHROUGH] = "passthrough nodes",
		[CLUSTER_ROLE_BACKEND] = "backend nodes",
	};

	return names[role];
}

static enum cluster_role role_of(const struct cluster_member *m)
{
	if (m->balancer)
		return CLUSTER_ROLE_BALANCER;
	return m->config_digest & CONFIG_DIGEST_PASSES ? CLUSTER_ROLE_PASSTHROUGH
						       : CLUSTER_ROLE_BACKEND;
}

static bool counts(const struct cluster_member *m, enum cluster_role role)
{
	return m->has_digest && role_of(m) == role && cluster_is_live(m);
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

/* Returns NULL if the array is full. */
static struct group *group_of(struct group *groups, unsigned *n, uint64_t digest)
{
	for (unsigned i = 0; i < *n; i++)
		if (groups[i].digest == digest)
			return &groups[i];
	if (*n == GROUPS_MAX)
		return NULL;
	groups[*n] = (struct group){.digest = digest};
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

void cluster_agreement(struct cluster *cl, enum cluster_role role, struct cluster_agreement *ret)
{
	struct group groups[GROUPS_MAX];
	unsigned n = 0;
	FILE *out;

	*ret = (struct cluster_agreement){0};
	for (size_t i = 0; i < cluster_members(cl); i++) {
		const struct cluster_member *m = cluster_member_at(cl, i);
		struct group *g = counts(m, role) ? group_of(groups, &n, m->config_digest) : NULL;

		if (!g)
			continue;
		if (g->n < NAMES_MAX)
			g->names[g->n] = m->name;
		g->n++;
	}
	ret->may_differ = role == CLUSTER_ROLE_BACKEND && n > 1 && is_routed_by_host(cl);
	ret->digests = ret->may_differ ? 1 : n;
	out = ret->digests > 1 ? fmemopen(ret->text, sizeof(ret->text) - 1, "w") : NULL;
	for (unsigned i = 0; out && i < n; i++)
		describe(&groups[i], out);
	if (out)
		fclose(out);
}

static void check_role(struct cluster *cl, enum cluster_role role, char logged[320])
{
	const char *nodes = cluster_role_name(role);
	struct cluster_agreement a;

	cluster_agreement(cl, role, &a);
	if (strcmp(a.text, logged) == 0)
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

void cluster_agreement_log(struct cluster *cl, char logged[CLUSTER_ROLES][320])
{
	for (enum cluster_role role = 0; role < CLUSTER_ROLES; role++)
		check_role(cl, role, logged[role]);
}
