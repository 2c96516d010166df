#include "hostmatch/directory.h"

#include "base/bug.h"
#include "hostmatch/directory_pattern.h"

/* The first entries have no pattern. The names under wildcards share their cursors, by hash. */
enum { SHARED_CURSORS = 1021 };

struct directory_entry {
	uint64_t listed, some_usable, all_usable; /* each is a subset of the previous one */
	_Atomic uint64_t cursor;
	struct directory_restricted *restricted;
	bool is_exact;
	uint16_t pattern_length;
};

struct directory *directory_new(struct arena *a, size_t n_hosts)
{
	struct directory *d = arena_alloc(a, sizeof(*d));

	d->arena = a;
	d->n_tags = 1;
	d->match = hostmatch_new(a);
	d->n_entries = SHARED_CURSORS;
	d->room = SHARED_CURSORS + n_hosts;
	d->entries = arena_array(a, d->room, sizeof(*d->entries));
	return d;
}

static void add_host(struct directory *d, const struct announced_host *h, uint64_t bit)
{
	int at = (int)d->n_entries;
	enum hostmatch_status status =
		h->pattern[0] ? hostmatch_add(d->match, span_str(h->pattern), at, &at)
			      : hostmatch_add_any(d->match, at, &at);
	struct directory_entry *e = &d->entries[at];

	if (status != HOSTMATCH_ADDED && status != HOSTMATCH_DUPLICATE)
		return;
	d->n_entries += status == HOSTMATCH_ADDED;
	BUG_ON(d->n_entries > d->room);
	e->is_exact = h->pattern[0] && h->pattern[0] != '*';
	e->pattern_length = (uint16_t)strlen(h->pattern);
	e->listed |= bit;
	if (announced_can_serve(h)) {
		e->some_usable |= bit;
		e->all_usable |= h->flags & ANNOUNCED_ALL_USABLE ? bit : 0;
	}
	if (h->flags >= ANNOUNCED_AUTH && !e->restricted) {
		e->restricted = arena_alloc(d->arena, sizeof(*e->restricted));
		*e->restricted = (struct directory_restricted){d->restricted,
			arena_strdup(d->arena, h->pattern[0] ? h->pattern : "*"),
			.serving = &e->some_usable};
		d->restricted = e->restricted;
	}
	for (unsigned i = 0; h->flags >= ANNOUNCED_AUTH << i; i++)
		e->restricted->with[i] |= h->flags & ANNOUNCED_AUTH << i ? bit : 0;
}

unsigned directory_add(struct directory *d, const struct announced_listener *l)
{
	struct wire_reader r = wire_read(l->hosts);
	struct announced_host h;
	uint64_t bit;

	if (d->n_tags == DIRECTORY_TAGS)
		return 0;
	bit = UINT64_C(1) << d->n_tags;
	d->tags |= bit;
	d->acme |= l->flags & ANNOUNCED_ACME ? bit : 0;
	while (announcement_next_host(&r, &h))
		add_host(d, &h, bit);
	return d->n_tags++;
}

static void copy_bit(uint64_t *set, unsigned from, unsigned to)
{
	*set |= (*set >> from & 1) << to;
}

unsigned directory_add_equal(
	struct directory *d, const struct announced_listener *l, unsigned equal)
{
	unsigned tag = directory_add(
		d, &(struct announced_listener){.flags = l->flags, .hosts = span_str("")});

	if (tag == 0)
		return 0;
	for (size_t i = SHARED_CURSORS; i < d->n_entries; i++) {
		copy_bit(&d->entries[i].listed, equal, tag);
		copy_bit(&d->entries[i].some_usable, equal, tag);
		copy_bit(&d->entries[i].all_usable, equal, tag);
	}
	for (struct directory_restricted *r = d->restricted; r; r = r->next)
		for (size_t i = 0; i < sizeof(r->with) / sizeof(r->with[0]); i++)
			copy_bit(&r->with[i], equal, tag);
	return tag;
}

static uint64_t best_of(const struct directory_entry *e, uint64_t among)
{
	return among & (e->all_usable & among ? e->all_usable : e->some_usable);
}

void directory_finish(struct directory *d, uint64_t seed)
{
	for (size_t i = 0; i < d->n_entries; i++) {
		struct directory_entry *e = &d->entries[i];

		e->cursor = seed + i;
		d->incomplete |= e->some_usable ? ~best_of(e, UINT64_MAX) : 0;
	}
}

static size_t shared_cursor(struct span name)
{
	size_t at = 0;

	for (size_t i = 0; i < name.n; i++)
		at = (at * 131 + name.p[i]) % SHARED_CURSORS;
	return at;
}

/* A suffix with a leading dot matches only wildcards, and the empty one only the catch-all. */
static struct directory_entry *find_winner(
	const struct directory *d, struct span name, uint64_t *among)
{
	for (size_t i = 0; i <= name.n; i++) {
		int at = i == 0 || i == name.n || name.p[i] == '.'
				 ? hostmatch_find(d->match, span_of(name.p + i, name.n - i))
				 : HOSTMATCH_NONE;
		struct directory_entry *e = at == HOSTMATCH_NONE ? NULL : &d->entries[at];

		if (e && e->some_usable & *among)
			return e;
		*among &= e ? ~e->listed : UINT64_MAX;
	}
	return NULL;
}

struct directory_result directory_search(
	const struct directory *d, struct span name, uint64_t among)
{
	struct directory_entry *e = find_winner(d, name, &among);

	if (!e)
		return (struct directory_result){0};
	return (struct directory_result){best_of(e, among),
		e->is_exact ? &e->cursor : &d->entries[shared_cursor(name)].cursor};
}

size_t directory_pattern_length(const struct directory *d, struct span name, uint64_t among)
{
	const struct directory_entry *e = find_winner(d, name, &among);

	return !e ? 0 : e->is_exact ? HOSTNAME_SIZE : e->pattern_length;
}
