/* Translates health checks. */
#include "base/hostname.h"
#include "ctl/import/haproxy/internal.h"
#include "http/bytes.h"
#include "regex/regex.h"
#include "url/url.h"

#include <strings.h>

enum { HOUR_MS = 3600000, DATA_MAX = 1024, HEADERS_MAX = 16 };

struct check {
	struct haproxy *h;
	const struct hap_section *s;
	const struct hap_line *server;
	struct conf *health;
	const char *sni;
	bool tls, sends_proxy;
	bool own_port;
	bool own_transport; /* a port or a connect rule turns off the server's TLS and PROXY header */
	bool needs_host;    /* HAProxy sends HTTP/1.1, and no Host header of its own */
	size_t n_headers;
};

static bool is_token(const char *text)
{
	return *text && strlen(text) <= 32 && http_is_all(span_str(text), HTTP_BYTE_TOKEN);
}

static void connect_rule(struct check *c, const struct hap_line *line, size_t *count)
{
	const char *port = hap_option(line, 2, "port"), *sni;

	hap_word(line, 1);
	if (++*count > 1 || hap_option(line, 2, "addr"))
		hap_differs(c->h, line, "a check makes one connection, to the server's address");
	if (*count > 1)
		return;
	if (port)
		conf_int(c->health, "port", hap_number(c->h, line, port, 1, 65535));
	if (!hap_flag(line, 2, "default")) {
		c->own_transport = true;
		c->tls = c->sends_proxy = false;
		c->sni = NULL;
	}
	c->own_port |= port != NULL;
	c->tls |= hap_flag(line, 2, "ssl");
	c->sends_proxy |= hap_flag(line, 2, "send-proxy");
	if ((sni = hap_option(line, 2, "sni")))
		c->sni = sni;
}

/* --- HTTP --- */

static void set_request(
	struct check *c, const struct hap_line *line, const char *method, const char *uri)
{
	if (method && is_token(method))
		conf_string(c->health, "method", method);
	else if (method)
		hap_differs(c->h, line, "found \"%.40s\"; expected a method", method);
	if (uri && url_split(uri).is_http && url_split(uri).rest[0] == '/') {
		uri = url_split(uri).rest;
		hap_differs(c->h, line, "the check sends only the path of this URL");
	}
	if (uri && uri[0] == '/' && strlen(uri) < HAP_TEXT_MAX && !strchr(uri, '#') &&
		http_is_all(span_str(uri), HTTP_BYTE_TARGET))
		conf_string(c->health, "path", uri);
	else if (uri)
		hap_differs(c->h, line, "found \"%.100s\"; expected a path that starts with \"/\"",
			uri);
}

static void add_header(
	struct check *c, const struct hap_line *line, const char *name, const char *value)
{
	char host[HOSTNAME_SIZE];
	struct conf *header;

	if (!strcasecmp(name, "Connection") || !strcasecmp(name, "Content-Length"))
		return;
	if (!strcasecmp(name, "Host") && hostname_normalize(span_str(value), host) > 0) {
		conf_string(c->health, "host", host);
		if (strcasecmp(host, value) != 0)
			hap_differs(c->h, line, "the check's Host header cannot have a port");
	} else if (!strcasecmp(name, "Host") || !strcasecmp(name, "Upgrade") || !is_token(name) ||
		   strchr(value, '%') || strlen(value) > 200 || !http_is_text(span_str(value)) ||
		   c->n_headers++ >= HEADERS_MAX) {
		hap_differs(c->h, line, "the check cannot send this %.40s header", name);
	} else {
		header = conf_group(conf_list(c->health, "headers"), NULL);
		conf_string(header, "name", name);
		conf_string(header, "value", value);
	}
}

/* The old syntax hides headers after the version: "HTTP/1.1\r\nHost:\ example.com". */
static void read_option(struct check *c, const struct hap_line *line)
{
	char *rest = arena_printf(
		     c->h->a, "%s%s%s", line->w[4], line->n > 5 ? " " : "", line->w[5]),
	     *state;

	for (size_t i = 2; i < 6; i++)
		hap_word(line, i);
	set_request(c, line, line->n > 3 ? line->w[2] : "OPTIONS",
		line->n > 3   ? line->w[3]
		: line->n > 2 ? line->w[2]
			      : NULL);
	c->needs_host = text_starts(rest, "HTTP/1.1");
	strtok_r(rest, "\r\n", &state);
	for (char *header; *rest && (header = strtok_r(NULL, "\r\n", &state));) {
		char *value = header + strcspn(header, ":");

		if (*value)
			*value++ = '\0';
		add_header(c, line, header, value + strspn(value, " "));
	}
}

static void send_rule(struct check *c, const struct hap_line *line)
{
	const char *body = hap_option(line, 2, "body"), *version = hap_option(line, 2, "ver");

	c->needs_host = version ? hap_eq(version, "HTTP/1.1") : c->needs_host;

	set_request(c, line, hap_option(line, 2, "meth"), hap_option(line, 2, "uri"));
	hap_word(line, 1);
	for (size_t i = 2; i < line->n; i += 2) {
		if (!hap_eq(line->w[i], "hdr"))
			continue;
		hap_word(line, i++);
		add_header(c, line, hap_word(line, i), hap_word(line, i + 1));
	}
	if (body && strlen(body) > DATA_MAX)
		hap_differs(c->h, line, "the body is too long");
	else if (body && *body)
		conf_string(c->health, "body", body);
}

static bool status_matches(struct check *c, const struct regex *re, const char *list, int status)
{
	char text[12];

	snprintf(text, sizeof(text), "%d", status);
	hap_spend(c->h, 50 + strlen(list));
	if (re)
		return regex_match(re, span_str(text)) == REGEX_MATCH;
	for (const char *p = list; *p; p += strcspn(p, ","), p += *p == ',') {
		int low = 0, high = 0, n = sscanf(p, "%4d-%4d", &low, &high);

		if (status >= low && status <= (n == 2 ? high : low))
			return true;
	}
	return false;
}

static void expect_status(struct check *c, const struct hap_line *line, size_t i, bool negated)
{
	char error[REGEX_ERROR_SIZE];
	const struct regex *re =
		line->w[i][0] == 'r' ? regex_compile(c->h->a, line->w[i + 1], 0, error) : NULL;
	int start = 0, n = 0;

	for (int status = 200; status <= 600; status++) {
		bool passes =
			status < 600 && status_matches(c, re, line->w[i + 1], status) != negated;

		if (passes && !start)
			start = status;
		if (passes || !start)
			continue;
		if (++n <= 64)
			conf_append(c->health, "expect",
				arena_printf(c->h->a, start == status - 1 ? "%d" : "%d-%d", start,
					status - 1));
		start = 0;
	}
	if (n == 0 || n > 64)
		hap_differs(c->h, line, "expected 1 to 64 ranges of statuses from 200 to 599");
}

static bool is_literal(const char *kind, const char *text)
{
	return *text && strlen(text) <= DATA_MAX &&
	       (hap_eq(kind, "string") ||
		       (hap_eq(kind, "rstring") && !strpbrk(text, "\\^$.|?*+()[]{}")));
}

static void expect_rule(struct check *c, const struct hap_line *line)
{
	size_t i = 2;
	bool negated;

	/* Other options, such as ok-status, can change the server's state. */
	while (hap_among(line->w[i], "comment|on-success|on-error|status-code"))
		i += 2;
	negated = hap_eq(line->w[i], "!");
	i += negated;
	for (size_t k = 1; k <= i + 1; k++)
		hap_word(line, k);
	if (hap_among(line->w[i], "status|rstatus") && !conf_find(c->health, "expect"))
		expect_status(c, line, i, negated);
	else if (!negated && is_literal(line->w[i], line->w[i + 1]) &&
		 !conf_find(c->health, "expect_body") &&
		 strcasecmp(
			 conf_find(c->health, "method") ? conf_find(c->health, "method")->text : "",
			 "HEAD") != 0)
		conf_string(c->health, "expect_body", line->w[i + 1]);
	else
		hap_differs(
			c->h, line, "a check can expect only statuses and one string in the body");
}

/* A section's own option or rules replace both the option and the rules of `defaults`. */
static const struct hap_section *rules_of(
	struct check *c, const struct hap_line *option, const char *keyword)
{
	const struct hap_section *rules = hap_nearest(c->h, c->s, keyword);

	for (const struct hap_section *s = c->s; s && s->head != rules->head; s = s->defaults)
		if (s == option->section)
			return hap_nearest(c->h, NULL, keyword);
	return rules;
}

static void http_check(struct check *c, const struct hap_line *option)
{
	const struct hap_section *rules = rules_of(c, option, "http-check");
	size_t connects = 0, sends = 0;
	const struct conf *method;

	if (rules->head != option->section->head && hap_peek(c->h, rules, "http-check send")) {
		conf_string(c->health, "method", "OPTIONS");
		hap_take_rest(option, 2);
	} else {
		read_option(c, option);
	}
	HAP_EACH(line, c->h, rules, "http-check")
	{
		if (hap_eq(line->w[1], "comment"))
			continue;
		if (hap_eq(line->w[1], "connect"))
			connect_rule(c, line, &connects);
		else if (hap_eq(line->w[1], "send") && sends++ == 0)
			send_rule(c, line);
		else if (hap_eq(line->w[1], "expect") && sends <= 1)
			expect_rule(c, line);
		else
			hap_differs(c->h, line,
				"a check is one request, and a server is either up or down");
	}
	if (c->needs_host && !conf_find(c->health, "host"))
		hap_differs(c->h, option,
			"the check gains a Host header; most servers refuse HTTP/1.1 without one");
	if (conf_find(c->health, "expect_body") && !conf_find(c->health, "expect"))
		conf_append(c->health, "expect", "200-599");
	method = conf_find(c->health, "method");
	if (method && hap_eq(method->text, "GET"))
		conf_remove(c->health, "method");
}

/* --- other protocols --- */

static const char *hex_of(struct haproxy *h, const char *text)
{
	char *hex = arena_alloc(h->a, 2 * strlen(text) + 1);

	for (size_t i = 0; text[i]; i++)
		snprintf(hex + 2 * i, 3, "%02x", (unsigned char)text[i]);
	return hex;
}

static bool is_hex(const char *text)
{
	return *text && strlen(text) % 2 == 0 && strlen(text) <= DATA_MAX &&
	       !text[strspn(text, HAP_DIGITS "abcdefABCDEF")];
}

/* A check sends once and expects one string. Redis accepts all commands of a dialogue at once, so
 * its most specific reply comes close. */
static void tcp_check(struct check *c, const struct hap_line *option)
{
	const struct hap_section *rules = rules_of(c, option, "tcp-check");
	const char *send = "", *expect = NULL;
	struct haproxy *h = c->h;
	size_t connects = 0;

	HAP_EACH(line, h, rules, "tcp-check")
	{
		const char *action = line->w[1], *text = line->w[hap_eq(action, "expect") ? 3 : 2];

		if (hap_eq(action, "connect"))
			connect_rule(c, line, &connects);
		if (hap_among(action, "connect|comment"))
			continue;
		for (size_t i = 1; i <= (hap_eq(action, "expect") ? 3 : 2); i++)
			hap_word(line, i);
		if (connects > 1)
			continue;
		if (expect)
			hap_differs(h, option,
				"a check sends all its data at once, and tests only one reply");
		if (hap_eq(action, "send") && strlen(send) + strlen(text) <= DATA_MAX &&
			!conf_find(c->health, "send_hex"))
			send = arena_printf(h->a, "%s%s", send, text);
		else if (hap_eq(action, "send-binary") && is_hex(text) && !*send &&
			 !conf_find(c->health, "send_hex"))
			conf_string(c->health, "send_hex", text);
		else if (hap_is(line, "tcp-check expect binary") && is_hex(text) && !expect)
			conf_string(c->health, "expect_hex", expect = text);
		else if (hap_eq(action, "expect") && is_literal(line->w[2], text) &&
			 !conf_find(c->health, "expect_hex") &&
			 (!expect || hap_among(expect, "+OK|+PONG")))
			conf_string(c->health, "expect_reply", expect = text);
		else if (!hap_is(line, "tcp-check expect string") || !hap_among(text, "+OK|+PONG"))
			hap_differs(h, line,
				"a check sends all its data at once, and expects one string");
	}
	if (*send)
		conf_string(c->health, "send", send);
}

static void mysql_check(struct check *c, const struct hap_line *option)
{
	const char *user = hap_option(option, 2, "user");

	hap_skip(option, 2, "post-41", "");
	conf_string(c->health, "type", "mysql");
	if (user)
		conf_string(c->health, "user", user);
	if (c->tls || hap_flag(c->server, 3, "ssl"))
		hap_differs(c->h, option, "this check cannot be combined with TLS");
}

static void pgsql_check(struct check *c, const struct hap_line *option)
{
	const char *user =
		arena_printf(c->h->a, "%.63s", hap_option(option, 2, "user") ? option->w[3] : "");

	conf_string(c->health, "send_hex",
		arena_printf(c->h->a, "%08zx 00030000 7573657200 %s0000", strlen(user) + 15,
			hex_of(c->h, user)));
	conf_string(c->health, "expect_hex", "52 00 00 00");
}

/* The program gets the server's address as its third and fourth argument, and in variables. */
static void external_check(struct check *c, const struct hap_line *option)
{
	const struct hap_line *command = hap_find(c->h, c->s, "external-check command"),
			      *path = hap_find(c->h, c->s, "external-check path");
	const char *program = command ? hap_word(command, 2) : "",
		   *dirs = path ? hap_word(path, 2) : "/usr/bin:/bin";

	if (!*program || strchr(program, '\'') || strchr(dirs, '\'') ||
		strlen(program) + strlen(dirs) > HAP_TEXT_MAX) {
		hap_differs(c->h, option, "expected \"external-check command\" with a path");
		return;
	}
	conf_string(c->health, "command",
		arena_printf(c->h->a,
			"PATH='%s' HAPROXY_PROXY_NAME=%s HAPROXY_SERVER_ADDR=$1 "
			"HAPROXY_SERVER_PORT=$2 HAPROXY_SERVER_NAME=$3 exec '%s' NOT_USED NOT_USED "
			"$1 $2",
			dirs, import_name(c->h->im, c->s->name), program));
	hap_task(c->h, command,
		"make sure that it works as aegislb's user, with only the server's address, port "
		"and name and the proxy's name");
}

/* Returns the last option that selects a type of check, or NULL. */
static const struct hap_line *check_option(struct check *c)
{
	const struct hap_line *last = NULL;

	for (const struct hap_section *s = c->s; s && !last; s = s->defaults)
		for (struct hap_line *line = s->first; line; line = line->next) {
			hap_spend(c->h, 1);
			if (hap_is(line, "option") && hap_among(line->w[1], HAP_CHECK_OPTIONS))
				last = line;
		}
	return last ? hap_find(c->h, c->s, arena_printf(c->h->a, "option %s", last->w[1])) : NULL;
}

static void set_protocol(struct check *c, const struct hap_line *option)
{
	const char *name = option ? option->w[1] : "";

	if (hap_eq(name, "httpchk")) {
		http_check(c, option);
	} else if (hap_eq(name, "tcp-check")) {
		tcp_check(c, option);
	} else if (hap_eq(name, "external-check")) {
		external_check(c, option);
	} else if (hap_eq(name, "mysql-check")) {
		mysql_check(c, option);
	} else if (hap_eq(name, "pgsql-check")) {
		pgsql_check(c, option);
	} else if (hap_eq(name, "redis-check")) {
		conf_string(c->health, "send", "PING\r\n");
		conf_string(c->health, "expect_reply", "+PONG");
	} else if (hap_eq(name, "smtpchk")) {
		conf_string(c->health, "expect_reply", "220");
		hap_take_rest(option, 2);
		hap_differs(c->h, option,
			"the check passes if 220 occurs anywhere in the greeting, and sends no "
			"HELO");
	} else if (hap_eq(name, "ldap-check")) {
		conf_string(c->health, "send_hex", "30 0c 02 01 01 60 07 02 01 03 04 00 80 00");
		conf_string(c->health, "expect_hex", "0a 01 00");
	} else if (hap_eq(name, "ssl-hello-chk")) {
		/* HAProxy accepts an alert too. This SSLv3 hello offers only the null cipher, so
		 * every TLS server responds with one. */
		conf_string(c->health, "send_hex",
			arena_printf(
				c->h->a, "160300002d 01000029 0300 %064d 00 00020000 0100", 0));
		conf_string(c->health, "expect_hex", "15 03");
	}
}

static void set_transport(struct check *c, bool http)
{
	const struct hap_line *server = c->server;
	bool server_tls = hap_flag(server, 3, "ssl"),
	     refuses_tls = (hap_flag(server, 3, "no-check-ssl") || c->own_transport) && !c->tls;
	const char *verify = c->tls && !server_tls ? hap_option(server, 3, "verify") : NULL;

	if (conf_find(c->health, "command"))
		conf_string(c->health, "type", "command");
	else if (http || c->tls || conf_find(c->health, "expect_reply") ||
		 conf_find(c->health, "expect_hex"))
		conf_string(c->health, "type",
			http	 ? c->tls ? "https" : "http"
			: c->tls ? "tls"
				 : "tcp");
	else if (hap_eq(conf_find(c->health, "type")->text, "tcp"))
		conf_remove(c->health, "type");
	if (c->tls && c->sni && !conf_find(c->health, "host"))
		conf_string(c->health, "host", c->sni);
	if (server_tls && refuses_tls && !c->own_port)
		hap_differs(c->h, server,
			"no-check-ssl, or a connect rule without ssl: a check of the service's "
			"port uses TLS like the traffic");
	if (c->tls && !server_tls && hap_option(server, 3, "ca-file") &&
		!(verify && hap_eq(verify, "none")))
		hap_differs(c->h, server,
			"the check verifies the certificate only if you set health.ca");
	if ((c->own_port || c->own_transport) && !c->sends_proxy &&
		(hap_flag(server, 3, "send-proxy") || hap_flag(server, 3, "send-proxy-v2")))
		conf_string(c->health, "proxy_protocol", "off");
	else if (c->sends_proxy && !hap_flag(server, 3, "send-proxy") &&
		 !hap_flag(server, 3, "send-proxy-v2"))
		conf_string(c->health, "proxy_protocol", "v1");
}

void hap_health(struct haproxy *h, const struct hap_section *s, const struct hap_line *server,
	struct conf *health)
{
	const char *port = hap_option(server, 3, "port"), *inter = hap_option(server, 3, "inter"),
		   *value;
	struct check c = {h, s, server, health, hap_option(server, 3, "check-sni"),
		.tls = hap_flag(server, 3, "check-ssl"), .own_port = port,
		.sends_proxy = hap_flag(server, 3, "check-send-proxy")};
	uint64_t interval = inter ? hap_duration(h, server, inter, HAP_DAY_MS) : 2000;
	uint64_t timeout = hap_timeout(h, s, "check", HOUR_MS);
	const struct hap_line *option = check_option(&c);
	bool http = option && hap_eq(option->w[1], "httpchk");

	conf_string(health, "type", "tcp");
	if (port)
		conf_int(health, "port", hap_number(h, server, port, 1, 65535));
	set_protocol(&c, option);
	set_transport(&c, http);
	if (c.needs_host && !conf_find(health, "host"))
		conf_string(health, "host", "{server}");
	else if (http && !conf_find(health, "host"))
		conf_bool(health, "host", false);
	interval = interval < 10 ? 10 : interval;
	conf_duration(health, "interval", interval);
	if (timeout || interval != 2000)
		conf_duration(health, "timeout",
			timeout		     ? timeout
			: interval < HOUR_MS ? interval
					     : HOUR_MS);
	if (hap_option(server, 3, "fastinter|downinter"))
		hap_general(h, server, "Health checks", "the interval is the same in every state");
	if ((value = hap_option(server, 3, "fall")))
		conf_int(health, "fall", hap_number(h, server, value, 1, 1000));
	if ((value = hap_option(server, 3, "rise")))
		conf_int(health, "rise", hap_number(h, server, value, 1, 1000));
}
