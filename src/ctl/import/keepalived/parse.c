#include "ctl/import/keepalived/parse.h"

#include <glob.h>
#include <string.h>

#define NAME_BYTES "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ_0123456789"

enum {
	DEPTH_MAX = 16,
	INCLUDES_MAX = 100,
	LINE_BYTES_MAX = 4096,
	STATEMENTS_MAX = 20000,
	DEFINITIONS_MAX = 256
};

struct parser {
	struct import *im;
	struct import_place at;
	struct keepalived_node *block;
	size_t depth, n_includes, n_statements, n_definitions;
	struct {
		const char *name, *value;
	} definitions[DEFINITIONS_MAX];
	bool failed;
};

static void parse_file(struct parser *p, const struct import_file *file);

static void fail(struct parser *p, const char *message)
{
	if (!p->failed)
		import_report(p->im, IMPORT_ERROR, p->at, "%s", message);
	p->failed = true;
}

/* Returns the value of the $NAME or ${NAME} at *s and skips it, or returns NULL. */
static const char *definition(const struct parser *p, const char **s)
{
	bool braces = (*s)[1] == '{';
	const char *name = *s + 1 + braces;
	size_t n = strspn(name, NAME_BYTES);

	for (size_t i = p->n_definitions; i > 0 && (!braces || name[n] == '}'); i--) {
		if (strncmp(p->definitions[i - 1].name, name, n) == 0 &&
			!p->definitions[i - 1].name[n]) {
			*s = name + n + braces;
			return p->definitions[i - 1].value;
		}
	}
	return NULL;
}

static void substitute(struct parser *p, const char *s, char line[LINE_BYTES_MAX])
{
	size_t used = 0;

	while (*s && *s != '\n' && !p->failed) {
		const char *value = *s == '$' && used > 0 ? definition(p, &s) : NULL;
		size_t n = value ? strlen(value) : 1;

		if (used + n >= LINE_BYTES_MAX) {
			fail(p, "the line is too long; the limit is 4 KiB");
			break;
		}
		memcpy(line + used, value ? value : s++, n);
		used += n;
	}
	line[used] = '\0';
}

static void include(struct parser *p, const char *pattern)
{
	struct import_place at = p->at;
	glob_t matches = {0};

	if (p->im->no_files || glob(import_path(p->im, at.file, pattern), 0, NULL, &matches) != 0)
		import_report(
			p->im, IMPORT_DIFFERS, at, "include: no file matches %.200s", pattern);
	for (size_t i = 0; i < matches.gl_pathc && !p->failed; i++) {
		struct import_file file;
		const char *failure = ++p->n_includes > INCLUDES_MAX
					      ? "too many files; the limit is 100"
					      : import_read(p->im, matches.gl_pathv[i], &file);

		if (failure)
			fail(p, arena_printf(p->im->arena, "include %s: %s", matches.gl_pathv[i],
					failure));
		else
			parse_file(p, &file);
		p->at = at;
	}
	globfree(&matches);
}

static void add_statement(struct parser *p, const char *const *words, size_t n)
{
	struct keepalived_node *node, *block = p->block;

	if (n == 0)
		return;
	if (n == 2 && strncmp(words[0], "include", 7) == 0) {
		include(p, words[1]);
		return;
	}
	if (++p->n_statements > STATEMENTS_MAX)
		fail(p, "too many statements; the limit is 20000");
	node = arena_alloc(p->im->arena, sizeof(*node));
	*node = (struct keepalived_node){.at = p->at, .n = n, .parent = block};
	node->w = arena_array(p->im->arena, n + 3, sizeof(*node->w));
	for (size_t i = 0; i < n + 3; i++)
		node->w[i] = i < n ? words[i] : "";
	*(block->last ? &block->last->next : &block->first) = node;
	block->last = node;
}

static void take_brace(struct parser *p, char brace)
{
	if (brace == '}' && p->depth == 0) {
		fail(p, "found \"}\" outside a block");
	} else if (brace == '}') {
		p->block = p->block->parent;
		p->depth--;
	} else if (!p->block->last || p->depth == DEPTH_MAX) {
		fail(p, "found \"{\"; expected a keyword before it, and at most 16 levels");
	} else {
		p->block = p->block->last;
		p->depth++;
	}
}

static void parse_line(struct parser *p, const char *s)
{
	const char *words[KEEPALIVED_WORDS_MAX];
	size_t n = 0;

	while (*(s += strspn(s, " \t")) && !strchr("#!", *s) && !p->failed) {
		bool quoted = *s == '"' || *s == '\'';
		size_t length = quoted ? strcspn(s + 1, (char[]){*s, '\0'})
				       : strcspn(s, s[1] == '{' && *s == '$' ? " \t#!" : " \t#!{}");

		if (*s == '{' && s[1] && strchr("{%", s[1])) {
			fail(p, "found a template placeholder; import the file that is made from "
				"it");
		} else if (*s == '{' || *s == '}') {
			add_statement(p, words, n);
			n = 0;
			take_brace(p, *s++);
		} else if (quoted && !s[1 + length]) {
			fail(p, "missing closing quote");
		} else if (n == KEEPALIVED_WORDS_MAX) {
			fail(p, "too many words; the limit is 32");
		} else {
			words[n++] = arena_printf(p->im->arena, "%.*s", (int)length, s + quoted);
			s += length + 2 * (size_t)quoted;
		}
	}
	add_statement(p, words, n);
}

static void parse_file(struct parser *p, const struct import_file *file)
{
	char line[LINE_BYTES_MAX];

	p->at = (struct import_place){file->name, 0};
	for (const char *s = file->text; *s && !p->failed; s += strcspn(s, "\n"), s += *s == '\n') {
		size_t n;

		p->at.line++;
		substitute(p, s + strspn(s, " \t"), line);
		n = line[0] == '$' ? strspn(line + 1, NAME_BYTES) : 0;
		if (n == 0 || line[n + 1] != '=') {
			parse_line(p, line);
		} else if (p->n_definitions == DEFINITIONS_MAX) {
			fail(p, "too many definitions; the limit is 256");
		} else {
			p->definitions[p->n_definitions].name =
				arena_printf(p->im->arena, "%.*s", (int)n, line + 1);
			p->definitions[p->n_definitions++].value =
				arena_strdup(p->im->arena, line + n + 2);
		}
	}
}

void keepalived_parse(
	struct import *im, const struct import_file *file, struct keepalived_node *root)
{
	struct parser p = {.im = im, .block = root};

	parse_file(&p, file);
	if (p.depth > 0) {
		p.at = p.block->at;
		fail(&p, "found the end of the file; expected \"}\" for this block");
	}
}
