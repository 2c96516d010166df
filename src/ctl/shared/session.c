#include "config-build.h"

#include "ctl/shared/session.h"

#include "base/escape.h"
#include "ctl/client.h"
#include "ctl/cluster/admin_keys.h"
#include "ctl/cluster/own_file.h"
#include "paths/paths.h"
#include "rollout/loss_text.h"
#include "rollout/reason.h"
#include "rollout/records.h"
#include "wording/replies.h"

#include <jansson.h>
#include <sodium.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#define VARIANT sodium_base64_VARIANT_ORIGINAL

enum { CHUNK_BYTES = 12000, ID_TEXT_SIZE = 2 * REVISION_ID_BYTES + 1 };

static void write_piece(void *out, struct span piece)
{
	fwrite(piece.p, 1, piece.n, out);
}

void session_print(struct span text, bool is_error)
{
	if (text.n > 0)
		escape_lines(text, write_piece, is_error ? stderr : stdout);
	fflush(stdout);
}

/* Returns the text to print for a refusal. The daemon does not know that its file has changed. */
static const char *explained(const char *response)
{
	char file[PATH_MAX], name[REVISION_NAME_SIZE];

	if (text_starts(response, REPLY_NEEDS_CLUSTER) &&
		own_file_shared_name(own_file_default(PATHS_CLUSTER_DIR, file), name))
		return "the running daemon is in no cluster yet; restart it: systemctl restart "
		       "aegislb\n";
	return response;
}

/* Returns the response, which the caller frees, or NULL after printing the error. */
__attribute__((format(printf, 2, 3))) static char *ask(
	const struct session *s, const char *fmt, ...)
{
	char command[2 * CHUNK_BYTES], *response;
	enum client_status status;
	va_list ap;

	va_start(ap, fmt);
	vsnprintf(command, sizeof(command), fmt, ap);
	va_end(ap);
	status = client_run(s->socket, command, &response);
	if (status == CLIENT_OK)
		return response;
	if (status == CLIENT_REFUSED && !s->is_quiet) {
		fputs("aegisctl: ", stderr);
		session_print(span_str(explained(response)), true);
		if (text_starts(response, REPLY_UNKNOWN_COMMAND))
			client_compare_versions(s->socket);
	}
	free(response);
	return NULL;
}

/* Both functions free the response, which may be NULL. */
static bool succeeded(char *response)
{
	bool ok = response != NULL;

	free(response);
	return ok;
}

static json_t *parsed(char *response)
{
	json_t *json = response ? json_loads(response, 0, NULL) : NULL;

	if (response && !json)
		fputs("aegisctl: the daemon's response is incomplete\n", stderr);
	free(response);
	return json;
}

static const char *string_at(const json_t *object, const char *key)
{
	return json_string_value(json_object_get(object, key));
}

static const char *id_text(const struct revision_id *id, char buf[ID_TEXT_SIZE])
{
	return sodium_bin2hex(buf, ID_TEXT_SIZE, id->bytes, sizeof(id->bytes));
}

static void read_id(const char *text, struct revision_id *ret)
{
	if (text)
		sodium_hex2bin(
			ret->bytes, sizeof(ret->bytes), text, strlen(text), NULL, NULL, NULL);
}

/* --- the state of a shared configuration --- */

/* Loads the admin key and the keys that encrypt revisions. */
static bool load_keys(struct session *s, const json_t *head, const char *key_file, bool signs)
{
	struct trust_request request = {s->socket, key_file, string_at(head, "keys"),
		string_at(head, "tls_keys"), s->is_quiet};
	const char *tls_keys = s->trust.tls_keys;
	char path[PATH_MAX + 16];

	trust_find(&request, &s->trust);
	snprintf(path, sizeof(path), "%s/" ADMIN_KEY_FILE, s->trust.dir);
	if ((signs || key_file) && !admin_key_load(key_file ? key_file : path, &s->admin))
		return false;
	/* A user other than root may hold an admin key but cannot read tls.key, so no key is not an error. */
	s->n_keys = tls_keys[0] ? admin_load_revision_keys(tls_keys, s->keys) : 0;
	if (!signs && !key_file && (s->n_keys == 0 || s->trust.admins.n == 0) &&
		access(path, R_OK) == 0)
		admin_key_load(path, &s->admin);
	if (s->admin.has_revision_key)
		s->keys[s->n_keys++] = s->admin.revision_key;
	return true;
}

/* No revision could follow one with the highest number. A limit that grows with time always leaves room. */
static bool check_number(uint32_t number)
{
	enum { ALWAYS_VALID = 1 << 24 };

	if (number <= (uint64_t)time(NULL) + ALWAYS_VALID)
		return true;
	fprintf(stderr, "aegisctl: the daemon asks for revision number %u, which is too high\n",
		number);
	return false;
}

static bool open_session(const char *name, const char *key_file, bool signs, struct session *ret)
{
	struct revision_header *h = &ret->next;
	const json_t *known;
	json_t *head;
	bool ok;

	head = parsed(ask(ret, "shared head %s", name ? name : ""));
	if (!head)
		return false;
	/* The name will be signed, so the daemon chooses it only if the operator gave none. */
	if (!name)
		name = string_at(head, "name");
	snprintf(h->name, sizeof(h->name), "%s", name && revision_is_name(name) ? name : "");
	h->number = (uint32_t)json_integer_value(json_object_get(head, "number"));
	read_id(string_at(head, "parent"), &h->parent);
	known = json_object_get(head, "known");
	for (; h->n_known < json_array_size(known) && h->n_known < REVISION_KNOWN_MAX; h->n_known++)
		read_id(json_string_value(json_array_get(known, h->n_known)),
			&h->known[h->n_known]);
	ok = (!signs || check_number(h->number)) && load_keys(ret, head, key_file, signs);
	json_decref(head);
	return ok;
}

bool session_open(const char *socket, const char *name, const char *key_file, struct session *ret)
{
	char file[PATH_MAX], own[REVISION_NAME_SIZE];

	*ret = (struct session){.socket = socket};
	if (!open_session(name, key_file, true, ret))
		return false;
	/* The daemon could have a file signed for the nodes of another name. So could an unused file. */
	if (name || !text_eq(socket, PATHS_SYSTEM_SOCKET) ||
		!own_file_shared_name(own_file_default(PATHS_CLUSTER_DIR, file), own) ||
		text_eq(own, ret->next.name))
		return true;
	fprintf(stderr,
		"aegisctl: the daemon uses the shared configuration %s, but %s has %s; give the "
		"NAME\n",
		ret->next.name, file, own);
	return false;
}

bool session_open_to_read(
	const char *socket, const char *name, const char *key_file, struct session *ret)
{
	*ret = (struct session){.socket = socket};
	return open_session(name, key_file, false, ret);
}

bool session_open_quietly(const char *socket, const char *name, struct session *ret)
{
	*ret = (struct session){.socket = socket, .is_quiet = true};
	return open_session(name, NULL, false, ret);
}

bool session_name_exists(const char *socket, const char *name)
{
	json_t *all = parsed(ask(&(struct session){.socket = socket}, "show shared json"));
	const json_t *entries = json_object_get(all, "shared");
	bool exists = false;

	for (size_t i = 0; i < json_array_size(entries); i++)
		exists |= text_eq(string_at(json_array_get(entries, i), "name"), name);
	json_decref(all);
	return exists;
}

bool session_trusts(const struct session *s, const struct revision *r)
{
	return admin_public_is_in(&r->signer, &s->admin.public, 1) ||
	       trust_lists(&s->trust, &r->signer);
}

bool session_has_parent(const struct session *s)
{
	return !sodium_is_zero(s->next.parent.bytes, REVISION_ID_BYTES);
}

/* Decodes each line into `bytes`, which is as large as the text. */
static const char *decode_lines(char *text, uint8_t *bytes, struct revision **ret)
{
	size_t size = 0, n = 0;

	for (const char *line; (line = strsep(&text, "\n")); size += n)
		if (sodium_base642bin(bytes + size, strlen(line), line, strlen(line), NULL, &n,
			    NULL, VARIANT) < 0)
			return "is damaged";
	return revision_decode(span_of(bytes, size), ret);
}

static bool is_selected(const struct revision *r, const char *which)
{
	enum { ID_DIGITS_MIN = 8 };
	char id[ID_TEXT_SIZE], number[16];

	snprintf(number, sizeof(number), "%u", r->header.number);
	return !which[0] || text_eq(which, "previous") || text_eq(which, number) ||
	       (strlen(which) >= ID_DIGITS_MIN && text_starts(id_text(&r->id, id), which));
}

struct revision *session_fetch(const struct session *s, const char *which)
{
	char id[ID_TEXT_SIZE];
	char *text = ask(
		s, "shared get %s %s", s->next.name, which ? which : id_text(&s->next.parent, id));
	uint8_t *bytes = text ? malloc(strlen(text) + 1) : NULL;
	struct revision *r = NULL;
	const char *error = bytes ? decode_lines(text, bytes, &r) : "does not fit in memory";

	if (!error && strcmp(r->header.name, s->next.name) != 0) {
		error = "belongs to another shared configuration";
		revision_free(r);
	} else if (!error && !is_selected(r, which ? which : id)) {
		error = "is not the requested one";
		revision_free(r);
	}
	if (text && error && !s->is_quiet)
		fprintf(stderr, "aegisctl: the revision from the daemon %s\n", error);
	free(text);
	free(bytes);
	return error ? NULL : r;
}

bool session_key_has_signed(const struct session *s, const struct revision *newest)
{
	const struct session quiet = {.socket = s->socket, .next = s->next, .is_quiet = true};
	bool has_signed = admin_public_is_in(&newest->signer, &s->admin.public, 1);
	struct revision_id id = newest->header.parent;
	char text[ID_TEXT_SIZE];

	for (size_t n = 1; !has_signed && n < ROLLOUT_KEPT_MAX; n++) {
		struct revision *r = session_fetch(&quiet, id_text(&id, text));

		if (!r)
			break;
		has_signed = admin_public_is_in(&r->signer, &s->admin.public, 1);
		id = r->header.parent;
		revision_free(r);
	}
	return has_signed;
}

bool session_is_settled(const struct session *s)
{
	json_t *all = parsed(ask(s, "show shared %s json", s->next.name));
	const json_t *entry = json_array_get(json_object_get(all, "shared"), 0);
	const json_t *nodes = json_object_get(entry, "nodes");
	const json_t *revisions = json_object_get(entry, "revisions");
	bool is_settled = json_array_size(nodes) > 0;
	char id[ID_TEXT_SIZE];

	for (size_t i = 0; i < json_array_size(nodes); i++) {
		const json_t *node = json_array_get(nodes, i);

		if (json_is_true(json_object_get(node, "alive")))
			is_settled &= text_eq(string_at(node, "state"), "current") &&
				      text_eq(string_at(node, "id"), id_text(&s->next.parent, id));
	}
	for (size_t i = 0; i < json_array_size(revisions); i++)
		is_settled &= !text_eq(string_at(json_array_get(revisions, i), "state"), "lost");
	json_decref(all);
	return is_settled;
}

/* --- the transaction --- */

/* Uploads the revision, and starts its apply. */
static bool start(
	const struct session *s, const struct revision *r, const char *id, bool is_dry_run)
{
	char text[sodium_base64_ENCODED_LEN(CHUNK_BYTES, VARIANT)];
	uint8_t key[ROLLOUT_KEY_BYTES];

	for (size_t at = 0; at < r->bytes.n; at += CHUNK_BYTES) {
		size_t n = r->bytes.n - at < CHUNK_BYTES ? r->bytes.n - at : CHUNK_BYTES;

		sodium_bin2base64(text, sizeof(text), r->bytes.p + at, n, VARIANT);
		if (!succeeded(ask(s, "shared put %s %zu %s", id, at, text)))
			return false;
	}
	text[0] = '\0';
	/* The nodes encrypt their errors about an encrypted revision. The daemon may lack tls.key, so it gets a
	 * key that opens only those errors. */
	if (r->is_encrypted) {
		rollout_reason_key(s->keys[0].bytes, r->id.bytes, key);
		sodium_bin2hex(text, sizeof(text), key, sizeof(key));
	}
	return succeeded(ask(s, "shared start %s%s %s", id, is_dry_run ? " dry-run" : "", text));
}

enum { PERMIT_TEXT_SIZE = sodium_base64_ENCODED_LEN(PERMIT_SIZE_MAX, VARIANT) };

/* Signs the permit that the daemon asks for, and returns its kind. Only the kind and the tickets come from the
 * request, so the daemon cannot obtain a permit for another revision. */
static enum permit_kind sign(const struct session *s, const struct revision *r,
	const json_t *request, char ret[PERMIT_TEXT_SIZE])
{
	const json_t *tickets = json_object_get(request, "tickets");
	struct permit p = {.ref = {.number = r->header.number, .time_ms = r->header.time_ms}};
	uint8_t buf[PERMIT_SIZE_MAX];
	struct span bytes;

	p.kind = text_eq(string_at(request, "kind"), "commit") ? PERMIT_COMMIT : PERMIT_TRY;
	memcpy(p.name, r->header.name, sizeof(p.name));
	memcpy(p.ref.id, r->id.bytes, sizeof(p.ref.id));
	for (size_t i = 0; i < json_array_size(tickets) && i < PERMIT_TICKETS_MAX; i++) {
		const char *ticket = json_string_value(json_array_get(tickets, i));

		p.tickets[p.n_tickets++] = ticket ? strtoull(ticket, NULL, 16) : 0;
	}
	permit_sign(&p, s->admin.secret);
	bytes = permit_encode(&p, buf);
	sodium_bin2base64(ret, PERMIT_TEXT_SIZE, bytes.p, bytes.n, VARIANT);
	return p.kind;
}

static void print_message(const json_t *m)
{
	const char *level = string_at(m, "level"), *text = string_at(m, "text");
	bool is_error = !text_eq(level, "info");

	if (text_eq(level, "warning"))
		fputs("warning: ", stderr);
	session_print(span_str(text ? text : ""), is_error);
	session_print(span_str("\n"), is_error);
}

/* Reads one loss, or another node's list of them. A list that is cut short may hide a guard. */
static bool may_lose_guard(const char *text)
{
	const char *mark = strstr(text, SHARED_LOSS_MARK);
	char loss[512];

	for (text = mark ? mark + strlen(SHARED_LOSS_MARK) : text; *text; text += *text == ',') {
		size_t n = strcspn(text, ",");

		snprintf(loss, sizeof(loss), "%.*s", (int)n, text);
		if (!text_ends(loss, LOSS_OF_HOST) && !text_ends(loss, LOSS_OF_DEFAULT_ROUTE))
			return true;
		text += n;
	}
	return false;
}

/* Prints the messages that belong to this mode, and notes the worst loss in *preview. */
static void print_messages(
	const json_t *messages, enum session_mode mode, enum session_result *preview)
{
	for (size_t i = 0; i < json_array_size(messages); i++) {
		const json_t *m = json_array_get(messages, i);
		bool is_loss = json_is_true(json_object_get(m, "loss"));
		const char *text = string_at(m, "text");

		if (is_loss && *preview != SESSION_LOSES_GUARD)
			*preview = !text || may_lose_guard(text) ? SESSION_LOSES_GUARD
								 : SESSION_LOSES_HOST;
		if (is_loss ? mode != SESSION_CONFIRMED
			    : mode != SESSION_PREVIEW || text_eq(string_at(m, "level"), "error"))
			print_message(m);
	}
}

enum session_result session_apply(
	const struct session *s, const struct revision *r, enum session_mode mode)
{
	bool is_dry_run = mode == SESSION_DRY_RUN || mode == SESSION_PREVIEW;
	enum session_result preview = SESSION_DONE;
	char id[ID_TEXT_SIZE], permit[PERMIT_TEXT_SIZE] = "", result[16] = "";
	bool is_started = start(s, r, id_text(&r->id, id), is_dry_run), may_be_committed = false;
	json_t *news;

	while (is_started && !result[0] &&
		(news = parsed(ask(s, "shared wait %s %s", id, permit)))) {
		const json_t *request = json_object_get(news, "sign");

		print_messages(json_object_get(news, "messages"), mode, &preview);
		permit[0] = '\0';
		if (string_at(news, "result"))
			snprintf(result, sizeof(result), "%s", string_at(news, "result"));
		else if (json_is_object(request) && !is_dry_run)
			may_be_committed |= sign(s, r, request, permit) == PERMIT_COMMIT;
		json_decref(news);
	}
	/* Contact with the daemon is lost. A commit permit that was signed may have reached the nodes. */
	if (!result[0])
		fputs(may_be_committed
				? "aegisctl: the outcome is unknown; see \"aegisctl show shared\"\n"
			: is_started ? "aegisctl: the revision was not committed, so every node "
				       "returns to the previous one\n"
				     : "Nothing changed.\n",
			stderr);
	if (strcmp(result, is_dry_run ? "valid" : "active") == 0)
		return mode == SESSION_PREVIEW ? preview : SESSION_DONE;
	if (text_eq(result, "conflict"))
		return SESSION_CONFLICT;
	return text_eq(result, "refused") || text_eq(result, "rolled_back") ? SESSION_REFUSED
									    : SESSION_FAILED;
}
