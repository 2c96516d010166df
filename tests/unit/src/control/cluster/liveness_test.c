#include "control/cluster/liveness_internal.h"

#include "base/mono.h"
#include "control/cluster/socket.h"

#include <arpa/inet.h>
#include <criterion/criterion.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

/* Two nodes in this process, and the events that each has received. */
struct node {
	struct liveness *lines;
	struct addr addr;
	int listener;
	bool strict;   /* no address belongs to a member */
	bool gives_up; /* the close callback unwatches the peer */
	unsigned opened, ended;
	uint64_t last;
};

static struct event_base *base;
static struct node a, b;

static void on_changed(void *arg, uint64_t id, bool open)
{
	struct node *n = arg;

	n->last = id;
	if (open)
		n->opened++;
	else
		n->ended++;
	if (!open && n->gives_up)
		liveness_unwatch(n->lines, id);
}

static bool is_member(void *arg, const struct addr *from)
{
	const struct node *n = arg;

	return !n->strict && from->family == AF_INET;
}

static void open_node(struct node *n)
{
	struct liveness_hooks hooks = {.changed = on_changed, .is_member = is_member, .arg = n};
	const char *what = "";
	struct sockaddr_storage sa;
	socklen_t len = sizeof(sa);
	int fd;

	if (n->addr.family == AF_UNSPEC) {
		*n = (struct node){0};
		n->addr = (struct addr){.family = AF_INET, .ip = {127, 0, 0, 1}};
	}
	fd = cluster_socket_tcp(&n->addr, &what);
	cr_assert_geq(fd, 0, "%s", what);
	cr_assert_eq(getsockname(fd, (struct sockaddr *)&sa, &len), 0);
	n->addr = addr_from_sockaddr((struct sockaddr *)&sa);
	n->listener = fd;
	n->lines = liveness_new(base, fd, &n->addr, &hooks);
	cr_assert(n->lines);
}

static void begin(void)
{
	base = event_base_new();
	open_node(&a);
	open_node(&b);
}

static void end(void)
{
	liveness_free(a.lines);
	liveness_free(b.lines);
	event_base_free(base);
}

TestSuite(liveness, .init = begin, .fini = end);

static void turn(void)
{
	struct timeval short_wait = {0, 5000};

	event_base_loopexit(base, &short_wait);
	event_base_dispatch(base);
}

#define RUN_UNTIL(cond)                                                                            \
	for (struct mono limit = mono_add_ms(mono_now(), 10000); !(cond); turn())                  \
	cr_assert(!mono_reached(mono_now(), limit), "in vain for ten seconds: " #cond)

Test(liveness, watched_peer_gets_a_connection)
{
	liveness_watch(a.lines, 7, &b.addr);
	RUN_UNTIL(a.opened == 1 && liveness_incoming(b.lines) == 1);
	cr_expect_eq(a.last, 7);
	cr_expect_eq(liveness_open(a.lines), 1);
}

Test(liveness, closed_connection_is_reported_and_reopened)
{
	liveness_watch(a.lines, 7, &b.addr);
	RUN_UNTIL(a.opened == 1 && liveness_incoming(b.lines) == 1);
	liveness_free(b.lines);
	b.lines = NULL;
	RUN_UNTIL(a.ended == 1);
	cr_expect_eq(liveness_open(a.lines), 0);
	open_node(&b);
	RUN_UNTIL(a.opened == 2);
}

static void run_for(unsigned ms)
{
	struct mono later = mono_add_ms(mono_now(), ms);

	RUN_UNTIL(mono_reached(mono_now(), later));
}

/* Ends b as the old process of a hot upgrade does. Returns the listener, which stays open. */
static int connect_and_hand_over(void)
{
	int listener = dup(b.listener);

	liveness_watch(a.lines, 7, &b.addr);
	RUN_UNTIL(a.opened == 1 && liveness_incoming(b.lines) == 1);
	run_for(150);
	liveness_free(b.lines);
	b.lines = NULL;
	RUN_UNTIL(a.opened == 2);
	return listener;
}

Test(liveness, close_is_not_reported_if_another_process_has_the_listener)
{
	int listener = connect_and_hand_over();

	cr_expect_eq(a.ended, 0);
	close(listener);
	RUN_UNTIL(a.ended == 1);
	cr_expect_eq(liveness_open(a.lines), 0);
}

Test(liveness, close_is_reported_if_the_next_connection_is_refused)
{
	liveness_watch(a.lines, 7, &b.addr);
	RUN_UNTIL(a.opened == 1 && liveness_incoming(b.lines) == 1);
	run_for(150);
	liveness_free(b.lines);
	b.lines = NULL;
	RUN_UNTIL(a.ended == 1);
	run_for(300);
	cr_expect(a.ended == 1 && a.opened == 1);
}

Test(liveness, unwatch_closes_without_a_callback)
{
	liveness_watch(a.lines, 7, &b.addr);
	RUN_UNTIL(a.opened == 1 && liveness_incoming(b.lines) == 1);
	liveness_unwatch(a.lines, 7);
	RUN_UNTIL(liveness_incoming(b.lines) == 0);
	cr_expect_eq(a.ended, 0);
	liveness_unwatch(a.lines, 7);
}

/* A closed connection may lead to the member's removal. */
Test(liveness, close_callback_may_unwatch_the_peer)
{
	a.gives_up = true;
	liveness_watch(a.lines, 7, &b.addr);
	RUN_UNTIL(a.opened == 1 && liveness_incoming(b.lines) == 1);
	liveness_free(b.lines);
	RUN_UNTIL(a.ended == 1);
	open_node(&b);
	run_for(300);
	cr_expect_eq(liveness_incoming(b.lines), 0, "it is not tried again");
	cr_expect_eq(a.opened, 1);
}

Test(liveness, unknown_peer_is_disconnected)
{
	b.strict = true;
	liveness_watch(a.lines, 7, &b.addr);
	RUN_UNTIL(a.ended >= 1);
	cr_expect_eq(liveness_incoming(b.lines), 0);
}

Test(liveness, peer_that_sends_data_is_disconnected)
{
	struct sockaddr_storage sa;
	socklen_t len = addr_to_sockaddr(&b.addr, &sa);
	int fd = socket(AF_INET, SOCK_STREAM, 0);

	cr_assert_eq(connect(fd, (struct sockaddr *)&sa, len), 0);
	RUN_UNTIL(liveness_incoming(b.lines) == 1);
	cr_assert_eq(send(fd, "x", 1, 0), 1);
	RUN_UNTIL(liveness_incoming(b.lines) == 0);
	close(fd);
}

static int connect_from(const char *ip, const struct addr *to)
{
	struct sockaddr_in from = {.sin_family = AF_INET};
	struct sockaddr_storage sa;
	socklen_t len = addr_to_sockaddr(to, &sa);
	int fd = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0);

	inet_pton(AF_INET, ip, &from.sin_addr);
	cr_assert_eq(bind(fd, (struct sockaddr *)&from, sizeof(from)), 0);
	(void)!connect(fd, (struct sockaddr *)&sa, len); /* completes later */
	return fd;
}

Test(liveness, limit_closes_the_oldest_connection_of_the_same_address)
{
	int fds[LIVENESS_INCOMING_MAX + 5], other = connect_from("127.0.0.2", &b.addr);
	char byte;

	RUN_UNTIL(liveness_incoming(b.lines) == 1);
	for (size_t i = 0; i < LIVENESS_INCOMING_MAX + 5; i++) {
		fds[i] = connect_from("127.0.0.1", &b.addr);
		if (i % 16 == 15)
			turn();
	}
	RUN_UNTIL(recv(fds[4], &byte, 1, 0) == 0);
	cr_expect_eq(liveness_incoming(b.lines), LIVENESS_INCOMING_MAX + 1);
	cr_expect_eq(recv(fds[5], &byte, 1, 0), -1, "the sixth is held");
	cr_expect_eq(recv(other, &byte, 1, 0), -1, "so is the other address's");
	for (size_t i = 0; i < LIVENESS_INCOMING_MAX + 5; i++)
		close(fds[i]);
	close(other);
}
