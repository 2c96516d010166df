/* Describes `error_pages`. */
#include "base/textfile.h"
#include "config/middleware/internal.h"
#include "config/schema/listener.h"
#include "config/shared/source.h"
#include "config/value.h"
#include "http/path.h"

#include <limits.h>
#include <stdio.h>

enum { PAGES_MAX = 32, PAGE_HEADERS_MAX = 32 };

#define STATUS_EXPECTED                                                                            \
	"a status or a range from 400 to 599, such as \"404\", \"502-504\" or \"5xx\""
#define FILE_EXPECTED "the path of a file of at most 1 MiB"

static void read_statuses(struct config_reader *r, const config_setting_t *s, void *to)
{
	const char *text = config_scalar_text(r, s);
	struct config_status_range *range = to;

	if (!text || !config_status_range(text, range) || range->from < 400)
		config_error_found(r, s, STATUS_EXPECTED);
}

/* Returns the page for which this configuration has read a file, or has failed to. `c` may be NULL. */
static const struct config_error_page *page_of_file(const struct config *c, const char *path)
{
	for (const struct config_middleware *m = c ? c->middleware : NULL; m; m = m->next)
		for (const struct config_error_page *p = m->error_pages;
			p < m->error_pages + m->n_error_pages; p++)
			if ((p->body.p || p->unreadable) && text_eq(p->file, path))
				return p;
	return NULL;
}

/* Returns NULL, or the cause of the failure. */
static const char *load_file(struct arena *arena, const char *path, struct span *ret)
{
	struct stat st;
	size_t size =
		stat(path, &st) == 0 && st.st_size <= CONFIG_PAGE_MAX ? (size_t)st.st_size : 0;
	void *bytes = arena_alloc(arena, size); /* first, because it does not return on failure */
	struct textfile file;
	int error = textfile_read(path, size, 0, &file);

	if (error)
		return textfile_error(error, "it is too large");
	*ret = span_of(memcpy(bytes, file.text, file.size), file.size);
	textfile_release(&file);
	return NULL;
}

static void read_shared_file(struct config_reader *r, const config_setting_t *s, struct span *ret)
{
	const struct revision_file *file = config_shared_file(r, s);

	if (file && file->data.n > CONFIG_PAGE_MAX)
		config_error_why(r, s, "it is too large", FILE_EXPECTED);
	else if (file)
		*ret = file->data;
}

static bool is_in_served_folder(const struct config *c, const char *path)
{
	for (const struct config_backend *b = c->backends; b < c->backends + c->n_backends; b++)
		if (b->files && b->files->root &&
			http_path_is_under(span_str(path), span_str(b->files->root)))
			return true;
	return false;
}

/* A check and a reload refuse a new fault, unless the file comes and goes with a site's deploys. */
static void reject_file(struct config_reader *r, const config_setting_t *s,
	struct config_error_page *page, const char *why)
{
	const struct config_error_page *running = page_of_file(r->running, page->file);

	if (!r->must_serve && !(running && running->unreadable) &&
		!is_in_served_folder(r->config, page->file))
		return config_error_why(r, s, why, FILE_EXPECTED);
	config_warning_unlisted(
		r, s, "%s: %s; the page is not used until a reload finds it", page->file, why);
	page->unreadable = arena_strdup(r->arena, why);
}

/* Reads `file` into the struct config_error_page at `to`. */
static void read_file(struct config_reader *r, const config_setting_t *s, void *to)
{
	struct config_error_page *page = to;
	const struct config_error_page *known;
	const char *why;

	if (config_is_shared(r, s))
		read_shared_file(r, s, &page->body);
	else
		config_read_path(r, s, PATH_MAX - 1, FILE_EXPECTED, &page->file);
	if (!page->file)
		return;
	known = page_of_file(r->config, page->file);
	if (known) {
		page->body = known->body;
		page->unreadable = known->unreadable;
		return;
	}
	/* A discovery reload does not read files again. */
	known = r->certs ? page_of_file(r->running, page->file) : NULL;
	if (known && known->body.p) {
		page->body = span_of(
			memcpy(arena_alloc(r->arena, known->body.n), known->body.p, known->body.n),
			known->body.n);
		return;
	}
	why = known ? known->unreadable : load_file(r->arena, page->file, &page->body);
	if (why)
		reject_file(r, s, page, why);
}

static void read_body(struct config_reader *r, const config_setting_t *s, void *to)
{
	const char *text = config_read_text(r, s, CONFIG_PAGE_MAX, "a string");

	if (text)
		*(struct span *)to = span_str(text);
}

static void read_url(struct config_reader *r, const config_setting_t *s, void *to)
{
	*(const struct config_template **)to = config_read_template(r, s, true);
}

static const struct config_key page_keys[] = {
	{.name = "statuses",
		.type = CONFIG_LIST,
		.read = read_statuses,
		.required = true,
		.min = 1,
		.max = MIDDLEWARE_LIST_MAX,
		.expected = STATUS_EXPECTED,
		CONFIG_ELEMENTS(config_error_page, statuses, n_statuses)},
	{.name = "file", .type = CONFIG_OWN, .read = read_file},
	CONFIG_KEY_OWN("body", config_error_page, body, read_body),
	CONFIG_KEY_OWN("type", config_error_page, type, config_read_media_type),
	CONFIG_KEY_OWN("redirect", config_error_page, redirect, read_url),
	CONFIG_KEY_OWN("backend", config_error_page, backend, config_read_backend_name),
	CONFIG_KEY_OWN("path", config_error_page, path, read_url),
	CONFIG_KEY_OWN("status", config_error_page, status, config_read_respond_status),
	CONFIG_KEY("local_only", CONFIG_FLAG, config_error_page, local_only),
	{.name = "headers",
		.type = CONFIG_LIST,
		.read = config_read_fixed_header,
		.max = PAGE_HEADERS_MAX,
		.expected = "a list of groups",
		CONFIG_ELEMENTS(config_error_page, headers, n_headers)},
	{0},
};

static bool has(const config_setting_t *s, const char *key)
{
	return config_setting_get_member(s, key) != NULL;
}

static bool starts_with_slash(const struct config_template *t)
{
	return t && t->parts[0].variable == HTTP_VAR_LITERAL && t->parts[0].text.p[0] == '/';
}

static void read_page(struct config_reader *r, const config_setting_t *s, void *to)
{
	struct config_error_page *page = to;
	size_t errors = r->errors->n_errors;

	page->type = "text/html; charset=utf-8";
	config_read_group(r, s, page_keys, page);
	if (r->errors->n_errors > errors)
		return;
	if (has(s, "file") + has(s, "body") + has(s, "redirect") + has(s, "backend") != 1)
		config_error_as(r, CONFIG_ERROR, s, config_example(r, s, NULL),
			"needs exactly one of file, body, redirect or backend");
	else if (has(s, "backend") && !starts_with_slash(page->path))
		config_error_as(r, CONFIG_ERROR, s, config_example(r, s, "path"),
			"backend needs a path that starts with /");
	else if (page->path && !has(s, "backend"))
		config_error_as(r, CONFIG_ERROR, s, config_example(r, s, "backend"),
			"path needs a backend");
	else if (has(s, "type") && !has(s, "file") && !has(s, "body"))
		config_error_as(r, CONFIG_ERROR, s, config_example(r, s, "file"),
			"type needs a file or a body");
	else if (page->redirect && has(s, "status"))
		config_read_redirect_status(
			r, config_setting_get_member(s, "status"), &page->status);
	else if (page->redirect)
		page->status = 302;
}

static void explain(const struct config_middleware *m, const struct config_explanation *out)
{
	for (size_t i = 0; i < m->n_error_pages; i++) {
		const struct config_error_page *page = &m->error_pages[i];

		fputs("  errors  ", out->file);
		config_explain_statuses(out->file, page->statuses, page->n_statuses);
		if (page->path)
			fprintf(out->file, ": a page from backend %s\n",
				out->config->backends[page->backend].name);
		else if (page->redirect)
			fprintf(out->file, ": redirect %u\n", page->status);
		else if (page->unreadable)
			fprintf(out->file, ": skipped, because %s cannot be read\n", page->file);
		else
			fprintf(out->file, ": %s\n", page->file ? page->file : "a fixed page");
	}
}

const struct config_middleware_type config_error_pages_type = {
	.order = 130,
	.key = {.name = "error_pages",
		.type = CONFIG_LIST,
		.read = read_page,
		.max = PAGES_MAX,
		.expected = "a list of pages",
		CONFIG_ELEMENTS(config_middleware, error_pages, n_error_pages)},
	.reroutes = true,
	.explain = explain,
};
