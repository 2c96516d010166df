#include "http/query.h"

#include "base/redact.h"
#include "base/wire.h"
#include "http/bytes.h"
#include "http/path.h"

/* Generated tokens have at least this length, and values such as code=DE or sort_key=name stay below it. */
enum { LONG_VALUE_BYTES = 16 };

bool http_next_parameter(struct span *query, struct span *ret_name, struct span *ret_value)
{
	if (query->n == 0)
		return false;
	*ret_value = http_take_until(query, '&');
	*ret_name = http_take_until(ret_value, '=');
	return true;
}

struct span http_query_decode(struct span text, uint8_t *out)
{
	size_t n = 0;

	for (size_t at = 0; at < text.n; at++) {
		uint8_t c = text.p[at];
		int decoded = http_path_escape(text, at);

		if (decoded >= 0) {
			c = (uint8_t)decoded;
			at += 2;
		} else if (c == '+') {
			c = ' ';
		}
		out[n++] = c;
	}
	return span_of(out, n);
}

static bool is_credential_name(struct span name)
{
	static const char *const names[] = {"token", "access_token", "api_key", "apikey",
		"password", "secret", "client_secret"};

	for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++)
		if (http_is(name, names[i]))
			return true;
	return false;
}

static bool ends_with(struct span name, const char *end)
{
	size_t n = strlen(end);

	return name.n >= n && http_is(span_of(span_end(name) - n, n), end);
}

/* A closing bracket does not count, because PHP and Rails write user[token]. */
static bool ends_like_credential(struct span name)
{
	static const char *const words[] = {"auth", "code", "credential", "hmac", "jwt", "key",
		"pass", "passwd", "password", "pwd", "secret", "sessid", "session", "session_id",
		"sessionid", "sig", "signature", "ticket", "token"};

	if (ends_with(name, "]"))
		name.n--;
	else if (ends_with(name, "%5d"))
		name.n -= strlen("%5d");
	for (size_t i = 0; i < sizeof(words) / sizeof(words[0]); i++)
		if (ends_with(name, words[i]))
			return true;
	return false;
}

struct span http_query_mask(struct span target, size_t cut_at, uint8_t *out)
{
	struct wire_writer w = wire_write(out, HTTP_MASKED_SIZE(target.n));
	struct span query = target, name, rest;
	const uint8_t *uncopied = target.p;

	if (target.n > 0)
		http_take_until(&query, '?');
	while (http_next_parameter(&query, &name, &rest)) {
		/* A request line continues after the target. */
		struct span value = rest.n > 0 ? http_take_until(&rest, ' ') : rest;
		bool may_be_long;

		if (value.n == 0)
			continue;
		may_be_long = value.n >= LONG_VALUE_BYTES ||
			      (target.n == cut_at && span_end(value) == span_end(target));
		if (!is_credential_name(name) && !(may_be_long && ends_like_credential(name)))
			continue;
		wire_put_bytes(&w, span_of(uncopied, (size_t)(value.p - uncopied)));
		wire_put_text(&w, REDACTED);
		uncopied = span_end(value);
	}
	if (uncopied == target.p)
		return target;
	wire_put_bytes(&w, span_of(uncopied, (size_t)(span_end(target) - uncopied)));
	return span_of(out, wire_written(&w));
}
