#include "control/monitoring/top/top.h"

#include "control/cluster/inquiry.h"
#include "control/core/json.h"
#include "control/core/workers/query.h"

#include <sys/param.h>

/* One node's answer to one query of a member, or to its own. */
struct answer {
	struct list link;
	struct top *top;
	struct inquiry_request request;
	struct worker_query *workers; /* NULL: `bytes` is final */
	uint8_t *bytes;
	size_t n;
};

struct top {
	struct top_deps deps;
	struct inquiry *inquiry;
	struct list answers; /* the latest for each member, which fetches it page by page */
	struct answer own;
	struct list waiting, queued; /* for the running query, and for a later one */
	bool is_asking;
};

static void finish(struct top *t);

/* --- answering --- */

static void send_page(struct answer *a, const struct inquiry_request *q)
{
	size_t at = (size_t)q->page * INQUIRY_PAGE_BYTES;

	if (at < a->n)
		inquiry_reply(a->top->inquiry, q, a->n - at > INQUIRY_PAGE_BYTES ? q->page + 1 : 0,
			span_of(a->bytes + at, MIN(a->n - at, INQUIRY_PAGE_BYTES)));
}

static void clear_answer(struct answer *a)
{
	worker_query_free(a->workers);
	free(a->bytes);
	a->workers = NULL;
	a->bytes = NULL;
	a->n = 0;
}

static void on_workers_done(void *arg)
{
	struct answer *a = arg;
	struct top_report r = {.is_approximate = worker_query_missing(a->workers) > 0};

	for (size_t i = 0; i < worker_query_replies(a->workers); i++) {
		const struct worker_event *e = worker_query_reply(a->workers, i);

		r.is_approximate |= !top_report_read(&r, span_of(e->items.any, e->n));
	}
	clear_answer(a);
	a->bytes = top_report_finish(&r, TOP_LISTED, &a->n);
	if (a == &a->top->own)
		finish(a->top);
	else
		send_page(a, &a->request);
}

static void ask_workers(struct answer *a, struct span host)
{
	struct worker_command command = {.kind = WORKER_LIST_TOP, .max = 2 * TOP_LISTED};

	clear_answer(a);
	if (host.n > 0)
		memcpy(command.host, host.p, MIN(host.n, sizeof(command.host) - 1));
	a->workers = worker_query_start(a->top->deps.worker_queries, command, on_workers_done, a);
}

static struct answer *answer_for(struct top *t, uint64_t member)
{
	struct answer *a;

	list_for_each (it, &t->answers)
		if (container_of(it, struct answer, link)->request.from == member)
			return container_of(it, struct answer, link);
	a = malloc(sizeof(*a));
	if (a) {
		*a = (struct answer){.top = t, .request.from = member};
		list_add_tail(&t->answers, &a->link);
	}
	return a;
}

static void on_asked(void *arg, const struct inquiry_request *q, struct span host)
{
	struct answer *a = answer_for(arg, q->from);

	if (a && a->request.query == q->query && (a->workers || a->bytes)) {
		send_page(a, q);
	} else if (a && q->page == 0) {
		a->request = *q;
		ask_workers(a, host);
	}
}

/* --- asking --- */

static struct top_waiter *waiter_of(struct list *link)
{
	return container_of(link, struct top_waiter, link);
}

/* Starts the query of the first waiter, for all that want the same host. */
static void start(struct top *t)
{
	const char *host;

	if (t->is_asking || t->own.workers || list_is_empty(&t->queued))
		return;
	host = waiter_of(t->queued.next)->host;
	for (struct list *it = t->queued.next, *next; next = it->next, it != &t->queued;
		it = next) {
		if (strcmp(waiter_of(it)->host, host) == 0) {
			list_del(it);
			list_add_tail(&t->waiting, it);
		}
	}
	t->is_asking = true;
	inquiry_start(t->inquiry, span_str(host));
	ask_workers(&t->own, span_str(host));
}

static bool read_member(struct top *t, const struct cluster_member *m, struct top_report *r)
{
	const struct inquiry_answer *a = inquiry_answer(t->inquiry, m->id);

	if (m->self)
		return top_report_read(r, span_of(t->own.bytes, t->own.n));
	if (inquiry_lacks(t->inquiry, m, TOP_WINDOW_MINUTES * 60))
		return false;
	return !a || top_report_read(r, span_of(a->bytes.buf, a->bytes.len));
}

static void finish(struct top *t)
{
	struct top_result result = {0};

	if (t->is_asking || t->own.workers)
		return;
	result.missing = json_array();
	for (size_t i = 0; i < cluster_members(t->deps.cluster); i++) {
		const struct cluster_member *m = cluster_member_at(t->deps.cluster, i);

		if (!read_member(t, m, &result.report))
			json_array_append_new(result.missing, json_escaped(m->name));
	}
	top_report_merge(&result.report);
	t->is_asking = true; /* a waiter may ask again at once */
	while (!list_is_empty(&t->waiting)) {
		struct top_waiter *w = waiter_of(t->waiting.next);

		list_del(&w->link);
		w->done(w->arg, &result);
	}
	t->is_asking = false;
	top_report_release(&result.report);
	json_decref(result.missing);
	start(t);
}

static void on_answered(void *arg)
{
	struct top *t = arg;

	t->is_asking = false;
	finish(t);
}

void top_collect(struct top *t, struct top_waiter *w)
{
	list_add_tail(&t->queued, &w->link);
	start(t);
}

struct top *top_new(const struct top_deps *deps)
{
	static const struct inquiry_type type = {
		CLUSTER_MESSAGE_TOP, DOCUMENT_BLOB_MAX, on_asked, on_answered};
	struct top *t = malloc(sizeof(*t));

	if (!t)
		return NULL;
	*t = (struct top){*deps, inquiry_new(deps->base, deps->cluster, &type, t), .own.top = t};
	list_init(&t->answers);
	list_init(&t->waiting);
	list_init(&t->queued);
	if (t->inquiry)
		return t;
	free(t);
	return NULL;
}

void top_free(struct top *t)
{
	if (!t)
		return;
	while (!list_is_empty(&t->answers)) {
		struct answer *a = container_of(t->answers.next, struct answer, link);

		list_del(&a->link);
		clear_answer(a);
		free(a);
	}
	clear_answer(&t->own);
	inquiry_free(t->inquiry);
	free(t);
}
