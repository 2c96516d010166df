/* Shows which addresses are in DNS, and reports what keeps the records from being right. */
#include "control/failover/dns/internal.h"

#include "control/core/json.h"
#include "control/core/problems/problems.h"

enum { TTL_LONG_S = 300, UNFIT_MS = 60000 };

/* --- status --- */

static void write_address(struct textbuf *out, const char *before, struct dnssync_ip ip,
	const struct dnssync_address *of)
{
	char text[ADDR_TEXT_MAX];

	textbuf_fmt(out, "%s%s (%s", before, dns_failover_format(ip, text),
		of ? of->node : "not a member");
	if (of && of->standing != DNSSYNC_SERVING)
		textbuf_fmt(out, " %s", dnssync_standing_text(of->standing));
	textbuf_str(out, ")");
}

static const char *why_unknown(const struct dns_failover *f)
{
	bool has_ticked = f->serving_at.us != 0;

	if (!f->sync && has_ticked)
		return "not managed by this node";
	return f->read_wall_us ? "cannot be managed; see `show problems`" : "not read yet";
}

/* Lists the records, and then the members' other addresses. */
static void write_summary(const struct dns_failover *f, size_t name, struct textbuf *out)
{
	size_t n = 0;
	const struct dnssync_record *records = f->sync ? dnssync_records(f->sync, name, &n) : NULL;
	const struct dnssync_address *a;
	const char *before = "; not in DNS: ";

	if (n == 0)
		textbuf_str(out, records ? "no address" : why_unknown(f));
	for (size_t i = 0; records && i < n; i++)
		write_address(
			out, i > 0 ? ", " : "", records[i].ip, dnssync_owner(f->sync, &records[i]));
	for (size_t i = 0; records && (a = dnssync_announced(f->sync, i)); i++) {
		if (dnssync_find(records, n, a->ip))
			continue;
		write_address(out, before, a->ip, a);
		before = ", ";
	}
}

json_t *dns_failover_json(const struct dns_failover *f)
{
	json_t *names;

	if (!f || dns_failover_conf(f)->n_names == 0)
		return NULL;
	names = json_array();
	for (size_t i = 0; i < dns_failover_conf(f)->n_names; i++) {
		struct textbuf summary = {0};

		write_summary(f, i, &summary);
		json_array_append_new(
			names, json_pack("{s:s,s:s#}", "name", dns_failover_conf(f)->names[i],
				       "summary", summary.buf, (int)summary.len));
		textbuf_release(&summary);
	}
	return json_pack("{s:o,s:o}", "read_at", json_time(f->read_wall_us), "names", names);
}

void dns_failover_text(const struct dns_failover *f, struct textbuf *out)
{
	for (size_t i = 0; f && i < dns_failover_conf(f)->n_names; i++) {
		textbuf_fmt(out, "DNS %s: ", dns_failover_conf(f)->names[i]);
		write_summary(f, i, out);
		textbuf_str(out, "\n");
	}
}

/* --- problems --- */

PROBLEM_KIND(dns_failover_failed, PROBLEM_WARNING,
	"[DNS failover](two-places.md#taking-a-dead-machine-out-of-dns) cannot read or change the "
	"records, so a dead machine could stay in DNS.",
	"Follow the message. Retries continue.");
PROBLEM_KIND(dns_foreign_address, PROBLEM_NOTICE,
	"A name of `dns_failover` has an address that is no member's. That record is left alone.",
	"Delete the record, or add the address to its node's `cluster.public_addresses`.");
PROBLEM_KIND(dns_long_ttl, PROBLEM_NOTICE,
	"A record of `dns_failover` has a TTL above 5 minutes, for which clients may keep using a "
	"dead machine.",
	"Lower the TTL at the DNS provider.");
PROBLEM_KIND(node_drained, PROBLEM_NOTICE, "An operator has taken a node out of DNS.",
	"Run `aegisctl ready NODE`.");

static void report_records(const struct dns_failover *f, size_t i, struct problems *list)
{
	const char *name = dns_failover_conf(f)->names[i];
	size_t n;
	const struct dnssync_record *records = dnssync_records(f->sync, i, &n);
	struct textbuf foreign = {0};
	char ip[ADDR_TEXT_MAX];
	uint32_t ttl = 0;

	for (const struct dnssync_record *r = records; records && r < records + n; r++) {
		if (!dnssync_owner(f->sync, r))
			textbuf_fmt(&foreign, "%s%s", foreign.len ? ", " : "",
				dns_failover_format(r->ip, ip));
		if (!r->is_proxied && r->ttl > ttl)
			ttl = r->ttl;
	}
	if (foreign.len > 0)
		problems_add(list, &problem_dns_foreign_address, name,
			"DNS also has %.*s, which no member has in cluster.public_addresses; "
			"dns_failover leaves that alone, and some visitors go there",
			(int)foreign.len, foreign.buf);
	if (ttl > TTL_LONG_S)
		problems_add(list, &problem_dns_long_ttl, name,
			"the TTL is %u s, so clients can keep using a dead machine for that long; "
			"set it to 60 s at the DNS provider",
			ttl);
	textbuf_release(&foreign);
}

/* As after cloning a machine. The address would stay in DNS while either member works. */
static void report_shared_address(
	struct cluster *cl, const struct cluster_member *m, struct problems *list)
{
	const struct cluster_public_addresses *own = &cluster_member_at(cl, 0)->public_addresses;
	char ip[ADDR_TEXT_MAX];

	for (size_t i = 0; i < own->n; i++)
		if (addr_ip_among(&own->all[i], m->public_addresses.all, m->public_addresses.n))
			return problems_add(list, &problem_dns_failover_failed, m->name,
				"it has %s in cluster.public_addresses, and so has this node; give "
				"each node its own addresses, or forget one that is gone",
				addr_format_ip(&own->all[i], ip));
}

static void report_members(const struct dns_failover *f, struct problems *list)
{
	bool has_public = false;

	for (size_t i = 0; i < cluster_members(f->deps.cluster); i++) {
		const struct cluster_member *m = cluster_member_at(f->deps.cluster, i);

		has_public |= m->public_addresses.n > 0 || !m->has_digest;
		if (!m->self)
			report_shared_address(f->deps.cluster, m, list);
		if (dns_failover_is_drained(f, m->name))
			problems_add(list, &problem_node_drained, m->name,
				"drained, so it is kept out of DNS while another member can serve: "
				"end that with `aegisctl ready %s`",
				m->name);
	}
	if (!has_public)
		problems_add(list, &problem_dns_failover_failed, NULL,
			"dns_failover changes no record, because no member has "
			"cluster.public_addresses; set that key on the nodes that visitors reach");
}

static void report_unfit(const struct dns_failover *f, struct problems *list)
{
	char ip[ADDR_TEXT_MAX];

	if (f->unfit_since.us != 0 &&
		mono_reached(mono_now(), mono_add_ms(f->unfit_since, UNFIT_MS)))
		problems_add(list, &problem_dns_failover_failed,
			dns_failover_format(f->unfit.ip, ip),
			"%s %s, so dns_failover cannot use it; %s", f->unfit.node,
			dnssync_standing_text(f->unfit.standing),
			f->unfit.standing == DNSSYNC_WAITING
				? "compare `show certs` on the members"
				: "check its listeners' bind and cluster.public_addresses");
}

void dns_failover_report_problems(const struct dns_failover *f, struct problems *list)
{
	const struct config_dns_failover *conf = dns_failover_conf(f);

	if (conf->n_names > 0)
		report_members(f, list);
	report_unfit(f, list);
	if (f->is_failing)
		problems_add(list, &problem_dns_failover_failed, NULL,
			"dns_failover cannot keep the records up to date: %s; retrying", f->error);
	for (size_t i = 0; f->sync && i < conf->n_names; i++) {
		if (json_object_get(f->name_errors, conf->names[i]))
			problems_add(list, &problem_dns_failover_failed, conf->names[i],
				"dns_failover leaves this name alone: %s",
				json_text_of(f->name_errors, conf->names[i]));
		report_records(f, i, list);
	}
}
