#include "base/redact.h"

#include "base/arena.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

#define WORD "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_"
#define URL_END " \"<>"

enum { PIECE_MIN = 4, PIECE_MAX = sizeof(uint64_t) };
enum { TOKEN_MIN = 24 }; /* webhook URLs have tokens of at least this length in their path */

static bool starts_with(const char *text, const char *prefix)
{
	return strncasecmp(text, prefix, strlen(prefix)) == 0;
}

bool redact_is_secret_name(struct span name)
{
	static const char *const parts[] = {"auth", "cookie", "credential", "jwt", "key", "pass",
		"secret", "sess", "sig", "token"};

	for (size_t k = 0; k < sizeof(parts) / sizeof(parts[0]); k++)
		for (size_t i = 0; i + strlen(parts[k]) <= name.n; i++)
			if (starts_with((const char *)name.p + i, parts[k]))
				return true;
	return false;
}

/* Returns how many bytes separate the word of `n` bytes from a secret that follows it, or 0. */
static size_t secret_after(const char *word, size_t n)
{
	const char *next = word + n;

	if (starts_with(next, ":$") || starts_with(next, ":{SHA}") ||
		starts_with(word, "Bearer ") || starts_with(word, "Basic "))
		return 1;
	if (!redact_is_secret_name(span_of(word, n)))
		return 0;
	/* NAME: VALUE, or the arguments of a Traefik matcher */
	if (starts_with(next, ": ") || starts_with(next, "`,") || starts_with(next, "\","))
		return 2;
	return *next == '=';
}

/* Finds the user name in a URL, or in a bare USER:PASSWORD@HOST. Passwords may hold any byte. */
static const char *find_user(const char *text, const char *at_sign)
{
	const char *scheme = strstr(text, "://"), *colon = strchr(text, ':');

	if (!at_sign || !colon || colon > at_sign)
		return NULL;
	return scheme && scheme < at_sign ? scheme + strlen("://") : text;
}

const char *redact(const char *text, char *out, size_t size)
{
	const char *at_sign = strrchr(text, '@'), *user = find_user(text, at_sign);
	const char *scheme = strstr(text, "://");
	const char *path = scheme ? strchr(scheme + strlen("://"), '/') : NULL;
	size_t used = 0;

	out[0] = '\0';
	for (const char *p = text; *p && used < size;) {
		size_t word = strspn(p, WORD), shown = word ? word : 1, hidden = 0;

		if (user && p >= user && p < at_sign) {
			shown = 0;
			hidden = (size_t)(at_sign - p);
		} else if (*p == '=' && memchr(text, '?', (size_t)(p - text)) && p[-1] != '?') {
			hidden = strcspn(p + 1, "&");
		} else if (word >= TOKEN_MIN && path && p > path) {
			shown = 0;
			hidden = word;
		} else if (word > 0 && secret_after(p, word) > 0) {
			shown += secret_after(p, word);
			hidden = strlen(p + shown);
		}
		used += (size_t)snprintf(
			out + used, size - used, "%.*s%s", (int)shown, p, hidden ? REDACTED : "");
		p += shown + hidden;
	}
	return out;
}

/* --- known secrets --- */

/* A query has '+' for a space. */
static uint64_t extend_piece(uint64_t piece, uint8_t byte)
{
	return piece << 8 | (uint8_t)(byte == '+' ? ' ' : tolower(byte));
}

void redact_secrets_add(struct redact_secrets *s, struct arena *a, struct span secret)
{
	uint64_t piece = 0;

	if (secret.n < PIECE_MIN)
		return;
	if (s->n + secret.n > s->room) {
		const uint64_t *old = s->pieces;

		s->room = 2 * (s->n + secret.n);
		s->pieces = arena_array(a, s->room, sizeof(*old));
		if (old)
			memcpy(s->pieces, old, s->n * sizeof(*old));
	}
	for (size_t i = 1; i <= secret.n; i++) {
		piece = extend_piece(piece, secret.p[i - 1]);
		if (i >= PIECE_MAX || i == secret.n)
			s->pieces[s->n++] = piece;
	}
}

static int compare_pieces(const void *a, const void *b)
{
	uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;

	return x < y ? -1 : x > y;
}

void redact_secrets_sort(struct redact_secrets *s)
{
	if (s->n > 0)
		qsort(s->pieces, s->n, sizeof(*s->pieces), compare_pieces);
}

/* Returns the end of the longest piece that starts at `p`, or `end` if that is further. */
static const char *end_of_piece(
	const struct redact_secrets *s, const char *p, bool decodes, const char *end)
{
	uint64_t piece = 0;

	for (size_t n = 1; n <= PIECE_MAX && *p; n++) {
		uint8_t byte = (uint8_t)*p++;

		if (decodes && byte == '%' && isxdigit((uint8_t)p[0]) && isxdigit((uint8_t)p[1])) {
			byte = (uint8_t)strtoul((char[]){p[0], p[1], '\0'}, NULL, 16);
			p += 2;
		}
		piece = extend_piece(piece, byte);
		if (n >= PIECE_MIN && p > end &&
			bsearch(&piece, s->pieces, s->n, sizeof(piece), compare_pieces))
			end = p;
	}
	return end;
}

void redact_known(const struct redact_secrets *s, char *text)
{
	const char *hidden_end = text;
	size_t n_hidden = 0;
	char *to = text;

	if (s->n == 0)
		return;
	for (const char *p = text; *p; p++) {
		hidden_end = end_of_piece(s, p, true, end_of_piece(s, p, false, hidden_end));
		n_hidden = p < hidden_end ? n_hidden + 1 : 0;
		if (n_hidden == 0)
			*to++ = *p;
		else if (n_hidden <= strlen(REDACTED))
			*to++ = REDACTED[n_hidden - 1];
	}
	*to = '\0';
}

/* --- quotes --- */

/* The next bytes of a text: some to copy, and then some to replace. */
struct cut {
	size_t shown, hidden;
};

/* `p` is at the "//" of a URL. A password may contain a slash. */
static struct cut cut_authority(const char *p)
{
	const char *start = p + strlen("//");
	size_t n = strcspn(start, "/?#" URL_END);
	size_t user = memchr(start, ':', n) ? strcspn(start, URL_END) : n;

	while (user > 0 && start[user] != '@')
		user--;
	return (struct cut){strlen("//") + (user > 0 ? 0 : n), user};
}

static struct cut cut_quote(const char *p, bool is_in_url)
{
	size_t word = strspn(p, WORD), gap = word > 0 ? secret_after(p, word) : 0;

	if (starts_with(p, "//"))
		return cut_authority(p);
	if (*p == '?' || (is_in_url && (*p == '#' || *p == ';' || *p == '=')))
		return (struct cut){1, strcspn(p + 1, URL_END)};
	if ((starts_with(p + word, "\":") || starts_with(p + word, "':")) &&
		redact_is_secret_name(span_of(p, word)))
		gap = 2;
	if (word >= TOKEN_MIN)
		return (struct cut){0, gap > 0 ? strlen(p) : word};
	if (gap > 0)
		return (struct cut){word + gap, strlen(p + word + gap)};
	return (struct cut){word > 0 ? word : 1, 0};
}

const char *redact_quote(const struct redact_secrets *s, struct span text, char *out, size_t size)
{
	char whole[REDACT_QUOTE_MAX + 1] = "", masked[REDACT_QUOTE_MAX + 1] = "";
	bool is_in_url = false;
	size_t used = 0;

	if (text.n > 0)
		memcpy(whole, text.p, text.n < REDACT_QUOTE_MAX ? text.n : REDACT_QUOTE_MAX);
	for (const char *p = whole; *p && used < sizeof(masked);) {
		struct cut cut = cut_quote(p, is_in_url);

		is_in_url = *p == '/' || (is_in_url && !strchr(URL_END, *p));
		used += (size_t)snprintf(masked + used, sizeof(masked) - used, "%.*s%s",
			(int)cut.shown, p, cut.hidden ? REDACTED : "");
		p += cut.shown + cut.hidden;
	}
	redact_known(s, masked);
	snprintf(out, size, "%s", masked);
	return out;
}
