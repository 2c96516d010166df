#include "config/reader/secret.h"

#include "base/textfile.h"
#include "config/reader/keys.h"

#include <limits.h>
#include <string.h>

enum { LINE_ENDINGS_MAX = 16 };

/* Removes trailing line endings. Returns NULL, or the reason for rejecting the contents. */
static const char *trim_line(char *text, size_t n, size_t max)
{
	while (n > 0 && (text[n - 1] == '\n' || text[n - 1] == '\r'))
		n--;
	text[n] = '\0';
	if (n == 0)
		return "it is empty";
	if (n > max)
		return "it is too long";
	return strcspn(text, "\r\n") < n ? "it has several lines or a NUL byte" : NULL;
}

const char *config_load_secret(const char *path, size_t max, char *ret)
{
	struct textfile file;
	int error = textfile_read(path, max + LINE_ENDINGS_MAX, 0, &file);
	const char *why = error ? textfile_error(error, "it is too long")
				: trim_line(file.text, file.size, max);

	if (!why)
		memcpy(ret, file.text, strlen(file.text) + 1);
	textfile_release(&file);
	return why;
}

const char *config_read_secret_file(struct config_reader *r, const config_setting_t *s, size_t max)
{
	const char *expected =
		arena_printf(r->scratch, "a readable file with one line of 1 to %zu bytes", max);
	const char *path = NULL, *why;
	char *secret = arena_alloc(r->arena, max + 1);

	config_read_path(r, s, PATH_MAX - 1, expected, &path);
	if (!path)
		return NULL;
	why = config_load_secret(path, max, secret);
	if (why)
		config_error_why(r, s, why, expected);
	return why ? NULL : secret;
}
