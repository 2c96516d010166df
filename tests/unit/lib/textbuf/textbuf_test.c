#include "textbuf/textbuf.h"

#include "../../fault.h"

#include <criterion/criterion.h>
#include <inttypes.h>
#include <stdio.h>

/* Compares the buffer's contents with `expected`, and releases the buffer. */
static void check(struct textbuf *e, const char *expected)
{
	textbuf_char(e, '\0');
	cr_assert_not(e->failed);
	cr_assert_str_eq(e->buf, expected);
	textbuf_release(e);
}

Test(textbuf, appends_text_and_numbers)
{
	struct textbuf e = {0};

	textbuf_str(&e, "a=");
	textbuf_u64(&e, 0);
	textbuf_fmt(&e, " %s=%d ", "b", -7);
	textbuf_u64(&e, UINT64_MAX);
	check(&e, "a=0 b=-7 18446744073709551615");
}

Test(textbuf, grows_as_needed_and_can_be_used_again)
{
	struct textbuf e = {0};

	for (int i = 0; i < 100000; i++)
		textbuf_str(&e, "0123456789");
	cr_expect_eq(e.len, 1000000);
	textbuf_clear(&e);
	textbuf_str(&e, "new");
	check(&e, "new");
}

Test(textbuf, out_of_memory_is_sticky_and_keeps_the_contents)
{
	struct textbuf e = {0};

	textbuf_str(&e, "kept");
	fault_next(1);
	while (!e.failed)
		textbuf_fmt(&e, " %d", 12345);
	cr_assert(fault_struck());
	cr_expect_lt(e.len, 1000);
	cr_expect_eq(memcmp(e.buf, "kept 12345 12345", 16), 0);
	textbuf_str(&e, "not written any more");
	cr_expect_lt(e.len, 1000);
	textbuf_release(&e);
}

Test(textbuf, oversized_write_fails_and_keeps_the_contents)
{
	volatile size_t too_many = SIZE_MAX - 16; /* volatile, or the compiler rejects the copy */
	struct textbuf e = {0};

	textbuf_str(&e, "kept");
	textbuf_span(&e, span_of("", too_many));
	cr_expect(e.failed);
	cr_expect_eq(e.len, 4);
	textbuf_release(&e);
}

Test(textbuf, csv_quotes_only_where_it_must)
{
	struct textbuf e = {0};

	textbuf_csv_text(&e, span_str("plain text"));
	textbuf_csv_text(&e, span_str("a,b"));
	textbuf_csv_text(&e, span_str("say \"hi\""));
	textbuf_csv_text(&e, span_str("two\nlines"));
	textbuf_csv_text(&e, span_str(""));
	textbuf_csv_blank(&e);
	textbuf_csv_end(&e);
	check(&e, "plain text,\"a,b\",\"say \"\"hi\"\"\",\"two\nlines\",,,\n");
}

Test(textbuf, client_text_neither_splits_nor_forges_a_log_line)
{
	struct textbuf e = {0};

	textbuf_log_quoted(&e, span_str("curl\r\n2026 \"x\" \\x41 \xc3\xa9\x7f"));
	textbuf_char(&e, ' ');
	textbuf_log_word(&e, span_str("a b\tc"));
	textbuf_char(&e, ' ');
	textbuf_log_word(&e, span_str(""));
	textbuf_char(&e, ' ');
	textbuf_log_quoted(&e, span_of("a\0b", 3));
	check(&e, "\"curl\\x0d\\x0a2026 \\x22x\\x22 \\x5cx41 \\xc3\\xa9\\x7f\" a\\x20b\\x09c - "
		  "\"a\\x00b\"");
}

Test(textbuf, escapes_each_byte_at_each_position)
{
	for (size_t n = 1; n <= 40; n++) {
		for (unsigned i = 0; i < 256 * n; i++) {
			unsigned at = i / 256, c = i % 256;
			bool is_plain = c > ' ' && c <= '~' && c != '"' && c != '\\';
			struct textbuf e = {0};
			char text[40], expected[64];

			memset(text, 'a', n);
			text[at] = (char)c;
			snprintf(expected, sizeof(expected),
				is_plain ? "%.*s%c%.*s" : "%.*s\\x%02x%.*s", (int)at, text, c,
				(int)(n - at - 1), text + at + 1);
			textbuf_log_word(&e, span_of(text, n));
			check(&e, expected);
		}
	}
}

Test(textbuf, writes_numbers_around_each_power_of_ten)
{
	uint64_t power = 1;

	for (int digits = 1; digits <= TEXTBUF_U64_MAX; digits++, power *= 10) {
		struct textbuf e = {0};
		char expected[64];

		snprintf(expected, sizeof(expected), "%" PRIu64 "%" PRIu64, power - 1, power);
		textbuf_u64(&e, power - 1);
		textbuf_u64(&e, power);
		check(&e, expected);
	}
}

static const struct textbuf_family requests = {
	"aegislb_requests_total", "Requests by \"class\",\nall\\of them.", TEXTBUF_COUNTER};
static const struct textbuf_family up = {"aegislb_up", "Is it up?", TEXTBUF_GAUGE};
static const struct textbuf_family seconds = {"aegislb_seconds", "How long.", TEXTBUF_HISTOGRAM};

Test(textbuf, prometheus_counters_keep_their_suffix)
{
	struct textbuf e = {0};

	textbuf_family(&e, &requests, TEXTBUF_PROMETHEUS);
	textbuf_sample_u64(&e, &requests, NULL, 0, 3);
	textbuf_metrics_end(&e, TEXTBUF_PROMETHEUS);
	check(&e, "# HELP aegislb_requests_total Requests by \"class\",\\nall\\\\of them.\n"
		  "# TYPE aegislb_requests_total counter\n"
		  "aegislb_requests_total 3\n");
}

Test(textbuf, openmetrics_counters_have_the_suffix_on_samples_only)
{
	struct textbuf e = {0};

	textbuf_family(&e, &requests, TEXTBUF_OPENMETRICS);
	textbuf_sample_u64(&e, &requests, NULL, 0, 3);
	textbuf_metrics_end(&e, TEXTBUF_OPENMETRICS);
	check(&e, "# HELP aegislb_requests Requests by \\\"class\\\",\\nall\\\\of them.\n"
		  "# TYPE aegislb_requests counter\n"
		  "aegislb_requests_total 3\n"
		  "# EOF\n");
}

Test(textbuf, label_values_are_escaped)
{
	const struct textbuf_label labels[] = {{"backend", {(const uint8_t *)"a\"b\\c\nd", 7}},
		{"node", {(const uint8_t *)"n1", 2}}};
	struct textbuf e = {0};

	textbuf_sample_u64(&e, &up, labels, 2, 1);
	check(&e, "aegislb_up{backend=\"a\\\"b\\\\c\\nd\",node=\"n1\"} 1\n");
}

/* Prometheus rejects the whole page if one label is not UTF-8. */
Test(textbuf, label_values_are_utf8)
{
	const char *value = "caf\xc3\xa9 caf\xe9 \xed\xa0\x80 \xf0\x9f\x98\x80 \xc0\xaf \xe2\x82";
	const struct textbuf_label label = {"file", span_str(value)};
	struct textbuf e = {0};

	textbuf_sample_u64(&e, &up, &label, 1, 1);
	check(&e, "aegislb_up{file=\"caf\xc3\xa9 caf\\\\xe9 \\\\xed\\\\xa0\\\\x80 \xf0\x9f\x98\x80 "
		  "\\\\xc0\\\\xaf \\\\xe2\\\\x82\"} 1\n");
}

Test(textbuf, numbers_are_short_and_read_back_the_same)
{
	const double bounds[] = {0, 0.1, 1.0 / 3, 123456789, 1e21};
	const uint64_t counts[6] = {1};
	const struct textbuf_histogram h = {bounds, counts, 5, 2.5};
	struct textbuf e = {0};

	textbuf_sample_histogram(&e, &seconds, NULL, 0, &h);
	check(&e, "aegislb_seconds_bucket{le=\"0\"} 1\n"
		  "aegislb_seconds_bucket{le=\"0.1\"} 1\n"
		  "aegislb_seconds_bucket{le=\"0.3333333333333333\"} 1\n"
		  "aegislb_seconds_bucket{le=\"123456789\"} 1\n"
		  "aegislb_seconds_bucket{le=\"1e+21\"} 1\n"
		  "aegislb_seconds_bucket{le=\"+Inf\"} 1\n"
		  "aegislb_seconds_sum 2.5\n"
		  "aegislb_seconds_count 1\n");
}

Test(textbuf, whole_microseconds_have_an_exponent_only_where_printf_has_one)
{
	const double bounds[] = {0.000064, 0.0001, 0.0001005, 16.777216, 999999.999999, 1e6};
	const uint64_t counts[7] = {0};
	const struct textbuf_histogram h = {bounds, counts, 6, 100000};
	struct textbuf e = {0};

	textbuf_sample_histogram(&e, &seconds, NULL, 0, &h);
	check(&e, "aegislb_seconds_bucket{le=\"6.4e-05\"} 0\n"
		  "aegislb_seconds_bucket{le=\"0.0001\"} 0\n"
		  "aegislb_seconds_bucket{le=\"0.0001005\"} 0\n"
		  "aegislb_seconds_bucket{le=\"16.777216\"} 0\n"
		  "aegislb_seconds_bucket{le=\"999999.999999\"} 0\n"
		  "aegislb_seconds_bucket{le=\"1e+06\"} 0\n"
		  "aegislb_seconds_bucket{le=\"+Inf\"} 0\n"
		  "aegislb_seconds_sum 100000\n"
		  "aegislb_seconds_count 0\n");
}

Test(textbuf, microseconds_become_exact_seconds)
{
	const uint64_t values[] = {0, 1, 64, 1000000, 1500000, 1795480536123456};
	struct textbuf e = {0};

	for (size_t i = 0; i < sizeof(values) / sizeof(*values); i++)
		textbuf_sample_seconds(&e, &up, NULL, 0, values[i]);
	check(&e, "aegislb_up 0\naegislb_up 0.000001\naegislb_up 0.000064\naegislb_up 1\n"
		  "aegislb_up 1.5\naegislb_up 1795480536.123456\n");
}

Test(textbuf, histogram_buckets_are_cumulative)
{
	const double bounds[] = {0.001, 0.5};
	const uint64_t counts[] = {2, 0, 5};
	const struct textbuf_histogram h = {bounds, counts, 2, 12.25};
	const struct textbuf_label label = {"backend", {(const uint8_t *)"b", 1}};
	struct textbuf e = {0};

	textbuf_family(&e, &seconds, TEXTBUF_PROMETHEUS);
	textbuf_sample_histogram(&e, &seconds, &label, 1, &h);
	textbuf_sample_histogram(&e, &seconds, NULL, 0, &h);
	check(&e, "# HELP aegislb_seconds How long.\n"
		  "# TYPE aegislb_seconds histogram\n"
		  "aegislb_seconds_bucket{backend=\"b\",le=\"0.001\"} 2\n"
		  "aegislb_seconds_bucket{backend=\"b\",le=\"0.5\"} 2\n"
		  "aegislb_seconds_bucket{backend=\"b\",le=\"+Inf\"} 7\n"
		  "aegislb_seconds_sum{backend=\"b\"} 12.25\n"
		  "aegislb_seconds_count{backend=\"b\"} 7\n"
		  "aegislb_seconds_bucket{le=\"0.001\"} 2\n"
		  "aegislb_seconds_bucket{le=\"0.5\"} 2\n"
		  "aegislb_seconds_bucket{le=\"+Inf\"} 7\n"
		  "aegislb_seconds_sum 12.25\n"
		  "aegislb_seconds_count 7\n");
}
