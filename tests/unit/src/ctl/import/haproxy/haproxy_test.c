#include "ctl/import/haproxy/haproxy.h"

#include "../run_import.h"

#include <criterion/criterion.h>

#define WEB "defaults\nmode http\nlisten web\nbind :80\nserver a 192.0.2.1:80 check\n"
#define TCP "listen db\nbind :5432\nserver a 192.0.2.1:5432 check\n"

struct example {
	const char *input;
	int status;
	const char *conf, *report; /* parts of the output */
};

static void check(const struct example *e, size_t n)
{
	for (; n > 0; n--, e++) {
		struct import_result r = run_import(import_haproxy, span_str(e->input));

		cr_expect(r.status == e->status && strstr(r.conf, e->conf) &&
				  strstr(r.report, e->report),
			"%s\nstatus %d\n%s%s", e->input, r.status, r.conf, r.report);
		free(r.conf);
		free(r.report);
	}
}

#define CHECK(examples) check(examples, sizeof(examples) / sizeof((examples)[0]))

Test(import_haproxy, timeouts_are_kept_and_missing_ones_are_off)
{
	static const struct example examples[] = {
		{WEB "timeout connect 1500\ntimeout client 30s\ntimeout server 2m\ntimeout "
		     "http-request 5s",
			0,
			"request = \"5s\"; connect = \"1500ms\"; response = \"2m\"; idle = \"2m\"; "
			"tunnel = \"30s\";",
			""},
		{TCP, 0, "connect = 0; idle = 0; half_close = 0;", ""},
		{TCP "timeout client 1h\ntimeout tunnel 2d\ntimeout client-fin 9s", 0,
			"idle = \"2d\"; half_close = \"9s\";", ""},
		{TCP "clitimeout 5000\ncontimeout 100", 0, "connect = \"100ms\"; idle = \"5s\";",
			""},
		{TCP "timeout client 15min", 0, "idle = \"15m\"", ""},
		{TCP "timeout client soon", 1, "", "in:4: differs: timeout client: found \"soon\""},
	};

	CHECK(examples);
}

Test(import_haproxy, health_checks)
{
	static const struct example examples[] = {
		{WEB "option httpchk", 0, "method = \"OPTIONS\"", ""},
		{WEB "option httpchk HEAD /up HTTP/1.1\\r\\nHost:\\ a.test", 0, "host = \"a.test\"",
			""},
		{WEB "option httpchk /\nhttp-check expect rstatus ^(2|40[14])", 0,
			"[\"200-299\", \"401\", \"404\"]", ""},
		{TCP "option pgsql-check user pg", 0, "00000011 00030000 7573657200 70670000", ""},
		{TCP "option tcp-check\ntcp-check send PING\\r\\n\ntcp-check expect string +PONG\n"
		     "tcp-check send info\\r\\n\ntcp-check expect string role:master\ntcp-check "
		     "expect string +OK",
			1, "\"role:master\"", "tests only one reply"},
		{TCP "option tcp-check\ntcp-check expect string a\ntcp-check expect string b", 1,
			"", "in:6: differs"},
		{"listen x\nbind :1\nserver a a.test:1", 0, "type = \"none\"", ""},
	};

	CHECK(examples);
}

#define BALANCE "server b 192.0.2.2:80 check\nbalance "

Test(import_haproxy, balancing_by_a_key)
{
	static const struct example examples[] = {
		{WEB BALANCE "uri", 0, "\"{path}\"", ""},
		{WEB BALANCE "uri path-only whole", 0, "\"{uri}\"", ""},
		{WEB BALANCE "uri len 8 depth 2", 1, "\"{path}\"", "len and depth"},
		{WEB BALANCE "hdr(X-Tenant)", 0, "\"{header:X-Tenant}\"", ""},
		{WEB BALANCE "hdr(Host) use_domain_only", 1, "\"{host}\"", "use_domain_only: the"},
		{WEB BALANCE "hdr(x-forwarded-for)", 1, "\"hash\"", "only the received header"},
		{WEB BALANCE "url_param room", 0, "\"{query:room}\"", ""},
		{WEB BALANCE "url_param room check_post 64", 1, "\"{query:room}\"",
			"check_post: the"},
		{WEB BALANCE "url_param a[]", 1, "", "cannot hash by this"},
		{WEB BALANCE "url_param", 1, "", "cannot hash by this"},
		{WEB BALANCE "hash req.cook(sid)", 0, "\"{cookie:sid}\"", ""},
		{WEB BALANCE "hash str(a)", 1, "", "cannot hash by this"},
		{TCP BALANCE "uri", 1, "", "in TCP mode"},
	};

	CHECK(examples);
}

Test(import_haproxy, differences_are_reported_and_access_is_closed)
{
	static const struct example examples[] = {
		{WEB "server b 192.0.2.2:80 check\nbalance rdp-cookie", 1, "",
			"in:7: differs: balance rdp-cookie"},
		{WEB "frobnicate 1", 1, "# Review", "in:6: differs: frobnicate: unknown"},
		{WEB "reqideny ^GET\\ /x", 1, "status = 503", "in:6: differs"},
		{WEB "http-request set-src hdr(X-IP)\nhttp-request deny unless { src 10.0.0.0/8 }",
			1, "# Closed: in:7", ""},
		{WEB "http-request set-header X-DN %[ssl_c_s_dn]", 1, "request_remove = [\"X-DN\"]",
			""},
		{WEB "http-request set-path /x\nhttp-request deny if { path /x }", 1,
			"# Closed: in:7", ""},
		{WEB "stats uri /\nstats auth \"a:${UNSET}\"", 1, "# Closed", "UNSET is not set"},
		{TCP "tcp-request connection reject if { src_get_gpc0 gt 0 }", 1,
			"[\"0.0.0.0/0\", \"::/0\"]", "in:4: differs"},
		{"defaults d\ntcp-request content reject if { req.ssl_sni a.test }\n" TCP, 1,
			"sni = [\"a.test\"]; deny = ", "always waits"},
		{TCP "use_backend db if { req.ssl_sni a.test }", 1, "", "always waits"},
		{"listen x\nbind :1 interface lo\nserver a a.test:1", 1,
			"[\"0.0.0.0/0\", \"::/0\"]", "in:2: differs"},
	};

	CHECK(examples);
}

#define OTHER "\nbackend b\nserver b 192.0.2.2:80 check\n"

Test(import_haproxy, other_separators_never_decide_admission)
{
	static const struct example examples[] = {
		{WEB "http-request deny if { urlp(x) 1 }", 1, "# Closed: in:6", "splits a query"},
		{WEB "http-request allow if { urlp(x) 1 }\nhttp-request deny", 1, "status = 403",
			"splits a query"},
		{WEB "http-request set-header A 1 if { urlp(x) 1 }\nhttp-request deny if { hdr(A) "
		     "1 }",
			1, "# Closed: in:7", "splits a query"},
		{WEB "use_backend b if { urlp(x) 1 }" OTHER "http-request deny", 1,
			"# Closed: in:6", "splits a query"},
		{WEB "use_backend b if { urlp(x) 1 }" OTHER, 0, "query = ", "only & separates"},
		{WEB "use_backend b if { cook(x) 1 }" OTHER, 0, "cookie = ", "a comma does not"},
		{WEB "http-request deny if { cook(x) 1 }", 0, "\"Cookie\";", ""},
		{WEB "http-request deny if { cook_sub(x) 1 }", 1, "# Closed: in:6",
			"splits cookies"},
	};

	CHECK(examples);
}

/* Each of these lines is translated, so a word after it must be reported. */
Test(import_haproxy, extra_words_on_a_line_are_reported)
{
	static const char *const lines[] = {"bind :81", "bind :443 ssl crt a.pem", "mode http",
		"maxconn 5", "retries 2", "timeout connect 1s",
		"server b 192.0.2.2:80 check inter 2s",
		"server b 192.0.2.2:80 check\nbalance first",
		"server b 192.0.2.2:80 check cookie b\ncookie S insert", "option forwardfor",
		"option tcpka", "option pgsql-check user a",
		"option httpchk\nhttp-check expect status 200",
		"option httpchk\nhttp-check send uri /", "option tcp-check\ntcp-check connect",
		"http-request set-header A b", "http-request del-header A",
		"http-request set-path /a", "http-request replace-value A b c", "http-request deny",
		"http-request allow", "http-request redirect location /a",
		"http-response add-header A b", "redirect scheme https",
		"tcp-request connection reject", "tcp-request content accept", "stats uri /s",
		"stats enable", "monitor-uri /m", "http-reuse never", "retry-on conn-failure",
		"default_backend web", "use_backend web", "listen other 127.0.0.1:82",
		"global\nhard-stop-after 1s", "global\nstats socket 127.0.0.1:9 level admin"};

	for (size_t i = 0; i < sizeof(lines) / sizeof(lines[0]); i++) {
		char plain[256], extended[256];
		const struct example examples[] = {
			{plain, 0, "", ""}, {extended, 1, "", "\"frob\""}};

		snprintf(plain, sizeof(plain), WEB "%s", lines[i]);
		snprintf(extended, sizeof(extended), WEB "%s frob", lines[i]);
		CHECK(examples);
	}
}

Test(import_haproxy, options_are_translated_or_reported)
{
	static const struct example examples[] = {
		{WEB "option http-buffer-request", 1, "", "before its body"},
		{WEB "compression algo-res gzip", 0, "compress = ", ""},
		{WEB "compression algo-req gzip", 1, "", "in:6: differs"},
		{WEB "bind :443 ssl crt a.pem ssl-max-ver TLSv1.2", 1, "", "ssl-max-ver"},
		{"listen x\nbind :1\nserver a a.test:1 ssl verify none check no-check-ssl", 1, "",
			"no-check-ssl"},
		{"listen x\nmode http\nbind :1\nserver a a.test:1 proto h2", 1, "",
			"differs: server a: WebSockets"},
		{WEB "stats auth a:b secret", 1, "", "\"...\" is not supported"},
		{WEB "global\nlua-prepend-path /a/?.lua\nexternal-check\ndefaults\noption "
		     "http-use-proxy-header",
			0, "", ""},
		{WEB "global\nlua-load a.lua", 1, "", "out of scope"},
		{WEB "cache c", 1, "", "out of scope"},
		{WEB "global\nstats socket :9 level admin", 1, "", "only for 127.0.0.1"},
		{WEB "global\nstats socket 127.0.0.1:9 level user", 1, "", "with level admin"},
		{WEB, 0, "abort_on_close", ""},
		{TCP, 0, "tcp_keepalive = { idle = 0; }", ""},
		{TCP "option srvtcpka\nsrvtcpka-idle 30", 0,
			"idle = \"30s\"; interval = \"75s\"; count = 9;", ""},
		{TCP "server b 192.0.2.2:5432 check on-marked-up shutdown-backup-sessions", 0,
			"\"close_backups\"", ""},
		{"listen x\nbind :1\noption httpchk\nserver a a.test:1 send-proxy check port 2", 0,
			"proxy_protocol = \"off\"", ""},
		{WEB "cookie S insert\nserver b b.test:1 check cookie b\nlisten two\nbind "
		     ":81\ncookie S insert\nserver b b.test:1 cookie b",
			1, "cookie = \"S_8\"", "independently of \"web\""},
	};

	CHECK(examples);
}

/* Each of these changes who is admitted, which server is up or chosen, or whether a request works. */
Test(import_haproxy, change_in_traffic_is_reported_as_more_than_a_note)
{
	static const char *const lines[] = {"server b 192.0.2.2:80", "server b 0.0.0.0:81 check",
		"server b 192.0.2.2:80 check inter 9s",
		"server b 192.0.2.2:80 check minconn 1 maxconn 9",
		"server b 192.0.2.2:80 check observe layer4",
		"server b b.test:80 check init-addr 192.0.2.9",
		"server b 192.0.2.2:80 check\nstick on src",
		"server b 192.0.2.2:80 check\noption prefer-last-server",
		"server b 192.0.2.2:80 check cookie b\ncookie S prefix",
		"server b 192.0.2.2:80 check cookie b\ncookie S insert maxidle 1h", "retries 11",
		"retry-on 503", "timeout connect 2d", "option forwarded", "source 192.0.2.9:1000",
		"source 0.0.0.0 usesrc clientip", "option httpchk GET / HTTP/1.1",
		"option httpchk\nhttp-check disable-on-404",
		"option httpchk\nhttp-check expect ok-status L7OKC status 200",
		"bind :81 maxconn 5", "bind :81 transparent",
		"bind :443 ssl crt a.pem curves P-384",
		"bind :443 ssl crt a.pem\nglobal\nssl-default-bind-curves P-384",
		"bind :443 ssl crt a.pem\nuse_backend web if { ssl_fc_sni a.test }",
		"bind :443 ssl crt a.pem alpn h2\nhttp-request deny if { url_beg /a }",
		"bind quic4@:443 ssl crt a.pem alpn h3", "http-request del-header Upgrade",
		"http-request set-src hdr(X-IP) if { src 10.0.0.0/8 }",
		"http-request replace-uri /api(.*) \\1",
		"http-request replace-uri ^/api/(.*) /\\1/x",
		"http-request deny if { dst_port http }",
		"http-request deny if { hdr_reg(a) \\Aa }",
		"http-request deny if { urlp(a) b%20c }",
		"http-response set-header A b if { path_beg / }",
		"maxconn 5\nlisten two\nbind :81\nserver a a.test:1", "global\nmaxsslconn 5",
		"global\ntune.bufsize 131072", "global\nunsetenv A",
		".if version_atleast(3.0)\nretries 1\n.endif",
		"listen two\nmode tcp\nbind :81\nserver a a.test:1 ssl verify none ciphers HIGH"};

	for (size_t i = 0; i < sizeof(lines) / sizeof(lines[0]); i++) {
		char text[256];

		snprintf(text, sizeof(text), WEB "%s", lines[i]);
		check(&(struct example){text, 1, "# Review", ": differs: "}, 1);
	}
}

Test(import_haproxy, a_server_socket_is_inside_the_chroot)
{
	check(&(struct example){"global\nchroot /jail\nlisten x\nbind :1\nserver a /run/a.sock", 0,
		      "\"unix:/jail/run/a.sock\"", ""},
		1);
}

Test(import_haproxy, addresses_and_old_syntax)
{
	static const struct example examples[] = {
		{WEB "errorloc302 503 /later", 0, "value = \"/later\";", "gets 502 or 504"},
		{WEB "errorloc 503 /{x}", 1, "", "in:6: differs"},
		{WEB "errorfiles missing", 1, "",
			"in:6: differs: errorfiles: found no http-errors"},
		{WEB "bind :::80 v4v6", 0, "[\"*:80\"]", ""},
		{WEB "bind :::80 v6only", 0, "[\"*:80\"]", ""},
		{WEB "bind :::81 v6only", 1, "", "in:6: differs"},
		{WEB "server b b.test:81/ check", 0, "\"b.test:81\"", ""},
		{WEB "server b ${HOST}:81 check", 1, "address = ${HOST}\":81\";", "in:6: differs"},
		{WEB "server b \"${HOST-b.test}:81\" check", 0, "\"b.test:81\"", ""},
		{WEB "reqrep ^([^\\ ]*\\ /)app/(.*) \\1\\2", 0,
			"regex = \"^(/)app/(.*)\"; replacement = \"${1}${2}\";", ""},
		{WEB "rspidel ^Server:.*", 0, "response_remove = [\"Server\"]", ""},
		{"listen old 127.0.0.1:81\nserver a ::1:82", 0, "\"[::1]:82\"", ""},
	};

	CHECK(examples);
}

Test(import_haproxy, syntax_errors_name_the_line)
{
	static const struct example examples[] = {
		{"\nbind :80", 1, "", "in:2: error: found \"bind\"; expected a section"},
		{WEB "acl a path \"/x", 1, "", "in:6: error: missing closing quote"},
		{WEB "{% for x in y %}", 1, "", "in:6: error: found a template"},
		{WEB ".if 1", 1, "", "expected .endif"},
		{"", 1, "", "no usable frontend"},
	};

	CHECK(examples);
}

Test(import_haproxy, many_conditional_edits_are_closed_and_not_multiplied)
{
	char text[4096] = WEB;
	struct import_result r;

	for (int i = 0; i < 30; i++)
		snprintf(text + strlen(text), 80,
			"http-request set-header X-%d 1 if { urlp(p%d) 1 }\n", i, i);
	r = run_import(import_haproxy, span_str(text));
	cr_assert_eq(r.status, 1);
	cr_assert_not_null(strstr(r.report, "too many combinations"));
	cr_assert_lt(strlen(r.conf), 1000000);
	free(r.conf);
	free(r.report);
}
