/* Chooses the Host header of an HTTP check without health.host. The check's page may be on the site's
 * virtual host, or on the default one, which gets the server's own name or address. A site that has
 * the page decides alone. A site that serves every path proves little, so both must then pass. */
#include "control/backends/health/probe_io_internal.h"

#include "base/fnv.h"
#include "tls/client.h"

static bool has_choice(const struct probe *p)
{
	const struct probe_plan *plan = p->plan;

	return plan->http && plan->health->site_host && !p->target.has_health_port &&
	       !(plan->backend_tls && plan->backend_tls->follows_host);
}

static uint32_t hash_subject(const struct probe *p)
{
	const struct config_health *h = p->plan->health;
	uint32_t hash = fnv32(FNV32_START, span_of(&p->addr, sizeof(p->addr)));

	return fnv32(fnv32(hash, span_str(h->site_host)), span_str(h->path));
}

void probe_host_begin(struct probe *p)
{
	uint32_t subject = has_choice(p) ? hash_subject(p) : 0;

	if (subject != p->host.subject)
		p->host = (struct probe_host){.subject = subject};
	p->host.is_second = p->target.gets_missing_path = false;
	p->target.gets_site_host = has_choice(p) && p->host.next != PROBE_HOST_SERVER;
}

static bool passes(const struct probe_outcome *o)
{
	return check_statuses[o->result.status].ok;
}

static bool is_same_kind(const struct probe_outcome *a, const struct probe_outcome *b)
{
	return a->result.code == b->result.code && a->page.type == b->page.type;
}

/* One page may vary a little, as when it has the time or the Host in it. */
static bool pages_differ(const struct probe_host *h)
{
	uint64_t a = h->site.page.length, b = h->server.page.length;

	return !is_same_kind(&h->site, &h->server) || a < b - b / 4 || b < a - a / 4;
}

static bool server_hangs(const struct probe_host *h)
{
	return h->server.has_passed && h->server.result.status == CHECK_L7TIMEOUT;
}

/* Other failures of the server's own Host only show that the page is not served under it. */
static bool server_fails(const struct probe_host *h)
{
	return !passes(&h->server) &&
	       (h->server.result.code >= 500 || h->has_two_pages || server_hangs(h));
}

static bool hosts_differ(const struct probe_host *h)
{
	return h->has_two_pages || (passes(&h->site) && server_fails(h));
}

/* --- the requests of one check --- */

static bool needs_other_host(const struct probe_host *h, const struct probe_outcome *first)
{
	if (passes(first))
		return h->next == PROBE_HOST_BOTH;
	if (first == &h->site)
		return !first->has_passed;
	return passes(&h->site) ? !server_hangs(h) : !server_fails(h);
}

/* Every site has this page. */
static bool checks_start_page(const struct probe *p)
{
	return text_eq(p->plan->health->path, "/");
}

static bool needs_missing_path(const struct probe *p)
{
	const struct probe_host *h = &p->host;

	return h->is_second && passes(&h->site) && hosts_differ(h) && !h->has_tried_missing_path &&
	       !checks_start_page(p);
}

static void record_missing_path(struct probe *p)
{
	const struct probe_outcome missing = {.result = p->result, .page = p->page};
	struct probe_host *h = &p->host;

	h->has_tried_missing_path = true;
	if (p->state >= PROBE_SENDING_REQUEST && p->result.status != CHECK_L7TIMEOUT)
		h->serves_every_path = passes(&missing) && is_same_kind(&missing, &h->site);
}

static void record_page(struct probe *p, struct probe_outcome *o)
{
	struct probe_host *h = &p->host;

	o->result = p->result;
	o->page = p->page;
	o->has_passed |= passes(o);
	if (h->is_second && passes(&h->site) && passes(&h->server))
		h->has_two_pages = pages_differ(h);
}

/* --- the result, and the next check --- */

static const struct probe_outcome *decisive_of_both(const struct probe_host *h)
{
	if (passes(&h->site))
		return h->serves_every_path && server_fails(h) ? &h->server : &h->site;
	return !h->site.has_passed && (passes(&h->server) || server_fails(h)) ? &h->server
									      : &h->site;
}

/* Taking turns delays the detection of a failure, so only Hosts with the same page do it. */
static enum probe_host_turn turn_after_pass(const struct probe *p)
{
	const struct probe_host *h = &p->host;

	if (!passes(&h->site)) /* with a 5xx, the site may still be starting */
		return h->site.result.code >= 500 ? PROBE_HOST_BOTH : PROBE_HOST_SERVER;
	if (h->serves_every_path && (h->has_two_pages || !passes(&h->server)))
		return PROBE_HOST_BOTH;
	if (h->has_two_pages)
		return PROBE_HOST_SITE;
	if (!passes(&h->server)) /* a brief 5xx must not leave a lasting notice */
		return h->server.has_passed && h->server.result.code >= 500 ? PROBE_HOST_BOTH
									    : PROBE_HOST_SITE;
	if (checks_start_page(p))
		return PROBE_HOST_SITE;
	if (pages_differ(h))
		return PROBE_HOST_BOTH;
	return h->next == PROBE_HOST_SITE ? PROBE_HOST_SERVER : PROBE_HOST_SITE;
}

static void conclude(struct probe *p, const struct probe_outcome *decisive)
{
	struct probe_host *h = &p->host;

	p->result = decisive->result;
	p->result.hosts_differ =
		h->is_second || passes(decisive) ? hosts_differ(h) : h->has_two_pages;
	if (passes(decisive)) {
		h->next = turn_after_pass(p);
		return;
	}
	/* Two timeouts in each check would delay the detection of a hang. */
	h->next = server_hangs(h) && !h->site.has_passed ? PROBE_HOST_SERVER : PROBE_HOST_BOTH;
	h->has_tried_missing_path = false;
}

bool probe_host_wants_retry(struct probe *p)
{
	struct probe_host *h = &p->host;
	struct probe_outcome *o = p->target.gets_site_host ? &h->site : &h->server;

	if (!has_choice(p) || (!h->is_second && p->state < PROBE_SENDING_REQUEST)) {
		h->next = PROBE_HOST_BOTH;
		h->has_tried_missing_path = false;
		return false;
	}
	if (p->target.gets_missing_path)
		record_missing_path(p);
	else
		record_page(p, o);
	if (!h->is_second && needs_other_host(h, o)) {
		h->is_second = true;
		p->target.gets_site_host = !p->target.gets_site_host;
		return true;
	}
	if (needs_missing_path(p)) {
		p->target.gets_site_host = p->target.gets_missing_path = true;
		return true;
	}
	conclude(p, h->is_second ? decisive_of_both(h) : o);
	return false;
}
