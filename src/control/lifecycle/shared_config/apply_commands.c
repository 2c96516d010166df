/* The socket commands behind `aegisctl apply`, `edit` and `rollback` (doc/runtime-api.md). An apply spans
 * many connections, which name it by the id of its revision. */
#include "control/lifecycle/shared_config/internal.h"

#include "control/cluster/cluster.h"
#include "control/core/json.h"
#include "control/core/process.h"
#include "control/core/subsystems.h"
#include "control/failover/vip/vip.h"
#include "control/routing/member_servers/member_servers.h"
#include "rollout/loss_text.h"
#include "wording/replies.h"

#include <inttypes.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>

enum {
	UPLOADS_MAX = 16,
	CHUNK_MAX = 12000, /* bytes in one line of base64 */
	LEASE_MS = 10000,  /* an apply is abandoned after this long without a command */
	POLL_MS = 1000,	   /* then `shared wait` replies even without news */
	/* This is below the client's timeout. The fetch continues if the client asks again. */
	FETCH_MS = 8000,
};

/* A revision from a client, and the progress of its apply. */
struct upload {
	struct list link;
	uint8_t id[ROLLOUT_ID_BYTES];
	struct textbuf bytes;
	struct mono lease_end;
	bool is_started;
	json_t *messages;	/* those that the client has not yet received */
	char known_losses[256]; /* the summary of those that this node has reported */
	enum rollout_result result;
};

static bool parse_hex(const char *text, uint8_t *ret, size_t size)
{
	size_t n;

	return sodium_hex2bin(ret, size, text, strlen(text), NULL, &n, NULL) == 0 && n == size;
}

static struct span parse_base64(const char *text, uint8_t *buf, size_t size)
{
	size_t n;

	if (sodium_base642bin(buf, size, text, strlen(text), NULL, &n, NULL,
		    sodium_base64_VARIANT_ORIGINAL) != 0)
		n = 0;
	return span_of(buf, n);
}

static json_t *id_json(const uint8_t *id)
{
	char text[ID_TEXT_SIZE];

	return json_string(shared_id_text(id, text));
}

/* Returns the subsystem, or NULL after replying that this node has no cluster. */
static struct shared_config *shared_config_of(struct command *cmd)
{
	if (!cmd->deps->shared_config)
		command_error(cmd, REPLY_NEEDS_CLUSTER
			"; run \"aegisctl cluster "
			"init --vip ADDRESS/BITS --shared web\", and restart aegislb.");
	return cmd->deps->shared_config;
}

/* --- uploads --- */

static bool is_running(const struct upload *u)
{
	return u->is_started && u->result == ROLLOUT_PENDING;
}

static void upload_free(struct upload *u)
{
	list_del(&u->link);
	textbuf_release(&u->bytes);
	json_decref(u->messages);
	free(u);
}

void shared_expire_uploads(struct shared_config *sc)
{
	list_for_each_safe (it, &sc->uploads) {
		struct upload *u = container_of(it, struct upload, link);

		if (!mono_reached(mono_now(), u->lease_end))
			continue;
		/* The rollout reports to the upload until the apply has ended, so a later call frees it. */
		if (is_running(u))
			rollout_abandon(sc->rollout);
		else
			upload_free(u);
	}
}

/* Finds the upload that the first argument names, and extends its lease. */
static struct upload *find_upload(struct shared_config *sc, const struct command *cmd)
{
	uint8_t id[ROLLOUT_ID_BYTES];

	if (!parse_hex(cmd->args[2], id, sizeof(id)))
		return NULL;
	list_for_each (it, &sc->uploads) {
		struct upload *u = container_of(it, struct upload, link);

		if (memcmp(u->id, id, sizeof(id)) != 0)
			continue;
		u->lease_end = mono_add_ms(mono_now(), LEASE_MS);
		return u;
	}
	return NULL;
}

struct upload *shared_find_apply(struct shared_config *sc, const uint8_t *id)
{
	list_for_each (it, &sc->uploads) {
		struct upload *u = container_of(it, struct upload, link);

		if (is_running(u) && memcmp(u->id, id, sizeof(u->id)) == 0)
			return u;
	}
	return NULL;
}

static void refuse_unknown(struct command *cmd)
{
	command_error(
		cmd, "No such apply. It has timed out, or the daemon was restarted or upgraded.");
}

static struct upload *add_upload(struct shared_config *sc, struct command *cmd)
{
	struct upload fresh = {.lease_end = mono_add_ms(mono_now(), LEASE_MS)}, *u = NULL;
	size_t n = 0;

	list_for_each (it, &sc->uploads)
		n++;
	if (!parse_hex(cmd->args[2], fresh.id, sizeof(fresh.id)))
		command_error(cmd, "Expected a revision's id of 32 hexadecimal digits.");
	else if (n == UPLOADS_MAX)
		command_error(cmd, "Too many applies are in progress on this node.");
	else if (!(u = malloc(sizeof(*u))))
		command_error(cmd, "Out of memory.");
	if (!u)
		return NULL;
	*u = fresh;
	list_add_tail(&sc->uploads, &u->link);
	sc->is_in_use = true;
	return u;
}

static void run_put(struct command *cmd)
{
	struct shared_config *sc = shared_config_of(cmd);
	struct upload *u = sc ? find_upload(sc, cmd) : NULL;
	uint8_t buf[CHUNK_MAX];
	struct span chunk = parse_base64(cmd->args[4], buf, sizeof(buf));
	char offset[24];

	if (!sc || (!u && !(u = add_upload(sc, cmd))))
		return;
	snprintf(offset, sizeof(offset), "%zu", u->bytes.len);
	if (u->is_started || strcmp(cmd->args[3], offset) != 0)
		return command_error(cmd, "The offset does not continue the upload.");
	if (chunk.n == 0)
		return command_error(cmd, "Expected 1 to %d bytes in base64.", CHUNK_MAX);
	if (u->bytes.len + chunk.n > ROLLOUT_REVISION_MAX)
		return command_error(
			cmd, "A revision may have at most %d bytes.", ROLLOUT_REVISION_MAX);
	textbuf_span(&u->bytes, chunk);
	if (u->bytes.failed)
		command_error(cmd, "Out of memory.");
}

/* --- waiting for the rollout --- */

/* Replies to a waiting command if it can, and returns whether it did. It must reply once `is_late` is set. */
typedef bool look_cb(struct shared_config *sc, struct command *cmd, bool is_late);

struct waiter {
	struct list link;
	struct shared_config *sc; /* NULL once it has been freed */
	struct command *cmd;
	look_cb *look;
	struct mono deadline;
	bool is_for_apply; /* the command is `shared wait` */
	bool has_replied;
};

static bool look_again(struct command *cmd)
{
	struct waiter *w = cmd->state;

	if (cmd->is_abandoned(cmd))
		return false;
	w->has_replied = w->look(w->sc, cmd, mono_reached(mono_now(), w->deadline));
	cmd->waiting = !w->has_replied;
	return !w->has_replied;
}

static void waiter_free(void *state)
{
	struct waiter *w = state;

	/* A client that disconnects during `shared wait` can sign no more permits. Its apply is rolled back at
	 * once, without waiting for the lease to end. */
	if (w->sc && w->is_for_apply && !w->has_replied) {
		const struct upload *u = find_upload(w->sc, w->cmd);

		if (u && is_running(u))
			rollout_abandon(w->sc->rollout);
		shared_config_schedule(w->sc);
	}
	list_del(&w->link);
	free(w);
}

/* Calls `look` after each run of the rollout, until it has replied. */
static void start_waiting(struct command *cmd, look_cb *look, bool is_for_apply)
{
	struct shared_config *sc = shared_config_of(cmd);
	struct waiter *w;

	if (!sc)
		return;
	w = malloc(sizeof(*w));
	if (!w)
		return command_error(cmd, "Out of memory.");
	*w = (struct waiter){.sc = sc,
		.cmd = cmd,
		.look = look,
		.is_for_apply = is_for_apply,
		.deadline = mono_add_ms(mono_now(), is_for_apply ? POLL_MS : FETCH_MS)};
	list_add_tail(&sc->waiting, &w->link);
	cmd->state = w;
	cmd->state_free = waiter_free;
	cmd->more = look_again;
	cmd->waiting = true;
	sc->is_in_use =
		true; /* or the rollout would not run, and the command would never time out */
	shared_config_schedule(sc);
}

void shared_resume_commands(struct shared_config *sc)
{
	list_for_each (it, &sc->waiting)
		command_resume(container_of(it, struct waiter, link)->cmd);
}

void shared_release_commands(struct shared_config *sc)
{
	list_for_each_safe (it, &sc->waiting) {
		container_of(it, struct waiter, link)->sc = NULL;
		list_del(it);
	}
	list_for_each_safe (it, &sc->uploads)
		upload_free(container_of(it, struct upload, link));
}

/* --- reading the history --- */

/* Returns the name in the first argument or the default one, or NULL after an error reply. */
static const char *find_name(const struct shared_config *sc, struct command *cmd)
{
	const char *name = cmd->args[2][0] ? cmd->args[2] : sc->name,
		   *first = shared_next_name(sc, "");

	if (!name[0] && first && shared_next_name(sc, first))
		command_error(
			cmd, "The cluster has several shared configurations; name one of them.");
	else if (!name[0] && !(name = first))
		command_error(cmd,
			"No node uses a shared configuration. Add shared = \"NAME\"; to a "
			"node's file, and restart it.");
	else if (!rollout_is_used(sc->rollout, name))
		command_error(cmd, "No live node has shared = \"%s\"; see \"show shared\".", name);
	else
		return name;
	return NULL;
}

static bool refuse_without_history(struct command *cmd, bool is_late)
{
	if (is_late)
		command_error(cmd,
			"The history has not arrived from the other nodes; see \"show cluster\".");
	return is_late;
}

/* `shared head` replies with what aegisctl needs to sign the next revision. */
static bool look_for_head(struct shared_config *sc, struct command *cmd, bool is_late)
{
	const struct config_cluster *conf = &sc->deps.process->config->cluster;
	const char *name = find_name(sc, cmd);
	const struct rollout_index *index = name ? rollout_history(sc->rollout, name) : NULL;
	json_t *known;

	if (!index)
		return !name || refuse_without_history(cmd, is_late);
	known = json_array();
	for (size_t i = 0; i < index->known.n; i++)
		json_array_append_new(known, id_json(index->known.ids[i]));
	command_json(
		cmd, json_pack("{ss sI so so so so}", "name", name, "number",
			     (json_int_t)rollout_newest(sc->rollout, name).number + 1, "parent",
			     index->n_entries > 0 ? id_json(index->entries[0].commit.ref.id)
						  : json_null(),
			     "known", known, "keys", json_escaped(conf->keys), "tls_keys",
			     json_escaped(conf->tls_keys.path)));
	return true;
}

static void run_head(struct command *cmd)
{
	start_waiting(cmd, look_for_head, false);
}

/* Finds a revision by its number, the start of its id or "previous". "" selects the newest. A lost edit can
 * have the same number as another revision, and the number then selects the other one. */
static const struct rollout_entry *find_entry(const struct rollout_index *index, const char *which)
{
	const struct rollout_entry *lost = NULL;
	char id[ID_TEXT_SIZE], number[16];

	for (size_t i = 0; i < index->n_entries; i++) {
		const struct rollout_entry *e = &index->entries[i];
		bool has_number;

		snprintf(number, sizeof(number), "%" PRIu32, e->commit.ref.number);
		has_number = strcmp(which, number) == 0;
		if (!which[0] || (strlen(which) >= ID_SHOWN &&
					 text_starts(shared_id_text(e->commit.ref.id, id), which)))
			return e;
		if (!e->is_lost && (has_number || (i > 0 && strcmp(which, "previous") == 0)))
			return e;
		if (has_number && !lost)
			lost = e;
	}
	return lost;
}

static void write_base64(struct textbuf *out, struct span bytes)
{
	char line[sodium_base64_ENCODED_LEN(CHUNK_MAX, sodium_base64_VARIANT_ORIGINAL)];

	for (size_t at = 0; at < bytes.n; at += CHUNK_MAX)
		textbuf_fmt(out, "%s\n",
			sodium_bin2base64(line, sizeof(line), bytes.p + at,
				bytes.n - at < CHUNK_MAX ? bytes.n - at : CHUNK_MAX,
				sodium_base64_VARIANT_ORIGINAL));
}

/* `shared get` replies with a revision, which this node may first have to fetch from another. */
static bool look_for_revision(struct shared_config *sc, struct command *cmd, bool is_late)
{
	const char *name = find_name(sc, cmd), *which = cmd->args[3];
	const struct rollout_index *index = name ? rollout_history(sc->rollout, name) : NULL;
	const struct rollout_entry *e = index ? find_entry(index, which) : NULL;
	const struct rollout_revision *r =
		e ? rollout_request(sc->rollout, mono_now(), &e->commit.ref) : NULL;

	if (!index)
		return !name || refuse_without_history(cmd, is_late);
	if (r)
		write_base64(cmd->out, r->bytes);
	else if (index->n_entries == 0)
		command_error(cmd, "%s has no revision yet.", name);
	else if (!e && strcmp(which, "previous") == 0)
		command_error(cmd, "%s has no previous revision.", name);
	else if (!e)
		command_error(cmd,
			"%s has no revision %s; \"show shared\" lists those that are kept.", name,
			which);
	else if (is_late)
		command_error(cmd, "Cannot fetch revision %" PRIu32 " of %s; see \"show events\".",
			e->commit.ref.number, name);
	return r || !e || is_late;
}

static void run_get(struct command *cmd)
{
	start_waiting(cmd, look_for_revision, false);
}

/* --- applying a revision --- */

static void add_message(struct upload *u, enum rollout_level level, const char *text, bool is_loss)
{
	static const char *const levels[] = {"info", "warning", "error"};

	if (!u->messages)
		u->messages = json_array();
	json_array_append_new(
		u->messages, json_pack("{ss so so*}", "level", levels[level], "text",
				     json_escaped(text), "loss", is_loss ? json_true() : NULL));
}

void shared_upload_add_loss(struct upload *u, const char *text)
{
	add_message(u, ROLLOUT_WARNING, text, true);
}

void shared_upload_skip_summary(struct upload *u, const char *summary)
{
	snprintf(u->known_losses, sizeof(u->known_losses), "%s", summary);
}

static void on_report(void *arg, enum rollout_level level, const char *text)
{
	const char *summary = level == ROLLOUT_WARNING ? strstr(text, ": " SHARED_LOSS_MARK) : NULL;
	struct upload *u = arg;

	if (!summary || !text_eq(summary + 2, u->known_losses))
		add_message(u, level, text, summary != NULL);
}

static void on_finished(void *arg, enum rollout_result result)
{
	((struct upload *)arg)->result = result;
}

static void warn_of_node(struct upload *u, const char *name)
{
	char text[512];

	snprintf(text, sizeof(text),
		"%.255s: not seen since this node started, so not checked. If it has a revision "
		"that this node has missed, one of the two edits will be lost.",
		name);
	on_report(u, ROLLOUT_WARNING, text);
}

/* Warns of nodes that will not check the revision. The rollout names only those whose records it has seen,
 * and a node that has started alone has seen none. */
static void warn_of_unseen_nodes(const struct shared_config *sc, struct upload *u)
{
	const struct config_cluster *conf = &sc->deps.process->config->cluster;
	struct cluster *cl = sc->deps.cluster;
	const struct roster_entry *e;
	char address[ADDR_TEXT_MAX];
	const char *name;

	for (size_t cursor = 0; sc->deps.vip && (name = vip_next_unheard(sc->deps.vip, &cursor));)
		warn_of_node(u, name);
	for (size_t cursor = 0;
		(e = member_servers_next_unheard(sc->deps.member_servers, &cursor));)
		warn_of_node(u, e->node);
	for (size_t i = 0; !u->messages && cluster_members(cl) == 1 && i < conf->n_peers; i++)
		if (conf->peers[i].family != AF_UNSPEC &&
			!addr_eq(&conf->peers[i], &conf->advertise))
			warn_of_node(u, addr_format(&conf->peers[i], address));
}

static void run_start(struct command *cmd)
{
	struct shared_config *sc = shared_config_of(cmd);
	struct upload *u = sc ? find_upload(sc, cmd) : NULL;
	struct rollout_apply apply = {.is_dry_run = strcmp(cmd->args[3], "dry-run") == 0,
		.client = {on_report, on_finished, u}};
	const char *key_text = cmd->args[3 + apply.is_dry_run];
	uint8_t key[ROLLOUT_KEY_BYTES], id[ROLLOUT_ID_BYTES];

	if (!sc)
		return;
	if (!u || u->is_started)
		return refuse_unknown(cmd);
	if (sc->deps.process->read_only_reason)
		return command_error(cmd, "%s", sc->deps.process->read_only_reason);
	if (key_text[0] && !parse_hex(key_text, key, sizeof(key)))
		return command_error(
			cmd, "Expected \"dry-run\" or a key of 64 hexadecimal digits.");
	apply.bytes = span_of(u->bytes.buf, u->bytes.len);
	apply.reason_key = key_text[0] ? key : NULL;
	crypto_generichash(id, sizeof(id), apply.bytes.p, apply.bytes.n, NULL, 0);
	if (memcmp(id, u->id, sizeof(id)) != 0)
		return command_error(cmd, "The upload is incomplete, or does not have this id.");
	u->is_started = true;
	warn_of_unseen_nodes(sc, u);
	rollout_apply(sc->rollout, mono_now(), &apply);
	textbuf_release(&u->bytes);
	shared_config_schedule(sc);
}

static json_t *wanted_json(const struct permit *p)
{
	json_t *tickets;

	if (!p)
		return json_null();
	if (p->kind == PERMIT_COMMIT)
		return json_pack("{ss}", "kind", "commit");
	tickets = json_array();
	for (size_t i = 0; i < p->n_tickets; i++)
		json_array_append_new(tickets, json_sprintf("%016" PRIx64, p->tickets[i]));
	return json_pack("{ss so}", "kind", "try", "tickets", tickets);
}

/* `shared wait` replies as soon as the apply has messages, needs a permit or has ended. */
static bool look_for_news(struct shared_config *sc, struct command *cmd, bool is_late)
{
	struct upload *u = find_upload(sc, cmd);
	const struct permit *wanted =
		u && is_running(u) ? rollout_wanted_permit(sc->rollout) : NULL;

	if (!u) {
		refuse_unknown(cmd);
		return true;
	}
	if (is_running(u) && !u->messages && !wanted && !is_late)
		return false;
	command_json(
		cmd, json_pack("{so so ss?}", "messages", u->messages ? u->messages : json_array(),
			     "sign", wanted_json(wanted), "result",
			     is_running(u) ? NULL : rollout_result_name(u->result)));
	u->messages = NULL;
	if (!is_running(u))
		upload_free(u);
	return true;
}

static void run_wait(struct command *cmd)
{
	struct shared_config *sc = shared_config_of(cmd);
	const struct upload *u = sc ? find_upload(sc, cmd) : NULL;
	uint8_t buf[PERMIT_SIZE_MAX];
	struct permit permit;

	if (!sc)
		return;
	if (!u || !u->is_started)
		return refuse_unknown(cmd);
	if (cmd->args[3][0] && is_running(u) &&
		(!permit_decode(parse_base64(cmd->args[3], buf, sizeof(buf)), &permit) ||
			!rollout_grant(sc->rollout, &permit)))
		return command_error(cmd, "The permit is not valid for this revision.");
	start_waiting(cmd, look_for_news, true);
}

static void run_show(struct command *cmd)
{
	shared_show(cmd->deps->shared_config, cmd);
}

static void run_changed(struct command *cmd)
{
	shared_note_unapplied(cmd->deps->shared_config, cmd);
}

const struct command_def shared_config_commands[] = {
	{.name = "show shared",
		.usage = " [<name>]",
		.run = run_show,
		.help = "list the shared configurations' revisions, and the one on each node",
		.flags = COMMAND_JSON},
	{.name = "shared head",
		.usage = " [<name>]",
		.run = run_head,
		.help = "for aegisctl apply: describe the next revision",
		.level = LEVEL_ADMIN},
	{.name = "shared get",
		.usage = " <name> [<revision>]",
		.run = run_get,
		.help = "for aegisctl apply: print a revision in base64",
		.level = LEVEL_ADMIN},
	{.name = "shared put",
		.usage = " <id> <offset> <base64>",
		.run = run_put,
		.help = "for aegisctl apply: upload a part of a revision",
		.level = LEVEL_ADMIN},
	{.name = "shared start",
		.usage = " <id> [dry-run] [<key>]",
		.run = run_start,
		.help = "for aegisctl apply: propose the uploaded revision",
		.level = LEVEL_ADMIN},
	{.name = "shared wait",
		.usage = " <id> [<permit>]",
		.run = run_wait,
		.help = "for aegisctl apply: pass a permit, and wait for progress",
		.level = LEVEL_ADMIN},
	{.name = "shared changed",
		.usage = " [none|<path>]",
		.run = run_changed,
		.help = "for aegisctl reload: list an edited file as a problem",
		.level = LEVEL_ADMIN},
	{0},
};
