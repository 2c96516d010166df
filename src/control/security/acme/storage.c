/* Reads and writes acme.jsonl in the state directory (doc/internals/certificates.md). */
#include "base/textfile.h"
#include "control/security/acme/internal.h"
#include "textbuf/textbuf.h"

#include <errno.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

enum { VERSION = 1, FILE_MAX = 64 << 20, RETRY_MS = 2000 };

/* --- reading --- */

static bool load_line(struct acme *a, struct span line)
{
	json_t *json = json_loadb((const char *)line.p, line.n, 0, NULL);
	char why[CERT_WHY_MAX];
	struct acme_hash id;
	struct entry *e;
	bool ok = json_is_object(json);

	if (json_object_get(json, "account")) {
		ok = json_object_get(json, "internal") ? root_load(a, line) : account_load(a, line);
	} else if (json_object_get(json, "certificate")) {
		ok = acme_hash_read(json_object_get(json, "certificate"), &id) &&
		     (e = entry_get(a, id)) && entry_load(a, e, line, why);
	} else if (json_object_get(json, "schedule")) {
		ok = acme_hash_read(json_object_get(json, "id"), &id) && (e = entry_get(a, id));
		if (ok)
			schedule_read(json_object_get(json, "schedule"), &e->schedule);
	}
	json_decref(json);
	return ok;
}

/* Loads every valid line. Describes the first problem in `why`, which is otherwise left empty. */
static void load_lines(struct acme *a, const char *text, char *why, size_t why_size)
{
	json_t *header = json_loadb(text, strcspn(text, "\n"), 0, NULL);
	int64_t version = format_number(header, "version");

	json_decref(header);
	if (version != VERSION)
		snprintf(why, why_size, "found format version %lld; expected %d",
			(long long)version, VERSION);
	for (size_t number = 1; *text && version <= VERSION; number++) {
		size_t n = strcspn(text, "\n");

		if (n > 0 && !load_line(a, span_of(text, n)) && !why[0])
			snprintf(why, why_size, "line %zu is damaged", number);
		text += n + (text[n] == '\n');
	}
}

/* The next save replaces the file, so a second name keeps what could not be loaded. */
static void keep_copy(const char *path, const char *why)
{
	char copy[PATH_MAX + 32];

	snprintf(copy, sizeof(copy), "%s.unread-%lld", path, (long long)acme_now_ms() / 1000);
	if (link(path, copy) == 0 || rename(path, copy) == 0)
		log_error("acme",
			"%s: %s; the file is kept as %s, and missing certificates are "
			"fetched or ordered again",
			path, why, copy);
	else
		log_error("acme", "%s: %s; cannot keep a copy: %s", path, why, strerror(errno));
}

bool acme_needs_file(const struct acme *a)
{
	return !a->is_loaded;
}

void acme_read_file(const char *state_dir, struct acme_file *ret)
{
	char path[PATH_MAX];

	snprintf(path, sizeof(path), "%s/" ACME_FILE, state_dir);
	ret->error = textfile_read(path, FILE_MAX, TEXTFILE_NORMALIZE, &ret->text);
	ret->was_read = true;
}

void acme_lend_file(struct acme *a, const struct acme_file *file)
{
	a->file = file && file->was_read ? file : NULL;
}

void storage_load(struct acme *a)
{
	const char *dir = a->deps.process->config->state_dir;
	char path[PATH_MAX], why[128] = "";
	struct acme_file own = {0};
	const struct acme_file *file = a->file ? a->file : &own;

	a->is_loaded = true;
	if (!a->file) /* at the start */
		acme_read_file(dir, &own);
	if (!file->error)
		load_lines(a, file->text.text, why, sizeof(why));
	else if (file->error != ENOENT)
		snprintf(why, sizeof(why), "%s", strerror(file->error));
	textfile_release(&own.text);
	snprintf(path, sizeof(path), "%s/" ACME_FILE, dir);
	if (why[0])
		keep_copy(path, why);
	for (size_t i = 0; i < acme_settings(a)->n_requests; i++)
		a->roots.may_be_lost |= why[0] && acme_settings(a)->requests[i].is_internal;
	for (const struct entry *e = a->entries; e; e = e->next)
		a->roots.may_be_lost |= e->is_internal;
}

/* --- writing --- */

static void write_blob(struct textbuf *out, const struct blob *b)
{
	if (!b->text)
		return;
	textbuf_span(out, span_of(b->text, b->size));
	textbuf_char(out, '\n');
}

/* A schedule follows its certificate, because loading a certificate resets it. */
static char *file_text(const struct acme *a)
{
	struct blob line = {0};
	struct textbuf out = {0};
	char *text;
	bool ok = true;

	textbuf_fmt(&out, "{\"version\":%d}\n", VERSION);
	for (size_t i = 0; i < a->roots.n; i++)
		write_blob(&out, &a->roots.all[i].blob);
	for (const struct account *x = a->accounts; x; x = x->next)
		write_blob(&out, &x->blob);
	for (const struct entry *e = a->entries; e && ok; e = e->next) {
		write_blob(&out, &e->blob);
		ok = blob_set_json(&line, json_pack("{s:s,s:o}", "id", e->id_text, "schedule",
						  schedule_json(&e->schedule)));
		write_blob(&out, &line);
	}
	text = ok && !out.failed ? strndup(out.buf, out.len) : NULL;
	if (out.buf)
		sodium_memzero(out.buf, out.len);
	textbuf_release(&out);
	blob_clear(&line);
	return text;
}

static void on_saved(void *arg)
{
	struct acme *a = arg;

	a->is_saving = false;
	a->has_saved |= acme_storage_error(a) == 0;
	acme_changed(a, 0);
}

void storage_save(struct acme *a)
{
	char *text;

	if (!(a->changes & CHANGED_STORAGE) && (a->is_saving || !acme_storage_error(a) ||
						       !mono_reached(mono_now(), a->save_again)))
		return;
	text = file_text(a);
	if (!text)
		return;
	a->changes &= ~(unsigned)CHANGED_STORAGE;
	a->save_again = mono_add_ms(mono_now(), RETRY_MS);
	store_write(a->deps.store, ACME_FILE, text);
	store_cancel(&a->saved);
	a->saved = (struct store_waiter){.cb = on_saved, .arg = a};
	a->is_saving = store_wait(a->deps.store, &a->saved);
}

int acme_storage_error(const struct acme *a)
{
	return a && a->is_on ? store_error(a->deps.store, ACME_FILE) : 0;
}
