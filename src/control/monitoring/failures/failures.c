#include "control/monitoring/failures/failures.h"

#include "base/array.h"
#include "control/cluster/inquiry.h"
#include "control/core/file_poller.h"
#include "control/monitoring/failures/advice.h"
#include "control/monitoring/failures/last_stop.h"
#include "log/log.h"

#include <stdlib.h>

enum {
	REFRESH_MS = 2000,
	SPENT_TRAPS = 16,
	SPENT_TRAP_MS = 5000,
	LOG_BURST = 20,
	LOG_EVERY_MS = 30000,
};

_Static_assert((int)FAILURE_ROW_ROOM <= (int)INQUIRY_PAGE_BYTES, "a row fits a message");

/* The rows that a member has last sent. */
struct peer {
	uint64_t id;
	struct failure_row *rows;
	size_t n;
	struct mono taken;
};

struct failures {
	struct failures_deps deps;
	struct failure_table table;
	struct list traps;
	struct {
		struct addr client;
		uint64_t until_ms;
	} spent[SPENT_TRAPS];
	unsigned n_spent;
	json_t *traps_set;	/* their number by listener; may be NULL */
	uint64_t log_due_ms[2]; /* leaky buckets for failures by clients, and for the others */
	uint64_t quiet_until_ms[END_REASONS + 1];

	struct peer *peers;
	size_t n_peers;
	struct inquiry *inquiry;
	struct list waiting, waiting_for_next; /* for the running query, and for a later one */
	bool is_running;
	struct mono finished;

	struct thread_job reader;
	struct last_stop last_stop;
};

static uint64_t now_ms(void)
{
	return mono_now().us / 1000;
}

/* --- this node --- */

static bool read_row(const struct failures *f, size_t slot, uint64_t now, struct failure_row *ret)
{
	if (!failure_table_row(&f->table, slot, now, ret))
		return false;
	if (ret->recent > 0)
		f->deps.find_clue(f->deps.arg, &ret->failure);
	ret->is_fault = f->deps.is_fault(f->deps.arg, ret);
	return true;
}

/* Of the failures with hosts that clients may have invented, one per cause and hour is enough. */
static bool is_news(struct failures *f, const struct failure_entry *e, uint64_t now)
{
	uint64_t *quiet_until = &f->quiet_until_ms[failure_reason(&e->failure)];

	if (failure_reason(&e->failure) == END_MAINTENANCE) /* the command was logged */
		return false;
	if (e->failure.is_named || failure_blame(&e->failure) != BLAME_CLIENT)
		return true;
	if (now < *quiet_until)
		return false;
	*quiet_until = now + FAILURE_KEPT_S * 1000;
	return true;
}

static void log_first(struct failures *f, struct failure_entry *e, uint64_t now)
{
	const struct failure *what = &e->failure;
	bool by_client = failure_blame(what) == BLAME_CLIENT;
	uint64_t *due = &f->log_due_ms[by_client];
	struct textbuf line = {0};

	if (*due > now + (LOG_BURST - 1) * LOG_EVERY_MS || !is_news(f, e, now))
		return;
	*due = (*due > now ? *due : now) + LOG_EVERY_MS;
	e->is_logged = true;
	if (what->host[0])
		textbuf_fmt(&line, "%s%s: ", what->host, what->path);
	else
		textbuf_fmt(&line, "listener %s: ", what->listener);
	if (what->status)
		textbuf_fmt(&line, "%u, ", what->status);
	textbuf_fmt(&line, "%s: ", what->cause);
	failure_describe(what, &line);
	textbuf_str(&line, "; `show failures` has the count and the fix");
	if (!line.failed)
		(by_client ? log_info : log_warning)("failure", "%.*s", (int)line.len, line.buf);
	textbuf_release(&line);
}

static bool is_trapped(struct failures *f, const struct failure *what, uint64_t now)
{
	for (struct list *at = f->traps.next; at != &f->traps; at = at->next) {
		struct failure_trap *trap = container_of(at, struct failure_trap, link);

		if (what->count == 1 && addr_eq(&trap->client, &what->client)) {
			if (trap->caught.count == 0)
				trap->caught = *what;
			f->deps.find_clue(f->deps.arg, &trap->caught);
			return true;
		}
	}
	for (size_t i = 0; i < SPENT_TRAPS; i++)
		if (now < f->spent[i].until_ms && addr_eq(&f->spent[i].client, &what->client))
			return what->count == 1;
	return false;
}

/* Other failures of a member's test request are kept, because that member reads their cause here. */
static bool is_refused_test(const struct failure *what)
{
	enum end_reason reason;

	if (!what->is_test || what->count > 1)
		return false;
	reason = failure_reason(what);
	return reason == END_SOURCE_REFUSED || reason == END_UNAUTHORIZED ||
	       reason == END_CHALLENGED;
}

void failures_on_report(struct failures *f, const struct failure *all, size_t n)
{
	uint64_t now = now_ms();

	f->table.generation = f->deps.process->generation->number;
	for (size_t i = 0; i < n; i++) {
		if (!is_trapped(f, &all[i], now) && !is_refused_test(&all[i])) {
			struct failure_entry *e = failure_table_add(&f->table, &all[i], now);

			if (!e->is_logged)
				log_first(f, e, now);
		}
	}
}

uint64_t failures_traps_set(const struct failures *f, const char *listener)
{
	return (uint64_t)json_integer_value(json_object_get(f->traps_set, listener));
}

void failures_set_trap(struct failures *f, struct failure_trap *trap, const char *listener)
{
	if (!f->traps_set)
		f->traps_set = json_object();
	if (listener)
		json_object_set_new_nocheck(f->traps_set, listener,
			json_integer((json_int_t)failures_traps_set(f, listener) + 1));
	list_add_tail(&f->traps, &trap->link);
}

void failures_clear_trap(struct failures *f, struct failure_trap *trap)
{
	if (!trap->link.next)
		return;
	list_del(&trap->link);
	f->spent[f->n_spent % SPENT_TRAPS].client = trap->client;
	f->spent[f->n_spent++ % SPENT_TRAPS].until_ms = now_ms() + SPENT_TRAP_MS;
}

/* --- asking the members (doc/internals/protocol.md) --- */

static void on_asked(void *arg, const struct inquiry_request *q, struct span question)
{
	struct failures *f = arg;
	uint8_t bytes[FAILURE_ROW_ROOM];
	struct wire_writer w = wire_write(bytes, sizeof(bytes));
	uint64_t now = now_ms();
	struct failure_row row;
	unsigned slot;

	(void)question;
	f->table.generation = f->deps.process->generation->number;
	for (slot = q->page; slot < FAILURE_KINDS_MAX; slot++)
		if (read_row(f, slot, now, &row) && !failure_row_write(&w, &row))
			break;
	inquiry_reply(f->inquiry, q, slot < FAILURE_KINDS_MAX ? (uint16_t)slot : 0,
		span_of(bytes, wire_written(&w)));
}

static struct peer read_answer(const struct inquiry_answer *a)
{
	struct wire_reader r = wire_read(span_of(a->bytes.buf, a->bytes.len));
	struct peer p = {.id = a->member, .taken = a->heard};
	struct failure_row row;
	size_t room = 0;

	while (p.n < FAILURE_KINDS_MAX && failure_row_read(&r, &row) &&
		ARRAY_RESERVE(p.rows, room, p.n + 1))
		p.rows[p.n++] = row;
	return p;
}

static void free_peers(struct failures *f)
{
	for (size_t i = 0; i < f->n_peers; i++)
		free(f->peers[i].rows);
	free(f->peers);
}

/* A live member that has not answered keeps its earlier rows. */
static void update_peers(struct failures *f)
{
	size_t n = 0, n_members = cluster_members(f->deps.cluster);
	struct peer *peers = calloc(n_members, sizeof(*peers));

	for (size_t i = 1; peers && i < n_members; i++) {
		const struct inquiry_answer *a =
			inquiry_answer(f->inquiry, cluster_member_at(f->deps.cluster, i)->id);

		if (a && !a->is_missing)
			peers[n++] = read_answer(a);
		for (size_t k = 0; a && a->is_missing && k < f->n_peers; k++) {
			if (f->peers[k].id == a->member) {
				peers[n++] = f->peers[k];
				f->peers[k].rows = NULL;
			}
		}
	}
	free_peers(f);
	f->peers = peers;
	f->n_peers = n;
}

static void start_query(struct failures *f)
{
	while (!list_is_empty(&f->waiting_for_next)) {
		struct list *waiter = f->waiting_for_next.next;

		list_del(waiter);
		list_add_tail(&f->waiting, waiter);
	}
	f->table.generation = f->deps.process->generation->number;
	f->is_running = true;
	inquiry_start(f->inquiry, span_str(""));
}

static void finish_query(void *arg)
{
	struct failures *f = arg;

	update_peers(f);
	while (!list_is_empty(&f->waiting)) {
		struct failures_waiter *w =
			container_of(f->waiting.next, struct failures_waiter, link);

		list_del(&w->link);
		w->done(w->arg);
	}
	f->is_running = false;
	f->finished = mono_now();
	if (!list_is_empty(&f->waiting_for_next))
		start_query(f);
}

void failures_collect(struct failures *f, struct failures_waiter *waiter)
{
	list_add_tail(&f->waiting_for_next, &waiter->link);
	if (!f->is_running)
		start_query(f);
}

void failures_refresh(struct failures *f)
{
	if (!f->is_running && mono_reached(mono_now(), mono_add_ms(f->finished, REFRESH_MS)))
		start_query(f);
}

/* --- listing the failures --- */

static bool is_wanted(const struct failure_row *row, const char *host, bool or_unknown)
{
	const char *its = row->failure.host;

	return row->last_age_ms < FAILURE_KEPT_S * 1000 &&
	       (!host || (or_unknown && !its[0]) ||
		       (its[0] && strncmp(its, host, sizeof(row->failure.host) - 1) == 0));
}

static int compare_items(const void *a, const void *b)
{
	const struct failure_item *x = a, *y = b;

	return (x->row.last_age_ms > y->row.last_age_ms) -
	       (x->row.last_age_ms < y->row.last_age_ms);
}

struct failure_item *failures_list(
	const struct failures *f, const char *host, bool or_unknown, size_t *ret_n)
{
	size_t room = FAILURE_KINDS_MAX + 1, n = 0;
	struct failure_item *items;
	uint64_t now = now_ms();

	for (size_t i = 0; i < f->n_peers; i++)
		room += f->peers[i].n;
	items = malloc(room * sizeof(*items));
	*ret_n = 0;
	if (!items)
		return NULL;
	for (size_t i = 0; i < FAILURE_KINDS_MAX; i++) {
		items[n].node = f->deps.process->config->node;
		items[n].is_local = true;
		n += read_row(f, i, now, &items[n].row) &&
		     is_wanted(&items[n].row, host, or_unknown);
	}
	for (size_t i = 0; i < f->n_peers; i++) {
		const struct cluster_member *m = cluster_find(f->deps.cluster, f->peers[i].id);
		const struct peer *p = &f->peers[i];

		for (size_t k = 0; m && k < p->n; k++) {
			struct failure_row *row = &items[n].row;

			items[n] = (struct failure_item){.row = p->rows[k], .node = m->name};
			row->first_age_ms += now - p->taken.us / 1000;
			row->last_age_ms += now - p->taken.us / 1000;
			if (row->last_age_ms >= FAILURE_RECENT_S * 1000)
				row->recent = 0;
			row->is_fault &= row->recent > 0;
			n += is_wanted(row, host, or_unknown);
		}
	}
	qsort(items, n, sizeof(*items), compare_items);
	*ret_n = n;
	return items;
}

const struct failure_table *failures_table(const struct failures *f)
{
	return &f->table;
}

const char *failures_missing(const struct failures *f, size_t index, const char **ret_why)
{
	struct cluster *cl = f->deps.cluster;

	for (size_t i = 1; i < cluster_members(cl); i++) {
		const struct cluster_member *m = cluster_member_at(cl, i);

		*ret_why = inquiry_lacks(f->inquiry, m, FAILURE_KEPT_S);
		if (*ret_why && index-- == 0)
			return m->name;
	}
	return NULL;
}

/* --- the previous process --- */

static void read_last_stop(void *arg)
{
	last_stop_read(&((struct failures *)arg)->last_stop);
}

static void on_last_stop_read(void *arg)
{
	struct failures *f = arg;

	f->table.generation = f->deps.process->generation->number;
	last_stop_load(&f->last_stop, &f->table, now_ms());
}

/* A process that is ending leaves the file to its successor. */
void failures_tick(struct failures *f, struct file_poller *poller)
{
	if (!f->reader.is_running && f->deps.process->phase == PROCESS_SERVING)
		file_poller_add(poller, &f->reader);
}

/* --- lifecycle --- */

struct failures *failures_new(const struct failures_deps *deps)
{
	static const struct inquiry_type type = {CLUSTER_MESSAGE_FAILED_REQUESTS,
		(size_t)FAILURE_KINDS_MAX * FAILURE_ROW_ROOM, on_asked, finish_query};
	struct failures *f = calloc(1, sizeof(*f));

	if (!f)
		return NULL;
	if (!thread_job_init(&f->reader, deps->base, read_last_stop, on_last_stop_read, f)) {
		free(f);
		return NULL;
	}
	f->inquiry = inquiry_new(deps->base, deps->cluster, &type, f);
	if (!f->inquiry) {
		thread_job_release(&f->reader);
		free(f);
		return NULL;
	}
	f->deps = *deps;
	list_init(&f->traps);
	list_init(&f->waiting);
	list_init(&f->waiting_for_next);
	last_stop_init(&f->last_stop, deps->process->config->state_dir);
	read_last_stop(f);
	on_last_stop_read(f);
	return f;
}

void failures_free(struct failures *f)
{
	if (!f)
		return;
	thread_job_release(&f->reader);
	last_stop_save(&f->table, f->deps.process, now_ms());
	free_peers(f);
	json_decref(f->traps_set);
	inquiry_free(f->inquiry);
	free(f);
}
