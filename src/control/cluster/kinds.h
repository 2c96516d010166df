/* Type numbers of the cluster protocol (doc/internals/protocol.md). Never reuse a number. Nodes relay
 * unknown types unchanged. */
#ifndef CONTROL_CLUSTER_KINDS_H
#define CONTROL_CLUSTER_KINDS_H

/* Record keys (u16). A node can publish 256 records, and uses at most 243. Data that may outgrow
 * a record belongs in the body of a document (gossip/document.h), which takes only one. */
enum cluster_record {
	CLUSTER_RECORD_NODE = 1,    /* key ids and configuration digest */
	CLUSTER_RECORD_CLAIMS = 2,  /* the VIPs held, with their terms */
	CLUSTER_RECORD_VIPS = 3,    /* the VIPs configured: control/vip/remote.h */
	CLUSTER_RECORD_LIMITS = 4,  /* 9 pages of rate limit usage: lib/ratelimit/usage.h */
	CLUSTER_RECORD_HEALTH = 16, /* 240 pages of check results, of which a node writes 224 */
	CLUSTER_RECORD_ACME = 256,  /* announces the manifest: control/acme/format.h */
	CLUSTER_RECORD_HEALTH_BODY = 257, /* announces the remaining check results */
	CLUSTER_RECORD_SERVICES = 258,	  /* announces the hosts: lib/hostmatch/announcement.h */
	CLUSTER_RECORD_MIRROR = 272, /* whether the node takes copies: control/mirror/internal.h */
	CLUSTER_RECORD_ALERT_TARGETS = 296, /* control/alerts/records.h */
	CLUSTER_RECORD_ALERT_FAULTS = 297,
	CLUSTER_RECORD_ADDRESSES = 304, /* the node's interfaces: control/bans/trusted.h */
};

/* Message types (u8). Those below 16 belong to lib/elect. */
enum cluster_message {
	CLUSTER_MESSAGE_CONNECT_FAILED = 16,
	CLUSTER_MESSAGE_HEALTH = 17,   /* document transfer */
	CLUSTER_MESSAGE_SERVICES = 18, /* document transfer */
	CLUSTER_MESSAGE_ACME = 24,     /* document transfer */
	CLUSTER_MESSAGE_MIRROR = 32,   /* lib/mirror/message.h */
	CLUSTER_MESSAGE_TRAFFIC = 40,  /* control/traffic/format.h */
	CLUSTER_MESSAGE_FAILURES = 56, /* control/bans/report.h */
};

/* Item types (u8). */
enum cluster_item_kind {
	CLUSTER_ITEM_VOTER = 1,	 /* quorum membership, by node id */
	CLUSTER_ITEM_SERVER = 2, /* control/servers/override_item.h */
	CLUSTER_ITEM_BAN = 3,	 /* control/bans/item.h */
	CLUSTER_ITEM_ALERT = 7	 /* control/alerts/notice.h */
};

/* The share of the item table that bans may use, for the whole cluster. */
enum { BANS_MAX = 16384 };

#endif
