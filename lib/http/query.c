#include "http/query.h"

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
