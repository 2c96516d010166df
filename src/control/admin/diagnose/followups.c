/* The part of `diagnose` that follows each test request further, and repeats what has failed for visitors:
 * see monitoring/site_test/site_test.h. */
#include "config-build.h"

#include "control/admin/diagnose/internal.h"

#include "control/monitoring/broken_hosts/broken_hosts.h"

enum { ALL_SYMPTOMS = ~0 };

static struct followup *start(
	struct command *cmd, struct diagnosis *d, struct site_test_setup *setup)
{
	struct followup *f = &d->followups[d->n_followups];

	if (d->n_followups == FOLLOWUPS_MAX)
		return NULL;
	setup->base = cmd->deps->base;
	setup->failures = d->failures;
	setup->done = diagnose_finish_one;
	setup->arg = cmd;
	f->test = site_test_start(setup);
	if (!f->test)
		return NULL;
	d->n_followups++;
	d->n_running++;
	return f;
}

static bool find_page(
	struct command *cmd, const struct diagnosis *d, const struct trial *t, struct page *ret)
{
	struct url url;

	if (!url_of_request(t->is_tls, span_str(d->normal), t->path, &url))
		return false;
	url.port = t->to.port;
	page_find(cmd->deps->servers, &url, t->route.listener, ret);
	return ret->is_served;
}

/* Tests for the redirect from HTTP to the page that another test request has already got. */
static bool leads_to_other_trial(
	const struct diagnosis *d, const struct page *p, const struct probe_record *r)
{
	struct url to;

	if (p->url.is_https || !symptom_redirect_target(p, r, &to) || !to.is_https ||
		!text_eq(to.host, p->url.host) || !text_eq(to.target, p->url.target))
		return false;
	for (unsigned i = 0; i < d->n_trials; i++)
		if (d->trials[i].is_tls)
			return true;
	return false;
}

static void follow_trial(struct command *cmd, struct diagnosis *d, struct trial *t)
{
	struct site_test_setup setup = {.servers = cmd->deps->servers,
		.response = test_request_result(t->request),
		.examines = ALL_SYMPTOMS};
	const struct site *site =
		exchange_table_find(broken_hosts_table(cmd->deps->broken_hosts), d->normal, "");
	unsigned status = setup.response->status;
	struct followup *f;

	/* This node's own refusals are failures, which have their advice. Only an access rule may hide a fault. */
	if (t->owner[0] || !find_page(cmd, d, t, &setup.page) ||
		leads_to_other_trial(d, &setup.page, setup.response) ||
		(t->trap.caught.count > 0 && status != 0 &&
			!(setup.page.is_guarded && (status == 401 || status == 403))) ||
		(t->may_reach_member && status >= 400))
		return;
	for (const struct trial *other = d->trials; other < d->trials + d->n_trials; other++)
		if (other->owner[0] || other->is_forwarded)
			setup.vip = other->to;
	/* An API has no page at "/". Another Host would only reach another site of its server. */
	if (!d->has_path && site &&
		diagnose_is_current(cmd, site->succeeded.ms, site->succeeded.generation)) {
		setup.examines &= ~(1u << SYMPTOM_NOT_FOUND);
		d->has_no_root = !site->serves_root;
	}
	f = start(cmd, d, &setup);
	if (f)
		f->trial = t;
}

static bool has_trial_of(const struct diagnosis *d, const struct sample *s)
{
	for (const struct trial *t = d->trials; t < d->trials + d->n_trials; t++)
		if (text_eq(t->route.backend, s->backend) &&
			test_request_result(t->request)->status == s->status &&
			t->trap.caught.count == 0)
			return true;
	return false;
}

/* Uses the operator's path in place of "/", if its test request has passed the route's access rules. */
static void use_named_path(struct command *cmd, const struct diagnosis *d, struct page *p)
{
	for (const struct trial *t = d->trials; t < d->trials + d->n_trials; t++) {
		struct page named;

		if (!t->owner[0] && t->trap.caught.count == 0 && find_page(cmd, d, t, &named) &&
			named.route == p->route &&
			page_has_admitted(&named, test_request_result(t->request)->status))
			memcpy(p->url.target, named.url.target, sizeof(p->url.target));
	}
}

/* The test request may not have met the visitors' fault: it is no WebSocket, comes from this node, and may
 * go to another server. */
static void repeat_exchange(struct command *cmd, struct diagnosis *d, const struct sample *s)
{
	struct site_test_setup setup = {.servers = cmd->deps->servers,
		.is_websocket = s->kind == SAMPLE_WEBSOCKET,
		.tries_protocols = s->kind != SAMPLE_WEBSOCKET,
		.expected = s->status};
	struct followup *f;

	if ((!setup.is_websocket && !s->is_empty_page && has_trial_of(d, s)) ||
		!site_test_aim(&setup, s))
		return;
	setup.examines =
		1u << SYMPTOM_NO_WEBSOCKET | 1u << SYMPTOM_REFUSED | 1u << SYMPTOM_DEFAULT_SITE;
	setup.page.is_for_stranger = true;
	use_named_path(cmd, d, &setup.page);
	f = start(cmd, d, &setup);
	if (f)
		f->visitors_status = s->status;
}

void diagnose_followups_start(struct command *cmd, struct diagnosis *d)
{
	const struct site *site;

	for (unsigned i = 0; i < d->n_trials; i++)
		follow_trial(cmd, d, &d->trials[i]);
	for (size_t at = 0; (site = diagnose_next_site(cmd, d, &at));) {
		const struct exchange *websocket = diagnose_refused_websocket(cmd, site);

		if (site->refusals.last_ms != 0 &&
			(site->refusals.count > 0 ||
				diagnose_is_current(cmd, site->refusals.last_ms,
					site->refusals.last.generation)))
			repeat_exchange(cmd, d, &site->refusals.last);
		for (const struct exchange *e = site->exchanges;
			e < site->exchanges + EXCHANGES_PER_SITE; e++)
			if (e->last.is_empty_page && diagnose_exchange_stands(cmd, site, e))
				repeat_exchange(cmd, d, &e->last);
		if (websocket)
			repeat_exchange(cmd, d, &websocket->last);
	}
}

/* --- the report --- */

static bool is_worth_reporting(const struct diagnosis *d, const struct followup *f)
{
	const struct site_result *r = site_test_result(f->test);

	if (r->symptom == SYMPTOM_NONE || (d->has_no_root && r->symptom == SYMPTOM_NOT_FOUND))
		return false;
	if (d->has_no_root && r->symptom == SYMPTOM_REFUSED && !r->mentions_host &&
		(!r->is_cured || r->has_other_host))
		return false;
	/* WebSockets usually have another path, so a refusal at "/" alone shows nothing. */
	if (!f->trial)
		return r->status == f->visitors_status &&
		       (r->is_cured || r->symptom == SYMPTOM_REFUSED);
	/* Behind an access rule, the application may expect the identity of a user. */
	return !diagnose_has_mismatch(d, f->trial) &&
	       (r->is_cured || !r->is_direct || r->symptom > SYMPTOM_NOT_FOUND);
}

/* The redirect from HTTP to HTTPS is not followed, so the HTTPS request stands for both. */
bool diagnose_has_sound_page(const struct diagnosis *d, const struct sample *s)
{
	for (const struct followup *f = d->followups; f < d->followups + d->n_followups; f++) {
		const struct site_result *r = site_test_result(f->test);

		if (f->trial && r->symptom == SYMPTOM_NONE && r->status / 100 == 2 &&
			(text_eq(f->trial->route.listener, s->listener) ||
				(f->trial->is_tls && !s->is_https)))
			return true;
	}
	return false;
}

static bool is_written(const struct textbuf *out, const struct textbuf *text)
{
	return out->len > 0 && memmem(out->buf, out->len, text->buf, text->len);
}

void diagnose_followups(struct command *cmd, struct diagnosis *d)
{
	for (const struct followup *f = d->followups; f < d->followups + d->n_followups; f++) {
		const struct site_result *r = site_test_result(f->test);
		bool is_reported = is_worth_reporting(d, f);

		if (r->symptom != SYMPTOM_NONE &&
			(is_reported || (f->trial && diagnose_has_mismatch(d, f->trial))))
			d->explained |= 1u << r->symptom;
		if (is_reported && is_written(&d->findings, &r->fix))
			continue;
		if (is_reported || (f->trial && r->symptom == SYMPTOM_NONE))
			textbuf_span(cmd->out, span_of(r->tried.buf, r->tried.len));
		if (!is_reported)
			continue;
		textbuf_str(remark(d), r->what.buf);
		textbuf_str(begin_cause(r->certainty, &d->findings), r->cause.buf);
		textbuf_fmt(begin_remedy(r->certainty, &d->findings), "%s\n", r->fix.buf);
	}
}
