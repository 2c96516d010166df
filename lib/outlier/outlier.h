/* Outlier detection: decides which servers of a backend to eject, and when they return
 * (doc/internals/outlier-detection.md). Counts of real requests only raise a suspicion. An ejection
 * needs a comparison with a sibling, which may be the same application on another node.
 *
 * There is no I/O, clock or allocation here. The caller zeroes the structs and keeps the inputs
 * current. It calls outlier_step() when that is due, and within OUTLIER_STEP_MS of a bad request or
 * the end of a test. */
#ifndef OUTLIER_OUTLIER_H
#define OUTLIER_OUTLIER_H

#include "outlier/message.h"
#include "outlier/status.h"

enum { OUTLIER_STEP_MS = 50, OUTLIER_TEST_TIMEOUT_MS = 15000, OUTLIER_CLIENTS = 8 };

/* A weighted mean in which old requests fade. */
struct outlier_window {
	double sum, weight;
};

struct outlier_test {
	enum outlier_result result;
	struct mono started;
	uint64_t took_ms;
};

/* How long the application normally takes, by class of request. */
struct outlier_norm {
	struct outlier_window late[OUTLIER_CLASSES], late_ms[OUTLIER_CLASSES];
};

/* A server's record for one symptom. */
struct outlier_trend {
	struct outlier_window recent, usual;
	double score; /* the natural log of the odds that it does worse than its siblings */
	uint64_t clients[OUTLIER_CLIENTS]; /* the last ones affected; 0: none */
	unsigned next_client;
};

/* What a server's clients have seen. */
struct outlier_traffic {
	uint64_t seen[OUTLIER_COUNTS], added[OUTLIER_COUNTS]; /* up to this step, and in it */
	struct outlier_trend trends[OUTLIER_SYMPTOMS];
	struct outlier_window latency_ms, failed_reads;
	struct mono served_at, streamed_at;
	/* Since the last good response: when a request first became late, and two counts. */
	struct mono quiet_since;
	uint64_t failed, abandoned;
	bool began_with_write;
	uint64_t bad_writes; /* in a row, all placed by round robin */
	struct mono failed_at, late_at;
};

/* A series of test requests to a server that is in service. */
struct outlier_suspicion {
	struct mono since; /* zero: none */
	struct mono behind_since;
	struct mono round_since;    /* when the suspect and the witness were last asked together */
	struct mono contrast_since; /* the witness has been much faster since then */
	unsigned rounds;	    /* that the suspect failed and the witness passed */
	unsigned slow_tests;
	uint64_t slowest_ms; /* of its test requests */
	uint64_t prompt, late, abandoned;
	bool has_late[OUTLIER_CLASSES], began_with_write;
	struct outlier_norm norm; /* from before the suspicion */
};

/* The repetition of some failed or late reads on a sibling. */
struct outlier_comparison {
	struct mono since; /* zero: none */
	enum outlier_symptom symptom;
	uint64_t confirmed;
	uint64_t served_by_siblings; /* local ones, in the meantime */
	struct mono allowed_at, not_before;
	unsigned refutations;
	unsigned shifts; /* of the rotation */
	uint64_t bad_at_shift;
};

struct outlier_ejection {
	bool is_tested; /* test requests show the fault, so they also show its end */
	bool has_moved_all;
	bool had_few_clients, affects_many;
	uint64_t prompt_ms; /* a test request that takes longer does not pass */
	struct mono resumed_at, behind_since, hold_until, stage_since, strained_since;
	uint64_t served, failed; /* in this stage of the return */
	struct mono measured_at;
	uint32_t measured_ms; /* the siblings' latency then */
	bool is_rising;
	uint64_t abandoned_before; /* the total before the fault */
	double failure_rate;
	struct outlier_summary before; /* the siblings at the ejection */
};

struct outlier_server {
	uint64_t counts[OUTLIER_COUNTS]; /* input: totals of all workers */
	struct outlier_status status;	 /* output */
	uint32_t trial_ms; /* output: the wait before a late trial request is repeated; 0: unset */
	bool compares_pinned; /* output: the reads of pinned clients may be repeated too */
	/* private */
	struct outlier_traffic traffic;
	struct outlier_suspicion suspicion;
	struct outlier_comparison comparison;
	struct outlier_ejection ejection;
	struct outlier_test test;	     /* the last one that ended */
	struct mono testing_since;	     /* zero: no test is running */
	unsigned tests_passed, tests_failed; /* in a row */
	struct mono cleared_at, returned_at, immune_until;
	unsigned strikes; /* recent ejections, which lengthen the next */
};

struct outlier_group;

/* No hook may call back into this module, except for outlier_tested(). */
struct outlier_hooks {
	/* Sends a harmless request, and later passes the result to outlier_tested(). */
	void (*test)(struct outlier_group *g, struct outlier_server *s);
	/* Applies s->status. `event` continues a log line after the server's name, or is NULL. */
	void (*changed)(struct outlier_group *g, struct outlier_server *s, const char *event);
	/* Moves the reads that have waited at the server for at most `max_age_ms` to a sibling. */
	void (*move)(struct outlier_group *g, struct outlier_server *s, uint32_t max_age_ms);
	/* Sets how many reads with this symptom each worker may repeat on a sibling. */
	void (*compare)(struct outlier_group *g, struct outlier_server *s,
		enum outlier_symptom symptom, unsigned n);
	/* Advances the round robin by one server. */
	void (*shift)(struct outlier_group *g);
	/* Completes the query, and sends it to the partner. */
	void (*ask)(struct outlier_group *g, struct outlier_query *q);
};

/* This node's dealings with the other nodes that run the application. */
struct outlier_partner {
	struct mono asked_at, heard_at, helped_at;
	struct mono test_after; /* this step needs a test that began since then; zero: none */
	bool wants_lease, wants_summary;
	struct outlier_test test;
	struct outlier_summary summary;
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
	bool has_partner;
	bool has_queue;	      /* clients wait for a connection slot */
	uint64_t queue_drops; /* the total of clients that got none */
	/* private */
	struct mono now, due;
	struct outlier_norm norm;
	bool is_concurrent; /* a server has passed a test while other requests were late */
	uint64_t test_ms;   /* what a test request takes on an idle server; 0: unknown */
	double stall_ms;    /* the longest stall that seems normal for the application */
	double stalls;	    /* how many there were */
	struct mono stalled_at;
	struct mono moved_at; /* when the oldest of a few waiting reads last moved */
	struct mono shifted_in_vain_at;
	double doubt; /* further rounds of tests, because they sometimes fail by chance */
	struct mono short_since; /* the servers in service also have the load of an ejected one */
	uint32_t latency_before_ms;
	struct mono backlog_until; /* their delays may stem from that load */
	uint64_t seen_queue_drops;
	struct outlier_window dropped;
	/* Sums over the servers that are in service. */
	struct outlier_window recent[OUTLIER_SYMPTOMS], usual[OUTLIER_SYMPTOMS], latency_ms;
	struct outlier_summary summary;
	uint64_t served; /* in this step */
	size_t n_suspects;
	struct outlier_server *witness; /* the local sibling that gets the same test requests */
	struct outlier_partner partner;
};

/* Reads the inputs and acts through the hooks. Returns when the next step is due, or MONO_NEVER. */
struct mono outlier_step(struct outlier_group *g, struct mono now);

/* Names the client of a failed or late request, by a nonzero hash. A sample of them is enough. */
void outlier_note_client(struct outlier_server *s, enum outlier_symptom symptom, uint64_t client);

/* Records the end of a test request. */
void outlier_tested(struct outlier_server *s, enum outlier_result result, struct mono now);

/* Forgets all but the totals of a server that leaves the group. Calls no hook. The caller cancels the
 * server's test and comparisons. */
void outlier_forget(struct outlier_group *g, struct outlier_server *s);

/* Continues an ejection of an earlier process, from s->status. `is_tested` is from s->ejection. */
void outlier_resume(struct outlier_server *s, bool is_tested, struct mono now);

/* Responds to another node's query. Call it right after outlier_step(). */
struct outlier_reply outlier_respond(
	struct outlier_group *g, uint64_t from, const struct outlier_query *q);

/* Records the partner's reply. */
void outlier_replied(struct outlier_group *g, const struct outlier_reply *r, struct mono now);

/* Tests whether to try another node: the partner has lost its servers, or has not helped for a while. */
bool outlier_needs_other_partner(const struct outlier_group *g);

/* Forgets the partner's replies and its lease. Call it when the partner changes. */
void outlier_forget_partner(struct outlier_group *g);

#endif
