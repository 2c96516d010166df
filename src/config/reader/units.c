#include "config/reader/units.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>

/* Parses leading digits. Returns their count, or 0 if there are more than 15. */
static size_t leading_number(const char *text, uint64_t *ret)
{
	size_t n = strspn(text, "0123456789");
	uint64_t v = 0;

	if (n > 15)
		return 0;
	for (size_t i = 0; i < n; i++)
		v = v * 10 + (uint64_t)(text[i] - '0');
	*ret = v;
	return n;
}

/* A number with up to six decimal places. */
struct decimal {
	uint64_t whole, millionths;
};

static const char *skip_spaces(const char *text)
{
	return text + strspn(text, " \t");
}

/* Returns the rest of the string after the number and any spaces, or NULL. */
static const char *parse_decimal(const char *text, struct decimal *ret)
{
	size_t n = leading_number(text, &ret->whole);

	if (n == 0)
		return NULL;
	text += n;
	ret->millionths = 0;
	if (*text == '.') {
		n = leading_number(++text, &ret->millionths);
		if (n == 0 || n > 6)
			return NULL;
		for (text += n; n < 6; n++)
			ret->millionths *= 10;
	}
	return skip_spaces(text);
}

/* Returns 0 for an unknown unit. */
static uint64_t unit_bytes(const char *unit)
{
	static const char prefixes[] = "kmgt";
	const char *prefix = strchr(prefixes, tolower((unsigned char)unit[0]));

	if (!unit[0] || strcasecmp(unit, "b") == 0)
		return 1;
	if (!prefix ||
		(unit[1] && strcasecmp(unit + 1, "b") != 0 && strcasecmp(unit + 1, "ib") != 0))
		return 0;
	return (uint64_t)1024 << (10 * (prefix - prefixes));
}

bool config_size(const char *text, uint64_t *ret_bytes)
{
	struct decimal count;
	const char *rest = parse_decimal(text, &count);
	uint64_t unit = rest ? unit_bytes(rest) : 0;

	if (unit == 0 || count.whole > INT64_MAX / unit || (unit == 1 && strchr(text, '.')))
		return false;
	*ret_bytes = count.whole * unit + count.millionths * unit / 1000000;
	return true;
}

/* Returns 0 for an unknown unit. */
static uint64_t unit_ms(const char *unit, size_t n)
{
	static const struct {
		uint64_t ms;
		const char *names[6];
	} units[] = {
		{1, {"ms", "msec", "millisecond", "milliseconds"}},
		{1000, {"s", "sec", "secs", "second", "seconds"}},
		{60000, {"m", "min", "mins", "minute", "minutes"}},
		{3600000, {"h", "hr", "hrs", "hour", "hours"}},
		{CONFIG_DAY_MS, {"d", "day", "days"}},
		{7 * (uint64_t)CONFIG_DAY_MS, {"w", "week", "weeks"}},
		{365 * (uint64_t)CONFIG_DAY_MS, {"y", "year", "years"}},
	};

	if (n == 1 && unit[0] == 'M')
		return 0; /* ambiguous: nginx and systemd read it as months */
	for (size_t i = 0; i < sizeof(units) / sizeof(units[0]); i++)
		for (const char *const *name = units[i].names; *name; name++)
			if (strlen(*name) == n && strncasecmp(unit, *name, n) == 0)
				return units[i].ms;
	return 0;
}

bool config_duration(const char *text, uint64_t *ret_ms)
{
	uint64_t total = 0, previous_unit = UINT64_MAX;

	text = skip_spaces(text);
	if (text[0] && !text[strspn(text, "0")])
		text = "0s";
	do {
		struct decimal count;
		uint64_t unit;
		size_t n = 0;

		text = parse_decimal(text, &count);
		if (!text)
			return false;
		while (isalpha((unsigned char)text[n]))
			n++;
		unit = unit_ms(text, n);
		if (unit == 0 || unit >= previous_unit ||
			count.whole > CONFIG_DURATION_MAX_MS / unit ||
			count.millionths * unit % 1000000 != 0)
			return false;
		total += count.whole * unit + count.millionths * unit / 1000000;
		previous_unit = unit;
		text = skip_spaces(text + n);
	} while (*text);
	if (total > CONFIG_DURATION_MAX_MS)
		return false;
	*ret_ms = total;
	return true;
}

bool config_name(const char *text)
{
	size_t n =
		strspn(text, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_.:");

	return n > 0 && n <= CONFIG_NAME_MAX && text[n] == '\0';
}

const char *config_duration_text(uint64_t ms, char buf[32])
{
	static const struct {
		uint64_t ms;
		const char *unit;
	} units[] = {{CONFIG_DAY_MS, "d"}, {3600000, "h"}, {60000, "m"}, {1000, "s"}};

	for (size_t i = 0; ms > 0 && i < sizeof(units) / sizeof(units[0]); i++) {
		if (ms % units[i].ms == 0) {
			snprintf(buf, 32, "%llu%s", (unsigned long long)(ms / units[i].ms),
				units[i].unit);
			return buf;
		}
	}
	snprintf(buf, 32, "%llu%s", (unsigned long long)ms, ms ? "ms" : "");
	return buf;
}
