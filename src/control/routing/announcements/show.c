/* Presents the announcements of all nodes by host. It writes JSON directly, because building a tree
 * for thousands of hosts would delay heartbeats. */
#include "control/backends/servers/servers.h"
#include "control/routing/announcements/internal.h"
#include "explain/forwarding.h"
#include "runtime/route.h"
#include "textbuf/textbuf.h"

#include <stdlib.h>

enum { FORWARDS_SHOWN_MAX = 500 }; /* hosts, because each takes a search of all members */

/* One host on one listener. */
struct row {
	struct announced_host host;
	const char *listener;
	size_t member; /* for cluster_member_at() */
};

struct listing {
	struct cluster *cluster;
	struct textbuf *out;
	bool as_json;
	bool terminates[GOSSIP_MEMBERS_MAX];
	const struct snapshot *snapshot; /* NULL: do not show forwarding */
};

/* Tests for a node that rightly has no servers for the host. It counts neither as serving nor as failing. */
static bool only_forwards(const struct announced_host *h)
{
	return !(h->flags & ANNOUNCED_SOME_USABLE) && text_eq(h->reason, ANNOUNCEMENTS_ELSEWHERE);
}

static bool can_serve(const struct announced_host *h)
{
	return announced_can_serve(h) && !text_eq(h->reason, ANNOUNCEMENTS_RESTARTING);
}

/* Returns why the node does not serve the host, or serves it only in part or badly, or "". */
static const char *reason_of(const struct cluster_member *m, const struct announced_host *h)
{
	if (!cluster_is_live(m))
		return m->state == CLUSTER_LEFT ? "the node was stopped"
						: "the node is unreachable";
	if (text_eq(h->reason, ANNOUNCEMENTS_ELSEWHERE))
		return h->flags & ANNOUNCED_CERTIFICATE ? "" : "no certificate";
	return h->flags & ANNOUNCED_CERTIFICATE || h->reason[0] ? h->reason : "no certificate";
}

static const char *state_of(const struct cluster_member *m, const struct announced_host *h)
{
	if (!cluster_is_live(m) || !can_serve(h))
		return "not serving";
	return h->flags & ANNOUNCED_ALL_USABLE || text_eq(h->reason, ANNOUNCEMENTS_ELSEWHERE)
		       ? "serving"
		       : "partly serving";
}

static void write_row(struct cluster *cl, const struct row *r, struct textbuf *out)
{
	const struct cluster_member *m = cluster_member_at(cl, r->member);
	const char *reason = reason_of(m, &r->host);

	if (only_forwards(&r->host))
		return textbuf_fmt(out, "%s (%s): not in the site's nodes\n", m->name, r->listener);
	textbuf_fmt(out, "%s (%s): %s, %s%s%s\n", m->name, r->listener, state_of(m, &r->host),
		r->host.target, reason[0] ? ": " : "", reason);
}

static void write_row_json(struct cluster *cl, const struct row *r, struct textbuf *out)
{
	const struct cluster_member *m = cluster_member_at(cl, r->member);

	textbuf_fmt(out,
		"{\"node\":\"%s\",\"listener\":\"%s\",\"state\":\"%s\",\"certificate\":%s,"
		"\"target\":\"%s\",\"reason\":\"%s\"}",
		m->name, r->listener, state_of(m, &r->host),
		r->host.flags & ANNOUNCED_CERTIFICATE ? "true" : "false", r->host.target,
		reason_of(m, &r->host));
}

/* Lists the marked members, as a JSON member or as a line. */
static void write_members(
	const struct listing *l, const bool *marked, const char *key, const char *label)
{
	size_t n = 0;

	if (l->as_json)
		textbuf_fmt(l->out, "],\"%s\":[", key);
	for (size_t i = 0; i < cluster_members(l->cluster); i++) {
		if (!marked[i])
			continue;
		textbuf_str(l->out, n++ > 0 ? ", " : l->as_json ? "" : label);
		textbuf_str(l->out, l->as_json ? "\"" : "");
		textbuf_str(l->out, cluster_member_at(l->cluster, i)->name);
		textbuf_str(l->out, l->as_json ? "\"" : "");
	}
	textbuf_str(l->out, l->as_json ? "]}" : n > 0 ? "\n" : "");
}

/* Returns the node to which this one forwards the requests for a host's root now, or NULL. */
static const char *forwarded_to(const struct snapshot *v, const char *pattern)
{
	const struct http_request get = {.method_text = span_str("GET"), .path = span_str("/")};
	const char *node = NULL;

	for (size_t i = 0; v && !node && i < v->config->n_listeners; i++) {
		const struct config_listener *l = &v->config->listeners[i];
		struct match_input in = {
			.host = span_str(pattern + (pattern[0] == '*')), .request = &get};

		if (l->mode == MODE_HTTP)
			node = explain_forwarding(v, l, route_find(l, &in, &(size_t){0}), &in, NULL)
				       .node;
	}
	return node;
}

/* Writes the host of the first row. Returns the first row of the next host. */
static const struct row *write_host(
	const struct listing *l, const struct row *first, const struct row *end)
{
	const char *pattern = first->host.pattern, *to = forwarded_to(l->snapshot, pattern);
	bool lacks_route[GOSSIP_MEMBERS_MAX];
	const struct row *r;
	size_t n = 0;

	memcpy(lacks_route, l->terminates, sizeof(lacks_route));
	textbuf_fmt(l->out, l->as_json ? "{\"host\":\"%s\"," : "%s\n", pattern[0] ? pattern : "*");
	if (to && l->as_json)
		textbuf_fmt(l->out, "\"forwarded_to\":\"%s\",", to);
	textbuf_str(l->out, l->as_json ? "\"nodes\":[" : "");
	for (r = first; r < end && strcmp(r->host.pattern, pattern) == 0; r++) {
		lacks_route[r->member] = false;
		if (l->as_json && only_forwards(&r->host))
			continue;
		textbuf_str(l->out, !l->as_json ? "  " : n++ > 0 ? "," : "");
		(l->as_json ? write_row_json : write_row)(l->cluster, r, l->out);
	}
	write_members(l, lacks_route, "no_route", "  no route on ");
	if (to && !l->as_json)
		textbuf_fmt(l->out, "  this node forwards to %s\n", to);
	return r;
}

static int compare_rows(const void *a, const void *b)
{
	const struct row *x = a, *y = b;
	int order = strcmp(x->host.pattern, y->host.pattern);

	if (order == 0)
		order = (int)x->member - (int)y->member;
	return order ? order : strcmp(x->listener, y->listener);
}

static void collect_rows(
	struct listing *l, struct span announcement, size_t member, struct textbuf *rows)
{
	struct wire_reader r = announcement_open(announcement);
	struct announced_listener listener;

	while (announcement_next_listener(&r, &listener)) {
		struct wire_reader hosts = wire_read(listener.hosts);
		struct row row = {.listener = listener.name, .member = member};

		l->terminates[member] |= announcements_terminates(&listener);
		while (announcement_next_host(&hosts, &row.host))
			textbuf_span(rows, span_of(&row, sizeof(row)));
	}
}

void announcements_show(const struct announcements *s, bool as_json, struct textbuf *out)
{
	struct listing l = {s->deps.cluster, out, as_json, {0}, NULL};
	bool is_silent[GOSSIP_MEMBERS_MAX] = {0};
	struct textbuf rows = {0};
	const struct row *r, *end;

	for (size_t i = 0; i < cluster_members(l.cluster); i++) {
		struct span announcement = announcements_of(s, cluster_member_at(l.cluster, i));

		is_silent[i] = announcement_open(announcement).failed;
		collect_rows(&l, announcement, i, &rows);
	}
	r = end = (void *)rows.buf;
	if (rows.len > 0) {
		qsort(rows.buf, rows.len / sizeof(*r), sizeof(*r), compare_rows);
		end += rows.len / sizeof(*r);
	}
	textbuf_str(out, as_json ? "{\"hosts\":[" : r == end ? "no node announces a host\n" : "");
	for (size_t n = 0; r != end; n++) {
		textbuf_str(out, as_json && n > 0 ? "," : "");
		l.snapshot =
			n < FORWARDS_SHOWN_MAX && forwarding_of(servers_snapshot(s->deps.servers))
				? servers_snapshot(s->deps.servers)
				: NULL;
		r = write_host(&l, r, end);
	}
	write_members(&l, is_silent, "no_announcement", "no announcement from ");
	textbuf_str(out, as_json ? "\n" : "");
	out->failed |= rows.failed;
	textbuf_release(&rows);
}

/* Finds a listener's most specific pattern for a name. Leaves *ret unchanged if there is none. */
static void find_host(
	const struct announced_listener *l, const char *name, struct announced_host *ret)
{
	struct wire_reader r = wire_read(l->hosts);
	struct announced_host h;
	size_t best = 0, n = strlen(name);

	while (announcement_next_host(&r, &h)) {
		const char *suffix = h.pattern + (h.pattern[0] == '*');
		size_t length = strlen(suffix);

		if (length >= best && length <= n && strcmp(suffix, name + n - length) == 0 &&
			(length == n || length == 0 || suffix != h.pattern)) {
			*ret = h;
			best = length;
		}
	}
}

struct announcements_verdict announcements_explain(
	const struct announcements *s, const char *name, struct textbuf *out)
{
	struct announcements_verdict verdict = {0};
	unsigned serving_plain = 0;
	bool fails_with_tls = false;

	for (size_t i = 0; cluster_enabled(s->deps.cluster) && i < cluster_members(s->deps.cluster);
		i++) {
		const struct cluster_member *m = cluster_member_at(s->deps.cluster, i);
		struct wire_reader r = announcement_open(announcements_of(s, m));
		struct announced_listener l;

		while (announcement_next_listener(&r, &l)) {
			struct row row = {.listener = l.name, .member = i};

			find_host(&l, name, &row.host);
			if (row.host.pattern &&
				(row.host.pattern[0] || announcements_terminates(&l))) {
				textbuf_str(out, "node ");
				write_row(s->deps.cluster, &row, out);
			} else if (announcements_terminates(&l)) {
				textbuf_fmt(out, "node %s (%s): no route\n", m->name, l.name);
			}
			if (!row.host.pattern || !row.host.pattern[0] || only_forwards(&row.host))
				continue;
			if (cluster_is_live(m) && can_serve(&row.host)) {
				verdict.serving++;
				serving_plain += !announcements_terminates(&l);
			} else {
				verdict.failing++;
				fails_with_tls |= announcements_terminates(&l);
			}
			verdict.failing_here += m->self && !can_serve(&row.host);
		}
	}
	/* Port 80 usually only redirects, and is no substitute for an HTTPS listener that fails. */
	if (fails_with_tls)
		verdict.serving -= serving_plain;
	return verdict;
}
