#include "control/monitoring/broken_hosts/internal.h"

#include "control/monitoring/site_test/site_test.h"

#include <stdlib.h>

enum {
	/* Only the first successes of a period are sampled, so a shorter gap between them means nothing. */
	QUIET_MS = 3 * SAMPLE_PERIOD_MS,
	UNKNOWN_HOST_MIN =
		12, /* the streak for a host that may be invented, unless a browser asks */
	RETEST_BROKEN_MS = 10000,
	RETEST_SOUND_MS = 60000,
};

static uint64_t now_ms(void)
{
	return mono_now().us / 1000;
}

static struct streak *streak_of(struct site *site, enum site_fault fault)
{
	return fault == SITE_REFUSES ? &site->refusals : &site->redirects;
}

static bool has_answered(const struct site *site, uint64_t now)
{
	return site->answered_ms != 0 && now - site->answered_ms < EXCHANGE_KEPT_MS;
}

static bool backend_knows_other_host(const struct broken_hosts *e, const struct sample *s)
{
	uint64_t now = now_ms();

	for (size_t i = 0; s->backend[0] && i < e->table.n; i++) {
		const struct site *other = e->table.sites[i];

		if (!has_answered(other, now) || text_eq(other->host, s->host))
			continue;
		for (size_t k = 0; k < EXCHANGES_PER_SITE; k++)
			if (text_eq(other->exchanges[k].last.backend, s->backend))
				return true;
	}
	return false;
}

/* An application rightly refuses the names that scanners invent for a wildcard, and their bare addresses. */
static bool is_real_host(
	const struct broken_hosts *e, const struct site *site, const struct sample *s)
{
	return site_is_known(site) ||
	       (!hostname_is_address(span_str(site->host)) && !backend_knows_other_host(e, s));
}

static bool is_suspicious(const struct broken_hosts *e, const struct site *site,
	const struct streak *run, struct sighting good)
{
	bool is_likely = site_is_known(site) || run->last.use == SAMPLE_FOR_PAGE;

	return run->count >= (is_likely ? STREAK_MIN : UNKNOWN_HOST_MIN) &&
	       run->last.generation == e->deps.process->generation->number &&
	       !is_seen(e, good, QUIET_MS);
}

static enum site_fault suspicion_of(const struct broken_hosts *e, const struct site *site)
{
	if (site->fault != SITE_SOUND)
		return site->fault;
	if (is_suspicious(e, site, &site->refusals, site->accepted))
		return SITE_REFUSES;
	/* Only "/" is ever tested, and that belongs to the route without a path. */
	return is_suspicious(e, site, &site->redirects, site->succeeded) && !site->route_path[0]
		       ? SITE_LOOPS
		       : SITE_SOUND;
}

/* Many sites refuse "/" on purpose: an API with 400, and a private site with 403. */
static bool confirms_refusal(const struct site *site, const struct site_result *r)
{
	if (r->symptom != SYMPTOM_REFUSED)
		return false;
	if (site->fault == SITE_REFUSES)
		return true;
	if (r->status == 403)
		return r->is_cured && r->mentions_host;
	return r->mentions_host || site->serves_root || (r->is_cured && !r->has_other_host) ||
	       !has_answered(site, now_ms());
}

static void judge(struct broken_hosts *e, struct site *site, const struct site_result *r)
{
	bool is_loop = e->suspicion == SITE_LOOPS;

	if (site->fault != SITE_SOUND && (r->status == 0 || r->status >= 500))
		return; /* that is no repair */
	if (!(is_loop ? r->symptom == SYMPTOM_LOOP : confirms_refusal(site, r))) {
		if (site->fault == SITE_LOOPS)
			site->loops.count = 0;
		site->fault = SITE_SOUND;
		site->serves_root |= status_is_success(r->status);
		streak_of(site, e->suspicion)->count = 0;
		return;
	}
	if (!e->tries_changes) /* the advice of the first test still holds */
		return;
	site->fault = e->suspicion;
	/* A front page that has worked before is not refused on purpose. */
	site->is_confirmed = r->certainty == FIX_CONFIRMED ||
			     (site->serves_root && (r->is_cured || r->mentions_host));
	if (is_loop)
		snprintf(site->advice, sizeof(site->advice), "visitors get %s; %s: %s", r->what.buf,
			certainty_remedy_label(r->certainty), r->fix.buf);
	else if (!r->is_cured)
		snprintf(site->advice, sizeof(site->advice),
			"visitors%s%s get only %u from the application, and no tested change "
			"helps: unless that is intended, run `diagnose %s`",
			site->route_path[0] ? " of " : "", site->route_path, r->status, site->host);
	else
		snprintf(site->advice, sizeof(site->advice),
			"visitors%s%s get only %u, %sbecause %s: %s",
			site->route_path[0] ? " of " : "", site->route_path, r->status,
			site->is_confirmed ? "" : "possibly ", r->cause.buf, r->fix.buf);
}

static void on_tested(void *arg)
{
	struct broken_hosts *e = arg;
	struct site *site = exchange_table_find(&e->table, e->suspect.host, e->suspect.route_path);
	const struct site_result *r = site_test_result(e->test);

	/* A visitor may have been served meanwhile. After a reload, the test is due again at once. */
	if (site && streak_of(site, e->suspicion)->count >= STREAK_MIN &&
		is_seen(e, site->tested, RETEST_SOUND_MS))
		judge(e, site, r);
	site_test_free(e->test);
	e->test = NULL;
	broken_hosts_publish(e);
}

/* A route with conditions is not meant for the test's plain GET, and a folder is no application. */
static bool allows_test(const struct page *p)
{
	if (p->route->match || p->route->files)
		return false;
	return !p->backend || p->backend->conf->site_test;
}

static void start_test(struct broken_hosts *e, struct site *site, enum site_fault suspicion)
{
	struct streak *run = streak_of(site, suspicion);
	struct site_test_setup setup = {.base = e->deps.base,
		.servers = e->deps.servers,
		.failures = e->deps.failures,
		.tries_protocols = true,
		.done = on_tested,
		.arg = e};

	e->tries_changes = site->fault != suspicion || !is_seen(e, site->tested, EXCHANGE_KEPT_MS);
	site->tested = (struct sighting){now_ms(), e->deps.process->generation->number};
	if (now_ms() - run->last_ms >= EXCHANGE_KEPT_MS || !is_real_host(e, site, &run->last) ||
		!site_test_aim(&setup, &run->last) || !allows_test(&setup.page)) {
		site->fault = SITE_SOUND;
		run->count = 0;
		return;
	}
	setup.is_direct = suspicion == SITE_REFUSES;
	setup.examines =
		e->tries_changes ? 1u << (setup.is_direct ? SYMPTOM_REFUSED : SYMPTOM_LOOP) : 0;
	e->suspect = run->last;
	e->suspicion = suspicion;
	e->test = site_test_start(&setup);
}

/* Returns the suspected site that has waited longest for its test, or NULL. */
static struct site *next_suspect(const struct broken_hosts *e, bool only_known)
{
	struct site *next = NULL;

	for (size_t i = 0; i < e->table.n; i++) {
		struct site *site = e->table.sites[i];

		if ((!only_known || site_is_known(site)) && suspicion_of(e, site) != SITE_SOUND &&
			(!next || site->tested.ms < next->tested.ms) &&
			!is_seen(e, site->tested,
				site->fault == SITE_SOUND ? RETEST_SOUND_MS : RETEST_BROKEN_MS))
			next = site;
	}
	return next;
}

static void start_next_test(struct broken_hosts *e, bool only_known)
{
	struct site *site;

	while (!e->test && e->deps.process->phase == PROCESS_SERVING &&
		(site = next_suspect(e, only_known)))
		start_test(e, site, suspicion_of(e, site));
}

/* The worker has removed what looks like a secret from the URLs. The site's own name is public. */
static void mask_sample(const struct redact_secrets *secrets, struct sample *s)
{
	char *own_host = s->leaves_host ? NULL : strstr(s->location, s->host);

	redact_known(secrets, own_host ? own_host + strlen(s->host) : s->location);
	redact_known(secrets, s->path);
	if (s->has_wrong_type)
		redact_quote(secrets, span_str(s->content_type), s->content_type,
			sizeof(s->content_type));
	if (s->allow_origin[0] && !text_eq(s->allow_origin, s->origin))
		redact_quote(secrets, span_str(s->allow_origin), s->allow_origin,
			sizeof(s->allow_origin));
}

void broken_hosts_on_samples(struct broken_hosts *e, const struct sample *all, size_t n)
{
	uint64_t now = now_ms();

	for (size_t i = 0; i < n; i++) {
		struct sample s = all[i];

		mask_sample(&e->deps.process->config->secrets, &s);
		exchange_table_add(&e->table, &s, now);
	}
	start_next_test(e, true); /* invented names must not cause more than one test a second */
}

void broken_hosts_tick(struct broken_hosts *e)
{
	start_next_test(e, false);
	failing_tick(e);
	broken_hosts_publish(e);
}

const struct exchange_table *broken_hosts_table(const struct broken_hosts *e)
{
	return &e->table;
}

struct broken_hosts *broken_hosts_new(const struct broken_hosts_deps *deps)
{
	struct broken_hosts *e = calloc(1, sizeof(*e));

	if (!e)
		return NULL;
	e->deps = *deps;
	list_init(&e->failing);
	return e;
}

void broken_hosts_free(struct broken_hosts *e)
{
	if (!e)
		return;
	site_test_free(e->test);
	exchange_table_release(&e->table);
	failing_release(e);
	free(e);
}
