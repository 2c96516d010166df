#include "config/routing/prefix_index.h"

#include "http/bytes.h"

#include <string.h>
#include <sys/param.h>

#define NO_PREFIX UINT32_MAX

struct prefix_key {
	uint32_t users; /* tests that have this prefix */
	struct listed {
		struct listed *next;
		uint16_t position;
	} * listed;
};

/* Returns the prefix that a leaf requires, which may be empty. */
static struct span prefix_of(const struct config_condition *c)
{
	struct span prefix = {0};

	if (c->kind != CONDITION_PATH && c->kind != CONDITION_HOST && c->kind != CONDITION_HEADER)
		return prefix;
	if (!c->value || (c->kind == CONDITION_HOST && c->test == CONDITION_UNDER))
		return prefix;
	if (c->literal)
		return span_str(c->literal);
	if (c->test == CONDITION_REGEX)
		return c->regex ? regex_prefix(c->regex) : prefix;
	return c->test == CONDITION_EXISTS ? prefix : span_str(c->value);
}

/* Returns the part of a value that the subject's keys can have. */
static struct span start_of(
	const struct prefix_subject *s, struct span value, uint8_t buf[PREFIX_INDEX_BYTES])
{
	value.n = MIN(value.n, PREFIX_INDEX_BYTES);
	if (!s->any_case)
		return value;
	for (size_t i = 0; i < value.n; i++)
		buf[i] = http_lower(value.p[i]);
	return span_of(buf, value.n);
}

/* Finds or adds the key of a leaf. Returns NULL if it has none. */
static struct prefix_key *key_of(struct prefix_index *index, const struct config_condition *c)
{
	struct span prefix = prefix_of(c), name = span_str(c->name ? c->name : "");
	struct prefix_subject *s = index->subjects;
	bool any_case = c->literal != NULL;
	uint8_t buf[PREFIX_INDEX_BYTES];
	size_t subject, found;

	while (s < index->subjects + index->n_subjects &&
		(s->kind != c->kind || s->any_case != any_case || !http_same(s->name, name)))
		s++;
	subject = (size_t)(s - index->subjects);
	if (prefix.n == 0 || subject == PREFIX_INDEX_SUBJECTS)
		return NULL;
	if (subject == index->n_subjects)
		index->subjects[index->n_subjects++] =
			(struct prefix_subject){c->kind, name, any_case, {0}};
	prefix = start_of(s, prefix, buf);
	s->lengths[(prefix.n - 1) / 64] |= UINT64_C(1) << (prefix.n - 1) % 64;
	found = config_index_find(&index->keys, subject, prefix);
	if (found != CONFIG_INDEX_NONE)
		return (struct prefix_key *)found;
	if (any_case)
		prefix.p = memcpy(arena_alloc(index->keys.arena, prefix.n), buf, prefix.n);
	return (struct prefix_key *)config_index_add(&index->keys, subject, prefix,
		(uintptr_t)arena_array(index->keys.arena, 1, sizeof(struct prefix_key)));
}

/* Returns how many tests share the condition's rarest prefixes, or NO_PREFIX. Adds `more` to the
 * users of each prefix first. */
static uint64_t cost_of(struct prefix_index *index, const struct config_condition *c, uint32_t more)
{
	uint64_t cost = c->kind == CONDITION_ANY ? 0 : NO_PREFIX;
	struct prefix_key *key = key_of(index, c);

	if (key)
		return key->users += more;
	for (size_t i = 0; c->kind != CONDITION_NONE && i < c->n_children; i++) {
		uint64_t child = cost_of(index, &c->children[i], more);

		cost = c->kind == CONDITION_ANY ? cost + child : MIN(cost, child);
	}
	return MIN(cost, NO_PREFIX);
}

/* Lists a position under the prefixes that gave the condition its cost. */
static void list(struct prefix_index *index, const struct config_condition *c, uint16_t position)
{
	struct prefix_key *key = key_of(index, c);
	uint64_t cost = cost_of(index, c, 0);

	if (key) {
		struct listed *entry = arena_alloc(index->keys.arena, sizeof(*entry));

		*entry = (struct listed){key->listed, position};
		key->listed = entry;
	}
	for (size_t i = 0; i < c->n_children; i++) {
		if (c->kind == CONDITION_ALL && cost_of(index, &c->children[i], 0) != cost)
			continue;
		list(index, &c->children[i], position);
		if (c->kind == CONDITION_ALL)
			break;
	}
}

/* Returns a route's path and condition as one condition. */
static struct config_condition tests_of(
	const struct config_route *r, struct config_condition parts[2])
{
	parts[0] = (struct config_condition){.kind = CONDITION_PATH,
		.test = CONDITION_STARTS,
		.value = r->path,
		.literal = r->any_case ? r->path : NULL};
	if (r->match)
		parts[1] = *r->match;
	return (struct config_condition){
		.kind = CONDITION_ALL, .children = parts, .n_children = r->match ? 2 : 1};
}

const struct prefix_index *prefix_index_new(
	struct arena *arena, const struct config_route *all, const uint16_t *routes, size_t n)
{
	struct config_condition parts[2], tests;
	struct prefix_index *index;

	if (n < PREFIX_INDEX_MIN_ROUTES)
		return NULL;
	index = arena_array(arena, 1, sizeof(*index));
	index->keys.arena = arena;
	index->n_words = (n + 63) / 64;
	index->always = arena_array(arena, index->n_words, sizeof(*index->always));
	for (size_t i = 0; i < n; i++) {
		tests = tests_of(&all[routes[i]], parts);
		cost_of(index, &tests, 1);
	}
	for (size_t i = 0; i < n; i++) {
		tests = tests_of(&all[routes[i]], parts);
		if (cost_of(index, &tests, 0) == NO_PREFIX)
			index->always[i / 64] |= UINT64_C(1) << i % 64;
		else
			list(index, &tests, (uint16_t)i);
	}
	return index;
}

void prefix_index_mark(
	const struct prefix_index *index, size_t subject, struct span value, uint64_t *positions)
{
	uint8_t buf[PREFIX_INDEX_BYTES];

	value = start_of(&index->subjects[subject], value, buf);
	for (size_t n = 0; n < value.n; n++) {
		size_t found;

		if (!(index->subjects[subject].lengths[n / 64] >> n % 64 & 1))
			continue;
		found = config_index_find(&index->keys, subject, span_of(value.p, n + 1));
		if (found == CONFIG_INDEX_NONE)
			continue;
		for (const struct listed *l = ((struct prefix_key *)found)->listed; l; l = l->next)
			positions[l->position / 64] |= UINT64_C(1) << l->position % 64;
	}
}
