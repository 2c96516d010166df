/* An immutable snapshot of servers, bans, certificates and secrets. The control thread builds and
 * publishes it through lib/qsbr. A worker may use it until its loop iteration ends. Successive
 * snapshots share reference-counted parts. Only the control thread changes those counts. */
#ifndef RUNTIME_SNAPSHOT_H
#define RUNTIME_SNAPSHOT_H

#include "balance/balance.h"
#include "config/config.h"
#include "config/users.h"
#include "hostmatch/directory.h"
#include "outlier/status.h"
#include "prefixset/prefixset.h"
#include "runtime/generation.h"
#include "runtime/proxy_trust.h"
#include "sticky/sticky.h"
#include "tls/certs.h"

/* The part of struct outlier_status that workers need. */
struct snapshot_ejection {
	uint8_t state; /* enum outlier_state */
	uint8_t share;
	struct outlier_leavers leavers;
	uint64_t refuge;
};

/* Tests whether a free request is a trial request for a returning server, given a random number. */
static inline bool snapshot_admits_trial(const struct snapshot_ejection *e, uint64_t random)
{
	return random % 100 < e->share;
}

struct snapshot_server {
	uint32_t id;		  /* indexes load.active and the counters */
	uint32_t max_connections; /* 0: no limit */
	struct addr addr;
	const char *host;	/* the configured host name, owned by the generation; NULL: none */
	uint64_t name_hash;	/* identifies the server in sticky cookies */
	uint64_t *alias_hashes; /* the same, for each of the backend's aliases */
	uint8_t n_alias_hashes;
	bool refuses_vip;  /* the server is unreachable from a VIP, so mirroring uses none */
	bool never_passed; /* it is down, and has not passed any check */
	bool is_member;	   /* it is a listener of a node of this cluster */
	char name[64];	   /* truncated; for display only */
	uint8_t tag;	   /* in the directory; 0: it announces no hosts */
	struct snapshot_ejection ejection;
};

/* Tests whether a cookie's hash names this server, under any name of its backend. */
static inline bool snapshot_server_has_hash(const struct snapshot_server *s, uint64_t hash)
{
	for (size_t i = 0; i < s->n_alias_hashes; i++)
		if (s->alias_hashes[i] == hash)
			return true;
	return s->name_hash == hash;
}

/* The outage of a backend with restart_wait. */
enum restart_state {
	RESTART_NONE,	 /* a server is ready, or the backend has no restart_wait */
	RESTART_WAITING, /* no server is ready, and HTTP requests wait */
	RESTART_EXPIRED, /* the outage has lasted too long, so no request waits */
};

/* `plan` picks an index into servers[]. If all servers are down, it fails open to those not in
 * maintenance or drain. A sticky backend also lists draining, zero-weight and backup servers for
 * returning clients. */
struct snapshot_backend {
	const struct config_backend
		*conf; /* NULL: the slot is not in this generation, and has no servers */
	struct snapshot_server *servers;
	size_t n_servers;
	struct balance_plan *plan;
	/* The backup servers that are up but not in `plan`, for retries after all servers in
	 * `plan` have failed. Without a backup_plan they are tried in order. */
	size_t backups_begin, backups_end; /* in servers[] */
	struct balance_plan *backup_plan;
	unsigned route_algos; /* bit N: the plans are also prepared for balance_algo N */
	/* The directory's tags of the servers in the plans. Bit 0 does not stand for backups. */
	uint64_t tags;
	bool failing_open;
	bool uses_backups;    /* `plan` has only backup servers */
	uint8_t restart;      /* enum restart_state */
	bool is_in_doubt;     /* a running test decides whether a server has gone away */
	uint8_t doubts_ended; /* changes with the result of each such test */
	/* The best state of a server in `plan`. Unless that is "in service", the node steps aside. */
	struct snapshot_ejection ejection;
	/* The servers of `plan` that are in that state, for HTTP requests. NULL: none is ejected. */
	struct balance_plan *best_plan;
};

/* Tests whether a host's clients that are bound to a server go to another server of this node. */
static inline bool snapshot_moves_bound_clients(
	const struct snapshot_backend *b, const struct snapshot_server *s, uint32_t host_id)
{
	return outlier_leaves(&s->ejection.leavers, host_id) &&
	       b->ejection.state == OUTLIER_IN_SERVICE;
}

/* Tests whether a sticky cookie names a server that still serves, although all active ones may not. That
 * can be a draining server or a backup. */
static inline bool snapshot_keeps_cookie(
	const struct snapshot_backend *b, uint64_t name_hash, uint32_t host_id)
{
	for (size_t i = 0; i < b->n_servers; i++)
		if (snapshot_server_has_hash(&b->servers[i], name_hash))
			return !outlier_leaves(&b->servers[i].ejection.leavers, host_id);
	return false;
}

struct snapshot_bans {
	unsigned users;
	struct prefixset *set; /* IPv4 is mapped into IPv6 */
};

struct snapshot_tls {
	unsigned users;
	size_t n_certs;
	struct tickets *local, *cluster; /* NULL: unused */
	struct challenges *challenges;	 /* NULL: no ACME order is being validated */
	struct certs *certs[];		 /* by listener slot; NULL: no TLS */
};

/* The contents of the basic auth user files. */
struct snapshot_auth {
	unsigned users;
	_Atomic uint64_t checked_us; /* monotonic time at which the files were last looked at */
	size_t n;
	struct users *all[];
};

/* The hosts that the TLS listeners of all cluster members can serve. */
enum { SNAPSHOT_DIRECTORY_ADDRS = 32 * DIRECTORY_TAGS };
struct snapshot_directory {
	unsigned users;
	struct arena *arena; /* owns this struct too */
	struct directory *hosts;
	const struct forwarding *forwarding; /* NULL: this node does not forward requests */
	const struct protected_routes
		*claims; /* the hosts that members protect; NULL without discovery */
	/* A tag numbers one listener of one node. This node's listeners have the lowest tags. */
	const char *own[DIRECTORY_TAGS];   /* the names of this node's listeners, by tag */
	const char *nodes[DIRECTORY_TAGS]; /* the member of each tag */
	size_t n_addrs;
	struct snapshot_tagged_addr {
		struct addr addr;
		uint8_t tag;
	} addrs[SNAPSHOT_DIRECTORY_ADDRS];
};

/* The addresses of Redis's host name. */
enum { SNAPSHOT_REDIS_MAX = 8 };
struct snapshot_redis {
	struct addr addrs[SNAPSHOT_REDIS_MAX];
	size_t n; /* 0: the name does not resolve, or there is no name */
};

struct snapshot {
	uint64_t number; /* counts up with each publish */
	struct generation *generation;
	const struct config *config;
	struct snapshot_backend *backends; /* by slot */
	size_t n_backends;
	struct snapshot_bans *bans;	      /* NULL: none */
	struct snapshot_tls *tls;	      /* NULL: no listener terminates TLS */
	struct sticky *sticky;		      /* NULL: none yet */
	struct snapshot_auth *auth;	      /* NULL: none yet */
	struct snapshot_directory *directory; /* NULL: no cluster */
	struct proxy_trust *proxy_trust;      /* NULL: no cluster */
	struct maintenance_set *maintenance;  /* NULL: no host is in maintenance */
	struct snapshot_redis redis;
};

/* Every constructor here returns NULL if out of memory. The caller fills in the zeroed arrays. */
struct snapshot *snapshot_new(struct generation *generation);
bool snapshot_backend_reserve(struct snapshot_backend *b, size_t n_servers);
void snapshot_free(void *snapshot);

/* Returns a copy for another snapshot of the same generation. It shares the servers and the plans. */
struct snapshot_backend snapshot_backend_use(const struct snapshot_backend *b);

/* Takes ownership of the set, even on failure. The _use and _drop functions accept NULL. */
struct snapshot_bans *snapshot_bans_new(struct prefixset *set);
struct snapshot_bans *snapshot_bans_use(struct snapshot_bans *bans);
void snapshot_bans_drop(struct snapshot_bans *bans);

struct snapshot_tls *snapshot_tls_new(size_t n_listeners);
struct snapshot_tls *snapshot_tls_use(struct snapshot_tls *tls);
void snapshot_tls_drop(struct snapshot_tls *tls);

struct snapshot_auth *snapshot_auth_new(size_t n_files);
struct snapshot_auth *snapshot_auth_use(struct snapshot_auth *a);
void snapshot_auth_drop(struct snapshot_auth *a);

struct snapshot_directory *snapshot_directory_use(struct snapshot_directory *d);
void snapshot_directory_drop(struct snapshot_directory *d);

/* Returns the tag of the listener at this address and port, or 0. `d` may be NULL. */
uint8_t snapshot_directory_tag(const struct snapshot_directory *d, const struct addr *a);

/* Tests whether other nodes can serve a normalized host and this node's listener cannot. With NULL,
 * tests whether there may be such a host. */
bool snapshot_is_served_elsewhere(
	const struct snapshot *v, const char *listener, const struct span *host);

/* Returns the users in a file, or NULL if the snapshot does not have it. */
const struct users *snapshot_users(const struct snapshot *v, const char *path);

/* Returns what the listener's accept_proxy expects from this source. */
enum proxy_source snapshot_proxy_source(
	const struct snapshot *v, const struct config_listener *l, const struct addr *source);

/* Tests whether the listener must look for a PROXY header before it admits a TCP client. A member's
 * header is optional only where the client speaks first. */
bool snapshot_is_proxy(
	const struct snapshot *v, const struct config_listener *l, const struct addr *source);

/* Tests whether a client address is banned. */
bool snapshot_is_banned(const struct snapshot *v, const struct addr *source);

#endif
