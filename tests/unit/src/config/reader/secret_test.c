#include "../case.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>

TestSuite(config_secret, .init = case_enter, .fini = case_leave);

#define BOM "\xef\xbb\xbf"
#define URL "http://127.0.0.1:1/hook"
#define EMPTY "listeners = (); backends = ();\n"
#define ALERT                                                                                      \
	EMPTY "alerts = { targets = ( { type = \"webhook\"; url_file = \"url\"; token_file = "     \
	      "\"secret\"; } ); };"
#define REDIS                                                                                      \
	"redis = { address = \"127.0.0.1:1\"; password_file = \"secret\"; };\n"                    \
	"listeners = ( { name = \"l\"; mode = \"http\"; bind = [\"*:80\"]; routes = ( { respond "  \
	"= {}; rate_limit = { requests = 5; store = \"redis\"; }; } ); } );"
#define BGP                                                                                        \
	EMPTY "anycast = { addresses = [\"192.0.2.1\"]; local_as = 65001; neighbors = ( { "        \
	      "address = "                                                                         \
	      "\"10.0.0.1\"; as = 65000; password_file = \"secret\"; } ); };"

/* The text before and after a value. */
static const char *const blank_lines[][2] = {
	{"", ""},
	{"", "\r\n"},
	{"", "\n   \n"},
	{"", "\n \t"},
	{"", "\r\n\t\r\n\r\n\r\n\r\n\r\n\r\n\r\n\r\n\r\n"},
	{"", "\r\n\xc2\xa0\r\n\x1a"},
	{"\n", "\n"},
	{" \r\r", "\r"},
	{BOM "\r\n  \r\n", "\r\n"},
};

static void write_between(const char *name, const char *const around[2], const char *value)
{
	char text[1024];

	snprintf(text, sizeof(text), "%s%s%s", around[0], value, around[1]);
	case_file(name, text);
}

static void expect_alert(void)
{
	struct config *c = case_load(ALERT);

	cr_expect_str_eq(c->alerts.targets[0].url, URL);
	cr_expect_str_eq(c->alerts.targets[0].token, "token");
	config_free(c);
}

static void expect_redis(const char *password)
{
	struct config *c = case_load(REDIS);

	cr_expect_str_eq(c->redis.password, password);
	config_free(c);
}

static void expect_bgp(const char *password)
{
	struct config *c = case_load(BGP);

	cr_expect_str_eq(c->anycast.neighbors[0].password, password);
	config_free(c);
}

Test(config_secret, alert_files_may_have_blank_lines_and_padding)
{
	for (size_t i = 0; i < sizeof(blank_lines) / sizeof(blank_lines[0]); i++) {
		write_between("url", blank_lines[i], URL);
		write_between("secret", blank_lines[i], BOM " token\t\xc2\xa0");
		expect_alert();
	}
}

Test(config_secret, passwords_keep_their_spaces_between_blank_lines)
{
	for (size_t i = 0; i < sizeof(blank_lines) / sizeof(blank_lines[0]); i++) {
		write_between("secret", blank_lines[i], " pass word ");
		expect_redis(" pass word ");
		expect_bgp(" pass word ");
	}
}

Test(config_secret, password_may_consist_of_spaces)
{
	case_file("secret", "  \r\n");
	expect_redis("  ");
	expect_bgp("  ");
}

Test(config_secret, padding_does_not_count_towards_the_length)
{
	char password[81] = "";

	memset(password, 'x', 80);
	write_between("secret", (const char *[]){BOM, "\r\n                    \r\n"}, password);
	expect_bgp(password);
}

Test(config_secret, redis_password_keeps_a_byte_order_mark_with_a_warning)
{
	case_file("secret", BOM "word\r\n");
	expect_redis(BOM "word");
	case_warnings(REDIS,
		"t.conf:1: redis.password_file: the file starts with a byte order mark (BOM), "
		"which is sent as part of the password; save the file as UTF-8 without a BOM");
}

Test(config_secret, two_values_or_none_are_refused)
{
	static const char *const texts[] = {"one\n \ntwo\n", "one\rtwo", " \n \n", "\n", ""};

	case_file("url", URL);
	for (size_t i = 0; i < sizeof(texts) / sizeof(texts[0]); i++)
		for (const char *const *conf = (const char *[]){ALERT, REDIS, BGP, NULL}; *conf;
			conf++) {
			struct config_report report = {0};

			case_file("secret", texts[i]);
			case_file("t.conf", *conf);
			cr_assert_null(config_load("t.conf", &report));
			cr_expect(strstr(report.errors[0], i < 2 ? "several lines" : "it is empty"),
				"%s", report.errors[0]);
			config_report_release(&report);
		}
}
