#include "ctl/import/selector.h"

#include "base/span.h"
#include "hostmatch/precedence.h"
#include "regex/regex.h"

#include <ctype.h>
#include <string.h>
#include <strings.h>

#define ACME_PATH "/.well-known/acme-challenge/"

enum { GUESSES_MAX = 256, SEARCH_STEPS_MAX = 1000000 };

enum kind { ALL, ANY, NONE, HOST, HOST_HEADER, PATH, METHOD, OTHER };

struct selector {
	enum kind kind;
	struct selector *first, *next; /* the parts of ALL, ANY and NONE */
	/* A host pattern, a method, the start of a path, or the key of another test. */
	const char *text;
	bool is_exact, ignores_case;
	const struct regex *regex;
	const struct conf *value; /* of an expression or another test */
};

/* --- reading --- */

static struct selector *add(struct arena *a, struct selector *parent, struct selector part)
{
	part.next = parent->first;
	return parent->first = memcpy(arena_alloc(a, sizeof(part)), &part, sizeof(part));
}

static struct selector expression(enum kind kind, const char *key, const struct conf *value)
{
	bool has_flag = text_starts(value->text, "(?i)"), ignores_case = has_flag || kind == HOST;
	char error[REGEX_ERROR_SIZE];
	const struct regex *re = regex_compile(value->arena, value->text + (has_flag ? 4 : 0),
		ignores_case ? REGEX_CASELESS : 0, error);
	struct span start = re ? regex_prefix(re) : span_str("");

	if (!re)
		return (struct selector){OTHER, .text = key, .value = value};
	return (struct selector){kind, .ignores_case = ignores_case, .regex = re, .value = value,
		.text = arena_printf(
			value->arena, "%.*s", (int)start.n, start.n ? (const char *)start.p : "")};
}

static struct selector test_of(const char *key, const struct conf *value)
{
	const char *text = value->text;

	if (text && text_ends(key, "_regex"))
		return expression(text_eq(key, "host_regex") ? HOST : PATH, key, value);
	if (text && text_eq(key, "host"))
		return (struct selector){HOST, .text = text, .is_exact = text[0] != '*'};
	if (text && text_eq(key, "method"))
		return (struct selector){METHOD, .text = text, .is_exact = true};
	if (text_eq(key, "path_prefix") && text_eq(text, "/"))
		return (struct selector){.kind = ALL};
	if (text && text_starts(key, "path_"))
		return (struct selector){
			PATH, .text = text, .is_exact = text_eq(key, "path_exact")};
	return (struct selector){OTHER, .text = key, .value = value};
}

/* Adds the names of an expression such as (?i)^(a\.org|b)$. Returns false for any other kind. */
static bool add_names(struct arena *a, struct selector *to, const char *p)
{
	char *name = arena_alloc(a, strlen(p)), *end = name;
	bool has_group = text_starts(p, "(?i)^(");

	if (!text_starts(p, "(?i)^"))
		return false;
	for (p += strlen("(?i)^") + has_group;; p++) {
		if (*p == '\\' ? ispunct((unsigned char)p[1])
			       : isalnum((unsigned char)*p) || *p == '-' || *p == ':') {
			p += *p == '\\';
			*end++ = (char)tolower((unsigned char)*p);
			continue;
		}
		add(a, to, (struct selector){HOST_HEADER, .text = name, .is_exact = true});
		name = ++end;
		if (*p != '|' || !has_group)
			return text_eq(p, has_group ? ")$" : "$");
	}
}

/* Where the port matters, HAProxy's hosts become a test of the Host header, which cannot be repeated. */
static struct selector header_test(const struct conf *header)
{
	const struct conf *name = conf_find(header, "name"), *regex = conf_find(header, "regex");
	struct selector names = {.kind = ANY};
	bool has_names = name && strcasecmp(name->text, "Host") == 0 && regex && regex->first;

	for (const struct conf *c = has_names ? regex->first : NULL; c; c = c->next)
		has_names &= add_names(c->arena, &names, c->text);
	return has_names ? names : test_of("header", header);
}

static void add_group(struct selector *to, const struct conf *match);

static void add_key(struct selector *to, const struct conf *c)
{
	bool has_groups =
		text_eq(c->key, "all") || text_eq(c->key, "any") || text_eq(c->key, "not");
	bool needs_all = text_eq(c->key, "all") || text_eq(c->key, "header") ||
			 text_eq(c->key, "cookie") || text_eq(c->key, "query");
	bool is_split = c->type == CONF_LIST &&
			(has_groups || needs_all || text_starts(c->key, "host") ||
				text_starts(c->key, "path_") || text_eq(c->key, "method"));
	enum kind kind = text_eq(c->key, "not") ? NONE : needs_all ? ALL : ANY;

	to = add(c->arena, to, (struct selector){.kind = kind});
	for (const struct conf *e = is_split ? c->first : c; e; e = is_split ? e->next : NULL)
		if (has_groups)
			add_group(add(c->arena, to, (struct selector){.kind = ALL}), e);
		else
			add(c->arena, to,
				text_eq(c->key, "header") ? header_test(e) : test_of(c->key, e));
}

static void add_group(struct selector *to, const struct conf *match)
{
	for (const struct conf *c = match ? match->first : NULL; c; c = c->next)
		if (!conf_is_empty(c))
			add_key(to, c);
}

const struct selector *selector_new(const struct conf *route)
{
	struct selector *s = arena_alloc(route->arena, sizeof(*s));
	const struct conf *path = conf_find(route, "path");

	add_group(s, conf_find(route, "match"));
	if (path) /* the importers write it only with `exact` */
		add(route->arena, s, test_of("path_exact", path));
	if (conf_find(route, "path_prefix"))
		add_key(s, conf_find(route, "path_prefix"));
	if (!conf_is_empty(conf_find(route, "host")))
		add_key(s, conf_find(route, "host"));
	return s;
}

/* --- single routes --- */

bool selector_tests_path(const struct selector *s, bool is_negated)
{
	for (const struct selector *part = s->first; part; part = part->next)
		if (selector_tests_path(part, is_negated != (s->kind == NONE)))
			return true;
	return s->kind == PATH && !is_negated;
}

bool selector_is_exempt(const struct selector *s)
{
	size_t n = 0, n_exempt = 0;

	if (s->kind == METHOD)
		return strcasecmp(s->text, "OPTIONS") == 0;
	if (s->kind == PATH)
		return !s->regex && (text_starts(s->text, ACME_PATH) ||
					    (strlen(s->text) == strlen(ACME_PATH) - 1 &&
						    text_starts(ACME_PATH, s->text)));
	for (const struct selector *part = s->first; part; part = part->next, n++)
		n_exempt += selector_is_exempt(part);
	return n_exempt > 0 && (s->kind == ALL || (s->kind == ANY && n_exempt == n));
}

/* --- two tests of one kind --- */

/* Tests whether every request that passes `b` certainly passes `a`. */
static bool covers(const struct selector *a, const struct selector *b)
{
	if (a->regex && b->is_exact)
		return regex_match(a->regex, span_str(b->text)) == REGEX_MATCH;
	if (a->value)
		return text_eq(a->text, b->text) && conf_equal(a->value, b->value);
	if (a->is_exact)
		return b->is_exact && text_eq(a->text, b->text);
	if (a->kind == HOST)
		return !b->regex && precedence_host_covers(a->text, b->text);
	return !b->ignores_case && text_starts(b->text, a->text);
}

/* Tests whether certainly no request passes both. */
static bool exclude_each_other(const struct selector *a, const struct selector *b)
{
	size_t n = strnlen(a->text, strlen(b->text));

	if (a->is_exact || b->is_exact)
		return a->is_exact ? !covers(b, a) : !covers(a, b);
	if (a->kind == HOST && !(a->regex && b->regex))
		return !a->regex && !b->regex && !covers(a, b) && !covers(b, a);
	return a->kind != OTHER && (a->ignores_case || b->ignores_case ? strncasecmp : strncmp)(
					   a->text, b->text, n) != 0;
}

/* --- the search --- */

enum answer { NO, OPEN, YES };

/* What is assumed about the request so far. */
struct request {
	struct guess {
		const struct selector *test;
		bool passes;
	} guesses[GUESSES_MAX];
	size_t n, steps;
	const char *host;	     /* if set, it replaces the guesses about the host */
	const struct selector *open; /* a test on which the last OPEN depends */
};

static enum answer answer_test(struct request *r, const struct selector *test)
{
	if (test->kind == HOST && r->host)
		return covers(test, &(struct selector){HOST, .text = r->host, .is_exact = true})
			       ? YES
			       : NO;
	for (const struct guess *g = r->guesses; g < r->guesses + r->n; g++, r->steps++) {
		if (g->test->kind != test->kind)
			continue;
		if (g->passes && covers(test, g->test))
			return YES;
		if (g->passes ? exclude_each_other(test, g->test) : covers(g->test, test))
			return NO;
	}
	r->open = test;
	return OPEN;
}

static enum answer answer(struct request *r, const struct selector *s)
{
	enum answer decisive = s->kind == ALL ? NO : YES;
	const struct selector *open = NULL;

	r->steps++;
	if (s->kind > NONE)
		return answer_test(r, s);
	for (const struct selector *part = s->first; part; part = part->next) {
		enum answer found = answer(r, part);

		if (found == decisive)
			return s->kind == ANY ? YES : NO;
		if (found == OPEN && !open)
			open = r->open;
	}
	r->open = open;
	return open ? OPEN : s->kind == ANY ? NO : YES;
}

/* Tests whether the guesses lead to the wanted request. */
static enum answer answer_search(struct request *r, const struct selector_search *search)
{
	enum answer own = answer(r, search->routes[search->taker]), other;
	const struct selector *open = r->open;

	r->host = search->other_host;
	other = own == NO ? NO : answer(r, search->other);
	r->host = NULL;
	if (other == NO)
		return NO;
	open = own == OPEN ? open : other == OPEN ? r->open : NULL;
	for (size_t i = 0; i < search->taker; i++) {
		enum answer earlier = answer(r, search->routes[i]);

		if (earlier == YES)
			return NO;
		if (earlier == OPEN && !open)
			open = r->open;
	}
	r->open = open;
	return open ? OPEN : YES;
}

/* Guesses that an open test passes, and after a dead end that it fails. */
bool selector_find(const struct selector_search *search, size_t *steps)
{
	const struct selector host = {
		HOST, .text = search->host, .is_exact = search->host[0] && search->host[0] != '*'};
	struct request r = {.guesses = {{&host, true}}, .n = 1};
	enum answer found;

	while ((found = answer_search(&r, search)) != YES && r.n < GUESSES_MAX &&
		r.steps < SEARCH_STEPS_MAX) {
		if (found == OPEN) {
			r.guesses[r.n++] = (struct guess){r.open, true};
			continue;
		}
		while (r.n > 1 && !r.guesses[r.n - 1].passes)
			r.n--;
		if (r.n == 1)
			break;
		r.guesses[r.n - 1].passes = false;
	}
	*steps += r.steps;
	return found != NO || r.n > 1;
}
