/* Type numbers of the cluster protocol (doc/internals/protocol.md). Never reuse a number. Nodes relay
 * unknown types unchanged. */
#ifndef CONTROL_CLUSTER_KINDS_H
#define CONTROL_CLUSTER_KINDS_H

/* Record keys (u16). A node can publish 256 records, and uses at most 244. Data that may outgrow
 * a record belongs in the body of a document (gossip/document.h), which takes only one. */
enum cluster_record {
	CLUSTER_RECORD_NODE = 1,    /* key ids, configuration digest and flags */
	CLUSTER_RECORD_CLAIMS = 2,  /* the VIPs held, with their terms */
	CLUSTER_RECORD_VIPS = 3,    /* the VIPs configured: failover/vip/remote.h */
	CLUSTER_RECORD_LIMITS = 4,  /* 9 pages of rate limit usage: lib/ratelimit/usage.h */
	CLUSTER_RECORD_HEALTH = 16, /* 240 pages of check results, of which a node writes 224 */
	CLUSTER_RECORD_ACME = 256,  /* announces the manifest: security/acme/format.h */
	CLUSTER_RECORD_HEALTH_BODY = 257, /* announces the remaining check results */
	CLUSTER_RECORD_SERVICES = 258,	  /* announces the hosts: lib/hostmatch/announcement.h */
	CLUSTER_RECORD_SECTIONS = 259,	  /* announces the list of config/sections.h */
	CLUSTER_RECORD_MIRROR = 272, /* whether the node takes copies: failover/mirror/internal.h */
	CLUSTER_RECORD_ALERT_TARGETS = 296, /* monitoring/alerts/records.h */
	CLUSTER_RECORD_ALERT_FAULTS = 297,
	CLUSTER_RECORD_ADDRESSES = 304, /* the node's interfaces: security/bans/trusted.h */
	CLUSTER_RECORD_DIGESTS = 305,	/* of its replicated state: control/cluster/digests.h */
	CLUSTER_RECORD_MACS = 306,	/* of the VIPs' interfaces: failover/vip/neighbors.c */
	CLUSTER_RECORD_SHARED =
		320, /* 2 pages, the status and the proposal: lib/rollout/records.h */
	CLUSTER_RECORD_SHARED_INDEX = 322, /* announces the index of the history */
};

/* Bits (u32) by which a node announces a capability or a state. Releases before 0.3.0 set none. */
enum cluster_flag {
	CLUSTER_FLAG_SIGNS_PROXY = 1,  /* every PROXY header that it sends to a member is signed */
	CLUSTER_FLAG_REMOVED = 2,      /* the node left by the `leave` command, not by a stop */
	CLUSTER_FLAG_MAINTENANCE = 64, /* the node applies CLUSTER_ITEM_MAINTENANCE */
};

/* Message types (u8). Those below 16 belong to lib/elect. */
enum cluster_message {
	CLUSTER_MESSAGE_CONNECT_FAILED = 16,
	CLUSTER_MESSAGE_HEALTH = 17,   /* document transfer */
	CLUSTER_MESSAGE_SERVICES = 18, /* document transfer */
	CLUSTER_MESSAGE_RUNNING = 19, /* empty; each second from a node with CLUSTER_FLAG_REMOVED */
	CLUSTER_MESSAGE_SECTIONS = 20,	      /* document transfer */
	CLUSTER_MESSAGE_ACME = 24,	      /* document transfer */
	CLUSTER_MESSAGE_MIRROR = 32,	      /* lib/mirror/message.h */
	CLUSTER_MESSAGE_TRAFFIC = 40,	      /* monitoring/traffic/format.h */
	CLUSTER_MESSAGE_OFFENSES = 56,	      /* security/bans/report.h */
	CLUSTER_MESSAGE_FAILED_REQUESTS = 72, /* monitoring/failures/failures.c */
	CLUSTER_MESSAGE_SHARED = 80,	      /* document transfer */
	CLUSTER_MESSAGE_OUTLIER_QUERY = 88,   /* lib/outlier/message.h */
	CLUSTER_MESSAGE_OUTLIER_REPLY = 89,
};

/* Item types (u8). */
enum cluster_item_kind {
	CLUSTER_ITEM_VOTER = 1,	       /* quorum membership, by node id */
	CLUSTER_ITEM_SERVER = 2,       /* backends/servers/override_item.h */
	CLUSTER_ITEM_BAN = 3,	       /* security/bans/item.h */
	CLUSTER_ITEM_ALERT = 7,	       /* monitoring/alerts/notice.h */
	CLUSTER_ITEM_MAINTENANCE = 12, /* by host: routing/maintenance/maintenance.h */
};

/* The share of the item table that bans may use, for the whole cluster. */
enum { BANS_MAX = 16384 };

#endif
