#include "control/monitoring/failures/failures.h"

#include "control/cluster/identity.h"
#include "control/core/file_poller.h"
#include "control/core/timer.h"
#include "control/monitoring/failures/advice.h"
#include "control/monitoring/failures/last_stop.h"
#include "log/log.h"

#include <sodium.h>
#include <stdlib.h>

enum {
	VERSION = 1,
	QUERY = 1,
	REPLY = 2,
	HEADER_BYTES = 10,
	KNOWS_PREFLIGHTS =
		1, /* follows the header of a query; without it, 0.7.0 omits refused preflights */
	RESEND_MS = 250,
	GIVE_UP_MS = 1500, /* without a reply from the member */
	REFRESH_MS = 2000,
	SPENT_TRAPS = 16,
	SPENT_TRAP_MS = 5000,
	LOG_BURST = 20,
	LOG_EVERY_MS = 30000,
};

_Static_assert(HEADER_BYTES + FAILURE_ROW_ROOM <= CLUSTER_VALUE_MAX, "a row fits a message");

struct rows {
	struct failure_row *all;
	size_t n;
	struct mono taken;
};

struct peer {
	uint64_t id;
	struct rows known, arriving;
	uint16_t next_slot; /* the first one that has not arrived */
	struct mono heard;
	bool is_asked, is_missing;
};

struct failures {
	struct failures_deps deps;
	struct cluster_subscriber subscriber;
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
	struct event *timer;
	struct list waiting, waiting_for_next; /* for the running query, and for a later one */
	uint32_t query;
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

/* --- messages (doc/internals/protocol.md) --- */

struct header {
	uint8_t type;
	uint32_t query;
	uint16_t slot, next_slot;
};

static void send_to(struct failures *f, uint64_t to, struct header h, struct span rows)
{
	uint8_t bytes[HEADER_BYTES + FAILURE_ROW_ROOM];
	struct wire_writer w = wire_write(bytes, sizeof(bytes));

	wire_put_u8(&w, VERSION);
	wire_put_u8(&w, h.type);
	wire_put_u32(&w, h.query);
	wire_put_u16(&w, h.slot);
	wire_put_u16(&w, h.next_slot);
	wire_put_bytes(&w, rows);
	cluster_send(f->deps.cluster, to, CLUSTER_MESSAGE_FAILED_REQUESTS,
		span_of(bytes, wire_written(&w)));
}

static void reply(struct failures *f, uint64_t to, struct header h)
{
	uint8_t bytes[FAILURE_ROW_ROOM];
	struct wire_writer w = wire_write(bytes, sizeof(bytes));
	uint64_t now = now_ms();
	struct failure_row row;

	f->table.generation = f->deps.process->generation->number;
	h.type = REPLY;
	for (h.next_slot = h.slot; h.next_slot < FAILURE_KINDS_MAX; h.next_slot++)
		if (read_row(f, h.next_slot, now, &row) && !failure_row_write(&w, &row))
			break;
	if (h.next_slot >= FAILURE_KINDS_MAX)
		h.next_slot = 0;
	send_to(f, to, h, span_of(bytes, wire_written(&w)));
}

static void ask(struct failures *f, const struct peer *p)
{
	const uint8_t flags = KNOWS_PREFLIGHTS;

	send_to(f, p->id, (struct header){QUERY, f->query, p->next_slot, 0}, span_of(&flags, 1));
}

static struct peer *find_peer(const struct failures *f, uint64_t id)
{
	for (size_t i = 0; i < f->n_peers; i++)
		if (f->peers[i].id == id)
			return &f->peers[i];
	return NULL;
}

static void end_transfer(struct peer *p, bool is_complete)
{
	if (is_complete) {
		free(p->known.all);
		p->known = p->arriving;
	} else {
		free(p->arriving.all);
	}
	p->arriving = (struct rows){0};
	p->is_asked = false;
	p->is_missing = !is_complete;
}

static bool is_waiting(const struct failures *f)
{
	for (size_t i = 0; i < f->n_peers; i++)
		if (f->peers[i].is_asked)
			return true;
	return false;
}

static void take_reply(struct failures *f, struct peer *p, struct header h, struct wire_reader *r)
{
	struct rows *rows = &p->arriving;
	struct failure_row row;

	while (rows->n < FAILURE_KINDS_MAX && failure_row_read(r, &row)) {
		struct failure_row *all = realloc(rows->all, (rows->n + 1) * sizeof(row));

		if (!all)
			break;
		rows->all = all;
		rows->all[rows->n++] = row;
	}
	p->heard = rows->taken = mono_now();
	p->next_slot = h.next_slot;
	if (h.next_slot > h.slot)
		return ask(f, p);
	end_transfer(p, true);
	if (!is_waiting(f))
		timer_add_ms(f->timer, 0);
}

static void on_message(void *arg, uint64_t from, uint8_t kind, struct span value)
{
	struct failures *f = arg;
	struct wire_reader r = wire_read(value);
	struct header h;
	struct peer *p;

	if (kind != CLUSTER_MESSAGE_FAILED_REQUESTS || wire_u8(&r) != VERSION)
		return;
	h.type = wire_u8(&r);
	h.query = wire_u32(&r);
	h.slot = wire_u16(&r);
	h.next_slot = wire_u16(&r);
	p = find_peer(f, from);
	if (!r.failed && h.type == QUERY)
		reply(f, from, h);
	else if (!r.failed && h.type == REPLY && p && p->is_asked && h.query == f->query &&
		 h.slot == p->next_slot)
		take_reply(f, p, h, &r);
}

/* --- queries --- */

/* Makes f->peers the list of the other live members. */
static void update_peers(struct failures *f)
{
	size_t n = 0, n_members = cluster_members(f->deps.cluster);
	struct peer *peers = calloc(n_members, sizeof(*peers));

	for (size_t i = 1; peers && i < n_members; i++) {
		const struct cluster_member *m = cluster_member_at(f->deps.cluster, i);
		struct peer *old = find_peer(f, m->id);

		if (!cluster_is_live(m))
			continue;
		peers[n++] = old ? *old : (struct peer){.id = m->id};
		if (old)
			old->known.all = NULL;
	}
	for (size_t i = 0; i < f->n_peers; i++)
		free(f->peers[i].known.all);
	free(f->peers);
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
	f->query++;
	update_peers(f);
	for (struct peer *p = f->peers; f->n_peers > 0 && p < f->peers + f->n_peers; p++) {
		p->is_asked = true;
		p->next_slot = 0;
		p->heard = mono_now();
		ask(f, p);
	}
	timer_add_ms(f->timer, f->n_peers > 0 ? RESEND_MS : 0);
}

static void finish_query(struct failures *f)
{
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

static void on_timer(evutil_socket_t fd, short what, void *arg)
{
	struct failures *f = arg;

	(void)fd;
	(void)what;
	for (size_t i = 0; i < f->n_peers; i++) {
		struct peer *p = &f->peers[i];

		if (p->is_asked && mono_reached(mono_now(), mono_add_ms(p->heard, GIVE_UP_MS)))
			end_transfer(p, false);
		else if (p->is_asked)
			ask(f, p);
	}
	if (is_waiting(f))
		timer_add_ms(f->timer, RESEND_MS);
	else
		finish_query(f);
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
		room += f->peers[i].known.n;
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
		const struct rows *rows = &f->peers[i].known;

		for (size_t k = 0; m && k < rows->n; k++) {
			struct failure_row *row = &items[n].row;

			items[n] = (struct failure_item){.row = rows->all[k], .node = m->name};
			row->first_age_ms += now - rows->taken.us / 1000;
			row->last_age_ms += now - rows->taken.us / 1000;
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
		const struct peer *p = find_peer(f, m->id);
		bool is_silent = p && p->is_missing && cluster_is_live(m);

		if ((is_silent || cluster_is_absent(cl, m, FAILURE_KEPT_S)) && index-- == 0) {
			*ret_why = is_silent		      ? "did not reply in time"
				   : m->state == CLUSTER_DEAD ? "is dead"
							      : "has stopped";
			return m->name;
		}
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
	static const struct cluster_hooks hooks = {.message = on_message};
	struct failures *f = calloc(1, sizeof(*f));

	if (!f)
		return NULL;
	f->timer = evtimer_new(deps->base, on_timer, f);
	if (!f->timer ||
		!thread_job_init(&f->reader, deps->base, read_last_stop, on_last_stop_read, f)) {
		event_free_if(f->timer);
		free(f);
		return NULL;
	}
	f->deps = *deps;
	f->query = randombytes_random();
	list_init(&f->traps);
	list_init(&f->waiting);
	list_init(&f->waiting_for_next);
	last_stop_init(&f->last_stop, deps->process->config->state_dir);
	read_last_stop(f);
	on_last_stop_read(f);
	cluster_subscribe(deps->cluster, &f->subscriber, &hooks, f);
	return f;
}

void failures_free(struct failures *f)
{
	if (!f)
		return;
	thread_job_release(&f->reader);
	last_stop_save(&f->table, f->deps.process, now_ms());
	for (size_t i = 0; i < f->n_peers; i++) {
		free(f->peers[i].known.all);
		free(f->peers[i].arriving.all);
	}
	free(f->peers);
	json_decref(f->traps_set);
	event_free(f->timer);
	free(f);
}
