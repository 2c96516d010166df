/* The rule for bound clients. They leave a server that gives them errors or makes them give up, if another
 * would serve them. They stay on one that is slow but serves them. Every way to leave needs a test request,
 * because the clients may only be using long polls, or a page that fails everywhere. */
#include "outlier/internal.h"

#include <string.h>

enum {
	/* A host that was removed from the server gets a default page, and would pass for ever. */
	HOST_MS = 3600000,
	/* A host's failed tests end just before ERRORS_MS, so that all hosts can move together. */
	HOST_TESTS = 5,
	HOST_RETEST_MS = 1000,
	MANY_HOSTS = 3, /* if so many others are broken too, the unknown ones probably are */
};

/* --- clients that give up --- */

/* Returns when the server last responded to a test request, or else zero. */
static struct mono responded_at(const struct outlier_server *s)
{
	if (s->test.result == OUTLIER_TEST_TIMED_OUT)
		return (struct mono){0};
	return mono_add_ms(s->test.started, s->test.took_ms);
}

void outlier_note_giving_up(
	struct outlier_server *s, const struct outlier_sighting *sighting, struct mono now)
{
	struct outlier_stall *stall = &s->stall;

	if (stall->wait.since.us == 0)
		stall->wait = (struct outlier_wait){
			later(ms_before(now, sighting->late_ms), responded_at(s)), now,
			.abandoned = 1};
	for (size_t i = 0; i < stall->n_clients; i++)
		if (stall->clients[i] == sighting->client)
			return;
	if (stall->n_clients < OUTLIER_CLIENTS)
		stall->clients[stall->n_clients++] = sighting->client;
}

static void update_stall(const struct outlier_group *g, struct outlier_server *s)
{
	struct outlier_wait *w = &s->stall.wait;

	/* The step in which it begins has the first client, and may have responses from long ago. */
	if (w->has_lost) {
		w->abandoned += s->added[OUTLIER_ABANDONED];
		w->answered += s->added[OUTLIER_SERVED_LATE];
	}
	w->has_lost = true;
	if (!has_siblings(g) || w->since.us == 0 || (!is_stalled(s) && s->testing_since.us == 0))
		s->stall = (struct outlier_stall){0};
}

static bool makes_give_up(const struct outlier_group *g, const struct outlier_server *s)
{
	const struct outlier_stall *stall = &s->stall;
	bool is_quick = !g->binds && stall->n_clients == OUTLIER_CLIENTS &&
			has_lasted(g, later(stall->wait.since, responded_at(s)), STALL_MS);

	if (outlier_ignored_ms(g, s) < HUNG_MS)
		return false;
	/* A server with one worker responds to nobody else during a download or an upload. */
	if (is_within(g, s->useful_at, MAINTENANCE_MS) &&
		!(is_stalled(s) && mono_reached(s->served_at, stall->wait.active_at)))
		return false;
	return has_lasted(g, s->silence.since, SILENCE_MS) ||
	       (is_stalled(s) && (is_quick || has_lasted(g, stall->wait.since, SILENCE_MS)));
}

/* --- errors --- */

static bool gives_errors(const struct outlier_group *g, const struct outlier_server *s)
{
	const struct outlier_test *t = &s->test;
	struct mono since = later(later(s->confirmed_at, s->series_since), s->maintenance_at);

	if (s->tests_failed < TESTS || t->result != OUTLIER_TEST_FAILED ||
		!outlier_page_matters(g, s))
		return false;
	if (!t->is_maintenance)
		return s->is_confirmed && mono_reached(t->started, mono_add_ms(since, ERRORS_MS));
	/* The application says that it will be back, so anything that works keeps its visitors. */
	return is_root(&g->page) && !s->has_working_host &&
	       !is_within(g, s->useful_at, MAINTENANCE_MS) && s->failing_since.us != 0 &&
	       mono_reached(t->started, mono_add_ms(s->failing_since, MAINTENANCE_MS));
}

/* --- the other hosts of the backend --- */

static bool is_other_host(const struct outlier_group *g, const struct outlier_host *h)
{
	return is_within(g, h->seen_at, HOST_MS) && h->page.host_id != g->page.host_id;
}

static void test_other_hosts(struct outlier_group *g, struct outlier_server *s)
{
	for (size_t i = 0; i < OUTLIER_HOSTS; i++) {
		const struct outlier_host *h = &g->hosts[i];
		struct outlier_host_test *t = &s->host_tests[i];
		bool is_new = t->host_id != h->page.host_id;

		if (!is_other_host(g, h) || outlier_leaves(&s->status.leavers, h->page.host_id) ||
			(!is_new && (t->is_running ||
					    is_within(g, t->started,
						    t->failures > 0 && t->failures < HOST_TESTS
							    ? HOST_RETEST_MS
							    : RETEST_MS))))
			continue;
		*t = (struct outlier_host_test){
			h->page.host_id, g->now, true, is_new ? 0 : t->failures};
		g->hooks->test_host(g, s, i);
	}
}

void outlier_host_tested(struct outlier_server *s, size_t i, enum outlier_result result)
{
	struct outlier_host_test *t = &s->host_tests[i];

	t->is_running = false;
	t->failures = result == OUTLIER_TEST_FAILED	 ? t->failures + 1
		      : result == OUTLIER_TEST_TIMED_OUT ? HOST_TESTS
							 : 0;
	s->has_working_host |= t->host_id != 0 && result == OUTLIER_TEST_PASSED;
}

bool outlier_host_awaits_verdict(
	const struct outlier_group *g, const struct outlier_server *s, size_t i)
{
	const struct outlier_host_test *t = &s->host_tests[i];

	return t->host_id != 0 && t->host_id == g->hosts[i].page.host_id &&
	       (t->is_running || t->failures > 0) &&
	       !outlier_leaves(&s->status.leavers, t->host_id);
}

static bool is_broken_host(const struct outlier_group *g, const struct outlier_server *s, size_t i)
{
	const struct outlier_host_test *t = &s->host_tests[i];

	return t->host_id == g->hosts[i].page.host_id &&
	       (t->failures >= HOST_TESTS || (t->is_running && s->tests_failed == 0 &&
						     has_lasted(g, t->started, HUNG_MS)));
}

/* --- leaving --- */

void outlier_visitors_step(struct outlier_group *g, struct outlier_server *s)
{
	bool has_lost_visitors = s->is_confirmed && outlier_any_leave(&s->status.leavers);

	update_stall(g, s);
	if (!g->may_test || !(has_lost_visitors || gives_errors(g, s) || makes_give_up(g, s)))
		s->dead_since = (struct mono){0};
	else if (s->dead_since.us == 0)
		s->dead_since = g->now;
	if (!s->is_confirmed && s->tests_failed < TESTS && outlier_ignored_ms(g, s) < IGNORED_MS) {
		memset(s->host_tests, 0, sizeof(s->host_tests));
		s->has_working_host = false;
	} else if (has_siblings(g) && has_bound_clients(g)) {
		test_other_hosts(g, s);
	}
}

static void add_leaver(struct outlier_leavers *l, uint32_t host_id)
{
	for (size_t i = 0; i < OUTLIER_HOSTS && !outlier_leaves(l, host_id); i++)
		l->hosts[i] = l->hosts[i] ? l->hosts[i] : host_id;
}

/* Those who have left stay away until the fault ends. */
struct outlier_leavers outlier_find_leavers(
	const struct outlier_group *g, const struct outlier_server *s)
{
	struct outlier_leavers l = s->status.leavers;
	bool are_all_broken = !s->has_working_host;
	size_t n_others = 0;

	if (s->dead_since.us == 0 || !s->is_confirmed || !(outlier_any_leave(&l) || s->has_refuge))
		return (struct outlier_leavers){0};
	add_leaver(&l, g->page.host_id);
	for (size_t i = 0; i < OUTLIER_HOSTS; i++) {
		const struct outlier_host *h = &g->hosts[i];

		if (!is_other_host(g, h))
			continue;
		n_others++;
		are_all_broken &= is_broken_host(g, s, i);
		/* The "/" of an API may give errors on every server, while its other paths work. */
		if (is_broken_host(g, s, i) &&
			(is_within(g, h->bad_at, FORGET_MS) || h->page.history != 0 ||
				s->tests_failed == 0))
			add_leaver(&l, h->page.host_id);
	}
	if (l.all || g->has_one_host || !has_bound_clients(g) ||
		(are_all_broken && n_others >= MANY_HOSTS))
		return (struct outlier_leavers){.all = true};
	return l;
}
