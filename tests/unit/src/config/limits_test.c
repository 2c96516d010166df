/* Loading at the limits: too many elements, too many messages, too little memory. */
#include "../../fault.h"
#include "case.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>

TestSuite(config_limits, .init = case_enter, .fini = case_leave);

/* Writes t.conf with n backends and a route to each. Every backend causes a warning. */
static void write_config(int n, const char *tail)
{
	FILE *f = fopen("t.conf", "w");

	cr_assert(f);
	fputs("listeners = ({ name = \"l\"; mode = \"http\"; bind = 80; routes = (\n", f);
	for (int i = 0; i < n; i++)
		fprintf(f, "{ path = \"/%d\"; backend = \"b%d\"; },\n", i, i);
	fputs("); }); backends = (\n", f);
	for (int i = 0; i < n; i++)
		fprintf(f,
			"{ name = \"b%d\"; retries = 01; servers = ({ name = \"s\"; address = "
			"\"10.0.0.1:80\"; }); },\n",
			i);
	fprintf(f, ");\n%s", tail);
	fclose(f);
}

Test(config_limits, every_route_finds_its_backend_at_the_limit)
{
	struct config_report report;
	struct config *c;

	write_config(4096, "");
	c = config_load("t.conf", &report);
	cr_assert(c);
	for (int i = 0; i < 4096; i++)
		cr_assert_eq(c->listeners[0].routes[i].backend, i);
	config_report_release(&report);
	config_free(c);
}

Test(config_limits, too_many_backends_are_one_error_that_warnings_do_not_hide)
{
	struct config_report report;

	write_config(10000, "");
	cr_assert_null(config_load("t.conf", &report));
	cr_assert_eq(report.n_errors, 1);
	cr_expect_str_eq(report.errors[0],
		"t.conf:10002: backends: found 10000 elements; the limit is 4096");
	config_report_release(&report);
}

Test(config_limits, a_limit_names_the_site_that_exceeds_it)
{
	static const struct {
		int n;
		const char *keys, *error;
	} rows[] = {
		{5000, "servers = \"10.0.0.1:80\";",
			"t.conf:4098: sites[4096]: exceeds the limit of 4096 sites, paths and "
			"backends"},
		{5000, "files = \".\";",
			"t.conf:4098: sites[4096]: exceeds the limit of 4096 sites"},
		{9000,
			"respond = { status = 200; }; paths = ({ path = \"/a\"; }, { path = "
			"\"/b\"; }, { path = \"/c\"; });",
			"exceeds the limit of 32767 sites, entries of `paths` and routes on one "
			"listener"},
		{10001, "respond = { status = 200; }; certificates = \"c.pem\";",
			"t.conf:10002: sites[10000].certificates: exceeds the limit of 10000 "
			"entries of `certificates`"},
	};

	for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
		struct config_report report;
		FILE *f = fopen("t.conf", "w");

		cr_assert(f);
		fputs("sites = (\n", f);
		for (int k = 0; k < rows[i].n; k++)
			fprintf(f, "{ host = \"h%d.test\"; %s },\n", k, rows[i].keys);
		fputs(");\n", f);
		fclose(f);
		cr_assert_null(config_load("t.conf", &report));
		cr_expect(strstr(report.errors[0], rows[i].error), "%s", report.errors[0]);
		config_report_release(&report);
	}
}

Test(config_limits, any_failed_allocation_refuses_the_configuration)
{
	static const char discovered[] = "entrypoint = \"l\"; routes = ({ host = [\"a.org\"]; "
					 "respond = { status = 503; }; });";
	unsigned refused = 0;

	case_file("d/a.conf",
		"discovery = { docker = { entrypoint = \"l\"; socket = \"/nonexistent\"; }; };");
	write_config(20, "@include \"d/*.conf\"");
	for (unsigned n = 1; fault_next(n); n++) {
		struct config_report report;
		struct config *c = config_load_next("t.conf", NULL, NULL, discovered, &report);
		bool struck = fault_struck();

		if (c)
			cr_assert_eq(c->listeners[0].n_routes, 21, "allocation %u", n);
		else
			cr_assert(struck && strstr(report.errors[0], "out of memory"), "%s",
				report.errors[0]);
		refused += !c;
		config_report_release(&report);
		config_free(c);
	}
	cr_expect_gt(refused, 100);
}
