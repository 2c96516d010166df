#include "config/reader/secret.h"

#include "base/textfile.h"
#include "config/reader/keys.h"

#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>

enum { PADDING_MAX = 4096 }; /* bytes of a file besides the secret */

static bool is_line_ending(uint8_t c)
{
	return c == '\n' || c == '\r';
}

/* Removes the first line and its line endings from `text`, and returns the line. */
static struct span next_line(struct span *text)
{
	struct span line = span_of(text->p, 0);
	size_t n;

	while (line.n < text->n && !is_line_ending(line.p[line.n]))
		line.n++;
	for (n = line.n; n < text->n && is_line_ending(text->p[n]);)
		n++;
	*text = span_of(text->p + n, text->n - n);
	return line;
}

/* Finds the only line that is not blank. A file's only line counts even if it is blank, because a
 * password may consist of spaces. Returns false if there are several. */
static bool find_line(struct span text, char *scratch, struct span *ret)
{
	*ret = next_line(&text);
	if (text.n > 0 && textfile_normalize(*ret, scratch) == 0)
		ret->n = 0;
	while (text.n > 0) {
		struct span line = next_line(&text);

		if (textfile_normalize(line, scratch) == 0)
			continue;
		if (ret->n > 0)
			return false;
		*ret = line;
	}
	return true;
}

/* Copies the secret in `text` to `ret`. Returns NULL, or the reason for rejecting the contents. */
static const char *extract(
	struct span text, size_t max, enum config_secret_trim trim, char *scratch, char *ret)
{
	struct span line;

	if (textfile_is_utf16(text))
		return TEXTFILE_IS_UTF16;
	if (memchr(text.p, '\0', text.n) || !find_line(text, scratch, &line))
		return "it has several lines or a NUL byte";
	if (trim == SECRET_TRIM_BOM)
		line = textfile_skip_bom(line);
	if (line.n == 0)
		return "it is empty";
	if (line.n > max)
		return "it is too long";
	memcpy(ret, line.p, line.n);
	ret[line.n] = '\0';
	return NULL;
}

const char *config_load_secret(
	const char *path, size_t max, enum config_secret_trim trim, char *ret)
{
	struct textfile file;
	int error = textfile_read(
		path, max + PADDING_MAX, trim == SECRET_TRIM_ALL ? TEXTFILE_NORMALIZE : 0, &file);
	char *scratch = error ? NULL : malloc(file.size + 1);
	const char *why;

	if (!scratch) {
		textfile_release(&file);
		return textfile_error(error ? error : ENOMEM, "it is too long");
	}
	why = extract(span_of(file.text, file.size), max, trim, scratch, ret);
	explicit_bzero(scratch, file.size + 1);
	free(scratch);
	textfile_release(&file);
	return why;
}

const char *config_read_secret_file(struct config_reader *r, const config_setting_t *s, size_t max,
	enum config_secret_trim trim)
{
	const char *expected =
		arena_printf(r->scratch, "a readable file with one line of 1 to %zu bytes", max);
	const char *path = NULL, *why;
	char *secret = arena_alloc(r->arena, max + 1);

	config_read_path(r, s, PATH_MAX - 1, expected, &path);
	if (!path)
		return NULL;
	why = config_load_secret(path, max, trim, secret);
	if (why)
		config_error_why(r, s, why, expected);
	return why ? NULL : secret;
}
