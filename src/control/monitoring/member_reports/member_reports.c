#include "control/monitoring/member_reports/member_reports.h"

#include "base/hostname.h"
#include "config/check.h"
#include "config/digest.h"
#include "control/backends/servers/servers.h"
#include "control/cluster/cluster.h"
#include "control/core/json.h"
#include "control/core/problems/problems.h"
#include "control/core/process.h"

enum {
	WRITING_MS = 10, /* per tick, so that thousands of hosts delay no heartbeat */
	/* The pause after a report grows with its size. A reload shortens it to the time of a transfer. */
	REPEATED_BYTES_PER_MS = 20,
	SENT_BYTES_PER_MS = 500,
};

struct member_reports {
	struct member_reports_deps deps;
	struct document *document;
	json_t *indexes; /* by member name and entry name: the offset of the entry */
	struct textbuf own, next;
	struct report_cursor at; /* in `next` */
	struct mono published;
	uint32_t generation; /* at the start of the latest report */
};

/* --- this node's report --- */

static bool is_wanted_by_balancer(const struct member_reports *r)
{
	for (size_t i = 1; i < cluster_members(r->deps.cluster); i++)
		if (cluster_member_at(r->deps.cluster, i)->config_digest & CONFIG_DIGEST_PASSES)
			return true;
	return false;
}

static bool terminates_tls(const struct config *c)
{
	for (size_t i = 0; i < c->n_listeners; i++)
		if (c->listeners[i].tls)
			return true;
	return false;
}

static bool is_due(const struct member_reports *r)
{
	bool is_reloaded = r->generation != r->deps.process->generation->number;

	return mono_reached(mono_now(),
		mono_add_ms(r->published,
			r->own.len / (is_reloaded ? SENT_BYTES_PER_MS : REPEATED_BYTES_PER_MS)));
}

static void publish(struct member_reports *r)
{
	struct span rest = span_of(
		r->next.buf, r->next.len < DOCUMENT_BLOB_MAX ? r->next.len : DOCUMENT_BLOB_MAX);
	struct span body = rest;
	struct report_entry header;

	if (!r->next.failed && report_next(&rest, &header)) {
		document_publish(r->document, 0, rest.n > 0 ? body : rest);
		if (rest.n == 0) /* the process before a hot upgrade may have left its record */
			cluster_publish(r->deps.cluster, CLUSTER_RECORD_REPORT, rest);
	}
	textbuf_release(&r->own);
	r->own = r->next;
	r->next = (struct textbuf){0};
	r->published = mono_now();
}

/* Returns the kind after a finished one, or 0 if the report is done. */
static enum report_kind finish_kind(struct member_reports *r, enum report_kind kind)
{
	if (kind == REPORT_FAULT)
		return terminates_tls(r->deps.process->config) && is_wanted_by_balancer(r)
			       ? REPORT_ACCESS
			       : 0;
	report_put(&r->next, kind, REPORT_COMPLETE, json_object());
	return kind == REPORT_ACCESS ? REPORT_CERTIFICATE : 0;
}

void member_reports_tick(struct member_reports *r)
{
	struct mono end = mono_add_ms(mono_now(), WRITING_MS);

	if (r->deps.process->phase != PROCESS_SERVING || cluster_members(r->deps.cluster) < 2 ||
		(!r->at.kind && !is_due(r)))
		return;
	if (!r->at.kind) {
		r->generation = r->deps.process->generation->number;
		r->at.kind = REPORT_FAULT;
		report_put(&r->next, REPORT_HEADER, cluster_member_at(r->deps.cluster, 0)->version,
			json_object());
	}
	do {
		if (r->deps.write(r->deps.arg, &r->at, &r->next))
			continue;
		free(r->at.state);
		r->at = (struct report_cursor){.kind = finish_kind(r, r->at.kind)};
	} while (r->at.kind && !mono_reached(mono_now(), end));
	if (!r->at.kind)
		publish(r);
}

/* --- the members' reports --- */

const struct cluster_member *member_reports_node_at(
	const struct member_reports *r, const struct addr *server)
{
	const struct snapshot_directory *d = servers_snapshot(r->deps.servers)->directory;
	uint8_t tag = snapshot_directory_tag(d, server);

	return tag ? cluster_find_name(r->deps.cluster, d->nodes[tag]) : NULL;
}

static bool is_passed_to(const struct config *c, size_t backend)
{
	for (size_t i = 0; i < c->n_listeners; i++)
		if (c->listeners[i].mode == MODE_PASSTHROUGH &&
			config_uses_backend(&c->listeners[i], (int)backend))
			return true;
	return false;
}

struct members_behind member_reports_behind(const struct member_reports *r)
{
	const struct config *c = r->deps.process->config;
	struct members_behind found = {0};

	for (size_t i = 0; c->digest & CONFIG_DIGEST_PASSES && i < c->n_backends; i++) {
		const struct backend *b = servers_backend(r->deps.servers, i);

		for (size_t k = 0; k < b->n_servers && found.n < GOSSIP_MEMBERS_MAX; k++) {
			const struct cluster_member *m =
				member_reports_node_at(r, &b->servers[k]->addr);
			bool is_new = cluster_is_live(m) && !m->self;

			for (size_t n = 0; is_new && n < found.n; n++)
				is_new = found.all[n]->id != m->id;
			if (is_new && is_passed_to(c, i))
				found.all[found.n++] = m;
		}
	}
	return found;
}

/* A member keeps its records when a hot upgrade changes its version, but that version may never replace the report. */
struct span member_reports_of(const struct member_reports *r, const struct cluster_member *m)
{
	struct span rest =
		m->self ? span_of(r->own.buf, r->own.len) : document_page(r->document, m->id, 0);
	struct report_entry header;

	if (cluster_is_live(m) && report_next(&rest, &header) && header.name[0] == REPORT_HEADER &&
		text_eq(header.name + 1, m->version))
		return rest;
	return span_str("");
}

static json_t *index_of(struct member_reports *r, const char *node, struct span entries)
{
	json_t *index = json_object_get(r->indexes, node);
	struct report_entry e;

	if (index)
		return index;
	index = json_object();
	for (struct span rest = entries; report_next(&rest, &e);)
		json_object_set_new_nocheck(
			index, e.name, json_integer((const uint8_t *)e.name - entries.p));
	return json_object_set_new_nocheck(r->indexes, node, index) == 0 ? index : NULL;
}

const char *member_reports_find(struct member_reports *r, const struct cluster_member *m,
	enum report_kind kind, const char *key)
{
	struct span entries = member_reports_of(r, m), rest;
	char name[HOSTNAME_SIZE + 3];
	const json_t *found;
	struct report_entry e;
	size_t at;

	snprintf(name, sizeof(name), "%c%s", kind, key);
	found = entries.n > 0 ? json_object_get(index_of(r, m->name, entries), name) : NULL;
	at = (size_t)json_integer_value(found);
	if (!found || at >= entries.n)
		return NULL;
	rest = span_of(entries.p + at, entries.n - at);
	return report_next(&rest, &e) && text_eq(e.name, name) ? e.json : NULL;
}

/* --- problems --- */

PROBLEM_KIND(member_certificate, PROBLEM_WARNING,
	"Another member has a [certificate problem](monitoring.md#certificate-alerts) that affects "
	"a host. It has the severity of that problem, and only that member sends an alert.",
	"Run `show problems` on that member.", .no_alert = true);

/* Returns a member's faults, by their keys. */
static json_t *faults_of(const struct member_reports *r, const struct cluster_member *m)
{
	json_t *faults = json_object();
	struct report_entry e;

	for (struct span rest = member_reports_of(r, m);
		report_next(&rest, &e) && e.name[0] == REPORT_FAULT;)
		json_object_set_new(faults, e.name + 1, report_value(e.json));
	return faults;
}

static void report_fault(
	const json_t *fault, const json_t *own, const char *nodes, struct problems *list)
{
	json_t *hosts = json_object_get(fault, "hosts");
	struct problem p = problem_member_certificate;
	struct textbuf names = {0};
	const char *first = NULL;
	char others[48] = "";
	size_t n = 0;

	for (void *it = json_object_iter(hosts); it; it = json_object_iter_next(hosts, it)) {
		const char *host = json_object_iter_key(it);

		if (json_object_get(json_object_get(own, "hosts"), host))
			continue;
		first = first ? first : host;
		textbuf_fmt(&names, "%s%s", n++ > 0 ? " " : "", host);
	}
	textbuf_char(&names, '\0');
	if (n > 1)
		snprintf(others, sizeof(others), " (also for %zu other host%s)", n - 1,
			n > 2 ? "s" : "");
	if (json_is_true(json_object_get(fault, "critical")))
		p.severity = PROBLEM_CRITICAL;
	p.affects = p.hosts = names.buf;
	if (first && !names.failed)
		problems_add(list, &p, first,
			"its certificate on %s %s%s: run `show problems` there", nodes,
			json_text_of(fault, "text"), others);
	textbuf_release(&names);
}

/* Reports a fault of member `at` once, for all members that have the same. */
static void report_shared_fault(
	struct member_reports *r, json_t *all, size_t at, const char *name, struct problems *list)
{
	const json_t *fault = json_object_get(json_array_get(all, at), name);
	struct textbuf nodes = {0};

	textbuf_str(&nodes, cluster_member_at(r->deps.cluster, at)->name);
	for (size_t i = at + 1; i < json_array_size(all); i++)
		if (json_equal(fault, json_object_get(json_array_get(all, i), name))) {
			textbuf_fmt(&nodes, ", %s", cluster_member_at(r->deps.cluster, i)->name);
			json_object_del(json_array_get(all, i), name);
		}
	textbuf_char(&nodes, '\0');
	if (!nodes.failed)
		report_fault(fault, json_object_get(json_array_get(all, 0), name), nodes.buf, list);
	textbuf_release(&nodes);
}

void member_reports_problems(struct member_reports *r, struct problems *list)
{
	json_auto_t *all = list->for_alerts ? NULL : json_array();

	for (size_t i = 0; all && i < cluster_members(r->deps.cluster); i++)
		if (json_array_append_new(
			    all, faults_of(r, cluster_member_at(r->deps.cluster, i))) < 0)
			return;
	for (size_t i = 1; i < json_array_size(all); i++) {
		json_t *faults = json_array_get(all, i);

		for (void *it = json_object_iter(faults); it;
			it = json_object_iter_next(faults, it))
			report_shared_fault(r, all, i, json_object_iter_key(it), list);
	}
}

/* --- the subsystem --- */

static void on_changed(void *arg, uint64_t origin, unsigned page, struct span value)
{
	(void)origin;
	(void)page;
	(void)value;
	json_object_clear(((struct member_reports *)arg)->indexes);
}

struct member_reports *member_reports_new(const struct member_reports_deps *deps)
{
	static const struct document_type type = {.body_key = CLUSTER_RECORD_REPORT,
		.message = CLUSTER_MESSAGE_REPORT,
		.copies_bodies = true,
		.changed = on_changed};
	struct member_reports *r = calloc(1, sizeof(*r));

	if (!r)
		return NULL;
	r->deps = *deps;
	r->indexes = json_object();
	r->document = r->indexes ? cluster_document(deps->cluster, &type, r) : NULL;
	if (r->document)
		return r;
	member_reports_free(r);
	return NULL;
}

void member_reports_free(struct member_reports *r)
{
	if (!r)
		return;
	json_decref(r->indexes);
	textbuf_release(&r->own);
	textbuf_release(&r->next);
	free(r->at.state);
	free(r);
}
