/* Type numbers of the cluster protocol. Never reuse a number. Nodes relay unknown types unchanged.
 *
 * A subsystem gets its numbers by adding rows to these tables (doc/internals/protocol.md#room-to-grow).
 * The build fails if two rows overlap, or if a node could run out of records. */
#ifndef CONTROL_CLUSTER_KINDS_H
#define CONTROL_CLUSTER_KINDS_H

#include "gossip/records.h"

/* Record keys (u16): the name, the first key and the number of keys. Data that may outgrow a record
 * belongs in the body of a document (gossip/document.h), which takes only one. */
#define CLUSTER_RECORDS(ROW)                                                                       \
	ROW(CLUSTER_RECORD_NODE, 1, 1)		/* key ids, configuration digest and flags */      \
	ROW(CLUSTER_RECORD_CLAIMS, 2, 1)	/* the VIPs held, with their terms */              \
	ROW(CLUSTER_RECORD_VIPS, 3, 1)		/* the VIPs configured: vip_remote.h */            \
	ROW(CLUSTER_RECORD_LIMITS, 4, 9)	/* rate limit usage: lib/ratelimit/usage.h */      \
	ROW(CLUSTER_RECORD_REPORT, 13, 1)	/* announces monitoring/member_reports/format.h */ \
	ROW(CLUSTER_RECORD_HEALTH, 16, 240)	/* check results */                                \
	ROW(CLUSTER_RECORD_ACME, 256, 1)	/* announces the manifest: acme/format.h */        \
	ROW(CLUSTER_RECORD_HEALTH_BODY, 257, 1) /* announces the remaining check results */        \
	ROW(CLUSTER_RECORD_SERVICES, 258, 1) /* announces the hosts: hostmatch/announcement.h */   \
	ROW(CLUSTER_RECORD_SECTIONS, 259, 1) /* announces the list of config/sections.h */         \
	ROW(CLUSTER_RECORD_MIRROR, 272, 1) /* whether the node takes copies: mirror/internal.h */  \
	ROW(CLUSTER_RECORD_ALERT_TARGETS, 296, 1) /* monitoring/alerts/records.h */                \
	ROW(CLUSTER_RECORD_ALERT_FAULTS, 297, 1)  /* monitoring/alerts/peers.c */                  \
	ROW(CLUSTER_RECORD_ADDRESSES, 304, 1)	  /* the node's interfaces: bans/trusted.h */      \
	ROW(CLUSTER_RECORD_DIGESTS, 305, 1)	  /* of its replicated state: digests.h */         \
	ROW(CLUSTER_RECORD_MACS, 306, 1)	  /* of the VIPs' interfaces: vip/neighbors.c */   \
	ROW(CLUSTER_RECORD_PEER_NAMES, 307, 1)	  /* resolved peers: backends/dns/apply.c */       \
	ROW(CLUSTER_RECORD_IDENTITY, 312, 1)	  /* the cluster's random id: identity.c */        \
	ROW(CLUSTER_RECORD_SHARED, 320, 2)	  /* status and proposal: lib/rollout/records.h */ \
	ROW(CLUSTER_RECORD_SHARED_INDEX, 322, 1)  /* announces the index of the history */         \
	ROW(CLUSTER_RECORD_BROKEN_HOSTS, 328, 1)  /* monitoring/broken_hosts/record.h */           \
	ROW(CLUSTER_RECORD_DNS_FAILOVER, 336, 1)  /* lib/dnssync/status.h */

/* Message types (u8). Those below 16 belong to lib/elect. */
#define CLUSTER_MESSAGES(ROW)                                                                      \
	ROW(CLUSTER_MESSAGE_CONNECT_FAILED, 16) /* backends/health/shared_health.c */              \
	ROW(CLUSTER_MESSAGE_HEALTH, 17)		/* document transfer */                            \
	ROW(CLUSTER_MESSAGE_SERVICES, 18)	/* document transfer */                            \
	ROW(CLUSTER_MESSAGE_RUNNING, 19)	/* empty; each second with CLUSTER_FLAG_REMOVED */ \
	ROW(CLUSTER_MESSAGE_SECTIONS, 20)	/* document transfer */                            \
	ROW(CLUSTER_MESSAGE_REPORT, 21)		/* document transfer */                            \
	ROW(CLUSTER_MESSAGE_ACME, 24)		/* document transfer */                            \
	ROW(CLUSTER_MESSAGE_MIRROR, 32)		/* lib/mirror/message.h */                         \
	ROW(CLUSTER_MESSAGE_TRAFFIC, 40)	/* monitoring/traffic/format.h */                  \
	ROW(CLUSTER_MESSAGE_OFFENSES, 56)	/* security/bans/report.h */                       \
	ROW(CLUSTER_MESSAGE_FAILED_REQUESTS, 72) /* monitoring/failures/failures.c */              \
	ROW(CLUSTER_MESSAGE_TOP, 73)		 /* monitoring/top/top.c */                        \
	ROW(CLUSTER_MESSAGE_SHARED, 80)		 /* document transfer */                           \
	ROW(CLUSTER_MESSAGE_OUTLIER_QUERY, 88)	 /* lib/outlier/message.h */                       \
	ROW(CLUSTER_MESSAGE_OUTLIER_REPLY, 89)

/* Item types (u8). */
#define CLUSTER_ITEMS(ROW)                                                                         \
	ROW(CLUSTER_ITEM_VOTER, 1)	  /* quorum membership, by node id */                      \
	ROW(CLUSTER_ITEM_SERVER, 2)	  /* backends/servers/override_item.h */                   \
	ROW(CLUSTER_ITEM_BAN, 3)	  /* security/bans/item.h */                               \
	ROW(CLUSTER_ITEM_ALERT, 7)	  /* monitoring/alerts/notice.h */                         \
	ROW(CLUSTER_ITEM_REMOVED, 8)	  /* removal.c */                                          \
	ROW(CLUSTER_ITEM_MAINTENANCE, 12) /* by host: routing/maintenance/maintenance.h */         \
	ROW(CLUSTER_ITEM_DRAINED, 13)	  /* by node name: failover/dns/dns_failover.h */

#define CLUSTER_ROW_NUMBER(name, number, ...) name = (number),
#define CLUSTER_ROW_KEYS(name, first, n) name##_KEYS = (n),
enum cluster_record { CLUSTER_RECORDS(CLUSTER_ROW_NUMBER) };
enum cluster_message { CLUSTER_MESSAGES(CLUSTER_ROW_NUMBER) };
enum cluster_item_kind { CLUSTER_ITEMS(CLUSTER_ROW_NUMBER) };
enum { CLUSTER_RECORDS(CLUSTER_ROW_KEYS) }; /* such as CLUSTER_RECORD_LIMITS_KEYS */

/* A node writes only this many HEALTH keys, which leaves room for other records. */
enum { CLUSTER_HEALTH_KEYS_WRITTEN = 224 };

/* Every release drops the records that a node publishes beyond RECORDS_KEYS_MAX, so that limit
 * cannot be raised. */
#define CLUSTER_ROW_SUM(name, first, n) (n) +
_Static_assert(
	CLUSTER_RECORDS(CLUSTER_ROW_SUM) CLUSTER_HEALTH_KEYS_WRITTEN - CLUSTER_RECORD_HEALTH_KEYS <=
		RECORDS_KEYS_MAX,
	"too many records: see \"Room to grow\" in doc/internals/protocol.md");

/* This function is never called. It makes the compiler report two rows that overlap, as duplicate
 * case values. Key 0 means "no body" to a document, and item type 0 means "all types". */
#define CLUSTER_ROW_RANGE(name, first, n) case (first)...(first) + (n)-1:
#define CLUSTER_ROW_CASE(name, number) case (number):
static inline void cluster_kinds_must_not_overlap(uint16_t key, uint8_t kind)
{
	/* clang-format off */
	switch (key) { case 0: CLUSTER_RECORDS(CLUSTER_ROW_RANGE) break; }
	switch (kind) { case 0 ... 15: CLUSTER_MESSAGES(CLUSTER_ROW_CASE) break; }
	switch (kind) { case 0: CLUSTER_ITEMS(CLUSTER_ROW_CASE) break; }
	/* clang-format on */
}

/* Bits (u32) by which a node announces a capability or a state. */
enum cluster_flag {
	CLUSTER_FLAG_SIGNS_PROXY = 1, /* every PROXY header that it sends to a member is signed */
	CLUSTER_FLAG_REMOVED = 2,     /* the node left by the `leave` command, not by a stop */
	CLUSTER_FLAG_SHARED_SECTIONS =
		128, /* the node offers its sections although it has `shared` */
};

/* The share of the item table that bans may use, for the whole cluster. */
enum { BANS_MAX = 16384 };

#endif
