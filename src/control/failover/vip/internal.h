/* State and functions shared by the files of this folder. */
#ifndef CONTROL_FAILOVER_VIP_INTERNAL_H
#define CONTROL_FAILOVER_VIP_INTERNAL_H

#include "base/mono.h"
#include "control/cluster/cluster.h"
#include "control/failover/vip/fitness.h"
#include "control/failover/vip/track.h"
#include "control/failover/vip/vip.h"
#include "elect/elect.h"
#include "net/addr.h"
#include "vipaddr/vipaddr.h"

#include <string.h>

enum { VIP_TEXT_MAX = 64, VIP_WAITERS_MAX = 16, VIP_LOG_INTERVAL_MS = 10000 };
enum { VIP_EVENTS_PER_WAKEUP = 512 }; /* bounds one loop iteration */

/* The first n_slots slots have the configured VIPs, in the order of lib/elect. Those from
 * ELECT_VIPS_MAX on have VIPs that a reload removed, until their release is complete. */
enum { VIP_SLOTS = 2 * ELECT_VIPS_MAX };

/* The results of the probes for one VIP (conflict.c). */
struct vip_conflict {
	bool was_owned;	     /* by a member of this cluster */
	unsigned unanswered; /* probes in a row, including the latest */
	struct mono probe_at;
	struct mono since, heard_at; /* another host's first and last answer; zero `since`: none */
	uint8_t mac[VIPADDR_MAC_BYTES];
};

/* One VIP. */
struct vip_slot {
	const struct config_vip *conf;
	struct config_vip last_conf; /* outlives the configuration, for a removed VIP */
	struct vipaddr_ip ip;
	char text[VIP_TEXT_MAX]; /* without the prefix length */
	struct vipaddr_link link;
	bool has_link;
	struct mono carrier_due; /* a held VIP is released if its link has no carrier by then */
	bool held;
	bool foreign; /* another program put it on this interface; leave it alone */
	bool others;  /* another program put it on some local interface */
	/* Another program's unusable copy, which blocks this node's. Its prefix is 0 if there is none. */
	struct vipaddr_entry failed;
	char warning[192];
	bool has_own;	  /* the interface has had an address of its own, in this family */
	bool is_source;	  /* the VIP was added as the interface's source address */
	bool needs_route; /* no local address brings a route to the VIP's network */

	struct vip_conflict conflict;
	unsigned announce_step; /* announcements sent */
	struct mono announce_at;
	struct mono ready_by;	 /* until then, the first announcement waits for the local route */
	struct mono put_at;	 /* the last lease renewal */
	struct mono put_back_at; /* the earliest time to restore a removed address */
	struct mono contradict_at; /* our reply to another host's announcement, or zero */
	struct mono log_at;	   /* the earliest time to repeat a warning */

	/* The release in progress (release.c). */
	struct mono reset_at;  /* when to ask the workers for a reset, or zero */
	struct mono delete_at; /* the latest time to remove the address; zero: no release */
	size_t resetting;      /* outstanding replies from workers */
	size_t n_reset;	       /* connections so far */
	bool has_stale;	       /* the VIP was dropped without a reset */

	uint64_t held_term; /* of this node's last claim */
	struct mono owner_since;

	uint64_t paused_us; /* the last pause in which this node held the VIP, or zero */
	struct mono resumed_at;

	uint64_t taken, dropped, moves;
	uint64_t since_wall_us;
};

struct vip_gateway {
	struct vipaddr_ip ip;
	struct vipaddr_link link;
	bool known;
	struct mono resolve_at;
};

/* A member that counts as down, although its probes or announcements arrive (neighbors.c). */
struct vip_unreached {
	uint64_t id; /* 0: none */
	struct mono since, heard_at;
	struct mono probed_at[ELECT_VIPS_MAX];
	bool probes_slowly; /* as a node does that cannot serve */
};

/* The progress of one worker's loop. */
struct vip_worker {
	uint64_t progress;
	struct mono moved_at;
	bool stuck;
};

/* A `leave` command and a process stop can wait at the same time. */
enum { VIP_STOPS_MAX = 2 };

struct vip_waiter {
	struct vipaddr_ip ip;
	/* NULL marks a free entry. */
	void (*cb)(void *arg, bool ok, const char *text);
	void *arg;
};

/* Whether and why this node last served without the other of two voters. */
enum vip_alone { VIP_NOT_ALONE, VIP_OTHER_SILENT, VIP_OTHER_LEFT, VIP_ALONE_BEFORE_BOOT };

struct vip {
	struct vip_deps deps;
	struct cluster_subscriber subscriber;
	struct elect *elect;
	struct vipaddr *addrs;
	struct vip_slot slots[VIP_SLOTS];
	size_t n_slots;
	struct vip_worker *workers;
	struct tracks tracks;
	bool passed_before; /* in the process before a hot upgrade; counts until the first results */
	bool is_barred;	    /* vip_is_barred(); also valid while the commands do not run */
	struct vip_gateway gateway;
	struct vip_fitness fitness;
	bool looks_again; /* listing the addresses failed and must be retried */
	struct elect_peer *peers;
	char (*peer_texts)[ADDR_TEXT_MAX];
	size_t n_peers;
	bool peers_kept;       /* passed to the store */
	bool is_first_start;   /* this node has never had quorum before */
	unsigned listen_steps; /* remaining, while it waits for its cluster to make contact */
	struct mono listen_step_at;

	struct event *timer, *kernel_events;
	struct mono armed, renew_at, poll_at;
	struct mono all_down_at; /* when all servers were last down for all nodes */
	uint64_t boot_us;	 /* CLOCK_BOOTTIME at the last wakeup */
	uint64_t pause_us;	 /* after a longer pause, peers may have taken the VIPs */
	uint32_t poll_ms;
	enum vip_alone alone_kept; /* as passed to the store */

	bool is_renewal_owed; /* the last one was skipped, because the node was not in sync */
	struct vip_unreached unreached;

	/* The last VIP that a pause cost (pause.c). */
	char pause_loss[192]; /* empty: none */
	struct mono pause_loss_at;
	unsigned voters_alive;
	struct mono peer_returned_at; /* when that number last grew on an owner, or zero */

	int n_forwarded; /* the routes that forwarding has taken over: forwarded.c */
	uint64_t errors_before_forwarding;
	struct mono forward_again_at; /* as a standby, after forwarding has failed */
	struct mono track_failed_at;  /* zero while all tracked commands pass */
	bool upgraded;		      /* an old process may still hold connections */
	bool handed_over;	      /* this is such an old process */

	unsigned standing;	 /* see vip_set_standing() */
	bool awaits_copies;	 /* the last result of mirror_awaits_copies() */
	struct mono hurry_since; /* when a planned move began to mirror all connections, or zero */
	/* Until then, a stop waits for the peers to get the released records. Zero: it need not. */
	struct mono flush_until;

	bool leaving, stopped;
	struct {
		void (*done)(void *arg); /* NULL marks a free entry */
		void *arg;
	} stops[VIP_STOPS_MAX];
	struct vip_waiter waiters[VIP_WAITERS_MAX];
};

static inline struct vipaddr_ip vip_ip_of(const struct addr *a)
{
	struct vipaddr_ip ip = {{[10] = 0xff, [11] = 0xff}};

	if (a->family == AF_INET)
		memcpy(ip.bytes + 12, a->ip, 4);
	else
		memcpy(ip.bytes, a->ip, sizeof(ip.bytes));
	return ip;
}

static inline struct elect_addr vip_elect_addr(const struct addr *a)
{
	struct elect_addr ret = {.port = a->port};
	struct vipaddr_ip ip = vip_ip_of(a);

	memcpy(ret.ip, ip.bytes, sizeof(ret.ip));
	return ret;
}

static inline bool vip_holds_any(const struct vip *v)
{
	for (size_t i = 0; i < v->n_slots; i++)
		if (v->slots[i].held)
			return true;
	return false;
}

/* Reads the clock, and releases all VIPs if the process was suspended. Call before each call
 * into lib/elect. */
struct mono vip_enter(struct vip *v);

/* Executes the resulting actions and sets the timer. Call after each call into lib/elect. */
void vip_done(struct vip *v, struct mono now);

/* Checks the conditions that raise no event. Runs with a heartbeat where possible. */
void vip_poll(struct vip *v, struct mono now);

/* Makes the slots match the configuration, and releases the VIPs that it no longer has. Writes
 * the list for lib/elect, which must get it before any other input. */
void vip_slots_configure(struct vip *v, struct mono now, struct elect_vip ret[ELECT_VIPS_MAX]);

/* Publishes CLUSTER_RECORD_VIPS. */
void vip_publish(struct vip *v);

/* Executes one action of lib/elect, which may queue more. */
void vip_execute(struct vip *v, const struct elect_event *e, struct mono now);

/* Reports a result to the callers of vip_move() that wait for this VIP. */
void vip_complete_moves(struct vip *v, const struct vip_slot *s, bool ok, const char *text);

/* Logs that a reload removed the VIP, and tells the notify program if this node held it. */
void vip_log_removed(struct vip *v, const struct vip_slot *s);

/* Tells the notify program that this node holds the VIP. */
void vip_notify_taken(
	struct vip *v, const struct vip_slot *s, enum elect_cause cause, struct mono now);

/* Tells lib/elect for which VIPs such a run is not over yet. */
void vip_report_notifying(struct vip *v, struct mono now);

/* Logs the release of a VIP to `node`, which is 0 without a successor. */
void vip_log_released(struct vip *v, struct vip_slot *s, uint64_t node, enum elect_cause cause);

/* Passes the cluster's state to lib/elect and subscribes to changes. */
void vip_listen(struct vip *v, struct mono now);

/* Passes the cluster's state to lib/elect again. */
void vip_sync(struct vip *v, struct mono now);

/* Tells the cluster which voters this node counts, so that it can compare them. */
void vip_share_voters(const struct vip *v);

/* Allocates the peer list. Returns false if out of memory. */
bool vip_peers_open(struct vip *v);
void vip_peers_fill(struct vip *v, const struct config_cluster *conf);

/* Marks the peers that the saved list lacks. Returns false if this node has never had quorum. */
bool vip_peers_load(struct vip *v);

/* Saves the list once the node has quorum. */
void vip_peers_save(struct vip *v);

/* Restores the output of vip_save(). Returns false, changing nothing, if it is malformed. */
bool vip_restore(struct vip *v, struct mono now, struct span saved);

/* Returns NULL if the address is no VIP. */
struct vip_slot *vip_slot_of(struct vip *v, const struct vipaddr_ip *ip);

bool vip_address_open(struct vip *v, char *why, size_t why_size);

/* Finds the interfaces of VIPs that a reload added, and renews all leases and routes. */
void vip_address_refresh(struct vip *v, struct mono now);

/* Removes the route to the VIP's network, whose metric depends on the slot's position. */
void vip_address_drop_route(struct vip *v, const struct vip_slot *s);

/* Removes addresses left by an earlier run, except those held. */
bool vip_address_sweep(struct vip *v, char *why, size_t why_size);

/* Adopts an address from the old process. */
void vip_address_resume(struct vip_slot *s, struct mono now);

/* Adds the address and starts to announce it. Logs the reason and returns false on failure. */
bool vip_address_add(struct vip *v, struct vip_slot *s, struct mono now);

/* Removes the address at once, and leaves its connections open. See also vip_release(). */
void vip_address_drop(struct vip *v, struct vip_slot *s);

/* Stops renewing and announcing the address, but leaves it on the interface. */
void vip_address_disown(struct vip_slot *s);

/* Returns how long the news of a takeover may need to reach a node that was out of contact. */
uint64_t vip_news_us(const struct vip *v);

/* Ends the VIP's connections, and then removes the address. */
void vip_release(struct vip_slot *s, struct mono now);

/* Releases the lost VIPs that another node now holds, and advances the releases. Returns the time of
 * the next step. */
struct mono vip_release_due(struct vip *v, struct mono now);
bool vip_is_releasing(const struct vip *v);

/* Returns how long a planned move should wait for requests in flight and for mirroring. */
uint32_t vip_drain_ms(const struct vip *v, struct mono now);

/* Passes the held VIPs and planned moves to failover/mirror. Returns when to call again. */
struct mono vip_mirror_due(struct vip *v, struct mono now);

/* Ends an old process's connections to each VIP that the new process removes. */
void vip_follow_removals(struct vip *v);

/* Restarts the announcement schedule. */
void vip_address_announce(struct vip *v, struct vip_slot *s, struct mono now);

/* Sends one announcement, apart from the schedule. */
void vip_address_announce_once(struct vip *v, struct vip_slot *s, struct mono now);

/* Renews the leases, and reports failures to lib/elect. */
void vip_address_renew(struct vip *v, struct mono now);

/* Releases the VIPs whose carrier has not returned in time. Returns when to call it again. */
struct mono vip_address_await_carrier(struct vip *v, struct mono now);

/* Sends the announcements that are due. Returns the time of the next. */
struct mono vip_address_due(struct vip *v, struct mono now);

/* Handles netlink, ARP and neighbour discovery events. */
void vip_address_read_events(struct vip *v, struct mono now);

/* Begins the wait before the first takeover. Call after vip_peers_fill(). */
void vip_conflict_start(struct vip *v, struct mono now, bool is_first_start);

/* Sends the probes that are due, and tells lib/elect which VIPs it must not claim yet. Returns when
 * to call again. */
struct mono vip_conflict_due(struct vip *v, struct mono now);

/* Probes again, because silence on a link that was down proves nothing. */
void vip_conflict_link_up(struct vip *v, struct vip_slot *s, struct mono now);

/* Notes an answer for the VIP. Returns false if it came from this machine. */
bool vip_conflict_heard(struct vip_slot *s, const struct vipaddr_event *e, struct mono now);
void vip_conflict_report(const struct vip *v, const struct vip_slot *s, struct problems *list);

/* Publishes CLUSTER_RECORD_MACS, if it has changed. */
void vip_neighbors_publish(struct vip *v);

/* Returns whether cluster traffic to every other balancer passes directly over this link. */
bool vip_neighbors_share_link(struct vip *v, const struct vipaddr_link *link);

/* Refills the kernel's neighbour cache for the balancers and the gateway. A loss of carrier empties
 * it. The kernel repeats a lost request only after a second, and by then the VIP would have moved. */
void vip_neighbors_resolve(struct vip *v, const struct vipaddr_link *link);

/* Passes a member's probe, reply or announcement for a VIP to lib/elect. Ignores other packets. */
void vip_neighbors_heard(struct vip *v, const struct vipaddr_event *e, struct mono now);
void vip_neighbors_report(const struct vip *v, struct problems *list);

/* Returns the name of a line of the ranking in JSON, or NULL for ELECT_LINE_NONE. */
const char *vip_line_name(enum elect_line line);
void vip_describe_rank(
	const struct vip *v, const struct elect_comparison *c, char ret[VIP_RANK_TEXT_SIZE]);

/* Logs why `to` is fitter than this node, if it is. */
void vip_log_rank(const struct vip *v, const struct vip_slot *s, uint64_t to);

/* Returns the failed checks that explain why this node is isolated. */
unsigned vip_isolating_failures(const struct vip *v);
void vip_ranking_report(const struct vip *v, struct problems *list);

/* Reports a pause to lib/elect. Call vip_done() afterwards. */
void vip_pause_ended(struct vip *v, struct mono now, uint64_t paused_us);

/* Follow ELECT_DROP, ELECT_OWNER and the members, to find out whether a pause has cost a VIP. */
void vip_pause_on_drop(struct vip *v, const struct elect_event *e, struct mono now);
void vip_pause_on_owner(struct vip *v, const struct elect_event *e, struct mono now);
void vip_pause_on_member(struct vip *v, struct mono now);
void vip_pause_report(const struct vip *v, struct problems *list);

/* Tests whether this node holds a VIP, reaches no server, and loses no request by that. Call it on every
 * tick. */
bool vip_serves_by_forwarding(struct vip *v, bool reaches_no_server);

/* Report to lib/elect whether this node is fit to hold VIPs. */
void vip_monitor_health(struct vip *v, struct mono now);
void vip_monitor_workers(struct vip *v, struct mono now);
void vip_monitor_connectivity(struct vip *v, struct mono now);
void vip_monitor_servers(struct vip *v, struct mono now);

/* Save and load whether this node serves alone. A reboot turns the saved value into VIP_ALONE_BEFORE_BOOT. */
void vip_monitor_alone(struct vip *v);
enum vip_alone vip_monitor_was_alone(struct vip *v);

/* Tests whether all VIPs are IPv6. If not, the default route that counts is that of IPv4. */
bool vip_has_only_ipv6(const struct vip *v);

/* Updates v->gateway, and returns whether it is known. */
bool vip_gateway_find(struct vip *v, struct mono now);
uint64_t vip_boot_us(void);

#endif
