/* Runs a pass as jobs of aegislb-acme (doc/internals/acme-helper.md#dns-records). */
#include "control/failover/dns/internal.h"

#include "config/lease.h"
#include "control/core/event_log.h"
#include "control/core/json.h"
#include "control/security/acme/runner.h"

#include <errno.h>

enum { CONFLICTS_MAX = 4 };
enum { ZONES_MS = 3600000 }; /* a name may have moved to another zone */
enum { JOB_TIMEOUT_MS = 20000 + 1000 * CONFIG_DNS_FAILOVER_NAMES_MAX };

static void start_job(struct dns_failover *f, const char *job, json_t *changes);

void dns_pass_cancel(struct dns_failover *f)
{
	acme_helper_free(f->pass.helper);
	config_lease_drop(f->pass.lease);
	f->pass = (struct dns_pass){0};
}

static void end_pass(struct dns_failover *f, enum dnssync_result result)
{
	bool was_failing = f->is_failing;
	/* A single failure is no fault, unless nothing has worked yet. */
	unsigned tolerated =
		f->pass.is_conflict && !was_failing ? CONFLICTS_MAX : f->read_wall_us != 0;
	struct mono now = mono_now();

	dnssync_end(f->sync, now, result, f->pass.retry_after_s);
	dns_pass_cancel(f);
	dns_failover_publish(f, now);
	f->is_failing = dnssync_failures(f->sync) > tolerated;
	if (f->is_failing == was_failing)
		return;
	if (was_failing)
		log_notice("dns_failover", "the DNS provider's API works again");
	else
		log_warning("dns_failover", "%s; retrying", f->error);
	event_log_add(f->deps.events, "dns_failover: %s",
		was_failing ? "the DNS provider's API works again" : f->error);
}

/* --- reading --- */

static bool read_record(const json_t *json, struct dnssync_record *ret)
{
	struct addr a;

	if (!addr_parse_ip(json_text_of(json, "address"), &a))
		return false;
	*ret = (struct dnssync_record){
		.ttl = (uint32_t)json_integer_value(json_object_get(json, "ttl")),
		.is_proxied = json_is_true(json_object_get(json, "proxied"))};
	addr_to_ipv6(&a, ret->ip.bytes);
	snprintf(ret->id, sizeof(ret->id), "%s", json_text_of(json, "id"));
	snprintf(ret->comment, sizeof(ret->comment), "%s", json_text_of(json, "comment"));
	return true;
}

static void read_name(struct dns_failover *f, size_t i, const json_t *json, struct mono now)
{
	const json_t *list = json_object_get(json, "records");
	const char *name = dns_failover_conf(f)->names[i];
	struct dnssync_record records[DNSSYNC_RECORDS_MAX];
	size_t n = 0;

	if (!json_is_array(list) || strcmp(json_text_of(json, "name"), name) != 0) {
		json_object_set_new(f->name_errors, name, json_string(json_text_of(json, "error")));
		return dnssync_skip_name(f->sync, i);
	}
	json_object_set(f->zones, name, json_object_get(json, "zone"));
	for (size_t k = 0; k < json_array_size(list) && n < DNSSYNC_RECORDS_MAX; k++)
		n += read_record(json_array_get(list, k), &records[n]);
	dnssync_set_records(f->sync, now, i, records, n);
}

static void read_names(struct dns_failover *f, const json_t *names)
{
	json_auto_t *errors_before = f->name_errors;
	struct mono now = mono_now();
	const char *name;
	json_t *error;

	json_decref(f->zones);
	f->zones = json_object();
	f->name_errors = json_object();
	dns_failover_update(f, now);
	for (size_t i = 0; i < dns_failover_conf(f)->n_names; i++)
		read_name(f, i, json_array_get(names, i), now);
	f->read_wall_us = log_wall_us();
	json_object_foreach(f->name_errors, name, error)
	{
		if (!json_object_get(errors_before, name))
			log_warning("dns_failover", "%s is left alone: %s", name,
				json_string_value(error));
	}
}

/* --- changing --- */

static json_t *change_json(const struct dns_failover *f, const struct dnssync_change *c)
{
	const char *name = dns_failover_conf(f)->names[c->name];
	const struct dnssync_record *r = &c->record;
	char ip[ADDR_TEXT_MAX];

	if (c->action == DNSSYNC_DELETE)
		return json_pack("{s:s,s:s,s:s}", "action", "delete", "name", name, "id", r->id);
	if (c->action == DNSSYNC_MARK)
		return json_pack("{s:s,s:s,s:s,s:s}", "action", "mark", "name", name, "id", r->id,
			"comment", r->comment);
	return json_pack("{s:s,s:s,s:s,s:I,s:b,s:s}", "action", "add", "name", name, "address",
		dns_failover_format(r->ip, ip), "ttl", (json_int_t)r->ttl, "proxied", r->is_proxied,
		"comment", r->comment);
}

/* A deletion is safe only together with its mark, so a change that cannot be encoded fails the pass. */
static void make_changes(struct dns_failover *f)
{
	const struct dnssync_change *changes;
	struct mono now = mono_now();
	json_t *list;
	size_t n;

	dns_failover_update(f, now);
	n = dnssync_plan(f->sync, now, &changes);
	if (n == 0)
		return end_pass(f, DNSSYNC_DONE);
	dns_failover_publish(f, now);
	f->pass.is_changing = true;
	list = json_array();
	for (size_t i = 0; i < n; i++)
		json_array_append_new(list, change_json(f, &changes[i]));
	if (json_array_size(list) == n)
		return start_job(f, "change_records", list);
	json_decref(list);
	snprintf(f->error, sizeof(f->error), "cannot encode the changes of the records");
	end_pass(f, DNSSYNC_FAILED);
}

/* --- the jobs --- */

static void on_event(void *arg, const json_t *event)
{
	const char *kind = json_text_of(event, "event");
	const json_t *applied = json_object_get(event, "changes");
	struct dns_failover *f = arg;

	if (strcmp(kind, "records") == 0 && !f->pass.is_changing)
		read_names(f, json_object_get(event, "names"));
	for (size_t i = 0; strcmp(kind, "applied") == 0 && i < json_array_size(applied); i++)
		dnssync_applied(f->sync, mono_now(),
			(size_t)json_integer_value(json_array_get(applied, i)));
	f->pass.has_result |= strcmp(kind, f->pass.is_changing ? "changed" : "records") == 0;
	if (strcmp(kind, "error") != 0)
		return;
	f->pass.has_error = true;
	f->pass.is_conflict = strcmp(json_text_of(event, "kind"), "conflict") == 0;
	f->pass.retry_after_s = (unsigned)json_integer_value(json_object_get(event, "retry_after"));
	snprintf(f->error, sizeof(f->error), "%s", json_text_of(event, "message"));
}

static void on_ended(void *arg, const char *how)
{
	struct dns_failover *f = arg;

	if (!f->pass.has_result && !f->pass.has_error)
		snprintf(f->error, sizeof(f->error), "aegislb-acme %s without a result", how);
	if (f->pass.has_result && !f->pass.is_changing)
		make_changes(f);
	else
		end_pass(f, f->pass.has_result ? DNSSYNC_DONE : DNSSYNC_FAILED);
}

static void on_not_started(void *arg, int error)
{
	struct dns_failover *f = arg;

	snprintf(f->error, sizeof(f->error), "cannot run aegislb-acme: %s", strerror(error));
	end_pass(f, DNSSYNC_FAILED);
}

/* Takes `changes`, which may be NULL. */
static void start_job(struct dns_failover *f, const char *job, json_t *changes)
{
	const struct acme_helper_hooks hooks = {on_event, on_ended, on_not_started, f};
	json_t *input = json_pack("{s:i,s:s,s:O*,s:o*}", "version", 1, "job", job, "zones",
		f->zones, "changes", changes);

	acme_helper_free(f->pass.helper);
	f->pass.has_result = false;
	errno = ENOMEM;
	f->pass.helper = input ? acme_helper_start(f->deps.base, f->pass.lease->id, input,
					 JOB_TIMEOUT_MS, &hooks)
			       : NULL;
	if (!f->pass.helper)
		on_not_started(f, errno);
	json_decref(input);
}

void dns_pass_start(struct dns_failover *f)
{
	if (mono_reached(mono_now(), f->zones_expire_at)) {
		json_object_clear(f->zones);
		f->zones_expire_at = mono_add_ms(mono_now(), ZONES_MS);
	}
	f->pass.lease = config_lease_use(f->deps.process->config->lease);
	start_job(f, "read_records", NULL);
}
