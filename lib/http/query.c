#include "http/query.h"

#include "base/redact.h"
#include "base/wire.h"
#include "http/bytes.h"
#include "http/path.h"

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

static bool holds_credential(struct span name)
{
	static const char *const names[] = {"token", "access_token", "api_key", "apikey",
		"password", "secret", "client_secret"};

	for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++)
		if (http_is(name, names[i]))
			return true;
	return false;
}

struct span http_query_mask(struct span target, uint8_t *out)
{
	struct wire_writer w = wire_write(out, HTTP_MASKED_SIZE(target.n));
	struct span query = target, name, value;
	const uint8_t *uncopied = target.p;

	if (target.n > 0)
		http_take_until(&query, '?');
	while (http_next_parameter(&query, &name, &value))
		if (value.n > 0 && value.p[0] != ' ' && holds_credential(name)) {
			wire_put_bytes(&w, span_of(uncopied, (size_t)(value.p - uncopied)));
			wire_put_text(&w, REDACTED);
			/* A request line continues after the target. */
			uncopied = span_end(http_take_until(&value, ' '));
		}
	if (uncopied == target.p)
		return target;
	wire_put_bytes(&w, span_of(uncopied, (size_t)(span_end(target) - uncopied)));
	return span_of(out, wire_written(&w));
}
