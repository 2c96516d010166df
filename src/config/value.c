#include "config/value.h"

#include "http/bytes.h"

#include <stdlib.h>
#include <string.h>

const char *config_header_selector(const char *text)
{
	static const char prefix[] = "header:";

	if (strncasecmp(text, prefix, strlen(prefix)) != 0)
		return NULL;
	text += strlen(prefix);
	text += strspn(text, " ");
	return text[0] && http_is_all(span_str(text), HTTP_BYTE_TOKEN) ? text : NULL;
}

/* Returns the status at the start of the string, or 0. */
static uint16_t leading_status(const char *text)
{
	if (strspn(text, "0123456789") != 3 || text[0] < '1' || text[0] > '5')
		return 0;
	return (uint16_t)strtoul(text, NULL, 10);
}

bool config_status_range(const char *text, struct config_status_range *ret)
{
	uint16_t from = leading_status(text), to = from;

	if (text[0] >= '1' && text[0] <= '5' && strcasecmp(text + 1, "xx") == 0) {
		from = (uint16_t)((text[0] - '0') * 100);
		to = from + 99;
	} else if (from && text[3]) {
		to = text[3] == '-' && strlen(text) == 7 ? leading_status(text + 4) : 0;
	}
	if (!from || to < from)
		return false;
	*ret = (struct config_status_range){from, to};
	return true;
}

const char *config_show_status(const void *member, char buf[CONFIG_SHOW_MAX])
{
	snprintf(buf, CONFIG_SHOW_MAX, "%u", *(const uint16_t *)member);
	return buf;
}

const char *config_show_status_range(const void *member, char buf[CONFIG_SHOW_MAX])
{
	const struct config_status_range *range = member;

	snprintf(buf, CONFIG_SHOW_MAX, range->from == range->to ? "%u" : "%u-%u", range->from,
		range->to);
	return buf;
}

bool config_file_mode(const char *text, unsigned *ret_mode)
{
	size_t n = strspn(text, "01234567");
	unsigned mode = 0;

	if (n < 3 || n > 4 || text[n] != '\0')
		return false;
	for (size_t i = 0; i < n; i++)
		mode = mode * 8 + (unsigned)(text[i] - '0');
	if (mode > 0777)
		return false;
	*ret_mode = mode;
	return true;
}
