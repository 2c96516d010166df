#include "config-build.h"

#include "control/web/pages.h"

#include "control/backends/servers/servers.h"
#include "control/core/problems/output.h"
#include "control/core/process.h"
#include "control/monitoring/failures/failures.h"
#include "control/monitoring/stats/access_report.h"
#include "control/monitoring/stats/history.h"
#include "control/monitoring/stats/metrics.h"
#include "control/monitoring/stats/responses.h"
#include "control/monitoring/stats/routes.h"
#include "control/monitoring/stats/sampler.h"
#include "control/monitoring/stats/status.h"
#include "control/monitoring/top/top.h"
#include "control/monitoring/traffic/traffic.h"
#include "control/security/bans/bans.h"
#include "control/web/dashboard.h"
#include "control/web/stats_page.h"

#include <stdlib.h>
#include <string.h>

/* --- answers --- */

static void respond_bytes(struct web_response *a, const char *type, const void *body, size_t n)
{
	a->type = type;
	textbuf_span(&a->body, span_of(body, n));
}

static void out_of_memory(struct web_response *a)
{
	textbuf_clear(&a->body);
	web_respond_text(a, 503, "out of memory\n");
}

/* Takes `o`. */
static void respond_json(struct web_response *a, json_t *o)
{
	char *text = o ? json_dumps(o, JSON_COMPACT) : NULL;

	json_decref(o);
	if (text)
		respond_bytes(a, "application/json", text, strlen(text));
	else
		out_of_memory(a);
	free(text);
}

/* --- long pages, written a piece at a time --- */

struct long_page {
	const struct subsystems *deps;
	struct stat_table table;
	struct metrics_cursor metrics;
	struct responses_cursor responses;
	struct routes_cursor routes;
};

static struct long_page *begin_long(const struct subsystems *deps, struct web_response *a,
	const char *type, bool (*more)(void *state, struct textbuf *body))
{
	struct long_page *page = calloc(1, sizeof(*page));

	if (!page) {
		out_of_memory(a);
		return NULL;
	}
	page->deps = deps;
	a->type = type;
	a->more = more;
	a->state = page;
	return page;
}

static bool more_metrics(void *state, struct textbuf *body)
{
	struct long_page *page = state;

	return metrics_next(page->deps, &page->metrics, body);
}

static bool more_stat(void *state, struct textbuf *body)
{
	struct long_page *page = state;

	return stat_table_next(page->deps, &page->table, body);
}

static void begin_stat(const struct subsystems *deps, struct web_response *a,
	enum stat_format format, const char *type)
{
	struct long_page *page = begin_long(deps, a, type, more_stat);

	if (page)
		page->table = (struct stat_table){.filter = stat_all, .format = format};
}

/* --- pages --- */

static void page_dashboard(const struct subsystems *deps, struct web_response *a)
{
	(void)deps;
	dashboard_respond(a);
}

static bool accepts(const struct web_request *q, const char *type)
{
	struct span accept = web_header(q, "Accept");

	return accept.n > 0 && memmem(accept.p, accept.n, type, strlen(type));
}

static void page_metrics(
	const struct subsystems *deps, const struct web_request *q, struct web_response *a)
{
	bool open = accepts(q, "application/openmetrics-text");
	struct long_page *page = begin_long(deps, a,
		open ? "application/openmetrics-text; version=1.0.0; charset=utf-8"
		     : "text/plain; version=0.0.4; charset=utf-8",
		more_metrics);

	if (page)
		page->metrics.format = open ? TEXTBUF_OPENMETRICS : TEXTBUF_PROMETHEUS;
}

static void page_csv(const struct subsystems *deps, struct web_response *a)
{
	begin_stat(deps, a, STAT_CSV, "text/plain; charset=utf-8");
}

static void page_health(const struct subsystems *deps, struct web_response *a)
{
	if (deps->process->phase == PROCESS_SERVING)
		web_respond_text(a, 200, "ok\n");
	else
		web_respond_text(a, 503, "stopping\n");
}

static bool serves_all_backends(const struct subsystems *deps)
{
	for (size_t i = 0; i < servers_backends(deps->servers); i++) {
		const struct backend *b = servers_backend(deps->servers, i);

		if (b->n_servers > 0 && backend_usable(b, false) + backend_usable(b, true) == 0)
			return false;
	}
	return true;
}

static void page_ready(const struct subsystems *deps, struct web_response *a)
{
	if (deps->process->phase != PROCESS_SERVING)
		web_respond_text(a, 503, "stopping\n");
	else if (!serves_all_backends(deps))
		web_respond_text(a, 503, "a backend has no server up\n");
	else
		web_respond_text(a, 200, "ready\n");
}

static void page_info(const struct subsystems *deps, struct web_response *a)
{
	a->type = "application/json";
	info_json(deps, &a->body);
}

static void page_stat(const struct subsystems *deps, struct web_response *a)
{
	begin_stat(deps, a, STAT_JSON, "application/json");
}

static void page_cluster(const struct subsystems *deps, struct web_response *a)
{
	respond_json(a, cluster_json(deps));
}

static void page_server_health(const struct subsystems *deps, struct web_response *a)
{
	respond_json(a, health_json(deps));
}

static void page_events(const struct subsystems *deps, struct web_response *a)
{
	respond_json(a, events_json(deps->event_log, 0));
}

static void page_bans(const struct subsystems *deps, struct web_response *a)
{
	respond_json(a, bans_json(deps->bans, NULL));
}

static void page_problems(const struct subsystems *deps, struct web_response *a)
{
	respond_json(a, problems_json(&deps->problems));
}

/* The members' failures arrive in time for the next request. Clients' addresses are left out, because
 * the page needs no login. */
static void page_failures(const struct subsystems *deps, struct web_response *a)
{
	json_t *all = failures_json(deps->failures, NULL), *list = json_object_get(all, "failures");

	failures_refresh(deps->failures);
	for (size_t i = 0; i < json_array_size(list); i++)
		json_object_del(json_array_get(list, i), "client");
	respond_json(a, all);
}

static void on_top(void *response, struct top_result *result)
{
	respond_json(response, top_json(result));
	web_response_send(response);
}

static void cancel_top(void *waiter)
{
	list_del(&((struct top_waiter *)waiter)->link);
}

static void page_top(const struct subsystems *deps, struct web_response *a)
{
	struct top_waiter *w = malloc(sizeof(*w));

	if (!w)
		return out_of_memory(a);
	*w = (struct top_waiter){.done = on_top, .arg = a};
	a->state = w;
	web_response_defer(a, cancel_top, w);
	top_collect(deps->top, w);
}

static void page_history(const struct subsystems *deps, struct web_response *a)
{
	respond_json(a, history_json(sampler_history(deps->sampler)));
}

static bool more_responses(void *state, struct textbuf *body)
{
	struct long_page *page = state;

	return responses_next(page->deps, &page->responses, body);
}

static void page_responses(const struct subsystems *deps, struct web_response *a)
{
	struct long_page *page = begin_long(deps, a, "application/json", more_responses);

	if (page)
		page->responses.json = true;
}

static bool more_traffic(void *state, struct textbuf *body)
{
	return traffic_report_json(state, body);
}

static void page_traffic(const struct subsystems *deps, struct web_response *a)
{
	a->state = traffic_report_new(deps->traffic);
	if (!a->state)
		return out_of_memory(a);
	a->type = "application/json";
	a->more = more_traffic;
}

static bool more_routes(void *state, struct textbuf *body)
{
	struct long_page *page = state;

	return routes_next(page->deps->process->config, &page->routes, body);
}

static void page_routes(const struct subsystems *deps, struct web_response *a)
{
	begin_long(deps, a, "application/json", more_routes);
}

static bool more_access(void *state, struct textbuf *body)
{
	return access_report_next(state, body);
}

static void page_access(const struct subsystems *deps, struct web_response *a)
{
	a->state = access_report_new(deps->process, deps->servers, deps->member_reports, true);
	if (!a->state)
		return out_of_memory(a);
	a->type = "application/json";
	a->more = more_access;
}

static void page_certs(const struct subsystems *deps, struct web_response *a)
{
	actions_show(deps, (const char *const[]){"show", "certs", "json", NULL}, a);
}

static void page_services(const struct subsystems *deps, struct web_response *a)
{
	actions_show(deps, (const char *const[]){"show", "services", "json", NULL}, a);
}

/* The pages that depend only on the path. */
static const struct page {
	const char *path;
	void (*write)(const struct subsystems *deps, struct web_response *a);
} pages[] = {
	{"/", page_dashboard},
	{"/;csv", page_csv},
	{"/;csv;norefresh", page_csv}, /* the URL that most HAProxy tools use */
	{"/health", page_health},
	{"/ready", page_ready},
	{"/api/v1/info", page_info},
	{"/api/v1/stat", page_stat},
	{"/api/v1/cluster", page_cluster},
	{"/api/v1/health", page_server_health},
	{"/api/v1/events", page_events},
	{"/api/v1/bans", page_bans},
	{"/api/v1/problems", page_problems},
	{"/api/v1/failures", page_failures},
	{"/api/v1/responses", page_responses},
	{"/api/v1/top", page_top},
	{"/api/v1/traffic", page_traffic},
	{"/api/v1/history", page_history},
	{"/api/v1/routes", page_routes},
	{"/api/v1/access", page_access},
	{"/api/v1/certs", page_certs},
	{"/api/v1/services", page_services},
};

static const struct page *find_page(struct span path)
{
	for (size_t i = 0; i < sizeof(pages) / sizeof(pages[0]); i++)
		if (strlen(pages[i].path) == path.n && memcmp(pages[i].path, path.p, path.n) == 0)
			return &pages[i];
	return NULL;
}

void pages_respond(void *deps, const struct web_request *q, struct web_response *a)
{
	const struct page *page = find_page(q->path);
	const struct subsystems *d = deps;

	if (actions_respond(d, q, a))
		return;
	if (q->method != HTTP_GET && q->method != HTTP_HEAD) {
		a->fields = "Allow: GET, HEAD\r\n";
		web_respond_text(a, 405, "read-only: GET and HEAD\n");
	} else if (span_eq(q->path, span_str("/metrics"))) {
		page_metrics(d, q, a);
	} else if (span_eq(q->path, span_str("/")) && q->query.n > 0 &&
		   memmem(q->query.p, q->query.n, ";csv", 4)) {
		page_csv(d, a); /* as for HAProxy's /haproxy?stats;csv */
	} else if (page) {
		page->write(d, a);
	} else if (!stats_page_respond(d, q, a)) {
		web_respond_text(
			a, 404, "no such page; try / /metrics /;csv /health /ready /api/v1/…\n");
	}
}
