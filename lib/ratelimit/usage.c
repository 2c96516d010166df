#include "ratelimit/usage.h"

#include "base/wire.h"

enum { VERSION = 1 };

void usage_begin(struct usage *own)
{
	*own = (struct usage){.changed = (1u << USAGE_PAGES) - 1};
}

static struct usage_entry *find(struct usage *l, uint32_t limit, uint64_t key)
{
	for (unsigned i = 0; i < USAGE_ENTRIES; i++)
		if (l->entries[i].key == key && l->entries[i].limit == limit)
			return &l->entries[i];
	return NULL;
}

static struct usage_entry *least_busy(struct usage *l)
{
	struct usage_entry *found = &l->entries[0];

	for (unsigned i = 1; i < USAGE_ENTRIES && found->recent > 0; i++)
		if (l->entries[i].recent < found->recent)
			found = &l->entries[i];
	return found;
}

void usage_add(struct usage *l, uint32_t limit, uint64_t key, uint32_t n)
{
	struct usage_entry *e = find(l, limit, key);

	if (!e) {
		e = least_busy(l);
		if (e->recent > n)
			return;
		*e = (struct usage_entry){.key = key, .limit = limit};
	}
	e->total += n;
	e->recent = e->recent > UINT32_MAX - n ? UINT32_MAX : e->recent + n;
	l->changed |= (uint16_t)(1u << (e - l->entries) / USAGE_PAGE_ENTRIES);
}

void usage_decay(struct usage *l)
{
	for (unsigned i = 0; i < USAGE_ENTRIES; i++)
		l->entries[i].recent /= 2;
}

bool usage_next_page(const struct usage *l, unsigned *ret_page)
{
	for (unsigned i = 0; i < USAGE_PAGES; i++)
		if (l->changed & 1u << i) {
			*ret_page = i;
			return true;
		}
	return false;
}

/* Returns the number of used entries in a page. Unused entries are at its end. */
static unsigned used(const struct usage_entry *entries)
{
	unsigned n = USAGE_PAGE_ENTRIES;

	while (n > 0 && entries[n - 1].key == 0)
		n--;
	return n;
}

size_t usage_write(struct usage *l, unsigned page, uint8_t ret[USAGE_PAGE_BYTES])
{
	const struct usage_entry *entries = &l->entries[page * USAGE_PAGE_ENTRIES];
	struct wire_writer w = wire_write(ret, USAGE_PAGE_BYTES);

	wire_put_u8(&w, VERSION);
	wire_put_u8(&w, USAGE_ENTRY_BYTES);
	for (unsigned i = 0; i < used(entries); i++) {
		wire_put_u64(&w, entries[i].key);
		wire_put_u32(&w, entries[i].limit);
		wire_put_u32(&w, entries[i].total);
	}
	l->changed &= (uint16_t) ~(1u << page);
	return wire_written(&w);
}

/*
 * Returns the increase of a total. A lower total means that the entry was replaced or the node
 * restarted, so all of it is new.
 */
static uint32_t growth(const struct usage_entry *was, const struct usage_entry *is)
{
	bool goes_on = was->key == is->key && was->limit == is->limit && was->total <= is->total;

	return goes_on ? is->total - was->total : is->total;
}

bool usage_read(
	struct usage *copy, unsigned page, struct span value, usage_more_cb *more, void *arg)
{
	struct usage_entry *entries = &copy->entries[page * USAGE_PAGE_ENTRIES];
	struct wire_reader r = wire_read(value);
	uint8_t version = wire_u8(&r), length = wire_u8(&r);
	bool has_baseline = copy->received & 1u << page;

	if (value.n > 0 && (r.failed || version != VERSION || length < USAGE_ENTRY_BYTES ||
				   wire_left(&r) % length != 0))
		return false;
	copy->received |= (uint16_t)(1u << page);
	for (unsigned i = 0; i < USAGE_PAGE_ENTRIES; i++) {
		struct wire_reader entry = wire_read(wire_bytes(&r, length));
		struct usage_entry is = {.key = wire_u64(&entry)};
		uint32_t n;

		is.limit = wire_u32(&entry);
		is.total = wire_u32(&entry);
		n = growth(&entries[i], &is);
		entries[i] = is;
		if (is.key != 0 && n > 0 && has_baseline)
			more(arg, is.limit, is.key, n);
	}
	return true;
}
