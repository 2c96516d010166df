/* Turns the list of problems into conditions. Backends, servers, members and VIPs have alerts with
 * their own names and delays, and recover only on positive evidence. */
#include "config/discovered/discovery.h"
#include "control/backends/servers/restart.h"
#include "control/cluster/vip_remote.h"
#include "control/monitoring/alerts/internal.h"
#include "control/routing/member_servers/member_servers.h"

#include <limits.h>
#include <stdarg.h>
#include <stdio.h>

/* A subject identifies its alert on all nodes, so this is the same in every release. */
#define BEFORE_NODE " on "

enum {
	KIND_MAX = 100,	 /* faults of one kind that get their own alert */
	URGENT_MS = 5000 /* the delay for faults of the cluster, unless down_for is shorter */
};

static const char backend_down[] = "backend_down", server_down[] = "server_down",
		  vip_ownerless[] = "vip_ownerless";

__attribute__((format(printf, 3, 4))) static void conclude(
	struct finding *f, enum verdict verdict, const char *fmt, ...)
{
	va_list ap;

	f->verdict = verdict;
	va_start(ap, fmt);
	vsnprintf(f->text, sizeof(f->text), fmt, ap);
	va_end(ap);
}

static const char *this_node(const struct alerts *a)
{
	return a->deps.process->config->node;
}

static uint64_t urgent_ms(const struct alerts *a)
{
	return a->policy.down_for_ms < URGENT_MS ? a->policy.down_for_ms : URGENT_MS;
}

/* --- backends and servers --- */

static bool has_failed(const struct server *s)
{
	return s->admin == SERVER_READY && !s->leaving && !server_is_up(s);
}

/* After a start, a server counts as up until its first check. That is no recovery. */
static bool is_confirmed(const struct server *s)
{
	return !s->check || s->has_result;
}

static const char *cause_of(const struct server *s, char buf[CHECK_CAUSE_MAX])
{
	return s->last_check.status == CHECK_INI || check_statuses[s->last_check.status].ok
		       ? "marked down"
		       : check_cause(&s->last_check, buf);
}

/* Tests whether a server of this backend would be local at any address. */
static bool is_local_service(const struct alerts *a, struct backend *b)
{
	const struct server any = {.backend = b};

	return server_home(a->deps.process->config, &any) != NULL;
}

/* The alerts for a node's local servers have the subject "NAME on NODE", so that each node has its
 * own. Returns `subject` or `buf`. */
static const char *with_node(
	const struct alerts *a, const char *subject, char buf[NOTICE_SUBJECT_SIZE])
{
	size_t slash = strcspn(subject, "/");
	struct backend *b;

	snprintf(buf, NOTICE_SUBJECT_SIZE, "%.*s", (int)slash, subject);
	b = servers_find_backend(a->deps.servers, buf);
	/* A container in a crash loop keeps one subject, whether or not it is running. */
	if (b && !subject[slash] && backend_has_restart_wait(b) && is_local_service(a, b) &&
		snprintf(buf, NOTICE_SUBJECT_SIZE, "%s" BEFORE_NODE "%s", subject, this_node(a)) <
			NOTICE_SUBJECT_SIZE)
		return buf;
	for (size_t i = 0; b && i < b->n_servers; i++)
		if ((!subject[slash] || strcmp(b->servers[i]->name, subject + slash + 1) == 0) &&
			server_home(a->deps.process->config, b->servers[i]) &&
			snprintf(buf, NOTICE_SUBJECT_SIZE, "%s" BEFORE_NODE "%s", subject,
				this_node(a)) < NOTICE_SUBJECT_SIZE)
			return buf;
	return subject;
}

/* Undoes with_node(). Another node's subject stays as it is, and so names nothing here. */
static char *without_node(
	const struct alerts *a, const char *subject, char buf[NOTICE_SUBJECT_SIZE])
{
	const char *on = strstr(subject, BEFORE_NODE);
	bool is_own = on && strcmp(on + strlen(BEFORE_NODE), this_node(a)) == 0;

	snprintf(buf, NOTICE_SUBJECT_SIZE, "%.*s", is_own ? (int)(on - subject) : INT_MAX, subject);
	return buf;
}

static void assess_backend(struct alerts *a, const char *name, struct finding *f)
{
	char bare[NOTICE_SUBJECT_SIZE], cause[CHECK_CAUSE_MAX];
	const struct backend *b =
		servers_find_backend(a->deps.servers, without_node(a, name, bare));
	const struct server *failed = NULL;
	size_t n_up = 0;

	if (!b || b->conf->elsewhere || config_backend_is_only_awaited(b->conf))
		return;
	for (size_t i = 0; i < b->n_servers; i++) {
		n_up += server_is_usable(b->servers[i]) && is_confirmed(b->servers[i]);
		if (!failed && has_failed(b->servers[i]))
			failed = b->servers[i];
	}
	f->severity = ALERT_CRITICAL;
	/* Waiting requests cause no 5xx, so the short outages of a crash loop add up instead. */
	if (backend_unready_us(b, mono_now()) / 1000 >= f->delay_ms &&
		b->restart.state != RESTART_NONE)
		f->delay_ms = 0;
	if (b->down_since.us == 0 && b->restart.state == RESTART_NONE)
		conclude(f, n_up > 0 ? VERDICT_GOOD : VERDICT_UNKNOWN,
			"backend %s is up again: %zu of %zu servers up", name, n_up, b->n_servers);
	else if (failed)
		conclude(f, VERDICT_BAD, "backend %s is down: 0 of %zu servers up (%s: %s)", name,
			b->n_servers, failed->name, cause_of(failed, cause));
	else
		conclude(f, VERDICT_BAD, "backend %s is down: no server is ready", name);
}

/* While the whole backend is down, its own alert covers the servers. */
static void assess_server(struct alerts *a, const char *subject, struct finding *f)
{
	size_t slash = strcspn(subject, "/");
	char name[NOTICE_SUBJECT_SIZE], cause[CHECK_CAUSE_MAX];
	const struct backend *b;

	without_node(a, subject, name)[slash] = '\0';
	b = subject[slash] ? servers_find_backend(a->deps.servers, name) : NULL;
	/* Servers that come from one host name share a name. */
	for (size_t i = 0; b && i < b->n_servers && f->verdict != VERDICT_BAD; i++) {
		const struct server *s = b->servers[i];

		if (strcmp(s->name, name + slash + 1) != 0)
			continue;
		if (s->admin != SERVER_READY)
			conclude(f, VERDICT_GOOD, "server %s was taken out of service", subject);
		else if (!has_failed(s))
			conclude(f, is_confirmed(s) ? VERDICT_GOOD : VERDICT_UNKNOWN,
				"server %s is up again", subject);
		else
			conclude(f, b->down_since.us ? VERDICT_UNKNOWN : VERDICT_BAD,
				"server %s is down: %s", subject, cause_of(s, cause));
	}
}

static void summarize(struct alerts *a, const char *kind, size_t n, const char *what)
{
	char text[NOTICE_TEXT_SIZE];

	if (n > KIND_MAX) {
		snprintf(text, sizeof(text), "%zu %s; only %d get their own alert", n, what,
			KIND_MAX);
		alerts_raise(a, "many_faults", kind, ALERT_CRITICAL, text);
	} else {
		snprintf(text, sizeof(text), "at most %d %s", KIND_MAX, what);
		alerts_clear(a, "many_faults", kind, text);
	}
}

/* --- members --- */

static void assess_member(struct alerts *a, const char *name, struct finding *f)
{
	const struct cluster_member *m = cluster_find_name(a->deps.cluster, name);

	if (!m && !member_servers_find_unheard(a->deps.member_servers, name))
		return;
	if (!m || m->state == CLUSTER_DEAD) {
		f->delay_ms = urgent_ms(a);
		conclude(f, VERDICT_BAD, "member %s is lost: %s gets no heartbeat from it", name,
			this_node(a));
	} else if (m->state == CLUSTER_LEFT) {
		f->severity = ALERT_INFO;
		conclude(f, VERDICT_BAD, "member %s was stopped and has not returned", name);
	} else {
		conclude(f, VERDICT_GOOD, "member %s is back", name);
	}
}

/* --- VIPs --- */

static void assess_vip(struct alerts *a, const char *address, struct finding *f)
{
	struct vip_remote vips[VIP_REMOTE_MAX];
	size_t n = vip_remote_list(a->deps.cluster, vips);

	f->severity = ALERT_CRITICAL;
	f->delay_ms = urgent_ms(a);
	for (size_t i = 0; i < n; i++) {
		if (strcmp(vips[i].text, address) != 0)
			continue;
		if (vips[i].owner)
			conclude(f, VERDICT_GOOD, "VIP %s has an owner again: %s", address,
				vips[i].status.owner);
		else
			conclude(f, VERDICT_BAD, "VIP %s has no owner, as seen from %s", address,
				this_node(a));
	}
}

static void scan_vip_owners(struct alerts *a)
{
	struct vip_remote vips[VIP_REMOTE_MAX];
	size_t n = vip_remote_list(a->deps.cluster, vips);

	for (size_t i = 0; i < n; i++) {
		const struct cluster_member *owner =
			vips[i].owner ? cluster_find(a->deps.cluster, vips[i].owner) : NULL;

		if (owner && !vips[i].status.contested && alerts_may_act(a))
			conditions_vip_owner(a, vips[i].text, owner->name);
	}
}

/* --- the list of problems --- */

static const struct source {
	const char *kind; /* problem.alert of the problems that start the condition */
	void (*assess)(struct alerts *a, const char *subject, struct finding *f);
} sources[] = {
	{backend_down, assess_backend},
	{server_down, assess_server},
	{ALERTS_MEMBER_LOST, assess_member},
	{vip_ownerless, assess_vip},
	/* This one comes from alerts_raise(). */
	{ALERTS_RENEWAL_FAILING, NULL},
};
enum { SOURCES = sizeof(sources) / sizeof(sources[0]) };

struct scan {
	struct alerts *alerts;
	size_t n[SOURCES], n_others;
	/* By severity, so that warnings hide no critical one. */
	size_t n_certificates[PROBLEM_NOTICE];
};

/* Certificates tend to fail together. They have their own limit, to leave room for other problems. */
static void on_certificate(struct scan *scan, const struct problem *p, const char *text)
{
	if (p->severity == PROBLEM_NOTICE || conditions_join_renewal(scan->alerts, p) ||
		++scan->n_certificates[p->severity] > KIND_MAX)
		conditions_hold(scan->alerts, p);
	else
		conditions_list(scan->alerts, p, text);
}

static void on_problem(void *arg, const struct problem *p, const char *text)
{
	struct scan *scan = arg;
	struct problem listed = *p;
	char subject[NOTICE_SUBJECT_SIZE];

	if (p->no_alert)
		return;
	if (text_eq(p->alert, ALERTS_CERTIFICATE))
		return on_certificate(scan, p, text);
	for (size_t i = 0; p->alert && i < SOURCES; i++) {
		if (strcmp(p->alert, sources[i].kind) != 0)
			continue;
		if (++scan->n[i] <= KIND_MAX)
			conditions_watch(scan->alerts, sources[i].kind,
				sources[i].kind == backend_down || sources[i].kind == server_down
					? with_node(scan->alerts, p->subject, subject)
					: p->subject);
		return;
	}
	if (p->severity == PROBLEM_NOTICE || ++scan->n_others > KIND_MAX)
		return;
	if (text_starts(p->kind, "server_"))
		listed.subject = with_node(scan->alerts, p->subject, subject);
	conditions_list(scan->alerts, &listed, text);
}

void detect_scan(struct alerts *a)
{
	struct scan scan = {.alerts = a};

	conditions_unlist_all(a);
	problems_each(a->deps.problems,
		&(struct problems){.visit = on_problem, .arg = &scan, .for_alerts = true});
	summarize(a, backend_down, scan.n[0], "backends are down");
	summarize(a, server_down, scan.n[1], "servers are down");
	summarize(a, "problems", scan.n_others, "other problems exist");
	summarize(a, ALERTS_CERTIFICATE, scan.n_certificates[PROBLEM_CRITICAL],
		"certificates are critical");
	scan_vip_owners(a);
}

bool detect_assess(struct alerts *a, const char *kind, const char *subject, struct finding *ret)
{
	for (size_t i = 0; i < SOURCES; i++) {
		if (strcmp(kind, sources[i].kind) != 0 || !sources[i].assess)
			continue;
		*ret = (struct finding){
			.severity = ALERT_WARNING, .delay_ms = a->policy.down_for_ms};
		sources[i].assess(a, subject, ret);
		return true;
	}
	return false;
}
