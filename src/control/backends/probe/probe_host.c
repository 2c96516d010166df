/* Chooses the Host header of an HTTP check without health.host. The check's page may be on the site's
 * virtual host, or on the default one, which gets the server's own name or address. Either may pass.
 * But once the site has passed it decides alone, or a default page would hide a dead application. */
#include "control/backends/probe/probe_io_internal.h"

#include "base/fnv.h"
#include "tls/client.h"

enum { BOTH_EVERY = 12 }; /* checks */

static bool has_choice(const struct probe *p)
{
	const struct probe_plan *plan = p->plan;

	return plan->http && plan->health->site_host && !p->target.has_health_port &&
	       !(plan->backend_tls && plan->backend_tls->follows_host);
}

/* Covers the request and what is expected of its response. Earlier results say nothing about a
 * check that a reload has changed. */
static uint32_t hash_subject(const struct probe *p)
{
	const struct config_health *h = p->plan->health;
	uint32_t hash = fnv32(FNV32_START, span_of(&p->addr, sizeof(p->addr)));

	hash = fnv32(fnv32(hash, span_str(probe_plan_method(p->plan))), h->send);
	for (size_t i = 0; i < h->n_headers; i++) {
		hash = fnv32(hash, span_str(h->headers[i].name));
		hash = fnv32(hash, span_str(h->headers[i].value));
	}
	hash = fnv32(hash, span_of(h->expect, h->n_expect * sizeof(*h->expect)));
	hash = fnv32(hash, h->contains);
	return fnv32(fnv32(hash, span_str(h->site_host)), span_str(h->path));
}

void probe_host_begin(struct probe *p)
{
	uint32_t subject = has_choice(p) ? hash_subject(p) : 0;

	if (subject != p->host.subject)
		p->host = (struct probe_host){.subject = subject};
	p->host.is_second = false;
	p->target.gets_site_host = has_choice(p) && !p->host.prefers_server;
}

static bool passes(const struct check_result *r)
{
	return check_statuses[r->status].ok;
}

/* Such a request is not repeated while checks pass: the server may log or mail each one. */
static bool is_refusal(const struct check_result *r)
{
	return !passes(r) && r->code < 500 && r->status != CHECK_L7TIMEOUT;
}

/* Django, Rails and others respond like this to a Host that is not theirs. */
static bool rejects_host(const struct check_result *r)
{
	return !passes(r) && (r->code == 400 || r->code == 403 || r->code == 421);
}

static bool needs_other_host(const struct probe_host *h, const struct check_result *r)
{
	if (passes(r))
		return h->until_both == 0;
	/* Two timeouts in each check would delay the detection of a hang. */
	return h->prefers_server ? r->status != CHECK_L7TIMEOUT : !h->site_has_passed;
}

static void combine_results(struct probe *p, bool was_sent)
{
	struct probe_host *h = &p->host;
	struct check_result site = h->prefers_server ? p->result : h->first;
	struct check_result server = h->prefers_server ? h->first : p->result;

	h->disagree = was_sent && passes(&site) != passes(&server) && !rejects_host(&server);
	h->other_was_refused = was_sent && (is_refusal(&site) || is_refusal(&server));
	/* With a 5xx, the site may still be starting. */
	h->prefers_server = passes(&server) && !passes(&site) && site.code < 500;
	h->until_both = passes(&site) || h->prefers_server ? BOTH_EVERY - 1 : 0;
	p->result = !passes(&site) && (passes(&server) || server.code >= 500) ? server : site;
}

bool probe_host_wants_retry(struct probe *p)
{
	bool was_sent = p->state >= PROBE_SENDING_REQUEST;
	struct probe_host *h = &p->host;

	if (!has_choice(p))
		return false;
	h->site_has_passed |= p->target.gets_site_host && passes(&p->result);
	if (h->is_second) {
		combine_results(p, was_sent);
	} else if (was_sent && needs_other_host(h, &p->result)) {
		h->first = p->result;
		h->is_second = true;
		p->target.gets_site_host = !p->target.gets_site_host;
		return true;
	} else if (!passes(&p->result)) {
		h->until_both = 0;
	} else if (!h->other_was_refused) {
		h->until_both--;
	}
	p->result.hosts_differ = h->disagree && passes(&p->result);
	return false;
}
