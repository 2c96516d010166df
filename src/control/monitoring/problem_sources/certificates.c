/* Checks the certificate that each host gets. The check selects it from the published set as a handshake does, and
 * judges its names and dates. A fault in the scheduler of orders therefore cannot hide a bad certificate. */
#include "control/monitoring/problem_sources/sources.h"

#include "config/advice.h"
#include "config/schema/certificates.h"
#include "control/backends/servers/servers.h"
#include "control/security/acme/problems.h"
#include "control/security/certs/certificates.h"
#include "hostmatch/hostmatch.h"
#include "log/log.h"
#include "runtime/forwarding/table.h"
#include "runtime/route.h"

#include <stdio.h>
#include <stdlib.h>

PROBLEM_KIND(certificate, PROBLEM_WARNING,
	"A [served certificate](reference/monitoring.md#certificate-alerts) is overdue for "
	"renewal, "
	"not valid, or missing. Critical shortly before expiry, and a notice during an order.",
	"Renew it.", .joint = " ");
/* A notice, because a CDN in front of the node may accept any certificate. */
PROBLEM_KIND(certificate_mismatch, PROBLEM_NOTICE,
	"No certificate covers a host, and the configuration orders none for it.",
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

struct check {
	const struct subsystems *deps;
	int64_t now;
	struct problems *list; /* NULL: the pass only updates the grace periods */
	json_t *next_grace;    /* the result of such a pass */
	bool is_busy;
	json_t *seen; /* the reported subjects */

	const struct config_listener *listener;
	const struct certs *certs;
	size_t n_uncovered;
	struct hosts more_uncovered, mismatched;
};

/* --- reporting --- */

static bool is_new(struct check *c, const char *subject)
{
	if (json_object_get(c->seen, subject))
		return false;
	json_object_set_new_nocheck(c->seen, subject, json_true());
	return true;
}

/* Returns whether an order may still fix the finding. Any order counts, because orders wait for each other. A
 * period that has ended does not start again, or every retry would end the fault. */
static bool is_in_grace(struct check *c, const char *subject)
{
	json_t *period = json_object_get(certificates_grace(c->deps->certificates), subject);
	json_int_t now_ms = (json_int_t)(mono_now().us / 1000), began = c->now, busy_ms = now_ms;
	bool goes_on = !period || json_unpack(period, "[II]", &began, &busy_ms) == 0;

	if (!c->next_grace)
		return goes_on;
	if (c->is_busy)
		busy_ms = now_ms;
	goes_on &= now_ms - busy_ms < ORDER_GAP_MS && llabs(c->now - began) < GRACE_MAX_S;
	json_object_set_new_nocheck(
		c->next_grace, subject, goes_on ? json_pack("[II]", began, busy_ms) : json_false());
	return goes_on;
}

/* Returns a problem whose alert is repeated daily. `order` is the subject of the "renewal_failing" alert that
 * would be about the same fault, or NULL. */
static struct problem daily_problem(const struct check *c, bool is_critical, const char *order)
{
	struct problem p = problem_certificate;

	p.severity = is_critical ? PROBLEM_CRITICAL : PROBLEM_WARNING;
	p.alert = p.kind;
	p.affects = c->list && c->list->for_alerts ? order : NULL;
	return p;
}

static void report_missing(
	struct check *c, const char *subject, const char *order, const char *text)
{
	struct problem p = daily_problem(c, true, order);

	if (!is_new(c, subject))
		return;
	p.is_cause = true;
	if (is_in_grace(c, subject))
		p.severity = PROBLEM_NOTICE;
	if (c->list)
		problems_add(c->list, &p, subject, "%s", text);
}

/* --- dates --- */

static void check_served(struct check *c, const struct cert *cert)
{
	int64_t left = cert->not_after - c->now, life = cert->not_after - cert->not_before;
	bool is_critical = left <= life / 10 && left <= CRITICAL_MAX_S;
	bool is_valid = cert->not_before <= c->now && left >= 0;
	struct acme_source source = {0};
	const char *trouble;
	struct problem p;

	if (cert->origin == CERT_PLACEHOLDER || (is_valid && left >= life / 5))
		return;
	trouble = cert_trouble(cert, c->now);
	if (!trouble || !is_new(c, cert->path))
		return;
	if (cert->origin == CERT_ACME)
		source = acme_source_of(c->deps->acme, cert);
	/* The CA may ask for a late renewal. That never delays the critical report. */
	if (is_valid && !is_critical && c->now < source.renew_at)
		return;
	p = daily_problem(c, is_critical, source.name);
	p.is_cause = !is_valid;
	if (cert->origin == CERT_ACME && is_in_grace(c, cert->path))
		p.severity = PROBLEM_NOTICE;
	if (c->list)
		problems_add(c->list, &p, cert->path, "%s", trouble);
}

/* Reports the remaining flaws once, such as the expiry of a file that no host gets by its name. */
static void check_loaded(struct check *c, const struct cert *cert)
{
	const char *trouble = cert_trouble(cert, c->now);
	struct problem p = problem_certificate;

	if (cert->not_after < c->now)
		p.severity = PROBLEM_CRITICAL;
	p.no_alert = cert->origin != CERT_FILE;
	if (trouble && cert->origin != CERT_PLACEHOLDER && is_new(c, cert->path))
		problems_add(c->list, &p, cert->path, "%s", trouble);
}

/* --- hosts --- */

enum coverage { UNCOVERED, TEMPORARY, COVERED };

static enum coverage check_name(struct check *c, const char *name)
{
	enum coverage result = UNCOVERED;

	for (enum cert_kind kind = 0; kind < CERT_KINDS; kind++) {
		const struct cert *cert = certs_for(c->certs, span_str(name), kind);

		/* The index is faster than a search through many names, but omits unused certificates. */
		if (!cert || !((cert->n_names > 16 && certs_cover(c->certs, span_str(name))) ||
				     cert_covers(cert, name)))
			continue;
		check_served(c, cert);
		if (result != COVERED)
			result = cert->origin == CERT_PLACEHOLDER ? TEMPORARY : COVERED;
	}
	return result;
}

static void count_host(struct hosts *h, const char *name)
{
	if (h->n++ == 0)
		h->first = name;
}

static void check_host(struct check *c, const char *name, bool orders)
{
	if (check_name(c, name) != UNCOVERED || !config_lacks_certificate(c->certs, name) ||
		json_object_get(c->seen, name))
		return;
	if (!orders || config_acme_why_not(&c->deps->process->config->acme, name) ||
		config_has_own_certificate(c->listener->tls, name))
		count_host(&c->mismatched, name);
	else if (c->n_uncovered++ >= UNCOVERED_MAX)
		count_host(&c->more_uncovered, name);
	else
		report_missing(c, name, name,
			"has no certificate on this node, so clients refuse the connection: see "
			"`show certs` and the log");
}

static void check_order(struct check *c, struct config_cert_names order)
{
	struct hosts missing = {0};

	for (size_t i = 0; i < order.n; i++)
		if (check_name(c, order.names[i]) != COVERED)
			count_host(&missing, order.names[i]);
	if (missing.n > 0)
		report_missing(c, missing.first, order.names[0],
			missing.n > 1
				? "has a temporary certificate, like other names of its list, "
				  "and clients reject it: see `show certs`"
				: "has a temporary certificate, and clients reject it: see "
				  "`show certs`");
}

/* Returns whether a route also takes hosts that it does not spell out. */
static bool check_routes(struct check *c)
{
	const struct config_listener *l = c->listener;
	bool takes_others = l->default_backend >= 0;

	for (size_t i = 0; i < l->n_routes; i++) {
		const struct config_route *r = &l->routes[i];
		enum config_acme_mode mode =
			r->acme.mode != ACME_UNSET ? r->acme.mode : l->tls->acme.mode;

		if (r->is_away)
			continue;
		takes_others |= r->n_names == 0 && !config_route_refuses(r);
		for (size_t k = 0; k < r->n_names; k++) {
			takes_others |= r->names[k][0] == '*';
			check_host(c, r->names[k], certs_use_acme(c->certs) && mode == ACME_HOSTS);
		}
	}
	return takes_others;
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

/* Like check_routes(), for the hosts of other members. */
static bool check_forwarded(struct check *c, size_t index)
{
	const struct snapshot *v = servers_snapshot(c->deps->servers);
	const struct forwarding_overlay *o =
		forwarding_overlay(v, c->deps->process->generation->listener_slots[index]);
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
			check_host(c, name, c->listener->tls->acme.mode == ACME_HOSTS);
	}
	return takes_others;
}

static void report_groups(struct check *c)
{
	if (c->more_uncovered.n > 0) {
		char subject[128], text[PROBLEM_TEXT_SIZE];

		snprintf(subject, sizeof(subject), "listener %s", c->listener->name);
		snprintf(text, sizeof(text),
			"has no certificate for further hosts, such as %s: see the log",
			c->more_uncovered.first);
		report_missing(c, subject, NULL, text);
	}
	if (c->list && c->mismatched.n > 0)
		problems_add(c->list, &problem_certificate_mismatch, c->mismatched.first,
			"listener %s has no certificate for this host%s: add one, unless a CDN "
			"accepts the default certificate",
			c->listener->name, c->mismatched.n > 1 ? ", and perhaps for others" : "");
}

static void check_listener(struct check *c, size_t index)
{
	const struct acme *acme = c->deps->acme;
	bool takes_others;

	c->listener = &c->deps->process->config->listeners[index];
	c->certs = certificates_of(c->deps->certificates, index);
	if (!c->certs || (!c->list && !certs_use_acme(c->certs)))
		return;
	c->n_uncovered = c->more_uncovered.n = c->mismatched.n = 0;
	for (size_t i = 0; i < acme_count(acme); i++)
		if (acme_is_for_listener(acme, i, index))
			check_order(c, acme_names(acme, i));
	takes_others = check_routes(c);
	takes_others |= check_forwarded(c, index);
	for (size_t i = 0; takes_others && i < certs_count(c->certs); i++) {
		const struct cert *cert = certs_at(c->certs, i);

		for (size_t k = 0; k < cert->n_names; k++)
			check_name(c, cert->names[k]);
	}
	report_groups(c);
}

static void run(struct check *c)
{
	size_t n = c->deps->process->config->n_listeners;

	c->now = (int64_t)(log_wall_us() / 1000000);
	c->seen = json_object();
	for (size_t i = 0; i < n; i++)
		check_listener(c, i);
	for (size_t i = 0; c->list && i < n; i++) {
		const struct certs *certs = certificates_of(c->deps->certificates, i);

		for (size_t k = 0; certs && k < certs_count(certs); k++)
			check_loaded(c, certs_at(certs, k));
	}
	json_decref(c->seen);
}

void problems_of_certificates(const struct subsystems *deps, struct problems *list)
{
	struct check c = {.deps = deps, .list = list};

	run(&c);
}

void problems_time_certificates(struct subsystems *deps)
{
	struct check c = {
		.deps = deps, .next_grace = json_object(), .is_busy = acme_is_busy(deps->acme)};

	if (!c.next_grace)
		return;
	run(&c);
	certificates_set_grace(deps->certificates, c.next_grace);
}
