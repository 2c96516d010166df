#include "control/lifecycle/reload.h"

#include "base/mono.h"
#include "base/shorten.h"
#include "config/load.h"
#include "config/shared.h"
#include "control/backends/dns/resolver.h"
#include "control/core/event_log.h"
#include "control/core/thread.h"
#include "control/core/timer.h"
#include "control/core/workers/workers.h"
#include "control/lifecycle/systemd.h"
#include "control/monitoring/access_log/access_log.h"
#include "control/routing/discovery/discovery.h"
#include "control/security/acme/acme.h"
#include "control/security/certs/certificates.h"
#include "explain/access/audit.h"
#include "log/log.h"
#include "qsbr/qsbr.h"
#include "runtime/load_counters.h"
#include "runtime/sockets/sockets.h"

#include <event2/event.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum {
	POLL_MS = 10,
	POLLS_MAX = 100,
	ORIGIN_MAX = 128,
};

/* A reload request and its origin. */
struct reload_cause {
	char origin[ORIGIN_MAX]; /* for the log; "" if no reload is requested */
	bool same_file;		 /* reuse the loaded text instead of reading the file */
	bool is_discovery;
};

/* The input and the result of parsing the file on a background thread. */
struct parse_job {
	const struct config *running;
	bool same_file;
	const struct reload_revision *revision; /* NULL: keep the running one */
	struct snapshot_tls *tls;		/* holds the references to `certs` */
	struct certs **certs;			/* by running listener */
	char *discovered;			/* for config_load_next() */
	struct config *config;			/* NULL: refused */
	struct config_report report;
	char log_error[512];  /* why a log cannot be opened, or "" */
	bool needs_acme_file; /* if the configuration turns ACME on */
	struct acme_file acme_file;
};

struct reload {
	struct reload_deps deps;
	struct list waiting, next; /* waiters for the current and the next reload */
	struct reload_cause reload_cause, next_cause;
	const struct reload_revision *revision, *next_revision; /* in progress, and waiting */
	struct thread_job reader;
	struct parse_job *parse;  /* being parsed, or waiting for DNS or for listeners to close */
	unsigned polls;		  /* polls spent waiting for old generations */
	struct mono dns_deadline; /* for the new host names of `parse` */
	struct event *poll_timer; /* releases removed listeners' sockets and resumes `parse` */
	char refusal[512];	  /* the first error of the last reading of the file, or "" */
};

/* --- reporting --- */

static void complete_waiters(struct list *waiting, char *const *errors, size_t n)
{
	while (!list_is_empty(waiting)) {
		struct reload_waiter *w = container_of(waiting->next, struct reload_waiter, waits);

		list_del(&w->waits);
		w->done(w->arg, errors, n);
	}
}

static void warn_waiters(struct list *waiting, const struct config_report *report)
{
	list_for_each_safe (it, waiting) {
		struct reload_waiter *w = container_of(it, struct reload_waiter, waits);

		if (w->warn)
			w->warn(w->arg, report->warnings, report->n_warnings);
	}
}

static void complete_revision(
	struct reload *r, const struct config *c, char *const *lines, size_t n)
{
	const struct reload_revision *request = r->revision;

	r->revision = NULL;
	request->done(request->arg, c, lines, n);
}

static void refuse(struct reload *r, char *const *errors, size_t n)
{
	if (r->revision)
		return complete_revision(r, NULL, errors, n);
	for (size_t i = 0; i < n; i++)
		log_error("config", "%s", errors[i]);
	log_error("config",
		"reload requested %s: refused, nothing changed; fix the errors above and reload "
		"again",
		r->reload_cause.origin);
	/* Only a fault of the file is remembered. A node that is stopping or upgrading refuses any file. */
	if (!r->reload_cause.same_file && r->deps.process->phase == PROCESS_SERVING &&
		!r->deps.process->read_only_reason)
		shorten_copy(r->refusal, sizeof(r->refusal), span_str(n > 0 ? errors[0] : "?"));
	event_log_add(r->deps.event_log, "reload refused: %s", n > 0 ? errors[0] : "?");
	complete_waiters(&r->waiting, errors, n);
}

static void refuse_why(struct reload *r, const char *why)
{
	char line[600];
	char *lines[] = {line};

	if (r->revision)
		snprintf(line, sizeof(line), "%s", why);
	else
		snprintf(line, sizeof(line), "%s: %s", r->deps.process->config->file, why);
	refuse(r, lines, 1);
}

const char *reload_refusal(const struct reload *r)
{
	return r && r->refusal[0] ? r->refusal : NULL;
}

/* --- one reload --- */

static void begin_next(struct reload *r);

static void parse_job_free(struct parse_job *b)
{
	if (!b)
		return;
	config_report_release(&b->report);
	config_free(b->config);
	snapshot_tls_drop(b->tls);
	textfile_release(&b->acme_file.text);
	free(b->certs);
	free(b->discovered);
	free(b);
}

static void log_warnings(const struct config_report *report)
{
	for (size_t i = 0; i < report->n_warnings; i++)
		log_warning("config", "%s", report->warnings[i]);
}

static void check_config(struct reload *r, const struct parse_job *b)
{
	char why[512];

	if (r->deps.apply(r->deps.arg, b->config, true, why, sizeof(why)))
		complete_revision(r, b->config, b->report.warnings, b->report.n_warnings);
	else
		refuse_why(r, why);
}

static void apply_config(struct reload *r, struct parse_job *b)
{
	const struct reload_cause *cause = &r->reload_cause;
	struct config *c = b->config;
	char why[512];
	bool is_applied;

	if (!r->revision)
		log_warnings(&b->report);
	acme_lend_file(r->deps.acme, &b->acme_file);
	is_applied = r->deps.apply(r->deps.arg, c, false, why, sizeof(why));
	acme_lend_file(r->deps.acme, NULL);
	if (!is_applied)
		return refuse_why(r, why);
	b->config = NULL; /* the new generation owns it */
	if (r->revision) {
		/* A revision that fails is retried every few seconds, so its warnings are logged only now. */
		log_warnings(&b->report);
		return complete_revision(r, c, NULL, 0);
	}
	log_notice("config", "%s reloaded, requested %s: listeners %zu, backends %zu",
		cause->is_discovery ? "discovered services" : c->file, cause->origin,
		c->n_listeners, c->n_backends);
	if (!cause->same_file)
		r->refusal[0] = '\0';
	event_log_add(r->deps.event_log, "reloaded, requested %s", cause->origin);
	warn_waiters(&r->waiting, &b->report);
	complete_waiters(&r->waiting, NULL, 0);
}

static void schedule_poll(struct reload *r)
{
	if (!evtimer_pending(r->poll_timer, NULL))
		timer_add_ms(r->poll_timer, POLL_MS);
}

/* Tests whether a valid configuration cannot take effect yet. */
static bool must_wait(struct reload *r)
{
	const struct process *process = r->deps.process;

	/* New host names are resolved first, so that their servers work from the first request. */
	if (process->phase == PROCESS_SERVING && !mono_reached(mono_now(), r->dns_deadline) &&
		!resolver_prefetch(r->deps.resolver, r->parse->config))
		return true;
	/* The workers are still closing a removed listener, whose port this configuration may need. */
	if (sockets_has(r->deps.sockets, SOCKET_SET_LEFT))
		return true;
	/* With this many generations alive, the reload would be refused. The workers may be about to release
	 * those that recent reloads replaced. */
	return process->generations->n_alive >= GENERATIONS_MAX - 1 && r->polls++ < POLLS_MAX;
}

/* Applies, checks or refuses the parsed configuration. While it must wait, on_poll() calls this again. */
static void finish_reload(struct reload *r)
{
	struct parse_job *b = r->parse;

	reload_tick(r); /* frees the unused generations, so that must_wait() does not count them */
	if (b->config && must_wait(r))
		return schedule_poll(r);
	r->parse = NULL;
	r->polls = 0;
	if (r->deps.process->phase != PROCESS_SERVING)
		refuse_why(r, "this node is stopping");
	else if (r->deps.process->read_only_reason)
		refuse_why(r, r->deps.process->read_only_reason);
	else if (b->log_error[0])
		refuse_why(r, b->log_error);
	else if (b->config && r->revision && r->revision->is_check)
		check_config(r, b);
	else if (b->config)
		apply_config(r, b);
	else
		refuse(r, b->report.errors, b->report.n_errors);
	parse_job_free(b);
	notify_ready();
	schedule_poll(r); /* releases the sockets of the listeners that this reload removed */
	begin_next(r);
}

static void on_read(void *arg)
{
	struct reload *r = arg;

	r->dns_deadline = mono_add_ms(mono_now(), DNS_WAIT_MS);
	finish_reload(r);
}

/* An unchanged log needs no check: if it cannot be reopened, the open file stays in use. */
static void check_changed_logs(struct parse_job *b)
{
	struct config_log changed = b->config->log;

	if (text_eq(changed.target, b->running->log.target))
		changed.target = "off";
	if (text_eq(changed.access, b->running->log.access))
		changed.access = "off";
	log_check(&changed, b->log_error, sizeof(b->log_error));
}

/* Runs on the thread, and reads every file that applying the configuration needs. */
static void read_file(void *arg)
{
	struct parse_job *b = ((struct reload *)arg)->parse;

	if (b->revision && !b->revision->is_check)
		b->config = config_load_accepted_revision(
			b->running, b->revision->revision, b->certs, b->discovered, &b->report);
	else if (b->revision)
		b->config = config_load_revision(b->running, b->revision->revision, true, b->certs,
			b->discovered, &b->report);
	else if (b->same_file)
		b->config = config_load_again(b->running, b->certs, b->discovered, &b->report);
	else
		b->config = config_load_next(
			b->running->file, b->running, b->certs, b->discovered, &b->report);
	if (b->revision || !b->same_file)
		b->config = audit_check(b->config, &b->report);
	else
		b->config = audit_running(b->config, &b->report);
	if (b->config && b->revision && !config_shared_find_losses(b->config, b->running)) {
		config_report_fail(&b->report, "out of memory");
		config_free(b->config);
		b->config = NULL;
	}
	if (!b->config)
		return;
	memory_limit_refresh(&((struct reload *)arg)->deps.load->memory);
	check_changed_logs(b);
	if (b->needs_acme_file && b->config->acme.directory)
		acme_read_file(b->running->state_dir, &b->acme_file);
}

static void begin(struct reload *r)
{
	const struct process *process = r->deps.process;
	const char *discovered = discovery_known(r->deps.discovery);
	struct parse_job *b = calloc(1, sizeof(*b));
	int error = ENOMEM;

	notify_reloading();
	r->parse = b;
	if (b && (b->certs = calloc(process->config->n_listeners + 1, sizeof(struct certs *)))) {
		b->running = process->config;
		b->same_file = r->reload_cause.same_file;
		b->revision = r->revision;
		b->needs_acme_file = acme_needs_file(r->deps.acme);
		b->discovered = discovered ? strdup(discovered) : NULL;
		/* The parser reuses the served certificates. The reference keeps them alive if they are
		 * replaced while the thread runs. */
		b->tls = snapshot_tls_use(certificates_served(r->deps.certificates));
		for (size_t i = 0; i < process->config->n_listeners; i++)
			b->certs[i] = b->tls->certs[process->generation->listener_slots[i]];
		error = thread_job_start(&r->reader);
	}
	if (error == 0)
		return;
	r->parse = NULL;
	parse_job_free(b);
	refuse_why(r, error == EAGAIN ? "cannot start a thread: out of memory, or too many threads"
				      : strerror(error));
	notify_ready();
}

/* Begins a waiting reload, unless one is in progress. A revision goes ahead of the other requests. */
static void begin_next(struct reload *r)
{
	if (!r->parse && r->next_revision) {
		r->revision = r->next_revision;
		r->next_revision = NULL;
		begin(r);
	}
	if (r->parse || !r->next_cause.origin[0])
		return;
	r->reload_cause = r->next_cause;
	r->next_cause.origin[0] = '\0';
	while (!list_is_empty(&r->next)) {
		struct list *w = r->next.next;

		list_del(w);
		list_add_tail(&r->waiting, w);
	}
	begin(r);
}

/* Begins a reload now. During a reload, which may have read the file already, all requests are merged into
 * one more. */
static void request(
	struct reload *r, const char *origin, struct reload_cause how, struct reload_waiter *waiter)
{
	bool busy = r->parse || r->revision;
	struct reload_cause *cause = busy ? &r->next_cause : &r->reload_cause;

	if (waiter)
		list_add_tail(busy ? &r->next : &r->waiting, &waiter->waits);
	/* Discovery does not replace a waiting request to read the file, which includes its services too. */
	if (!busy || !cause->origin[0] || !how.same_file) {
		*cause = how;
		snprintf(cause->origin, sizeof(cause->origin), "%s", origin);
	}
	if (!busy)
		begin(r);
}

void reload_request(struct reload *r, const char *origin, struct reload_waiter *waiter)
{
	request(r, origin, (struct reload_cause){.same_file = false}, waiter);
}

void reload_discovered(struct reload *r, struct reload_waiter *waiter)
{
	request(r, "by discovery", (struct reload_cause){.same_file = true, .is_discovery = true},
		waiter);
}

void reload_again(struct reload *r, const char *origin)
{
	request(r, origin, (struct reload_cause){.same_file = true}, NULL);
}

void reload_revision(struct reload *r, const struct reload_revision *request)
{
	r->next_revision = request;
	begin_next(r);
}

void reload_cancel_revision(struct reload *r)
{
	if (r->revision) {
		/* The thread may still be reading the request's bytes, which the caller is about to free. */
		thread_job_release(&r->reader);
		r->reader = (struct thread_job){0};
	}
	r->revision = r->next_revision = NULL;
}

bool reload_is_for_revision(const struct reload *r)
{
	return r->revision != NULL;
}

/* --- freeing old generations --- */

static void on_poll(evutil_socket_t fd, short what, void *arg)
{
	struct reload *r = arg;
	struct socket_set *set;

	(void)fd;
	(void)what;
	if (r->deps.process->phase != PROCESS_SERVING)
		return;
	while ((set = sockets_next_to_leave(r->deps.sockets, mono_now())) != NULL)
		workers_broadcast(
			r->deps.workers, &(struct worker_command){.kind = WORKER_RELEASE_SOCKET,
						 .socket = set->number});
	if (sockets_has(r->deps.sockets, SOCKET_SET_RETIRED))
		schedule_poll(r);
	if (r->parse && !r->reader.is_running)
		finish_reload(r);
}

void reload_on_socket_released(struct reload *r, uint32_t socket)
{
	if (sockets_gave_up(r->deps.sockets, socket) && r->parse)
		schedule_poll(r);
}

/* Access records refer to their generation, so write them before freeing it. */
void reload_tick(struct reload *r)
{
	const struct reload_deps *deps = &r->deps;
	bool freed = false;

	qsbr_reclaim(deps->snapshots);
	list_for_each_safe (it, &deps->process->generations->alive) {
		struct generation *g = container_of(it, struct generation, in_all);

		if (g == deps->process->generation || !generation_is_over(g))
			continue;
		access_log_drain(deps->access_log);
		generation_free(g);
		freed = true;
	}
	if (freed)
		load_sweep(deps->load, deps->process->generations);
}

/* --- setup and teardown --- */

struct reload *reload_new(const struct reload_deps *deps)
{
	struct reload *r = calloc(1, sizeof(*r));

	if (!r)
		return NULL;
	r->deps = *deps;
	list_init(&r->waiting);
	list_init(&r->next);
	r->poll_timer = evtimer_new(deps->base, on_poll, r);
	if (r->poll_timer && thread_job_init(&r->reader, deps->base, read_file, on_read, r))
		return r;
	reload_free(r);
	return NULL;
}

void reload_free(struct reload *r)
{
	if (!r)
		return;
	thread_job_release(&r->reader);
	parse_job_free(r->parse);
	event_free_if(r->poll_timer);
	free(r);
}
