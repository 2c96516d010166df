#include "prefixset/prefixset.h"

#include "base/search.h"

#include <stdlib.h>

/* An address as a 128-bit integer in host byte order. */
struct number {
	uint64_t high, low;
};

struct range {
	struct number first, last;
};

struct prefixset {
	size_t n;
	struct range ranges[]; /* sorted, disjoint and not adjacent */
};

static struct number number_of(const uint8_t ip[16])
{
	struct number n = {0, 0};

	for (unsigned i = 0; i < 8; i++) {
		n.high = n.high << 8 | ip[i];
		n.low = n.low << 8 | ip[i + 8];
	}
	return n;
}

static bool is_less(struct number a, struct number b)
{
	return a.high != b.high ? a.high < b.high : a.low < b.low;
}

/* Returns a mask of the lowest (64 - bits) bits. */
static uint64_t host_mask(unsigned bits)
{
	return bits >= 64 ? 0 : UINT64_MAX >> bits;
}

static struct range range_of(const struct prefixset_prefix *p)
{
	uint64_t high = host_mask(p->bits), low = host_mask(p->bits > 64 ? p->bits - 64u : 0);
	struct number n = number_of(p->ip);

	return (struct range){
		.first = {n.high & ~high, n.low & ~low}, .last = {n.high | high, n.low | low}};
}

static int compare(const void *a, const void *b)
{
	const struct range *x = a, *y = b;

	if (is_less(x->first, y->first))
		return -1;
	return is_less(y->first, x->first);
}

static struct number after(struct number n)
{
	n.low++;
	n.high += n.low == 0;
	return n;
}

/* Returns whether range b, which does not start before a, overlaps or adjoins it. */
static bool touches(const struct range *a, const struct range *b)
{
	bool at_the_end = a->last.high == UINT64_MAX && a->last.low == UINT64_MAX;

	return at_the_end || !is_less(after(a->last), b->first);
}

static void merge(struct prefixset *s)
{
	size_t kept = 0;

	for (size_t i = 1; i < s->n; i++) {
		struct range *last = &s->ranges[kept], *next = &s->ranges[i];

		if (!touches(last, next))
			s->ranges[++kept] = *next;
		else if (is_less(last->last, next->last))
			last->last = next->last;
	}
	if (s->n > 0)
		s->n = kept + 1;
}

size_t prefixset_size(size_t n)
{
	return sizeof(struct prefixset) + n * sizeof(struct range);
}

void prefixset_add(struct prefixset *s, struct prefixset_prefix p)
{
	s->ranges[s->n++] = range_of(&p);
}

void prefixset_finish(struct prefixset *s)
{
	if (s->n > 1)
		qsort(s->ranges, s->n, sizeof(s->ranges[0]), compare);
	merge(s);
}

struct prefixset *prefixset_new(const struct prefixset_prefix *prefixes, size_t n)
{
	struct prefixset *s = malloc(prefixset_size(n));

	if (!s)
		return NULL;
	s->n = 0;
	for (size_t i = 0; i < n; i++)
		prefixset_add(s, prefixes[i]);
	prefixset_finish(s);
	return s;
}

void prefixset_free(struct prefixset *s)
{
	free(s);
}

/* Returns whether a range starts at or before `from`, and ends at or after `to`. */
static inline bool spans(const struct prefixset *s, struct number from, struct number to)
{
	size_t next = SEARCH_FIRST(i, s->n, is_less(from, s->ranges[i].first));

	return next > 0 && !is_less(s->ranges[next - 1].last, to);
}

bool prefixset_has(const struct prefixset *s, const uint8_t ip[16])
{
	struct number wanted;

	if (!s || s->n == 0)
		return false;
	wanted = number_of(ip);
	return spans(s, wanted, wanted);
}

bool prefixset_overlaps(const struct prefixset *s, struct prefixset_prefix p)
{
	struct range r = range_of(&p);

	return s && spans(s, r.last, r.first);
}

bool prefixset_covers(const struct prefixset *s, struct prefixset_prefix p)
{
	struct range r = range_of(&p);

	return s && spans(s, r.first, r.last);
}
