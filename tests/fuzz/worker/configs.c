#include "config-build.h"

#include "configs.h"

#include "base/bug.h"
#include "config/discovered/discovery.h"
#include "config/load.h"
#include "machine.h"
#include "oracle.h"
#include "tls/certs.h"
#include "tls/placeholder.h"

#include <event2/buffer.h>
#include <fcntl.h>
#include <openssl/pem.h>
#include <stdlib.h>
#include <unistd.h>

/* In this file, ' stands for ". */

#define PASSWORD                                                                                   \
	"auth = { user_header = 'Remote-User';"                                                    \
	" entries = ['user:$5$example$1hZnQUwDdT66BvmsTC03JIhrKEzAutYDOw0l7rh467/']; };"
#define LOGIN                                                                                      \
	"forward_auth = { url = 'http://127.0.0.1:9003/verify'; copy_headers = ['Remote-User'];"
#define ALLOW "allow = ['127.0.0.11'];"

static const char *const guards[GUARDS] = {
	[GUARD_NONE] = "",
	[GUARD_PASSWORD] = PASSWORD,
	[GUARD_LOGIN] = LOGIN "copy_cookies = ['session']; };",
	[GUARD_ALLOW] = ALLOW,
	[GUARD_MAX_BODY] = "max_body = 1024;",
	[GUARD_ALL] = ALLOW PASSWORD LOGIN "request_headers = ['X-Message', 'Cookie']; };",
};

// NOLINTBEGIN(bugprone-suspicious-missing-comma)
static const char *const middleware[] = {
	NULL,
	"compress = { min_length = 8; };",
	"headers = { request_remove = ['Accept']; response_remove = ['Server']; request_set = ("
	" { name = 'X-A'; template = '{client_ip}{client_port}{method}{url|urlencode}{uuid}'; },"
	" { name = 'X-B'; template = '{header:Accept|last}{cookie:a}{query:a}{node}'; add = true; "
	"},"
	" { name = 'Cookie'; regex = 'a=(.)'; replacement = 'b=$1'; } ); response_set = ("
	" { name = 'X-C'; template = '{scheme}{host}{hostname}{port}{path}{query}{uri}'; },"
	" { name = 'Vary'; regex = '^A'; replacement = 'B'; each = true; },"
	" { name = 'X-D'; value = 'd'; except = ['127.0.0.11']; } ); };",
	"rate_limit = { requests = 2; per = '10s'; };",
	"rate_limit = { requests = 2; by = 'header:Authorization'; };",
	"rate_limit = { requests = 2; by = 'host'; store = 'redis'; on_failure = 'deny'; };",
	"in_flight = { requests = 1; };",
	"error_pages = ( { statuses = ['5xx']; body = 'Sorry'; },"
	" { statuses = ['401']; redirect = '/login?rd={url|urlencode}'; } );",
	"error_pages = ( { statuses = ['400-599']; backend = 'pages'; path = '/{status}'; } );",
	"rewrite = { strip_prefix = '/api'; host = 'app.test'; };",
	"rewrite = { regex = '^/api/(.*)'; replacement = '/v1/$1'; };",
	"rewrite = { strip_prefix_regex = '/a[a-z]+'; add_prefix = '/app'; };",
	"redirect_regex = { regex = '^(.*)/api(.*)'; replacement = '$1/v1$2'; };",
	"cors = { origins = ['https://b.test']; methods = ['PUT']; headers = ['X-A'];"
	" expose_headers = ['ETag']; credentials = true; max_age = '1m'; };",
	"auto_ban = { failures = 1; statuses = [401, 404]; };",
	"challenge = { requests = 1; per = '1m'; };",
	"max_body = '20k'; deny = ['127.0.0.12'];",
	"rate_limit = { requests = 2; store = 'redis'; }; compress = true;",
};

static const struct {
	const char *name, *keys, *server_keys;
} backends[] = {
	{"app", "", ""},
	{"app", "retry_on = [502, 503];", ""},
	{"app", "protocol = 'h2c'; retry_on = [502, 503];", ""},
	{"app", "queue = { length = 2; timeout = '1m'; };", "max_connections = 1;"},
	{"app", "protocol = 'h2c'; balance = 'leastconn';", "max_connections = 1;"},
	{"app", "sticky = { cookie = 'lb'; max_age = '1h'; };", "max_connections = 1;"},
	{"app", "retries = 0; reuse = 'never'; balance = 'first';", ""},
	{"app", "proxy_protocol = 'v2'; balance = 'source';", ""},
	{"app", "tls = { verify = false; }; reuse = 'client';", ""},
	{"app", "tls = { verify = false; server_name = 'a.test'; }; protocol = 'h2';", ""},
	{"other", "on_removed = 'close'; balance = 'random2';", ""},
	{"other", "protocol = 'h2c'; balance = 'first'; sticky = { cookie = 'lb'; };", ""},
};

static const struct {
	const char *limits, *keys, *tls_keys;
} listeners[] = {
	{"", "", ""},
	{"", "client_address = 'header:X-Forwarded-For'; via = true;", "hsts = '1d';"},
	{"", "abort_on_close = false; max_head = '1k'; max_headers = 16;", "strict_sni = true;"},
	{"", "timeouts = { response = '1s'; silence = '3s'; tunnel = '5s'; idle = '2s'; };", ""},
	{"", "pass_forwarded = true; forwarded_headers = ['X-Forwarded-For'];", ""},
	{"connections = 2;", "coalescing = false;", ""},
	{"connections = 99; connections_per_source = 2;", "rate_limit = { connections = 3; };", ""},
	{"", "", "client_ca = 'site.pem'; client_auth = 'optional';"},
	{"", "client_address = 'header:Forwarded'; deny = ['127.0.0.10'];", ""},
};
// NOLINTEND(bugprone-suspicious-missing-comma)

enum routes { NO_LISTENER, SITE, MORE_SITES, REDIRECT };

static const struct {
	const char *name; /* of the listeners, before their port */
	enum routes http, https;
	const char *passthrough;
} layouts[] = {
	{"web", SITE, NO_LISTENER, NULL},
	{"web", SITE, SITE, NULL},
	{"web", REDIRECT, SITE, NULL},
	{"web", MORE_SITES, NO_LISTENER, NULL},
	{"web", SITE, NO_LISTENER,
		"routes = ( { sni = 'a.test'; backend = 'direct'; } ); non_tls_backend = "
		"'direct';"},
	{"web", NO_LISTENER, NO_LISTENER, "mode = 'tcp'; default_backend = 'direct';"},
	{"renamed", SITE, NO_LISTENER, NULL},
	{"renamed", REDIRECT, MORE_SITES, NULL},
	{"renamed", NO_LISTENER, NO_LISTENER,
		"mode = 'tcp'; default_backend = 'direct';"
		" tls = { certificates = 'site.pem'; alpn = ['h2']; };"},
};

static char directory[] = "/tmp/aegislb-fuzz-XXXXXX", certificate[64], file[64];
static int file_fd;

void configs_vary(struct variant *v, struct args *a)
{
	unsigned *choices[] = {&v->layout, &v->guard, &v->middleware, &v->backend, &v->listener,
		&v->outer_middleware};
	const unsigned sizes[] = {COUNT(layouts), GUARDS, COUNT(middleware), COUNT(backends),
		COUNT(listeners), COUNT(middleware)};

	for (size_t i = 0; i < COUNT(sizes); i++)
		*choices[i] = (*choices[i] + args_take(a, sizes[i])) % sizes[i];
}

static void put_routes(struct evbuffer *b, const struct variant *v, enum routes routes)
{
	const char *backend = backends[v->backend].name;
	const char *host = v->deployment == DEPLOYMENT_UNROUTED ? "d.test" : "a.test";
	bool is_bare = v->deployment == DEPLOYMENT_AWAY_UNGUARDED;
	const char *inner = v->middleware && !is_bare ? "middleware = 'inner';" : "";
	char action[32] = "respond = { status = 503; };";

	if (!configs_is_away(v))
		snprintf(action, sizeof(action), "backend = '%s';", backend);
	if (routes == REDIRECT) /* only the office may use the site without TLS */
		evbuffer_add_printf(b, "{ redirect = { scheme = 'https'; }; },\n"
				       "{ redirect = { scheme = 'https'; }; priority = 1;"
				       " match = { not = { client = '127.0.0.11'; }; }; },\n");
	if (routes == MORE_SITES)
		evbuffer_add_printf(b,
			"{ host = 'b.test'; split = ( { backend = '%s'; }, { backend = 'pages'; } "
			"); },\n"
			"{ host = 'b.test'; path = '/api'; respond = { healthy_if = 'pages'; }; "
			"},\n"
			"{ host = 'c.test'; match = { method = 'GET'; }; respond = { body = "
			"'Hello, world'; }; },\n"
			"{ host = 'c.test'; redirect = { host = 'a.test'; path = '/x'; }; },\n",
			backend);
	evbuffer_add_printf(b,
		"{ host = '%s'; %s %s },\n"
		"{ host = '%s'; path = '/private'; %s %s %s }\n",
		host, action, inner, host, action, inner, is_bare ? "" : guards[v->guard]);
}

static void put_listener(struct evbuffer *b, const struct variant *v, int port, enum routes routes)
{
	if (routes == NO_LISTENER)
		return;
	evbuffer_add_printf(b,
		"{ name = '%s%d'; mode = 'http'; bind = %d; trusted_proxies = '127.0.0.12';"
		" accept_proxy = '127.0.0.13'; %s %s\n",
		layouts[v->layout].name, port, port, listeners[v->listener].keys,
		v->outer_middleware ? "middleware = 'outer';" : "");
	if (port == PORT_HTTPS)
		evbuffer_add_printf(b, "tls = { certificates = 'site.pem'; %s };\n",
			listeners[v->listener].tls_keys);
	evbuffer_add_printf(b, "routes = (\n");
	put_routes(b, v, routes);
	evbuffer_add_printf(b, "); },\n");
}

static void put_backends(struct evbuffer *b, const struct variant *v)
{
	const char *keys = backends[v->backend].server_keys;

	evbuffer_add_printf(b,
		"backends = ( { name = 'pages'; servers = '127.0.0.1:9004'; },\n"
		"{ name = '%s'; %s %s servers = ( { address = '127.0.0.1:9000'; %s },\n"
		" { address = '127.0.0.1:9001'; %s }, { address = '127.0.0.1:9002'; backup = true; "
		"} ); },\n",
		backends[v->backend].name, backends[v->backend].keys,
		v->deployment == DEPLOYMENT_PLAIN ? "" : "restart_wait = '10s';", keys, keys);
	if (layouts[v->layout].passthrough)
		evbuffer_add_printf(b,
			"{ name = 'direct'; %s servers = ( { address = '127.0.0.1:9005'; %s },\n"
			" { address = '127.0.0.1:9006'; %s } ); }\n",
			v->backend % 2 ? "proxy_protocol = 'v2'; on_removed = 'close';" : "", keys,
			keys);
	evbuffer_add_printf(b, ");\n");
}

static void put_config(struct evbuffer *b, const struct variant *v)
{
	evbuffer_add_printf(b,
		"node = 'self'; workers = 1; state_dir = '.'; status = { socket = './socket'; };\n"
		"log = { access = 'stderr'; }; redis = { address = '127.0.0.1:6379'; };\n"
		"limits = { %s };\nmiddleware = (\n",
		listeners[v->listener].limits);
	if (v->middleware)
		evbuffer_add_printf(b, "{ name = 'inner'; %s },\n", middleware[v->middleware]);
	if (v->outer_middleware)
		evbuffer_add_printf(b, "{ name = 'outer'; %s }\n", middleware[v->outer_middleware]);
	evbuffer_add_printf(b, ");\nlisteners = (\n");
	put_listener(b, v, PORT_HTTP, layouts[v->layout].http);
	put_listener(b, v, PORT_HTTPS, layouts[v->layout].https);
	if (layouts[v->layout].passthrough)
		evbuffer_add_printf(b,
			"{ name = '%s8443'; bind = 8443; accept_proxy = '127.0.0.13'; %s }\n",
			layouts[v->layout].name, layouts[v->layout].passthrough);
	evbuffer_add_printf(b, ");\n");
	put_backends(b, v);
}

static void write_config(const struct variant *v)
{
	struct evbuffer *b = evbuffer_new();
	uint8_t *text;
	size_t n;

	put_config(b, v);
	n = evbuffer_get_length(b);
	text = evbuffer_pullup(b, -1);
	for (size_t i = 0; i < n; i++)
		if (text[i] == '\'')
			text[i] = '"';
	oracle_trace("%.*s", (int)n, text);
	if (pwrite(file_fd, text, n, 0) != (ssize_t)n || ftruncate(file_fd, (off_t)n) < 0)
		oracle_fail("cannot write %s", file);
	evbuffer_free(b);
}

/* Parses the certificate only once per process. Each configuration still gets its own set. */
WRAP(struct certs *, certs_load, const struct config_tls *conf, const struct certs *known,
	pem_files_report_cb *report, void *arg, char why[CERT_WHY_MAX])
{
	static struct certs *first;
	struct certs *c = __real_certs_load(conf, known ? known : first, report, arg, why);

	if (c && !first)
		first = certs_use(c);
	return c;
}

static void *writable(const void *p)
{
	return (void *)(uintptr_t)p;
}

/* Leaves the routes and the backend as discovery does for a stopped container. A file has no keys for that. */
static void stop_container(struct config *c)
{
	enum { APPLICATION = 1, ITS_ROUTES = 2 };
	struct config_backend *b = writable(&c->backends[APPLICATION]);

	b->n_servers = 0;
	for (size_t i = 0; i < c->n_listeners && c->listeners[i].mode == MODE_HTTP; i++) {
		struct config_listener *l = writable(&c->listeners[i]);
		struct config_host *h =
			writable(&l->hosts[hostmatch_find(l->match, span_str("a.test"))]);

		l->n_discovered = h->n_discovered = ITS_ROUTES;
		h->has_away = true;
		for (size_t k = l->n_routes - ITS_ROUTES; k < l->n_routes; k++) {
			struct config_route *r = writable(&l->routes[k]);

			r->state = CONTAINER_STOPPING;
			r->action = ACTION_RESPOND;
			r->closed = CONFIG_CONTAINER_STOPPED;
			r->awaited_backend = 1 + APPLICATION;
		}
	}
}

struct config *configs_load(const struct variant *v)
{
	struct config_report report = {0};
	struct config *c;

	write_config(v);
	c = config_load(file, &report);
	if (!c)
		oracle_fail("%s", report.errors[0]);
	config_report_release(&report);
	if (configs_is_away(v))
		stop_container(c);
	return c;
}

static void remove_files(void)
{
	unlink(certificate);
	unlink(file);
	rmdir(directory);
}

const char *configs_init(void)
{
	static const char *const names[] = {"a.test", "b.test", "c.test"};
	struct cert *c = placeholder_new(names, COUNT(names), time(NULL));
	FILE *f;

	if (!c || !mkdtemp(directory))
		oracle_fail("cannot create %s", directory);
	snprintf(certificate, sizeof(certificate), "%s/site.pem", directory);
	snprintf(file, sizeof(file), "%s/aegislb.conf", directory);
	atexit(remove_files);
	file_fd = open(file, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
	f = fopen(certificate, "w");
	if (!f || !PEM_write_X509(f, c->leaf) ||
		!PEM_write_PrivateKey(f, c->key, NULL, NULL, 0, NULL, NULL) || fclose(f) != 0)
		oracle_fail("cannot write %s", certificate);
	cert_drop(c);
	return certificate;
}
