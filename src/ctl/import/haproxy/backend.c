/* Translates a backend and its servers. */
#include "ctl/import/backend.h"
#include "base/hostname.h"
#include "ctl/import/haproxy/internal.h"

#include <arpa/inet.h>
#include <strings.h>

#define CHECK_FLAGS "check-ssl|no-check-ssl|check-send-proxy|no-check-send-proxy"
#define TLS_OPTIONS "verify|verifyhost|ca-file|crt|sni|alpn|ssl-min-ver|ssl-max-ver"

enum { SERVERS_MAX = 4096 };

struct builder {
	struct haproxy *h;
	struct hap_listener *l;
	struct hap_section *s;
	struct conf *servers;
	struct conf *shared; /* the first server's settings that apply to the whole backend */
	struct conf *health; /* of the first checked server */
	const struct hap_line *unchecked;
	size_t n_servers, n_backups;
	struct conf *names;   /* a list of the servers' host names */
	struct conf *cookies; /* a list of the servers' values */
	bool has_limits, closes_backups, observes_responses;
};

/* Returns a line "server NAME ADDRESS" with the options of ssl-default-server-options and
 * default-server, and then its own. It takes all their words, so the caller must report its own. */
static const struct hap_line *with_defaults(struct builder *b, const struct hap_line *server)
{
	enum { WORDS_MAX = 1024 };
	size_t first = hap_is(server, "server-template") ? 4 : 3, n = 3;
	const char *words[WORDS_MAX] = {"server", server->w[1], server->w[first - 1]};
	const struct hap_line *tls = hap_find(b->h, b->h->global, "ssl-default-server-options");
	struct hap_line *merged;

	for (size_t i = 1; tls && i < tls->n; i++)
		words[n++] = hap_word(tls, i);

	HAP_EACH(line, b->h, b->s, "default-server")
	{
		if (line->section == b->s && line->at.file == server->at.file &&
			line->at.line > server->at.line)
			break;

		for (size_t i = 1; i < line->n && n < WORDS_MAX / 2; i++)
			words[n++] = hap_word(line, i);
	}
	hap_take_rest(server, 0);
	for (size_t i = first; i < server->n; i++)
		words[n++] = server->w[i];
	merged = hap_add_line(b->h, NULL, server->at, words, n);
	merged->unset = server->unset;
	merged->section = b->s;
	memset(merged->taken, true, 3);
	return merged;
}

/* HAProxy connects from inside its chroot. */
static const char *socket_address(struct haproxy *h, const char *path)
{
	const struct hap_line *root = hap_peek(h, h->global, "chroot");

	path = arena_printf(h->a, "%s%s", root ? root->w[1] : "", path);
	return path[0] == '/' && strlen(path) < 108 && !strpbrk(path, " ,\"'")
		       ? arena_printf(h->a, "unix:%s", path)
		       : NULL;
}

static const char *address_of(struct builder *b, const struct hap_line *line)
{
	const char *text = line->w[2] + (hap_among(line->w[2], "ipv4@*|ipv6@*|unix@*") ? 5 : 0);
	const char *colon = text_ends(text, "]") ? NULL : strrchr(text, ':'),
		   *port = colon ? colon + 1 : "";
	char *host = arena_printf(
		b->h->a, "%.*s", (int)(colon ? (size_t)(colon - text) : strlen(text)), text);
	char name[HOSTNAME_SIZE];
	uint8_t ip[16];

	b->s->has_ports |= *port || text[0] == '/' || text[0] == '_';
	if (text[0] == '/')
		return socket_address(b->h, text);
	if (line->unset && strchr(text, '$'))
		return text;
	if (text[0] == '_' && !colon)
		return hostname_normalize(span_str(text), name) < 0 ? NULL : text;
	if (!*port) {
		b->s->client_port = b->l->port;
		port = arena_printf(b->h->a, "%u", b->l->port);
	}
	port = arena_printf(
		b->h->a, "%.*s", (int)strcspn(port, "/"), port); /* as HAProxy reads it */
	if (hap_integer(port) < 1 || hap_integer(port) > 65535)
		return NULL;
	if (!*host || hap_eq(host, "*") || hap_eq(host, "0.0.0.0")) {
		hap_differs(b->h, line,
			"connects to 127.0.0.1 in place of the address that the client used");
		return arena_printf(b->h->a, "127.0.0.1:%s", port);
	}
	if (host[0] == '[' && text_ends(host, "]"))
		host = arena_printf(b->h->a, "%.*s", (int)strlen(host) - 2, host + 1);
	if (inet_pton(AF_INET6, host, ip) == 1)
		return arena_printf(b->h->a, "[%s]:%s", host, port);
	if (inet_pton(AF_INET, host, ip) != 1 &&
		(strchr(host, ':') || hostname_normalize(span_str(host), name) < 0 ||
			hostname_is_address(span_str(name))))
		return NULL;
	return arena_printf(b->h->a, "%s:%s", host, port);
}

static void set_tls(struct haproxy *h, const struct hap_line *line, struct conf *tls)
{
	const struct hap_line *global = hap_find(h, h->global, "ssl-server-verify");
	const char *verify = hap_option(line, 3, "verify"), *sni = hap_option(line, 3, "sni");
	const char *name = hap_option(line, 3, "verifyhost"), *ca = hap_option(line, 3, "ca-file");
	const char *certificate = hap_option(line, 3, "crt"),
		   *version = hap_option(line, 3, "ssl-min-ver");

	conf_keep(tls);
	if (sni && text_starts(sni, "str(") && text_ends(sni, ")"))
		name = arena_printf(h->a, "%.*s", (int)strlen(sni) - 5, sni + 4);
	else if (sni &&
		 (strcasecmp(sni, "req.hdr(host)") == 0 || strcasecmp(sni, "hdr(host)") == 0))
		name = "{hostname}";
	else if (sni)
		hap_differs(h, line,
			"the server name can only be fixed or follow the Host header; set "
			"tls.server_name");
	if (name && !sni)
		hap_differs(h, line,
			"verifyhost: aegislb also sends this name as SNI, and HAProxy sends none");
	if (name)
		conf_string(tls, "server_name", name);
	if (global)
		hap_word(global, 1);
	if (hap_eq(verify ? verify : global ? global->w[1] : "", "none"))
		conf_bool(tls, "verify", false);
	else if (!name)
		hap_differs(h, line,
			"aegislb also verifies the name in the certificate; set tls.server_name");
	if (ca && !hap_eq(ca, "@system-ca") && !conf_find(tls, "verify"))
		conf_string(tls, "ca", hap_tls_path(h, "ca-base", ca));
	if (certificate)
		conf_string(tls, "certificate", hap_tls_path(h, "crt-base", certificate));
	if (version && hap_eq(version, "TLSv1.3"))
		conf_string(tls, "min_version", "1.3");
	else if (version && !hap_eq(version, "TLSv1.2"))
		hap_differs(h, line, "aegislb needs TLS 1.2 or later");
	hap_tls_restrictions(h, line, "server");
	if ((version = hap_option(line, 3, "ssl-max-ver")) && !hap_eq(version, "TLSv1.3"))
		hap_differs(h, line, "ssl-max-ver: aegislb always offers TLS 1.3");
}

static void set_source(struct builder *b, const struct hap_line *server, struct conf *shared)
{
	const struct hap_line *line = hap_find(b->h, b->s, "source");
	const char *own = hap_option(server, 3, "source"), *text = line ? hap_word(line, 1) : NULL;

	text = own ? own : text;
	if (!text || hap_eq(text, "0.0.0.0"))
		return;
	/* HAProxy reads what follows the last colon as a port. */
	if (strpbrk(text, ":/") || !hap_network(b->h, text))
		hap_differs(b->h, own ? server : line,
			"expected a source that is an IPv4 address without a port");
	else
		conf_append(shared, "source", hap_network(b->h, text));
}

static void share_transport(struct builder *b, const struct hap_line *line)
{
	const char *proto = hap_option(line, 3, "proto"), *alpn = hap_option(line, 3, "alpn");
	struct conf *shared = conf_new(b->h->a);
	bool tls = hap_flag(line, 3, "ssl"), v1 = hap_flag(line, 3, "send-proxy");

	if (hap_flag(line, 3, "send-proxy-v2"))
		conf_string(shared, "proxy_protocol", "v2");
	else if (v1)
		conf_string(shared, "proxy_protocol", "v1");
	if (b->l->http && ((proto && hap_eq(proto, "h2")) || (tls && alpn && hap_eq(alpn, "h2"))))
		conf_string(shared, "protocol", tls ? "h2" : "h2c");
	else if (tls && alpn && !hap_among(alpn, "http/1.1|http/1.1,*") &&
		 !(b->l->http && strstr(alpn, "http/1.1")))
		hap_differs(b->h, line, "aegislb cannot offer \"%.40s\" by ALPN", alpn);
	else if (tls && alpn && (strstr(alpn, "h2") || !b->l->http))
		hap_differs(b->h, line,
			"aegislb offers no choice by ALPN; for gRPC, set protocol = \"h2\"");
	else if (proto && !hap_eq(proto, "h1"))
		hap_differs(b->h, line, "the protocol \"%.20s\" is not supported here", proto);
	if (conf_find(shared, "protocol"))
		hap_differs(b->h, line, "WebSockets cannot reach a server that uses HTTP/2");
	if (tls)
		set_tls(b->h, line, conf_group(shared, "tls"));
	else if (!hap_flag(line, 3, "check-ssl"))
		hap_skip(line, 3, "", TLS_OPTIONS);
	set_source(b, line, shared);
	conf_string(shared, "on_down", hap_option(line, 3, "on-marked-down") ? "close" : "keep");
	b->closes_backups |= hap_option(line, 3, "on-marked-up") != NULL;
	if (!b->shared)
		b->shared = shared;
	else if (!conf_equal(b->shared, shared))
		hap_differs(b->h, line,
			"gets the first server's TLS, PROXY protocol, source and on-marked-down "
			"settings");
}

/* Compares everything but the timing. */
static bool same_check(const struct conf *a, const struct conf *b)
{
	static const char *const keys[] = {"type", "host", "proxy_protocol"};

	for (size_t i = 0; i < sizeof(keys) / sizeof(keys[0]); i++)
		if (!conf_equal(conf_find(a, keys[i]), conf_find(b, keys[i])))
			return false;
	return true;
}

static void share_observe(struct builder *b, const struct hap_line *line)
{
	const char *layer = hap_option(line, 3, "observe");

	if (b->l->http && text_eq(layer, "layer7")) {
		b->observes_responses = true;
		hap_differs(b->h, line,
			"observe: became outlier detection, which compares the backend's servers; "
			"error-limit and on-error do not apply");
	} else if (layer) {
		hap_differs(b->h, line,
			"observe: each failed connect counts as a failed check, and nothing else "
			"does");
	}
}

static void share_health(struct builder *b, const struct hap_line *line, struct conf *server)
{
	struct conf *health = conf_new(b->h->a), *port;

	if (!hap_flag(line, 3, "check")) {
		hap_skip(line, 3, CHECK_FLAGS,
			"inter|fastinter|downinter|rise|fall|port|addr|check-sni|check-alpn|check-"
			"proto|observe");
		b->unchecked = line;
		return;
	}
	hap_health(b->h, b->s, line, health);
	share_observe(b, line);
	port = conf_find(health, "port");
	conf_remove(health, "port");
	if (port && text_starts(conf_find(server, "address")->text, "unix:"))
		hap_differs(b->h, line, "a UNIX socket is checked without a port");
	else if (port)
		conf_copy(conf_group(server, "health"), "port", port);
	if (!b->health)
		b->health = health;
	else if (!same_check(b->health, health))
		hap_differs(b->h, line, "gets the first server's type of health check");
	else if (!conf_equal(b->health, health))
		hap_differs(b->h, line, "gets the first server's health check timing");
}

static bool is_own_address(struct builder *b, const char *address)
{
	const struct conf *binds = conf_find(b->l->conf, "bind");
	const char *port = strrchr(address, ':');

	return hap_listed(binds, address) ||
	       (port && hap_among(address, "127.*|localhost:*") &&
		       (hap_listed(binds, arena_printf(b->h->a, "0.0.0.0%s", port)) ||
			       hap_listed(binds, arena_printf(b->h->a, "*%s", port))));
}

static void add_cookie(struct builder *b, const struct hap_line *line)
{
	const char *value = hap_option(line, 3, "cookie");

	if (!value)
		return;
	if (b->l->http && hap_listed(b->cookies, value) && hap_peek(b->h, b->s, "cookie"))
		hap_differs(b->h, line,
			"does not take over the clients of another server with this cookie value");
	conf_string(b->cookies, NULL, value);
}

/* aegislb resolves all names in the same way. */
static void share_resolver(struct builder *b, const struct hap_line *line, const char *address)
{
	struct haproxy *h = b->h;
	const char *section = hap_option(line, 3, "resolvers"),
		   *start = hap_option(line, 3, "init-addr"),
		   *family = hap_option(line, 3, "resolve-prefer"),
		   *options = hap_option(line, 3, "resolve-opts");
	const char *host = arena_printf(h->a, "%.*s", (int)strcspn(address, ":"), address);

	if (hap_among(address, "[*|unix:*") || hap_network(h, host))
		return;
	h->named_server = h->named_server ? h->named_server : line;
	if (!text_eq(section, hap_option(h->named_server, 3, "resolvers")))
		hap_differs(h, line,
			"all names are resolved with the same nameservers, those of the server in "
			"line %u",
			h->named_server->at.line);
	if (hap_flag(line, 3, "ssl") && !hap_option(line, 3, "sni"))
		hap_differs(h, line,
			"aegislb sends the server's host name as SNI, and HAProxy sends none");
	if (section && hap_listed(b->names, host) && !(options && strstr(options, "allow-dup-ip")))
		hap_differs(h, line,
			"gets every address of the name, also those of the backend's other "
			"servers");
	conf_string(b->names, NULL, host);
	if (family && section)
		hap_differs(h, line,
			"resolve-prefer: aegislb uses both address families; see dns.family");
	if (start && (strpbrk(start, ".:") || (!section && !strstr(start, "libc"))))
		hap_differs(h, line,
			"init-addr: aegislb always resolves the name, and has no fallback address");
	hap_general(h, line, "Server names", "every address of the name becomes a server");
}

/* A server has a queue of its own only for clients that are bound to it. */
static void report_queue(struct builder *b, const struct hap_line *line)
{
	const struct hap_line *balance = hap_peek(b->h, b->s, "balance");
	const char *least = hap_option(line, 3, "minconn"),
		   *length = hap_option(line, 3, "maxqueue");

	if (least && !text_eq(least, hap_option(line, 3, "maxconn")))
		hap_differs(
			b->h, line, "minconn: the connection limit does not depend on the load");
	if (length && hap_integer(length) != 0 &&
		(hap_peek(b->h, b->s, "cookie") ||
			(balance && !hap_among(balance->w[1], "roundrobin|static-rr|first"))))
		hap_differs(b->h, line, "maxqueue: a server's queue has no limit of its own");
}

static bool is_disabled(const struct hap_line *line)
{
	bool disabled = false;

	for (size_t i = 3; i < line->n; i++)
		if (hap_among(line->w[i], "enabled|disabled") && !hap_eq(line->w[i - 1], "cookie"))
			disabled = hap_eq(line->w[i], "disabled");
	return disabled;
}

static void add_server(struct builder *b, struct hap_line *own)
{
	struct haproxy *h = b->h;
	const struct hap_line *line = with_defaults(b, own);
	const char *address = address_of(b, line), *name, *value;
	struct conf *server;

	if (!address || b->n_servers == SERVERS_MAX) {
		hap_differs(h, line,
			"left out: found \"%.100s\"; expected HOST:PORT, for up to 4096 servers",
			line->w[2]);
		return;
	}
	if (is_own_address(b, address)) {
		hap_differs(h, line, "left out, because it is the listener's own address");
		return;
	}
	if (is_disabled(line)) {
		hap_unnecessary(h, line,
			"left out because it is disabled; `aegisctl add server` adds one at run "
			"time");
		return;
	}
	name = hap_unique_name(h, b->servers, line->w[1]);
	server = conf_group(b->servers, NULL);
	b->n_servers++;
	conf_string(server, "name", name);
	hap_address(h, server, "address", own, address);
	if ((value = hap_option(line, 3, "weight")) && hap_integer(value) != 1)
		conf_int(server, "weight", hap_number(h, line, value, 0, 256));
	if ((value = hap_option(line, 3, "maxconn"))) {
		conf_int(server, "max_connections", hap_number(h, line, value, 0, 999999999));
		b->has_limits = true;
	}
	if ((value = hap_option(line, 3, "slowstart")))
		conf_duration(server, "slow_start", hap_duration(h, line, value, HAP_DAY_MS));
	if (hap_flag(line, 3, "backup")) {
		conf_bool(server, "backup", true);
		b->n_backups++;
	}
	add_cookie(b, line);
	share_resolver(b, line, address);
	report_queue(b, line);
	share_transport(b, line);
	share_health(b, line, server);
	hap_skip(line, 3,
		hap_peek(h, b->s, "stick") ? "enabled|disabled"
					   : "enabled|disabled|stick|non-stick",
		"");
	hap_report_words(h, line);
}

/* Returns the hash_key for `balance uri`, `hdr(NAME)`, `url_param NAME` or `hash EXPRESSION`, or NULL. */
static const char *hash_key_of(struct builder *b, const struct hap_line *line)
{
	struct haproxy *h = b->h;
	const char *algorithm = line->w[1], *fetch;

	if (hap_eq(algorithm, "uri")) {
		const char *length = hap_option(line, 2, "len"),
			   *depth = hap_option(line, 2, "depth");

		hap_skip(line, 2, "path-only", "");
		if (length || depth)
			hap_differs(h, line,
				"len and depth: the whole path is hashed, so paths that start "
				"alike can get different servers");
		return hap_flag(line, 2, "whole") ? "{uri}" : "{path}";
	}
	if (text_starts(algorithm, "hdr("))
		fetch = arena_printf(h->a, "req.f%s", algorithm);
	else if (hap_eq(algorithm, "url_param"))
		fetch = arena_printf(h->a, "url_param(%s)", hap_word(line, 2));
	else
		fetch = hap_word(line, 2);
	if (hap_flag(line, 2, "use_domain_only"))
		hap_differs(h, line,
			"use_domain_only: the whole value is hashed, so each subdomain can get "
			"another server");
	if (hap_flag(line, 3, "check_post")) {
		hap_take_rest(line, 3);
		hap_differs(h, line,
			"check_post: the body is not searched, so such requests use round-robin");
	}
	return hap_template(b->l, NULL, arena_printf(h->a, "%%[%s]", fetch));
}

static void set_hash(struct builder *b, const struct hap_line *line, struct conf *backend)
{
	const char *key = b->l->http ? hash_key_of(b, line) : NULL;

	if (!key || key[0] != '{') {
		hap_take_rest(line, 2);
		hap_differs(b->h, line, "aegislb cannot hash by this%s, and uses round-robin",
			b->l->http ? "" : " in TCP mode");
		return;
	}
	conf_string(backend, "balance", "hash");
	conf_string(backend, "hash_key", key);
	if (strcasecmp(key, "{header:X-Forwarded-For}") == 0)
		hap_differs(b->h, line,
			"only the received header is hashed; for the client's address, write "
			"balance = \"source\"");
}

static void set_balance(struct builder *b, struct conf *backend)
{
	struct haproxy *h = b->h;
	const struct hap_line *line = hap_find(h, b->s, "balance"),
			      *stick = hap_find(h, b->s, "stick on");
	const char *algorithm = line && line->n > 1 ? hap_word(line, 1) : "roundrobin";
	const struct hap_line *store = hap_find(h, b->s, "stick store-request");

	const struct hap_line *last = hap_find(h, b->s, "option prefer-last-server"),
			      *factor = hap_find(h, b->s, "hash-balance-factor");

	if (!stick && store)
		stick = hap_find(h, b->s, "stick match");
	if (b->n_servers == 1 && !hap_peek(h, b->s, "server-template")) {
		const struct hap_line *lines[] = {line, stick, store, last, factor};

		for (size_t i = 0; i < sizeof(lines) / sizeof(lines[0]); i++)
			if (lines[i])
				hap_unnecessary(h, lines[i], "the backend has one server");
		return;
	}
	if (last)
		hap_differs(h, last,
			"each request is balanced anew, except after an NTLM or Negotiate login");
	if (factor)
		hap_differs(h, factor, "a hash does not consider the load of a server");
	if (store && hap_eq(store->w[2], "src"))
		hap_word(store, 2);
	if (stick && hap_eq(hap_word(stick, 2), "src") && hap_condition_start(stick) == stick->n) {
		hap_option(stick, 3, "table");
		hap_differs(h, stick,
			"became balance = \"source\", which moves clients back when their first "
			"server returns");
		algorithm = "source";
	} else if (stick) {
		hap_differs(h, stick, "clients can stick only by address or by a cookie");
	}
	if (hap_among(algorithm, "leastconn|source|first"))
		conf_string(backend, "balance", algorithm);
	else if (hap_among(algorithm, "random|random(2)"))
		conf_string(backend, "balance", "random2");
	else if (line && hap_among(algorithm, "uri|hdr(*|url_param|hash"))
		set_hash(b, line, backend);
	else if (!hap_among(algorithm, "roundrobin|static-rr"))
		hap_differs(h, line, "aegislb has no such algorithm, and uses round-robin");
}

void hap_keepalive(
	struct haproxy *h, const struct hap_section *s, const char *side, struct conf *to)
{
	/* HAProxy leaves the timers to the kernel, whose defaults these are. */
	static const char *const timers[][3] = {
		{"idle", "idle", "2h"}, {"intvl", "interval", "75"}, {"cnt", "count", "9"}};
	struct conf *keepalive = conf_group(to, "tcp_keepalive");

	if (!hap_find(h, s, "option tcpka") &&
		!hap_find(h, s, arena_printf(h->a, "option %stcpka", side))) {
		conf_int(keepalive, "idle", 0);
		return;
	}
	for (size_t i = 0; i < 3; i++) {
		const struct hap_line *line =
			hap_find(h, s, arena_printf(h->a, "%stcpka-%s", side, timers[i][0]));
		const char *value = line ? hap_word(line, 1) : timers[i][2];

		if (i == 2)
			conf_int(keepalive, "count", hap_number(h, line, value, 1, 127));
		else
			conf_duration(
				keepalive, timers[i][1], hap_seconds(h, line, value, 32767000));
	}
}

static void set_retry_on(struct builder *b, struct conf *backend)
{
	const struct hap_line *line = hap_find(b->h, b->s, "retry-on");

	if (!line)
		return;
	hap_skip(line, 1, "conn-failure|empty-response|0rtt-rejected", "");
	for (size_t i = 1; i < line->n; i++) {
		long status = hap_integer(line->w[i]);

		if (b->l->http && status >= 400 && status <= 599)
			conf_append(backend, "retry_on", hap_word(line, i));
	}
	if (!b->l->http)
		hap_take_rest(line, 1);
	else if (conf_find(backend, "retry_on") || hap_flag(line, 1, "empty-response"))
		hap_differs(
			b->h, line, "a request that was sent is retried only if it is idempotent");
}

static void set_connections(struct builder *b, struct conf *backend)
{
	struct haproxy *h = b->h;
	const struct hap_line *retries = hap_find(h, b->s, "retries"),
			      *reuse = hap_find(h, b->s, "http-reuse");
	bool closes = hap_find(h, b->s, "option httpclose") ||
		      hap_find(h, b->s, "option http-server-close") ||
		      hap_find(h, b->s, "option forceclose");
	uint64_t queue = hap_timeout(h, b->s, "queue", HAP_DAY_MS);
	long n = retries ? hap_number(h, retries, hap_word(retries, 1), 0, 999999999) : 3;

	if (reuse)
		hap_word(reuse, 1);
	if (n > 10)
		hap_differs(h, retries, "reduced to the maximum, 10");
	conf_int(backend, "retries", n > 10 ? 10 : n);
	if (b->l->http && !conf_find(b->shared, "proxy_protocol") &&
		(closes || (reuse && hap_eq(reuse->w[1], "never"))))
		conf_string(backend, "reuse", closes ? "never" : "client");
	if (queue && b->has_limits)
		conf_duration(conf_group(backend, "queue"), "timeout", queue);
}

/* Moves a check port that all servers have into the backend's `health`. */
static void set_health(struct builder *b, struct conf *backend)
{
	const struct conf *first = conf_find(b->servers->first, "health");
	bool same = first != NULL;

	if (!b->health) {
		conf_string(conf_group(backend, "health"), "type", "none");
		return;
	}
	if (b->unchecked)
		hap_differs(b->h, b->unchecked, "is now checked like the backend's other servers");
	for (const struct conf *server = b->servers->first; server; server = server->next)
		same &= conf_equal(first, conf_find(server, "health"));
	if (same)
		conf_copy(b->health, "port", first->first);
	for (struct conf *server = b->servers->first; same && server; server = server->next)
		conf_remove(server, "health");
	conf_copy(backend, "health", b->health);
	if (!b->unchecked)
		conf_string(backend, "on_all_down", "refuse");
}

static void translate(struct builder *b)
{
	struct haproxy *h = b->h;
	struct conf *list = conf_list(h->im->conf, "backends"), *backend;
	const char *name;

	b->names = conf_list(conf_new(h->a), "names");
	b->s->cookie_values = b->cookies = conf_list(conf_new(h->a), "values");
	for (struct hap_line *line = b->s->first; line; line = line->next) {
		if (hap_among(line->w[0], "server|server-template")) {
			line->used = true;
			add_server(b, line);
		}
	}
	if (b->n_servers == 0)
		return;
	name = hap_unique_name(h, list, b->s->name);
	backend = b->s->backend = conf_group(list, NULL);
	conf_string(backend, "name", name);
	set_balance(b, backend);
	for (const struct conf *c = b->shared->first; c; c = c->next)
		conf_copy(backend, c->key, c);
	set_connections(b, backend);
	set_retry_on(b, backend);
	hap_keepalive(h, b->s, "srv", backend);
	if (b->closes_backups)
		conf_string(backend, "on_primary_up", "close_backups");
	if (b->l->http)
		hap_sticky(h, b->s, backend);
	set_health(b, backend);
	if (b->l->http && !b->observes_responses)
		import_disable_outlier_detection(backend);
	if (!hap_find(h, b->s, "option allbackups") && b->n_backups > 1)
		conf_string(backend, "backups", "first");
	conf_copy(backend, "servers", b->servers);
}

const char *hap_backend(struct hap_listener *l, struct hap_section *s)
{
	struct haproxy *h = l->h;

	if (!s->translated && s->kind != HAP_FRONTEND && !hap_find(h, s, "disabled"))
		translate(&(struct builder){
			.h = h, .l = l, .s = s, .servers = conf_list(conf_new(h->a), "servers")});
	s->translated = true;
	if (l->http && s->client_port &&
		(l->several_ports || l->accept_proxy || l->port != s->client_port))
		hap_differs(
			h, s->head, "servers without a port always get port %u", s->client_port);
	return s->backend ? conf_find(s->backend, "name")->text : NULL;
}
