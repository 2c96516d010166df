#include "config-build.h"

#include "files/content_tags.h"

#include <sodium.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { TAG_BYTES = 10, NS_PER_MS = 1000000, FINE_TICK_MS = 100, COARSE_TICK_MS = 2000 };

static uint64_t ns_of(struct timespec t)
{
	return (uint64_t)t.tv_sec * 1000 * NS_PER_MS + (uint64_t)t.tv_nsec;
}

/* A second write within one tick of the file system's clock leaves the change time as it is. */
static bool is_settled(const struct stat *st, struct timespec now)
{
	uint64_t tick_ns =
		(uint64_t)(st->st_ctim.tv_nsec ? FINE_TICK_MS : COARSE_TICK_MS) * NS_PER_MS;

	return ns_of(now) > ns_of(st->st_ctim) + tick_ns ||
	       ns_of(st->st_ctim) > ns_of(now) + tick_ns;
}

/* Hashes the bytes that a response would have, even if the file has grown since. */
static bool compute(int fd, uint64_t size, struct files_tag *ret)
{
	uint8_t buffer[65536], hash[crypto_generichash_BYTES_MIN];
	crypto_generichash_state state;
	ssize_t n = 1;

	crypto_generichash_init(&state, NULL, 0, sizeof(hash));
	for (uint64_t at = 0; at < size && n > 0; at += (uint64_t)n) {
		n = pread(fd, buffer, size - at < sizeof(buffer) ? size - at : sizeof(buffer),
			(off_t)at);
		if (n < 0)
			return false;
		crypto_generichash_update(&state, buffer, (size_t)n);
	}
	crypto_generichash_final(&state, hash, sizeof(hash));
	ret->_text[0] = '"';
	sodium_bin2hex(ret->_text + 1, sizeof(ret->_text) - 1, hash, TAG_BYTES);
	memcpy(ret->_text + 1 + 2 * (size_t)TAG_BYTES, "\"", sizeof("\""));
	return true;
}

const char *files_content_tag(
	struct files_tags *tags, int fd, const struct stat *st, struct timespec now)
{
	struct files_tag fresh = {._of = {st->st_dev, st->st_ino, (uint64_t)st->st_size,
					  ns_of(st->st_ctim), ns_of(st->st_mtim)}};
	struct files_tag *set =
		tags->_sets[(st->st_ino * UINT64_C(0x9e3779b97f4a7c15) >> 32) % FILES_TAGS_SETS];

	for (size_t i = 0; i < FILES_TAGS_WAYS; i++)
		if (memcmp(&set[i]._of, &fresh._of, sizeof(fresh._of)) == 0 && set[i]._text[0])
			return set[i]._text;
	if (!compute(fd, fresh._of.size, &fresh))
		return NULL;
	if (is_settled(st, now))
		memmove(set + 1, set, (FILES_TAGS_WAYS - 1) * sizeof(*set));
	else
		set = &tags->_unsettled;
	*set = fresh;
	return set->_text;
}
