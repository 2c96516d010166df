/* The server table: each server's admin state, health, weight and address. Every change is
 * logged, and reaches the workers with the next snapshot. A `why` argument is the cause for the
 * log, such as "by uid 0 pid 77". */
#ifndef CONTROL_BACKENDS_SERVERS_SERVERS_H
#define CONTROL_BACKENDS_SERVERS_SERVERS_H

#include "base/mono.h"
#include "config/config.h"
#include "control/core/event_log.h"
#include "health/health.h"
#include "outlier/status.h"
#include "qsbr/qsbr.h"
#include "runtime/counters.h"
#include "runtime/load_counters.h"
#include "runtime/snapshot.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum server_admin { SERVER_READY, SERVER_DRAIN, SERVER_MAINT };

/* The result of a health check or of a connect for a client. The numbers are part of the cluster
 * protocol: only append. */
enum check_status {
	CHECK_INI, /* not checked yet */
	CHECK_L4OK,
	CHECK_L4REFUSED,
	CHECK_L4RESET,
	CHECK_L4UNREACHABLE,
	CHECK_L4TIMEOUT,
	CHECK_L4ERROR,
	CHECK_L6OK,
	CHECK_L6TIMEOUT,
	CHECK_L6RESET,
	CHECK_L6RESPONSE,
	CHECK_L6CERTIFICATE,
	CHECK_L7OK,
	CHECK_L7TIMEOUT,
	CHECK_L7STATUS,
	CHECK_L7MALFORMED,
	CHECK_L7ENDLESS,
	CHECK_L7RESET,
	CHECK_SOCKET, /* a local failure, which does not count against the server */
	CHECK_STATUSES
};

struct check_status_text {
	const char *haproxy;	 /* the check_status column: "L4CON" */
	const char *description; /* the check_desc column */
	const char *cause;	 /* for the log */
	const char *name;	 /* for metrics */
	bool ok;
};
extern const struct check_status_text check_statuses[CHECK_STATUSES];

/* Classifies the errno of a failed connect. */
enum check_status check_status_of_errno(int error);

static inline bool check_failed_to_connect(enum check_status status)
{
	return status >= CHECK_L4REFUSED && status <= CHECK_L4ERROR;
}

/* The causes within a status for which there is advice. A hot upgrade passes on the numbers, so add new ones last. */
enum check_hint {
	CHECK_HINT_NONE,
	CHECK_HINT_NO_RESPONSE,	       /* the server closed the connection without one */
	CHECK_HINT_CLIENT_CERTIFICATE, /* the server requires a valid one */
	CHECK_HINT_SERVER_NAME,	   /* the TLS handshake failed as it does for a wrong SNI name */
	CHECK_HINT_NO_PERMISSION,  /* to connect */
	CHECK_HINT_MEMBER_STOPPED, /* the server is a cluster member that is not running */
	CHECK_HINTS
};

/* `error` is an errno, or a code of tls/client_error.h. */
enum check_hint check_hint_of_error(int error);

struct check_result {
	enum check_status status;
	enum check_hint hint;
	int code;     /* HTTP status, or 0 */
	uint32_t mss; /* the server's MSS; 0: unknown */
	uint64_t duration_us;
	char detail[96];      /* may be empty; never contains the server's bytes */
	bool detail_is_cause; /* the status's own text would mislead */
	bool hosts_differ;    /* only the site's host passes, or only the server's own */
	bool has_retry_after; /* the response has that header */
	bool is_backlog_full; /* of a UNIX socket, which counts as a refused connect */
	int folder_error;     /* why a folder cannot be opened (paths/folder.h), or 0 */
	int landlock_error;   /* why a folder's helper runs without it, or 0 */
};

/* Makes `r` the failure to open a folder with that errno. */
void check_result_set_folder_error(struct check_result *r, int error);

/* Describes a result, such as "HTTP status 500". Returns `buf`. */
enum { CHECK_CAUSE_MAX = 160 };
const char *check_cause(const struct check_result *r, char buf[CHECK_CAUSE_MAX]);

/* Places a server in its backend. Members are compared in order, and then the servers' names. None
 * depends on when this process learned of the server, so all nodes agree. */
struct server_rank {
	enum { RANK_FILE, RANK_MEMBER, RANK_ADDED, RANK_ADDED_LOCALLY } group;
	uint64_t position; /* the index in the file, or the stamp of the `add server` override */
	size_t address;	   /* the index in the sorted DNS answer */
};

/* Whether restart_wait counts on a server. restart.h has the transitions. */
enum server_presence {
	PRESENCE_HERE,
	PRESENCE_IN_DOUBT,
	PRESENCE_MAY_BE_BUSY,
	PRESENCE_GONE,
	PRESENCE_CLOSING,
};

/* Other subsystems read these members, and change them through the functions below. */
struct server {
	uint32_t id;	 /* indexes the counters; reused after deletion, without resetting them */
	unsigned number; /* HAProxy's sid, from 1; only a new list in the file renumbers */
	struct server_rank rank;
	struct backend *backend;
	char *name;
	struct addr addr;
	bool unresolved;     /* its host name has no address; last_check has the reason */
	uint32_t dns_weight; /* from its SRV record, or 0 */
	bool dns_backup;     /* its SRV record does not have the best priority */
	uint32_t weight;
	uint32_t max_connections;
	bool backup;
	bool runtime;		      /* created by `add server` */
	bool member;		      /* added by the backend's `members` */
	struct config_server initial; /* from the file or from `add server` */
	bool checks_enabled;
	uint64_t slow_start_ms;
	uint16_t health_port; /* 0 for the backend's default */
	enum server_admin admin;
	bool leaving; /* deleted, but still has connections */
	struct health health;
	struct outlier_status outlier;
	bool has_result; /* this node has a result; until then the peers' verdict applies */
	bool is_new;	 /* a new address from DNS, which is down until its first check */
	enum server_presence presence;
	bool was_gone;	   /* with PRESENCE_CLOSING: just before that */
	bool is_held_back; /* it is awaited, and gets no requests beside the ready servers */
	bool is_skipped;   /* it gets no clients, because another server is better (skipping.h) */
	bool was_tried; /* it may have got clients since tried_since, without passing its check */
	bool runs_since_pass; /* it has passed a check, and no connect has failed since */
	struct mono tried_since;
	struct mono passed_at; /* of the last check that it passed, or zero */
	bool peers_up;	       /* a live peer reports it as up */
	bool refuses_vip;      /* see health/vip_checks.h */
	int tls_error;	       /* of the last failed handshake that was logged; 0: none */
	struct mono tls_error_at;
	struct check_result last_check;
	struct mono last_check_at; /* zero before the first check */
	uint64_t last_check_wall_us;
	struct mono last_change; /* of health or admin state */
	uint64_t last_change_wall_us;
	struct mono up_since;	/* when slow start began, or zero */
	struct mono down_since; /* when it went down or into maintenance, or zero */
	uint64_t down_total_us; /* excludes the current downtime */
	/* As in HAProxy, failures count only while they lower the score, and maintenance is not
	 * in times_down. */
	uint64_t checks_failed, checks_passed, times_down;
	uint64_t checks_by_status[CHECK_STATUSES]; /* counts every check */
	void *check;			       /* private to health/checks.c; NULL if unchecked */
	struct readiness_test *readiness;      /* private to health/readiness.c; may be NULL */
	const struct config_server *next_conf; /* private to reload.c; NULL outside a commit */
	bool was_displaced;		       /* private to order.c */
};

/* An HTTP route that uses a backend, alone or in a split. */
struct backend_route {
	const struct config_listener *listener;
	size_t index; /* in listener->routes */
	const struct backend_route *next;
};

struct backend {
	unsigned index; /* in config->backends */
	uint16_t slot;
	const struct config_backend *conf;
	const struct backend_route *http_routes; /* in configuration order; NULL: none */
	bool has_tcp_listener;
	struct server **servers; /* sorted by rank, except during a batch */
	struct server **by_name; /* the same servers; see servers_named() */
	size_t n_servers;
	unsigned next_number;
	bool is_unsorted, is_reloading;	     /* private to order.c */
	bool is_stale;			     /* it has changed since the last snapshot */
	bool failing_open;		     /* no server is usable, so down servers are tried */
	struct mono last_change, down_since; /* down_since is zero while a server is usable */
	uint64_t times_down, down_total_us;
	struct backend_restart {
		enum restart_state state;
		struct mono since; /* when the outage began; restart_wait counts from here */
		struct mono ready_since,
			unready_since; /* when `state` became or left RESTART_NONE */
		uint64_t unready_us;   /* see backend_unready_us(); excludes the current period */
		uint64_t responses;    /* of its servers, at ready_since */
		uint8_t doubts_ended;  /* wraps around */
	} restart;
	struct backend_news {			      /* see outage_events.h */
		bool is_restart_due, is_down_due;     /* these events are still to be written */
		bool has_told_restart, has_told_down; /* about the current outage */
		bool is_forwarded;		      /* according to the last event */
	} news;
};

struct servers;

/* Selects the connections of a server to close. */
enum servers_close {
	CLOSE_NOTHING,
	CLOSE_IDLE,	  /* pooled HTTP connections */
	CLOSE_UNANSWERED, /* connections without a response, which are redispatched */
	CLOSE_TRIED,	  /* connections that began at the server's tried_since or later */
	CLOSE_ALL,
};

struct servers_hooks {
	/* A server was added or is about to be freed, or its checks were switched on or off. */
	void (*added)(void *arg, struct server *s);
	void (*removed)(void *arg, struct server *s);
	/* Follows each `added`. A reload calls it only once, even if it adds no server. */
	void (*all_added)(void *arg);
	/* A server was added or removed. */
	void (*created)(void *arg, const struct server *s);
	void (*deleted)(void *arg, const struct server *s);
	/* Workers must close connections. The server may already be freed. */
	void (*close)(void *arg, uint32_t server, enum servers_close what);
	/* The admin state or address changed, which invalidates a running check. */
	void (*recheck)(void *arg, struct server *s);
	/* The server became UP, DOWN, READY, DRAIN or MAINT. */
	void (*state)(void *arg, struct server *s, const char *state, const char *cause);
	/* A result was counted, or the state changed. */
	void (*observed)(void *arg, struct server *s);
	/* A snapshot was published. Idle workers must wake so that older ones can be freed. */
	void (*published)(void *arg);
	/* Counts the responses below 500 from the backend's servers, including deleted ones. */
	uint64_t (*responses)(void *arg, const struct backend *b);
	void *arg;
};

/* Counts the servers of all backends. */
size_t servers_configured(const struct config *c);

/* Builds the table and publishes the first snapshot. */
struct servers *servers_new(struct generation *generation, struct qsbr *snapshots,
	struct load *load, struct event_log *events);
void servers_free(struct servers *s);
void servers_set_hooks(struct servers *s, const struct servers_hooks *hooks);

/* Enumerate and look up backends and servers. A failed lookup returns NULL. A name that several
 * servers share (resolved.h) finds the first. */
size_t servers_backends(const struct servers *s);
struct backend *servers_backend(const struct servers *s, size_t index);
struct backend *servers_find_backend(const struct servers *s, const char *name);
struct server *servers_find(const struct backend *b, const char *name);

/* Returns the part of b->by_name with the servers whose names equal `name` up to any "@", oldest
 * first. No other server has that name. */
struct server_range {
	size_t begin, end;
};
struct server_range servers_named(const struct backend *b, const char *name);

/* Returns an exclusive upper bound of all ids assigned so far. */
uint32_t servers_ids(const struct servers *s);
struct server *servers_by_id(const struct servers *s, uint32_t id);

/* Returns the name for an id, even of a deleted server, or NULL. */
const char *servers_name(const struct servers *s, uint32_t id);

/* Tests health alone. An unchecked server is up unless it was forced down. */
bool server_is_up(const struct server *s);

/* Returns whether the server is up, ready and has a nonzero weight. */
bool server_is_usable(const struct server *s);

/* A server that is down, drained or in maintenance is neither. A returning server is still ejected. */
bool server_is_ejected(const struct server *s);
bool server_is_hung(const struct server *s);

/* Returns this node's name if the server belongs to this node alone, or else NULL. In a cluster of
 * several machines, that is a server on loopback or a UNIX socket, or a discovered container. */
const char *server_home(const struct config *c, const struct server *s);

/* Return the weight during slow start, absolute and in percent. */
uint32_t server_weight_now(const struct server *s, struct mono now);
unsigned server_throttle_pct(const struct server *s, struct mono now);

/* Returns HAProxy's status string, such as "UP 2/3", "DRAIN" or "no check". */
const char *server_status(const struct server *s, char buf[32]);

/* Counts the usable backup or active servers. */
size_t backend_usable(const struct backend *b, bool backup);

/* Records a check result. Ignored during maintenance. */
void servers_check(
	struct servers *s, struct server *srv, const struct check_result *r, struct mono now);

/* Counts a failed connect as a failed check, unless the fault is local or the server has no
 * checks that could bring it back. */
void servers_connect_failed(struct servers *s, uint32_t id, int error, struct mono now);

/* Uses the peers' verdict until this node has its first result. */
void servers_adopt(struct servers *s, struct server *srv, bool up, const char *why);

/* Counts a peer's failed connect as a failed check. Only a local failure can take the server
 * down. */
void servers_peer_failed(struct servers *s, struct server *srv);

/* Marks the server as preferred when its backend fails open. */
void servers_set_peers_up(struct servers *s, struct server *srv, bool up);

/* Makes mirroring listeners connect to the server from the node's own address. */
void servers_set_refuses_vip(struct servers *s, struct server *srv, bool refuses);

/* Applies a decision of outlier detection. */
void servers_set_outlier(
	struct servers *s, struct server *srv, const struct outlier_status *status);

enum servers_error {
	SERVERS_OK,
	SERVERS_NO_MEMORY,
	SERVERS_EXISTS,
	SERVERS_TOO_MANY,
	SERVERS_ELSEWHERE, /* `nodes` leaves this node out */
	SERVERS_NOT_IN_MAINT,
	SERVERS_HAS_SESSIONS,
};

/* Sets the admin state. Entering maintenance closes connections according to on_down. After
 * maintenance the server is up, but one failed check takes it down. */
void servers_set_admin(
	struct servers *s, struct server *srv, enum server_admin admin, const char *why);
void servers_set_weight(struct servers *s, struct server *srv, uint32_t weight, const char *why);
void servers_force_health(struct servers *s, struct server *srv, bool up, const char *why);
void servers_set_addr(
	struct servers *s, struct server *srv, const struct addr *addr, const char *why);
void servers_set_max_connections(
	struct servers *s, struct server *srv, uint32_t max, const char *why);

/* Adds a server in maintenance, from a copy of `conf`. Passing an entry of the configuration
 * restores that server. */
enum servers_error servers_add(struct servers *s, struct backend *b,
	const struct config_server *conf, const char *why, struct server **ret);

/* Deletes a server, which must be in maintenance and have no sessions. */
enum servers_error servers_del(struct servers *s, struct server *srv, const char *why);

/* Replace one part of the snapshot, and publish it at once. Each takes over the caller's reference.
 * `bans` and `hosts` may be NULL. */
void servers_set_bans(struct servers *s, struct snapshot_bans *bans);

struct maintenance_set;
void servers_set_maintenance(struct servers *s, struct maintenance_set *hosts);

void servers_set_tls(struct servers *s, struct snapshot_tls *tls);

void servers_set_sticky(struct servers *s, struct sticky *sticky);

void servers_set_auth(struct servers *s, struct snapshot_auth *auth);

void servers_set_directory(struct servers *s, struct snapshot_directory *directory);

/* Returns the current table, which is valid until the next one is set, or NULL. */
const struct proxy_trust *servers_proxy_trust(const struct servers *s);

/* Take over the table for PROXY headers, and copy the addresses of Redis. Call within a batch. */
void servers_set_proxy_trust(struct servers *s, struct proxy_trust *trust);
void servers_set_redis(struct servers *s, const struct snapshot_redis *redis);

/* Closes connections of a server that accepts no new ones. This waits for a pending
 * snapshot, so that clients are not redispatched to the same server. */
void servers_close(struct servers *s, const struct server *srv, enum servers_close what);

/* From now on, collects the changes to servers and publishes them once per iteration of this loop. Until
 * then, each is published at once. Returns false if out of memory. */
struct event_base;
bool servers_defer_publishing(struct servers *s, struct event_base *base);

/* Publishes the collected changes now. Call it before a reply or a worker command that relies on them. */
void servers_flush(struct servers *s);

/* Returns the snapshot that the workers use, which is valid until the next change or flush. */
const struct snapshot *servers_snapshot(const struct servers *s);

/* Combine all changes between these calls into one snapshot, which is published at the end. */
void servers_begin_batch(struct servers *s);
void servers_end_batch(struct servers *s);

/* Advances slow start, and reclaims old snapshots and ids. Call once a second. */
void servers_tick(struct servers *s, struct mono now);

#endif
