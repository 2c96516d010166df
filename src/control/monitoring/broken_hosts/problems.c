/* Lists the hosts that are broken for their visitors, on this node and on the other members. */
#include "control/monitoring/broken_hosts/internal.h"

#include "control/cluster/cluster.h"
#include "control/monitoring/alerts/alerts.h"
#include "control/monitoring/broken_hosts/record.h"
#include "control/monitoring/site_test/page.h"

#include <inttypes.h>
#include <jansson.h>

PROBLEM_KIND(host_broken, PROBLEM_CRITICAL,
	"A host's visitors get [only refusals or a redirect "
	"loop](monitoring.md#broken-hosts). A notice until the node has confirmed the "
	"fault.",
	"Run `diagnose HOST`.");
PROBLEM_KIND(backend_failing, PROBLEM_CRITICAL,
	"More than 10 % of a backend's HTTP requests have [kept "
	"failing](monitoring.md#failing-sites) for `alerts.down_for`, for two clients or on `/`. "
	"On the other members, its subject is the host.",
	"Run `diagnose HOST`, and check the service's log.", .alert = ALERTS_BACKEND_FAILING);
PROBLEM_KIND(websockets_refused, PROBLEM_NOTICE,
	"The application refuses every WebSocket from its own pages. Expired sessions cause that "
	"too.",
	"Run `diagnose HOST`.");

void broken_hosts_explain_offload(const struct sample *s, bool is_finding, struct textbuf *out)
{
	char ip[ADDR_TEXT_MAX];

	/* Any client can claim HTTPS, so an alert must not suggest its address. */
	textbuf_fmt(out,
		"a proxy or CDN seems to send HTTPS visitors to the HTTP port (usually port "
		"80)%smake it connect by HTTPS (Cloudflare: the SSL mode \"Full\"); or, only if %s "
		"is your proxy, set "
		"trusted_proxies and client_address on listener %s, which lets anyone at that "
		"address claim any scheme and client address",
		is_finding ? "\n    possible remedy: " : ": ",
		is_finding ? addr_format_ip(&s->peer, ip) : "it", s->listener);
}

static bool is_current(const struct broken_hosts *e, const struct streak *run, uint32_t count)
{
	return run->count >= count &&
	       is_seen(e, (struct sighting){run->last_ms, run->last.generation},
		       EXCHANGE_RECENT_MS);
}

/* A test request must confirm a fault. It cannot take the way through a proxy in front, so such a loop is a fault
 * once it hits more clients than one visitor has addresses. */
static bool is_broken(
	const struct broken_hosts *e, const struct site *site, struct broken_host *ret)
{
	bool is_real = site_is_known(site);

	if (site->fault != SITE_SOUND) {
		ret->breakage = site->fault == SITE_LOOPS ? BROKEN_BY_LOOP : BROKEN_BY_REFUSALS;
		ret->is_fault = is_real && (site->fault == SITE_LOOPS || site->is_confirmed);
	} else if (is_current(e, &site->loops, 1) &&
		   !is_seen(e, site->succeeded, EXCHANGE_RECENT_MS) &&
		   (is_real || page_host_is_named(e->deps.process->config, site->host))) {
		ret->breakage = BROKEN_BY_LOOP;
		ret->is_fault =
			site->loops.last.claims_https && site->loops.n_clients == STREAK_CLIENTS;
	} else if (is_real && site->refusals.count < STREAK_MIN &&
		   is_current(e, &site->websockets, STREAK_MIN) &&
		   !is_seen(e, site->upgraded, EXCHANGE_RECENT_MS)) {
		ret->breakage = BROKEN_WEBSOCKETS;
		ret->is_fault = false;
	} else {
		return false;
	}
	snprintf(ret->host, sizeof(ret->host), "%s", site->host);
	return true;
}

/* A request over HTTP/1.0 may have no host. */
static const char *host_of(const struct failing *f)
{
	return f->last.host[0] ? f->last.host : "localhost";
}

void broken_hosts_publish(const struct broken_hosts *e)
{
	uint8_t bytes[CLUSTER_VALUE_MAX];
	struct wire_writer w = wire_write(bytes, sizeof(bytes));
	struct broken_host b;

	if (e->deps.process->phase != PROCESS_SERVING)
		return;
	wire_put_u8(&w, BROKEN_HOSTS_VERSION);
	list_for_each (it, &e->failing) {
		const struct failing *f = container_of(it, struct failing, link);

		b = (struct broken_host){.breakage = BROKEN_BY_ERRORS, .is_fault = true};
		snprintf(b.host, sizeof(b.host), "%s", host_of(f));
		if (f->run.is_failing)
			broken_host_write(&w, &b);
	}
	for (int wants_faults = 1; wants_faults >= 0; wants_faults--)
		for (size_t i = 0; i < e->table.n; i++)
			if (is_broken(e, e->table.sites[i], &b) && b.is_fault == wants_faults)
				broken_host_write(&w, &b);
	cluster_publish(e->deps.cluster, CLUSTER_RECORD_BROKEN_HOSTS,
		span_of(bytes, wire_written(&w) > 1 ? wire_written(&w) : 0));
}

/* One pass over the faults, or over the notices. Each host is listed once, whatever its routes and nodes. */
struct pass {
	struct problems *list;
	json_t *listed;
	bool wants_faults;
};

static bool is_new(struct pass *p, const struct broken_host *b, struct problem *ret)
{
	if (b->is_fault != p->wants_faults || json_object_get(p->listed, b->host))
		return false;
	json_object_set_new_nocheck(p->listed, b->host, json_true());
	*ret = b->breakage == BROKEN_WEBSOCKETS	 ? problem_websockets_refused
	       : b->breakage == BROKEN_BY_ERRORS ? problem_backend_failing
						 : problem_host_broken;
	if (!b->is_fault)
		ret->severity = PROBLEM_NOTICE;
	return true;
}

static void report_site(const struct broken_hosts *e, const struct site *site, struct pass *p)
{
	struct textbuf text = {0};
	struct broken_host b;
	struct problem kind;

	if (!is_broken(e, site, &b) || !is_new(p, &b, &kind))
		return;
	if (site->fault != SITE_SOUND) {
		textbuf_str(&text, site->advice);
	} else if (b.breakage == BROKEN_WEBSOCKETS) {
		textbuf_fmt(&text,
			"the application refuses every WebSocket with %u, possibly because of its "
			"Origin check or of expired sessions: `diagnose %s` tests the Origin",
			site->websockets.last.status, site->host);
	} else if (site->loops.last.claims_https) {
		textbuf_str(&text, "visitors get a redirect loop, because ");
		broken_hosts_explain_offload(&site->loops.last, false, &text);
	} else {
		textbuf_fmt(&text, "visitors get a redirect loop: run `diagnose %s%s`", site->host,
			site->route_path);
	}
	if (!text.failed)
		problems_add(p->list, &kind, b.host, "%.*s", (int)text.len, text.buf);
	textbuf_release(&text);
}

static void report_failing(const struct failing *f, struct pass *p)
{
	const struct error_run *run = &f->run;
	uint64_t failed = run->failed + run->period.failed;
	struct problem kind = problem_backend_failing;

	if (!run->is_failing)
		return;
	json_object_set_new_nocheck(p->listed, host_of(f), json_true());
	kind.affects = host_of(f);
	problems_add(p->list, &kind, f->backend,
		"%" PRIu64 " of %" PRIu64 " requests have failed in %" PRIu64
		" s, the last with %u (%s): run `diagnose %s%s`, and check the service's log",
		failed, failed + run->served + run->period.served,
		(mono_now().us / 1000 - run->first_ms) / 1000, f->last.status, f->last.cause,
		host_of(f), f->last.path);
}

static void report_member(
	const struct broken_hosts *e, const struct cluster_member *m, struct pass *p)
{
	static const char *const texts[BREAKAGES] = {"the application refuses all visitors",
		"visitors get a redirect loop", "the application refuses every WebSocket",
		"requests keep failing"};
	struct wire_reader r =
		wire_read(cluster_record(e->deps.cluster, m->id, CLUSTER_RECORD_BROKEN_HOSTS));
	struct broken_host b;
	struct problem kind;

	if (!cluster_is_live(m) || wire_u8(&r) != BROKEN_HOSTS_VERSION)
		return;
	while (broken_host_read(&r, &b)) {
		if (!is_new(p, &b, &kind))
			continue;
		kind.no_alert = true; /* that member raises it */
		problems_add(p->list, &kind, b.host, "%s on %s: run `diagnose %s` there",
			texts[b.breakage], m->name, b.host);
	}
}

void broken_hosts_problems(const struct broken_hosts *e, struct problems *list)
{
	struct pass p = {list, json_object(), true};

	for (int round = 0; round < 2; round++, p.wants_faults = false) {
		for (size_t i = 0; i < e->table.n; i++)
			report_site(e, e->table.sites[i], &p);
		list_for_each (it, &e->failing)
			if (p.wants_faults)
				report_failing(container_of(it, struct failing, link), &p);
		for (size_t i = 1; i < cluster_members(e->deps.cluster); i++)
			report_member(e, cluster_member_at(e->deps.cluster, i), &p);
	}
	json_decref(p.listed);
}
