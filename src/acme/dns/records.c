#include "acme/dns/records.h"

#include "acme/dns/cloudflare.h"
#include "acme/dns/hook.h"
#include "acme/dns/propagation.h"
#include "acme/dns/query.h"
#include "acme/text.h"
#include "base/bug.h"

#include <errno.h>
#include <string.h>
#include <unistd.h>

#define LEFT_BEHIND "a challenge record may remain in DNS"

enum { CACHED_SECONDS_MAX = 60 };

struct records {
	struct channel *ch;
	const struct job *job;
	struct cloudflare *cloudflare; /* NULL: the job's program */
	char *owner;		       /* identifies the account and the certificate */
	struct record list[JOB_NAMES_MAX];
	struct mono cached_until[JOB_NAMES_MAX]; /* of the removed records */
	size_t n, n_removed;
};

struct records *records_new(struct channel *ch, struct http *http, const struct job *job)
{
	const char *program = job->dns.program;
	struct cloudflare *cloudflare = program ? NULL : cloudflare_new(ch, http, job);
	struct records *r;

	if (!program && !cloudflare)
		return NULL;
	if (program && access(program, X_OK) != 0) {
		fail(&ch->failure, FAILURE_CONFIG, "cannot run %s: %s", program, strerror(errno));
		return NULL;
	}
	r = must(malloc(sizeof(*r)));
	*r = (struct records){.ch = ch, .job = job, .cloudflare = cloudflare};
	return r;
}

void records_free(struct records *r)
{
	for (size_t i = 0; i < r->n; i++) {
		free(r->list[i].name);
		free(r->list[i].value);
	}
	if (r->cloudflare)
		cloudflare_free(r->cloudflare);
	free(r->owner);
	free(r);
}

/* The daemon may order two certificates at once if they differ in any of these settings. */
void records_begin(struct records *r, const char *account)
{
	const struct job *job = r->job;
	AUTO_STRING names = must(json_dumps(job->requested, JSON_COMPACT));
	AUTO_STRING input = text_format(
		"%s %s %s %s", account, names, job->key_type, job->profile ? job->profile : "");

	r->owner = text_digest(input);
}

bool records_add(struct records *r, const char *domain, const char *key_authorization)
{
	char *name = propagation_find_name(r->ch, &r->job->dns, domain);
	struct record *record;

	if (!name)
		return false;
	/* A provider that fails may still have created the record, so it is listed first. */
	BUG_ON(r->n == JOB_NAMES_MAX);
	record = &r->list[r->n++];
	*record = (struct record){.name = name, .value = text_digest(key_authorization)};
	if (r->cloudflare)
		return cloudflare_create(r->cloudflare, r->owner, name, record->value);
	return hook_run(r->ch, r->job->dns.program, "present", name, record->value);
}

/* The CA's resolver may still have the value that it validated earlier at the same name. */
static bool await_expiry(struct records *r, const char *name)
{
	for (size_t i = 0; i < r->n_removed; i++) {
		if (strcmp(r->list[i].name, name) == 0 &&
			!channel_sleep(r->ch, mono_diff_us(mono_now(), r->cached_until[i]) / 1000))
			return false;
	}
	return true;
}

bool records_await(struct records *r)
{
	const struct job_dns *dns = &r->job->dns;
	const struct record *first = &r->list[r->n_removed];
	const size_t n = r->n - r->n_removed;

	channel_step(r->ch, "propagation", "waiting for %zu TXT record%s to propagate", n,
		n == 1 ? "" : "s");
	return (dns->propagation_timeout == 0 || propagation_await(r->ch, dns, first, n)) &&
	       channel_sleep(r->ch, dns->propagation_delay * 1000ULL) &&
	       await_expiry(r, first->name);
}

/* Runs the hook for each record that remains. Returns false if the job must end. */
static bool clean_up_hook(struct records *r)
{
	for (; r->n_removed < r->n; r->n_removed++) {
		const struct record *record = &r->list[r->n_removed];

		if (hook_run(r->ch, r->job->dns.program, "cleanup", record->name, record->value))
			continue;
		if (failure_is_final(&r->ch->failure))
			return false;
		channel_warn(r->ch, LEFT_BEHIND);
	}
	return true;
}

bool records_withdraw(struct records *r, bool has_more)
{
	const struct job_dns *dns = &r->job->dns;
	const char *name = r->list[r->n_removed].name;
	uint64_t ttl = has_more ? query_txt_ttl(r->ch, dns->resolvers, dns->n_resolvers, name) : 0;

	r->cached_until[r->n_removed] = mono_add_ms(
		mono_now(), 1000 * (ttl < CACHED_SECONDS_MAX ? ttl : CACHED_SECONDS_MAX));
	return clean_up_hook(r);
}

/* A name that needed no challenge may have the record of a job that was killed after validation. */
static bool add_all_zones(struct records *r)
{
	for (size_t i = 0; i < r->job->n_names; i++) {
		const char *domain = r->job->names[i] + (r->job->names[i][0] == '*' ? 2 : 0);
		AUTO_STRING name = propagation_find_name(r->ch, &r->job->dns, domain);

		if (!name || !cloudflare_add_zone(r->cloudflare, name))
			return false;
	}
	return true;
}

void records_remove(struct records *r, bool issued)
{
	if (!r->owner)
		return;
	if (r->cloudflare) {
		if (issued && r->n < r->job->n_names && !add_all_zones(r))
			channel_warn(r->ch, "cannot look for the records of earlier orders");
		if (!cloudflare_remove(r->cloudflare, r->owner))
			channel_warn(r->ch, LEFT_BEHIND);
	} else if (!clean_up_hook(r)) {
		channel_warn(r->ch, LEFT_BEHIND);
	}
}
