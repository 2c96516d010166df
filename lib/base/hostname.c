#include "base/hostname.h"

enum { PORT_DIGITS = 5 };

static bool is_digit(uint8_t c)
{
	return c >= '0' && c <= '9';
}

/* For each byte that a label may contain, a bit that gives its lower-case form when set. */
static const uint8_t lower_bit[256] = {
	['-'] = 0x20,
	['0' ... '9'] = 0x20,
	['A' ... 'Z'] = 0x20,
	['_'] = 0x40,
	['a' ... 'z'] = 0x20,
};

static bool is_port(const uint8_t *p, const uint8_t *end)
{
	if (*p != ':' || end - p > 1 + PORT_DIGITS)
		return false;
	while (++p < end)
		if (!is_digit(*p))
			return false;
	return true;
}

int hostname_normalize(struct span name, char out[HOSTNAME_SIZE])
{
	size_t n = 0, most = name.n > HOSTNAME_MAX ? HOSTNAME_MAX + 1 : name.n;

	for (;;) {
		size_t label = n,
		       stop = n + HOSTNAME_LABEL_MAX < most ? n + HOSTNAME_LABEL_MAX : most;

		for (; n < stop && lower_bit[name.p[n]]; n++)
			out[n] = (char)(name.p[n] | lower_bit[name.p[n]]);
		if (n == name.n || is_port(name.p + n, span_end(name)))
			break;
		if (name.p[n] != '.' && !lower_bit[name.p[n]])
			return HOSTNAME_BAD_BYTE;
		if (n > HOSTNAME_MAX)
			return HOSTNAME_TOO_LONG;
		if (name.p[n] != '.' || n == label)
			return HOSTNAME_BAD_LABEL;
		out[n++] = '.';
	}
	if (n == 0)
		return HOSTNAME_EMPTY;
	if (out[n - 1] == '.')
		n--;
	if (n > HOSTNAME_MAX)
		return HOSTNAME_TOO_LONG;
	out[n] = '\0';
	return (int)n;
}

bool hostname_is_address(struct span normalized)
{
	size_t i = normalized.n;

	while (i > 0 && is_digit(normalized.p[i - 1]))
		i--;
	return i < normalized.n && (i == 0 || normalized.p[i - 1] == '.');
}
