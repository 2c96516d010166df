#include "http/cookie.h"

#include "http/bytes.h"

bool http_next_cookie(struct span *list, struct span *ret_name, struct span *ret_value)
{
	while (list->n > 0) {
		struct span pair = http_take_until(list, ';');
		size_t n = pair.n;
		struct span name = http_take_until(&pair, '=');

		if (name.n == n) /* skip a pair without '=' */
			continue;
		name = http_trim(name);
		if (name.n == 0 || !http_is_all(name, HTTP_BYTE_TOKEN))
			continue;
		*ret_name = name;
		*ret_value = http_trim(pair);
		return true;
	}
	return false;
}
