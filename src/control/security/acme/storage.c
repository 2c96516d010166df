/* Reads and writes acme.jsonl in the state directory (doc/internals/certificates.md). */
#include "base/textfile.h"
#include "control/security/acme/internal.h"
#include "textbuf/textbuf.h"

#include <errno.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

enum {
	VERSION = 1,
	FILE_MAX = 64 << 20,
	RETRY_MS = 2000,
	STALE_MS = 10000, /* one rewrite deletes all keys that were replaced within this time */
};

/* Ends the part that was written atomically. Earlier releases skip this line. */
#define APPENDS_LINE "{\"appends\":true}\n"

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
		if (ok && e->issued_ms > acme_now_ms())
			e->obtained = 0; /* or each restart would put off the renewal */
	} else if (json_object_get(json, "schedule")) {
		ok = acme_hash_read(json_object_get(json, "id"), &id) && (e = entry_get(a, id));
		if (ok)
			schedule_read(json_object_get(json, "schedule"), &e->schedule);
	}
	json_decref(json);
	return ok;
}

/* An interrupted append leaves a last line that is cut short or has zeros. */
static bool is_incomplete(const char *line, size_t n, const char *file_end)
{
	return line + n == file_end || (line + n + 1 == file_end && memchr(line, '\0', n));
}

/* Loads every valid line. Describes the first problem in `why`, which is otherwise left empty. */
static void load_lines(struct acme *a, const struct textfile *file, char *why, size_t why_size)
{
	const char *text = file->text, *end = text + file->size;
	json_t *header = json_loadb(text, strcspn(text, "\n"), 0, NULL);
	int64_t version = format_number(header, "version");
	bool has_appends = strstr(text, "\n" APPENDS_LINE) != NULL;

	json_decref(header);
	if (version != VERSION)
		snprintf(why, why_size, "found format version %lld; expected %d",
			(long long)version, VERSION);
	for (size_t number = 1; text < end && version <= VERSION; number++) {
		const char *newline = memchr(text, '\n', (size_t)(end - text));
		size_t n = (size_t)((newline ? newline : end) - text);
		bool ok = n == 0 || load_line(a, span_of(text, n));

		if (!ok && has_appends && is_incomplete(text, n, end))
			log_notice("acme",
				"the last line of " ACME_FILE " is incomplete and was skipped");
		else if (!ok && !why[0])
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
		load_lines(a, &file->text, why, sizeof(why));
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

/* The whole file, and the lines that have changed since the last save. */
struct texts {
	struct textbuf whole, changed;
};

/* Returns whether these lines have changed. */
static bool write_head(struct acme *a, struct textbuf *out)
{
	struct acme_hash before = a->saved_head;

	textbuf_fmt(out, "{\"version\":%d}\n", VERSION);
	for (size_t i = 0; i < a->roots.n; i++)
		write_blob(out, &a->roots.all[i].blob);
	for (const struct account *x = a->accounts; x; x = x->next)
		write_blob(out, &x->blob);
	a->saved_head = acme_hash_of(span_of(out->buf, out->len));
	return !acme_hash_eq(before, a->saved_head);
}

/* A schedule follows its certificate, because loading a certificate resets it. */
static void write_entry(struct acme *a, struct entry *e, struct texts *out)
{
	bool is_new = !acme_hash_eq(e->blob.hash, e->saved_blob);
	struct blob line = {0};

	if (!blob_set_json(&line, json_pack("{s:s,s:o}", "id", e->id_text, "schedule",
					  schedule_json(&e->schedule))))
		out->whole.failed = true;
	write_blob(&out->whole, &e->blob);
	write_blob(&out->whole, &line);
	if (is_new)
		write_blob(&out->changed, &e->blob);
	if (is_new || !acme_hash_eq(line.hash, e->saved_schedule))
		write_blob(&out->changed, &line);
	a->saved_keys += is_new;
	e->saved_blob = e->blob.hash;
	e->saved_schedule = line.hash;
	blob_clear(&line);
}

/* Wipes and releases the buffer. Returns a copy, or NULL if out of memory. */
static char *take_text(struct textbuf *b)
{
	char *text = b->failed ? NULL : strndup(b->buf ? b->buf : "", b->len);

	if (b->buf)
		sodium_memzero(b->buf, b->len);
	textbuf_release(b);
	return text;
}

/* Returns false if out of memory. */
static bool queue_write(struct acme *a, bool must_replace)
{
	struct texts out = {0};
	char *whole, *changed;
	size_t keys = 0;

	must_replace |= write_head(a, &out.whole);
	for (struct entry *e = a->entries; e; e = e->next) {
		write_entry(a, e, &out);
		keys += e->blob.text != NULL;
	}
	textbuf_str(&out.whole, APPENDS_LINE);
	must_replace |= out.whole.len <= STORE_SMALL_BYTES;
	whole = take_text(&out.whole);
	changed = take_text(&out.changed);
	if (whole && changed && !must_replace) {
		store_update(a->deps.store, ACME_FILE, whole, changed);
		if (a->saved_keys > keys && !a->stale_since.us)
			a->stale_since = mono_now();
		return true;
	}
	free(changed);
	if (!whole) {
		a->saved_head = (struct acme_hash){0}; /* the next save replaces the file */
		return false;
	}
	store_write(a->deps.store, ACME_FILE, whole);
	a->saved_keys = keys;
	a->stale_since = (struct mono){0};
	return true;
}

static void on_saved(void *arg)
{
	struct acme *a = arg;

	a->is_saving = false;
	a->has_saved |= acme_storage_error(a) == 0;
	acme_changed(a, 0);
}

static void save(struct acme *a, bool must_replace)
{
	bool retries =
		!a->is_saving && acme_storage_error(a) && mono_reached(mono_now(), a->save_again);

	if (retries || (must_replace && a->stale_since.us))
		a->changes |= CHANGED_STORAGE;
	if (!(a->changes & CHANGED_STORAGE) || !queue_write(a, must_replace))
		return;
	a->changes &= ~(unsigned)CHANGED_STORAGE;
	a->save_again = mono_add_ms(mono_now(), RETRY_MS);
	store_cancel(&a->saved);
	a->saved = (struct store_waiter){.cb = on_saved, .arg = a};
	a->is_saving = store_wait(a->deps.store, &a->saved);
}

void storage_save(struct acme *a)
{
	save(a, a->stale_since.us && acme_is_older(a->stale_since, STALE_MS));
}

void storage_finish(struct acme *a)
{
	save(a, true);
}

int acme_storage_error(const struct acme *a)
{
	return a && a->is_on ? store_error(a->deps.store, ACME_FILE) : 0;
}
