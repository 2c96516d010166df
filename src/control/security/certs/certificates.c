#include "control/security/certs/certificates.h"

#include "control/backends/servers/servers.h"
#include "control/cluster/cluster.h"
#include "control/core/event_log.h"
#include "control/core/file_poller.h"
#include "log/log.h"
#include "runtime/forwarding/table.h"
#include "textbuf/textbuf.h"

#include <jansson.h>
#include <limits.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { SCAN_S = 2, WARNING_INTERVAL_MS = 60000 };

/* The result of scanning one listener's files. */
struct certs_reading {
	bool is_stale;	   /* its files changed */
	struct certs *now; /* NULL if nothing new was loaded; see `why` */
	char why[CERT_WHY_MAX];
	struct textbuf messages; /* messages about single files, each ending with NUL */
};

struct certificates {
	struct certificates_deps deps;
	struct snapshot_tls *served; /* one reference here, one in the server table */
	unsigned ticks;
	struct thread_job scan;
	struct snapshot_tls *scanned;	/* the certificates that were served when the scan began */
	struct certs_reading *readings; /* by listener slot */
	json_t *failures; /* by listener name: why the last reading of its files failed */
	json_t *survey, *grace;
	struct mono warned;		      /* last "no certificates" warning; 0: never */
	uint8_t secret[TICKETS_SECRET_BYTES]; /* for local tickets; not saved */
	/* last cluster secrets */
	uint8_t shared[TICKETS_SECRETS_MAX][TICKETS_SECRET_BYTES];
	size_t n_shared;
};

static struct certs *served_of(const struct certificates *all, size_t i)
{
	uint16_t slot = all->deps.process->generation->listener_slots[i];

	return slot < all->served->n_certs ? all->served->certs[slot] : NULL;
}

/* --- tickets --- */

static bool wants(const struct config *c, enum config_tickets kind)
{
	for (size_t i = 0; i < c->n_listeners; i++)
		if (c->listeners[i].tls && c->listeners[i].tls->session_tickets == kind)
			return true;
	return false;
}

_Static_assert((int)CONFIG_TLS_KEY_BYTES == (int)TICKETS_SECRET_BYTES, "one size of secret");

/* Prefers cluster.tls_keys to the cluster key, which nodes that only balance also know. */
static size_t shared_secrets(const struct certificates *all, const struct config *c,
	uint8_t ret[TICKETS_SECRETS_MAX][TICKETS_SECRET_BYTES])
{
	const struct config_tls_keys *keys = &c->cluster.tls_keys;
	size_t n = 0;

	if (!keys->path)
		return cluster_derive(all->deps.cluster, "tickets.", ret, TICKETS_SECRETS_MAX);
	for (; n < keys->n && n < TICKETS_SECRETS_MAX; n++)
		memcpy(ret[n], keys->keys[n].tickets, TICKETS_SECRET_BYTES);
	return n;
}

/* Detects a key rotation. */
static bool shared_have_changed(struct certificates *all)
{
	uint8_t now[TICKETS_SECRETS_MAX][TICKETS_SECRET_BYTES] = {0};
	size_t n = shared_secrets(all, all->deps.process->config, now);
	bool changed = n != all->n_shared || memcmp(now, all->shared, sizeof(now)) != 0;

	memcpy(all->shared, now, sizeof(now));
	all->n_shared = n;
	sodium_memzero(now, sizeof(now));
	return changed;
}

static bool make_tickets(
	struct certificates *all, const struct config *c, struct snapshot_tls *next)
{
	uint64_t wall_s = log_wall_us() / 1000000;

	if (wants(c, TICKETS_LOCAL)) {
		next->local = tickets_new(all->secret, 1, wall_s);
		if (!next->local)
			return false;
	}
	if (wants(c, TICKETS_CLUSTER)) {
		uint8_t secrets[TICKETS_SECRETS_MAX][TICKETS_SECRET_BYTES];
		size_t n = shared_secrets(all, c, secrets);

		next->cluster = tickets_new(secrets[0], n, wall_s);
		sodium_memzero(secrets, sizeof(secrets));
	}
	return !wants(c, TICKETS_CLUSTER) || next->cluster != NULL;
}

static bool is_old(const struct tickets *t)
{
	return t && t->period != log_wall_us() / 1000000 / TICKETS_PERIOD_S;
}

static bool tickets_are_old(struct certificates *all)
{
	bool changed =
		wants(all->deps.process->config, TICKETS_CLUSTER) && shared_have_changed(all);

	return changed || is_old(all->served->local) || is_old(all->served->cluster);
}

/* --- certificates --- */

static void log_messages(const struct config_listener *l, const struct textbuf *messages)
{
	for (size_t i = 0; !messages->failed && i < messages->len;
		i += strlen(messages->buf + i) + 1)
		log_warning("tls", "listener %s: %s", l->name, messages->buf + i);
}

static void log_reloaded(struct certificates *all, const struct config_listener *l, size_t n)
{
	log_notice("tls", "listener %s reloaded %zu certificate%s", l->name, n, n == 1 ? "" : "s");
	event_log_add(all->deps.event_log, "listener %s reloaded its certificates", l->name);
}

/* Warns about certificates that loaded but that clients may reject. */
static void warn_of_trouble(const struct config_listener *l, const struct certs *certs)
{
	for (size_t i = 0; i < certs_count(certs); i++) {
		const struct cert *cert = certs_at(certs, i);
		const char *trouble = cert_trouble(cert, (int64_t)(log_wall_us() / 1000000));

		if (trouble)
			log_warning("tls", "listener %s: %s %s", l->name, cert->path, trouble);
	}
}

static void log_failure(struct certificates *all, const struct config_listener *l, const char *why)
{
	struct mono now = mono_now();

	if (all->warned.us && !mono_reached(now, mono_add_ms(all->warned, WARNING_INTERVAL_MS)))
		return;
	all->warned = now;
	log_warning("tls", "listener %s keeps its current certificates: %s", l->name,
		why[0] ? why : "no usable certificate found");
}

/* Returns a reference to `files`, with the managed certificates of `served` if they still apply.
 * Returns NULL if out of memory. */
static struct certs *keep_managed(struct certs *files, const struct certs *served)
{
	return served && certs_use_acme(files) ? certs_extend_like(files, served)
					       : certs_use(files);
}

/* Tests whether `files` served a name that an order now covers. The file of a site also has names for
 * which it was not served. */
static bool is_replaced(const struct certs *files, const char *name, const char *ordered)
{
	if (cert_name_covers(name, ordered))
		return certs_cover(files, span_str(ordered));
	return cert_name_covers(ordered, name) && certs_cover(files, span_str(name));
}

/* Returns whether a listener orders a certificate for a name of `cert` that none of its files has. */
static bool awaits_order(const struct config *c, const struct config_listener *l,
	const struct certs *files, const struct cert *cert)
{
	for (size_t i = 0; i < cert->n_names; i++) {
		const char *name = cert->names[i];

		if (certs_cover(l->tls->certs, span_str(name)))
			continue;
		for (size_t k = 0; k < c->acme.n_requests; k++) {
			const struct config_acme_request *r = &c->acme.requests[k];

			for (size_t n = 0; &c->listeners[r->listener] == l && n < r->names.n; n++)
				if (is_replaced(files, name, r->names.names[n]))
					return true;
		}
	}
	return false;
}

/* Returns the certificates of the listener in `slot` after a reload, or NULL if out of memory. If
 * the reload replaces a file by an order, the file's certificate stays as a managed one, or clients
 * would get the placeholder until the order ends. That includes the files of a renamed listener. */
static struct certs *reloaded_certs(
	const struct snapshot_tls *served, const struct generation *g, size_t slot)
{
	const struct config_listener *l = g->listeners[slot];
	struct certs *certs = keep_managed(
		l->tls->certs, served && slot < served->n_certs ? served->certs[slot] : NULL);
	const struct cert *kept[CONFIG_ACME_CERTIFICATES_MAX];
	struct certs *extended;
	size_t n = 0;

	for (size_t i = 0; certs && served && certs_use_acme(certs) && i < served->n_certs; i++) {
		bool is_removed = i >= g->n_listeners || !g->listeners[i];
		const struct certs *files = certs_files(served->certs[i]);

		for (size_t k = 0; files && (i == slot || is_removed) && k < certs_count(files);
			k++)
			if (n < CONFIG_ACME_CERTIFICATES_MAX &&
				awaits_order(g->config, l, files, certs_at(files, k)))
				kept[n++] = certs_at(files, k);
	}
	if (n == 0)
		return certs;
	extended = certs_append(certs, kept, n);
	certs_drop(certs);
	return extended;
}

/* Records the listener's problem. An error that blocks all its files precedes those of one file. */
static void set_failure(struct certificates *all, const char *name, const struct certs_reading *r)
{
	const char *why = r->why[0] ? r->why : "no usable certificate found";
	char text[PATH_MAX + 2 * CERT_WHY_MAX];
	size_t n = 0;

	for (size_t i = 0; !r->why[0] && !r->messages.failed && i < r->messages.len; i++)
		n += r->messages.buf[i] == '\0';
	if (n > 0)
		why = r->messages.buf;
	if (n > 1) {
		snprintf(text, sizeof(text), "%s (and %zu more in the log)", why, n - 1);
		why = text;
	}
	if (n > 0 || !r->now)
		json_object_set_new(all->failures, name, json_string_nocheck(why));
	else
		json_object_del(all->failures, name);
}

/* Installs a listener's reloaded certificates, unless there are none. */
static bool renew(struct certificates *all, const struct config_listener *l,
	const struct certs_reading *r, struct certs **certs)
{
	struct certs *now = r->now ? keep_managed(r->now, *certs) : NULL;

	log_messages(l, &r->messages);
	set_failure(all, l->name, r);
	if (!now) {
		log_failure(all, l, r->now ? "out of memory" : r->why);
		return false;
	}
	certs_drop(*certs);
	*certs = now;
	log_reloaded(all, l, certs_count(r->now));
	warn_of_trouble(l, r->now);
	return true;
}

/* --- publishing --- */

static void serve(struct certificates *all, struct snapshot_tls *next)
{
	snapshot_tls_drop(all->served);
	all->served = next;
	json_object_clear(all->survey);
	servers_set_tls(all->deps.servers, snapshot_tls_use(next));
}

/* Creates a snapshot with the current certificates and no tickets. NULL if out of memory. */
static struct snapshot_tls *begin_next(const struct certificates *all)
{
	const struct snapshot_tls *served = all->served;
	struct snapshot_tls *next = snapshot_tls_new(served->n_certs);

	for (size_t i = 0; next && i < served->n_certs; i++)
		next->certs[i] = certs_use(served->certs[i]);
	if (next)
		next->challenges = challenges_use(served->challenges);
	return next;
}

/* Publishes or frees `next`, and returns whether it was published. */
static bool end_next(struct certificates *all, struct snapshot_tls *next, bool changed)
{
	if (changed && make_tickets(all, all->deps.process->config, next)) {
		serve(all, next);
		return true;
	}
	snapshot_tls_drop(next);
	return false;
}

bool certificates_set_managed(struct certificates *all, size_t listener,
	struct cert *const *managed, size_t n, size_t n_unused, char why[CERT_WHY_MAX])
{
	uint16_t slot = all->deps.process->generation->listener_slots[listener];
	struct snapshot_tls *next = begin_next(all);
	struct certs *before = served_of(all, listener);

	snprintf(why, CERT_WHY_MAX, "out of memory");
	if (!next)
		return false;
	certs_drop(next->certs[slot]);
	next->certs[slot] = certs_extend(before, managed, n, n_unused, why);
	return end_next(all, next, next->certs[slot] != NULL);
}

bool certificates_set_challenges(struct certificates *all, struct challenges *challenges)
{
	struct snapshot_tls *next = begin_next(all);

	if (!next)
		return false;
	challenges_drop(next->challenges);
	next->challenges = challenges_use(challenges);
	return end_next(all, next, true);
}

/* --- scanning for changed files --- */

static void add_message(void *arg, const char *path, const char *why, bool kept)
{
	struct textbuf *messages = arg;

	if (kept)
		textbuf_fmt(messages,
			"%s cannot be loaded: %s; serving the previous certificate until the file "
			"is fixed",
			path, why);
	else
		textbuf_fmt(messages, "%s is skipped: %s", path, why);
	textbuf_char(messages, '\0');
}

/* Runs on a background thread, because hundreds of files would delay heartbeats. */
static void scan_files(void *arg)
{
	const struct certificates *all = arg;

	for (size_t i = 0; i < all->scanned->n_certs; i++) {
		const struct certs *before = all->scanned->certs[i];
		struct certs_reading *r = &all->readings[i];

		r->is_stale = before && certs_are_stale(before);
		if (r->is_stale)
			r->now = certs_load_again(before, add_message, &r->messages, r->why);
	}
}

static void free_scan(struct certificates *all)
{
	for (size_t i = 0; i < all->scanned->n_certs; i++) {
		certs_drop(all->readings[i].now);
		textbuf_release(&all->readings[i].messages);
	}
	free(all->readings);
	snapshot_tls_drop(all->scanned);
}

static void begin_scan(struct certificates *all, struct file_poller *poller)
{
	all->readings = calloc(all->served->n_certs + 1, sizeof(*all->readings));
	if (!all->readings)
		return;
	all->scanned = snapshot_tls_use(all->served);
	file_poller_add(poller, &all->scan);
}

/* Ignores results for certificates that a reload has replaced in the meantime. */
static void on_scanned(void *arg)
{
	struct certificates *all = arg;
	const struct snapshot_tls *before = all->scanned;
	struct snapshot_tls *next = begin_next(all);
	bool changed = false;

	for (size_t i = 0; next && i < before->n_certs && i < next->n_certs; i++)
		if (all->readings[i].is_stale &&
			certs_files(next->certs[i]) == certs_files(before->certs[i]))
			changed |= renew(all, all->deps.process->generation->listeners[i],
				&all->readings[i], &next->certs[i]);
	if (next) /* otherwise the next scan finds the same changes */
		end_next(all, next, changed);
	free_scan(all);
}

static bool has_certs(const struct snapshot_tls *tls)
{
	for (size_t i = 0; i < tls->n_certs; i++)
		if (tls->certs[i])
			return true;
	return false;
}

void certificates_tick(struct certificates *all, struct file_poller *poller)
{
	struct snapshot_tls *next;

	if (++all->ticks % SCAN_S != 0)
		return;
	next = begin_next(all);
	if (next)
		end_next(all, next, tickets_are_old(all));
	if (has_certs(all->served) && !all->scan.is_running)
		begin_scan(all, poller);
}

/* --- setup and teardown --- */

struct snapshot_tls *certificates_prepare(struct certificates *all, const struct generation *g)
{
	const struct snapshot_tls *served = all->served; /* NULL at startup */
	struct snapshot_tls *next = snapshot_tls_new(g->n_listeners);
	bool ok = next != NULL;

	for (size_t i = 0; ok && i < g->n_listeners; i++) {
		if (!g->listeners[i] || !g->listeners[i]->tls)
			continue;
		next->certs[i] = reloaded_certs(served, g, i);
		ok = next->certs[i] != NULL;
	}
	if (ok && served)
		next->challenges = challenges_use(served->challenges);
	if (ok && make_tickets(all, g->config, next))
		return next;
	snapshot_tls_drop(next);
	return NULL;
}

void certificates_commit(struct certificates *all, struct snapshot_tls *next)
{
	for (size_t i = 0; all->served && i < next->n_certs; i++) {
		struct certs *before = i < all->served->n_certs ? all->served->certs[i] : NULL;

		if (next->certs[i] &&
			(!before || certs_files(before) != certs_files(next->certs[i])))
			json_object_del(
				all->failures, all->deps.process->generation->listeners[i]->name);
	}
	serve(all, next);
}

static bool begin(struct certificates *all)
{
	struct snapshot_tls *first = certificates_prepare(all, all->deps.process->generation);

	if (!first)
		return false;
	serve(all, first);
	return true;
}

struct certificates *certificates_new(
	const struct certificates_deps *deps, const uint8_t *inherited)
{
	struct certificates *all = calloc(1, sizeof(*all));

	if (!all)
		return NULL;
	all->deps = *deps;
	if (inherited)
		memcpy(all->secret, inherited, sizeof(all->secret));
	else
		randombytes_buf(all->secret, sizeof(all->secret));
	shared_have_changed(all);
	all->failures = json_object();
	all->survey = json_object();
	all->grace = json_object();
	if (all->failures && all->survey && all->grace &&
		thread_job_init(&all->scan, deps->base, scan_files, on_scanned, all) && begin(all))
		return all;
	certificates_free(all);
	return NULL;
}

void certificates_free(struct certificates *all)
{
	if (!all)
		return;
	if (thread_job_release(&all->scan))
		free_scan(all);
	json_decref(all->failures);
	json_decref(all->survey);
	json_decref(all->grace);
	snapshot_tls_drop(all->served);
	sodium_memzero(all->secret, sizeof(all->secret));
	sodium_memzero(all->shared, sizeof(all->shared));
	free(all);
}

const uint8_t *certificates_secret(const struct certificates *all)
{
	return all->secret;
}

struct snapshot_tls *certificates_served(const struct certificates *all)
{
	return all ? all->served : NULL;
}

const struct certs *certificates_of(const struct certificates *all, size_t listener)
{
	return all && all->served ? served_of(all, listener) : NULL;
}

const struct forwarding *certificates_forwarding(const struct certificates *all)
{
	return forwarding_of(servers_snapshot(all->deps.servers));
}

const char *certificates_failure(const struct certificates *all, const char *listener)
{
	return json_string_value(json_object_get(all->failures, listener));
}

json_t *certificates_grace(const struct certificates *all)
{
	return all->grace;
}

json_t *certificates_survey(const struct certificates *all)
{
	return all->survey;
}
