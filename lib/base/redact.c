#include "base/redact.h"

#include <stdio.h>
#include <strings.h>

#define WORD "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_"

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
