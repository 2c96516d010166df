/* Checks the certificate that each host gets. The check selects it from the published set as a handshake does, and
 * judges its names and dates. A fault in the scheduler of orders therefore cannot hide a bad certificate.
 *
 * Visiting thousands of hosts every second would delay heartbeats. A survey visits them after a change, and each
 * report only applies the current time to its results. */
#include "control/monitoring/problem_sources/sources.h"

#include "config/advice/advice.h"
#include "config/schema/certificates.h"
#include "control/backends/servers/servers.h"
#include "control/monitoring/member_reports/format.h"
#include "control/security/acme/problems.h"
#include "control/security/certs/certificates.h"
#include "hostmatch/hostmatch.h"
#include "log/log.h"
#include "runtime/forwarding/table.h"
#include "runtime/route.h"

#include <stdio.h>
#include <stdlib.h>

PROBLEM_KIND(certificate, PROBLEM_WARNING,
	"A [served certificate](monitoring.md#certificate-alerts) is overdue for "
	"renewal, not valid, or missing. Critical shortly before expiry, and a notice during a "
	"first order.",
	"Renew it.", .joint = " ");
/* A notice, because a CDN in front of the node may accept any certificate. */
PROBLEM_KIND(certificate_mismatch, PROBLEM_NOTICE,
	"No certificate covers a host, or its stored one expires soon, and this node orders none "
	"for it.",
	"Add a certificate, unless a CDN accepts the default one.");

enum {
	CRITICAL_MAX_S = 9 * 24 * 3600, /* a long-lived certificate gets a warning first too */
	GRACE_MAX_S = 3600,
	ORDER_GAP_MS = 5000, /* before an order starts, and until its result is served */
	UNCOVERED_MAX = 10,  /* hosts of one listener that get their own problem */
};

struct hosts {
	const char *first;
	size_t n;
};

struct survey {
	const struct subsystems *deps;
	bool lacks_shared_keys;

	/* The results are objects, with the problems' subjects as keys. */
	json_t *served, *unused;   /* [listener, host, kind], which select the certificate */
	json_t *missing;	   /* [text, name of the order] */
	json_t *lost, *mismatches; /* text */
	json_t *hosts; /* an object with the routed names that get a served certificate as keys */

	size_t index;
	const struct config_listener *listener;
	const struct certs *certs;
	bool takes_all; /* a route takes every name */
	size_t n_uncovered;
	struct hosts more_uncovered, mismatched;
};

/* --- the survey --- */

static json_t *add_object(json_t *to, const char *key)
{
	if (!json_object_get(to, key))
		json_object_set_new_nocheck(to, key, json_object());
	return json_object_get(to, key);
}

static void add_selection(const struct survey *c, json_t *to, const char *subject, const char *host,
	enum cert_kind kind)
{
	if (!json_object_get(to, subject))
		json_object_set_new_nocheck(
			to, subject, json_pack("[isi]", (int)c->index, host, (int)kind));
}

static void add_missing(struct survey *c, const char *subject, const char *order, const char *text)
{
	if (!json_object_get(c->missing, subject))
		json_object_set_new_nocheck(c->missing, subject, json_pack("[ss?]", text, order));
}

/* Returns the certificate that a host gets, or NULL if that lacks the host's name. */
static const struct cert *covering(const struct certs *certs, const char *host, enum cert_kind kind)
{
	const struct cert *cert = certs_for(certs, span_str(host), kind);

	/* The index is faster than a search through many names, but omits unused certificates. */
	if (cert && cert->n_names > 16 && certs_cover(certs, span_str(host)))
		return cert;
	return cert && cert_covers(cert, host) ? cert : NULL;
}

enum coverage { UNCOVERED, TEMPORARY, COVERED };

static enum coverage check_name(struct survey *c, const char *name)
{
	enum coverage result = UNCOVERED;

	for (enum cert_kind kind = 0; kind < CERT_KINDS; kind++) {
		const struct cert *cert = covering(c->certs, name, kind);

		if (cert && cert->origin != CERT_PLACEHOLDER) {
			add_selection(c, c->served, cert->path, name, kind);
			if (c->takes_all || route_names_host(c->listener, span_str(name)))
				json_object_set_new(
					add_object(c->hosts, cert->path), name, json_true());
			result = COVERED;
		} else if (cert && result != COVERED) {
			result = TEMPORARY;
		}
	}
	return result;
}

/* Returns whether a file covered this uncovered host when the configuration was loaded. */
static bool check_lost(struct survey *c, const char *name)
{
	for (enum cert_kind kind = 0; kind < CERT_KINDS; kind++) {
		const struct cert *cert = covering(c->listener->tls->certs, name, kind);

		if (!cert)
			continue;
		if (!json_object_get(c->lost, cert->path))
			json_object_set_new_nocheck(c->lost, cert->path,
				json_sprintf(
					"no longer covers %s, so clients refuse the connection: "
					"renew it with that name, or reload to accept the change",
					name));
		return true;
	}
	return false;
}

static void check_unused(void *arg, const struct cert *cert)
{
	struct survey *c = arg;

	for (size_t i = 0; i < cert->n_names && !json_object_get(c->served, cert->path); i++)
		for (enum cert_kind kind = 0; kind < CERT_KINDS; kind++)
			if (certs_for(c->certs, span_str(cert->names[i]), kind) == cert)
				return add_selection(
					c, c->unused, cert->names[i], cert->names[i], kind);
}

static void count_host(struct hosts *h, const char *name)
{
	if (h->n++ == 0)
		h->first = name;
}

static void check_host(struct survey *c, const char *name, bool orders)
{
	if (check_name(c, name) != UNCOVERED || check_lost(c, name) ||
		!config_lacks_certificate(c->certs, name) || json_object_get(c->missing, name))
		return;
	if (!orders || config_acme_why_not(&c->deps->process->config->acme, name) ||
		config_has_own_certificate(c->listener->tls, name))
		count_host(&c->mismatched, name);
	else if (c->n_uncovered++ >= UNCOVERED_MAX)
		count_host(&c->more_uncovered, name);
	else
		add_missing(c, name, name,
			"has no certificate on this node, so clients refuse the connection: see "
			"`show certs` and the log");
}

static void check_order(struct survey *c, struct config_cert_names order)
{
	struct hosts missing = {0};

	for (size_t i = 0; i < order.n; i++)
		if (check_name(c, order.names[i]) != COVERED)
			count_host(&missing, order.names[i]);
	if (missing.n > 0)
		add_missing(c, missing.first, order.names[0],
			missing.n > 1
				? "has a temporary certificate, like other names of its list, "
				  "and clients reject it: see `show certs`"
				: "has a temporary certificate, and clients reject it: see "
				  "`show certs`");
}

/* Returns whether a route also takes hosts that it does not spell out. */
static bool check_routes(struct survey *c)
{
	const struct config_listener *l = c->listener;
	bool takes_others = false;

	for (size_t i = 0; i < l->n_routes; i++) {
		const struct config_route *r = &l->routes[i];
		enum config_acme_mode mode =
			r->acme.mode != ACME_UNSET ? r->acme.mode : l->tls->acme.mode;

		if (config_route_lacks_container(r))
			continue;
		c->takes_all |= r->n_names == 0 && !config_route_refuses(r);
		for (size_t k = 0; k < r->n_names; k++) {
			takes_others |= r->names[k][0] == '*';
			check_host(c, r->names[k], certs_use_acme(c->certs) && mode == ACME_HOSTS);
		}
	}
	return takes_others || c->takes_all;
}

static bool has_balancer(const struct forwarding *f)
{
	for (const struct forwarding_front *front = f->fronts; front; front = front->next)
		for (size_t i = 0; i < front->n_pools; i++)
			for (size_t k = 0; k < front->pools[i].n; k++)
				if (front->pools[i].servers[k].listener->node->is_self)
					return true;
	return false;
}

/* Like check_routes(), for the hosts of other members. Their announcements do not say whether a host should have a
 * certificate. If the nodes share their certificates, the host's own node reports a missing one. */
static bool check_forwarded(struct survey *c)
{
	const struct snapshot *v = servers_snapshot(c->deps->servers);
	const struct forwarding_overlay *o =
		forwarding_overlay(v, c->deps->process->generation->listener_slots[c->index]);
	bool takes_others = false, is_balanced = o && has_balancer(forwarding_of(v));

	for (size_t i = 0; o && i < o->n_foreign; i++) {
		const char *name = o->foreign[i];
		struct span host = span_str(name + (name[0] == '*'));

		takes_others |= name[0] == '*';
		/* A balancer sends the client to a node that has the certificate. */
		if (is_balanced || hostmatch_find(o->is_down, host) == 1 ||
			route_names_host(c->listener, host))
			check_name(c, name);
		else
			check_host(c, name,
				c->lacks_shared_keys && c->listener->tls->acme.mode == ACME_HOSTS);
	}
	return takes_others;
}

static void add_groups(struct survey *c)
{
	if (c->more_uncovered.n > 0) {
		char subject[128], text[PROBLEM_TEXT_SIZE];

		snprintf(subject, sizeof(subject), "listener %s", c->listener->name);
		snprintf(text, sizeof(text),
			"has no certificate for further hosts, such as %s: see the log",
			c->more_uncovered.first);
		add_missing(c, subject, NULL, text);
	}
	if (c->mismatched.n > 0)
		json_object_set_new_nocheck(c->mismatches, c->mismatched.first,
			json_sprintf("listener %s has no certificate for this host%s: add one, "
				     "unless a CDN "
				     "accepts the default certificate",
				c->listener->name,
				c->mismatched.n > 1 ? ", and perhaps for others" : ""));
}

static void check_listener(struct survey *c, size_t index)
{
	const struct acme *acme = c->deps->acme;
	bool takes_others;

	c->index = index;
	c->listener = &c->deps->process->config->listeners[index];
	c->certs = certificates_of(c->deps->certificates, index);
	if (!c->certs)
		return;
	c->takes_all = c->listener->default_backend >= 0;
	c->n_uncovered = c->more_uncovered.n = c->mismatched.n = 0;
	for (size_t i = 0; i < acme_count(acme); i++)
		if (acme_is_for_listener(acme, i, index))
			check_order(c, acme_names(acme, i));
	takes_others = check_routes(c);
	takes_others |= check_forwarded(c);
	for (size_t i = 0; takes_others && i < certs_count(c->certs); i++) {
		const struct cert *cert = certs_at(c->certs, i);

		for (size_t k = 0; k < cert->n_names; k++)
			check_name(c, cert->names[k]);
	}
	if (takes_others)
		acme_each_unused(acme, check_unused, c);
	add_groups(c);
}

/* Returns the results of the survey, and repeats it first if its inputs have changed. */
static json_t *current_survey(const struct subsystems *deps)
{
	const struct snapshot *v = servers_snapshot(deps->servers);
	const struct forwarding *f = forwarding_of(v);
	struct survey c = {.deps = deps, .lacks_shared_keys = acme_lacks_shared_keys(deps->acme)};
	json_t *results = certificates_survey(deps->certificates);
	json_auto_t *inputs = json_pack(
		"[Ib]", (json_int_t)(f && f->has_peers ? v->number : 0), c.lacks_shared_keys);

	if (json_equal(inputs, json_object_get(results, "inputs")))
		return results;
	json_object_clear(results);
	json_object_set(results, "inputs", inputs);
	c.hosts = add_object(results, "hosts");
	c.served = add_object(results, "served");
	c.unused = add_object(results, "unused");
	c.missing = add_object(results, "missing");
	c.lost = add_object(results, "lost");
	c.mismatches = add_object(results, "mismatches");
	for (size_t i = 0; i < deps->process->config->n_listeners; i++)
		check_listener(&c, i);
	return results;
}

/* --- the report --- */

struct report {
	const struct subsystems *deps;
	struct problems *list;
	int64_t now;
	json_t *seen;	     /* the paths of the reported certificates */
	const json_t *hosts; /* of the survey */
	json_t *faults;	     /* collects the entries for the other members, in place of `list` */
};

static bool is_new(struct report *r, const char *path)
{
	if (json_object_get(r->seen, path))
		return false;
	json_object_set_new_nocheck(r->seen, path, json_true());
	return true;
}

/* Returns a problem whose alert is repeated daily. `order` is the subject of the "renewal_failing" alert that
 * would be about the same fault, or NULL. */
static struct problem daily_problem(
	const struct report *r, enum problem_severity severity, const char *order)
{
	struct problem p = problem_certificate;

	p.severity = severity;
	p.alert = p.kind;
	p.affects = r->list && r->list->for_alerts ? order : NULL;
	return p;
}

/* Returns the certificate of add_selection() if it is not valid or expires soon, or else NULL. */
static const struct cert *overdue(const struct report *r, const json_t *selection)
{
	size_t listener = (size_t)json_integer_value(json_array_get(selection, 0));
	const struct cert *cert = certs_for(certificates_of(r->deps->certificates, listener),
		span_str(json_string_value(json_array_get(selection, 1))),
		(enum cert_kind)json_integer_value(json_array_get(selection, 2)));

	if (cert->not_before <= r->now &&
		cert->not_after - r->now >= (cert->not_after - cert->not_before) / 5)
		return NULL;
	return cert_trouble(cert, r->now) ? cert : NULL;
}

/* The hosts that have the same fault share an entry. `text` follows "its certificate", and ends at a colon. */
static void add_fault(
	struct report *r, enum problem_severity severity, const char *text, json_t *hosts)
{
	int n = (int)strcspn(text, ":");
	char key[PROBLEM_TEXT_SIZE];

	if (severity == PROBLEM_NOTICE || json_object_size(hosts) == 0)
		return;
	snprintf(key, sizeof(key), "%s %.*s", problem_severity_name(severity), n, text);
	if (!json_object_get(r->faults, key))
		json_object_set_new(r->faults, key,
			json_pack("{s:s#,s:b,s:{}}", "text", text, n, "critical",
				severity == PROBLEM_CRITICAL, "hosts"));
	json_object_update(json_object_get(json_object_get(r->faults, key), "hosts"), hosts);
}

static void report_served(struct report *r, const char *path, const json_t *selection)
{
	const struct cert *cert = overdue(r, selection);
	json_t *hosts = json_object_get(r->hosts, path);
	struct acme_source source = {0};
	struct textbuf names = {0};
	struct problem p;
	bool is_critical;
	int64_t left;

	if (!cert || !is_new(r, path))
		return;
	left = cert->not_after - r->now;
	is_critical = left <= (cert->not_after - cert->not_before) / 10 && left <= CRITICAL_MAX_S;
	if (cert->origin == CERT_ACME)
		source = acme_source_of(r->deps->acme, cert);
	/* The CA may ask for a late renewal, and the order takes time. That never delays the critical report. */
	if (cert->not_before <= r->now && !is_critical && r->now < source.renew_at + GRACE_MAX_S)
		return;
	p = daily_problem(r, is_critical ? PROBLEM_CRITICAL : PROBLEM_WARNING, source.name);
	if (r->faults)
		return add_fault(r, p.severity, cert_trouble(cert, r->now), hosts);
	for (void *it = json_object_iter(hosts); it; it = json_object_iter_next(hosts, it))
		textbuf_fmt(&names, "%s%s", names.len > 0 ? " " : "", json_object_iter_key(it));
	textbuf_char(&names, '\0');
	p.hosts = hosts && !names.failed ? names.buf : NULL;
	problems_add(r->list, &p, path, "%s", cert_trouble(cert, r->now));
	textbuf_release(&names);
}

/* Only a notice, because a host that was removed on purpose looks the same. */
static void report_unused(struct report *r, const char *host, const json_t *selection)
{
	const struct cert *cert = overdue(r, selection);

	if (cert && cert->not_before <= r->now)
		problems_add(r->list, &problem_certificate_mismatch, host,
			"its certificate expires soon, and is not renewed because no route names "
			"the host: add it to a route if it is still in use");
}

static void report_missing(struct report *r, const char *subject, const json_t *finding)
{
	bool is_fault =
		json_is_false(json_object_get(certificates_grace(r->deps->certificates), subject));
	struct problem p = daily_problem(r, is_fault ? PROBLEM_CRITICAL : PROBLEM_NOTICE,
		json_string_value(json_array_get(finding, 1)));

	if (r->faults) {
		json_auto_t *hosts = json_pack("{s:b}", subject, true);

		if (json_is_string(
			    json_array_get(finding, 1))) /* or else the subject is a listener */
			add_fault(r, p.severity,
				"has not been issued, so clients refuse the connection", hosts);
		return;
	}
	p.is_cause = true;
	problems_add(r->list, &p, subject, "%s", json_string_value(json_array_get(finding, 0)));
}

static void report_lost(struct report *r, const char *path, const json_t *text)
{
	struct problem p = daily_problem(r, PROBLEM_WARNING, NULL);

	if (is_new(r, path))
		problems_add(r->list, &p, path, "%s", json_string_value(text));
}

static void report_mismatch(struct report *r, const char *host, const json_t *text)
{
	problems_add(r->list, &problem_certificate_mismatch, host, "%s", json_string_value(text));
}

/* Reports the remaining flaws once, such as the expiry of a file that no host gets by its name. */
static void report_loaded(struct report *r, const struct cert *cert)
{
	const char *trouble = cert_trouble(cert, r->now);
	struct problem p = problem_certificate;

	if (cert->not_after < r->now)
		p.severity = PROBLEM_CRITICAL;
	p.no_alert = cert->origin != CERT_FILE;
	if (trouble && cert->origin != CERT_PLACEHOLDER && is_new(r, cert->path))
		problems_add(r->list, &p, cert->path, "%s", trouble);
}

static void report_each(struct report *r, json_t *results,
	void (*report)(struct report *r, const char *subject, const json_t *value))
{
	for (void *it = json_object_iter(results); it; it = json_object_iter_next(results, it))
		report(r, json_object_iter_key(it), json_object_iter_value(it));
}

void problems_of_certificates(const struct subsystems *deps, struct problems *list)
{
	const json_t *survey = current_survey(deps);
	struct report r = {deps, list, (int64_t)(log_wall_us() / 1000000), json_object(),
		json_object_get(survey, "hosts"), NULL};

	report_each(&r, json_object_get(survey, "missing"), report_missing);
	report_each(&r, json_object_get(survey, "served"), report_served);
	report_each(&r, json_object_get(survey, "lost"), report_lost);
	report_each(&r, json_object_get(survey, "mismatches"), report_mismatch);
	report_each(&r, json_object_get(survey, "unused"), report_unused);
	for (size_t i = 0; i < deps->process->config->n_listeners; i++) {
		const struct certs *certs = certificates_of(deps->certificates, i);

		for (size_t k = 0; certs && k < certs_count(certs); k++)
			report_loaded(&r, certs_at(certs, k));
	}
	json_decref(r.seen);
}

void problems_write_certificate_faults(const struct subsystems *deps, struct textbuf *out)
{
	const json_t *survey = current_survey(deps);
	json_auto_t *seen = json_object(), *faults = json_object();
	struct report r = {deps, NULL, (int64_t)(log_wall_us() / 1000000), seen,
		json_object_get(survey, "hosts"), faults};

	out->failed |= !faults;
	if (!faults)
		return;
	report_each(&r, json_object_get(survey, "missing"), report_missing);
	report_each(&r, json_object_get(survey, "served"), report_served);
	for (void *it = json_object_iter(faults); it; it = json_object_iter_next(faults, it))
		report_put(out, REPORT_FAULT, json_object_iter_key(it),
			json_incref(json_object_iter_value(it)));
}

/* --- grace periods of first orders --- */

/* Returns a period's next state, which is false once it has ended. It does not start again, or every retry would
 * end the fault. Orders wait for each other, so any order counts, and any success restarts the time limit. */
static json_t *next_period(json_t *period, bool is_busy, bool has_progressed)
{
	json_int_t now = (json_int_t)(log_wall_us() / 1000000), began = now;
	json_int_t now_ms = (json_int_t)(mono_now().us / 1000), busy_ms = now_ms;

	if (period && json_unpack(period, "[II]", &began, &busy_ms) != 0)
		return json_false();
	if (is_busy)
		busy_ms = now_ms;
	if (has_progressed)
		began = now;
	if (now_ms - busy_ms >= ORDER_GAP_MS || llabs(now - began) >= GRACE_MAX_S)
		return json_false();
	return json_pack("[II]", began, busy_ms);
}

void problems_time_certificates(struct subsystems *deps)
{
	json_t *missing = json_object_get(current_survey(deps), "missing");
	json_t *grace = certificates_grace(deps->certificates);
	json_auto_t *before = json_copy(grace);
	bool has_progressed = json_object_size(missing) < json_object_size(grace);
	bool is_busy = json_object_size(missing) > 0 && acme_is_busy(deps->acme);

	json_object_clear(grace);
	for (void *it = json_object_iter(missing); it; it = json_object_iter_next(missing, it)) {
		const char *subject = json_object_iter_key(it);

		json_object_set_new_nocheck(grace, subject,
			next_period(json_object_get(before, subject), is_busy, has_progressed));
	}
}
