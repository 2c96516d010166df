/* Outlier detection: decides which servers of a backend get no new free requests, when their bound
 * clients move too, and when they return (doc/internals/outlier-detection.md). It has no way to touch
 * a running request.
 *
 * There is no I/O, clock or allocation here. The caller zeroes the structs and keeps the inputs
 * current. It calls outlier_step() when that is due, and within OUTLIER_STEP_MS of a bad request or
 * the end of a test. */
#ifndef OUTLIER_OUTLIER_H
#define OUTLIER_OUTLIER_H

#include "outlier/message.h"
#include "outlier/status.h"

/* A test request waits for long, because only its response shows that a blocked server is working
 * through the requests of clients that have left. */
enum { OUTLIER_STEP_MS = 50, OUTLIER_TEST_TIMEOUT_MS = 60000 };

enum outlier_symptom { OUTLIER_FAILURES, OUTLIER_DELAYS, OUTLIER_SYMPTOMS };

struct outlier_test {
	enum outlier_result result;
	struct mono started;
	uint64_t took_ms;
	uint32_t page;	     /* its id */
	unsigned status;     /* 0: none, or unknown */
	bool is_maintenance; /* 503 with Retry-After */
	bool is_remote;	     /* the partner ran it */
};

struct outlier_sample {
	uint64_t bad, good;
};

/* The requests since a server began to do much worse than its siblings, by one symptom. */
struct outlier_run {
	struct mono since, last_at; /* of the bad requests; zero: there is no run */
	struct outlier_sample own, siblings;
	uint64_t free; /* of own.bad */
	uint64_t in_a_row;
	uint64_t shifted; /* the value of `free` at the last shift of the rotation */
	unsigned shifts;
};

/* A period in which late requests get no response. */
struct outlier_wait {
	struct mono since; /* zero: none */
	struct mono active_at;
	uint64_t abandoned, answered;
	bool has_lost; /* a request has failed or was abandoned */
};

/* The time from a request that a client gave up until the response to a test request. */
struct outlier_stall {
	struct outlier_wait wait; /* `active_at` is when the first client gave up */
	uint32_t clients[OUTLIER_CLIENTS];
	size_t n_clients;
};

/* A page that has worked, and keeps failing. */
struct outlier_suspect {
	struct outlier_page page;
	struct mono last_at;	     /* of its failures; zero: there is no suspect */
	uint64_t failures, requests; /* the latter are those of its host */
	uint64_t other_failures;     /* of the host's other pages that have worked */
	uint32_t client;	     /* of the first failure */
	bool has_two_clients;
};

struct outlier_host {
	struct outlier_page page; /* its "/" */
	struct mono seen_at, bad_at;
};

struct outlier_host_test {
	uint32_t host_id;
	struct mono started;
	bool is_running;
	unsigned failures; /* in a row */
};

struct outlier_ejection {
	struct mono resumed_at, hold_until, stage_since, faultless_since;
	struct outlier_sample fault;		  /* the server's requests that led to it */
	uint64_t siblings[OUTLIER_SHARED_COUNTS]; /* their recent requests */
	uint64_t trial[OUTLIER_COUNTS];
	bool was_dead;
	bool stage_has_success;
	bool shows_recovery; /* test requests or late responses do, so the trial needs no success */
};

struct outlier_server {
	uint64_t counts[OUTLIER_COUNTS]; /* input: totals of all workers */
	struct outlier_status status;	 /* output */
	bool is_confirmed; /* output: it fails or ignores test requests that a sibling passes */
	/* private, for traffic.c */
	uint64_t seen[OUTLIER_COUNTS], added[OUTLIER_COUNTS]; /* up to this step, and in it */
	struct outlier_run runs[OUTLIER_SYMPTOMS];
	struct mono served_at;
	struct mono useful_at;	     /* a transfer progressed */
	struct mono failing_since;   /* nothing but failures since then; zero: none */
	struct outlier_wait silence; /* any response ends it */
	struct outlier_wait
		stuck; /* it ends when clearly more late requests are answered than not */
	/* private, for pages.c */
	struct outlier_page root; /* "/" of the host of a recent bad request */
	struct mono failed_at;
	struct outlier_suspect suspect;
	uint32_t cleared_page; /* tests have not blamed the server for its failures */
	struct mono cleared_until;
	/* private, for tests.c */
	struct outlier_test test;  /* the last one that ended */
	struct mono testing_since; /* zero: no test is running */
	uint64_t untested_failures;
	unsigned tests_failed, tests_passed; /* a series of failed tests, and the passes since */
	struct mono series_since;
	struct mono maintenance_at; /* of the last test with that result */
	bool is_excused;	    /* the witness has not passed either */
	struct mono excused_at;	    /* since when */
	struct mono confirmed_at;   /* the start of the witness's test */
	uint64_t witness_ms;	    /* what the sibling's fastest test took */
	bool has_refuge; /* a sibling that would get its clients has just passed a test */
	/* private, for visitors.c */
	struct outlier_stall stall;
	struct mono dead_since; /* it has failed its visitors for long enough; zero: it has not */
	struct outlier_host_test host_tests[OUTLIER_HOSTS]; /* as in the group's `hosts` */
	bool has_working_host;
	/* private, for ejection.c */
	struct outlier_ejection ejection;
	struct mono returned_at;
	unsigned strikes; /* recent ejections, which lengthen the next */
};

struct outlier_group;

/* No hook may call back into this module, except for outlier_tested(). */
struct outlier_hooks {
	/* Sends a request for g->page, and later passes the result to outlier_tested(). */
	void (*test)(struct outlier_group *g, struct outlier_server *s);
	/* Applies s->status. `event` continues a log line after the server's name, or is NULL. */
	void (*changed)(struct outlier_group *g, struct outlier_server *s, const char *event);
	/* Advances the round robin by one server. */
	void (*shift)(struct outlier_group *g);
	/* Completes the query, and sends it to the partner. */
	void (*ask)(struct outlier_group *g, struct outlier_query *q);
	/* Sends a request for g->hosts[i] in place of a running one, and later passes the result to
	 * outlier_host_tested(). */
	void (*test_host)(struct outlier_group *g, struct outlier_server *s, size_t i);
};

/* This node's dealings with the other nodes that run the application. */
struct outlier_partner {
	struct mono asked_at, heard_at, helped_at;
	struct mono test_after; /* this step needs a test that began since then; zero: none */
	bool wants_lease, wants_totals, is_confirmed;
	struct outlier_test test;
	struct outlier_reply reply;	       /* the last one */
	uint64_t added[OUTLIER_SHARED_COUNTS]; /* to its totals since the last step */
	struct mono lease_until; /* the partner keeps its servers in service until then */
	struct mono replaced_at; /* when it replaced a partner whose lease was still running */
	uint64_t promised_to;	 /* the node that has this node's lease */
	struct mono promised_until;
};

/* The servers among which one backend balances. */
struct outlier_group {
	/* input */
	const struct outlier_hooks *hooks;
	struct outlier_server **servers;
	size_t n;
	bool may_test, may_eject;
	bool binds;	   /* a cookie or `source` binds clients to servers */
	bool has_one_host; /* its routes admit only one host name */
	bool has_partner;
	uint64_t partner_id;
	bool spreads;	      /* a balancer sends clients to this node and the partner alike */
	uint64_t queue_drops; /* the total of clients that got no connection slot */
	/* output */
	struct outlier_page page; /* all servers get the same test request */
	/* The first half has hosts that were served, and the second those with bad requests. */
	struct outlier_host hosts[OUTLIER_HOSTS];
	/* private */
	size_t n_tested; /* servers with a running or failed test; `page` changes only at 0 */
	struct mono now, due;
	struct mono troubled_at;  /* the last failed request or confirmed fault */
	struct mono paused_until; /* after an ejection that did not help */
	bool was_confirmed;	  /* that ejection */
	uint64_t seen_queue_drops;
	/* These describe the servers that are in service. */
	size_t in_service, working;
	uint64_t added[OUTLIER_SHARED_COUNTS];
	uint32_t totals[OUTLIER_SHARED_COUNTS];
	struct outlier_server *witness; /* the local sibling that gets the same test requests */
	struct outlier_partner partner;
};

/* Reads the inputs and acts through the hooks. Returns when the next step is due, or MONO_NEVER. */
struct mono outlier_step(struct outlier_group *g, struct mono now);

/* Records a worker's report. `s` is NULL if the server is not in the group. */
void outlier_saw(struct outlier_group *g, struct outlier_server *s,
	const struct outlier_sighting *sighting, struct mono now);

/* Records the end of a test request, given its result, status and is_maintenance. */
void outlier_tested(const struct outlier_group *g, struct outlier_server *s,
	struct outlier_test test, struct mono now);
void outlier_host_tested(struct outlier_server *s, size_t i, enum outlier_result result);

/* Forgets all but the totals of a server that leaves the group. Calls no hook. The caller cancels the
 * server's test. */
void outlier_forget(struct outlier_group *g, struct outlier_server *s);

/* Continues an ejection of an earlier process, from g->page, s->status and its former s->is_confirmed. */
void outlier_resume(const struct outlier_group *g, struct outlier_server *s, bool is_confirmed,
	struct mono now);

/* Responds to another node's query. Call it right after outlier_step(). */
struct outlier_reply outlier_respond(
	struct outlier_group *g, uint64_t from, const struct outlier_query *q);

/* Records the partner's reply. */
void outlier_replied(struct outlier_group *g, const struct outlier_reply *r, struct mono now);

/* Tests whether to try another node: the partner has no working server, or has not helped for a while. */
bool outlier_needs_other_partner(const struct outlier_group *g);

/* Forgets the partner's replies and its lease. Call it when the partner changes. */
void outlier_forget_partner(struct outlier_group *g);

#endif
