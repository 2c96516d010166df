/* The validated configuration, with defaults filled in. It is immutable after config_load(), may
 * be read by any thread, and lives in one arena. Durations are in milliseconds (0: none) and sizes
 * in bytes. */
#ifndef CONFIG_H
#define CONFIG_H

#include "balance/balance.h"
#include "base/arena.h"
#include "base/redact.h"
#include "config/acme.h"
#include "config/alerts.h"
#include "config/anycast.h"
#include "config/dns.h"
#include "config/dns_failover.h"
#include "config/firewall.h"
#include "config/health.h"
#include "config/route.h"
#include "hostmatch/hostmatch.h"
#include "log/settings.h"
#include "net/addr.h"
#include "net/source.h"
#include "tls/settings.h"

struct admin_public;
struct config_middleware;
struct listener_access;
struct config_shared;
struct stream_keepalive;
struct tls_client;

enum config_mode { MODE_PASSTHROUGH, MODE_HTTP, MODE_TCP };
/* The protocol to the servers in HTTP mode. h2c is cleartext HTTP/2 with prior knowledge. */
enum config_protocol { PROTOCOL_HTTP1, PROTOCOL_H2C };

enum config_proxy { PROXY_OFF, PROXY_V1, PROXY_V2 };
/* Which clients may reuse an idle server connection: all, the one that opened it, or none. */
enum config_reuse { REUSE_ALWAYS, REUSE_CLIENT, REUSE_NEVER };
/* ON_GONE_UNSET is only for on_down. It keeps connections unless their cluster member is lost. */
enum config_on_gone { ON_GONE_KEEP, ON_GONE_CLOSE, ON_GONE_UNSET };
enum config_on_all_down { ALL_DOWN_TRY, ALL_DOWN_REFUSE };

#define CONFIG_MEMORY_MIN ((uint64_t)32 << 20)
#define CONFIG_MEMORY_MAX ((uint64_t)1 << 44)
#define CONFIG_MEMORY_OFF UINT64_MAX

struct config_limits {
	uint32_t connections;
	bool has_default_connections;	 /* `connections` then follows the descriptor limit */
	uint32_t connections_per_source; /* 0: no limit */
	uint32_t mirrored_connections;
	uint64_t memory_bytes; /* 0: the default, see memory_limit_bytes() */
	uint64_t graceful_stop_ms;
};

/* The dashboard's buttons. */
struct config_status_actions {
	const struct config_auth *auth; /* NULL: off */
	const char **hosts;		/* normalised */
	size_t n_hosts;
};

struct config_status {
	const char *socket;
	unsigned socket_mode;
	const struct addr *http_binds; /* none: no status over HTTP */
	size_t n_http_binds;
	const struct addr_prefix *http_allow;
	size_t n_http_allow;
	struct config_status_actions actions;
};

/* A listening address, as a string and parsed. */
struct config_bind {
	const char *text;
	struct addr addr;     /* "*:PORT" is IPv6 any: one socket for both families */
	uint16_t extra_ports; /* in a range, the number of ports after addr.port */
};

/* Defaults and upper bounds of an HTTP listener's max_head and max_headers. */
enum {
	CONFIG_MAX_HEAD_DEFAULT = 64 << 10,
	CONFIG_MAX_HEAD_LIMIT = 64 << 10,
	CONFIG_MAX_HEADERS_DEFAULT = 256,
	CONFIG_MAX_HEADERS_LIMIT = 1024,
};

/* config_listener.source_backend is the backend of all routes that balance by source, or one of
 * these. It is NONE unless some route sets `balance`. */
enum { CONFIG_SOURCE_NONE = -1, CONFIG_SOURCE_SEVERAL = -2 };

/* The stream routes that list one ALPN protocol. */
struct config_alpn_routes {
	const char *protocol;
	struct hostmatch *match; /* name -> index of a route */
	struct config_alpn_routes *next;
};

struct config_listener {
	const char *name;
	enum config_mode mode;
	const struct config_tls *tls; /* NULL: TLS is not terminated */
	const struct config_bind *binds;
	size_t n_binds;
	const struct addr_prefix *accept_proxy;
	size_t n_accept_proxy;
	bool accept_cluster;			/* accept_proxy also has the cluster's balancers */
	const struct addr_prefix *allow, *deny; /* client networks; an empty `allow` allows all */
	size_t n_allow, n_deny;
	const struct addr_set *allow_set, *deny_set; /* the same networks, for lookups */
	const struct listener_access *access;	     /* config/access/prepare.h */
	const struct addr_prefix *trusted_proxies;   /* their forwarding headers are kept */
	size_t n_trusted_proxies;
	const char *client_address_header; /* names the client behind a proxy; NULL: the peer */
	uint32_t omitted_headers;	   /* not in forwarded_headers; bit N is http_field_id N */
	bool pass_forwarded;
	uint32_t max_head;    /* bytes in a request line and its headers */
	uint32_t max_headers; /* headers in a request */
	bool abort_on_close;  /* a client that closes its sending side cancels its request */
	bool via;	      /* add a Via header */
	bool has_route_hsts;  /* a route sets `hsts` */
	bool coalescing; /* HTTP/2 and HTTP/3 connections may serve hosts other than their SNI name */
	struct config_listener_timeouts timeouts;
	const struct stream_keepalive *tcp_keepalive; /* NULL: the defaults */
	struct config_rate_limit rate_limit;
	const struct config_middleware *middleware; /* NULL: none */
	const struct config_route *routes;
	size_t n_routes, n_discovered;	    /* the last n_discovered routes come from discovery */
	struct hostmatch *match;	    /* name -> index of a route; mode = "http": of a host */
	struct config_alpn_routes *by_alpn; /* these routes are not in `match` */
	const struct config_host *hosts;
	size_t n_hosts;
	int default_backend;  /* index into config.backends, or -1 */
	int non_tls_backend;  /* likewise, for passthrough clients that do not start TLS */
	int source_backend;   /* passthrough: see CONFIG_SOURCE_NONE */
	bool has_route_lists; /* passthrough: a route has `allow` or `deny` */
	bool local_hosts;
	/* With local_hosts: the HTTPS listener behind default_backend, and in that one the way back */
	const struct config_listener *inner, *outer;
	bool quic;	    /* also listen on UDP */
	bool lacks_http3;   /* `quic` was set, but config_outdated_gnutls() has turned it off */
	bool preserve_port; /* connect to servers on the port that the client used */
	bool mirror;	    /* move connections to the packet path after mirror_after_ms */
	uint64_t mirror_after_ms;
	int line;
};

struct config_server {
	const char *name;
	struct addr addr;
	struct config_hostname host; /* with host.lookup, addr has only a port */
	uint32_t weight;	     /* 0 … 256 */
	uint32_t max_connections;    /* 0: no limit */
	bool backup;
	uint64_t slow_start_ms;
	uint16_t health_port; /* 0: the backend's health.port, or the server's own */
};

enum config_same_site { SAME_SITE_LAX, SAME_SITE_STRICT, SAME_SITE_NONE };

/* Cookie-based session affinity. */
struct config_sticky {
	const char *cookie;  /* the cookie's name; NULL: off */
	uint64_t max_age_ms; /* 0: a session cookie */
	enum config_same_site same_site;
	const char *attributes; /* replace all others; NULL: the defaults */
	bool is_private;
};

enum { CONFIG_QUEUE_ANY = UINT32_MAX };

/* A duration that the file does not set. */
#define CONFIG_UNSET UINT64_MAX

/* The queue for clients that arrive while every server is full. */
struct config_queue {
	uint32_t length;     /* CONFIG_QUEUE_ANY: no limit */
	uint64_t timeout_ms; /* CONFIG_UNSET: timeouts.connect */
};

enum config_backups { BACKUPS_ALL, BACKUPS_FIRST };

enum { CONFIG_ALIASES_MAX = 15 }; /* each costs a decryption attempt for an invalid cookie */

/* The default names that a route's backend would have if another of its hosts came first. */
struct config_alias {
	const char *name;
	const char *cookie; /* NULL: the sticky cookie's name does not depend on the host */
};

struct config_backend {
	const char *name;
	bool has_default_name; /* it was made from the `servers` of a route or listener */
	const struct config_alias *aliases;
	size_t n_aliases;
	enum balance_algo balance;
	const struct config_template *hash_key; /* set for BALANCE_HASH */
	enum config_backups backups;
	enum config_proxy proxy_protocol;
	enum config_protocol protocol;
	bool picks_protocol; /* the file does not set it, so gRPC and WebSockets may use the other */
	const struct tls_client *tls; /* NULL: plain */
	enum config_reuse reuse;
	struct source_list source; /* none: the kernel chooses */
	unsigned retries;	   /* 0 … 10: further servers tried after the first */
	const struct config_status_range *retry_on;
	size_t n_retry_on;
	const struct stream_keepalive *tcp_keepalive; /* NULL: the defaults */
	enum config_on_gone on_down, on_removed, on_primary_up;
	enum config_on_all_down on_all_down;
	bool outlier_detection, site_test;
	bool route_by_host; /* skip cluster members that cannot serve the SNI name */
	struct config_sticky sticky;
	struct config_queue queue;
	uint64_t restart_wait_ms; /* 0: off */
	struct config_health health;
	const char *members; /* cluster members with this listener are servers too; NULL: none */
	const struct config_files *files; /* set if its server is a folder */
	const struct config_server *servers;
	size_t n_servers;
	/* Set if `nodes` leaves this node out: the first route that uses the backend. The backend then has no
	 * servers here, and cannot get any. */
	const struct config_route *elsewhere;
	const struct config_listener *elsewhere_listener;
	bool is_discovered;
	bool is_unconfirmed; /* it has no servers until the engine confirms their saved addresses */
	int line;
};

/* Heartbeat interval and failure timeout: fast 25/300 ms, default 50/600 ms, slow 200/3000 ms. */
enum config_profile { PROFILE_FAST, PROFILE_DEFAULT, PROFILE_SLOW };
enum config_node_names { NODE_NAMES_HOSTNAME, NODE_NAMES_ADDRESS };
enum config_quorum { QUORUM_MAJORITY, QUORUM_NONE };

/* A virtual IP, held by one node at a time. */
struct config_vip {
	const char *text;      /* "10.10.10.100/24", as written */
	struct addr addr;      /* without a port */
	uint8_t bits;	       /* the network's prefix length; the interface gets a host address */
	const char *interface; /* "": there is no route to the VIP */
	const char *group;     /* the VIPs of a group move together; NULL: none */
	const char *prefer;    /* the preferred owner; NULL: none */
	bool preempt;	       /* false: `prefer` selects only the first owner */
	uint64_t preempt_delay_ms;
};

enum { CONFIG_PUBLIC_ADDRESSES_MAX = 8 };

struct config_cluster {
	const char *name;	  /* NULL: no cluster, and the other members are unset */
	struct addr bind;	  /* UDP and TCP; AF_UNSPEC: there is no route to the peers */
	struct addr advertise;	  /* the address that other nodes use; `bind` by default */
	const struct addr *peers; /* may name this node too, by `advertise` */
	const struct config_hostname *peer_hosts; /* parallel to peers, which has a name's port */
	size_t n_peers;
	const struct addr *public_addresses; /* where visitors reach this node; no ports */
	size_t n_public_addresses;
	const char *keys; /* path of the key file */
	struct config_tls_keys tls_keys;
	const struct admin_public *admin_keys; /* may sign revisions: revision/admin_key.h */
	size_t n_admin_keys;
	enum config_profile profile;
	uint32_t beat_ms, silent_ms; /* heartbeat interval and failure timeout */
	enum config_quorum quorum;
	struct addr gateway;	       /* without a port; AF_UNSPEC: the default route's next hop */
	uint64_t alone_delay_ms;       /* of two voters, the wait for an unseen one; 0: no limit */
	const struct config_vip *vips; /* only nodes with VIPs vote */
	size_t n_vips;
	bool spread_vips;
	bool forward; /* pass requests to other members, and accept theirs */
	const struct config_track *tracks;
	size_t n_tracks;
	enum config_node_names node_names; /* the default of `node` */
	const char *notify_command;	   /* for /bin/sh -c, in place of `notify`; NULL: none */
	const char *notify;		   /* program to run on changes; NULL: none */
};

/* Where limits with store = "redis" are counted. */
struct config_redis {
	const char *address;		   /* for messages, or a socket's absolute path */
	struct addr addr;		   /* AF_UNSPEC: `address` is a socket path */
	struct config_hostname host;	   /* with host.lookup, addr has only a port */
	const char *user;		   /* NULL: Redis's default user */
	const char *password;		   /* NULL: no authentication */
	const char *password_file;	   /* the source of `password`, or NULL */
	uint64_t timeout_ms;		   /* 0: Redis is not configured */
	enum config_on_failure on_failure; /* the default for rate limits */
	const struct tls_client *tls;	   /* NULL: plain */
	uint32_t database;
};

/* Services that containers on this node announce. */
struct config_discovery {
	const char *socket;		    /* of the Docker Engine; NULL: discovery is off */
	const char *entrypoint;		    /* the listener that gets their routes */
	const char *known;		    /* the discovered services at load time; "": none */
	const struct config_docker *docker; /* the other settings: config/discovered/discovery.h */
	const char *limit;   /* describes a limit that has kept services out, or is NULL */
	bool is_unconfirmed; /* see config_withhold_discovered() */
};

struct config_text;

struct config {
	struct arena *arena;
	const char *file;	  /* as given on the command line */
	struct config_text *text; /* a reference to the source text */
	const char *node;
	unsigned workers;	  /* at least 1: 0 in the file was resolved */
	const char *user, *group; /* NULL: unchanged */
	const char *state_dir;
	bool sandbox;
	const char *account_user, *account_group; /* those in effect; only set with `shared` */
	struct span needs;			  /* owned; see config/reader/needs.h */
	struct config_lease *lease;		  /* a reference; NULL without a keeper */
	const char *user_place, *socket_place;	  /* "FILE:LINE" of user and status.socket */
	struct config_log log;
	struct config_limits limits;
	struct config_status status;
	const struct config_listener *listeners;
	size_t n_listeners;
	uint32_t n_request_limits; /* routes with a rate limit */
	uint32_t n_redis_limits;   /* of these, those that Redis counts */
	struct config_redis redis;
	const struct config_backend *backends;
	size_t n_backends;
	struct config_cluster cluster;
	const struct config_shared *shared; /* config/shared.h; NULL: the file has no such key */
	struct config_anycast anycast;
	struct config_discovery discovery;
	struct config_alerts alerts;
	struct config_dns dns;
	struct config_acme acme;
	struct config_dns_failover dns_failover;
	struct config_firewall firewall;
	struct config_middleware *middleware; /* all groups, linked by `next` */
	struct tls_client *tls_clients;	      /* a list of all client TLS contexts */
	const char **identity_headers; /* carry certificate subjects; removed on every listener */
	size_t n_identity_headers;
	const struct config_listed_warnings *warnings; /* see config/reader/errors.h */
	const struct audit_finding *findings;	       /* a list; see explain/access/audit.h */
	struct redact_secrets secrets; /* to mask in what is quoted from a response */
	uint64_t digest;	       /* compared between nodes: config/digest.h */
	struct span sections; /* by which nodes name their differences: config/sections.h */
};

/* Returns whether any listener has this mode. */
static inline bool config_has_listener(const struct config *c, enum config_mode mode)
{
	for (size_t i = 0; i < c->n_listeners; i++)
		if (c->listeners[i].mode == mode)
			return true;
	return false;
}

/* Returns an algorithm's name as the configuration spells it. */
const char *config_balance_name(enum balance_algo algo);

/* Returns the key by which a route balances over a backend, or NULL for another algorithm. `r` may be NULL. */
static inline const struct config_template *config_hash_key(
	const struct config_route *r, const struct config_backend *b)
{
	return r && r->balance.is_set ? r->hash_key : b->hash_key;
}

/* Returns the key that chooses among a route's backends or copies, or NULL unless it applies to each backend. */
static inline const struct config_template *config_route_hash_key(
	const struct config *c, const struct config_route *r)
{
	for (size_t i = 0; i < config_route_n_backends(r); i++)
		if (!config_hash_key(r, &c->backends[config_route_backend(r, i)]))
			return NULL;
	return config_hash_key(r, &c->backends[r->backend]);
}

/* Frees a configuration and releases its references. Accepts NULL. */
void config_free(struct config *c);

#endif
