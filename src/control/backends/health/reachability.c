/* Adopts peers' verdicts, and detects servers that only this node cannot reach. */
#include "control/backends/health/shared_health_internal.h"
#include "control/cluster/cluster.h"
#include "control/core/timer.h"
#include "log/log.h"
#include "net/local_addr.h"

#include <stdio.h>
#include <string.h>

/* Names the reporting peers: "lb-02" or "lb-02 and 2 more". Returns whether there are several. */
static bool describe_peer_result(
	const struct shared_health *h, const struct server *s, enum health_view state, char buf[96])
{
	const char *first = NULL;
	unsigned more = 0;

	for (size_t i = 0; i < h->n_peers; i++) {
		const struct cluster_member *m;

		if (h->peers[i].seen[s->id].entry.state != state ||
			!shared_health_is_fresh(h, &h->peers[i]))
			continue;
		m = cluster_find(h->deps.cluster, h->peers[i].id);
		if (first)
			more++;
		else
			first = m->name;
	}
	if (more > 0)
		snprintf(buf, 96, "%.63s and %u more", first, more);
	else
		snprintf(buf, 96, "%.63s", first ? first : "nobody");
	return more > 0;
}

static void log_reachability(const struct shared_health *h, const struct server *s, bool lost)
{
	char who[96];

	describe_peer_result(h, s, HEALTH_UP, who);
	if (lost && (s->addr.family == AF_UNIX || addr_is_local(&s->addr)))
		log_warning("health", "%s/%s is down on this node only: check the local service",
			s->backend->conf->name, s->name);
	else if (lost)
		log_warning("health",
			"%s/%s is unreachable from here only: %s can reach it; check this node's "
			"routes and firewalls",
			s->backend->conf->name, s->name, who);
	else if (server_is_up(s))
		log_notice("health", "%s/%s is reachable from here again", s->backend->conf->name,
			s->name);
}

static void adopt(struct shared_health *h, struct server *s, const struct health_views *v)
{
	enum health_view verdict = health_adopted(v);
	char who[96], why[128];
	bool are_several;

	if (v->own != HEALTH_UNKNOWN || verdict == HEALTH_UNKNOWN || shared_health_home(h, s))
		return;
	h->servers[s->id].adopted = true;
	are_several = describe_peer_result(h, s, verdict, who);
	snprintf(why, sizeof(why), "as %s %s", who, are_several ? "see it" : "sees it");
	servers_adopt(h->deps.servers, s, verdict == HEALTH_UP, why);
}

/* Returns the latest successful check among peers that report the server up. */
static struct mono others_up_at(const struct shared_health *h, const struct server *s)
{
	struct mono last = {0};

	for (size_t i = 0; i < h->n_peers; i++) {
		const struct seen *seen = &h->peers[i].seen[s->id];

		if (seen->entry.state == HEALTH_UP && check_statuses[seen->entry.status].ok &&
			seen->checked_at.us > last.us && shared_health_is_fresh(h, &h->peers[i]))
			last = seen->checked_at;
	}
	return last;
}

/* An update visits all servers, so it waits a little for the deadlines that follow. */
static void schedule_update(struct shared_health *h, struct mono now, struct mono due)
{
	enum { SLACK_US_PER_SERVER = 20, SLACK_MAX_US = 200000 };
	uint64_t slack_us = (uint64_t)servers_ids(h->deps.servers) * SLACK_US_PER_SERVER;

	if (due.us == MONO_NEVER.us || (h->patience_at.us && h->patience_at.us <= due.us))
		return;
	h->patience_at = due;
	timer_add_us(h->patience,
		mono_diff_us(now, due) + (slack_us < SLACK_MAX_US ? slack_us : SLACK_MAX_US));
}

static bool update_reachability(
	struct shared_health *h, const struct server *s, const struct health_views *v)
{
	const struct config_health *conf = &s->backend->conf->health;
	uint64_t patience_ms = reach_delay_ms(conf->interval_ms, conf->timeout_ms);
	struct reach *reach = &h->servers[s->id].reach;
	struct reach_input look = {.down = v->own == HEALTH_DOWN, .others_up = v->others_up > 0};
	struct mono now = mono_now();
	bool changed;

	if (health_is_unreachable(v))
		look.others_up_at = others_up_at(h, s);
	changed = reach_update(reach, now, &look, patience_ms);
	if (look.others_up)
		schedule_update(h, now, reach_due(reach, now, patience_ms));
	return changed;
}

void shared_reach_settle(struct shared_health *h, struct server *s)
{
	struct health_views v = shared_health_count(h, s);

	h->servers[s->id].was_up |= v.own == HEALTH_UP;
	servers_set_peers_up(h->deps.servers, s, v.others_up > 0);
	if (!s->has_result)
		adopt(h, s, &v);
	if (!update_reachability(h, s, &v))
		return;
	log_reachability(h, s, h->servers[s->id].reach.lost);
}

void shared_reach_settle_all(struct shared_health *h)
{
	for (uint32_t id = 0; id < servers_ids(h->deps.servers); id++) {
		struct server *s = h->servers[id].key ? servers_by_id(h->deps.servers, id) : NULL;

		if (s)
			shared_reach_settle(h, s);
	}
}

bool shared_health_is_unreachable(const struct shared_health *h, const struct server *s)
{
	return h->servers[s->id].reach.lost;
}

unsigned shared_health_unreachable(const struct shared_health *h)
{
	unsigned n = 0;

	for (uint32_t id = 0; h && id < h->max_servers; id++)
		n += h->servers[id].key && h->servers[id].reach.lost;
	return n;
}

/* A server that was up counts as reachable until proven otherwise. One that was never up does
 * not, or a node with a broken route would attract its preferred VIPs at startup. The exception
 * is when all nodes and the server have only just started. */
static bool is_reached(
	const struct shared_server *own, const struct health_views *v, struct mono now)
{
	if (own->reach.lost)
		return false;
	return own->was_up || !health_is_unreachable(v) ||
	       !mono_reached(now, mono_add_ms(own->added_at, REACH_DELAY_MIN_MS));
}

bool shared_health_is_up_elsewhere(const struct shared_health *h, const struct server *s)
{
	return h && h->servers[s->id].key && s->checks_enabled && s->admin == SERVER_READY &&
	       shared_health_count(h, s).others_up > 0;
}

struct shared_reach shared_health_reach(const struct shared_health *h)
{
	struct shared_reach ret = {0};
	struct mono now = mono_now();

	for (uint32_t id = 0; h && id < h->max_servers; id++) {
		const struct server *s =
			h->servers[id].key ? servers_by_id(h->deps.servers, id) : NULL;
		struct health_views v;

		if (!s || !s->checks_enabled || s->admin != SERVER_READY)
			continue;
		ret.checked++;
		v = shared_health_count(h, s);
		/* A server without an address, such as a dead member's, is down without a result. */
		if ((v.own == HEALTH_DOWN || s->unresolved) && v.others_up == 0)
			continue;
		ret.up++;
		ret.up_here += server_is_up(s);
		ret.reached += is_reached(&h->servers[id], &v, now);
	}
	return ret;
}
