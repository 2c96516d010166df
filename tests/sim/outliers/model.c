#include "model.h"

#include "../agenda.h"
#include "base/bug.h"
#include "base/list.h"
#include "outlier/outlier.h"

#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { ATTEMPTS_MAX = 16384, MESSAGES_MAX = 256 };
enum { BROKEN_HOST = 1, REPORT_GAP_S = 120 };
enum { ARRIVAL, PROVOCATION, REPORT, RELOAD, ATTEMPT, STEP, QUERY, REPLY };

/* A request at one server. A server finishes its work even if the request has left. */
struct attempt {
	uint32_t version; /* odd while in use */
	const struct page *page;
	double work_s;
	uint64_t arrived, deadline, sent, done, review;
	unsigned server, visitor, host;
	int host_test;	   /* 1 + its index; 0: none */
	bool is_impatient; /* its visitor gives up on a healthy server */
	bool is_test, is_bound, is_late, has_fault, fails;
};

struct server {
	struct outlier_server state;
	uint64_t free_at[WORKERS_MAX];
	uint64_t served_at, answered_at; /* as the node sees them, test requests included */
	uint64_t passed_at;		 /* a test of the page under test */
	unsigned history[PAGES_MAX];	 /* enum outlier_history */
	struct outlier_leavers leavers;
};

struct node {
	struct outlier_group group;
	struct model *model;
	struct outlier_server *servers[SERVERS_MAX];
	uint64_t due, stepped_at;
	unsigned partner;
};

struct model {
	const struct scenario *sc;
	struct results results;
	struct agenda agenda;
	uint64_t now, ticket;
	bool may_test; /* a request has failed or was abandoned, or a server was silent for a minute */
	struct prng load, chance; /* the load is the same with and without detection */
	struct server servers[SERVERS_MAX];
	struct node nodes[SERVERS_MAX];
	struct attempt attempts[ATTEMPTS_MAX];
	uint32_t unused[ATTEMPTS_MAX], n_unused, n_attempts;
	struct outlier_query queries[MESSAGES_MAX];
	struct outlier_reply replies[MESSAGES_MAX];
	uint32_t n_messages;
};

static uint64_t us(double seconds)
{
	return (uint64_t)(seconds * 1e6);
}

static uint64_t earlier(uint64_t a, uint64_t b)
{
	return a < b ? a : b;
}

static void plan(struct model *m, uint64_t at, unsigned kind, uint32_t a, uint32_t b, uint32_t c)
{
	agenda_put(&m->agenda, at > m->now ? at : m->now, (enum event_kind)kind, a, b, c);
}

static struct node *node_of(struct model *m, unsigned server)
{
	return &m->nodes[m->sc->layout == ONE_NODE ? 0 : server];
}

static void step_at(struct node *n, uint64_t at)
{
	if (at >= n->due || n->model->sc->is_off)
		return;
	n->due = at;
	plan(n->model, at, STEP, (uint32_t)(n - n->model->nodes), 0, 0);
}

static void step_soon(struct node *n)
{
	step_at(n, n->stepped_at + OUTLIER_STEP_MS * 1000);
}

/* --- servers --- */

static bool is_in_fault(const struct scenario *sc, uint64_t t)
{
	return t >= us(sc->fault_from_s) && t < us(sc->fault_until_s);
}

/* Servers work in arrival order, so the time of the response is known at once. */
static void serve(struct model *m, struct attempt *a)
{
	const struct scenario *sc = m->sc;
	uint64_t *free_at = m->servers[a->server].free_at, *worker = free_at, start;
	bool is_spared = (a->is_test && sc->spares_tests) || a->page->is_static ||
			 (a->page == sc->pages && sc->spares_root),
	     needs_worker = !is_spared && !a->page->is_poll;
	enum fault fault = a->server < sc->n_faulty && !is_spared ? sc->fault : NO_FAULT;
	bool has_one_worker = fault == FAULT_CAPACITY && is_in_fault(sc, m->now);
	double work_s = a->work_s * (needs_worker ? sc->slowness[a->server] : 1);

	for (unsigned i = 1; !has_one_worker && *worker > m->now && i < sc->n_workers; i++)
		worker = free_at[i] < *worker ? &free_at[i] : worker;
	start = needs_worker && *worker > m->now ? *worker : m->now;
	fault = is_in_fault(sc, start) ? fault : NO_FAULT;
	if (fault == FAULT_HANG)
		start = us(sc->fault_until_s);
	else if (fault != NO_FAULT)
		work_s *= fault == FAULT_SLOW	  ? 20
			  : fault == FAULT_ERRORS ? 0.02
						  : 10.0 / sc->n_workers;
	a->done = start + us(work_s);
	a->has_fault = fault == FAULT_ERRORS;
	a->fails =
		a->has_fault || draw_uniform(&m->chance, 0, 1) < a->page->failure_rate ||
		(a->page->fails_sessions && !a->is_test && a->visitor % 2) ||
		(a->host == BROKEN_HOST && a->server < sc->n_broken_hosts && !a->page->is_static);
	if (needs_worker)
		*worker = a->done;
}

/* --- workers, after src/data/proxy/outcome.c --- */

static void await(struct model *m, const struct attempt *a)
{
	plan(m, earlier(earlier(a->done, a->deadline), a->review), ATTEMPT,
		(uint32_t)(a - m->attempts), a->version, 0);
}

static void send_to(struct model *m, struct attempt request, unsigned server)
{
	uint32_t slot = m->n_unused > 0 ? m->unused[--m->n_unused] : m->n_attempts++;

	BUG_ON(slot >= ATTEMPTS_MAX);
	request.version = m->attempts[slot].version + 1;
	request.server = server;
	request.sent = m->now;
	request.review = request.is_test ? UINT64_MAX : m->now + OUTLIER_LATE_MS * 1000;
	request.is_late = false;
	serve(m, &request);
	m->attempts[slot] = request;
	await(m, &m->attempts[slot]);
}

static void end(struct model *m, struct attempt *a)
{
	m->servers[a->server].state.counts[OUTLIER_WAITING] -= a->is_late;
	a->version++;
	m->unused[m->n_unused++] = (uint32_t)(a - m->attempts);
}

static void finish(struct model *m, struct attempt *a, bool is_lost)
{
	if (!a->is_impatient && (m->sc->fault == NO_FAULT || is_in_fault(m->sc, a->arrived))) {
		m->results.requests++;
		m->results.lost += is_lost;
		if (is_lost)
			m->results.last_loss_s = fmax(m->results.last_loss_s,
				(double)a->arrived / 1e6 - m->sc->fault_from_s);
	}
	end(m, a);
}

/* In a pair, all clients are bound to the first server. */
static unsigned pick(struct model *m, struct attempt *a)
{
	unsigned trial = (unsigned)prng_below(&m->chance, m->sc->n_servers);
	unsigned home = m->sc->layout == PAIR ? 0 : a->visitor % m->sc->n_servers;
	bool leaves = outlier_leaves(&m->servers[home].state.status.leavers, a->host + 1);

	if (m->sc->layout == PAIR)
		return leaves;
	a->is_bound = m->sc->is_sticky && !leaves;
	if (a->is_bound)
		return home;
	if (prng_below(&m->chance, 100) < m->servers[trial].state.status.share)
		return trial;
	for (unsigned n = 0; n < m->sc->n_servers; n++) {
		unsigned i = (unsigned)(m->ticket++ % m->sc->n_servers);

		if (m->servers[i].state.status.state == OUTLIER_IN_SERVICE)
			return i;
	}
	return trial;
}

/* Returns PAGES_MAX for a page that is not in the scenario. */
static size_t number_of(const struct model *m, const struct page *p)
{
	size_t i = 0;

	while (i < PAGES_MAX && p != &m->sc->pages[i])
		i++;
	return i;
}

static void report(struct model *m, const struct attempt *a, enum outlier_sighting_kind kind)
{
	struct server *s = &m->servers[a->server];
	size_t page = number_of(m, a->page);
	unsigned history = page < PAGES_MAX ? s->history[page] : 0;
	struct outlier_sighting seen = {kind,
		{.host = {(char)('a' + a->host)},
			.history = (uint8_t)s->history[0],
			.host_id = a->host + 1},
		.weight = 1, .client = a->visitor};

	if (kind == OUTLIER_SAW_FAILURE && page > 0 && history & OUTLIER_HAS_WORKED)
		memcpy(seen.page.path, (char[]){'/', (char)('a' + page)}, 2);
	if (a->is_late && !(history & OUTLIER_TAKES_LONG))
		seen.late_ms = (uint32_t)((m->now - a->sent) / 1000 - OUTLIER_LATE_MS);
	outlier_saw(&node_of(m, a->server)->group, &s->state, &seen, (struct mono){m->now});
}

static void count_bad(struct model *m, const struct attempt *a, enum outlier_count what)
{
	uint64_t *counts = m->servers[a->server].state.counts;

	counts[what]++;
	counts[OUTLIER_FREE_FAILED] += what == OUTLIER_FAILED && !a->is_bound;
	counts[OUTLIER_FREE_OVERDUE] += what == OUTLIER_OVERDUE && !a->is_bound;
	m->may_test |= what == OUTLIER_FAILED || what == OUTLIER_ABANDONED;
	report(m, a,
		what == OUTLIER_FAILED	    ? OUTLIER_SAW_FAILURE
		: what == OUTLIER_ABANDONED ? OUTLIER_SAW_GIVING_UP
					    : OUTLIER_SAW_LATE);
	step_soon(node_of(m, a->server));
}

static void on_response(struct model *m, struct attempt *a)
{
	struct server *s = &m->servers[a->server];
	size_t page = number_of(m, a->page);
	uint64_t *counts = s->state.counts;

	counts[OUTLIER_BYTES]++;
	counts[OUTLIER_GOOD_BYTES] += !a->fails;
	counts[OUTLIER_BY_HOST + a->host + 1]++;
	counts[OUTLIER_SERVED] += !a->fails;
	counts[OUTLIER_SERVED_LATE] += !a->fails && a->is_late;
	if (a->fails)
		count_bad(m, a, OUTLIER_FAILED);
	else
		report(m, a, OUTLIER_SAW_SUCCESS);
	if (!a->fails && page < PAGES_MAX)
		s->history[page] |=
			OUTLIER_HAS_WORKED |
			(m->now > a->sent + OUTLIER_LONG_MS * 1000 ? OUTLIER_TAKES_LONG : 0);
	finish(m, a, a->has_fault);
}

static void on_tested(struct model *m, struct attempt *a)
{
	struct server *s = &m->servers[a->server];
	struct node *n = node_of(m, a->server);
	struct outlier_test t = {a->fails ? OUTLIER_TEST_FAILED : OUTLIER_TEST_PASSED,
		.status = a->fails ? 500 : 200};

	if (m->now < a->done)
		t = (struct outlier_test){.result = OUTLIER_TEST_TIMED_OUT};
	if (a->host_test == 0) {
		s->passed_at = t.result == OUTLIER_TEST_PASSED ? m->now : s->passed_at;
		outlier_tested(&n->group, &s->state, t, (struct mono){m->now});
	} else if (s->state.host_tests[a->host_test - 1].started.us == a->sent) {
		outlier_host_tested(&s->state, (size_t)a->host_test - 1, t.result);
	}
	step_soon(n);
	end(m, a);
}

static void on_attempt(struct model *m, struct attempt *a)
{
	struct server *s = &m->servers[a->server];

	if (m->now >= a->done) {
		s->answered_at = m->now;
		s->served_at = a->fails ? s->served_at : m->now;
	}
	if (a->is_test)
		return on_tested(m, a);
	if (m->now >= a->done)
		return on_response(m, a);
	if (m->now >= a->deadline) {
		if (a->is_late)
			count_bad(m, a, OUTLIER_ABANDONED);
		return finish(m, a, true);
	}
	count_bad(m, a, a->is_late ? OUTLIER_OVERDUE : OUTLIER_LATE);
	s->state.counts[OUTLIER_WAITING] += !a->is_late;
	a->review = a->is_late ? UINT64_MAX : a->sent + OUTLIER_OVERDUE_MS * 1000;
	a->is_late = true;
	await(m, a);
}

/* --- clients --- */

static struct attempt new_request(struct model *m, const struct page *page, bool is_bound)
{
	return (struct attempt){.page = page,
		.work_s = draw_work_s(page, &m->load),
		.is_bound = is_bound,
		.visitor = (unsigned)prng_below(&m->load, VISITORS),
		.host = m->sc->n_broken_hosts > 0 ? (unsigned)prng_below(&m->load, 3) : 0,
		.arrived = m->now,
		.deadline = m->now + us(m->sc->timeout_s)};
}

static void visit(struct model *m, struct attempt a)
{
	unsigned server = pick(m, &a);

	send_to(m, a, server);
}

static void on_arrival(struct model *m)
{
	const struct scenario *sc = m->sc;

	for (uint64_t n = 1 + prng_below(&m->load, sc->burst); n > 0; n--)
		visit(m, new_request(m, draw_page(sc, &m->load), false));
	plan(m, m->now + us(-log(draw_uniform(&m->load, 0, 1)) * (sc->burst + 1) / 2 / sc->rate),
		ARRIVAL, 0, 0, 0);
}

static void on_provocation(struct model *m)
{
	static const struct page bad = {.median_s = 0.001, .failure_rate = 1};

	send_to(m, new_request(m, &bad, true), 0);
	plan(m, m->now + us(0.2), PROVOCATION, 0, 0, 0);
}

/* The two visitors who reload have the same server as the report's. */
static void on_report(struct model *m)
{
	static const struct page slow = {.median_s = 15};
	struct attempt a = new_request(m, &slow, false);

	a.visitor = a.host = 0;
	visit(m, a);
	for (uint32_t n = 0; n < 6; n++)
		plan(m, m->now + us(1 + 2 * n), RELOAD, 1 + n % 2, 0, 0);
	plan(m, m->now + us(REPORT_GAP_S), REPORT, 0, 0, 0);
}

static void on_reload(struct model *m, unsigned visitor)
{
	struct attempt a = new_request(m, m->sc->pages, false);

	a.visitor = visitor * m->sc->n_servers;
	a.host = 0;
	a.is_impatient = true;
	a.deadline = m->now + us(4);
	visit(m, a);
}

/* --- the control thread, after src/control/backends/outliers --- */

static struct model *model_of(struct outlier_group *g)
{
	return container_of(g, struct node, group)->model;
}

static unsigned index_of(const struct model *m, struct outlier_server *s)
{
	return (unsigned)(container_of(s, struct server, state) - m->servers);
}

static void send_test(
	struct model *m, struct outlier_server *s, const struct outlier_page *page, int host_test)
{
	const struct page *p = m->sc->pages + (page->path[0] ? page->path[1] - 'a' : 0);

	m->may_test |= m->now >= m->servers[index_of(m, s)].answered_at + us(60);
	BUG_ON(!m->may_test);
	m->results.tests++;
	send_to(m,
		(struct attempt){.page = p,
			.work_s = draw_work_s(p, &m->chance),
			.host = page->host[0] ? (unsigned)(page->host[0] - 'a') : 0,
			.is_test = true,
			.host_test = host_test,
			.deadline = m->now + OUTLIER_TEST_TIMEOUT_MS * 1000},
		index_of(m, s));
}

static void test(struct outlier_group *g, struct outlier_server *s)
{
	send_test(model_of(g), s, &g->page, 0);
}

static void test_host(struct outlier_group *g, struct outlier_server *s, size_t i)
{
	send_test(model_of(g), s, &g->hosts[i].page, (int)i + 1);
}

/* Checks the guarantee for bound clients, at the moment when they move. */
static void check_move(struct model *m, const struct server *s)
{
	bool has_sibling = false;

	BUG_ON(m->now < s->passed_at + us(5));
	for (const struct server *other = m->servers; other < m->servers + m->sc->n_servers;
		other++)
		has_sibling |= other != s && m->now < other->served_at + us(6);
	BUG_ON(!has_sibling);
}

/* Where no client is bound, nobody can move. */
static void count_moves(struct model *m, struct server *s, const struct outlier_leavers *l)
{
	bool binds = m->sc->layout == PAIR ? s == m->servers : m->sc->is_sticky;

	if (outlier_any_leave(l) && !outlier_any_leave(&s->leavers))
		check_move(m, s);
	for (uint32_t host = 0; binds && host < (m->sc->n_broken_hosts > 0 ? 3 : 1); host++)
		if (outlier_leaves(l, host + 1) && !outlier_leaves(&s->leavers, host + 1))
			++*(host == BROKEN_HOST ? &m->results.host_moves : &m->results.moves);
	s->leavers = *l;
}

static void changed(struct outlier_group *g, struct outlier_server *state, const char *event)
{
	struct server *s = container_of(state, struct server, state);
	struct model *m = model_of(g);
	unsigned out = 0;

	if (m->sc->is_verbose)
		printf("# %9.2f s: server %u %s (share %u)\n", (double)m->now / 1e6,
			index_of(m, state), event ? event : "changes", state->status.share);
	for (unsigned i = 0; i < m->sc->n_servers; i++)
		out += m->servers[i].state.status.state != OUTLIER_IN_SERVICE;
	BUG_ON(out == m->sc->n_servers);
	m->results.out_at_end = out;
	m->results.hangs += state->status.is_hung;
	count_moves(m, s, &state->status.leavers);
}

static void shift(struct outlier_group *g)
{
	model_of(g)->ticket++;
}

/* Returns the slot for the message. A network that loses messages also delays and reorders them. */
static uint32_t transmit(struct model *m, unsigned kind, uint32_t from, uint32_t to)
{
	uint32_t slot = m->n_messages++ % MESSAGES_MAX;
	double loss = m->sc->message_loss;

	if (draw_uniform(&m->chance, 0, 1) >= loss)
		plan(m, m->now + us(draw_uniform(&m->chance, 0.0002, 0.001 + loss)), kind, to, from,
			slot);
	return slot;
}

static void ask(struct outlier_group *g, struct outlier_query *q)
{
	struct node *n = container_of(g, struct node, group);

	n->model->queries[transmit(n->model, QUERY, (uint32_t)(n - n->model->nodes), n->partner)] =
		*q;
}

static void step(struct model *m, struct node *n)
{
	if (outlier_needs_other_partner(&n->group)) {
		do
			n->partner = (n->partner + 1) % m->sc->n_servers;
		while (&m->nodes[n->partner] == n);
		outlier_forget_partner(&n->group);
	}
	n->stepped_at = m->now;
	step_at(n, outlier_step(&n->group, (struct mono){m->now}).us);
}

static void handle(struct model *m, const struct event *e)
{
	struct node *n = &m->nodes[e->a % SERVERS_MAX];
	struct outlier_reply reply;

	if (e->kind == ARRIVAL) {
		on_arrival(m);
	} else if (e->kind == PROVOCATION) {
		on_provocation(m);
	} else if (e->kind == REPORT) {
		on_report(m);
	} else if (e->kind == RELOAD) {
		on_reload(m, e->a);
	} else if (e->kind == ATTEMPT && m->attempts[e->a].version == e->b) {
		on_attempt(m, &m->attempts[e->a]);
	} else if (e->kind == STEP && m->now >= n->due) {
		n->due = UINT64_MAX;
		step(m, n);
	} else if (e->kind == QUERY) {
		step(m, n);
		reply = outlier_respond(&n->group, e->b + 1, &m->queries[e->c]);
		m->replies[transmit(m, REPLY, e->a, e->b)] = reply;
	} else if (e->kind == REPLY && n->partner == e->b) {
		outlier_replied(&n->group, &m->replies[e->c], (struct mono){m->now});
	}
}

static void add_server(struct model *m, unsigned i)
{
	static const struct outlier_hooks hooks = {test, changed, shift, ask, test_host};
	struct node *n = node_of(m, i);

	n->model = m;
	n->due = UINT64_MAX;
	n->partner = (i + 1) % m->sc->n_servers;
	n->servers[n->group.n] = &m->servers[i].state;
	n->group = (struct outlier_group){&hooks, n->servers, n->group.n + 1, .may_test = true,
		.may_eject = true, .binds = m->sc->is_sticky,
		.has_one_host = m->sc->n_broken_hosts == 0,
		.has_partner = m->sc->layout != ONE_NODE, .spreads = m->sc->layout == TWO_TIERS};
}

struct results model_run(const struct scenario *sc)
{
	struct model *m = calloc(1, sizeof(*m));
	struct results results;
	struct event e;

	BUG_ON(!m);
	m->sc = sc;
	prng_init(&m->load, 2 * sc->seed);
	prng_init(&m->chance, 2 * sc->seed + 1);
	for (unsigned i = 0; i < sc->n_servers; i++)
		add_server(m, i);
	plan(m, us(1), ARRIVAL, 0, 0, 0);
	if (sc->has_provoker)
		plan(m, us(1), PROVOCATION, 0, 0, 0);
	if (sc->has_reports)
		plan(m, us(REPORT_GAP_S / 2.0), REPORT, 0, 0, 0);
	while (agenda_take(&m->agenda, &e) && e.at < us(sc->duration_s)) {
		m->now = e.at;
		handle(m, &e);
	}
	results = m->results;
	for (unsigned i = 0; i < sc->n_servers * OUTLIER_CAUSES; i++) {
		uint64_t n =
			m->servers[i / OUTLIER_CAUSES].state.status.ejections[i % OUTLIER_CAUSES];

		results.ejections += n;
		results.healthy_ejections += i / OUTLIER_CAUSES >= sc->n_faulty ? n : 0;
	}
	agenda_release(&m->agenda);
	free(m);
	return results;
}
