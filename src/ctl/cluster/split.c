#include "config-build.h"

#include "ctl/cluster/split.h"

#include "ctl/conf_tokens.h"

#define LOCAL_KEYS " cluster shared node workers user group state_dir anycast "

struct setting {
	struct span key;
	struct span whole; /* with its comments, and its whole lines if it has them to itself */
	struct span body;  /* between the braces of a group; otherwise empty */
};

static struct span between(const uint8_t *from, const uint8_t *to)
{
	return span_of(from, (size_t)(to - from));
}

static bool is_blank(uint8_t c)
{
	return c == ' ' || c == '\t' || c == '\r';
}

static const uint8_t *skip_blanks(const uint8_t *p, const uint8_t *end)
{
	while (p < end && is_blank(*p))
		p++;
	return p;
}

static bool is_line_comment(const uint8_t *p, const uint8_t *end)
{
	return p < end && (*p == '#' || (*p == '/' && p + 1 < end && p[1] == '/'));
}

/* Returns the start of the comment lines directly above `line`. A comment at the very start of the text is
 * about all of it, and is not included. */
static const uint8_t *comments_above(struct span text, const uint8_t *floor, const uint8_t *line)
{
	const uint8_t *start = line;

	while (start > floor) {
		const uint8_t *feed = memrchr(floor, '\n', (size_t)(start - 1 - floor));
		const uint8_t *above = feed ? feed + 1 : floor;

		if (!is_line_comment(skip_blanks(above, start), start) ||
			memmem(above, (size_t)(start - above), "*/", 2))
			break;
		start = above;
	}
	return start == text.p ? line : start;
}

/* Returns the place after the semicolon or comma that follows `end`, or `end` if there is none. Line breaks and
 * comments may come first. */
static const uint8_t *after_terminator(const uint8_t *end, const uint8_t *limit)
{
	struct conf_tokens tokens = {.rest = between(end, limit)};
	struct conf_token t;

	do {
		const uint8_t *p = tokens.rest.p;

		while (p < limit && (is_blank(*p) || *p == '\n'))
			p++;
		if (p < limit && (*p == ';' || *p == ','))
			return p + 1;
		if (p == limit || (*p != '#' && *p != '/'))
			break;
	} while (conf_next_token(&tokens, &t) && t.kind == CONF_COMMENT);
	return end;
}

/* Extends a setting to its semicolon, and to whole lines if no other setting shares them. */
static struct span extend(struct span text, const uint8_t *floor, struct span setting)
{
	const uint8_t *start = setting.p, *limit = span_end(text), *feed;
	const uint8_t *end = skip_blanks(after_terminator(span_end(setting), limit), limit);

	while (start > floor && is_blank(start[-1]))
		start--;
	if ((start > text.p && start[-1] != '\n') ||
		(end < limit && *end != '\n' && !is_line_comment(end, limit)))
		return between(setting.p, end);
	feed = memchr(end, '\n', (size_t)(limit - end));
	return between(comments_above(text, floor, start), feed ? feed + 1 : limit);
}

/* Tests the text between two tokens for a semicolon, a comma or the start of an @include. */
static bool ends_setting(struct span gap)
{
	return memchr(gap.p, ';', gap.n) || memchr(gap.p, ',', gap.n) || memchr(gap.p, '@', gap.n);
}

/* Finds the first setting of `text` at or after `from`. */
static bool next_setting(struct span text, const uint8_t *from, struct setting *ret)
{
	struct conf_tokens tokens = {.rest = between(from, span_end(text))};
	const uint8_t *end, *brace = NULL;
	struct conf_token t;
	unsigned depth = 0;

	do {
		if (!conf_next_token(&tokens, &t))
			return false;
	} while (t.kind != CONF_KEY || tokens.depth > 0);
	*ret = (struct setting){.key = t.text};
	end = tokens.rest.p;
	for (const uint8_t *gap = end;
		conf_next_token(&tokens, &t) && (t.kind != CONF_KEY || tokens.depth > 0);
		gap = tokens.rest.p) {
		if (depth == 0 && ends_setting(between(gap, t.text.p)))
			break;
		depth = tokens.depth;
		if (!brace)
			brace = memchr(gap, '{', (size_t)(t.text.p - gap));
		if (t.kind == CONF_CLOSE && brace)
			ret->body = between(brace + 1, t.text.p);
		if (t.kind != CONF_COMMENT)
			end = tokens.rest.p;
	}
	ret->whole = extend(text, from, between(ret->key.p, end));
	return true;
}

/* Returns the local keys within a top-level setting. */
static const char *local_members(const struct setting *s)
{
	if (conf_is_one_of(s->key, " status "))
		return " socket socket_mode ";
	return conf_is_one_of(s->key, " limits ") ? " mirrored_connections " : "";
}

enum locality { NONE_LOCAL, SOME_LOCAL, ALL_LOCAL };

static enum locality locality_of(const struct setting *s)
{
	size_t n = 0, n_local = 0;
	struct setting member;

	if (conf_is_one_of(s->key, LOCAL_KEYS))
		return ALL_LOCAL;
	for (const uint8_t *p = s->body.p; p && next_setting(s->body, p, &member); n++) {
		n_local += conf_is_one_of(member.key, local_members(s));
		p = span_end(member.whole);
	}
	if (n_local == 0)
		return NONE_LOCAL;
	/* An included file may add members that the other nodes need too. */
	return n_local < n || memmem(s->body.p, s->body.n, "@include", strlen("@include"))
		       ? SOME_LOCAL
		       : ALL_LOCAL;
}

static void put_lines(struct textbuf *out, struct span lines)
{
	while (lines.n > 0 && is_blank(lines.p[lines.n - 1]))
		lines.n--;
	textbuf_span(out, lines);
	if (lines.n > 0 && lines.p[lines.n - 1] != '\n')
		textbuf_char(out, '\n');
}

static void split_group(const struct setting *s, struct textbuf *local, struct textbuf *shared)
{
	const uint8_t *done = s->whole.p;
	struct setting member;

	textbuf_span(local, s->key);
	textbuf_str(local, " = {\n");
	for (const uint8_t *p = s->body.p; next_setting(s->body, p, &member);
		p = span_end(member.whole)) {
		if (!conf_is_one_of(member.key, local_members(s)))
			continue;
		textbuf_span(shared, between(done, member.whole.p));
		textbuf_str(local, member.whole.p == member.key.p ? "    " : "");
		put_lines(local, member.whole);
		done = span_end(member.whole);
	}
	textbuf_str(local, "};\n");
	textbuf_span(shared, between(done, span_end(s->whole)));
}

void split_configuration(struct span text, struct textbuf *local, struct textbuf *shared)
{
	const uint8_t *done = text.p;
	struct setting s;

	for (; next_setting(text, done, &s); done = span_end(s.whole)) {
		enum locality locality = locality_of(&s);

		textbuf_span(shared, between(done, s.whole.p));
		if (locality == NONE_LOCAL)
			textbuf_span(shared, s.whole);
		else if (locality == SOME_LOCAL)
			split_group(&s, local, shared);
		else
			put_lines(local, s.whole);
	}
	textbuf_span(shared, between(done, span_end(text)));
}
