#include "control/lifecycle/state/state.h"

#include "control/backends/servers/overrides.h"
#include "control/cluster/cluster.h"
#include "control/core/store/store.h"
#include "control/core/timer.h"
#include "control/lifecycle/state/file_internal.h"
#include "control/security/bans/bans.h"
#include "log/log.h"
#include "textbuf/textbuf.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Changes from peers are batched for SOON_MS. The file is rewritten when the appended part
 * exceeds both the snapshot and APPENDED_MAX. */
enum { SOON_MS = 50, APPENDED_MAX = 65536 };

static const char file_name[] = "state.json";

struct state {
	struct state_deps deps;
	struct cluster_subscriber subscriber;
	struct event *soon;
	struct textbuf changes; /* lines that are not given to the store yet */
	size_t whole, appended; /* bytes in the snapshot and appended after it */
	bool anew;		/* the file needs a full rewrite */
};

/* --- saving --- */

static size_t write_lines(const struct state *s, struct textbuf *e)
{
	struct mono now = mono_now();
	struct item item;
	struct override_record here;
	size_t cursor = 0, n = 1;

	state_file_saved(e, log_wall_us() / 1000);
	for (; cluster_item_next(s->deps.cluster, 0, &cursor, &item); n++)
		state_file_item(e, &item, now);
	cursor = 0;
	for (; overrides_next_record(s->deps.overrides, &cursor, &here); n++)
		state_file_record(e, &here);
	return n;
}

/* Returns `head` followed by `e`, or NULL if out of memory. */
static char *text_of(struct textbuf *head, struct textbuf *e)
{
	textbuf_span(head, span_of(e->buf, e->len));
	textbuf_char(head, '\0'); /* the store expects a C string */
	if (!head->failed && !e->failed)
		return head->buf;
	textbuf_release(head);
	return NULL;
}

static void log_no_memory(struct state *s)
{
	log_error("state", "out of memory: runtime state is not saved");
	s->anew = true;
}

static void rewrite(struct state *s)
{
	struct textbuf head = {0}, lines = {0};
	char *text;

	state_file_head(&head, s->deps.process->config->node, write_lines(s, &lines));
	s->whole = head.len + lines.len;
	s->appended = 0;
	s->anew = false;
	text = text_of(&head, &lines);
	textbuf_release(&lines);
	if (text)
		store_write(s->deps.store, file_name, text);
	else
		log_no_memory(s);
}

static void append(struct state *s)
{
	struct textbuf head = {0};
	char *text;

	state_file_saved(&head, log_wall_us() / 1000);
	s->appended += head.len + s->changes.len;
	text = text_of(&head, &s->changes);
	if (text)
		store_append(s->deps.store, file_name, text);
	else
		log_no_memory(s);
}

static bool needs_rewrite(const struct state *s)
{
	return s->anew || store_error(s->deps.store, file_name) != 0 ||
	       (s->appended > s->whole && s->appended > APPENDED_MAX);
}

static void flush(struct state *s)
{
	evtimer_del(s->soon);
	if (needs_rewrite(s))
		rewrite(s);
	else if (s->changes.len > 0)
		append(s);
	textbuf_clear(&s->changes);
}

void state_save(struct state *s)
{
	cluster_run_hooks(s->deps.cluster); /* delivers pending changes to on_item() */
	flush(s);
}

void state_rewrite(struct state *s)
{
	s->anew = true;
	state_save(s);
}

int state_error(const struct state *s)
{
	return store_error(s->deps.store, file_name);
}

bool state_is_empty(const struct state *s)
{
	struct item item;
	struct override_record here;
	size_t items = 0, known = 0;

	return !cluster_item_next(s->deps.cluster, 0, &items, &item) &&
	       !overrides_next_record(s->deps.overrides, &known, &here);
}

void state_tick(struct state *s)
{
	if (state_error(s))
		flush(s);
}

static void on_soon(evutil_socket_t fd, short what, void *arg)
{
	(void)fd;
	(void)what;
	flush(arg);
}

static void save_soon(struct state *s)
{
	if (!evtimer_pending(s->soon, NULL))
		timer_add_ms(s->soon, SOON_MS);
}

/* An evicted tombstone has no origin, and a line without one would make the file unreadable. */
static void on_item(void *arg, const struct item *item)
{
	struct state *s = arg;

	if (item->node == 0)
		s->anew = true;
	else
		state_file_item(&s->changes, item, mono_now());
	save_soon(s);
}

static void on_override_changed(void *arg, const struct override_record *here)
{
	struct state *s = arg;

	state_file_record(&s->changes, here);
	save_soon(s);
}

static void on_override_gone(void *arg, const char *key)
{
	struct state *s = arg;

	state_file_removal(&s->changes, key);
	save_soon(s);
}

/* --- loading --- */

static bool path_of(const struct state *s, const char *name, char path[PATH_MAX])
{
	return snprintf(path, PATH_MAX, "%s/%s", s->deps.process->config->state_dir, name) <
	       PATH_MAX;
}

static void set_aside(struct state *s, const char *path, const char *reason)
{
	char bad[PATH_MAX];

	if (path_of(s, "state.json.bad", bad) && rename(path, bad) == 0)
		log_warning("state",
			"%s cannot be used (%s): renamed to %s; server states and bans come from "
			"the configuration or from peers",
			path, reason, bad);
	else
		log_warning("state",
			"%s cannot be used (%s): server states and bans come from the "
			"configuration or from peers",
			path, reason);
}

/* Only the wall clock can measure how long this node was down. */
static struct mono end_of_life(const struct state_line *l)
{
	uint64_t wall_ms = log_wall_us() / 1000;
	uint64_t off_ms = wall_ms > l->saved_ms ? wall_ms - l->saved_ms : 0;

	if (!l->timed)
		return (struct mono){0};
	return mono_add_ms(mono_now(), l->left_ms > off_ms ? l->left_ms - off_ms : 0);
}

/* The wall clock may be wrong, and a tombstone of the same version would end the item on all nodes. One
 * just below it replaces all earlier writes, but yields to a peer that still has the item. */
static void expire_here(struct item *item)
{
	item->value = span_of(NULL, 0);
	item->until = (struct mono){0};
	item->node -= item->node > 1;
}

static bool load_line(struct state *s, const struct state_line *l)
{
	struct item item = l->item;

	switch (l->kind) {
	case STATE_ITEM:
		item.until = end_of_life(l);
		if (l->timed && mono_reached(mono_now(), item.until))
			expire_here(&item);
		return cluster_item_load(s->deps.cluster, &item);
	case STATE_RECORD:
		return overrides_load_record(s->deps.overrides, &l->here);
	case STATE_REMOVAL:
		overrides_remove_record(s->deps.overrides, l->here.key);
		return true;
	case STATE_SAVED:
		break;
	}
	return true;
}

static void apply_file(struct state *s, const struct state_file *file)
{
	size_t refused = 0;

	for (size_t i = 0; i < file->n; i++)
		refused += !load_line(s, &file->lines[i]);
	if (refused > 0)
		log_warning("state",
			"skipped %zu lines of %s: the table of overrides and bans is full", refused,
			file_name);
	if (file->torn)
		log_notice("state", "the last line of %s is incomplete and was skipped", file_name);
	overrides_apply_all(s->deps.overrides);
	bans_apply_all(s->deps.bans);
}

/* Returns an error string, or NULL on success. */
static const char *load(struct state *s, FILE *f)
{
	struct state_file file;
	const char *wrong;

	if (!state_file_read(f, &file, &wrong))
		return wrong;
	apply_file(s, &file);
	state_file_release(&file);
	return NULL;
}

void state_load(struct state *s)
{
	char path[PATH_MAX];
	const char *wrong;
	FILE *f = path_of(s, file_name, path) ? fopen(path, "re") : NULL;

	if (!f) {
		if (errno != ENOENT)
			log_warning("state", "%s: %s: server states are as configured%s", path,
				strerror(errno),
				errno == EACCES ? "; state_dir must be owned by the daemon's `user`"
						: "");
		return;
	}
	wrong = load(s, f);
	fclose(f);
	if (wrong)
		set_aside(s, path, wrong);
	else
		state_save(s); /* compacts the file */
}

/* --- life --- */

struct state *state_open(const struct state_deps *deps)
{
	static const struct cluster_hooks hooks = {.item = on_item};
	struct state *s = calloc(1, sizeof(*s));

	if (!s)
		return NULL;
	s->deps = *deps;
	s->anew = true;
	s->soon = evtimer_new(deps->base, on_soon, s);
	if (!s->soon) {
		free(s);
		return NULL;
	}
	overrides_set_observer(deps->overrides,
		(struct overrides_observer){on_override_changed, on_override_gone, s});
	cluster_subscribe(deps->cluster, &s->subscriber, &hooks, s);
	return s;
}

void state_stop(struct state *s)
{
	if (evtimer_pending(s->soon, NULL) || state_error(s))
		state_save(s);
}

void state_close(struct state *s)
{
	if (!s)
		return;
	overrides_set_observer(s->deps.overrides, (struct overrides_observer){0});
	event_free(s->soon);
	textbuf_release(&s->changes);
	free(s);
}
