#include "url/url.h"

#include "base/fnv.h"
#include "base/redact.h"

#include <ctype.h>
#include <stdio.h>
#include <strings.h>

enum { TOKEN_MIN = 24 };

static uint16_t default_port(bool is_https)
{
	return is_https ? 443 : 80;
}

/* Returns the length of the part before any of the bytes in `stops`. */
static size_t length_before(struct span s, const char *stops)
{
	for (; *stops && s.n > 0; stops++) {
		const uint8_t *stop = memchr(s.p, *stops, s.n);

		if (stop)
			s.n = (size_t)(stop - s.p);
	}
	return s.n;
}

static struct span skip(struct span s, size_t n)
{
	return n > 0 ? span_of(s.p + n, s.n - n) : s;
}

static bool starts_with(struct span s, const char *prefix)
{
	return s.n >= strlen(prefix) && strncasecmp((const char *)s.p, prefix, strlen(prefix)) == 0;
}

/* A text that starts with "//" has an authority only as a `reference`. */
static struct url_parts split(struct span text, bool is_reference)
{
	size_t n = length_before(text, ":/?");
	bool has_scheme = n > 0 && starts_with(skip(text, n), "://");
	size_t slashes = is_reference && starts_with(text, "//") ? 2 : 0;
	struct span s = skip(text, has_scheme ? n + strlen("://") : slashes);
	struct url_parts u = {.scheme = span_of(text.p, has_scheme ? n : 0),
		.authority = span_of(s.p, length_before(s, "/?#")),
		.after_scheme = (const char *)s.p,
		.is_http = starts_with(text, "http://"),
		.is_https = starts_with(text, "https://")};

	u.rest = (const char *)span_end(u.authority);
	for (s = u.authority; (n = length_before(s, "@")) < s.n;)
		s = skip(s, n + 1);
	n = starts_with(s, "[") ? length_before(s, "]") : 0;
	u.host = span_of(s.p, n + length_before(skip(s, n), ":"));
	for (n = u.host.n + 1; n < s.n && u.port <= UINT16_MAX; n++)
		u.port = isdigit(s.p[n]) ? u.port * 10 + (unsigned)(s.p[n] - '0') : UINT16_MAX + 1;
	return u;
}

struct url_parts url_split(const char *text)
{
	return split(span_str(text ? text : ""), false);
}

static bool set_authority(struct url *u, struct span authority)
{
	struct url_parts parts = split(authority, false);

	u->port = parts.port ? (uint16_t)parts.port : default_port(u->is_https);
	return parts.authority.n == authority.n && parts.port <= UINT16_MAX &&
	       hostname_normalize(parts.host, u->host) > 0;
}

/* Writes `text` into the target from offset `at`, and encodes what a request line cannot hold. */
static bool put_target(struct url *u, size_t at, struct span text)
{
	for (size_t i = 0; i < text.n; i++) {
		if (at + sizeof("%00") > sizeof(u->target))
			return false;
		if (text.p[i] > ' ' && text.p[i] <= '~')
			u->target[at++] = (char)text.p[i];
		else
			at += (size_t)snprintf(u->target + at, sizeof("%00"), "%%%02X", text.p[i]);
	}
	u->target[at] = '\0';
	return true;
}

static void remove_dot_segments(char *target)
{
	char *to = target;
	const char *from = target;

	while (*from == '/') {
		size_t n = 1 + strcspn(from + 1, "/?");
		bool is_dots = (n == 2 || n == 3) && strncmp(from, "/..", n) == 0;

		if (!is_dots)
			to = (char *)memmove(to, from, n) + n;
		while (is_dots && n == 3 && to > target && *--to != '/')
			continue;
		from += n;
		if (is_dots && *from != '/')
			*to++ = '/';
	}
	memmove(to, from, strlen(from) + 1);
}

/* Returns how many bytes of the base's target a reference without an authority keeps. */
static size_t kept_by(const struct url *base, struct span reference)
{
	size_t n = url_path(base).n;

	if (reference.n == 0)
		return strlen(base->target);
	if (reference.p[0] == '/')
		return 0;
	while (reference.p[0] != '?' && base->target[n - 1] != '/')
		n--;
	return n;
}

bool url_resolve(const struct url *base, struct span reference, struct url *ret)
{
	struct span rest = span_of(reference.p, length_before(reference, "#"));
	struct url_parts u = split(rest, true);
	bool is_https = u.is_https || starts_with(rest, "wss://");
	bool has_scheme = is_https || u.is_http || starts_with(rest, "ws://");

	if (!has_scheme && (!base || length_before(rest, ":") < length_before(rest, "/?")))
		return false;
	if (has_scheme || starts_with(rest, "//")) {
		if (!url_of_request(has_scheme ? is_https : base->is_https, u.authority,
			    span_str("/"), ret))
			return false;
		rest = skip(rest, (size_t)(span_end(u.authority) - rest.p));
	} else {
		*ret = *base;
	}
	if (!put_target(ret, kept_by(ret, rest), rest))
		return false;
	remove_dot_segments(ret->target);
	return true;
}

bool url_of_request(bool is_https, struct span authority, struct span target, struct url *ret)
{
	ret->is_https = is_https;
	return target.n > 0 && target.p[0] == '/' && set_authority(ret, authority) &&
	       put_target(ret, 0, target);
}

bool url_eq(const struct url *a, const struct url *b)
{
	return a->is_https == b->is_https && a->port == b->port && text_eq(a->host, b->host) &&
	       text_eq(a->target, b->target);
}

uint32_t url_hash(const struct url *u)
{
	return fnv32(fnv32(FNV32_START + 2u * u->port + u->is_https, span_str(u->host)),
		span_str(u->target));
}

struct span url_path(const struct url *u)
{
	return span_of(u->target, strcspn(u->target, "?"));
}

const char *url_origin(const struct url *u, char buf[URL_ORIGIN_SIZE])
{
	snprintf(buf, URL_ORIGIN_SIZE,
		u->port == default_port(u->is_https) ? "%s://%s" : "%s://%s:%u",
		u->is_https ? "https" : "http", u->host, u->port);
	return buf;
}

/* Workers call this, and redact() would cost them more than the whole request. */
const char *url_redacted_path(const struct url *u, char *buf, size_t size)
{
	const char *at = u->target, *end = at + strcspn(at, "?#;&=@");
	size_t used = 0;

	while (at < end && used + 1 < size) {
		size_t n = 0;
		struct span shown;

		while (isalnum((uint8_t)at[n]) || at[n] == '-' || at[n] == '_')
			n++;
		n += n == 0;
		shown = n >= TOKEN_MIN ? span_str(REDACTED) : span_of(at, n);
		for (size_t i = 0; i < shown.n && used + 1 < size; i++)
			buf[used++] = (char)shown.p[i];
		at += n;
	}
	buf[used] = '\0';
	return buf;
}

const char *url_redacted(const struct url *u, char *buf, size_t size)
{
	char origin[URL_ORIGIN_SIZE];

	if (snprintf(buf, size, "%s", url_origin(u, origin)) < (int)size)
		url_redacted_path(u, buf + strlen(buf), size - strlen(buf));
	return buf;
}
