/* One value of `show stat` or `show info`, and its output formats. */
#ifndef CONTROL_MONITORING_STATS_COLUMN_H
#define CONTROL_MONITORING_STATS_COLUMN_H

#include "textbuf/textbuf.h"

#include <stdint.h>

enum stat_type { STAT_STR, STAT_U32, STAT_S32, STAT_U64 };

struct stat_column {
	const char *name; /* NULL for a position that only HAProxy uses */
	enum stat_type type;
	const char *tags; /* HAProxy's three letters for origin, nature and scope */
};

enum stat_kind { STAT_BLANK, STAT_NUMBER, STAT_TEXT };

struct stat_value {
	enum stat_kind kind;
	int64_t number;
	const char *text; /* borrowed */
};

static inline struct stat_value stat_number(uint64_t n)
{
	return (struct stat_value){STAT_NUMBER, (int64_t)n, NULL};
}

static inline struct stat_value stat_text(const char *text)
{
	return (struct stat_value){STAT_TEXT, 0, text};
}

/* Writes the bare value, or nothing if it is blank. */
void stat_value_plain(const struct stat_value *v, struct textbuf *out);

/* Writes a CSV cell and its comma. */
void stat_value_csv(const struct stat_value *v, struct textbuf *out);

/* Writes ":TAGS:TYPE:VALUE". */
void stat_value_typed(const struct stat_column *c, const struct stat_value *v, struct textbuf *out);

/* Writes the members field, processNum, tags and value of a JSON object, without its braces. The
 * value must not be blank. */
void stat_value_json(unsigned position, const struct stat_column *c, const struct stat_value *v,
	struct textbuf *out);

#endif
