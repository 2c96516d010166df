/* `show shared`, and the problems and metrics of shared configurations. */
#include "control/lifecycle/shared_config/internal.h"

#include "config/shared.h"
#include "control/cluster/faults.h"
#include "control/core/json.h"
#include "control/core/metrics_writer.h"
#include "control/core/problems/problems.h"
#include "control/core/process.h"

#include <inttypes.h>
#include <sodium.h>
#include <stdio.h>

enum { CATCH_UP_MS = 3000 }; /* a node that is behind for less than this has no problem */

static const char *const state_names[] = {"current", "behind", "empty", "checking", "trying"};

const char *shared_id_text(const uint8_t *id, char buf[ID_TEXT_SIZE])
{
	return sodium_bin2hex(buf, ID_TEXT_SIZE, id, ROLLOUT_ID_BYTES);
}

static bool next_user(
	const struct shared_config *sc, const char *name, size_t *cursor, struct rollout_node *ret)
{
	while (rollout_next_node(sc->rollout, cursor, ret))
		if (strcmp(ret->name, name) == 0)
			return true;
	return false;
}

const char *shared_next_name(const struct shared_config *sc, const char *previous)
{
	const char *next = NULL;
	struct rollout_node node;

	for (size_t cursor = 0; rollout_next_node(sc->rollout, &cursor, &node);)
		if (strcmp(node.name, previous) > 0 && (!next || strcmp(node.name, next) < 0))
			next = node.name;
	return next;
}

bool shared_config_is_behind(const struct shared_config *sc, const char *node)
{
	const struct cluster_member *m = sc ? cluster_find_name(sc->deps.cluster, node) : NULL;

	return m && rollout_rank(sc->rollout, m->id) != ROLLOUT_RANK_TOP;
}

static const char *entry_state(const struct rollout_index *index, size_t i)
{
	return index->entries[i].is_lost ? "lost" : i == 0 ? "current" : "previous";
}

/* --- JSON --- */

static json_t *number_json(uint32_t number)
{
	return number > 0 ? json_integer(number) : json_null();
}

static json_t *ref_id_json(const struct rollout_ref *ref)
{
	char id[ID_TEXT_SIZE];

	return ref->number > 0 ? json_string(shared_id_text(ref->id, id)) : json_null();
}

static json_t *name_json(const struct shared_config *sc, const char *name)
{
	const struct rollout_index *index = rollout_history(sc->rollout, name);
	json_t *revisions = json_array(), *nodes = json_array(), *last = json_null();
	struct rollout_failure failure;
	struct rollout_node n;

	for (size_t i = 0; index && i < index->n_entries; i++) {
		const struct rollout_entry *e = &index->entries[i];

		json_array_append_new(revisions,
			json_pack("{so so ss ss so sI so}", "number",
				number_json(e->commit.ref.number), "id",
				ref_id_json(&e->commit.ref), "state", entry_state(index, i), "by",
				e->author, "time", json_time(e->commit.ref.time_ms * 1000), "size",
				(json_int_t)e->size, "restores", number_json(e->restores)));
	}
	for (size_t cursor = 0; next_user(sc, name, &cursor, &n);)
		json_array_append_new(
			nodes, json_pack("{so sb so so ss so}", "name", json_escaped(n.node),
				       "alive", n.is_live, "number", number_json(n.running.number),
				       "id", ref_id_json(&n.running), "state", state_names[n.state],
				       "reason", json_escaped(n.reason[0] ? n.reason : NULL)));
	if (rollout_last_failure(sc->rollout, name, &failure))
		last = json_pack("{so so ss so}", "number", number_json(failure.ref.number), "id",
			ref_id_json(&failure.ref), "result", rollout_result_name(failure.result),
			"reason", json_escaped(failure.reason));
	return json_pack("{ss so so so}", "name", name, "revisions", revisions, "nodes", nodes,
		"last_failure", last);
}

/* --- text --- */

static void write_revisions(const struct rollout_index *index, struct textbuf *out)
{
	char id[ID_TEXT_SIZE], time[LOG_TIME_MAX];

	if (index->n_entries == 0)
		return textbuf_str(out, "  no revision yet\n");
	textbuf_str(out, "  REVISION  ID        STATE     APPLIED               BY\n");
	for (size_t i = 0; i < index->n_entries; i++) {
		const struct rollout_entry *e = &index->entries[i];

		textbuf_fmt(out, "  %-8" PRIu32 "  %.*s  %-8s  %.19sZ  %s", e->commit.ref.number,
			ID_SHOWN, shared_id_text(e->commit.ref.id, id), entry_state(index, i),
			log_time(e->commit.ref.time_ms * 1000, time), e->author);
		if (e->restores > 0)
			textbuf_fmt(out, " (rollback to %" PRIu32 ")", e->restores);
		textbuf_char(out, '\n');
	}
}

static void write_nodes(const struct shared_config *sc, const char *name, struct textbuf *out)
{
	char id[ID_TEXT_SIZE], number[16];
	struct rollout_node n;
	int width = 8;

	for (size_t cursor = 0; next_user(sc, name, &cursor, &n);)
		width = (int)strlen(n.node) > width ? (int)strlen(n.node) : width;
	textbuf_fmt(out, "  %-*s  REVISION  ID        STATE\n", width, "NODE");
	for (size_t cursor = 0; next_user(sc, name, &cursor, &n);) {
		snprintf(number, sizeof(number), "%" PRIu32, n.running.number);
		textbuf_fmt(out, "  %-*s  %-8s  %-*.*s  %s%s%s%s\n", width, n.node,
			n.running.number > 0 ? number : "-", ID_SHOWN, ID_SHOWN,
			n.running.number > 0 ? shared_id_text(n.running.id, id) : "-",
			n.is_live ? "" : "down, ", state_names[n.state], n.reason[0] ? ": " : "",
			n.reason);
	}
}

static void write_name(const struct shared_config *sc, const char *name, struct textbuf *out)
{
	const struct rollout_index *index = rollout_history(sc->rollout, name);
	struct rollout_failure failure;

	textbuf_fmt(out, "shared %s\n", name);
	if (index)
		write_revisions(index, out);
	write_nodes(sc, name, out);
	if (rollout_last_failure(sc->rollout, name, &failure))
		textbuf_fmt(out, "  the last apply %s: %s\n",
			failure.result == ROLLOUT_ROLLED_BACK ? "was rolled back"
			: failure.result == ROLLOUT_ABANDONED ? "was abandoned"
							      : "was refused",
			failure.reason);
}

void shared_show(const struct shared_config *sc, struct command *cmd)
{
	const char *wanted = cmd->args[2];
	json_t *all = cmd->json ? json_array() : NULL;
	size_t n = 0;

	for (const char *name = ""; sc && (name = shared_next_name(sc, name)) != NULL;) {
		if (wanted[0] && strcmp(wanted, name) != 0)
			continue;
		n++;
		if (cmd->json)
			json_array_append_new(all, name_json(sc, name));
		else
			write_name(sc, name, cmd->out);
	}
	if (n == 0 && wanted[0]) {
		json_decref(all);
		command_error(cmd, "No node has shared = \"%s\".", wanted);
	} else if (cmd->json) {
		command_json(cmd, json_pack("{so}", "shared", all));
	} else if (n == 0) {
		textbuf_str(cmd->out, "no node uses a shared configuration\n");
	}
}

/* --- problems --- */

PROBLEM_KIND(shared_empty, PROBLEM_WARNING,
	"The node has `shared`, but no revision of that name has been applied or has reached it.",
	"Run `aegisctl apply`. If a revision exists, check `show cluster`.", .affects = "*");
PROBLEM_KIND(shared_behind, PROBLEM_WARNING,
	"A node does not run the newest revision, because it cannot verify, load or fetch it.",
	"Fix the cause on that node, or apply a revision that it can load.", .affects = "*");
PROBLEM_KIND(shared_incomplete, PROBLEM_WARNING,
	"A node runs a revision without one of its ports, or has no certificate for one of its "
	"hosts.",
	"Free the port, or install the certificate on that node.");
PROBLEM_KIND(shared_not_used, PROBLEM_WARNING,
	"A balancer does not use the shared configuration that another balancer runs.",
	"Give all balancers the same `shared`, and restart the changed one.", .alert_after_s = 120);
PROBLEM_KIND(shared_edit_lost, PROBLEM_WARNING,
	"Two revisions were applied without knowledge of each other, and one has replaced the "
	"other.",
	"Apply a file with both changes, or run `aegisctl rollback NAME ID`. Any apply ends the "
	"report.");
PROBLEM_KIND(shared_untrusted, PROBLEM_WARNING,
	"A member announces a revision that none of this node's admin keys has signed.",
	"Compare `cluster.admin_keys` on the two nodes.");
PROBLEM_KIND(shared_unsaved, PROBLEM_WARNING,
	"The active revision cannot be written to the state directory.",
	"Free some space, or fix the directory's permissions.");
PROBLEM_KIND(shared_abandoned, PROBLEM_NOTICE,
	"The last apply was interrupted, so its changes are not active.", "Run it again.");

static void report_behind(
	const struct shared_config *sc, const struct rollout_node *n, struct problems *list)
{
	uint32_t newest = rollout_announced(sc->rollout, n->name).number;

	if (n->is_stuck && n->reason[0])
		problems_add(list, &problem_shared_behind, n->node,
			"cannot load revision %" PRIu32 " of %s: %s", newest, n->name, n->reason);
	else if (n->behind_since.us != 0 &&
		 mono_reached(mono_now(), mono_add_ms(n->behind_since, CATCH_UP_MS)))
		problems_add(list, &problem_shared_behind, n->node,
			"does not run revision %" PRIu32
			" of %s, which it has not yet received or accepted; see \"show shared\", "
			"and compare \"aegisctl cluster admin-key list\" on the nodes",
			newest, n->name);
}

/* A node's status has no room for the description while it takes part in an apply. */
static void report_gaps(const struct rollout_node *n, struct problems *list)
{
	unsigned more = (unsigned)n->gaps.ports + n->gaps.others - 1;
	char count[32] = "";

	if (more > 0)
		snprintf(count, sizeof(count), " (and %u more)", more);
	problems_add(list, &problem_shared_incomplete, n->node,
		"serves only a part of revision %" PRIu32 " of %s: %s%s", n->running.number,
		n->name, n->reason[0] ? n->reason : "a port or a certificate is missing", count);
}

static void report_empty(const struct shared_config *sc, struct problems *list)
{
	const char *stored = sc->deps.process->config->shared->problem;

	if (stored)
		problems_add(list, &problem_shared_empty, sc->name,
			"the stored revision does not load: %s; run \"aegisctl apply %s FILE\"",
			stored, sc->name);
	else if (cluster_is_behind_nat(sc->deps.cluster, cluster_member_at(sc->deps.cluster, 0)))
		problems_add(list, &problem_shared_empty, sc->name,
			"this node has no revision yet, because it is behind NAT and the other "
			"nodes cannot reach it: set cluster.advertise and forward its ports, or "
			"run the cluster over a VPN");
	else
		problems_add(list, &problem_shared_empty, sc->name,
			"this node has no revision yet; run \"aegisctl apply %s FILE\"", sc->name);
}

static void report_node(
	const struct shared_config *sc, const struct rollout_node *n, struct problems *list)
{
	if (n->is_untrusted && strcmp(n->name, sc->name) == 0)
		problems_add(list, &problem_shared_untrusted, n->node,
			"it has a revision of %s that no key in this node's cluster.admin_keys has "
			"signed; compare \"aegisctl cluster admin-key list\" on both nodes",
			sc->name);
	if (n->state == ROLLOUT_STATE_BEHIND)
		report_behind(sc, n, list);
	else if (n->state == ROLLOUT_STATE_EMPTY && n->is_self)
		report_empty(sc, list);
	else if (n->state != ROLLOUT_STATE_TRYING && rollout_has_gaps(&n->gaps))
		report_gaps(n, list);
}

static void report_outsiders(const struct shared_config *sc, struct problems *list)
{
	struct rollout_outsider o;

	for (size_t cursor = 0;
		sc->is_in_use && rollout_next_outsider(sc->rollout, NULL, &cursor, &o);)
		problems_add(list, &problem_shared_not_used, o.node,
			"this balancer uses %s%s, but %s has shared = \"%s\", so a failover "
			"changes "
			"what clients get; give both the same `shared` line, and restart the "
			"changed one",
			o.own_name[0] ? "the configuration " : "only its own file", o.own_name,
			o.user, o.name);
}

static void report_lost_edits(const struct shared_config *sc, struct problems *list)
{
	const struct rollout_index *index = rollout_history(sc->rollout, sc->name);
	const struct rollout_entry *lost = NULL;
	char id[ID_TEXT_SIZE];
	size_t n = 0;

	for (size_t i = index ? index->n_entries : 0; i-- > 0;) {
		lost = index->entries[i].is_reported ? &index->entries[i] : lost;
		n += index->entries[i].is_reported;
	}
	if (lost)
		problems_add(list, &problem_shared_edit_lost, sc->name,
			"revision %" PRIu32 " (%.*s) by %s%s lost, because revision %" PRIu32
			" by %s was applied without it; apply both changes, or run \"aegisctl "
			"rollback %s %.*s\"",
			lost->commit.ref.number, ID_SHOWN, shared_id_text(lost->commit.ref.id, id),
			lost->author, n > 1 ? " and earlier ones are" : " is",
			index->entries[0].commit.ref.number, index->entries[0].author, sc->name,
			ID_SHOWN, id);
}

void shared_report_problems(const struct shared_config *sc, struct problems *list)
{
	struct rollout_failure failure;
	struct rollout_node n;

	for (size_t cursor = 0; rollout_next_node(sc->rollout, &cursor, &n);)
		if (n.is_live)
			report_node(sc, &n, list);
	report_outsiders(sc, list);
	if (!sc->name[0])
		return;
	report_lost_edits(sc, list);
	shared_report_unapplied(sc, list);
	if (rollout_is_unsaved(sc->rollout) && !sc->deps.process->read_only_reason)
		problems_add(list, &problem_shared_unsaved, NULL,
			"cannot write the revision of %s to %s: %s; after a restart, this node "
			"depends "
			"on its peers for it",
			sc->name, sc->deps.process->config->state_dir, strerror(sc->save_error));
	if (rollout_last_failure(sc->rollout, sc->name, &failure) &&
		failure.result == ROLLOUT_ABANDONED)
		problems_add(list, &problem_shared_abandoned, sc->name,
			"the apply of revision %" PRIu32 " was abandoned: %s; run it again",
			failure.ref.number, failure.reason);
}

/* --- metrics --- */

static bool is_behind(const struct shared_config *sc)
{
	struct rollout_node n;

	for (size_t cursor = 0; next_user(sc, sc->name, &cursor, &n);)
		if (n.is_self && n.state == ROLLOUT_STATE_BEHIND)
			return true;
	return rollout_is_behind(sc->rollout);
}

void shared_write_metrics(const struct shared_config *sc, struct metrics_writer *w)
{
	static const struct textbuf_family families[] = {
		GAUGE("shared_revision",
			"The revision of the shared configuration that this node runs."),
		GAUGE("shared_behind", "1 while this node does not run the newest revision."),
		COUNTER("shared_rollbacks", "Revisions that this node tried and rolled back."),
	};
	const struct config_shared *shared = sc->deps.process->config->shared;
	const uint64_t values[] = {
		shared ? shared->header.number : 0, is_behind(sc), rollout_rollbacks(sc->rollout)};

	for (size_t i = 0; shared && i < sizeof(values) / sizeof(values[0]); i++) {
		family(w, &families[i]);
		sample(w, &families[i], "name", sc->name, values[i]);
	}
}
