#include "config-build.h"

#include "files/overwrite.h"

#include "base/fnv.h"

#include <unistd.h>

enum { SAMPLE_BYTES = 1024 };

static bool is_same_time(struct timespec a, struct timespec b)
{
	return a.tv_sec == b.tv_sec && a.tv_nsec == b.tv_nsec;
}

static uint64_t hash_ends(int fd, off_t size)
{
	off_t n = size < SAMPLE_BYTES ? size : SAMPLE_BYTES;
	uint8_t ends[2][SAMPLE_BYTES] = {0};

	if (pread(fd, ends[0], (size_t)n, 0) != n || pread(fd, ends[1], (size_t)n, size - n) != n)
		return 0;
	return fnv64(FNV64_START, span_of(ends, sizeof(ends)));
}

struct files_overwrite files_overwrite_of(const struct stat *st)
{
	return (struct files_overwrite){st->st_size, st->st_mtim, st->st_ctim, 0, false};
}

bool files_is_overwritten(struct files_overwrite *o, int fd)
{
	struct stat st;

	if (!o->_has_ends)
		o->_ends = hash_ends(fd, o->_size);
	o->_has_ends = true;
	/* NFS forgets a deleted file. Whether that ends the download is left to the next read. */
	if (fstat(fd, &st) < 0)
		return false;
	/* A log never shrinks, and gets a new time only as it grows. */
	if (st.st_size < o->_size ||
		(st.st_size == o->_size && !is_same_time(st.st_mtim, o->_modified)))
		return true;
	if (is_same_time(st.st_ctim, o->_changed) && st.st_size == o->_size)
		return false;
	/* It has grown, or `cp -p` may have restored its time. */
	o->_changed = st.st_ctim;
	return hash_ends(fd, o->_size) != o->_ends;
}
