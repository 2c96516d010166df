#include "config-build.h"

#include "ctl/shared/unapplied.h"

#include "ctl/client.h"
#include "ctl/shared/session.h"
#include "revision/sources.h"

#include <inttypes.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

enum { EARLIER_PLACES_MAX = 3 };

static bool have_one_directory(const char *a, const char *b)
{
	const char *end = strrchr(a, '/');

	return end && strncmp(a, b, (size_t)(end + 1 - a)) == 0 && !strchr(b + (end + 1 - a), '/');
}

/* Returns the lines of a new revision's places, followed by some earlier ones. Other nodes may apply from those. */
static const char *places(struct arena *a, struct span own, struct span earlier)
{
	const char *text = "", *main_path = NULL;
	struct sources_line line;

	while (sources_next(&own, &line)) {
		if (line.kind == SOURCES_MAIN && !main_path)
			main_path = arena_strdup(a, line.value);
		if (line.kind != SOURCES_SINCE)
			text = arena_printf(a, "%s%c %s\n", text, line.kind, line.value);
	}
	for (size_t n = 0; n < EARLIER_PLACES_MAX && sources_next(&earlier, &line);) {
		if (line.kind != SOURCES_MAIN ||
			(main_path && have_one_directory(main_path, line.value)))
			continue;
		text = arena_printf(a, "%s%c %s\n", text, line.kind, line.value);
		n++;
	}
	return text;
}

static struct span record_of(struct arena *a, uint64_t since_ms, const char *lines)
{
	return span_str(arena_printf(a, "%c %" PRIu64 "\n%s", SOURCES_SINCE, since_ms, lines));
}

struct revision_content unapplied_record(struct arena *a, const struct revision_content *draft,
	const struct revision *active, const struct revision_content *active_content)
{
	struct revision_content c = {.files = arena_array(a, draft->n_files + 1, sizeof(*c.files)),
		.n_files = sources_count_others(draft) + 1};
	struct span own = sources_record(draft), earlier = sources_record(active_content);
	/* An edit and a rollback have no place of their own. */
	const char *lines = own.n > 0 ? places(a, own, earlier) : places(a, earlier, span_str(""));
	struct revision_file *record = &c.files[c.n_files - 1];
	char path[SOURCES_PATH_SIZE];
	struct timespec now;

	if (c.n_files > REVISION_FILES_MAX)
		return *draft;
	memcpy(c.files, draft->files, (c.n_files - 1) * sizeof(*c.files));
	record->path = SOURCES_FILE;
	/* A change that this revision leaves out must still be reported afterwards. A file that this
	 * revision only outdates has no such change. */
	if (active && active_content->n_files > 0 &&
		sources_find_changed(active, active_content, path)) {
		record->data = record_of(a, sources_since_ms(active, active_content), lines);
		if (sources_find_changed(active, &c, path))
			return c;
	}
	clock_gettime(CLOCK_REALTIME, &now);
	record->data =
		record_of(a, (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000, lines);
	return c;
}

/* Runs `shared changed`. Returns the name of the node's shared configuration, which the caller frees, or NULL. */
static char *tell(const char *socket, const char *word)
{
	char command[2 * SOURCES_PATH_SIZE + 32], *name = NULL;

	snprintf(command, sizeof(command), "shared changed %s", word);
	if (client_run(socket, command, &name) == CLIENT_OK) {
		name[strcspn(name, "\n")] = '\0';
		if (revision_is_name(name))
			return name;
	}
	free(name);
	return NULL;
}

/* The result concerns files that only root may read, so the daemon gets it only for a listed signer. */
static void check_files(
	const struct session *s, const struct revision *r, const struct revision_content *c)
{
	char path[SOURCES_PATH_SIZE], hex[2 * SOURCES_PATH_SIZE] = "none";

	if (sources_find_changed(r, c, path)) {
		fputs("warning: ", stderr);
		session_print(span_str(path), true);
		fputs(" " SOURCES_CHANGED_TEXT "\n", stderr);
		sodium_bin2hex(hex, sizeof(hex), (const uint8_t *)path, strlen(path));
	}
	if (trust_lists(&s->trust, &r->signer))
		free(tell(s->socket, hex));
}

void unapplied_warn(const char *socket)
{
	char *name = tell(socket, "");
	struct revision_content content;
	struct revision *r = NULL;
	struct session s;

	if (name && sodium_init() >= 0 && session_open_quietly(socket, name, &s))
		r = session_fetch(&s, "");
	if (r && session_trusts(&s, r) && !revision_open(r, s.keys, s.n_keys, &content)) {
		check_files(&s, r, &content);
		revision_content_release(&content);
	}
	sodium_memzero(&s, sizeof(s));
	revision_free(r);
	free(name);
}
