#include "net/congestion.h"

#include <linux/inet_diag.h>
#include <linux/tcp.h>
#include <netinet/in.h>
#include <string.h>
#include <sys/param.h>
#include <sys/socket.h>

enum {
	NAME_BYTES = 16,
	/* More than a socket holds unsent, so that the check of BBR follows an acknowledgment. */
	BBR_CHECK_KIB = 255,
	RENO_CHECK_KIB = 48,	   /* often enough to see the brief queue of a narrow line */
	NO_THRESHOLD = 0x7fffffff, /* the slow start threshold until the first loss */
	/* In segments: about the window of BBR with the wrong round trip, and one for which it is worth
	 * waiting 10 s until BBR has corrected that. */
	WINDOW_USELESS = 16,
	WINDOW_SMALL = 128,
	QUEUE_PERCENT = 150, /* of the client's round trip */
	CAPACITY_UNIT = 32,
	CAPACITY_MAX = 31,
	/* Slow start shows up to twice the capacity, and a full line's loss leaves at least half of it. */
	CAPACITY_DIVISOR = 6,
};

static bool select_algorithm(int fd, const char *name)
{
	return setsockopt(fd, IPPROTO_TCP, TCP_CONGESTION, name, (socklen_t)strlen(name)) == 0;
}

/* CUBIC must go at once, because nothing can undo an early end of its slow start. */
void congestion_expect(struct congestion *c, int fd, uint32_t round_trip_us)
{
	char name[NAME_BYTES + 1] = "";

	if (round_trip_us < CONGESTION_DISTANT_US)
		return;
	c->stage = CONGESTION_SETTLED;
	c->one_way_ms = (uint8_t)MIN(round_trip_us / 2000, UINT8_MAX);
	getsockopt(fd, IPPROTO_TCP, TCP_CONGESTION, name, &(socklen_t){NAME_BYTES});
	if (strcmp(name, "bbr") == 0)
		c->stage = CONGESTION_BBR;
	else if (strcmp(name, "cubic") == 0 && select_algorithm(fd, "reno"))
		c->stage = CONGESTION_RENO_FOR_CUBIC;
}

/* Returns a percentage of the client's round trip, in microseconds. */
static uint32_t share_us(const struct congestion *c, uint32_t percent)
{
	return c->one_way_ms * 20u * percent;
}

/* BBR keeps two minimum round trips of data in flight, so half of the true one is enough. */
static bool suits_bbr(const struct congestion *c, uint32_t min_round_trip_us)
{
	return min_round_trip_us >= share_us(c, 50);
}

/* Only the start of BBR clears the slow start threshold. */
static void restart_reno(int fd)
{
	const uint64_t any_rate = UINT64_MAX - 1; /* a limit turns pacing on */

	select_algorithm(fd, "bbr");
	select_algorithm(fd, "reno");
	setsockopt(fd, SOL_SOCKET, SO_MAX_PACING_RATE, &any_rate, sizeof(any_rate));
}

/* BBR forgets the balancer's round trip after 10 s, so a later download needs no help. */
static void check_bbr(struct congestion *c, int fd)
{
	struct tcp_bbr_info bbr = {0};

	getsockopt(fd, IPPROTO_TCP, TCP_CC_INFO, &bbr, &(socklen_t){sizeof(bbr)});
	c->stage = CONGESTION_SETTLED;
	if (suits_bbr(c, bbr.bbr_min_rtt) || !select_algorithm(fd, "reno"))
		return;
	restart_reno(fd); /* BBR may have set a threshold */
	c->stage = CONGESTION_RENO_FOR_BBR;
}

/* A queue shows that the line is full, and the part of the window that is not queued is its capacity.
 * Jitter looks like a short queue, and would keep Reno on a lossy line, so only a long one counts. */
static void note_capacity(struct congestion *c, const struct congestion_sample *s)
{
	uint64_t units;

	if (s->round_trip_us < share_us(c, QUEUE_PERCENT))
		return;
	units = (uint64_t)s->window * share_us(c, 100) / s->round_trip_us / CAPACITY_UNIT + 1;
	c->capacity = MAX(c->capacity, MIN(units, CAPACITY_MAX)) & CAPACITY_MAX;
}

/* Losses far below the line's capacity are random, and only BBR stays fast with those. */
static bool is_starved(const struct congestion *c, uint32_t threshold)
{
	uint32_t share = c->capacity * CAPACITY_UNIT / CAPACITY_DIVISOR;

	return threshold < WINDOW_USELESS ||
	       (threshold < WINDOW_SMALL && (c->capacity == 0 || threshold < share));
}

bool congestion_ends_reno(struct congestion *c, const struct congestion_sample *s)
{
	bool is_switched = s->round_trip_us >= share_us(c, 80);

	if (c->stage == CONGESTION_RENO_FOR_CUBIC)
		return is_switched || s->threshold < NO_THRESHOLD;
	note_capacity(c, s);
	return suits_bbr(c, s->min_round_trip_us) || (is_switched && is_starved(c, s->threshold));
}

/* If the process may not select the former algorithm, Reno stays. */
static void check_reno(struct congestion *c, int fd)
{
	struct tcp_info info = {0};

	if (getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &(socklen_t){sizeof(info)}) < 0 ||
		!congestion_ends_reno(
			c, &(struct congestion_sample){info.tcpi_rtt, info.tcpi_min_rtt,
				   info.tcpi_snd_ssthresh, info.tcpi_snd_cwnd}))
		return;
	/* The switch drops a segment that arrives in its last step, so one loss proves no lossy line. */
	if (c->stage == CONGESTION_RENO_FOR_BBR && !suits_bbr(c, info.tcpi_min_rtt)) {
		restart_reno(fd);
		c->stage = CONGESTION_RENO_AFTER_LOSS;
		return;
	}
	select_algorithm(fd, c->stage == CONGESTION_RENO_FOR_CUBIC ? "cubic" : "bbr");
	c->stage = CONGESTION_SETTLED;
}

void congestion_note_sent(struct congestion *c, int fd, size_t bytes)
{
	size_t kib = c->unchecked_kib + (bytes + 1023) / 1024;
	bool is_due = kib >= (c->stage == CONGESTION_BBR ? BBR_CHECK_KIB : RENO_CHECK_KIB);

	c->unchecked_kib = is_due ? 0 : (uint8_t)kib;
	if (!is_due)
		return;
	if (c->stage == CONGESTION_BBR)
		check_bbr(c, fd);
	else
		check_reno(c, fd);
}
