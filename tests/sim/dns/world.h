/* Simulates DNS failover in virtual time: machines that run lib/gossip and lib/dnssync, the network
 * between them, and a DNS provider. One seed determines a run. All times are in microseconds. */
#ifndef SIM_DNS_WORLD_H
#define SIM_DNS_WORLD_H

#include "../agenda.h"
#include "base/prng.h"
#include "dnssync/dnssync.h"
#include "gossip/gossip.h"

#define SECOND UINT64_C(1000000)
#define MINUTE (60 * SECOND)
#define FOREVER UINT64_MAX

enum {
	MACHINES_MAX = 3,
	NAMES_MAX = 50,
	FAULTS_MAX = 32,
	STORED_MAX = 48,    /* of one name, including deleted ones that nameservers still have */
	CALLS_LIMIT = 1200, /* in 5 minutes */
	RECORD_DNS_FAILOVER = 336,
	ITEM_REMOVED = 8,
	ITEM_DRAINED = 13,
};

enum happening {
	ON_PACKET,     /* a: slot */
	ON_GOSSIP,     /* a: machine; the timer of lib/gossip */
	ON_TICK,       /* a: machine, b: run */
	ON_EXIT,       /* a: machine, b: run; a graceful stop ends */
	ON_REQUEST,    /* a: machine, b: pass; a call reaches the provider */
	ON_RESPONSE,   /* a: machine, b: pass; the call ends */
	ON_REPLY,      /* a: machine, b: run, c: address; a probe is answered */
	ON_BEGIN,      /* a: fault */
	ON_END,	       /* a: fault */
	ON_PROPAGATED, /* the nameservers gain or lose a record */
};

/* --- the plan of a run --- */

enum fault_kind {
	FAULT_CRASH,
	FAULT_POWER,
	FAULT_HANG,
	FAULT_STOP, /* arg: the seconds for which connections delay the exit */
	FAULT_UPGRADE,
	FAULT_FORGET,	   /* the machine is returned to its provider, and `peer` forgets it */
	FAULT_CUT,	   /* arg: enum cut */
	FAULT_OFFLINE,	   /* it reaches nobody, and nobody reaches it */
	FAULT_API,	   /* arg: enum api_fault */
	FAULT_API_FOR_ALL, /* likewise */
	FAULT_DRAIN,	   /* `peer` gets the command */
	FAULT_CLOSED,
	FAULT_CERTIFICATE,
	FAULT_ADDRESS,
	FAULT_EDIT, /* arg: enum edit */
	FAULT_FOREIGN,
	FAULT_KINDS
};

/* What a machine cannot send to its peer, and what the peer cannot send to it. */
enum cut {
	CUT_CLUSTER_OUT = 1,
	CUT_CLUSTER_IN = 2,
	CUT_PUBLIC_OUT = 4,
	CUT_PUBLIC_IN = 8,
	CUT_ALL = 15
};

enum api_fault {
	API_REFUSES,
	API_HANGS,
	API_LIMITS, /* 429, with the time until the fault ends */
	API_LOSES,  /* the change is made, but the response is lost */
	API_FLAKY,  /* a third of the calls meet one of the other faults */
	API_READ_ONLY,
	API_HIDES_ZONE, /* the token does not cover the last zone */
	API_FAULTS
};

enum edit { EDIT_DELETE, EDIT_ADDRESS, EDIT_COMMENT, EDITS };

struct fault {
	enum fault_kind kind;
	uint32_t machine, peer, arg;
	uint64_t at, until;
	bool is_active;
};

struct plan {
	uint32_t n_machines, n_names, n_zones;
	uint32_t has_ipv6; /* a bit for each machine */
	uint32_t loss_permille, call_max_ms;
	bool has_gaps;		 /* the network often loses everything for up to 2 s */
	bool starts_uncertified; /* a machine lacks its certificate from its start, so all know it */
	struct fault faults[FAULTS_MAX];
	uint32_t n_faults;
	uint64_t begin, end; /* the cluster sets itself up before `begin` */
};

/* --- the state of a run --- */

enum call_kind { CALL_READ, CALL_REREAD, CALL_CHANGE, CALL_ADD };
enum outcome { OUTCOME_DONE, OUTCOME_FAILED, OUTCOME_LIMITED, OUTCOME_HIDDEN };

struct listing {
	struct dnssync_record records[DNSSYNC_RECORDS_MAX];
	size_t n;
	bool is_known;
};

struct pass {
	uint32_t number; /* raised when a pass ends, so that its events are ignored */
	struct call {
		enum call_kind kind;
		uint32_t zone;
	} calls[3 * NAMES_MAX];
	uint32_t n_calls, at;
	uint64_t job_ends;
	bool is_changing, has_failed;
	bool takes_effect; /* the running call, whatever its outcome */
	enum outcome outcome;
	const struct dnssync_change *changes;
	size_t n_changes;
	struct listing listings[NAMES_MAX];
};

enum machine_state { MACHINE_OFF, MACHINE_DOWN, MACHINE_STOPPING, MACHINE_SERVING };

struct machine {
	uint32_t index;
	char name[8];
	uint32_t addresses[2]; /* see address_ip(); the second is IPv6, or 0 */
	bool is_forgotten;

	enum machine_state state;
	uint32_t run;	  /* counts its processes */
	uint64_t hung_at; /* 0: it does not hang */
	uint64_t armed, epoch, serving_at;
	struct gossip *gossip;
	struct liveness {
		bool is_wanted, is_open;
		uint64_t epoch;
	} liveness[MACHINES_MAX];
	uint8_t items[1024]; /* on its disk */
	size_t items_bytes;

	struct dnssync *sync;
	struct pass pass;
	uint64_t blocked_until; /* by a 429 that it has received */
};

struct stored {
	struct dnssync_record r;
	uint32_t address;
	bool exists;		/* at the API */
	uint64_t shown, hidden; /* at the nameservers */
};

struct name {
	struct stored records[STORED_MAX];
	size_t n;
	uint32_t ttl;
	bool is_proxied;
};

/* Counted from the plan's `begin`. */
struct figures {
	uint64_t api_us, nameservers_us; /* from the last fault until they were right for good */
	uint64_t removals; /* of the working address that was removed from a name most often */
	uint64_t writes, reads, deaths;
	uint64_t calls; /* in the busiest 5 minutes */
};

enum { ADDRESS_IPV6 = 128, ADDRESS_FOREIGN = 64, ADDRESSES = 256 };

struct world {
	struct plan plan;
	struct prng rng;
	struct agenda agenda;
	uint64_t now, last_fault, gap_from, gap_until;
	bool is_verbose;

	struct machine machines[MACHINES_MAX];
	struct packet *packets;
	uint32_t n_packets;
	struct machine *owners[ADDRESSES]; /* who has or had each address */
	uint32_t last_address, last_id;

	struct name names[NAMES_MAX];
	uint64_t calls[CALLS_LIMIT]; /* a ring with the times of the latest calls */
	uint64_t n_calls, oldest_call;
	bool has_api_failed; /* conflicts do not count */

	uint8_t removals[NAMES_MAX][ADDRESSES];
	bool is_wrong[2]; /* at the API, and at the nameservers */
	struct figures figures;
	char failure[200]; /* empty: none */
};

/* --- world.c --- */

/* Runs the plan in a zeroed world that has its plan and generator. */
void world_run(struct world *w);
void world_at(struct world *w, uint64_t at, enum happening what, uint32_t a, uint32_t b);
uint64_t world_between(struct world *w, uint64_t low, uint64_t high); /* both included */
void world_trace(const struct world *w, const struct machine *m, const char *fmt, ...)
	__attribute__((format(printf, 3, 4)));
/* Records the first violated check. */
void world_fail(struct world *w, const char *fmt, ...) __attribute__((format(printf, 2, 3)));

/* An address is a number from 1 to 255, which is its last byte. */
struct dnssync_ip address_ip(uint32_t address);

static inline struct mono world_mono(const struct world *w)
{
	return (struct mono){w->now + SECOND};
}

static inline bool machine_runs(const struct machine *m)
{
	return m->state >= MACHINE_STOPPING && !m->hung_at;
}

/* --- cluster.c: processes, and lib/gossip between them --- */

void cluster_start(struct world *w, struct machine *m);
void cluster_stop(struct world *w, struct machine *m, uint64_t wait_us);
void cluster_exit(struct world *w, struct machine *m, enum machine_state state);
void cluster_resume(struct world *w, struct machine *m);
void cluster_on_packet(struct world *w, uint32_t slot);
void cluster_on_timer(struct world *w, struct machine *m);
void cluster_check_liveness(struct world *w, struct machine *m);
void cluster_publish(struct world *w, struct machine *m, struct span status);
void cluster_set_item(
	struct world *w, struct machine *m, uint8_t kind, const char *key, const char *value);
bool cluster_has_item(const struct machine *m, uint8_t kind, const char *key);

/* --- driver.c: what src/control/failover/dns and aegislb-acme do --- */

void driver_tick(struct world *w, struct machine *m);
void driver_close(struct machine *m);
void driver_on_request(struct world *w, struct machine *m);
void driver_on_response(struct world *w, struct machine *m);

/* --- provider.c --- */

void provider_init(struct world *w);
void provider_count_call(struct world *w);
void provider_read(struct world *w, uint32_t zone, struct listing listings[NAMES_MAX]);
bool provider_is_in_call(const struct world *w, struct call call, const struct dnssync_change *c);
/* Makes all the changes that belong to the call, or none. */
bool provider_batch(struct world *w, const struct machine *m, struct call call);
void provider_edit(struct world *w, const struct machine *m, enum edit edit);
void provider_add_foreign(struct world *w);

/* --- faults.c --- */

void fault_begin(struct world *w, struct fault *f);
void fault_end(struct world *w, struct fault *f);
bool fault_has(const struct world *w, const struct machine *m, enum fault_kind kind);
const struct fault *fault_of_api(const struct world *w, const struct machine *m);
/* Tests whether packets from one machine reach the other's public or cluster port. */
bool fault_passes(const struct world *w, const struct machine *from, const struct machine *to,
	bool is_public);

/* --- oracle.c --- */

/* Checks the records. Call it whenever they or the faults have changed. */
void oracle_check(struct world *w);
/* Checks a change that a machine makes. */
void oracle_change(struct world *w, const struct dnssync_change *c, const struct stored *old);

/* --- plans.c --- */

/* A kind of run, and the highest figures that it may have. */
struct row {
	const char *name;
	void (*draw)(struct world *w);
	unsigned seeds; /* in `make check` */
	unsigned api_s; /* 0: 2 minutes, also at the nameservers */
	unsigned removals, calls;
	bool is_quiet;	/* nothing may be written */
	bool is_steady; /* nobody may be declared dead, and each zone is read about once a minute */
};

extern const struct row rows[]; /* ends with a row without a name */

#endif
