#include "regex/regex.h"

#include "base/wire.h"

#define PCRE2_CODE_UNIT_WIDTH 8
#include <ctype.h>
#include <pcre2.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { STEP_COST = 8, HEAP_LIMIT_KIB = 4096, GROUP_NAME_SIZE = 129 };

struct regex {
	const pcre2_code *code;
	const char *pattern;
	struct span prefix;
	uint32_t n_groups;
};

static void *allocate(size_t n, void *arena)
{
	return arena_alloc(arena, n);
}

static void leave_to_arena(void *block, void *arena)
{
	(void)block;
	(void)arena;
}

/* Tests for "|" outside all groups, and for syntax that could hide one or a quantifier. */
static bool may_branch(const char *p)
{
	int depth = 0;

	if (strstr(p, "\\Q") || strstr(p, "\\E") || strstr(p, "\\c") || strstr(p, "(*") ||
		strstr(p, "[:"))
		return true;
	for (bool in_class = false; *p; p++) {
		if (*p == '\\' && p[1]) {
			p++;
		} else if (in_class) {
			in_class = *p != ']';
		} else if (*p == '[') {
			in_class = true;
			p += p[1] == '^';
			p += p[1] == ']';
		} else if ((*p == '|' && depth == 0) ||
			   (*p == '(' && p[1] == '?' && !strchr(":=!<P", p[2]))) {
			return true;
		} else {
			depth += (*p == '(') - (*p == ')');
		}
	}
	return false;
}

static struct span find_prefix(struct arena *arena, const char *p, unsigned flags)
{
	uint8_t *prefix;
	size_t n = 0;

	if (*p++ != '^' || may_branch(p))
		return span_of(NULL, 0);
	prefix = arena_alloc(arena, strlen(p) + 1);
	for (; *p == '\\' ? ispunct((uint8_t)p[1]) : !strchr("^$.[|()?*+{", *p); p++) {
		p += *p == '\\';
		prefix[n++] = (uint8_t)(flags & REGEX_CASELESS ? tolower((uint8_t)*p) : *p);
	}
	return span_of(prefix, n > 0 && *p && strchr("?*{", *p) ? n - 1 : n);
}

const struct regex *regex_compile(
	struct arena *arena, const char *pattern, unsigned flags, char error[REGEX_ERROR_SIZE])
{
	uint32_t options = PCRE2_AUTO_CALLOUT | PCRE2_DOTALL | PCRE2_DOLLAR_ENDONLY |
			   PCRE2_NEVER_UTF | (flags & REGEX_CASELESS ? PCRE2_CASELESS : 0);
	pcre2_general_context *memory =
		pcre2_general_context_create(allocate, leave_to_arena, arena);
	struct regex *re = arena_alloc(arena, sizeof(*re));
	PCRE2_UCHAR message[120];
	size_t offset;
	int code;

	re->code = pcre2_compile((PCRE2_SPTR)pattern, PCRE2_ZERO_TERMINATED, options, &code,
		&offset, pcre2_compile_context_create(memory));
	if (!re->code) {
		pcre2_get_error_message(code, message, sizeof(message));
		snprintf(error, REGEX_ERROR_SIZE, "%s at offset %zu", (char *)message, offset);
		return NULL;
	}
	pcre2_pattern_info(re->code, PCRE2_INFO_CAPTURECOUNT, &re->n_groups);
	if (re->n_groups > REGEX_GROUPS_MAX) {
		snprintf(error, REGEX_ERROR_SIZE, "more than %d capture groups; use (?:...)",
			REGEX_GROUPS_MAX);
		return NULL;
	}
	re->pattern = arena_strdup(arena, pattern);
	re->prefix = find_prefix(arena, pattern, flags);
	return re;
}

const char *regex_pattern(const struct regex *re)
{
	return re->pattern;
}

struct span regex_prefix(const struct regex *re)
{
	return re->prefix;
}

/* One thread's working memory, freed when the thread exits. */
struct matcher {
	pcre2_match_data *data;
	pcre2_match_context *context;
	size_t spent, position;
};

static pthread_key_t matcher_key;
static bool has_matcher_key;

static void matcher_free(void *arg)
{
	struct matcher *m = arg;

	pcre2_match_data_free(m->data);
	pcre2_match_context_free(m->context);
	free(m);
}

static void create_matcher_key(void)
{
	has_matcher_key = pthread_key_create(&matcher_key, matcher_free) == 0;
}

/* PCRE2's own match limit restarts at each starting position and does not count the bytes that a
 * repeat scans, so it lets "[a-z]+[0-9]" take quadratic time. This callout counts both. */
static int charge_step(pcre2_callout_block *step, void *arg)
{
	struct matcher *m = arg;

	m->spent += STEP_COST;
	if (step->current_position > m->position)
		m->spent += step->current_position - m->position;
	m->position = step->current_position;
	return m->spent > REGEX_BUDGET ? PCRE2_ERROR_MATCHLIMIT : 0;
}

/* Returns NULL when out of memory. */
static struct matcher *thread_matcher(void)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;
	struct matcher *m;

	pthread_once(&once, create_matcher_key);
	if (!has_matcher_key)
		return NULL;
	m = pthread_getspecific(matcher_key);
	if (m)
		return m;
	m = calloc(1, sizeof(*m));
	if (!m)
		return NULL;
	m->data = pcre2_match_data_create(REGEX_GROUPS_MAX + 1, NULL);
	m->context = pcre2_match_context_create(NULL);
	if (!m->data || !m->context || pthread_setspecific(matcher_key, m) != 0) {
		matcher_free(m);
		return NULL;
	}
	pcre2_set_heap_limit(m->context, HEAP_LIMIT_KIB);
	pcre2_set_callout(m->context, charge_step, m);
	return m;
}

static enum regex_result search(
	struct matcher *m, const struct regex *re, struct span subject, size_t from)
{
	int rc;

	m->position = from;
	rc = pcre2_match(re->code, subject.p ? subject.p : (PCRE2_SPTR) "", subject.n, from, 0,
		m->data, m->context);
	if (rc >= 0)
		return REGEX_MATCH;
	return rc == PCRE2_ERROR_NOMATCH ? REGEX_NO_MATCH : REGEX_LIMIT;
}

enum regex_result regex_match_shared(const struct regex *re, struct span subject, size_t *spent)
{
	struct matcher *m = thread_matcher();
	enum regex_result result;

	if (!m)
		return REGEX_LIMIT;
	m->spent = *spent;
	result = search(m, re, subject, 0);
	*spent = m->spent;
	return result;
}

enum regex_result regex_match(const struct regex *re, struct span subject)
{
	size_t spent = 0;

	return regex_match_shared(re, subject, &spent);
}

#define DIGITS "0123456789"
#define NAME_BYTES DIGITS "_abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"

/* Consumes the reference that follows a '$'. Returns its group, or a negative number. */
static int take_group(const struct regex *re, const char **text)
{
	bool braced = **text == '{';
	const char *start = *text + braced;
	size_t n = strspn(start, NAME_BYTES);
	char name[GROUP_NAME_SIZE];
	unsigned long number;

	if (n == 0 || n >= sizeof(name) || (braced && start[n] != '}'))
		return -1;
	*text = start + n + braced;
	memcpy(name, start, n);
	name[n] = '\0';
	if (strspn(name, DIGITS) < n)
		return pcre2_substring_number_from_name(re->code, (PCRE2_SPTR)name);
	number = strtoul(name, NULL, 10);
	return number <= re->n_groups ? (int)number : -1;
}

bool regex_check_replacement(
	const struct regex *re, const char *replacement, char error[REGEX_ERROR_SIZE])
{
	for (const char *at = strchr(replacement, '$'); at; at = strchr(at, '$')) {
		size_t offset = (size_t)(at++ - replacement);

		if (*at == '$') {
			at++;
		} else if (take_group(re, &at) < 0) {
			snprintf(error, REGEX_ERROR_SIZE,
				"the $ at offset %zu names no group of the regular expression",
				offset);
			return false;
		}
	}
	return true;
}

struct output {
	struct wire_writer *w;
	size_t mark, marked; /* offsets in the subject and in the output */
};

static void put_range(struct output *out, struct span subject, size_t from, size_t to)
{
	if (!subject.p || from >= to)
		return;
	if (to > out->mark && out->marked == SIZE_MAX)
		out->marked = wire_written(out->w) + (from < out->mark ? out->mark - from : 0);
	wire_put_bytes(out->w, span_of(subject.p + from, to - from));
}

static void expand(struct output *out, const struct regex *re, const char *text,
	struct span subject, const size_t *offsets)
{
	while (*text) {
		char c = *text++;
		ptrdiff_t group;

		if (c != '$' || *text == '$') {
			wire_put_u8(out->w, (uint8_t)c);
			text += c == '$';
			continue;
		}
		group = take_group(re, &text);
		if (group >= 0)
			put_range(out, subject, offsets[2 * group], offsets[2 * group + 1]);
	}
}

/* pcre2_substitute() would replace "(.*)" twice, which rules written for Traefik do not expect. */
enum regex_result regex_replace_marked(const struct regex *re, struct span subject,
	const char *replacement, struct wire_writer *w, size_t *mark)
{
	struct output out = {w, *mark, SIZE_MAX};
	struct matcher *m = thread_matcher();
	bool matched = false;
	size_t copied = 0;

	if (!m)
		return REGEX_LIMIT;
	m->spent = 0;
	for (size_t from = 0; from <= subject.n && !w->failed;) {
		enum regex_result result = search(m, re, subject, from);
		const size_t *offsets = pcre2_get_ovector_pointer(m->data);

		if (result == REGEX_NO_MATCH && matched)
			break;
		if (result != REGEX_MATCH)
			return result;
		put_range(&out, subject, copied, offsets[0]);
		if (!matched || offsets[1] > copied)
			expand(&out, re, replacement, subject, offsets);
		matched = true;
		copied = offsets[1];
		from = copied > from ? copied : from + 1;
	}
	put_range(&out, subject, copied, subject.n);
	*mark = out.marked;
	return w->failed ? REGEX_TOO_LONG : REGEX_MATCH;
}

enum regex_result regex_replace(const struct regex *re, struct span subject,
	const char *replacement, uint8_t *out, size_t size, size_t *ret_len)
{
	struct wire_writer w = wire_write(out, size);
	enum regex_result result = regex_replace_marked(re, subject, replacement, &w, &(size_t){0});

	*ret_len = wire_written(&w);
	return result;
}
