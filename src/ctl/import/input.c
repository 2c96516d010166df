/* Reads the files to import. */
#include "ctl/import/import.h"

#include "base/textfile.h"

#include <ctype.h>
#include <errno.h>
#include <string.h>

#define TOO_LARGE "the file is too large; the limit is 4 MiB"

enum { NAME_MAX_BYTES = 63 };

const char *import_decode(
	struct import *im, const char *name, struct span bytes, struct import_file *ret)
{
	char *text;
	size_t n = 0;

	if (bytes.n > IMPORT_FILE_MAX)
		return TOO_LARGE;
	if (textfile_is_utf16(bytes))
		return TEXTFILE_IS_UTF16;
	if (bytes.n && memchr(bytes.p, 0, bytes.n))
		return "found a NUL byte; expected UTF-8 text, not UTF-16 or a binary file";
	text = arena_alloc(im->arena, bytes.n + 1);
	/* A BOM can start any line, because users concatenate files. */
	for (bytes = textfile_skip_bom(bytes); bytes.n > 0;) {
		char c = (char)bytes.p[0];

		bytes = span_of(bytes.p + 1, bytes.n - 1);
		if (c == '\r' && bytes.n > 0 && bytes.p[0] == '\n')
			continue;
		text[n++] = (char)(c == '\r' ? '\n' : c);
		if (text[n - 1] == '\n')
			bytes = textfile_skip_bom(bytes);
	}
	*ret = (struct import_file){arena_strdup(im->arena, name), text};
	return NULL;
}

const char *import_read(struct import *im, const char *path, struct import_file *ret)
{
	const char *name = strcmp(path, "-") == 0 ? "stdin" : path, *failure;
	struct textfile file;
	int error = im->no_files ? ENOENT
				 : textfile_read(path, IMPORT_FILE_MAX, TEXTFILE_STREAM, &file);

	if (error)
		return textfile_error(error, TOO_LARGE);
	failure = import_decode(im, name, span_of(file.text, file.size), ret);
	textfile_release(&file);
	return failure;
}

const char *import_path(struct import *im, const char *from, const char *path)
{
	const char *slash = strrchr(from, '/');

	if (path[0] == '/')
		return path;
	if (!slash)
		return strcmp(path, "-") == 0 ? "./-" : path;
	return arena_printf(im->arena, "%.*s/%s", (int)(slash - from), from, path);
}

const char *import_basename(const char *path)
{
	const char *slash = strrchr(path, '/');

	return slash ? slash + 1 : path;
}

const char *import_name(struct import *im, const char *text)
{
	char *name = arena_printf(im->arena, "%.*s", NAME_MAX_BYTES, *text ? text : "_");

	for (char *p = name; *p; p++)
		if (!isalnum((unsigned char)*p) && !strchr("-_.:", *p))
			*p = '_';
	return name;
}
