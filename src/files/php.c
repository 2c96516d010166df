#include "config-build.h"

#include "files/php.h"

#include "base/textfile.h"
#include "files/media_types.h"

#include <string.h>
#include <strings.h>
#include <unistd.h>

#define SPACE " \t\r\n"

enum {
	PIECE_BYTES = 16 << 10,
	TAG_BYTES_MAX = sizeof("<?php") - 1,
	SEARCHED_BYTES_MAX = 1 << 20, /* reading delays the folder's other requests */
};

/* Tests for an opening tag in its long or one of its short forms, but not for "<?xml". */
static bool is_tag(const char *text)
{
	return strncasecmp(text, "<?php", TAG_BYTES_MAX) == 0 ||
	       (text_starts(text, "<?") && text[2] && strchr("=" SPACE, text[2]));
}

/* Returns the length of the text, which ends at a zero byte, or -1. */
static ssize_t read_text(int fd, off_t at, char ret[PIECE_BYTES + 1])
{
	ssize_t n = pread(fd, ret, PIECE_BYTES, at);

	if (n < 0)
		return -1;
	ret[n] = '\0';
	return (ssize_t)strlen(ret);
}

static bool starts_with_tag(int fd)
{
	char piece[PIECE_BYTES + 1];
	const char *text;

	if (read_text(fd, 0, piece) < 0)
		return true;
	text = (const char *)textfile_skip_bom(span_str(piece)).p;
	return is_tag(text + strspn(text, SPACE));
}

/* The search ends at a zero byte, because a binary file can contain a short tag by chance. */
static bool contains_tag(int fd)
{
	char piece[PIECE_BYTES + 1];
	ssize_t n = PIECE_BYTES;

	for (off_t at = 0; n == PIECE_BYTES && at < SEARCHED_BYTES_MAX;
		at += PIECE_BYTES - TAG_BYTES_MAX) {
		n = read_text(fd, at, piece);
		if (n < 0)
			return true;
		for (const char *c = strstr(piece, "<?"); c; c = strstr(c + 1, "<?"))
			if (is_tag(c))
				return true;
	}
	return false;
}

/* The extension can be anywhere in the name, because editors leave copies such as wp-config.php.bak. A page, script or
 * style sheet such as highlight.php.js may quote PHP, so only its start counts. */
bool files_is_php_source(const char *path, int fd)
{
	const char *name = strrchr(path, '/');

	if (!strcasestr(name, ".php") && !strcasestr(name, ".phtml"))
		return false;
	return files_media_type(path).is_generated ? starts_with_tag(fd) : contains_tag(fd);
}
