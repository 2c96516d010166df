/* Finds out for `diagnose` where the name resolves. It never connects to those addresses. */
#include "control/admin/diagnose/internal.h"

#include "config/advice/advice.h"
#include "control/backends/dns/lookup.h"
#include "control/cluster/vip_remote.h"
#include "control/core/process.h"
#include "control/core/timer.h"
#include "control/core/workers/workers.h"
#include "control/monitoring/stats/recent.h"
#include "control/monitoring/stats/sampler.h"
#include "net/local_addr.h"

#include <stdlib.h>
#include <string.h>

enum { WAIT_MS = 1000, ADDRESSES_SHOWN = 4 };

/* Each record type has its own lookup, because a combined one drops the IPv6 addresses that this
 * node cannot reach. */
struct query {
	struct resolution *resolution;
	const char *type;
	struct dns_lookup *lookup;
	const struct dns_result *result; /* NULL: no response yet */

	/* Set while the report is written. */
	bool has_own;
	const struct addr *foreign; /* the first address that the cluster does not have */
};

struct resolution {
	struct query a, aaaa;
	struct event *limit;
	struct command *cmd;
	bool is_complete, is_awaited;
};

/* --- the lookups --- */

static void complete(struct resolution *r)
{
	bool was_awaited = r->is_awaited;

	r->is_complete = true;
	r->is_awaited = false;
	if (was_awaited)
		command_resume(r->cmd);
}

static void on_result(void *arg, const struct dns_result *result)
{
	struct query *q = arg;

	q->result = result;
	if (q->resolution->a.result && q->resolution->aaaa.result)
		complete(q->resolution);
}

static void on_limit(evutil_socket_t fd, short what, void *arg)
{
	(void)fd;
	(void)what;
	complete(arg);
}

/* The final dot turns off this node's search domains, which clients do not have. */
static bool start_query(struct query *q, const char *name, enum config_dns_family family)
{
	static const struct dns_answer none;
	const struct command *cmd = q->resolution->cmd;
	struct config_dns conf = cmd->deps->process->config->dns;
	char absolute[HOSTNAME_SIZE + 1];

	snprintf(absolute, sizeof(absolute), "%s.", name);
	conf.family = family;
	q->lookup = dns_lookup_start(
		&(struct dns_request){cmd->deps->base, absolute, &none, on_result, q}, &conf);
	return q->lookup != NULL;
}

/* Tests whether clients would look the name up in DNS as it is. */
static bool is_dns_name(const struct config *c, const char *name)
{
	const char *top = strrchr(name, '.');

	for (size_t i = 0; i < c->n_listeners; i++)
		if (c->listeners[i].mode == MODE_TCP && strcasecmp(c->listeners[i].name, name) == 0)
			return false;
	return top && !text_eq(top, ".local") && !text_eq(top, ".localhost") && name[0] != '*' &&
	       !config_is_srv(name) && !hostname_is_address(span_str(name));
}

struct resolution *diagnose_resolve_start(struct command *cmd, const struct diagnosis *d)
{
	struct resolution *r;

	if (d->check || !cmd->deps->resolver || !is_dns_name(cmd->deps->process->config, d->normal))
		return NULL;
	r = calloc(1, sizeof(*r));
	if (!r)
		return NULL;
	r->cmd = cmd;
	r->a = (struct query){.resolution = r, .type = "A"};
	r->aaaa = (struct query){.resolution = r, .type = "AAAA"};
	r->limit = evtimer_new(cmd->deps->base, on_limit, r);
	if (r->limit && timer_add_ms(r->limit, WAIT_MS) == 0 &&
		start_query(&r->a, d->normal, DNS_FAMILY_IPV4) &&
		start_query(&r->aaaa, d->normal, DNS_FAMILY_IPV6))
		return r;
	diagnose_resolve_free(r);
	return NULL;
}

bool diagnose_resolve_wait(struct resolution *r)
{
	if (!r || r->is_complete)
		return false;
	r->is_awaited = r->cmd->waiting = true;
	return true;
}

void diagnose_resolve_free(struct resolution *r)
{
	if (!r)
		return;
	event_free_if(r->limit);
	dns_lookup_free(r->a.lookup);
	dns_lookup_free(r->aaaa.lookup);
	free(r);
}

/* --- whether clients arrive --- */

static bool host_has_requests(struct command *cmd, const struct diagnosis *d)
{
	size_t n_failures;

	free(failures_list(d->failures, d->normal, false, &n_failures));
	return n_failures > 0 || diagnose_next_site(cmd, d, &(size_t){0});
}

static bool has_recent_visitor(struct command *cmd, const struct diagnosis *d)
{
	uint64_t now_ms = mono_now().us / 1000;
	const struct site *site;

	for (size_t at = 0; (site = diagnose_next_site(cmd, d, &at));)
		for (const struct exchange *e = site->exchanges;
			e < site->exchanges + EXCHANGES_PER_SITE; e++)
			if (e->count > 0 && now_ms - e->last_ms < EXCHANGE_RECENT_MS &&
				!addr_is_loopback(&e->last.client))
				return true;
	return false;
}

/* The counters include the test requests, so only a surplus proves that there are clients. */
static bool route_has_clients(struct command *cmd, const struct failure *route)
{
	const struct config *c = cmd->deps->process->config;
	const struct backend *b = diagnose_find_backend(cmd, route->backend);
	struct recent_counts recent;
	uint64_t tests = 0, accepted = 0;

	for (unsigned i = 0; i < c->n_listeners; i++) {
		/* A busy backend may serve only other hosts. */
		if (text_eq(c->listeners[i].name, route->listener) &&
			c->listeners[i].mode == MODE_HTTP && b &&
			!host_has_requests(cmd, cmd->state))
			return false;
		tests += failures_traps_set(cmd->deps->failures, c->listeners[i].name);
		if (text_eq(c->listeners[i].name, route->listener))
			accepted = workers_sum_listener(cmd->deps->workers, i,
				offsetof(struct counters_listener, accepted));
	}
	if (!b)
		return accepted > tests;
	recent_backend(sampler_recent(cmd->deps->sampler), b, &recent);
	return recent.finished > tests;
}

/* A route without a backend has only its listener's counter, which includes other hosts. It is
 * therefore used only if no route of the name has a backend. */
static bool may_have_clients(struct command *cmd, const struct diagnosis *d)
{
	bool has_backend = false, is_used = false;

	for (unsigned i = 0; i < d->n_trials; i++)
		if (d->trials[i].owner[0])
			return true; /* a standby cannot know */
	for (unsigned i = 0; i < d->n_trials + d->n_untried; i++) {
		const struct failure *route =
			i < d->n_trials ? &d->trials[i].route : &d->untried[i - d->n_trials];
		bool has_clients = route_has_clients(cmd, route);

		if (route->backend[0] && has_clients)
			return true;
		has_backend |= route->backend[0] != '\0';
		is_used |= has_clients;
	}
	return is_used && !has_backend;
}

/* --- the report --- */

/* Returns what has the address in this cluster, or NULL. */
static const char *holder_of(struct command *cmd, const struct addr *a)
{
	struct cluster *cl = cmd->deps->cluster;
	struct vip_remote vips[VIP_REMOTE_MAX];
	size_t n = vip_remote_list(cl, vips);

	if (config_is_shared_ip(cmd->deps->process->config, a))
		return "a VIP";
	for (size_t i = 0; i < n; i++)
		if (addr_ip_eq(a, &vips[i].conf.addr))
			return "a VIP";
	if (addr_is_loopback(a))
		return "loopback";
	if (addr_is_local(a))
		return "this node";
	for (size_t i = 0; i < cluster_members(cl); i++) {
		const struct cluster_member *m = cluster_member_at(cl, i);

		if (addr_ip_among(a, m->public_addresses.all, m->public_addresses.n))
			return m->self ? "this node" : m->name;
		if (addr_ip_eq(a, &m->addr))
			return m->name;
	}
	return NULL;
}

static bool has_no_record(const struct query *q)
{
	return q->result && !q->result->transient && q->result->answer.n == 0;
}

static void write_records(struct command *cmd, struct query *q)
{
	size_t n = q->result ? q->result->answer.n : 0;
	char ip[ADDR_TEXT_MAX];

	textbuf_fmt(cmd->out, "dns %s: ", q->type);
	if (has_no_record(q))
		textbuf_str(cmd->out, "none");
	else if (n == 0)
		textbuf_fmt(cmd->out, "unknown (%s)",
			q->result ? q->result->error : "no response in time");
	for (size_t i = 0; i < n; i++) {
		const struct addr *a = &q->result->answer.records[i].addr;
		const char *holder = holder_of(cmd, a);

		q->has_own |= holder && !addr_is_loopback(a);
		if (!holder && !q->foreign)
			q->foreign = a;
		if (i < ADDRESSES_SHOWN)
			textbuf_fmt(cmd->out, "%s%s (%s)", i > 0 ? ", " : "", addr_format_ip(a, ip),
				holder ? holder : "not this node");
	}
	if (n > ADDRESSES_SHOWN)
		textbuf_fmt(cmd->out, " and %zu more", n - ADDRESSES_SHOWN);
	textbuf_char(cmd->out, '\n');
}

/* Tests whether a correct record would explain the clients that arrive. A foreign A record beside a
 * correct AAAA record is usual behind NAT, and members may have addresses that this node does not know. */
static bool is_stray(const struct resolution *r, const struct query *q)
{
	return q->has_own ? cluster_members(r->cmd->deps->cluster) <= 1 : r->a.has_own;
}

static void report_foreign(struct diagnosis *d, const struct query *q, bool has_clients)
{
	bool is_partial = is_stray(d->resolution, q);
	char ip[ADDR_TEXT_MAX];

	if (!q->foreign || (has_clients && !is_partial))
		return;
	textbuf_fmt(remark(d),
		"the %s record of %s points to %s, which is not an address of this node\n"
		"    possible cause: %s\n"
		"    possible remedy: none, if that is your router, CDN or other balancer and it "
		"forwards the name; otherwise correct or remove the %s record\n",
		q->type, d->normal, addr_format_ip(q->foreign, ip),
		is_partial ? "another record is correct, so only some clients may go to another "
			     "machine"
			   : "clients may go to another machine; few or none have arrived here "
			     "recently",
		q->type);
}

void diagnose_resolution(struct command *cmd, struct diagnosis *d, bool is_served)
{
	struct resolution *r = d->resolution;
	bool has_clients;

	if (!r)
		return;
	write_records(cmd, &r->a);
	write_records(cmd, &r->aaaa);
	if (!is_served)
		return;
	has_clients = has_recent_visitor(cmd, d) || may_have_clients(cmd, d);
	report_foreign(d, &r->a, has_clients);
	report_foreign(d, &r->aaaa, has_clients);
	if (!has_clients && has_no_record(&r->a) && has_no_record(&r->aaaa))
		textbuf_fmt(remark(d),
			"%s has no A or AAAA record\n"
			"    possible cause: clients cannot find the site, unless they use other "
			"nameservers or a hosts file\n"
			"    possible remedy: create a record with the address at which clients "
			"reach this "
			"node\n",
			d->normal);
}
