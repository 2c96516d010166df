/* Runs lib/outlier on virtual time, between models of the clients, the workers and the servers. */
#ifndef SIM_OUTLIERS_MODEL_H
#define SIM_OUTLIERS_MODEL_H

#include "base/prng.h"

#include <stdbool.h>

enum { SERVERS_MAX = 8, WORKERS_MAX = 64, PAGES_MAX = 12, VISITORS = 16 };

/* In a cluster, each node has one server. Clients reach all nodes of two tiers, and one of a pair. */
enum layout { ONE_NODE, TWO_TIERS, PAIR };

enum fault { NO_FAULT, FAULT_ERRORS, FAULT_HANG, FAULT_SLOW, FAULT_CAPACITY };

struct page {
	double share;
	double median_s;
	double sigma; /* of a log-normal distribution */
	double alpha; /* of a Pareto distribution, which replaces it; 0: none */
	double failure_rate;
	bool is_poll;	     /* it occupies no worker */
	bool is_static;	     /* nor does this, and no fault affects it */
	bool fails_sessions; /* for half of the visitors, who are logged in, and on every server */
};

struct scenario {
	uint64_t seed;
	enum layout layout;
	unsigned n_servers, n_workers;
	double slowness[SERVERS_MAX];
	struct page pages[PAGES_MAX]; /* the first is also the test request */
	unsigned n_pages;
	double rate;	   /* requests per second */
	unsigned burst;	   /* up to this many requests arrive together */
	bool has_provoker; /* a client that is bound to one server sends only bad requests */
	bool is_sticky;	   /* on one node, each visitor is bound to a server */
	bool has_reports;  /* one of 15 s every two minutes, during which two visitors reload */
	unsigned n_broken_hosts; /* so many servers fail all pages of the second of three hosts */
	double timeout_s, duration_s;
	double message_loss;
	enum fault fault;
	unsigned n_faulty; /* the first servers have the fault */
	bool spares_root;  /* the fault leaves the first page working */
	bool spares_tests;
	double fault_from_s, fault_until_s;
	bool is_off, is_verbose;
};

struct results {
	uint64_t requests,
		lost; /* in the fault, if there is one; a page's own errors are no loss */
	uint64_t ejections, healthy_ejections, hangs, tests;
	uint64_t moves;	     /* of a server's bound clients, other than those of a broken host */
	uint64_t host_moves; /* of those */
	double last_loss_s;  /* when the last lost request was sent, from the start of the fault */
	unsigned out_at_end;
};

/* Aborts if a test request or a move of bound clients breaks a guarantee, or if no server is left. */
struct results model_run(const struct scenario *sc);

/* workload.c */
double draw_uniform(struct prng *g, double from, double to);
const struct page *draw_page(const struct scenario *sc, struct prng *g);
double draw_work_s(const struct page *p, struct prng *g);
struct scenario healthy_scenario(uint64_t seed, double duration_s);
struct scenario faulty_scenario(uint64_t seed, enum layout layout, enum fault fault);

#endif
