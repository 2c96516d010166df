/* Chooses the Host header of an HTTP check without health.host. The check's page may be on the site's
 * virtual host, or on the default one, which gets the server's own name or address. The first check
 * sends both, and so does one after a failure. Later ones take turns among those that pass. */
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
	p->host.is_second = false;
	p->target.gets_site_host = has_choice(p) && p->host.next != PROBE_HOST_SERVER;
}

static bool passes(const struct probe_outcome *o)
{
	return check_statuses[o->result.status].ok;
}

/* One page may vary a little, as when it has the time or the Host in it. */
static bool pages_differ(const struct probe_host *h)
{
	const struct probe_page *a = &h->site.page, *b = &h->server.page;

	return h->site.result.code != h->server.result.code || a->type != b->type ||
	       a->length < b->length - b->length / 4 || b->length < a->length - a->length / 4;
}

static bool server_hangs(const struct probe_host *h)
{
	return h->server.has_passed && h->server.result.status == CHECK_L7TIMEOUT;
}

/* Tests whether a request fails the check, whatever the other Host gets. Other failures only show that
 * the page is not served under that Host. */
static bool is_fatal(const struct probe_host *h, const struct probe_outcome *o)
{
	if (passes(o))
		return false;
	if (o == &h->site)
		return o->has_passed;
	return o->result.code >= 500 || h->has_two_pages || server_hangs(h);
}

static void plan_after_pass(struct probe_host *h)
{
	if (!passes(&h->site)) /* with a 5xx, the site may still be starting */
		h->next = h->site.result.code >= 500 ? PROBE_HOST_BOTH : PROBE_HOST_SERVER;
	else if (!passes(&h->server))
		h->next = PROBE_HOST_SITE;
	else if (pages_differ(h) != h->has_two_pages)
		h->next = PROBE_HOST_BOTH;
	else
		h->next = h->next == PROBE_HOST_SITE ? PROBE_HOST_SERVER : PROBE_HOST_SITE;
}

static struct check_result conclude(struct probe_host *h, const struct probe_outcome *last)
{
	const struct probe_outcome *decisive = last;
	struct check_result result;

	if (!passes(last) && !is_fatal(h, last))
		decisive = passes(&h->server) ? &h->server : &h->site;
	if (h->is_second && passes(&h->site) && passes(&h->server))
		h->has_two_pages = pages_differ(h);
	if (passes(decisive))
		plan_after_pass(h);
	else /* two timeouts in each check would delay the detection of a hang */
		h->next = last == &h->server && server_hangs(h) && !h->site.has_passed
				  ? PROBE_HOST_SERVER
				  : PROBE_HOST_BOTH;
	result = decisive->result;
	result.hosts_differ =
		h->has_two_pages || (h->is_second && passes(&h->site) && !passes(decisive));
	return result;
}

bool probe_host_wants_retry(struct probe *p)
{
	struct probe_host *h = &p->host;
	struct probe_outcome *o = p->target.gets_site_host ? &h->site : &h->server;

	if (!has_choice(p) || p->state < PROBE_SENDING_REQUEST) {
		h->next = PROBE_HOST_BOTH;
		return false;
	}
	o->result = p->result;
	o->page = p->page;
	o->has_passed |= passes(o);
	if (h->is_second || is_fatal(h, o) || (passes(o) && h->next != PROBE_HOST_BOTH)) {
		p->result = conclude(h, o);
		return false;
	}
	h->is_second = true;
	p->target.gets_site_host = !p->target.gets_site_host;
	return true;
}
