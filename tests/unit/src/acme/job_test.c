#include "acme/job.h"

#include "acme/text.h"

#include <criterion/criterion.h>
#include <unistd.h>

#define DNS(members) "{'challenge':'dns-01','dns':{" members "}}"
#define CLOUDFLARE(members) DNS("'provider':'cloudflare','token':'t'," members)
#define CHANGES(list)                                                                              \
	"{'job':'change_records','dns':{'provider':'cloudflare','token':'t'},'changes':" list "}"
#define CHANGE(members) CHANGES("[{'name':'a.test'," members "}]")

/* Returns a valid order with the members of `changes`, which uses single quotes. */
static json_t *order_with(const char *changes)
{
	json_t *order = json_pack("{si ss ss ss s[s]}", "version", 1, "job", "order", "directory",
		"https://ca.test/dir", "challenge", "http-01", "names", "a.test");
	AUTO_STRING text = text_format("%s", changes);
	json_auto_t *members = NULL;

	for (char *c = text; (c = strchr(c, '\''));)
		*c = '"';
	members = json_loads(text, 0, NULL);
	cr_assert_eq(json_object_update(order, members), 0, "%s", changes);
	return order;
}

Test(acme_job, applies_defaults_and_drops_duplicate_names)
{
	json_auto_t *json = order_with("{'names':['a.test','*.a.test','a.test'],'email':'','eab':"
				       "null,'challenge':'dns-01',"
				       "'dns':{'provider':'cloudflare','token_file':'/"
				       "t','resolvers':['::1','10.0.0.1:54']}}");
	struct failure f;
	struct job job;

	cr_assert(job_parse(json, &job, &f), "%s", f.message);
	cr_assert_eq(job.n_names, 2);
	cr_assert_null(job.email);
	cr_assert_str_eq(job.key_type, "ec256");
	cr_assert_eq(job.timeout, 900);
	cr_assert_eq(job.dns.propagation_timeout, 120);
	cr_assert_eq(job.dns.propagation_delay, 5);
	cr_assert_eq(job.dns.resolvers[0].port, 53);
	cr_assert_eq(job.dns.resolvers[1].port, 54);
}

Test(acme_job, leaves_out_the_names_that_a_wildcard_covers)
{
	json_auto_t *json = order_with(
		"{'names':['www.a.test','a.test','*.a.test','x.y.a.test','*.z.a.test','z.a.test'],"
		"'challenge':'dns-01','dns':{'provider':'exec','program':'/hook'}}");
	static const char *const expected[] = {"a.test", "*.a.test", "x.y.a.test", "*.z.a.test"};
	struct failure f;
	struct job job;

	cr_assert(job_parse(json, &job, &f), "%s", f.message);
	cr_assert_eq(job.n_names, 4);
	for (size_t i = 0; i < job.n_names; i++)
		cr_expect_str_eq(job.names[i], expected[i]);
}

Test(acme_job, names_the_invalid_member)
{
	static const char *const cases[][2] = {
		{"{'version':2}", "version: found 2"},
		{"{'job':'revoke'}", "job: found \"revoke\""},
		{"{'job':'renewal_info'}", "certificate is missing"},
		{"{'directory':'http://ca.test/'}", "directory: expected an https URL"},
		{"{'timeout':-1}", "timeout: expected"},
		{"{'email':7}", "email: expected a string"},
		{"{'names':[]}", "names: found 0"},
		{"{'names':['A.test']}", "found \"A.test\""},
		{"{'names':['a.test&x=1']}", "expected a lower-case DNS name"},
		{"{'names':['a.*.test']}", "expected a lower-case DNS name"},
		{"{'names':['192.0.2.1']}", "expected a lower-case DNS name"},
		{"{'names':['*.a.test']}", "needs the dns-01 challenge"},
		{"{'challenge':'dns'}", "challenge: found \"dns\""},
		{"{'key_type':'rsa1024'}", "key_type: found"},
		{"{'eab':{'key_id':'k'}}", "exactly one of hmac_key and hmac_key_file"},
		{DNS("'provider':'other'"), "provider: found \"other\""},
		{DNS("'provider':'exec','program':'hook'"), "expected an absolute path"},
		{CLOUDFLARE("'token_file':'/t'"), "exactly one of token and token_file"},
		{CLOUDFLARE("'resolvers':['dns.test']"), "resolvers: found \"dns.test\""},
		{CLOUDFLARE("'api_url':'http://api.test/'"), "api_url"},
		{CLOUDFLARE("'api_url':'http://127.0.0.1.api.test/'"), "api_url"},
		{CLOUDFLARE("'api_url':'http://127.0.0.1@api.test/'"), "api_url"},
		{"{'job':'read_records','dns':{'provider':'exec','program':'/h'}}",
			"expected cloudflare"},
		{CHANGES("null"), "changes: expected an array"},
		{CHANGES("[{'name':'b.test','action':'delete','id':'1'}]"), "found \"b.test\""},
		{CHANGE("'action':'put'"), "action: expected"},
		{CHANGE("'action':'delete','id':'../1'"), "id: expected"},
		{CHANGE("'action':'add','address':'b.test','ttl':60"), "address: expected"},
		{CHANGE("'action':'add','address':'192.0.2.1'"), "ttl: expected"},
	};

	for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++) {
		json_auto_t *json = order_with(cases[i][0]);
		struct failure f;
		struct job job;

		cr_assert_not(job_parse(json, &job, &f), "%s", cases[i][0]);
		cr_assert_eq(f.kind, FAILURE_CONFIG);
		cr_assert(strstr(f.message, cases[i][1]), "%s: %s", cases[i][0], f.message);
	}
}

static char *read_token(const char *content, size_t size, struct failure *f)
{
	FILE *file = must(tmpfile());
	AUTO_STRING path = text_format("/proc/self/fd/%d", fileno(file));
	char *token;

	cr_assert_eq(write(fileno(file), content, size), (ssize_t)size);
	token = job_read_secret(&(struct job_secret){.file = path}, "token", f);
	fclose(file);
	return token;
}

Test(acme_job, reads_a_secret_as_editors_save_it)
{
	static const char marked[] = "\xef\xbb\xbf\r\n  xyz \r\n\r\n";
	static const char utf16[] = "\xff\xfex\0y\0z\0\r\0\n\0";
	struct failure f;
	AUTO_STRING first = read_token(marked, sizeof(marked) - 1, &f);
	AUTO_STRING second = read_token(utf16, sizeof(utf16) - 1, &f);

	cr_assert_str_eq(first, "xyz");
	cr_assert_null(second);
	cr_assert_not_null(strstr(f.message, "UTF-16"));
}

Test(acme_job, rejects_a_malformed_secret_without_quoting_it)
{
	static const char *const contents[] = {"", "\n", "hunter2\nHeader: x", "key = hunter2"};
	static char large[4097];
	struct failure f;

	for (size_t i = 0; i < sizeof(contents) / sizeof(*contents); i++) {
		cr_assert_null(read_token(contents[i], strlen(contents[i]), &f));
		cr_assert(strstr(f.message, "expected only the token"));
		cr_assert_null(strstr(f.message, "hunter2"));
	}
	memset(large, 'x', sizeof(large));
	cr_assert_null(read_token(large, sizeof(large), &f));
}
