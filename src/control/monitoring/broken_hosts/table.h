/* What each host's visitors have recently got: the latest exchange of each status, and the runs of responses
 * that suggest a broken site. The table has a fixed size. No clock or I/O. */
#ifndef CONTROL_MONITORING_BROKEN_HOSTS_TABLE_H
#define CONTROL_MONITORING_BROKEN_HOSTS_TABLE_H

#include "runtime/sample.h"

enum {
	EXCHANGE_SITES_MAX = 256,
	EXCHANGES_PER_SITE = 16,
	EXCHANGE_KEPT_MS = 3600 * 1000,
	EXCHANGE_RECENT_MS = 300 * 1000,
	REDIRECTS_MAX = 64,
	LOOP_REDIRECTS = 8, /* fewer than any common client follows */
	STREAK_CLIENTS = 3,
};

/* The exchanges with one listener, status and kind of request, from a server or from this node. */
struct exchange {
	struct sample last;
	uint64_t last_ms;
	uint32_t count;	   /* of samples, and so a lower bound; 0: the slot is free */
	uint32_t sequence; /* orders the exchanges of a site, also within one batch */
	uint32_t repeats;  /* how often one client got this same redirect in quick succession */
};

/* A run of bad responses without a good one in between. */
struct streak {
	struct sample last;
	uint64_t last_ms;
	uint32_t count;
	struct addr clients[STREAK_CLIENTS];
	unsigned n_clients;
};

/* When something was last seen. */
struct sighting {
	uint64_t ms; /* 0: never */
	uint32_t generation;
};

/* What a test request has confirmed. The table's owner sets it, and a good response clears it. */
enum site_fault { SITE_SOUND, SITE_REFUSES, SITE_LOOPS };

/* One host and route path. */
struct site {
	char host[sizeof(((struct sample *)0)->host)];
	char route_path[sizeof(((struct sample *)0)->route_path)];
	uint64_t last_ms;
	bool is_named;
	struct sighting accepted;  /* the application served a request, or asked for a password */
	uint64_t answered_ms;	   /* the same, but 404 and 405 count too */
	struct sighting succeeded; /* 2xx or 304 */
	struct sighting upgraded;  /* a WebSocket opened */
	bool serves_root;	   /* the application has accepted a request for "/" */
	uint64_t folders;	   /* see site_serves_folder() */
	struct streak refusals;	   /* since `accepted` */
	struct streak redirects;   /* since `succeeded` */
	struct streak loops;	   /* clients that went round in a circle; since a reload */
	struct streak websockets;  /* refused to the site's own pages, since `upgraded` */
	uint32_t sequence;
	struct exchange exchanges[EXCHANGES_PER_SITE];

	enum site_fault fault;
	bool is_confirmed; /* the test has found the cause */
	struct sighting tested;
	char advice[768];
};

/* One client's redirect from one URL to another. */
struct redirect {
	struct addr client;
	uint32_t from, to, count;
	uint64_t last_ms;
};

/* A zeroed table is empty. Times are milliseconds of any steady clock, and not 0. */
struct exchange_table {
	struct site *sites[EXCHANGE_SITES_MAX];
	uint32_t hashes[EXCHANGE_SITES_MAX];
	size_t n;
	struct redirect redirects[REDIRECTS_MAX];
};

void exchange_table_release(struct exchange_table *t);

/* Records a sample. A full table drops a host that no route names before one that a route names, and a sound
 * site before a suspected one. */
void exchange_table_add(struct exchange_table *t, const struct sample *s, uint64_t now_ms);

/* Tests whether another path in the same top folder has been served. It is rarely true in error. */
bool site_serves_folder(const struct site *site, const char *path);

/* Tests whether two addresses may be one visitor's, who can have a whole IPv6 /48. */
bool exchange_is_same_client(const struct addr *a, const struct addr *b);

/* Returns NULL if there is no such site. */
struct site *exchange_table_find(
	const struct exchange_table *t, const char *host, const char *route_path);

#endif
