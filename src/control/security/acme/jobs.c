/* Runs orders and requests for renewal information, and applies their results. */
#include "config-build.h"

#include "base/redact.h"
#include "config/lease.h"
#include "config/schema/acme.h"
#include "control/core/event_log.h"
#include "control/security/acme/advice.h"
#include "control/security/acme/internal.h"
#include "control/security/acme/runner.h"

#include <errno.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>

enum { WAIT_MS = 10000, ASK_AGAIN_S = 60 * 60, NO_ARI_S = 24 * 60 * 60 };

enum job_wait {
	WAIT_NOTHING,
	WAIT_ATTEMPT_SAVED,
	WAIT_ACCOUNT_SAVED,
	WAIT_CHALLENGE_SERVED,
};

struct job {
	struct acme *acme;
	struct entry *entry; /* NULL once the result is known */
	bool is_order, is_internal;
	char name[HOSTNAME_SIZE], step[32];
	json_t *request;
	struct config_lease *lease; /* of the configuration that `request` was made for */
	uint64_t timeout_ms;	    /* of the same configuration */
	struct acme_hash cert;	    /* the entry's certificate at the start */
	struct acme_helper *helper;
	enum job_wait wait;
	struct mono waiting_since;
	struct acme_hash challenge; /* the latest one */
};

/* --- requests --- */

static json_t *strings_json(const char *const *all, size_t n)
{
	json_t *array = json_array();

	for (size_t i = 0; i < n; i++)
		json_array_append_new(array, json_string(all[i]));
	return array;
}

/* The keeper adds the configured settings. */
static json_t *order_json(const struct acme *a, const struct entry *e)
{
	const struct account *account = account_current(a);
	const json_t *known = account ? account->json : NULL;

	return json_pack("{s:o,s:s,s:s,s:s}", "names", strings_json(e->wanted.names, e->wanted.n),
		"key_type", config_acme_key_type_name(acme_settings(a)->key_type), "account_key",
		json_text_of(known, "key"), "account_url", json_text_of(known, "url"));
}

static json_t *issue_json(const struct acme *a, const struct entry *e)
{
	json_t *roots = json_array(), *request;
	char *chain;

	for (size_t i = 0; roots && i < a->roots.n; i++) {
		const struct blob *b = &a->roots.all[i].blob;
		json_auto_t *root = json_loadb(b->text, b->size, 0, NULL);

		/* The helper would take an empty list as the request for a new root. */
		if (json_array_append(roots, json_object_get(root, "key")) != 0) {
			json_decref(roots);
			return NULL;
		}
	}
	chain = e->cert ? cert_pem(e->cert, false) : NULL;
	request = json_pack("{s:i,s:s,s:o,s:s,s:o,s:s?}", "version", 1, "job", "issue", "names",
		strings_json(e->wanted.names, e->wanted.n), "key_type",
		config_acme_key_type_name(acme_settings(a)->key_type), "roots", roots,
		"certificate", chain);
	free(chain);
	return request;
}

/* An imported certificate may serve several entries, and the CA lets only one order replace it. */
static json_t *request_json(const struct acme *a, const struct entry *e, bool is_order)
{
	const struct config_acme *conf = acme_settings(a);
	bool has_cert = e->cert && (!is_order || e->cert->n_names <= e->wanted.n);
	char *chain = has_cert ? cert_pem(e->cert, false) : NULL;
	json_t *request = json_pack("{s:i,s:s,s:s,s:s?}", "version", 1, "job",
		is_order ? "order" : "renewal_info", "directory", conf->directory, "certificate",
		chain);

	free(chain);
	if (!is_order || json_object_update_new(request, order_json(a, e)) == 0)
		return request;
	json_decref(request);
	return NULL;
}

/* --- results --- */

static void wait_for(struct job *job, enum job_wait wait)
{
	job->wait = wait;
	job->waiting_since = mono_now();
}

/* The process may keep running for a while, to remove its DNS records. */
static void release_entry(struct job *job)
{
	if (!job->entry)
		return;
	job->entry->job = NULL;
	job->entry->phase = PHASE_IDLE;
	job->entry = NULL;
	job->wait = WAIT_NOTHING;
	challenges_remove(job->acme, job, 0, NULL);
	acme_changed(job->acme, CHANGED_ENTRY);
}

/* Another node may have delivered a certificate during the job. */
static bool is_outdated(const struct job *job)
{
	return !acme_hash_eq(job->cert, job->entry->blob.hash);
}

/* From these steps on, the CA may have issued a certificate, which counts against its limits even
 * if it never arrives. Any failure then gets the long backoff of a refusal. */
static bool may_have_issued(const struct job *job)
{
	return strcmp(job->step, "finalize") == 0 || strcmp(job->step, "download") == 0;
}

static void fail(struct job *job, const char *kind, const char *message, int64_t retry_after)
{
	struct entry *e = job->entry;
	char text[SCHEDULE_ERROR_SIZE], when[LOG_TIME_MAX];

	format_printable(text, sizeof(text), message);
	if (is_outdated(job)) {
		log_info("acme", "%s: a job for the previous certificate failed: %s", job->name,
			text);
	} else if (!job->is_order) {
		/* The cause may be local, so the request stays due for the other nodes. */
		e->ask_again = acme_now_ms() / 1000 + ASK_AGAIN_S;
		if (retry_after > 0)
			schedule_ask_after(&e->schedule, acme_now_ms(), retry_after);
		log_info("acme", "%s: no renewal information: %s", job->name, text);
	} else {
		/* The event log gets the first failure that has a cause. */
		if (!e->schedule.failing_since ||
			strcmp(e->schedule.error, SCHEDULE_INTERRUPTED) == 0)
			event_log_add(job->acme->deps.event_log, "ordering %s failed: %s",
				job->name, text);
		schedule_fail(&e->schedule, acme_now_ms(), may_have_issued(job) ? "ca" : kind, text,
			retry_after, randombytes_random());
		log_time((uint64_t)schedule_next_order(&e->schedule, entry_validity(e)) * 1000000,
			when);
		log_warning("acme", "%s: the order failed: %s; next attempt at %s", job->name, text,
			when);
	}
	release_entry(job);
}

/* A Retry-After before the order is about the whole CA or the account. */
static void on_error(struct job *job, const json_t *event)
{
	const char *step = json_text_of(event, "step");
	int64_t retry_after = format_number(event, "retry_after");
	bool is_ca_fault = text_eq(json_text_of(event, "problem"), "serverInternal");
	char message[SCHEDULE_ERROR_SIZE];
	struct acme *a = job->acme;

	if (job->is_order && retry_after > 0 &&
		(strcmp(step, "directory") == 0 || strcmp(step, "account") == 0))
		for (size_t i = 0; i < a->n_wanted; i++)
			if (!a->wanted[i]->is_internal)
				schedule_hold(&a->wanted[i]->schedule, acme_now_ms(), retry_after);
	snprintf(message, sizeof(message), "%s%s", json_text_of(event, "message"),
		is_ca_fault ? ACME_ADVICE_CA_FAULT : "");
	fail(job, json_text_of(event, "kind"), message, retry_after);
}

/* Returns the certificates and the key of an event as one malloc'd string, or NULL. */
static char *pem_of(const json_t *event, const char *member)
{
	char *pem;

	return asprintf(&pem, "%s\n%s", json_text_of(event, member), json_text_of(event, "key")) < 0
		       ? NULL
		       : pem;
}

static void on_certificate(struct job *job, const json_t *event)
{
	char *pem = pem_of(event, "chain"), why[CERT_WHY_MAX] = "out of memory",
	     until[LOG_TIME_MAX];
	struct entry *e = job->entry;
	int64_t now_ms = acme_now_ms(), third;
	bool ok = pem && entry_set_pem(job->acme, e, pem,
				 now_ms > e->issued_ms ? now_ms : e->issued_ms + 1, why);

	if (pem)
		sodium_memzero(pem, strlen(pem));
	free(pem);
	if (!ok) {
		char message[CERT_WHY_MAX + 64];

		snprintf(message, sizeof(message), "cannot use the new certificate: %s", why);
		fail(job, "ca", message, 0);
		return;
	}
	/* By a clock that is ahead, each new certificate is due at once. Do not use up the CA's rate limit. */
	third = (e->cert->not_after - e->cert->not_before) / 3;
	if (e->obtained >= e->cert->not_after - third)
		e->obtained += third;
	acme_serve_now(job->acme);
	log_notice("acme", "%s: certificate issued, valid until %s", job->name,
		log_time((uint64_t)e->cert->not_after * 1000000, until));
	event_log_add(job->acme->deps.event_log, "certificate for %s issued", job->name);
	release_entry(job);
}

static void on_renewal_info(struct job *job, const json_t *event)
{
	struct schedule *s = &job->entry->schedule;
	bool is_supported = json_is_true(json_object_get(event, "supported"));
	char url[256];

	format_printable(url, sizeof(url), json_text_of(event, "explanation_url"));
	if (url[0])
		log_notice("acme", "%s: the CA explains its renewal window at %s", job->name, url);
	if (!is_outdated(job)) {
		schedule_set_window(s, acme_now_ms(), format_number(event, "start"),
			format_number(event, "end"), randombytes_random());
		schedule_ask_after(s, acme_now_ms(),
			is_supported ? format_number(event, "retry_after") : NO_ARI_S);
	}
	release_entry(job);
}

/* --- other events --- */

static void abort_job(struct job *job, const char *message)
{
	fail(job, "internal", message, 0);
	acme_helper_cancel(job->helper);
}

static void on_account(struct job *job, const json_t *event)
{
	if (account_set(job->acme, json_text_of(job->request, "directory"),
		    json_text_of(event, "key"), json_text_of(event, "url")))
		wait_for(job, WAIT_ACCOUNT_SAVED);
	else
		abort_job(job, "cannot store the account");
}

/* A peer's root may have arrived since the job began. The next attempt then signs with that one. */
static void on_root(struct job *job, const json_t *event)
{
	if (job->acme->roots.n > 0) {
		job->entry->schedule = (struct schedule){.updated_ms = acme_now_ms()};
		release_entry(job);
		acme_helper_cancel(job->helper);
	} else if (root_create(job->acme, json_text_of(event, "pem"))) {
		wait_for(job, WAIT_ACCOUNT_SAVED);
	} else {
		abort_job(job, "cannot store the root");
	}
}

static void on_challenge(struct job *job, const json_t *event)
{
	const char *type = json_text_of(event, "type");
	struct blob b = {0};
	char *pem;

	if (strcmp(type, "dns-01") == 0) {
		acme_helper_confirm(job->helper);
		return;
	}
	pem = pem_of(event, "certificate");
	if (blob_set_json(&b, json_pack("{s:s,s:s,s:s,s:s,s:s}", "challenge", type, "name",
				      json_text_of(event, "name"), "token",
				      json_text_of(event, "token"), "key_authorization",
				      json_text_of(event, "key_authorization"), "pem", pem)) &&
		challenge_add(job->acme, span_of(b.text, b.size), job, 0)) {
		job->challenge = b.hash;
		wait_for(job, WAIT_CHALLENGE_SERVED);
	} else {
		abort_job(job, "cannot serve the challenge");
	}
	blob_clear(&b);
	free(pem);
}

static void on_step(struct job *job, const json_t *event)
{
	format_printable(job->step, sizeof(job->step), json_text_of(event, "step"));
	log_debug("acme", "%s: %s", job->name, job->step);
}

static void on_event(void *arg, const json_t *event)
{
	static const struct {
		const char *name;
		void (*handle)(struct job *job, const json_t *event);
	} handlers[] = {
		{"step", on_step},
		{"account", on_account},
		{"root", on_root},
		{"challenge", on_challenge},
		{"certificate", on_certificate},
		{"renewal_info", on_renewal_info},
		{"error", on_error},
	};
	const char *name = json_text_of(event, "event");
	struct job *job = arg;

	if (strcmp(name, "warning") == 0) {
		char text[SCHEDULE_ERROR_SIZE];

		format_printable(text, sizeof(text), json_text_of(event, "message"));
		log_warning("acme", "%s: %s", job->name, text);
	}
	for (size_t i = 0; job->entry && i < sizeof(handlers) / sizeof(handlers[0]); i++)
		if (strcmp(name, handlers[i].name) == 0)
			handlers[i].handle(job, event);
}

/* --- life --- */

static void free_job(struct job *job)
{
	struct acme *a = job->acme;

	release_entry(job);
	for (size_t i = 0; i < ACME_JOBS_MAX; i++)
		if (a->jobs[i] == job)
			a->jobs[i] = NULL;
	acme_helper_free(job->helper);
	json_decref(job->request);
	config_lease_drop(job->lease);
	free(job);
	acme_changed(a, 0);
}

static void on_ended(void *arg, const char *how)
{
	struct job *job = arg;
	char message[128];

	snprintf(message, sizeof(message), "aegislb-acme %s without a result", how);
	if (job->entry)
		fail(job, "internal", message, 0);
	free_job(job);
}

static void on_not_started(void *arg, int error)
{
	struct job *job = arg;
	char message[PATH_MAX + 128];

	snprintf(
		message, sizeof(message), "cannot run %s: %s", job->acme->program, strerror(error));
	if (job->entry)
		fail(job, "internal", message, 0);
	free_job(job);
}

/* Frees the job on failure. */
static void start_helper(struct job *job)
{
	const struct acme_helper_hooks hooks = {on_event, on_ended, on_not_started, job};
	const struct acme *a = job->acme;

	errno = ENOMEM;
	job->helper = job->request ? acme_helper_start(a->deps.base, job->lease->id, job->request,
					     job->timeout_ms, &hooks)
				   : NULL;
	if (!job->helper)
		on_not_started(job, errno);
}

/* Orders run one at a time until there is an account, so that they do not create several. The
 * same holds for the root of the internal CA, whose jobs are too short to need more than one slot. */
bool jobs_have_room(const struct acme *a, const struct entry *e)
{
	const struct account *account = account_current(a);
	size_t n = 0;

	for (size_t i = 0; i < ACME_JOBS_MAX; i++)
		n += a->jobs[i] && a->jobs[i]->is_internal == e->is_internal;
	if (e->is_internal || !account || !json_text_of(account->json, "url")[0] ||
		acme_uses_hook(a))
		return n == 0;
	return n < ACME_ORDERS_MAX;
}

static struct job *new_job(struct acme *a, struct entry *e, bool is_order)
{
	size_t slot = 0;
	struct job *job;

	while (slot < ACME_JOBS_MAX && a->jobs[slot])
		slot++;
	job = slot < ACME_JOBS_MAX ? malloc(sizeof(*job)) : NULL;
	if (!job)
		return NULL;
	*job = (struct job){.acme = a,
		.entry = e,
		.is_order = is_order,
		.is_internal = e->is_internal,
		.step = "start",
		.request = e->is_internal ? issue_json(a, e) : request_json(a, e, is_order),
		.lease = config_lease_use(a->deps.process->config->lease),
		.timeout_ms = config_acme_timeout_ms(acme_settings(a)),
		.cert = e->blob.hash};
	memcpy(job->name, e->name, sizeof(job->name));
	return e->job = a->jobs[slot] = job;
}

void job_order(struct acme *a, struct entry *e)
{
	struct job *job = new_job(a, e, true);
	char shown[256];

	if (!job)
		return;
	if (e->schedule.is_running)
		log_warning("acme", "%s: the previous order was interrupted", e->name);
	log_info("acme", "%s: ordering a certificate from %s", e->name,
		e->is_internal ? "the internal CA"
			       : redact(acme_settings(a)->directory, shown, sizeof(shown)));
	e->phase = PHASE_ORDERING;
	schedule_start(&e->schedule, acme_now_ms());
	wait_for(job, WAIT_ATTEMPT_SAVED);
	acme_changed(a, CHANGED_ENTRY);
}

void job_ask_renewal_info(struct acme *a, struct entry *e)
{
	struct job *job = new_job(a, e, false);

	if (job)
		start_helper(job);
}

const char *job_step(const struct job *job)
{
	return job->step;
}

/* Neither a stuck disk nor a stuck node may stop an order for long. */
static bool may_continue(const struct job *job)
{
	const struct acme *a = job->acme;
	bool is_late = acme_is_older(job->waiting_since, WAIT_MS);
	const char *lacking;

	if (job->wait != WAIT_CHALLENGE_SERVED)
		return is_late || (!a->is_saving && !(a->changes & CHANGED_STORAGE));
	lacking = peers_lacking(a, job->challenge);
	if (lacking && is_late)
		log_warning("acme",
			"%s: node %s has not confirmed the challenge; validation may fail",
			job->name, lacking);
	return is_late || (!lacking && !(a->changes & CHANGED_CHALLENGES));
}

bool jobs_continue(struct acme *a)
{
	bool is_waiting = false;

	for (size_t i = 0; i < ACME_JOBS_MAX; i++) {
		struct job *job = a->jobs[i];

		if (!job || job->wait == WAIT_NOTHING)
			continue;
		if (!may_continue(job)) {
			is_waiting = true;
			continue;
		}
		job->wait = WAIT_NOTHING;
		if (job->helper)
			acme_helper_confirm(job->helper);
		else
			start_helper(job);
	}
	return is_waiting;
}

void jobs_cancel(struct acme *a)
{
	for (size_t i = 0; i < ACME_JOBS_MAX; i++) {
		struct job *job = a->jobs[i];

		if (job && job->helper) {
			release_entry(job);
			acme_helper_cancel(job->helper);
		} else if (job) {
			free_job(job);
		}
	}
}

void jobs_free(struct acme *a)
{
	for (size_t i = 0; i < ACME_JOBS_MAX; i++)
		if (a->jobs[i])
			free_job(a->jobs[i]);
}
