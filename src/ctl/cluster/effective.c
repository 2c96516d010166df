#include "config-build.h"

#include "ctl/cluster/effective.h"

#include "base/textfile.h"
#include "ctl/checker.h"
#include "ctl/conf_tokens.h"
#include "textbuf/textbuf.h"

#include <limits.h>
#include <stdlib.h>

#define WORD "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_"

enum { INDENT = 4, ENVIRONMENT_MAX = 1 << 20 };

/* --- the environment --- */

/* Removes quotes and escapes in place, as systemd does. */
static const char *unquoted(char *value)
{
	char *out = value, quote = '\0';
	const char *p = value + strspn(value, " \t");

	if (*p == '"' || *p == '\'')
		quote = *p++;
	for (; *p && *p != quote; p++) {
		if (*p == '\\' && p[1] && (!quote || (quote == '"' && strchr("\"\\`$", p[1]))))
			p++;
		*out++ = *p;
	}
	*out = '\0';
	return value;
}

void effective_use_environment(const char *dir)
{
	char path[PATH_MAX + 32], *rest, *line;
	struct textfile file;

	snprintf(path, sizeof(path), "%s/default/aegislb", dir);
	if (textfile_read(path, ENVIRONMENT_MAX, TEXTFILE_NORMALIZE, &file) != 0)
		return;
	for (rest = file.text; (line = strsep(&rest, "\n"));) {
		size_t n = strspn(line, WORD);
		char *sign = line + n + strspn(line + n, " \t");

		if (n == 0 || *sign != '=')
			continue;
		line[n] = '\0';
		setenv(line, unquoted(sign + 1), 1);
	}
	textfile_release(&file);
}

/* --- the daemon's output --- */

static char *read_back(struct arena *a, FILE *f)
{
	long size = fseek(f, 0, SEEK_END) == 0 ? ftell(f) : 0;
	char *text = arena_alloc(a, size > 0 ? (size_t)size + 1 : 1);

	rewind(f);
	if (size > 0)
		text[fread(text, 1, (size_t)size, f)] = '\0';
	return text;
}

/* Returns the standard output, or NULL. Warnings are shown only together with an error. */
static char *run(struct arena *a, const char *option, const char *file, bool is_quiet)
{
	FILE *out = checker_file(), *messages = checker_file();
	int status = out && messages
			     ? checker_run(option, file, (int[]){-1, fileno(out), fileno(messages)})
			     : -1;
	char *text = out && status == 0 ? read_back(a, out) : NULL;

	if (status < 0 && !is_quiet)
		fputs("aegisctl: cannot run aegislb, which must be installed with aegisctl\n",
			stderr);
	else if (messages && status != 0 && !is_quiet)
		fputs(read_back(a, messages), stderr);
	if (out)
		fclose(out);
	if (messages)
		fclose(messages);
	return text;
}

/* A group or list whose lines are being read. */
struct level {
	const char *path, *key;
	size_t n_elements;
};

struct parser {
	struct arena *arena;
	const char *dir; /* of the file, with a final slash */
	struct level levels[CONF_DEPTH_MAX];
	struct textbuf settings; /* an array of struct effective_setting */
};

/* Appends the escape after a backslash, and returns its last byte. */
static const char *read_escape(const char *p, struct textbuf *out)
{
	if (*p == 'x' && p[1] && p[2]) {
		textbuf_char(out, (char)strtoul((char[]){p[1], p[2], 0}, NULL, 16));
		return p + 2;
	}
	textbuf_char(out, *p == 'n' ? '\n' : *p == 'r' ? '\r' : *p);
	return p;
}

/* Appends the value at p, and returns its end. */
static const char *read_value(struct arena *a, const char *p, struct textbuf *out)
{
	for (bool is_quoted = false; *p && (is_quoted || !strchr(",;]", *p)); p++) {
		const char *brace = !is_quoted && text_starts(p, "${") ? strchr(p, '}') : NULL;

		if (brace) {
			const char *value =
				getenv(arena_printf(a, "%.*s", (int)(brace - p - 2), p + 2));

			textbuf_str(out, value ? value : "");
			p = brace;
		} else if (*p == '"') {
			is_quoted = !is_quoted;
		} else if (*p == '\\' && p[1]) {
			p = read_escape(p + 1, out);
		} else {
			textbuf_char(out, *p);
		}
	}
	return p;
}

/* Adds the value at p, and returns its end. */
static const char *add_value(struct parser *p, struct effective_setting s, const char *text)
{
	struct textbuf value = {0};

	text = read_value(p->arena, text, &value);
	s.value = arena_printf(p->arena, "%.*s", (int)value.len, value.buf ? value.buf : "");
	p->settings.failed |= value.failed;
	textbuf_release(&value);
	/* The files of a revision are printed as the configuration names them. */
	if ((text_eq(s.key, "users") || text_eq(s.key, "file")) && s.value[0] != '/')
		s.value = arena_printf(p->arena, "%s%s", p->dir, s.value);
	textbuf_span(&p->settings, span_of(&s, sizeof(s)));
	return text;
}

/* A line has one setting or one element of a list, and its indentation gives its depth. */
static void read_line(struct parser *p, const char *line)
{
	size_t depth = strspn(line, " ") / INDENT, n;
	struct effective_setting s = {.is_default = text_ends(line, ";  # default")};
	struct level *parent;
	const char *path;

	line += strspn(line, " ");
	if (depth + 1 >= CONF_DEPTH_MAX || !p->levels[depth].path || strchr("#})", *line))
		return;
	parent = &p->levels[depth];
	n = strspn(line, WORD "-*");
	if (text_starts(line + n, " = ")) {
		s.key = arena_printf(p->arena, "%.*s", (int)n, line);
		s.path =
			arena_printf(p->arena, "%s%s%s", parent->path, depth > 0 ? "." : "", s.key);
		line += n + strlen(" = ");
	} else {
		s.key = parent->key;
		s.path = arena_printf(p->arena, "%s[%zu]", parent->path, parent->n_elements++);
	}
	if (*line == '{' || *line == '(') {
		parent[1] = (struct level){s.path, s.key, 0};
		return;
	}
	if (*line != '[') {
		add_value(p, s, line);
		return;
	}
	path = s.path;
	for (size_t i = 0; (*line == '[' && line[1] != ']') || *line == ','; i++) {
		s.path = arena_printf(p->arena, "%s[%zu]", path, i);
		line = add_value(p, s, line + 1 + strspn(line + 1, " "));
	}
}

static int compare_paths(const void *a, const void *b)
{
	return strcmp(((const struct effective_setting *)a)->path,
		((const struct effective_setting *)b)->path);
}

static bool load(struct arena *a, const char *file, bool is_quiet, struct effective *ret)
{
	const char *slash = strrchr(file, '/'), *line;
	struct parser p = {.arena = a,
		.dir = arena_printf(a, "%.*s", slash ? (int)(slash + 1 - file) : 0, file),
		.levels = {{"", "", 0}}};
	char *rest = is_quiet || run(a, "-c", file, false)
			     ? run(a, "--print-config", file, is_quiet)
			     : NULL;
	bool ok;

	if (!rest)
		return false;
	ret->text = arena_strdup(a, rest);
	while ((line = strsep(&rest, "\n")))
		read_line(&p, line);
	ret->n = p.settings.len / sizeof(*ret->all);
	ret->all = arena_array(a, ret->n, sizeof(*ret->all));
	ok = !p.settings.failed && ret->n > 0;
	if (ok)
		qsort(memcpy(ret->all, p.settings.buf, p.settings.len), ret->n, sizeof(*ret->all),
			compare_paths);
	else if (!is_quiet)
		fputs("aegisctl: cannot read the output of aegislb --print-config\n", stderr);
	textbuf_release(&p.settings);
	return ok;
}

bool effective_load(struct arena *a, const char *file, struct effective *ret)
{
	return load(a, file, false, ret);
}

bool effective_try(struct arena *a, const char *file, struct effective *ret)
{
	return load(a, file, true, ret);
}

/* --- questions --- */

const char *effective_find(const struct effective *e, const char *path)
{
	const struct effective_setting *s = bsearch(&(struct effective_setting){.path = path},
		e->all, e->n, sizeof(*e->all), compare_paths);

	return s ? s->value : NULL;
}

static const char *skip_dots(const char *path)
{
	while (text_starts(path, "/./"))
		path += 2;
	return path;
}

/* "/./" in a path is the same as "/". */
static bool are_same_value(const char *a, const char *b)
{
	if (a[0] != '/')
		return strcmp(a, b) == 0;
	while (*(a = skip_dots(a)) == *(b = skip_dots(b)) && *a) {
		a++;
		b++;
	}
	return *a == *b;
}

/* Defaults are left out, because some exist only in a cluster. The others follow from what is set. */
static const char *first_missing(const struct effective *from, const struct effective *in)
{
	for (const struct effective_setting *s = from->all; s < from->all + from->n; s++) {
		const char *other = effective_find(in, s->path);

		if (!s->is_default && !text_starts(s->path, "cluster.") &&
			(!other || !are_same_value(s->value, other)))
			return s->path;
	}
	return NULL;
}

const char *effective_difference(const struct effective *a, const struct effective *b)
{
	const char *path = first_missing(a, b);

	return path ? path : first_missing(b, a);
}
