#include "control/backends/dns/resolver_internal.h"

#include "base/search.h"
#include "control/backends/dns/lookup.h"
#include "control/core/process.h"
#include "control/core/timer.h"
#include "log/log.h"

#include <event2/event.h>
#include <stdlib.h>
#include <string.h>

enum {
	RUNNING_MAX = 32,
	RETRY_STEP_MS = 1000,
	RETRY_MAX_MS = 5000,
	HURRY_MS = 200,
	CONTAINER_TTL_MS = 2000, /* Docker's own TTL is 10 minutes */
	NEGATIVES_TO_DROP = 3,	 /* a nameserver that is restarting may briefly deny a name */
	LAN_NAME_GRACE_MS = 30000,
	CONTAINER_FAST_RETRIES = 30,
	PREFETCH_VALID_MS = 2 * DNS_WAIT_MS,
	COMBINE_US = 10000,
	PAUSE_US_PER_NAME = 100, /* between two tasks that visit every name */
};

const double dns_time_bounds[DNS_TIME_BOUNDS] = {0.001, 0.005, 0.01, 0.05, 0.1, 0.5, 1, 5};

static const char no_result[] = "no DNS response yet";

/* --- the table --- */

/* Returns the entry or NULL, and its position or the insertion point. */
static struct dns_entry *search(const struct resolver *r, const char *name, size_t *at)
{
	*at = SEARCH_FIRST(i, r->n, strcmp(r->entries[i]->state.name, name) >= 0);
	return *at < r->n && strcmp(r->entries[*at]->state.name, name) == 0 ? r->entries[*at]
									    : NULL;
}

struct dns_entry *resolver_entry(struct resolver *r, const char *name)
{
	size_t at, size = strlen(name) + 1;
	struct dns_entry *e = search(r, name, &at), **all;

	if (e)
		return e;
	all = realloc(r->entries, (r->n + 1) * sizeof(struct dns_entry *));
	if (!all)
		return NULL;
	r->entries = all;
	e = calloc(1, sizeof(*e) + size);
	if (!e)
		return NULL;
	e->resolver = r;
	e->state.name = memcpy(e + 1, name, size);
	e->state.error = no_result;
	memmove(&all[at + 1], &all[at], (r->n++ - at) * sizeof(struct dns_entry *));
	all[at] = e;
	return e;
}

const struct dns_name *resolver_find(const struct resolver *r, const char *name)
{
	static const struct dns_name missing = {.error = "out of memory"};
	size_t at;
	const struct dns_entry *e = search(r, name, &at);

	return e ? &e->state : &missing;
}

const struct dns_name *resolver_next(const struct resolver *r, size_t *cursor)
{
	while (*cursor < r->n) {
		const struct dns_entry *e = r->entries[(*cursor)++];

		if (e->active)
			return &e->state;
	}
	return NULL;
}

const struct dns_stats *resolver_stats(const struct resolver *r)
{
	return &r->stats;
}

static bool has_failed(const struct dns_name *n, const struct addr *server)
{
	for (size_t i = 0; i < n->n_failed; i++)
		if (addr_eq(&n->failed[i], server))
			return true;
	return false;
}

bool dns_name_drops(const struct dns_name *n, const struct addr *server)
{
	return n->is_unconfirmed && has_failed(n, server);
}

bool dns_name_add_failed(struct dns_name *n, const struct addr *server)
{
	struct addr *all;

	if (has_failed(n, server))
		return false;
	all = realloc(n->failed, (n->n_failed + 1) * sizeof(*all));
	if (!all)
		return false;
	n->failed = all;
	all[n->n_failed++] = *server;
	return true;
}

/* --- results --- */

static void report_change(struct resolver *r)
{
	if (!evtimer_pending(r->changed, NULL))
		timer_add_us(r->changed, COMBINE_US + PAUSE_US_PER_NAME * (uint64_t)r->n);
}

static void on_changed(evutil_socket_t fd, short what, void *arg)
{
	struct resolver *r = arg;

	(void)fd;
	(void)what;
	resolver_store(r);
	r->deps.changed(r->deps.arg);
}

static void count(struct dns_stats *stats, const struct dns_name *n)
{
	size_t i = 0;

	while (i < DNS_TIME_BOUNDS && (double)n->duration_us / 1e6 > dns_time_bounds[i])
		i++;
	stats->durations[i]++;
	stats->total_us += n->duration_us;
	stats->failures += n->error != NULL;
}

static void log_result(const struct dns_entry *e, const struct dns_result *result)
{
	const struct dns_name *n = &e->state;
	bool keeps = result->transient && !result->is_reassigned && dns_name_usable(n) > 0 &&
		     n->n_failed == 0;

	if (result->error && result->error != n->error)
		log_warning("dns", "cannot resolve %s: %s%s", n->name, result->error,
			keeps ? "; keeping its last addresses" : "");
	else if (!result->error && e->failures > 0)
		log_notice("dns", "%s resolves again", n->name);
	if (result->answer.truncated && !n->answer.truncated)
		log_warning("dns", "%s has too many addresses: using the first %d", n->name,
			DNS_RECORDS_MAX);
}

/* Tests whether the nameserver has denied the name for long enough. A LAN's router may forget its
 * short names for a while when it restarts. */
static bool is_denied(const struct dns_entry *e, const struct dns_result *result)
{
	if (!e->active)
		return e->negatives > 0;
	return e->negatives >= NEGATIVES_TO_DROP &&
	       (!dns_is_short(e->state.name) || result->is_from_engine ||
		       mono_reached(mono_now(), mono_add_ms(e->first_negative, LAN_NAME_GRACE_MS)));
}

/* Returns whether anything changed. */
static bool take_result(struct dns_entry *e, const struct dns_result *result)
{
	struct dns_name *n = &e->state;
	bool differs = result->answer.n > 0 && !dns_answer_eq(&n->answer, &result->answer);
	bool changed = differs || n->error != result->error, was_gone = n->gone;

	changed |= n->is_unconfirmed == result->is_confirmed;
	n->is_unconfirmed = !result->is_confirmed;
	if (result->is_confirmed) {
		n->n_failed = 0;
		changed |= n->is_container != result->is_container;
		n->is_container = result->is_container;
	}
	n->error = result->error;
	e->failures = result->error ? e->failures + 1 : 0;
	e->negatives = result->error && !result->transient ? e->negatives + 1 : 0;
	if (e->negatives == 1)
		e->first_negative = mono_now();
	if (!result->error || result->is_confirmed || differs) {
		n->answer = result->answer;
		n->gone = false;
	} else if (result->is_reassigned || is_denied(e, result)) {
		n->gone = true;
	}
	return changed || n->gone != was_gone;
}

/* Only containers are looked up more often than their TTL asks, because a LAN's nameserver may limit
 * its clients. Pi-hole blocks one that sends 1,000 queries in a minute. */
static uint64_t refresh_ms(const struct dns_entry *e, const struct dns_result *result)
{
	const struct config_dns *conf = &e->resolver->deps.process->config->dns;
	uint64_t ms = (uint64_t)result->ttl_s * 1000;

	if (result->may_be_container && ms > CONTAINER_TTL_MS)
		ms = CONTAINER_TTL_MS;
	if (result->may_be_container && e->failures > 0 && e->failures <= CONTAINER_FAST_RETRIES)
		ms = RETRY_STEP_MS; /* a restarted container is down until the next lookup */
	else if (e->failures > 0)
		ms = e->failures < RETRY_MAX_MS / RETRY_STEP_MS ? e->failures * RETRY_STEP_MS
								: RETRY_MAX_MS;
	else if (ms < conf->min_ttl_ms)
		ms = conf->min_ttl_ms;
	return ms < conf->max_ttl_ms ? ms : conf->max_ttl_ms;
}

/* --- lookups --- */

static void end_lookup(struct dns_entry *e)
{
	e->resolver->running -= e->lookup != NULL;
	dns_lookup_free(e->lookup);
	e->lookup = NULL;
}

static void on_result(void *arg, const struct dns_result *result)
{
	struct dns_entry *e = arg;
	struct resolver *r = e->resolver;

	log_result(e, result);
	if (take_result(e, result) && e->active)
		report_change(r);
	e->finished = mono_now();
	e->state.duration_us = mono_diff_us(e->started, e->finished);
	e->state.due = mono_add_ms(e->finished, refresh_ms(e, result));
	count(&r->stats, &e->state);
	end_lookup(e);
	timer_add_us(r->timer, 0);
}

static void start_lookup(struct dns_entry *e, const struct config_dns *conf)
{
	struct resolver *r = e->resolver;
	struct dns_request request = {r->deps.base, e->state.name, &e->state.answer, on_result, e};

	e->started = mono_now();
	e->state.due = mono_add_ms(e->started, RETRY_STEP_MS); /* applies if out of memory */
	e->lookup = dns_lookup_start(&request, conf);
	r->running += e->lookup != NULL;
}

static bool is_idle(const struct dns_entry *e)
{
	return e->active && !e->lookup;
}

/* Continues the pass over the table. Starts at most one lookup per loop iteration, because each
 * starts a thread. */
static void on_timer(evutil_socket_t fd, short what, void *arg)
{
	struct resolver *r = arg;
	struct mono now = mono_now(), next = {UINT64_MAX};

	(void)fd;
	(void)what;
	if (r->running >= RUNNING_MAX)
		return;
	if (!mono_reached(now, r->next_pass)) {
		timer_add_us(r->timer, mono_diff_us(now, r->next_pass));
		return;
	}
	while (r->cursor < r->n) {
		struct dns_entry *e = r->entries[r->cursor++];

		if (is_idle(e) && mono_reached(now, e->state.due)) {
			start_lookup(e, &r->deps.process->config->dns);
			timer_add_us(r->timer, 0);
			return;
		}
	}
	r->cursor = 0;
	r->next_pass.us = now.us + PAUSE_US_PER_NAME * (uint64_t)r->n;
	for (size_t i = 0; i < r->n; i++)
		if (is_idle(r->entries[i]) && r->entries[i]->state.due.us < next.us)
			next = r->entries[i]->state.due;
	if (next.us != UINT64_MAX)
		timer_add_us(r->timer, mono_diff_us(now, next));
}

void resolver_refresh(struct resolver *r, const char *name)
{
	size_t at;
	struct dns_entry *e = search(r, name, &at);

	if (!e || e->failures > 0)
		return;
	e->state.due = mono_add_ms(e->finished, r->deps.process->config->dns.min_ttl_ms);
	timer_add_us(r->timer, 0);
}

void resolver_hurry(struct resolver *r, const char *name)
{
	size_t at;
	struct dns_entry *e = search(r, name, &at);

	if (!e || e->lookup)
		return;
	e->state.due = mono_add_ms(e->finished, HURRY_MS);
	timer_add_us(r->timer, 0);
}

void resolver_connect_failed(struct resolver *r, const char *name, const struct addr *server)
{
	size_t at;
	struct dns_entry *e = dns_is_short(name) ? search(r, name, &at) : NULL;

	if (!e || !dns_name_add_failed(&e->state, server))
		return;
	if (e->state.is_unconfirmed)
		report_change(r);
	resolver_refresh(r, name);
}

/* --- configurations --- */

typedef bool visit_fn(struct dns_entry *e, const struct config_dns *conf);

static bool visit_host(struct resolver *r, const struct config *c,
	const struct config_hostname *host, visit_fn *visit)
{
	struct dns_entry *e = host->lookup ? resolver_entry(r, host->lookup) : NULL;

	return !e || visit(e, &c->dns);
}

/* Visits every name of a configuration. Returns whether all visits returned true. */
static bool each_name(struct resolver *r, const struct config *c, visit_fn *visit)
{
	bool all = visit_host(r, c, &c->redis.host, visit);

	for (size_t i = 0; c->cluster.peer_hosts && i < c->cluster.n_peers; i++)
		all &= visit_host(r, c, &c->cluster.peer_hosts[i], visit);
	for (size_t i = 0; i < c->n_backends; i++)
		for (size_t k = 0; k < c->backends[i].n_servers; k++)
			all &= visit_host(r, c, &c->backends[i].servers[k].host, visit);
	return all;
}

static bool prefetch(struct dns_entry *e, const struct config_dns *conf)
{
	if (e->active || (e->finished.us && !mono_reached(mono_now(),
						    mono_add_ms(e->finished, PREFETCH_VALID_MS))))
		return true;
	if (!e->lookup && e->resolver->running < RUNNING_MAX)
		start_lookup(e, conf);
	return false;
}

bool resolver_prefetch(struct resolver *r, const struct config *next)
{
	return each_name(r, next, prefetch);
}

static bool mark(struct dns_entry *e, const struct config_dns *conf)
{
	struct mono latest = mono_add_ms(e->finished, e->active ? 0 : conf->max_ttl_ms);

	if (latest.us < e->state.due.us)
		e->state.due = latest;
	e->marked = true;
	return true;
}

static void free_entry(struct dns_entry *e)
{
	end_lookup(e);
	free(e->state.failed);
	free(e);
}

void resolver_configure(struct resolver *r)
{
	bool changed = false;
	size_t kept = 0;

	each_name(r, r->deps.process->config, mark);
	for (size_t i = 0; i < r->n; i++) {
		struct dns_entry *e = r->entries[i];

		changed |= e->active != e->marked;
		e->active = e->marked;
		e->marked = false;
		if (e->active)
			r->entries[kept++] = e;
		else
			free_entry(e);
	}
	r->n = kept;
	if (changed)
		report_change(r);
	timer_add_us(r->timer, 0);
}

static void await_names(struct resolver *r)
{
	struct mono end = mono_add_ms(mono_now(), DNS_WAIT_MS);

	while (!resolver_prefetch(r, r->deps.process->config) && !mono_reached(mono_now(), end)) {
		timer_add_us(r->timer, mono_diff_us(mono_now(), end));
		event_base_loop(r->deps.base, EVLOOP_ONCE);
	}
}

struct resolver *resolver_new(const struct resolver_deps *deps, const char *handoff)
{
	struct resolver *r = calloc(1, sizeof(*r));

	if (!r)
		return NULL;
	r->deps = *deps;
	r->timer = evtimer_new(deps->base, on_timer, r);
	r->changed = evtimer_new(deps->base, on_changed, r);
	if (!r->timer || !r->changed) {
		resolver_free(r);
		return NULL;
	}
	resolver_load(r, handoff);
	await_names(r);
	resolver_configure(r);
	return r;
}

void resolver_free(struct resolver *r)
{
	if (!r)
		return;
	resolver_cancel_verifications(r);
	for (size_t i = 0; i < r->n; i++)
		free_entry(r->entries[i]);
	event_free_if(r->timer);
	event_free_if(r->changed);
	free(r->entries);
	free(r);
}
