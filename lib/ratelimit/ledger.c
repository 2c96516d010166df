#include "ratelimit/ledger.h"

#include "base/wire.h"

enum { VERSION = 1 };

void ledger_begin(struct ledger *own)
{
	*own = (struct ledger){.changed = (1u << LEDGER_PAGES) - 1};
}

static struct ledger_entry *find(struct ledger *l, uint32_t limit, uint64_t key)
{
	for (unsigned i = 0; i < LEDGER_ENTRIES; i++)
		if (l->entries[i].key == key && l->entries[i].limit == limit)
			return &l->entries[i];
	return NULL;
}

static struct ledger_entry *coolest(struct ledger *l)
{
	struct ledger_entry *found = &l->entries[0];

	for (unsigned i = 1; i < LEDGER_ENTRIES && found->heat > 0; i++)
		if (l->entries[i].heat < found->heat)
			found = &l->entries[i];
	return found;
}

void ledger_add(struct ledger *l, uint32_t limit, uint64_t key, uint32_t n)
{
	struct ledger_entry *e = find(l, limit, key);

	if (!e) {
		e = coolest(l);
		if (e->heat > n)
			return;
		*e = (struct ledger_entry){.key = key, .limit = limit};
	}
	e->total += n;
	e->heat = e->heat > UINT32_MAX - n ? UINT32_MAX : e->heat + n;
	l->changed |= (uint16_t)(1u << (e - l->entries) / LEDGER_PAGE_ENTRIES);
}

void ledger_cool(struct ledger *l)
{
	for (unsigned i = 0; i < LEDGER_ENTRIES; i++)
		l->entries[i].heat /= 2;
}

bool ledger_next_page(const struct ledger *l, unsigned *ret_page)
{
	for (unsigned i = 0; i < LEDGER_PAGES; i++)
		if (l->changed & 1u << i) {
			*ret_page = i;
			return true;
		}
	return false;
}

/* Returns the number of used entries in a page. Unused entries are at its end. */
static unsigned used(const struct ledger_entry *entries)
{
	unsigned n = LEDGER_PAGE_ENTRIES;

	while (n > 0 && entries[n - 1].key == 0)
		n--;
	return n;
}

size_t ledger_write(struct ledger *l, unsigned page, uint8_t ret[LEDGER_PAGE_BYTES])
{
	const struct ledger_entry *entries = &l->entries[page * LEDGER_PAGE_ENTRIES];
	struct wire_writer w = wire_write(ret, LEDGER_PAGE_BYTES);

	wire_put_u8(&w, VERSION);
	wire_put_u8(&w, LEDGER_ENTRY_BYTES);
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
static uint32_t growth(const struct ledger_entry *was, const struct ledger_entry *is)
{
	bool goes_on = was->key == is->key && was->limit == is->limit && was->total <= is->total;

	return goes_on ? is->total - was->total : is->total;
}

bool ledger_read(
	struct ledger *copy, unsigned page, struct span value, ledger_more_cb *more, void *arg)
{
	struct ledger_entry *entries = &copy->entries[page * LEDGER_PAGE_ENTRIES];
	struct wire_reader r = wire_read(value);
	uint8_t version = wire_u8(&r), length = wire_u8(&r);
	bool is_news = copy->heard & 1u << page;

	if (value.n > 0 && (r.failed || version != VERSION || length < LEDGER_ENTRY_BYTES ||
				   wire_left(&r) % length != 0))
		return false;
	copy->heard |= (uint16_t)(1u << page);
	for (unsigned i = 0; i < LEDGER_PAGE_ENTRIES; i++) {
		struct wire_reader entry = wire_read(wire_bytes(&r, length));
		struct ledger_entry is = {.key = wire_u64(&entry)};
		uint32_t n;

		is.limit = wire_u32(&entry);
		is.total = wire_u32(&entry);
		n = growth(&entries[i], &is);
		entries[i] = is;
		if (is.key != 0 && n > 0 && is_news)
			more(arg, is.limit, is.key, n);
	}
	return true;
}
