#include "control/monitoring/traffic/totals.h"

#include "base/search.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

enum { SERIES_MAX = TRAFFIC_LOCAL_MAX + 1 + TRAFFIC_REMOTE_MAX };

uint32_t traffic_day_of(uint64_t wall_us)
{
	time_t seconds = (time_t)(wall_us / 1000000);
	struct tm tm = {0};

	gmtime_r(&seconds, &tm);
	return (uint32_t)((tm.tm_year + 1900) * 10000 + (tm.tm_mon + 1) * 100 + tm.tm_mday);
}

bool traffic_period_is_valid(uint32_t period)
{
	uint32_t year = period / 10000, month = period / 100 % 100;

	return year >= 1970 && year <= 9999 && month >= 1 && month <= 12 && period % 100 <= 31;
}

const char *traffic_period_text(uint32_t period, char buf[TRAFFIC_PERIOD_TEXT])
{
	snprintf(buf, TRAFFIC_PERIOD_TEXT, "%04u-%02u-%02u", period / 10000 % 10000,
		period / 100 % 100, period % 100);
	if (traffic_is_month(period))
		buf[strlen("YYYY-MM")] = '\0';
	return buf;
}

bool traffic_name_copy(struct span name, char ret[TRAFFIC_NAME_SIZE])
{
	if (name.n >= TRAFFIC_NAME_SIZE)
		return false;
	for (size_t i = 0; i < name.n; i++) {
		if (name.p[i] < ' ' || name.p[i] > '~')
			return false;
		ret[i] = (char)name.p[i];
	}
	ret[name.n] = '\0';
	return true;
}

static int compare(const struct traffic_series *s, const char *node, const char *service)
{
	int order = strcmp(s->node, node);

	return order ? order : strcmp(s->service, service);
}

/* Returns the series' index, or the index at which it belongs. */
static size_t position(
	const struct traffic_totals *l, const char *node, const char *service, bool *found)
{
	size_t at = SEARCH_FIRST(i, l->n, compare(l->series[i], node, service) >= 0);

	*found = at < l->n && compare(l->series[at], node, service) == 0;
	return at;
}

const struct traffic_series *traffic_totals_find(
	const struct traffic_totals *l, const char *node, const char *service)
{
	bool found;
	size_t at = position(l, node, service, &found);

	return found ? l->series[at] : NULL;
}

struct traffic_series *traffic_totals_series(
	struct traffic_totals *l, const char *node, const char *service)
{
	bool found, local = node[0] == '\0';
	size_t at = position(l, node, service, &found);
	struct traffic_series *s;

	if (!found && local && l->n_local >= TRAFFIC_LOCAL_MAX) {
		service = TRAFFIC_OTHER;
		at = position(l, node, service, &found);
	}
	if (found)
		return l->series[at];
	if (!local && l->n - l->n_local >= TRAFFIC_REMOTE_MAX)
		return NULL;
	if (!l->series)
		l->series = calloc(SERIES_MAX, sizeof(struct traffic_series *));
	s = l->series ? calloc(1, sizeof(*s)) : NULL;
	if (!s)
		return NULL;
	snprintf(s->node, sizeof(s->node), "%s", node);
	snprintf(s->service, sizeof(s->service), "%s", service);
	memmove(l->series + at + 1, l->series + at, (l->n - at) * sizeof(struct traffic_series *));
	l->series[at] = s;
	l->n++;
	l->n_local += local;
	return s;
}

/* Saturates at the largest JSON integer. */
static uint64_t add(uint64_t a, uint64_t b)
{
	return b > INT64_MAX - a ? INT64_MAX : a + b;
}

/* Returns false if the series is full of newer rows. */
static bool make_room(struct traffic_series *s, uint32_t period)
{
	bool month = traffic_is_month(period);
	unsigned n = 0, oldest = 0;

	for (unsigned i = 0; i < s->n_rows; i++)
		if (traffic_is_month(s->rows[i].period) == month && n++ == 0)
			oldest = i;
	if (n < (month ? TRAFFIC_MONTHS : TRAFFIC_DAYS))
		return true;
	if (period < s->rows[oldest].period)
		return false;
	s->n_rows--;
	memmove(s->rows + oldest, s->rows + oldest + 1, (s->n_rows - oldest) * sizeof(*s->rows));
	return true;
}

static struct traffic_row *row_of(struct traffic_series *s, uint32_t period)
{
	unsigned at;

	for (at = s->n_rows; at > 0 && s->rows[at - 1].period >= period; at--)
		if (s->rows[at - 1].period == period)
			return &s->rows[at - 1];
	if (!make_room(s, period))
		return NULL;
	for (at = s->n_rows++; at > 0 && s->rows[at - 1].period > period; at--)
		s->rows[at] = s->rows[at - 1];
	s->rows[at] = (struct traffic_row){.period = period};
	return &s->rows[at];
}

void traffic_series_put(struct traffic_series *s, const struct traffic_row *row)
{
	struct traffic_row *to = row_of(s, row->period);

	if (!to)
		return;
	to->in = add(s->node[0] ? 0 : to->in, row->in);
	to->out = add(s->node[0] ? 0 : to->out, row->out);
}

void traffic_totals_merge(struct traffic_totals *to, const struct traffic_totals *from)
{
	for (size_t i = 0; i < from->n; i++) {
		const struct traffic_series *s = from->series[i];
		struct traffic_series *target = traffic_totals_series(to, s->node, s->service);

		if (!target)
			continue;
		target->tier = s->tier;
		for (unsigned k = 0; k < s->n_rows; k++)
			traffic_series_put(target, &s->rows[k]);
	}
}

static bool has_row(const struct traffic_series *s, const struct traffic_row *row)
{
	size_t at = SEARCH_FIRST(i, s->n_rows, s->rows[i].period >= row->period);

	return at < s->n_rows && s->rows[at].period == row->period && s->rows[at].in == row->in &&
	       s->rows[at].out == row->out;
}

/* Returns whether anything new remains. */
static bool drop_known_rows(struct traffic_series *s, const struct traffic_series *known)
{
	unsigned kept = 0;

	for (unsigned i = 0; i < s->n_rows; i++)
		if (!has_row(known, &s->rows[i]))
			s->rows[kept++] = s->rows[i];
	s->n_rows = kept;
	return kept > 0 || s->tier != known->tier;
}

void traffic_totals_drop_known(struct traffic_totals *l, const struct traffic_totals *known)
{
	bool has_room = known->n - known->n_local < TRAFFIC_REMOTE_MAX;
	size_t kept = l->n_local;

	for (size_t i = l->n_local; i < l->n; i++) {
		struct traffic_series *s = l->series[i];
		const struct traffic_series *old = traffic_totals_find(known, s->node, s->service);

		if (old ? drop_known_rows(s, old) : has_room)
			l->series[kept++] = s;
		else
			free(s);
	}
	l->n = kept;
}

void traffic_totals_expire(struct traffic_totals *l, uint32_t today)
{
	uint32_t limit = today - TRAFFIC_MONTHS / 12 * 10000;
	size_t kept = 0;

	if (l->n_local < TRAFFIC_LOCAL_MAX && l->n - l->n_local < TRAFFIC_REMOTE_MAX)
		return;
	for (size_t i = 0; i < l->n; i++) {
		struct traffic_series *s = l->series[i];

		if (s->n_rows == 0 || s->rows[s->n_rows - 1].period >= limit) {
			l->series[kept++] = s;
			continue;
		}
		l->n_local -= s->node[0] == '\0';
		free(s);
	}
	l->n = kept;
}

void traffic_totals_release(struct traffic_totals *l)
{
	for (size_t i = 0; i < l->n; i++)
		free(l->series[i]);
	free(l->series);
	*l = (struct traffic_totals){0};
}
