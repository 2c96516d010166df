/* The part of `diagnose` that reports what really happened to clients and to its own test requests. */
#include "control/admin/diagnose/internal.h"

#include "control/cluster/cluster.h"
#include "control/monitoring/failures/advice.h"
#include "control/monitoring/stats/recent.h"
#include "control/monitoring/stats/sampler.h"
#include "control/routing/announcements/announcements.h"

#include <errno.h>
#include <stdlib.h>

enum { HOST_FAILURES_SHOWN = 8, OTHER_FAILURES_SHOWN = 3 };
enum { CLASS_2XX = 1 }; /* in recent_counts.classes */

struct report {
	struct command *cmd;
	struct diagnosis *d;
	struct failure_item *items;
	size_t n_items;
	bool is_explained[DETECTIONS_MAX];
};

/* --- causes --- */

/* Appends the protocol mismatch of the failure's server, if a test has found one. */
static bool explain_mismatch(struct report *r, const struct failure *f, struct textbuf *out)
{
	char address[ADDR_TEXT_MAX];

	for (unsigned i = 0; failure_blame(f) == BLAME_SERVER && i < r->d->n_tests; i++) {
		const struct server_test *t = &r->d->tests[i];

		if (strcmp(t->backend, f->backend) == 0 &&
			(!f->server[0] ||
				strcmp(addr_format(&t->server, address), f->server) == 0) &&
			detection_explain(t->detection, out))
			return r->is_explained[i] = true;
	}
	return false;
}

/* Appends the cause and the remedy. A protocol mismatch of the server replaces the general advice. */
static void explain(struct report *r, const struct failure *f, bool is_local, struct textbuf *out)
{
	struct textbuf mismatch = {0};

	failure_describe(f, begin_cause(CAUSE_OBSERVED, out));
	if (is_local && explain_mismatch(r, f, &mismatch))
		textbuf_span(begin_remedy(FIX_CONFIRMED, out), span_of(mismatch.buf, mismatch.len));
	else
		failure_advise(f, begin_remedy(failure_certainty(f), out));
	textbuf_char(out, '\n');
	textbuf_release(&mismatch);
}

/* --- the test requests --- */

static void write_url(const struct diagnosis *d, const struct trial *t, struct textbuf *out)
{
	textbuf_fmt(out, "%s://%s", t->is_tls ? "https" : "http", d->normal);
	if (t->to.port != (t->is_tls ? 443 : 80))
		textbuf_fmt(out, ":%u", t->to.port);
	textbuf_log_word(out, t->path);
}

/* Tests whether the request has failed where that of a client would wait. */
static bool has_met_restart(struct command *cmd, const struct trial *t)
{
	enum end_reason reason = failure_reason(&t->trap.caught);
	const struct backend *b = diagnose_find_backend(cmd, t->trap.caught.backend);

	return b && b->restart.state == RESTART_WAITING && !t->is_passthrough &&
	       (reason == END_NO_SERVER || reason == END_CONNECT_FAILED ||
		       reason == END_CONNECT_TIMEOUT);
}

static void write_trial(struct command *cmd, const struct diagnosis *d, const struct trial *t)
{
	const struct probe_record *a = test_request_result(t->request);
	struct span location = probe_record_header(a, "location");
	struct textbuf *out = cmd->out;
	char ip[ADDR_TEXT_MAX], shown[URL_TARGET_SIZE];

	textbuf_str(out, "tried ");
	write_url(d, t, out);
	textbuf_fmt(out, " at %s%s%s: ", addr_format_ip(&t->to, ip), t->owner[0] ? " on " : "",
		t->owner);
	probe_record_describe(a, out);
	if (t->trap.caught.count > 0)
		textbuf_fmt(out, " (%s)", t->trap.caught.cause);
	if (t->is_tls && a->stage > STAGE_HANDSHAKE)
		textbuf_str(out, ", certificate not verified");
	if (location.n > 0) {
		redact_quote(&cmd->deps->process->config->secrets, location, shown, sizeof(shown));
		textbuf_str(out, ", to ");
		textbuf_log_word(out, span_of(shown, strcspn(shown, "?#;")));
	}
	if (has_met_restart(cmd, t)) {
		textbuf_str(out, "\n  because test requests do not wait for a restart");
	} else if (t->trap.caught.count > 0) {
		textbuf_str(out, "\n  because ");
		failure_describe(&t->trap.caught, out);
	}
	textbuf_char(out, '\n');
}

static struct textbuf *begin(struct diagnosis *d, const struct trial *t, bool is_fault)
{
	struct textbuf *out = is_fault ? finding(d) : remark(d);

	textbuf_str(out, "the test request for ");
	write_url(d, t, out);
	textbuf_fmt(out, "%s%s: ", t->owner[0] ? " on " : "", t->owner);
	probe_record_describe(test_request_result(t->request), out);
	return out;
}

/* Tests for a static file that was not sent. One kind of failure has several such causes. */
static bool is_about_file(const struct failure *f)
{
	return text_eq(f->clue.name, CLUE_FILE);
}

/* Tests whether clients have had the same failure, which is then reported in its place. */
static bool is_known(const struct report *r, const struct failure *f)
{
	for (const struct failure_item *i = r->items; i < r->items + r->n_items; i++)
		if (i->is_local && i->row.recent > 0 && failure_is_same_kind(&i->row.failure, f) &&
			(!is_about_file(f) || text_eq(i->row.failure.clue.text, f->clue.text)))
			return true;
	return false;
}

/* Tests whether the listener of another node's failure has the scheme of the test request. */
static bool has_same_scheme(
	const struct report *r, const struct trial *t, const struct failure_item *item)
{
	const struct cluster_member *m = cluster_find_name(r->cmd->deps->cluster, item->node);
	const char *listener = item->row.failure.listener;
	struct announcements_endpoint theirs;

	/* Only its name is known of a listener on loopback, or of one that has been removed. */
	if (!m || announcements_find_listener(r->cmd->deps->announcements, m, listener, &theirs) !=
			  ANNOUNCEMENTS_FOUND)
		return t->is_passthrough || text_eq(t->route.listener, listener);
	/* A passthrough listener is announced without TLS, and its failures have no status. */
	return theirs.has_tls == t->is_tls || (t->is_passthrough && item->row.failure.status == 0);
}

/* Tests whether the test request has taken the same listener and route as the failed requests, or their
 * counterparts on this node. Otherwise its result says nothing about them. */
static bool has_same_route(
	const struct report *r, const struct trial *t, const struct failure_item *item)
{
	const struct failure *f = &item->row.failure;
	size_t n = strlen(f->path);

	if (item->is_local)
		return !t->owner[0] && text_eq(t->route.listener, f->listener) &&
		       (t->is_passthrough || text_eq(t->route.path, f->path));
	if (t->is_passthrough || t->is_forwarded) /* the other node chooses the route */
		return n <= t->path.n && memcmp(f->path, t->path.p, n) == 0 &&
		       has_same_scheme(r, t, item);
	/* A backend that leads to members may use another scheme than the client. */
	return !t->has_no_servers && text_eq(t->route.path, f->path) &&
	       (t->may_reach_member || has_same_scheme(r, t, item));
}

/* Tests whether a node that may have got the test request lists a failure with its status. */
static bool has_remote_failure(const struct report *r, const struct trial *t)
{
	for (const struct failure_item *i = r->items; i < r->items + r->n_items; i++) {
		const struct failure *f = &i->row.failure;

		if (i->is_local || i->row.recent == 0 || !f->host[0] ||
			f->status != test_request_result(t->request)->status)
			continue;
		if (t->owner[0] ? text_eq(t->owner, i->node) && has_same_scheme(r, t, i)
				: t->may_reach_member && has_same_route(r, t, i))
			return true;
	}
	return false;
}

bool diagnose_has_mismatch(const struct diagnosis *d, const struct trial *t)
{
	struct textbuf unused = {0};
	bool found = false;

	for (unsigned i = 0; i < d->n_tests && !found; i++)
		found = strcmp(d->tests[i].backend, t->route.backend) == 0 &&
			detection_explain(d->tests[i].detection, &unused);
	textbuf_release(&unused);
	return found;
}

/* Compares the VIP's owner with this node, whose request comes just before. */
static void judge_owner(struct report *r, const struct trial *t)
{
	const struct probe_record *a = test_request_result(t->request);
	bool has_local = t > r->d->trials && failure_is_same_kind(&t[-1].route, &t->route);
	const struct probe_record *local = has_local ? test_request_result(t[-1].request) : NULL;
	bool lacks_route = a->status == 404 || a->status == 421 || a->got_alert;

	if (local && local->status == a->status && local->stage == a->stage)
		return;
	/* The owner lists a 404 of its own as a failure, but not one of the application. */
	if (lacks_route && local && (a->got_alert || has_remote_failure(r, t)))
		textbuf_fmt(begin(r->d, t, true),
			"\n    cause: %s holds the VIP, and does not serve the name as this node "
			"does\n    fix: add the site on %s too, then `reload` there\n",
			t->owner, t->owner);
	else if (!trial_has_passed(t) || lacks_route)
		textbuf_fmt(begin(r->d, t, a->status >= 500), "; run `diagnose %s` on %s\n",
			r->d->normal, t->owner);
}

static void judge_response(struct report *r, const struct trial *t, unsigned status)
{
	struct diagnosis *d = r->d;

	if (status >= 400 && t->is_fixed)
		textbuf_str(begin(d, t, false), ", which is the route's fixed response\n");
	else if (status >= 500)
		textbuf_str(begin(d, t, true),
			has_remote_failure(r, t) ? "\n" : "; check the application's log\n");
	else if ((status == 403 || status == 404) && t->may_reach_member)
		textbuf_fmt(begin(d, t, false),
			" through another node, where %s this node's address; if clients get that "
			"too, run `diagnose %s` there\n",
			status == 403 ? "allow or deny may refuse" : "the route may depend on",
			d->normal);
	else if ((status != 404 && !status_is_refusal(status)) ||
		 d->explained & 1u << (status == 404 ? SYMPTOM_NOT_FOUND : SYMPTOM_REFUSED))
		return;
	else if (d->has_no_root)
		textbuf_fmt(r->cmd->out,
			"the application responds to / with %u, but serves visitors at other "
			"paths; add one to test it\n",
			status);
	else
		textbuf_str(begin(d, t, false),
			" from the application; if that page should work, see its log\n");
}

static void judge_trial(struct report *r, const struct trial *t)
{
	const struct probe_record *a = test_request_result(t->request);
	const struct failure *f = &t->trap.caught;
	struct textbuf *out;

	if (t->owner[0])
		return judge_owner(r, t);
	if (has_met_restart(r->cmd, t))
		return depends_on(r->d, f->backend);
	if (is_about_file(f) && failure_blame(f) == BLAME_CLIENT && !is_known(r, f))
		return explain(r, f, true, begin(r->d, t, false));
	if (f->count > 0) {
		/* An access rule has refused this node, or a passthrough server is not for HTTP clients. */
		if (failure_blame(f) == BLAME_CLIENT || failure_reason(f) == END_PROXY_MISSING ||
			is_known(r, f) ||
			(t->is_passthrough && a->got_alert && f->server[0] &&
				failure_reason(f) == END_SERVER_RESET))
			return;
		out = begin(r->d, t, true);
		textbuf_fmt(out, " (%s)", f->cause);
		return explain(r, f, true, out);
	}
	if (diagnose_has_mismatch(r->d, t))
		return;
	if (a->status)
		judge_response(r, t, a->status);
	else if (a->error == ETIMEDOUT)
		textbuf_str(begin(r->d, t, false),
			"; unless the page is always that slow, check the application's load and "
			"log, and any firewall in front of it\n");
	else if (!trial_has_passed(t) && !a->got_alert)
		textbuf_str(begin(r->d, t, false), "\n");
}

/* A test may have met a single failure. A backend that serves clients speaks the right protocol. */
static bool serves_clients(struct command *cmd, const char *backend)
{
	const struct backend *b = diagnose_find_backend(cmd, backend);
	struct recent_counts c = {0};

	if (b)
		recent_backend(sampler_recent(cmd->deps->sampler), b, &c);
	return c.classes[CLASS_2XX] > 0;
}

static void judge_server(struct report *r, unsigned i)
{
	const struct server_test *t = &r->d->tests[i];
	const struct check_result *first = &detection_first(t->detection)->check;
	struct textbuf text = {0};

	if (detection_explain(t->detection, &text)) {
		if (!r->is_explained[i])
			textbuf_fmt(remark(r->d), "%.*s\n", (int)text.len, text.buf);
		r->d->n_faults += !serves_clients(r->cmd, t->backend);
	} else if (first->status == CHECK_L6CERTIFICATE && r->d->n_faults == 0) {
		/* Without a check or a client that has failed, nothing else reports this. */
		textbuf_fmt(finding(r->d),
			"%s: this node refuses the server's certificate: %s; replace it, or "
			"correct the backend's tls.ca or tls.server_name\n",
			t->backend, first->detail);
	}
	textbuf_release(&text);
	diagnose_length(r->d, t);
}

/* --- recent failures --- */

/* Tests whether a failure with this cause would hit every request for as long as the cause lasts. */
static bool is_steady(enum end_reason reason)
{
	return reason == END_NO_SERVER || reason == END_CONNECT_FAILED ||
	       reason == END_CONNECT_TIMEOUT || reason == END_SERVER_TLS ||
	       reason == END_AUTH_UNAVAILABLE || reason == END_LIMIT_UNKNOWN ||
	       reason == END_MAINTENANCE;
}

bool diagnose_may_be_over(const struct failure_row *row)
{
	return is_steady(failure_reason(&row->failure)) || row->is_before_reload;
}

/* The backend's threshold misses a quiet host, and one that shares its backend with a busy host. */
bool diagnose_is_suspect(struct command *cmd, const struct failure_item *item)
{
	const struct diagnosis *d = cmd->state;
	const struct failure *f = &item->row.failure;
	size_t n = strlen(f->path);

	if (item->row.recent == 0 || f->status < 500 || failure_blame(f) == BLAME_CLIENT ||
		n > d->path_size || memcmp(f->path, d->path, n) != 0)
		return false;
	return item->row.recent > 1 || (item->is_local && failure_reason(f) == END_ANSWERED &&
					       !serves_clients(cmd, f->backend));
}

static bool is_confirmed(const struct report *r, const struct failure_item *item)
{
	for (const struct trial *t = r->d->trials; t < r->d->trials + r->d->n_trials; t++)
		if (has_same_route(r, t, item) && test_request_result(t->request)->status >= 500)
			return diagnose_is_suspect(r->cmd, item);
	return false;
}

/* Returns the last test request on the failure's route if all of those have passed, or else NULL. */
static const struct trial *passed_trial(const struct report *r, const struct failure_item *item)
{
	const struct trial *passed = NULL;

	for (const struct trial *t = r->d->trials; t < r->d->trials + r->d->n_trials; t++) {
		if (!has_same_route(r, t, item))
			continue;
		if (!trial_has_passed(t))
			return NULL;
		passed = t;
	}
	return passed;
}

/* A redirect or a refusal may come from a login in front of the server, so it does not prove a repair. */
static void write_retest(const struct trial *t, struct textbuf *out)
{
	unsigned status = test_request_result(t->request)->status;

	if (status < 300)
		textbuf_str(out, "; the test request works now");
	else
		textbuf_fmt(out, "; the test request now gets %u", status);
}

static void judge_failure(struct report *r, const struct failure_item *item)
{
	const struct failure *f = &item->row.failure;
	const struct trial *passed = passed_trial(r, item);
	bool is_recent = item->row.recent > 0;
	bool is_over = passed && diagnose_may_be_over(&item->row);
	struct textbuf *out = r->cmd->out;

	if (!is_recent)
		textbuf_str(out, "earlier: ");
	else
		out = item->row.is_fault && !is_over ? finding(r->d) : remark(r->d);
	if (f->path[0])
		textbuf_fmt(out, "%s: ", f->path);
	failure_item_summary(item, out);
	if (item->row.is_before_reload)
		textbuf_str(out, ", before a reload");
	if (is_recent && is_over &&
		(failure_blame(f) != BLAME_CLIENT || is_steady(failure_reason(f))))
		write_retest(passed, out);
	if (!is_recent || (is_over && is_steady(failure_reason(f)) && item->is_local))
		return textbuf_char(out, '\n');
	explain(r, f, item->is_local, out);
	/* One failure must not make the problems of another path's backend fail --check. */
	if (item->is_local && f->backend[0] &&
		(r->d->check ? item->row.is_fault : failure_blame(f) != BLAME_CLIENT))
		depends_on(r->d, f->backend);
}

/* Reports the host's failures that are, or are not, the client's fault. No fault is left out. */
static void judge_failures(struct report *r, bool by_clients)
{
	unsigned n = 0;

	for (const struct failure_item *i = r->items; i < r->items + r->n_items; i++) {
		const struct failure *f = &i->row.failure;

		if (f->host[0] && diagnose_covers(r->d, f) &&
			(failure_blame(f) == BLAME_CLIENT) == by_clients &&
			(i->row.is_fault || n++ < HOST_FAILURES_SHOWN))
			judge_failure(r, i);
	}
	if (n > HOST_FAILURES_SHOWN)
		textbuf_fmt(r->cmd->out, "%u more kinds of failure: see `show failures %s`\n",
			n - HOST_FAILURES_SHOWN, r->d->normal);
}

/* A TCP listener is diagnosed by its own name. Elsewhere such a failure may concern any host that the
 * listener can serve. */
static void judge_hostless(struct report *r, bool by_clients)
{
	unsigned n = 0;

	for (const struct failure_item *i = r->items; i < r->items + r->n_items; i++) {
		const struct failure *f = &i->row.failure;
		bool is_meant = strcasecmp(f->listener, r->d->sent) == 0;
		struct textbuf *out;

		if (f->host[0] || i->row.recent == 0 ||
			(failure_blame(f) == BLAME_CLIENT) != by_clients ||
			(!is_meant && json_object_get(r->d->unrelated, f->listener)) ||
			(!is_meant && f->backend[0] &&
				!json_object_get(r->d->subjects, f->backend)) ||
			n++ >= (is_meant ? HOST_FAILURES_SHOWN : OTHER_FAILURES_SHOWN))
			continue;
		out = remark(r->d);
		textbuf_fmt(out, "listener %s%s: ", f->listener, is_meant ? "" : ", host unknown");
		failure_item_summary(i, out);
		explain(r, f, false, out);
	}
	if (n > OTHER_FAILURES_SHOWN)
		textbuf_str(r->cmd->out, "`show failures` lists all failures without a host\n");
}

void diagnose_failures(struct command *cmd, struct diagnosis *d)
{
	struct report r = {.cmd = cmd, .d = d};
	char address[ADDR_TEXT_MAX];
	const char *name, *why;

	r.items = failures_list(d->failures, d->normal, true, &r.n_items);
	for (size_t i = 0; i < r.n_items; i++)
		r.items[i].row.is_fault |= is_confirmed(&r, &r.items[i]);
	if (!d->check)
		diagnose_write_exchanges(cmd, d);
	for (unsigned i = 0; i < d->n_trials; i++)
		write_trial(cmd, d, &d->trials[i]);
	for (unsigned i = 0; i < d->n_tests; i++) {
		textbuf_fmt(cmd->out,
			"tried server %s directly: ", addr_format(&d->tests[i].server, address));
		probe_record_describe(detection_first(d->tests[i].detection), cmd->out);
		textbuf_char(cmd->out, '\n');
	}
	judge_failures(&r, false);
	diagnose_followups(cmd, d);
	for (unsigned i = 0; i < d->n_trials; i++)
		judge_trial(&r, &d->trials[i]);
	for (unsigned i = 0; i < d->n_tests; i++)
		judge_server(&r, i);
	if (!d->check)
		diagnose_exchanges(cmd, d);
	judge_hostless(&r, false);
	judge_failures(&r, true);
	judge_hostless(&r, true);
	for (size_t i = 0; (name = failures_missing(d->failures, i, &why)); i++)
		textbuf_fmt(remark(d), "the failures of %s are unknown: it %s\n", name, why);
	free(r.items);
}
