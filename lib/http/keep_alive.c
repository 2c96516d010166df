#include "http/keep_alive.h"

#include "http/bytes.h"

static uint32_t parameter_ms(struct span parameter)
{
	struct span name = http_trim(http_take_until(&parameter, '=')),
		    value = http_trim(parameter);
	uint64_t number;

	if (value.n >= 2 && value.p[0] == '"' && value.p[value.n - 1] == '"')
		value = span_of(value.p + 1, value.n - 2);
	if (!http_number(http_trim(http_take_until(&value, '.')), &number)) /* rounds down */
		return HTTP_KEEP_ALIVE_UNLIMITED;
	if (http_is(name, "timeout") && number < HTTP_KEEP_ALIVE_UNLIMITED / 1000)
		return (uint32_t)number * 1000;
	return http_is(name, "max") && number == 0 ? 0 : HTTP_KEEP_ALIVE_UNLIMITED;
}

uint32_t http_keep_alive_ms(struct span value)
{
	uint32_t least = HTTP_KEEP_ALIVE_UNLIMITED;
	struct span element;

	while (http_next_word(&value, &element))
		while (element.n > 0) { /* some servers separate parameters with semicolons */
			uint32_t ms = parameter_ms(http_take_until(&element, ';'));

			least = ms < least ? ms : least;
		}
	return least;
}
