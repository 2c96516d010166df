#include "regex/example.h"

#include "base/wire.h"

#include <ctype.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>

enum { DEPTH_MAX = 16, STEPS_MAX = 4096 };

/* In order of preference. */
#define FILLERS "x1abcdefghijklmnopqrstuvwyz023456789ABCDEFGHIJKLMNOPQRSTUVWXYZ-_./~,:;=@+!$&* "

struct writer {
	struct wire_writer out;
	const char *start; /* the part that is still to be repeated */
	struct prng *prng;
	unsigned depth, steps;
};

/* --- syntax; each function stops at the terminator --- */

static const char *after_character(const char *p)
{
	return p + (p[0] == '\\' && p[1] ? 2 : p[0] != '\0');
}

static const char *after_class(const char *p)
{
	for (p = after_character(p + 1 + (p[1] == '^')); *p && *p != ']';)
		p = after_character(p);
	return after_character(p);
}

static const char *after_atom(const char *p)
{
	int depth = 0;

	do {
		depth += (*p == '(') - (*p == ')');
		p = *p == '[' ? after_class(p) : after_character(p);
	} while (*p && depth > 0);
	return p;
}

struct count {
	unsigned long min, max;
};

static const char *after_quantifier(const char *p, struct count *ret)
{
	char *end;

	*ret = (struct count){1, 1};
	if (*p == '{' && isdigit((unsigned char)p[1])) {
		ret->min = ret->max = strtoul(p + 1, &end, 10);
		if (*end == ',' && (ret->max = strtoul(end + 1, &end, 10)) == 0)
			ret->max = ULONG_MAX;
		p = end;
	} else if (*p && strchr("?*+", *p)) {
		*ret = (struct count){*p == '+', *p == '?' ? 1 : ULONG_MAX};
	} else {
		return p;
	}
	p = after_character(p);
	return p + (*p == '?' || *p == '+');
}

/* --- single characters --- */

static bool character_matches(const char *p, unsigned char c)
{
	int kind = p[0] == '\\' ? tolower((unsigned char)p[1]) : 0;
	bool is_member = kind == 'd'   ? isdigit(c)
			 : kind == 's' ? isspace(c)
				       : isalnum(c) || c == '_';

	if (kind == 'd' || kind == 's' || kind == 'w')
		return is_member == (p[1] == kind);
	return c == (unsigned char)p[p[0] == '\\'];
}

static bool atom_matches(const char *p, unsigned char c)
{
	bool is_negated = p[1] == '^', is_member = false;
	const char *end;

	if (*p != '[')
		return *p == '.' || character_matches(p, c);
	end = after_class(p) - 1;
	for (p += 1 + is_negated; p < end; p = after_character(p)) {
		if (p[0] != '\\' && p[1] == '-' && p + 2 < end) {
			is_member |= c >= (unsigned char)p[0] && c <= (unsigned char)p[2];
			p += 2;
		}
		is_member |= character_matches(p, c);
	}
	return is_member != is_negated;
}

static bool continues_start(const struct writer *w, const char *atom)
{
	return *w->start && atom_matches(atom, (unsigned char)*w->start);
}

static void put_character(struct writer *w, const char *atom)
{
	const char *filler = FILLERS;

	if (*atom == '^' || *atom == '$' || (*atom == '\\' && strchr("AbBzZQE", atom[1])))
		return;
	if (continues_start(w, atom))
		return wire_put_u8(&w->out, (uint8_t)*w->start++);
	w->start = "";
	while (*filler && !atom_matches(atom, (unsigned char)*filler))
		filler++;
	wire_put_u8(&w->out, (uint8_t)(*filler ? *filler : atom[*atom == '\\']));
}

/* --- groups --- */

static const char *choose_branch(struct writer *w, const char *p)
{
	const char *chosen = p;

	for (unsigned n = 1; *p && *p != ')'; p = after_atom(p))
		if (*p == '|' && prng_below(w->prng, ++n) == 0)
			chosen = p + 1;
	return chosen;
}

/* Returns the content of the group at p, which is empty for options and assertions. */
static const char *content_of(const char *p)
{
	if (p[1] != '?')
		return p + 1;
	p += strcspn(p, ":>=!)");
	return *p == ':' || *p == '>' ? p + 1 : "";
}

static void put_group(struct writer *w, const char *p)
{
	struct count count;

	w->depth++;
	for (p = choose_branch(w, p); w->depth <= DEPTH_MAX && *p && *p != '|' && *p != ')';) {
		const char *atom = p;

		p = after_quantifier(after_atom(p), &count);
		if (*atom == '(' && count.min == 0 && *w->start)
			count.min = prng_below(w->prng, 2);
		for (unsigned long i = 0; i < count.max && w->steps < STEPS_MAX; i++) {
			w->steps++;
			if (i >= count.min && (*atom == '(' || !continues_start(w, atom)))
				break;
			if (*atom == '(')
				put_group(w, content_of(atom));
			else
				put_character(w, atom);
		}
	}
	w->depth--;
}

void regex_example(
	const char *pattern, const char *start, struct prng *prng, char *out, size_t size)
{
	struct writer w = {.out = wire_write(out, size - 1), .start = start, .prng = prng};

	put_group(&w, pattern);
	out[w.out.failed ? 0 : wire_written(&w.out)] = '\0';
}
