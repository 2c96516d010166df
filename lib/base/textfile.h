/* Reads whole files of a bounded size, and normalizes line-oriented text so that its parsers need
 * not know which editor or operating system saved it. Any thread. */
#ifndef BASE_TEXTFILE_H
#define BASE_TEXTFILE_H

#include "base/span.h"

#include <sys/stat.h>

#define TEXTFILE_BOM "\xef\xbb\xbf" /* the byte order mark (BOM) of UTF-8 */
#define TEXTFILE_IS_UTF16 "it is encoded as UTF-16; save it as UTF-8"

enum textfile_flag {
	TEXTFILE_NORMALIZE = 1, /* apply textfile_normalize(), and refuse UTF-16 with EILSEQ */
	TEXTFILE_STREAM = 2,	/* accept and wait for pipes and devices; "-" is standard input */
	TEXTFILE_NO_LINK = 4,	/* refuse a symbolic link */
};

struct textfile {
	char *text; /* from malloc(), with a NUL after `size` bytes; NULL after a failure */
	size_t size;
	struct stat stat; /* of the opened file, even after a failure; otherwise zero */
};

/* Reads a file of at most `max` bytes. Returns 0 or an errno: EFBIG if the file is larger, and
 * EINVAL if it is not a regular file. Leaves no other copy of the contents in memory. */
int textfile_read(const char *path, size_t max, unsigned flags, struct textfile *ret);

/* Does the same with the result of an open(), which the caller closes. For -1, it returns errno. */
int textfile_read_opened(int fd, size_t max, unsigned flags, struct textfile *ret);

/* Reads the start of a file into a string, such as a value in /proc or a marker in the state directory.
 * Takes only TEXTFILE_NO_LINK. Returns 0 or an errno. The string is empty after a failure. */
int textfile_read_start(const char *path, unsigned flags, char *buf, size_t size);

/* Wipes and frees the text. */
void textfile_release(struct textfile *f);

/* Describes an error of textfile_read(). Returns `too_large` for EFBIG. */
const char *textfile_error(int error, const char *too_large);

/* Returns the text without the BOM at its start, if it has one. */
static inline struct span textfile_skip_bom(struct span text)
{
	size_t n = strlen(TEXTFILE_BOM);

	return text.n >= n && memcmp(text.p, TEXTFILE_BOM, n) == 0 ? span_of(text.p + n, text.n - n)
								   : text;
}

/* Tests for the BOM of UTF-16, so that the caller can refuse the text with TEXTFILE_IS_UTF16. */
static inline bool textfile_is_utf16(struct span text)
{
	return text.n >= 2 &&
	       (memcmp(text.p, "\xff\xfe", 2) == 0 || memcmp(text.p, "\xfe\xff", 2) == 0);
}

/* Copies `in` to `out` with these changes, appends a NUL, and returns the length:
 *  - CRLF and CR become LF, so line numbers stay as an editor shows them;
 *  - spaces, tabs, no-break spaces, BOMs and Ctrl-Z are removed from both ends of each line.
 * `out` has in.n + 1 bytes, and may be the buffer of `in`. */
size_t textfile_normalize(struct span in, char *out);

#endif
