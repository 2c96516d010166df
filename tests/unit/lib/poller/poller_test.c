#include "poller/poller.h"

#include "base/list.h"

#include "../../fault.h"

#include <criterion/criterion.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

/* A watched socket and its peer. */
struct end {
	struct watch watch;
	unsigned edges, calls;
	int far;
	struct poller *poller;
	struct end *victim; /* forgotten and closed by the callback */
	struct end *heir;
};

static void forget(struct end *e)
{
	poller_forget(e->poller, &e->watch);
	close(e->watch.fd);
	e->watch.fd = -1;
}

static void on_edge_count(struct end *e, unsigned edges)
{
	e->edges |= edges;
	e->calls++;
}

static void on_edge(struct watch *w, unsigned edges)
{
	struct end *e = container_of(w, struct end, watch);

	on_edge_count(e, edges);
	if (e->victim)
		forget(e->victim);
}

static struct end end_of(struct poller *p, int near, int far)
{
	return (struct end){.watch = {.cb = on_edge, .fd = near}, .far = far, .poller = p};
}

static struct end pair(struct poller *p)
{
	int fds[2];

	cr_assert_eq(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fds), 0);
	return end_of(p, fds[0], fds[1]);
}

/* Creates a TCP pair, because only TCP has resets. */
static struct end tcp_pair(struct poller *p)
{
	struct sockaddr_in at = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
	socklen_t len = sizeof(at);
	int listener = socket(AF_INET, SOCK_STREAM, 0), far = socket(AF_INET, SOCK_STREAM, 0);
	int near;

	cr_assert_eq(bind(listener, (struct sockaddr *)&at, len), 0);
	cr_assert_eq(listen(listener, 1), 0);
	cr_assert_eq(getsockname(listener, (struct sockaddr *)&at, &len), 0);
	cr_assert_eq(connect(far, (struct sockaddr *)&at, len), 0);
	near = accept(listener, NULL, NULL);
	close(listener);
	return end_of(p, near, far);
}

static void drop(struct end *e)
{
	if (e->watch.fd >= 0)
		forget(e);
	close(e->far);
}

static struct poller *poller;

static void set_up(void)
{
	poller = poller_new();
	cr_assert_not_null(poller);
}

static void tear_down(void)
{
	poller_free(poller);
}

static void turn(void)
{
	poller_wait(poller, 0);
	poller_run(poller);
}

static unsigned edges_of(struct end *e)
{
	e->edges = 0;
	turn();
	return e->edges;
}

TestSuite(poller, .init = set_up, .fini = tear_down);

Test(poller, data_is_reported_once_even_if_it_is_not_read)
{
	struct end e = pair(poller);

	cr_assert(poller_watch(poller, &e.watch, false));
	cr_expect_eq(edges_of(&e), 0);
	cr_assert_eq(write(e.far, "a", 1), 1);
	cr_expect_eq(edges_of(&e), POLLER_READ);
	cr_expect_eq(edges_of(&e), 0);
	cr_assert_eq(write(e.far, "b", 1), 1);
	cr_expect_eq(edges_of(&e), POLLER_READ);
	drop(&e);
}

Test(poller, data_that_precedes_the_watch_is_reported)
{
	struct end e = pair(poller);

	cr_assert_eq(write(e.far, "a", 1), 1);
	cr_assert(poller_watch(poller, &e.watch, false));
	cr_expect_eq(edges_of(&e), POLLER_READ);
	drop(&e);
}

Test(poller, writability_is_reported_when_requested)
{
	struct end now = pair(poller), later = pair(poller);

	cr_assert(poller_watch(poller, &now.watch, true));
	cr_assert(poller_watch(poller, &later.watch, false));
	turn();
	cr_expect_eq(now.edges, POLLER_WRITE);
	cr_expect_eq(later.edges, 0);
	cr_assert(poller_watch(poller, &later.watch, true));
	cr_expect_eq(edges_of(&later), POLLER_WRITE);
	drop(&now);
	drop(&later);
}

Test(poller, eof_is_reported_with_the_preceding_data)
{
	struct end e = tcp_pair(poller);

	cr_assert(poller_watch(poller, &e.watch, false));
	cr_assert_eq(write(e.far, "a", 1), 1);
	shutdown(e.far, SHUT_WR);
	cr_expect_eq(edges_of(&e), POLLER_READ | POLLER_END);
	drop(&e);
}

Test(poller, reset_after_data_differs_from_eof)
{
	const struct linger now = {.l_onoff = 1};
	struct end e = tcp_pair(poller);

	cr_assert(poller_watch(poller, &e.watch, false));
	cr_assert_eq(write(e.far, "a", 1), 1);
	setsockopt(e.far, SOL_SOCKET, SO_LINGER, &now, sizeof(now));
	close(e.far);
	cr_expect(edges_of(&e) & POLLER_ERROR);
	forget(&e);
}

Test(poller, muted_watch_reports_data_when_watched_again)
{
	struct end e = tcp_pair(poller);

	cr_assert(poller_watch(poller, &e.watch, true));
	turn();
	poller_mute(poller, &e.watch);
	turn(); /* reports once more that the socket is writable */
	cr_assert_eq(write(e.far, "a", 1), 1);
	cr_expect_eq(edges_of(&e), 0);
	cr_assert(poller_watch(poller, &e.watch, false));
	cr_expect_eq(edges_of(&e), POLLER_READ | POLLER_WRITE);
	drop(&e);
}

Test(poller, muted_watch_reports_eof)
{
	struct end e = tcp_pair(poller);

	cr_assert(poller_watch(poller, &e.watch, false));
	poller_mute(poller, &e.watch);
	cr_assert_eq(write(e.far, "a", 1), 1);
	shutdown(e.far, SHUT_WR);
	cr_expect_eq(edges_of(&e), POLLER_READ | POLLER_END);
	drop(&e);
}

Test(poller, watch_forgotten_during_a_batch_gets_no_event)
{
	struct end a = pair(poller), b = pair(poller);

	cr_assert(poller_watch(poller, &a.watch, false));
	cr_assert(poller_watch(poller, &b.watch, false));
	a.victim = &b;
	b.victim = &a;
	cr_assert_eq(write(a.far, "a", 1), 1);
	cr_assert_eq(write(b.far, "b", 1), 1);
	turn();
	turn();
	cr_expect_eq(a.calls + b.calls, 1, "whichever came first ended the other");
	drop(&a);
	drop(&b);
}

Test(poller, reused_descriptor_is_a_new_watch)
{
	struct end old = pair(poller), new;
	int copy = dup(old.watch.fd), number = old.watch.fd;

	cr_assert(poller_watch(poller, &old.watch, false));
	forget(&old);
	new = pair(poller);
	cr_assert_eq(new.watch.fd, number, "the lowest free number is taken");
	cr_assert(poller_watch(poller, &new.watch, false));
	cr_assert_eq(write(old.far, "a", 1), 1);
	cr_expect_eq(edges_of(&new), 0, "the kernel still knows the old one by its copy");
	cr_expect_eq(old.calls, 0);
	cr_assert_eq(write(new.far, "a", 1), 1);
	cr_expect_eq(edges_of(&new), POLLER_READ);
	close(copy);
	close(old.far);
	drop(&new);
}

Test(poller, a_kept_descriptor_is_watched_again)
{
	struct end e = pair(poller), next;

	cr_assert(poller_watch(poller, &e.watch, false));
	poller_keep(poller, &e.watch);
	cr_assert_eq(write(e.far, "a", 1), 1);
	cr_expect_eq(edges_of(&e), 0, "nobody watches it");
	next = end_of(poller, e.watch.fd, e.far);
	cr_assert(poller_watch(poller, &next.watch, false));
	cr_assert_eq(write(e.far, "b", 1), 1);
	cr_expect_eq(edges_of(&next), POLLER_READ);
	poller_keep(poller, &next.watch);
	cr_assert(poller_watch(poller, &e.watch, true));
	cr_expect_eq(edges_of(&e), POLLER_READ | POLLER_WRITE, "room was not asked for before");
	drop(&e);
}

Test(poller, a_kept_descriptor_may_be_closed)
{
	struct end e = pair(poller), next;

	cr_assert(poller_watch(poller, &e.watch, false));
	poller_keep(poller, &e.watch);
	poller_drop(poller, e.watch.fd);
	close(e.watch.fd);
	close(e.far);
	next = pair(poller);
	cr_assert_eq(next.watch.fd, e.watch.fd, "the lowest free number is taken");
	cr_assert(poller_watch(poller, &next.watch, false));
	cr_assert_eq(write(next.far, "a", 1), 1);
	cr_expect_eq(edges_of(&next), POLLER_READ);
	drop(&next);
}

Test(poller, number_of_a_kept_and_closed_descriptor_can_be_watched_again)
{
	struct end e = pair(poller), heir, next;

	cr_assert(poller_watch(poller, &e.watch, false));
	poller_keep(poller, &e.watch);
	heir = end_of(poller, e.watch.fd, e.far);
	drop(&heir);
	next = pair(poller);
	cr_assert_eq(next.watch.fd, e.watch.fd, "the lowest free number is taken");
	cr_assert(poller_watch(poller, &next.watch, false));
	cr_assert_eq(write(next.far, "a", 1), 1);
	cr_expect_eq(edges_of(&next), POLLER_READ);
	drop(&next);
}

/* Drains the victim's descriptor and passes it to another watch. */
static void on_edge_hand_over(struct watch *w, unsigned edges)
{
	struct end *e = container_of(w, struct end, watch), *from = e->victim;
	char byte;

	on_edge_count(e, edges);
	if (!from || !poller_is_watched(&from->watch))
		return;
	cr_assert_eq(read(from->watch.fd, &byte, 1), 1);
	poller_keep(e->poller, &from->watch);
	from->heir->watch.fd = from->watch.fd;
	cr_assert(poller_watch(e->poller, &from->heir->watch, false));
}

Test(poller, new_watch_gets_no_events_from_the_current_batch)
{
	struct end a = pair(poller), b = pair(poller), c = end_of(poller, -1, -1);

	a.watch.cb = b.watch.cb = on_edge_hand_over;
	a.victim = &b;
	b.victim = &a;
	a.heir = b.heir = &c;
	cr_assert(poller_watch(poller, &a.watch, false));
	cr_assert(poller_watch(poller, &b.watch, false));
	cr_assert_eq(write(a.far, "a", 1), 1);
	cr_assert_eq(write(b.far, "b", 1), 1);
	turn();
	turn();
	cr_expect_eq(c.calls, 0);
	poller_forget(poller, &c.watch);
	drop(&a);
	drop(&b);
}

Test(poller, events_beyond_one_batch_come_in_later_runs)
{
	enum { MANY = 400 };
	static struct end ends[MANY];
	unsigned told = 0;

	for (unsigned i = 0; i < MANY; i++) {
		ends[i] = pair(poller);
		cr_assert(poller_watch(poller, &ends[i].watch, false));
		cr_assert_eq(write(ends[i].far, "a", 1), 1);
	}
	turn();
	turn();
	for (unsigned i = 0; i < MANY; i++) {
		told += ends[i].calls;
		drop(&ends[i]);
	}
	cr_expect_eq(told, MANY);
}

Test(poller, priority_watch_is_reported_until_drained)
{
	struct end e = pair(poller);

	cr_assert(poller_add_priority(poller, &e.watch));
	cr_expect_eq(edges_of(&e), 0);
	cr_assert_eq(write(e.far, "a", 1), 1);
	cr_expect_eq(edges_of(&e), POLLER_READ);
	cr_expect_eq(edges_of(&e), POLLER_READ);
	poller_remove_priority(poller, &e.watch);
	poller_remove_priority(poller, &e.watch);
	cr_expect_eq(edges_of(&e), 0);
	cr_assert(poller_add_priority(poller, &e.watch),
		"and again, as the descriptor is still open");
	cr_expect_eq(edges_of(&e), POLLER_READ);
	drop(&e);
}

/* epoll returns ready sockets in rotation, oldest first. */
Test(poller, priority_watch_is_not_starved_by_busy_sockets)
{
	enum { MANY = 400 };
	static struct end ends[MANY];
	struct end door = pair(poller), quiet = pair(poller);

	for (unsigned i = 0; i < MANY; i++) {
		ends[i] = pair(poller);
		cr_assert(poller_watch(poller, &ends[i].watch, false));
		cr_assert_eq(write(ends[i].far, "a", 1), 1);
	}
	cr_assert(poller_add_priority(poller, &quiet.watch));
	cr_assert(poller_add_priority(poller, &door.watch));
	cr_assert_eq(write(door.far, "a", 1), 1);
	cr_expect_eq(edges_of(&door), POLLER_READ);
	poller_remove_priority(poller, &door.watch);
	for (unsigned i = 0; i < MANY; i++)
		cr_assert_eq(write(ends[i].far, "b", 1), 1);
	cr_expect_eq(edges_of(&door), 0, "it was left");
	for (unsigned i = 0; i < MANY; i++)
		drop(&ends[i]);
	poller_remove_priority(poller, &quiet.watch);
	drop(&quiet);
	drop(&door);
}

Test(poller, invalid_descriptor_is_refused)
{
	struct end e = {.watch = {.cb = on_edge, .fd = 1000}};

	cr_expect_not(poller_watch(poller, &e.watch, false), "no such descriptor");
	cr_expect_not(poller_add_priority(poller, &e.watch));
	cr_expect_not(poller_is_watched(&e.watch));
	poller_forget(poller, &e.watch);
}

Test(poller, out_of_memory_is_reported)
{
	struct end e = pair(poller);

	for (unsigned n = 1; fault_next(n); n++) {
		struct poller *p = poller_new();
		bool made = p != NULL, watched = made && poller_watch(p, &e.watch, false);

		cr_expect_eq(fault_struck(), !made || !watched, "allocation %u", n);
		cr_expect_eq(poller_is_watched(&e.watch), watched);
		poller_free(p);
		cr_expect_not(poller_is_watched(&e.watch));
	}
	drop(&e);
}
