/* Statistics. Each worker writes its own counters with relaxed atomics, and the control thread
 * sums them. Values only grow unless they are marked as gauges. */
#ifndef RUNTIME_COUNTERS_H
#define RUNTIME_COUNTERS_H

#include "base/mono.h"
#include "cause/cause.h"
#include "outlier/counts.h"
#include "outlier/page.h"

#include <stdalign.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

typedef _Atomic uint64_t counter_t;

static inline void counter_add(counter_t *t, uint64_t n)
{
	atomic_store_explicit(
		t, atomic_load_explicit(t, memory_order_relaxed) + n, memory_order_relaxed);
}

static inline uint64_t counter_get(const counter_t *t)
{
	return atomic_load_explicit(t, memory_order_relaxed);
}

/* Reads the counter at a byte offset in one of the structs below. */
static inline uint64_t counter_at(const void *base, size_t offset)
{
	return counter_get((const counter_t *)(const void *)((const char *)base + offset));
}

/* Bucket i counts durations below 2^i * 64 µs. The last bucket counts the rest. */
enum { COUNTERS_BUCKETS = 20 };
struct counters_histogram {
	counter_t bucket[COUNTERS_BUCKETS];
	counter_t count, sum_us;
};
void counters_observe(struct counters_histogram *h, uint64_t us);
uint64_t counters_bucket_limit_us(unsigned i);

/* TCP statistics, sampled from closing connections at no more than this rate. */
enum { COUNTERS_TRANSPORT_A_SECOND = 100 };
struct counters_transport {
	struct counters_histogram round_trip;
	counter_t segments, retransmitted;
	counter_t looked_us; /* monotonic time of the last sample */
};

enum { COUNTERS_STATUS_CLASSES = 5 };

/* The status codes that have their own counter. The order is part of the upgrade handoff. */
enum { COUNTERS_CODES = 16 };
extern const uint16_t counters_codes[COUNTERS_CODES];

/* Counts a status in an array parallel to counters_codes. Ignores other codes. */
void counters_count_code(counter_t codes[COUNTERS_CODES], unsigned status);

struct counters_listener {
	counter_t accepted;	       /* connections taken from the kernel */
	counter_t opened, closed;      /* sessions; the difference is the current number */
	counter_t bytes_in, bytes_out; /* from and to clients */
	counter_t refused_limit;       /* HAProxy's dcon: by a ban or a connection limit */
	counter_t refused_request;     /* HAProxy's ereq: bad ClientHello, no route etc. */
	counter_t limited_source, limited_rate, untracked_sources, banned;
	counter_t requests; /* passthrough counts sessions, as HAProxy does */
	counter_t secured;  /* sessions with TLS termination */
	counter_t denied;   /* HAProxy's dreq: refused by an access list or rate limit */
	counter_t answers[COUNTERS_STATUS_CLASSES]; /* HTTP: 1xx, 2xx … 5xx */
	struct counters_transport transport;
};

struct counters_backend {
	counter_t opened, closed;
	counter_t bytes_in, bytes_out;
	counter_t retries, redispatches;
	counter_t connect_errors; /* HAProxy's econ: every attempt failed */
	counter_t no_server, full;
	counter_t queued_now_up, queued_now_down; /* the difference is the queue length */
	counter_t compressed, compressed_in,
		compressed_out; /* responses, and bytes before and after */
	counter_t queue_full;
	struct counters_histogram queue;
	struct counters_histogram connect, first_byte, total;
	counter_t answers[COUNTERS_STATUS_CLASSES];
	struct counters_transport transport;
	counter_t tls_handshakes, tls_resumed, tls_failures;
	counter_t
		failed; /* sessions with a 5xx status, without a server, or broken by the server */
	counter_t codes[COUNTERS_CODES];
	counter_t harmless; /* those of `failed` that a healthy server has too */
	counter_t dropped;  /* those of `failed` that a server closed without an HTTP response */
};

struct counters_server {
	counter_t opened, closed;
	counter_t reused; /* requests sent on an existing connection */
	counter_t chosen; /* times that the balancer picked it (HAProxy's lbtot) */
	counter_t bytes_in, bytes_out;
	counter_t connect_errors;
	counter_t retries, redispatches;
	counter_t response_errors; /* HAProxy's eresp */
	counter_t client_aborts, server_aborts;
	counter_t connect_us_sum, total_us_sum, first_byte_us_sum,
		timed; /* sums for averages over `timed` connections */
	counter_t answers[COUNTERS_STATUS_CLASSES];
	counter_t last_session_s; /* gauge: monotonic seconds; 0: never */
	counter_t failed;	  /* sessions with a 5xx status or a response error */
	counter_t codes[COUNTERS_CODES];
	struct counters_histogram first_byte;
	counter_t abandoned; /* HTTP requests whose clients left while the response was late */
	counter_t harmless, dropped; /* as for the backend */
};

/* What a worker counts about a server for outlier detection. A hot upgrade resets it. */
struct counters_outcomes {
	counter_t counts[OUTLIER_COUNTS];
	/* private to the worker */
	struct mono next_close_report, hosts_until;
	uint32_t hosts[OUTLIER_HOSTS / 2]; /* the served hosts that it has reported; 0: free */
	struct counters_sightings {
		struct mono period_end;
		uint32_t sent, skipped;
	} sightings[OUTLIER_SAW_SUCCESS]; /* by kind of bad request */
};

/* The counters of one worker. The daemon owns them. */
struct counters {
	alignas(64) counter_t loops; /* event loop iterations */
	counter_t steps;	     /* events, datagrams and scheduled connections handled */
	counter_t busy_us;	     /* spent in callbacks */
	counter_t loop_delay_max_us; /* gauge: longest iteration; the control thread resets it */
	counter_t ended[END_REASONS];
	counter_t requests_ended[END_REASONS];
	counter_t pipes_used_up, pipes_used_down,
		pipes_free; /* splice pipes: up - down are in use; pipes_free is a gauge */
	counter_t accept_pauses;
	counter_t spliced_bytes;
	counter_t access_dropped; /* access records lost: the ring was full */
	counter_t redis_away;	  /* gauge: 1 while Redis is unavailable */
	counter_t limits_unknown; /* requests that Redis could not count */
	/* Requests that another member served, that came from one, and failed attempts to reach one. */
	counter_t forwarded_out, forwarded_in, forward_failures;
	/* The responses that aegislb has made itself, apart from those that a backend counts. */
	counter_t own_classes[COUNTERS_STATUS_CLASSES], own_codes[COUNTERS_CODES];
	uint32_t n_listeners, n_backends, max_servers;
	struct counters_listener *listeners;
	struct counters_backend *backends;
	struct counters_server *servers;    /* by server id */
	struct counters_outcomes *outcomes; /* likewise */
};

/* Returns a number that grows unless the worker is stalled or asleep. Iterations alone would not
 * tell, because one can take seconds during a burst of requests. */
static inline uint64_t counters_progress(const struct counters *c)
{
	return counter_get(&c->loops) + counter_get(&c->steps);
}

/* Returns NULL if out of memory. */
struct counters *counters_new(uint32_t n_listeners, uint32_t n_backends, uint32_t max_servers);
void counters_free(struct counters *t);

#endif
