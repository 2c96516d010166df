#include "base/textfile.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

/* A BOM can start any line, because users concatenate files. */
static const char *const padding[] = {" ", "\t", "\xc2\xa0", TEXTFILE_BOM, "\x1a"};

static bool trim_once(struct span *line)
{
	for (size_t i = 0; i < sizeof(padding) / sizeof(padding[0]); i++) {
		size_t n = strlen(padding[i]);

		if (line->n < n)
			continue;
		if (memcmp(line->p, padding[i], n) == 0)
			line->p += n;
		else if (memcmp(span_end(*line) - n, padding[i], n) != 0)
			continue;
		line->n -= n;
		return true;
	}
	return false;
}

size_t textfile_normalize(struct span in, char *out)
{
	size_t at = 0, n = 0;

	while (at < in.n) {
		struct span line = span_of(in.p + at, 0);

		for (; at < in.n && in.p[at] != '\n' && in.p[at] != '\r'; at++)
			line.n++;
		while (trim_once(&line))
			;
		memmove(out + n, line.p, line.n);
		n += line.n;
		if (at == in.n)
			break;
		at += at + 1 < in.n && in.p[at] == '\r' && in.p[at + 1] == '\n' ? 2 : 1;
		out[n++] = '\n';
	}
	out[n] = '\0';
	return n;
}

/* Unlike realloc(), wipes the old buffer, which may hold a secret. */
static bool grow(struct textfile *f, size_t capacity)
{
	struct textfile grown = {malloc(capacity), f->size, f->stat};

	if (!grown.text)
		return false;
	if (f->text)
		memcpy(grown.text, f->text, f->size);
	textfile_release(f);
	*f = grown;
	return true;
}

/* The file's size is only a hint: a file may grow, and pipes and /proc report none. */
static int read_to_end(int fd, size_t max, struct textfile *f)
{
	size_t capacity = 0;
	ssize_t n;

	do {
		if (f->size == capacity) {
			capacity = MIN(MAX(2 * capacity + 256, (size_t)f->stat.st_size), max) + 1;
			if (!grow(f, capacity))
				return ENOMEM;
		}
		n = read(fd, f->text + f->size, capacity - f->size);
		if (n < 0 && errno != EINTR)
			return errno;
		f->size += n > 0 ? (size_t)n : 0;
		if (f->size > max)
			return EFBIG;
	} while (n != 0);
	f->text[f->size] = '\0';
	return 0;
}

static int normalize_file(struct textfile *f)
{
	size_t size = f->size;

	if (textfile_is_utf16(span_of(f->text, size)))
		return EILSEQ;
	f->size = textfile_normalize(span_of(f->text, size), f->text);
	explicit_bzero(f->text + f->size, size - f->size);
	return 0;
}

int textfile_read_opened(int fd, size_t max, unsigned flags, struct textfile *ret)
{
	bool is_stream = flags & TEXTFILE_STREAM;
	int error;

	*ret = (struct textfile){0};
	if (fd < 0 || fstat(fd, &ret->stat) < 0)
		error = errno;
	else if (!is_stream && !S_ISREG(ret->stat.st_mode))
		error = EINVAL;
	else
		error = read_to_end(fd, max, ret);
	if (!error && (flags & TEXTFILE_NORMALIZE))
		error = normalize_file(ret);
	if (error)
		textfile_release(ret);
	return error;
}

int textfile_read(const char *path, size_t max, unsigned flags, struct textfile *ret)
{
	bool is_stream = flags & TEXTFILE_STREAM, is_stdin = is_stream && strcmp(path, "-") == 0;
	/* O_NONBLOCK keeps open() from hanging on a FIFO. */
	int mode = O_RDONLY | O_CLOEXEC | O_NOCTTY | (is_stream ? 0 : O_NONBLOCK);
	int fd = is_stdin ? STDIN_FILENO : open(path, mode);
	int error = textfile_read_opened(fd, max, flags, ret);

	if (fd >= 0 && !is_stdin)
		close(fd);
	return error;
}

int textfile_read_start(const char *path, unsigned flags, char *buf, size_t size)
{
	int fd = open(path,
		O_RDONLY | O_CLOEXEC | O_NONBLOCK | (flags & TEXTFILE_NO_LINK ? O_NOFOLLOW : 0));
	ssize_t n = fd < 0 ? -1 : read(fd, buf, size - 1);
	int error = n < 0 ? errno : 0;

	if (fd >= 0)
		close(fd);
	buf[error ? 0 : n] = '\0';
	return error;
}

void textfile_release(struct textfile *f)
{
	if (f->text)
		explicit_bzero(f->text, f->size);
	free(f->text);
	f->text = NULL;
	f->size = 0;
}

const char *textfile_error(int error, const char *too_large)
{
	if (error == EFBIG)
		return too_large;
	if (error == EILSEQ)
		return TEXTFILE_IS_UTF16;
	return error == EINVAL ? "it is not a regular file" : strerror(error);
}
