#include "http/forwarded.h"

#include "http/bytes.h"

static struct span unquote(struct span s)
{
	return s.n >= 2 && s.p[0] == '"' && s.p[s.n - 1] == '"' ? span_of(s.p + 1, s.n - 2) : s;
}

struct span http_forwarded_parameter(struct span element, const char *name)
{
	while (element.n > 0) {
		struct span pair = http_trim(http_take_until(&element, ';'));

		if (http_is(http_take_until(&pair, '='), name))
			return unquote(pair);
	}
	return element;
}

struct span http_forwarded_address(struct span node)
{
	struct span rest = node, host;

	if (node.n == 0)
		return node;
	if (node.p[0] == '[') {
		rest = span_of(node.p + 1, node.n - 1);
		return http_take_until(&rest, ']');
	}
	host = http_take_until(&rest, ':');
	return memchr(rest.p, ':', rest.n) ? node : host; /* a second colon means IPv6 */
}
