#include "base/shorten.h"

#define GAP " ... "

/* Returns how many of the `kept` bytes come from the end: a quarter, or up to half for a link. */
static size_t tail_size(struct span text, size_t kept)
{
	for (size_t n = kept / 2; n > kept / 4 && n >= strlen("http"); n--)
		if (memcmp(span_end(text) - n, "http", strlen("http")) == 0)
			return n;
	return kept / 4;
}

void shorten_copy(char *to, size_t size, struct span text)
{
	if (text.n >= size) {
		const size_t kept = size - sizeof(GAP), tail = tail_size(text, kept);
		const size_t head = kept - tail;

		memcpy(to, text.p, head);
		memcpy(to + head, GAP, sizeof(GAP));
		to += head + strlen(GAP);
		text = span_of(span_end(text) - tail, tail);
	}
	if (text.n > 0)
		memcpy(to, text.p, text.n);
	to[text.n] = '\0';
}
