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
	bool is_remote; /* the partner ran it */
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
	struct mono useful_at;	     /* a transfer progressed, or another Host passed a test */
	struct mono failing_since;   /* nothing but failures since then; zero: none */
	struct outlier_wait silence; /* any response ends it */
	struct outlier_wait
		stuck; /* it ends when clearly more late requests are answered than not */
	/* private, for tests.c */
	struct outlier_test test;  /* the last one that ended */
	struct mono testing_since; /* zero: no test is running */
	struct mono hosts_tested_at;
	unsigned tests_failed;	/* since `failing_since` */
	struct mono dead_since; /* it has served nobody for long enough; zero: it has not */
	uint64_t witness_ms;	/* what the sibling's test took */
	bool has_refuge;	/* a sibling that would get its clients has just passed a test */
	/* private, for ejection.c */
	struct outlier_ejection ejection;
	struct mono returned_at;
	unsigned strikes; /* recent ejections, which lengthen the next */
};

struct outlier_group;

/* No hook may call back into this module, except for outlier_tested(). */
struct outlier_hooks {
	/* Sends a harmless request, and later passes the result to outlier_tested(). */
	void (*test)(struct outlier_group *g, struct outlier_server *s);
	/* Applies s->status. `event` continues a log line after the server's name, or is NULL. */
	void (*changed)(struct outlier_group *g, struct outlier_server *s, const char *event);
	/* Advances the round robin by one server. */
	void (*shift)(struct outlier_group *g);
	/* Completes the query, and sends it to the partner. */
	void (*ask)(struct outlier_group *g, struct outlier_query *q);
	/* Optional. Tests the other Hosts that the backend has served, and later reports each pass to
	 * outlier_host_passed(). */
	void (*test_other_hosts)(struct outlier_group *g, struct outlier_server *s);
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
	bool binds; /* a cookie or `source` binds clients to servers */
	bool has_partner;
	uint64_t partner_id;
	bool spreads;	      /* a balancer sends clients to this node and the partner alike */
	uint64_t queue_drops; /* the total of clients that got no connection slot */
	/* output */
	size_t n_tested; /* servers with a running or failed test */
	/* private */
	struct mono now, due;
	struct mono troubled_at;  /* the last failed request or confirmed fault */
	struct mono paused_until; /* after an ejection that did not help */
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

/* Records the end of a test request. */
void outlier_tested(struct outlier_server *s, enum outlier_result result, struct mono now);

/* Records that a server still serves another Host, which keeps its bound clients on it. */
void outlier_host_passed(struct outlier_server *s, struct mono now);

/* Forgets all but the totals of a server that leaves the group. Calls no hook. The caller cancels the
 * server's test. */
void outlier_forget(struct outlier_group *g, struct outlier_server *s);

/* Continues an ejection of an earlier process, from s->status and its former s->is_confirmed. */
void outlier_resume(struct outlier_server *s, bool is_confirmed, struct mono now);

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
