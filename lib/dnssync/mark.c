#include "dnssync/mark.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

/* Cloudflare's free plan accepts 100 characters. A longer comment shows that the zone has another plan. */
enum { FREE_PLAN_CHARACTERS = 100 };

const char *dnssync_mark_read(const char *comment, struct dnssync_mark *ret)
{
	char cluster[9], heartbeat[10];
	struct dnssync_mark m;
	int n = 0;

	if (sscanf(comment, "aegislb %8[0-9a-f]/%9[0-9] %63[-0-9A-Za-z_.:]%n", cluster, heartbeat,
		    m.node, &n) != 3)
		return NULL;
	m.cluster = (uint32_t)strtoul(cluster, NULL, 16);
	m.heartbeat = (uint32_t)strtoul(heartbeat, NULL, 10);
	*ret = m;
	return comment + n + strspn(comment + n, "; ");
}

static bool is_continuation(char c)
{
	return (c & 0xc0) == 0x80;
}

/* Returns the length in bytes of the first `n` UTF-8 characters. */
static size_t prefix_bytes(const char *text, size_t n)
{
	size_t at = 0;

	while (text[at] && (is_continuation(text[at]) || n-- > 0))
		at++;
	return at;
}

void dnssync_mark_write(char comment[DNSSYNC_COMMENT_SIZE], const struct dnssync_mark *mark)
{
	const char *rest = dnssync_mark_read(comment, &(struct dnssync_mark){0});
	bool is_short = !comment[prefix_bytes(comment, FREE_PLAN_CHARACTERS)];
	char text[2 * DNSSYNC_COMMENT_SIZE];
	size_t n;

	rest = rest ? rest : comment;
	snprintf(text, sizeof(text), "aegislb %08" PRIx32 "/%" PRIu32 " %s%s%s", mark->cluster,
		mark->heartbeat % 1000000000, mark->node, rest[0] ? "; " : "", rest);
	n = prefix_bytes(text, is_short ? FREE_PLAN_CHARACTERS : DNSSYNC_COMMENT_SIZE);
	while (n >= DNSSYNC_COMMENT_SIZE || is_continuation(text[n]))
		n--;
	memcpy(comment, text, n);
	comment[n] = '\0';
}
