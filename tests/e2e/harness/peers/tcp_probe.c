/*
 * Measures how clients see a failover. Usage: knock ADDRESS PORT INTERVAL_US TIMEOUT_MS
 *
 * Every INTERVAL_US it connects, sends a line that is not TLS, and waits up to TIMEOUT_MS for the
 * first byte of a response. When stdin ends, it prints one line of JSON: the probes by outcome, and
 * each gap of at least GAP_US between two responses, with its end in CLOCK_MONOTONIC time.
 */
#include <arpa/inet.h>
#include <errno.h>
#include <netdb.h>
#include <netinet/tcp.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/timerfd.h>
#include <time.h>
#include <unistd.h>

enum { PROBES = 8192, GAPS = 4096, GAP_US = 2000, TIMER = PROBES, INPUT };

struct probe {
	int fd; /* -1: free */
	bool connected;
	uint64_t deadline_us;
};

struct gap {
	uint64_t us, end_us;
};

struct prober {
	struct addrinfo *address;
	uint64_t timeout_us;
	int epoll;
	struct probe probes[PROBES]; /* a ring, in order of their timeouts */
	unsigned oldest, newest;     /* the ring holds oldest to newest - 1 */
	unsigned long made, answered, refused, timed_out, closed, failed;
	uint64_t first_us, last_us; /* times of the first and the last response */
	struct gap gaps[GAPS];
	unsigned n_gaps;
};

static uint64_t now_us(void)
{
	struct timespec ts;

	clock_gettime(CLOCK_MONOTONIC, &ts);
	return (uint64_t)ts.tv_sec * 1000000 + (uint64_t)ts.tv_nsec / 1000;
}

static void stop(const char *what)
{
	perror(what);
	exit(1);
}

static void end_probe(struct probe *k, unsigned long *counter)
{
	close(k->fd);
	k->fd = -1;
	++*counter;
}

static void note_answer(struct prober *d, uint64_t now)
{
	if (d->last_us > 0 && now - d->last_us >= GAP_US && d->n_gaps < GAPS)
		d->gaps[d->n_gaps++] = (struct gap){now - d->last_us, now};
	if (d->first_us == 0)
		d->first_us = now;
	d->last_us = now;
}

/* Starts a connection. Closing it sends RST, so that its port is free again at once. */
static void start_probe(struct prober *d, uint64_t now)
{
	struct probe *k = &d->probes[d->newest % PROBES];
	struct linger reset = {1, 0};
	struct epoll_event e = {
		.events = EPOLLIN | EPOLLOUT | EPOLLET, .data.u32 = d->newest % PROBES};

	d->made++;
	if (d->newest - d->oldest == PROBES) {
		d->failed++;
		return;
	}
	k->fd = socket(d->address->ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	if (k->fd < 0)
		stop("socket");
	k->connected = false;
	k->deadline_us = now + d->timeout_us;
	d->newest++;
	setsockopt(k->fd, SOL_SOCKET, SO_LINGER, &reset, sizeof(reset));
	if (connect(k->fd, d->address->ai_addr, d->address->ai_addrlen) < 0 && errno != EINPROGRESS)
		end_probe(k, errno == ECONNREFUSED ? &d->refused : &d->failed);
	else if (epoll_ctl(d->epoll, EPOLL_CTL_ADD, k->fd, &e) < 0)
		stop("epoll_ctl");
}

static void forget_old(struct prober *d, uint64_t now)
{
	while (d->oldest != d->newest) {
		struct probe *k = &d->probes[d->oldest % PROBES];

		if (k->fd >= 0 && k->deadline_us > now)
			return;
		if (k->fd >= 0)
			end_probe(k, &d->timed_out);
		d->oldest++;
	}
}

static void on_probe(struct prober *d, struct probe *k, uint32_t events)
{
	char answer;
	ssize_t n;

	if (k->fd < 0)
		return;
	if (!k->connected && events & EPOLLOUT) {
		k->connected = true;
		if (send(k->fd, "knock, knock\r\n", 14, MSG_NOSIGNAL) < 0) {
			end_probe(k, errno == ECONNREFUSED ? &d->refused : &d->closed);
			return;
		}
	}
	n = recv(k->fd, &answer, 1, 0);
	if (n > 0) {
		note_answer(d, now_us());
		end_probe(k, &d->answered);
	} else if (n == 0 || (errno != EAGAIN && errno != EINPROGRESS)) {
		end_probe(k, n < 0 && errno == ECONNREFUSED ? &d->refused : &d->closed);
	}
}

static void report(const struct prober *d)
{
	uint64_t longest = 0;

	for (unsigned i = 0; i < d->n_gaps; i++)
		longest = d->gaps[i].us > longest ? d->gaps[i].us : longest;
	printf("{\"made\": %lu, \"answered\": %lu, \"refused\": %lu, \"timed_out\": %lu, "
	       "\"closed\": %lu, "
	       "\"failed\": %lu, \"first_us\": %llu, \"last_us\": %llu, \"longest_us\": %llu, "
	       "\"gaps\": [",
		d->made, d->answered, d->refused, d->timed_out, d->closed, d->failed,
		(unsigned long long)d->first_us, (unsigned long long)d->last_us,
		(unsigned long long)longest);
	for (unsigned i = 0; i < d->n_gaps; i++)
		printf("%s[%llu, %llu]", i ? ", " : "", (unsigned long long)d->gaps[i].us,
			(unsigned long long)d->gaps[i].end_us);
	printf("]}\n");
}

static void arm(struct prober *d, long interval_us)
{
	struct timespec each = {interval_us / 1000000, interval_us % 1000000 * 1000};
	struct itimerspec when = {each, each};
	struct epoll_event tick = {.events = EPOLLIN, .data.u32 = TIMER};
	struct epoll_event input = {.events = EPOLLIN, .data.u32 = INPUT};
	int fd = timerfd_create(CLOCK_MONOTONIC, TFD_CLOEXEC | TFD_NONBLOCK);

	d->epoll = epoll_create1(EPOLL_CLOEXEC);
	if (fd < 0 || d->epoll < 0 || timerfd_settime(fd, 0, &when, NULL) < 0)
		stop("timer");
	if (epoll_ctl(d->epoll, EPOLL_CTL_ADD, fd, &tick) < 0 ||
		epoll_ctl(d->epoll, EPOLL_CTL_ADD, 0, &input) < 0)
		stop("epoll_ctl");
	for (unsigned i = 0; i < PROBES; i++)
		d->probes[i].fd = -1;
	for (;;) {
		struct epoll_event events[64];
		int n = epoll_wait(d->epoll, events, 64, -1);

		for (int i = 0; i < n; i++) {
			uint64_t ticks = 0;

			if (events[i].data.u32 == INPUT)
				return;
			if (events[i].data.u32 != TIMER) {
				on_probe(d, &d->probes[events[i].data.u32], events[i].events);
			} else if (read(fd, &ticks, sizeof(ticks)) == sizeof(ticks)) {
				uint64_t now = now_us();

				forget_old(d, now);
				start_probe(d, now); /* missed intervals are skipped */
			}
		}
	}
}

int main(int argc, char **argv)
{
	static struct prober prober;
	struct addrinfo hints = {
		.ai_socktype = SOCK_STREAM, .ai_flags = AI_NUMERICHOST | AI_NUMERICSERV};
	struct rlimit files;

	if (argc != 5 || getaddrinfo(argv[1], argv[2], &hints, &prober.address) != 0) {
		fprintf(stderr, "usage: knock ADDRESS PORT INTERVAL_US TIMEOUT_MS\n");
		return 64;
	}
	if (getrlimit(RLIMIT_NOFILE, &files) == 0) {
		files.rlim_cur = files.rlim_max;
		setrlimit(RLIMIT_NOFILE, &files);
	}
	prober.timeout_us = strtoull(argv[4], NULL, 10) * 1000;
	arm(&prober, strtol(argv[3], NULL, 10));
	report(&prober);
	freeaddrinfo(prober.address);
	return 0;
}
