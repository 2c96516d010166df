#include "control/cluster/faults.h"

#include "base/build.h"
#include "base/wire.h"
#include "control/cluster/internal.h"
#include "control/core/problems/problems.h"
#include "gossip/symptoms.h"
#include "net/local_addr.h"

#include <string.h>

enum { UNREACHED_REPORT_S = 6 }; /* a member retries its connection every 5 s at most */

/* --- this node's address --- */

/* Listing the interfaces is costly, and needless while datagrams arrive. */
static void check_address(struct cluster *cl)
{
	struct cluster_faults *f = &cl->faults;
	bool is_lost = f->packets_in == cl->packets_in && !addr_is_local(&cl->conf->bind);
	char ip[ADDR_TEXT_MAX];

	if (is_lost && !f->has_lost_address)
		log_warning("cluster", "no interface has this node's cluster address %s",
			addr_format_ip(&cl->conf->bind, ip));
	f->has_lost_address = is_lost;
	f->packets_in = cl->packets_in;
}

PROBLEM_KIND(address_lost, PROBLEM_CRITICAL, "No interface has this node's cluster address.",
	"Restore it, or restart with a new `cluster.bind`.", .affects = "*");
PROBLEM_KIND(member_nat, PROBLEM_WARNING, "A member is [behind NAT](cluster.md#a-node-behind-nat).",
	"Correct its `cluster.advertise`, and forward the port, or use a VPN.", .affects = "*");

static void report_address(const struct cluster *cl, struct problems *list)
{
	char ip[ADDR_TEXT_MAX];

	if (cl->faults.has_lost_address)
		problems_add(list, &problem_address_lost, cl->setup.config->node,
			"no interface has its cluster address %s, so other nodes cannot reach it: "
			"restore the address, or restart aegislb with a new one (cluster.bind)",
			addr_format_ip(&cl->conf->bind, ip));
}

/* --- NAT --- */

/* The record is that of control/security/bans/trusted.h. */
static bool is_interface_of(const struct cluster *cl, uint64_t id, const struct gossip_addr *a)
{
	struct wire_reader r = wire_read(cluster_record(cl, id, CLUSTER_RECORD_ADDRESSES));

	for (bool is_known = wire_u8(&r) == 1; is_known && wire_left(&r) >= sizeof(a->ip);)
		if (span_eq(wire_bytes(&r, sizeof(a->ip)), span_of(a->ip, sizeof(a->ip))))
			return true;
	return false;
}

static void report_translation(struct problems *list, const struct cluster_member *sender,
	const char *receiver, const struct gossip_addr *source)
{
	char announced[ADDR_TEXT_MAX], seen[ADDR_TEXT_MAX];
	struct addr from = cluster_addr_from(source);

	problems_add(list, &problem_member_nat, sender->name,
		"announces %s, but %s gets its datagrams from %s: on %s, set cluster.advertise to "
		"the address that other nodes reach it at, and forward its ports, or run the "
		"cluster over a VPN",
		addr_format(&sender->addr, announced), receiver, addr_format_ip(&from, seen),
		sender->name);
}

bool cluster_member_sees_nat(const struct cluster *cl, const struct cluster_member *m)
{
	struct gossip_symptoms s = gossip_symptoms(cl->gossip, mono_now(), m->id);
	struct addr own_source = cluster_addr_from(&s.own_source);

	return s.sees_translated && !addr_ip_eq(&own_source, &cl->conf->bind);
}

/* A node with `advertise` reaches neighbours on its own side of the router untranslated. That is no
 * fault if its advertised address works for them too. */
bool cluster_is_behind_nat(struct cluster *cl, const struct cluster_member *m)
{
	struct mono now = mono_now();
	struct gossip_symptoms s = gossip_symptoms(cl->gossip, now, m->id);
	bool is_reached = cluster_is_live(m) && cl->liveness &&
			  !liveness_is_missing(cl->liveness, m->id, now, 0);

	if (!m->self)
		return s.is_translated && !(is_reached && is_interface_of(cl, m->id, &s.source));
	for (size_t i = 1; i < cluster_members(cl); i++)
		if (cluster_member_sees_nat(cl, cluster_member_at(cl, i)))
			return true;
	return false;
}

static void report_nat(struct cluster *cl, struct problems *list)
{
	struct mono now = mono_now();
	bool is_self_reported = false;

	for (size_t i = 1; i < cluster_members(cl); i++) {
		const struct cluster_member *m = cluster_member_at(cl, i);
		struct gossip_symptoms s = gossip_symptoms(cl->gossip, now, m->id);

		if (cluster_is_behind_nat(cl, m))
			report_translation(list, m, cl->setup.config->node, &s.source);
		if (!is_self_reported && cluster_member_sees_nat(cl, m)) {
			report_translation(list, cluster_member_at(cl, 0), m->name, &s.own_source);
			is_self_reported = true;
		}
	}
}

/* A router passes replies to this node's datagrams even if it forwards no port. Only an incoming
 * connection proves the advertised address. */
static void check_advertised(struct cluster *cl)
{
	struct cluster_faults *f = &cl->faults;

	if (!cl->liveness || addr_eq(&cl->conf->advertise, &cl->conf->bind) ||
		liveness_incoming(cl->liveness) > 0)
		f->unreached_s = 0;
	else if (f->packets_in != cl->packets_in)
		f->unreached_s++;
}

static void report_advertised(const struct cluster *cl, struct problems *list)
{
	char advertised[ADDR_TEXT_MAX], own[ADDR_TEXT_MAX];

	if (cl->faults.unreached_s >= UNREACHED_REPORT_S)
		problems_add(list, &problem_member_nat, cl->setup.config->node,
			"no member connects to cluster.advertise, %s: correct it, or forward that "
			"TCP and UDP port to %s",
			addr_format(&cl->conf->advertise, advertised),
			addr_format(&cl->conf->bind, own));
}

/* --- releases --- */

PROBLEM_KIND(member_too_old, PROBLEM_CRITICAL,
	"A member runs a release that is [too old](troubleshooting.md#cluster-warnings).",
	"Upgrade that member.");

/* Such a node stays a member and a voter, because two balancers that ignore each other can both take
 * the VIP. */
static void report_old_members(struct cluster *cl, struct problems *list)
{
	for (size_t i = 1; i < cluster_members(cl); i++) {
		const struct cluster_member *m = cluster_member_at(cl, i);

		if (cluster_is_live(m) && build_is_too_old(m->version))
			problems_add(list, &problem_member_too_old, m->name,
				"runs %.*s, but this release works only with %s or later: "
				"upgrade %s",
				(int)strspn(m->version, "0123456789."), m->version,
				BUILD_OLDEST_PARTNER, m->name);
	}
}

void cluster_check_faults(struct cluster *cl)
{
	check_advertised(cl);
	check_address(cl);
	cluster_compare_digests(cl);
}

void cluster_report_faults(struct cluster *cl, struct problems *list)
{
	if (!cluster_enabled(cl))
		return;
	report_address(cl, list);
	report_nat(cl, list);
	report_advertised(cl, list);
	report_old_members(cl, list);
	cluster_report_disagreements(cl, list);
}
