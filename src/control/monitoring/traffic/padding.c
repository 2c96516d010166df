#include "control/monitoring/traffic/padding.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

enum { SECTOR_BYTES = 512, BLOCK_BYTES = 4096 };

#define CLOSING "]}"
#define LAST_LINE "\n" CLOSING "\n"

static void add_spaces(struct textbuf *out, size_t n)
{
	while (n-- > 0)
		textbuf_char(out, ' ');
}

/* The first line fills its last block, so that no patch puts the earlier totals at risk. */
char *traffic_padding_add(const char *text)
{
	size_t n = strlen(text) - strlen(CLOSING), line = roundup(n + 1, BLOCK_BYTES);
	struct textbuf out = {0};

	textbuf_span(&out, span_of(text, n));
	add_spaces(&out, line - n - 1);
	textbuf_char(&out, '\n');
	add_spaces(&out, line - strlen(LAST_LINE));
	textbuf_terminated(&out, span_str(LAST_LINE));
	if (!out.failed)
		return out.buf;
	textbuf_release(&out);
	return NULL;
}

/* Returns the unused padding, which may be empty. */
static struct span find_padding(struct span file)
{
	size_t end = file.n - strlen(LAST_LINE), start = end;

	if (file.n < BLOCK_BYTES || memcmp(file.p + end, LAST_LINE, strlen(LAST_LINE)) != 0)
		return span_of(file.p, 0);
	while (start > 1 && file.p[start - 1] == ' ')
		start--;
	return span_of(file.p + start, file.p[start - 1] == '\n' ? end - start : 0);
}

static bool add_line(struct traffic_patch *p, const struct traffic_series *s)
{
	size_t left = SECTOR_BYTES - (p->offset + p->bytes.len) % SECTOR_BYTES, n;
	char *text = traffic_series_text(s);

	if (!text)
		return false;
	n = strlen(text) + strlen(",\n");
	if (n > left)
		add_spaces(&p->bytes, left);
	textbuf_fmt(&p->bytes, ",%s\n", text);
	free(text);
	return n <= SECTOR_BYTES && !p->bytes.failed;
}

bool traffic_padding_patch(
	struct span file, const struct traffic_totals *changes, struct traffic_patch *ret)
{
	struct span padding = find_padding(file);
	bool fits = padding.n > 0;

	*ret = (struct traffic_patch){.offset = fits ? (size_t)(padding.p - file.p) : 0};
	for (size_t i = 0; fits && i < changes->n; i++)
		fits = add_line(ret, changes->series[i]) && ret->bytes.len <= padding.n;
	if (!fits)
		textbuf_release(&ret->bytes);
	return fits;
}

static struct span next_line(struct span *rest)
{
	const uint8_t *end = memchr(rest->p, '\n', rest->n);
	struct span line = span_of(rest->p, end ? (size_t)(end - rest->p) + 1 : rest->n);

	*rest = span_of(span_end(line), rest->n - line.n);
	return line;
}

enum traffic_parse traffic_padding_recover(struct span file, struct traffic_totals *ret)
{
	enum traffic_parse result = TRAFFIC_NO_MEMORY;
	char why[TRAFFIC_WHY_SIZE];
	struct textbuf first = {0};

	textbuf_span(&first, next_line(&file));
	textbuf_str(&first, CLOSING);
	if (!first.failed)
		result = traffic_file_parse(span_of(first.buf, first.len), ret, why);
	textbuf_release(&first);
	while (result == TRAFFIC_PARSED && file.n > 0) {
		struct span line = next_line(&file);
		const uint8_t *start = memchr(line.p, '{', line.n);

		if (start && traffic_series_parse(span_of(start, (size_t)(span_end(line) - start)),
				     ret) == TRAFFIC_NO_MEMORY)
			result = TRAFFIC_NO_MEMORY;
	}
	if (result != TRAFFIC_PARSED)
		traffic_totals_release(ret);
	return result;
}
