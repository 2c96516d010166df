/* A long line between two new tap devices, for kernels without netem.
 *
 * Usage: line TAP TAP MBIT_PER_S ROUND_TRIP_MS LOSS SEED QUEUE JITTER
 *
 * Each direction has the given rate and half the round trip. Its queue holds QUEUE round trips of data,
 * and drops what does not fit. LOSS is the share of IP packets that get lost in each direction. The
 * same seed loses the same packets by number. Each packet is delayed by up to JITTER round trips more,
 * and keeps its order. Prints a line when the devices exist. */
#define _GNU_SOURCE
#include <fcntl.h>
#include <linux/if_ether.h>
#include <linux/if_tun.h>
#include <net/if.h>
#include <poll.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/param.h>
#include <time.h>
#include <unistd.h>

enum {
	FRAMES = 16384,	  /* per direction */
	SPARED = 12,	  /* first packets, so that a lost handshake does not decide a transfer */
	STEP_NS = 250000, /* the least sleep, so that frames move in batches */
	NS_PER_S = 1000000000,
};

struct frame {
	int64_t due;
	ssize_t n;
	uint8_t bytes[ETH_FRAME_LEN];
};

struct direction {
	int from, to;
	unsigned short random[3];
	int64_t busy_until;
	uint64_t packets, first, end;
	struct frame frames[FRAMES];
};

static double ns_per_byte, loss;
static int64_t round_trip_ns, queue_ns, jitter_ns;

static int64_t now_ns(void)
{
	struct timespec t;

	clock_gettime(CLOCK_MONOTONIC, &t);
	return t.tv_sec * NS_PER_S + t.tv_nsec;
}

static int open_tap(const char *name)
{
	struct ifreq request = {.ifr_flags = IFF_TAP | IFF_NO_PI};
	int fd = open("/dev/net/tun", O_RDWR | O_NONBLOCK);

	snprintf(request.ifr_name, sizeof(request.ifr_name), "%s", name);
	if (fd < 0 || ioctl(fd, TUNSETIFF, &request) != 0) {
		perror("line: cannot create a tap device");
		exit(1);
	}
	return fd;
}

static bool is_lost(struct direction *d, const struct frame *f)
{
	bool is_ip = (f->bytes[12] << 8 | f->bytes[13]) == ETH_P_IP;

	return is_ip && ++d->packets > SPARED && erand48(d->random) < loss;
}

static void take(struct direction *d)
{
	while (d->end - d->first < FRAMES) {
		struct frame *f = &d->frames[d->end % FRAMES];
		int64_t now = now_ns();

		f->n = read(d->from, f->bytes, sizeof(f->bytes));
		if (f->n <= 0)
			return;
		if (is_lost(d, f) || d->busy_until - now > queue_ns)
			continue;
		d->busy_until = MAX(d->busy_until, now) + (int64_t)((double)f->n * ns_per_byte);
		f->due = d->busy_until + round_trip_ns / 2 +
			 (int64_t)(drand48() * (double)jitter_ns);
		d->end++;
	}
}

/* Returns the time until the next frame is due. */
static int64_t deliver(struct direction *d)
{
	for (int64_t now = now_ns(); d->first < d->end; d->first++) {
		const struct frame *f = &d->frames[d->first % FRAMES];

		if (f->due > now)
			return f->due - now;
		if (write(d->to, f->bytes, (size_t)f->n) < 0)
			continue; /* the device is not up yet */
	}
	return NS_PER_S;
}

int main(int argc, char **argv)
{
	static struct direction d[2];
	struct pollfd fds[2];

	if (argc != 9) {
		fputs("usage: line TAP TAP MBIT_PER_S ROUND_TRIP_MS LOSS SEED QUEUE JITTER\n",
			stderr);
		return 2;
	}
	ns_per_byte = 8000 / strtod(argv[3], NULL);
	round_trip_ns = (int64_t)(strtod(argv[4], NULL) * 1e6);
	loss = strtod(argv[5], NULL);
	queue_ns = (int64_t)(strtod(argv[7], NULL) * (double)round_trip_ns);
	jitter_ns = (int64_t)(strtod(argv[8], NULL) * (double)round_trip_ns);
	for (int i = 0; i < 2; i++) {
		d[i].from = d[!i].to = open_tap(argv[1 + i]);
		d[i].random[1] = (unsigned short)i;
		d[i].random[2] = (unsigned short)strtoul(argv[6], NULL, 10);
		fds[i] = (struct pollfd){.fd = d[i].from, .events = POLLIN};
	}
	puts("ready");
	fflush(stdout);
	for (;;) {
		int64_t wait = NS_PER_S - 1;

		for (int i = 0; i < 2; i++) {
			int64_t next;

			take(&d[i]);
			next = deliver(&d[i]);
			wait = MIN(wait, next);
		}
		nanosleep(&(struct timespec){.tv_nsec = STEP_NS}, NULL);
		if (wait > STEP_NS)
			ppoll(fds, 2, &(struct timespec){.tv_nsec = wait - STEP_NS}, NULL);
	}
}
