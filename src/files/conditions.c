#include "config-build.h"

#include "files/conditions.h"

#include "http/bytes.h"

#include <inttypes.h>
#include <stdio.h>

#define DATE_FORMAT "%a, %d %b %Y %H:%M:%S GMT"

enum { YEAR_2000 = 946684800, SETTLED_S = 2 };

struct files_validators files_validators_of(
	time_t seconds, uint64_t size, const char *etag, time_t now)
{
	struct files_validators v = {.seconds = seconds, .size = size};
	bool is_past = seconds >= YEAR_2000 && seconds < now - SETTLED_S;
	struct tm tm;

	if (etag)
		memcpy(v.etag, etag, strlen(etag) + 1);
	else if (is_past || seconds > now + SETTLED_S)
		snprintf(v.etag, sizeof(v.etag), "\"%" PRIx64 "-%" PRIx64 "\"", (uint64_t)seconds,
			size);
	/* Last-Modified must not be later than Date (RFC 9110 8.8.2.1). */
	if (is_past && gmtime_r(&seconds, &tm))
		strftime(v.modified, sizeof(v.modified), DATE_FORMAT, &tm);
	return v;
}

static bool is_same(struct span sent, const char *validator)
{
	return validator[0] && span_eq(sent, span_str(validator));
}

static bool lists_tag(struct span list, const char *etag, bool accepts_weak)
{
	for (struct span tag; http_next_word(&list, &tag);) {
		if (accepts_weak && tag.n > 2 && memcmp(tag.p, "W/", 2) == 0)
			tag = span_of(tag.p + 2, tag.n - 2);
		if (is_same(tag, etag) || is_same(tag, "*"))
			return true;
	}
	return false;
}

/* Accepts the three formats of RFC 9110 5.6.7. */
static bool read_date(struct span date, time_t *ret)
{
	static const char *const formats[] = {
		DATE_FORMAT, "%A, %d-%b-%y %H:%M:%S GMT", "%a %b %e %H:%M:%S %Y"};
	char text[sizeof("Wednesday, 09-Nov-94 08:49:37 GMT")];

	if (date.n == 0 || date.n >= sizeof(text))
		return false;
	*(char *)mempcpy(text, date.p, date.n) = '\0';
	for (size_t i = 0; i < sizeof(formats) / sizeof(formats[0]); i++) {
		struct tm tm = {0};
		const char *end = strptime(text, formats[i], &tm);

		if (end && !*end) {
			*ret = timegm(&tm);
			return true;
		}
	}
	return false;
}

static bool is_modified_after(struct span date, const struct files_validators *v)
{
	time_t seconds;

	return read_date(date, &seconds) && v->seconds > seconds;
}

/* An earlier file must count as changed too, or a rollback would stay unseen. */
static bool is_modified_at(struct span date, const struct files_validators *v)
{
	time_t seconds;

	return is_same(date, v->modified) ||
	       (v->modified[0] && read_date(date, &seconds) && v->seconds == seconds);
}

/* A number that is too large for any file is still valid. */
static bool read_position(struct span text, uint64_t *ret)
{
	if (!http_number(text, ret))
		*ret = INT64_MAX;
	return text.n > 0 && http_is_all(text, HTTP_BYTE_DIGIT);
}

/* An invalid header, or one with several ranges, selects the whole file. */
static struct files_selection select_range(struct span range, uint64_t size)
{
	const struct files_selection whole = {200, 0, size};
	uint64_t first, last = INT64_MAX;
	struct span from;

	if (!http_is(http_take_until(&range, '='), "bytes") || !memchr(range.p, '-', range.n))
		return whole;
	from = http_trim(http_take_until(&range, '-'));
	if (from.n == 0) {
		if (!read_position(range, &first) || (size == 0 && first > 0))
			return whole;
		first = first < size ? size - first : 0;
	} else if (!read_position(from, &first) || (range.n > 0 && !read_position(range, &last)) ||
		   last < first) {
		return whole;
	}
	if (first >= size)
		return (struct files_selection){.status = 416};
	return (struct files_selection){206, first, (last < size ? last + 1 : size) - first};
}

struct files_selection files_select(const struct files_request *q, const struct files_validators *v)
{
	bool may_resume =
		!q->if_range.p || is_same(q->if_range, v->etag) || is_modified_at(q->if_range, v);

	if (q->if_match.p ? !lists_tag(q->if_match, v->etag, false)
			  : is_modified_after(q->if_unmodified_since, v))
		return (struct files_selection){.status = 412};
	if (q->if_none_match.p ? lists_tag(q->if_none_match, v->etag, true)
			       : is_modified_at(q->if_modified_since, v))
		return (struct files_selection){.status = 304};
	if (q->range.n > 0 && !q->is_head && may_resume)
		return select_range(q->range, v->size);
	return (struct files_selection){200, 0, v->size};
}
