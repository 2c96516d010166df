/* Combines `match` groups, and keeps the result as flat as a person would write it. */
#include "ctl/import/haproxy/internal.h"

#include <strings.h>

/* The keys whose lists are alternatives. */
#define ANY_KEYS "client|method|host|host_regex|path_exact|path_prefix|path_regex|any"

enum { VALUES_MAX = 1024 };

const struct conf *hap_constant(bool value)
{
	static const struct conf always = {.type = CONF_GROUP};

	return value ? &always : NULL;
}

bool hap_always(const struct conf *match)
{
	return match && !match->first;
}

static size_t length(const struct conf *list)
{
	size_t n = 0;

	for (const struct conf *c = list->first; c; c = c->next)
		n++;
	return n;
}

static void charge(struct haproxy *h, const struct conf *c)
{
	hap_spend(h, sizeof(*c) + (c->text ? strlen(c->text) : 0));
	for (c = c->first; c; c = c->next)
		charge(h, c);
}

struct conf *hap_clone(struct haproxy *h, const struct conf *group)
{
	charge(h, group);
	return conf_copy(conf_new(h->a), "copy", group);
}

const struct conf *hap_listed(const struct conf *list, const char *text)
{
	for (const struct conf *c = list ? list->first : NULL; c; c = c->next) {
		const struct conf *name = c->text ? c : conf_find(c, "name");

		if (name && strcasecmp(name->text, text) == 0)
			return c;
	}
	return NULL;
}

static bool has_only(const struct conf *match, const char *keys)
{
	return match->first && !match->first->next && hap_among(match->first->key, keys);
}

static void append_all(struct conf *list, const struct conf *from)
{
	for (const struct conf *c = from->first; c; c = c->next)
		conf_copy(list, NULL, c);
}

const struct conf *hap_and(struct haproxy *h, const struct conf *a, const struct conf *b)
{
	struct conf *both;

	if (!a || !b)
		return NULL;
	if (hap_always(a) || hap_always(b))
		return hap_always(a) ? b : a;
	both = hap_clone(h, a);
	charge(h, b);
	for (const struct conf *c = b->first; c; c = c->next) {
		struct conf *old = conf_find(both, c->key);

		if (!old)
			conf_copy(both, c->key, c);
		else if (conf_equal(old, c))
			continue;
		else if (hap_among(c->key, ANY_KEYS))
			conf_copy(conf_group(conf_list(both, "all"), NULL), c->key, c);
		else
			append_all(old, c);
	}
	return both;
}

const struct conf *hap_or(struct haproxy *h, const struct conf *a, const struct conf *b)
{
	struct conf *either;

	if (!a || !b)
		return a ? a : b;
	if (hap_always(a) || hap_always(b))
		return hap_constant(true);
	charge(h, b);
	if (has_only(a, ANY_KEYS) && has_only(b, a->first->key) &&
		length(a->first) + length(b->first) <= VALUES_MAX) {
		either = hap_clone(h, a);
		append_all(either->first, b->first);
		return either;
	}
	if (has_only(a, "any") && length(a->first) < VALUES_MAX) {
		either = hap_clone(h, a);
	} else {
		charge(h, a);
		either = conf_new(h->a);
		conf_copy(conf_list(either, "any"), NULL, a);
	}
	conf_copy(either->first, NULL, b);
	return either;
}

const struct conf *hap_not(struct haproxy *h, const struct conf *a)
{
	const struct conf *any = NULL;
	struct conf *none;

	if (!a || hap_always(a))
		return hap_constant(!a);
	if (has_only(a, "not")) {
		for (const struct conf *c = a->first->first; c; c = c->next)
			any = hap_or(h, any, c);
		return any;
	}
	charge(h, a);
	none = conf_new(h->a);
	if (has_only(a, "any"))
		append_all(conf_list(none, "not"), a->first);
	else
		conf_copy(conf_list(none, "not"), NULL, a);
	return none;
}

/* Tests whether one request could match both lists of the same key. */
static bool can_overlap(struct haproxy *h, const struct conf *a, const struct conf *b)
{
	bool prefixes = hap_eq(a->key, "path_prefix");

	if (!prefixes && !hap_among(a->key, "host|method|path_exact"))
		return true;
	for (const struct conf *x = a->first; x; x = x->next) {
		for (const struct conf *y = b->first; y; y = y->next) {
			hap_spend(h, 1);
			if (hap_eq(x->text, y->text) || x->text[0] == '*' || y->text[0] == '*' ||
				(prefixes && (text_starts(x->text, y->text) ||
						     text_starts(y->text, x->text))))
				return true;
		}
	}
	return false;
}

const struct conf *hap_given(struct haproxy *h, const struct conf *match, const struct conf *given)
{
	struct conf *rest;

	if (!match || hap_always(match) || hap_always(given))
		return match;
	rest = hap_clone(h, match);
	for (const struct conf *c = match->first; c; c = c->next) {
		const struct conf *known = conf_find(given, c->key);

		if (conf_equal(known, c))
			conf_remove(rest, c->key);
		else if (known && !can_overlap(h, known, c))
			return NULL;
		for (const struct conf *e = c->first; hap_eq(c->key, "not") && e; e = e->next)
			if (hap_always(hap_given(h, e, given)))
				return NULL;
	}
	return rest;
}
