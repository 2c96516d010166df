/* Adapts a server's congestion control to a connection that a balancer will mirror. The round trip
 * then jumps from the balancer's to the client's, which BBR and CUBIC mistake for congestion
 * (doc/internals/decisions/025). Needs no privilege. Only the socket's thread uses the state. */
#ifndef NET_CONGESTION_H
#define NET_CONGESTION_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* A client that is nearer than this is not announced, because the jump does no harm. */
enum { CONGESTION_DISTANT_US = 2000 };

enum congestion_stage {
	CONGESTION_NEAR,	    /* no distant client was announced */
	CONGESTION_SETTLED,	    /* the socket keeps its algorithm from here on */
	CONGESTION_BBR,		    /* BBR runs, and no download has tested it yet */
	CONGESTION_RENO_FOR_BBR,    /* Reno stands in */
	CONGESTION_RENO_AFTER_LOSS, /* for BBR, and one loss has been put down to the switch */
	CONGESTION_RENO_FOR_CUBIC,  /* Reno stands in */
};

/* Zero is valid. The struct is small, because every connection has one. */
struct congestion {
	uint8_t stage : 3;     /* enum congestion_stage */
	uint8_t capacity : 5;  /* of the line, in units of 32 segments; 0: it has never been full */
	uint8_t one_way_ms;    /* half of the client's round trip, at most 255 */
	uint8_t unchecked_kib; /* sent since the last check */
};

/* Prepares a socket that has sent nothing yet for a client with this round trip. 0 changes nothing. */
void congestion_expect(struct congestion *c, int fd, uint32_t round_trip_us);

/* Counts sent bytes, and changes the algorithm when that is due. Call it while congestion_is_watched(). */
void congestion_note_sent(struct congestion *c, int fd, size_t bytes);

struct congestion_sample {
	uint32_t round_trip_us;	    /* smoothed */
	uint32_t min_round_trip_us; /* of the last 300 s, with which BBR would start */
	uint32_t threshold;	    /* of slow start, in segments */
	uint32_t window;	    /* the congestion window, in segments */
};

/* Decides whether Reno, which stands in, gives way to the former algorithm. */
bool congestion_ends_reno(struct congestion *c, const struct congestion_sample *s);

static inline bool congestion_is_watched(const struct congestion *c)
{
	return c->stage > CONGESTION_SETTLED;
}

/* Tests whether the peer is farther away than the socket's minimum round trip shows. */
static inline bool congestion_is_distant(const struct congestion *c)
{
	return c->stage != CONGESTION_NEAR;
}

#endif
