#include "config/schema/listener.h"

#include "base/nearest.h"
#include "config/middleware/group.h"
#include "config/quic.h"
#include "config/reader/misspelt.h"
#include "config/reader/placement.h"
#include "config/schema/address.h"
#include "config/schema/backend.h"
#include "config/schema/groups.h"
#include "config/value.h"
#include "idna/idna.h"

#include <string.h>

const struct config_word config_modes[] = {
	{"passthrough", MODE_PASSTHROUGH},
	{"http", MODE_HTTP},
	{"tcp", MODE_TCP},
	{0},
};

static const struct config_key timeouts_keys[] = {
	CONFIG_KEY_TIMEOUT("hello", config_listener_timeouts, hello_ms, CONFIG_DAY_MS),
	CONFIG_KEY_DURATION("connect", config_listener_timeouts, connect_ms, 0, CONFIG_DAY_MS,
		.can_be_off = true, .hides_default = true),
	CONFIG_KEY_TIMEOUT("idle", config_listener_timeouts, idle_ms, CONFIG_DURATION_MAX_MS),
	CONFIG_KEY_TIMEOUT(
		"half_close", config_listener_timeouts, half_close_ms, CONFIG_DURATION_MAX_MS),
	CONFIG_KEY_HTTP("request", "use \"hello\""),
	CONFIG_KEY_HTTP("response", NULL),
	CONFIG_KEY_HTTP("silence", "use \"idle\""),
	CONFIG_KEY_HTTP("tunnel", "use \"idle\""),
	{0},
};

bool config_sets_timeout(const config_setting_t *listener, const char *key)
{
	const config_setting_t *timeouts = config_setting_get_member(listener, "timeouts");

	return timeouts && config_setting_get_member(timeouts, key);
}

/* Returns whether this rate limit key exists only for HTTP requests. */
static bool needs_request(const char *by)
{
	return by && (strcasecmp(by, "host") == 0 || strncmp(by, "header:", 7) == 0);
}

static void read_rate_by(struct config_reader *r, const config_setting_t *s, void *to)
{
	const char *by = config_setting_get_string(s);

	(void)to;
	if (needs_request(by))
		config_error_why(r, s, "it requires mode = \"http\"",
			"\"source\" in mode = \"passthrough\"");
	else if (!by || strcasecmp(by, "source") != 0)
		config_error_found(r, s, "\"source\"");
}

/* Redis is absent because accepting a connection cannot wait for a reply. */
static const struct config_word stores[] = {
	{"local", LIMIT_LOCAL},
	{"cluster", LIMIT_CLUSTER},
	{0},
};

static const struct config_key rate_limit_keys[] = {
	{.name = "connections",
		.type = CONFIG_NUMBER,
		.required = true,
		.min = 1,
		.max = 1000000000,
		.expected = "the number of connections allowed per client and period",
		CONFIG_MEMBER(config_rate_limit, count)},
	CONFIG_KEY_DURATION("per", config_rate_limit, per_ms, 1, CONFIG_DAY_MS),
	CONFIG_KEY_NUMBER("burst", config_rate_limit, burst, 1, 1000000000),
	{.name = "by", .type = CONFIG_OWN, .read = read_rate_by},
	CONFIG_KEY_CHOICE("store", config_rate_limit, store, stores),
	CONFIG_KEY_HTTP("requests", "use \"connections\""),
	CONFIG_KEY_HTTP("on_failure", NULL),
	{0},
};

static void read_rate_limit(struct config_reader *r, const config_setting_t *s, void *to)
{
	struct config_rate_limit *limit = to;

	limit->per_ms = 1000;
	config_read_group(r, s, rate_limit_keys, limit);
	if (limit->burst == 0)
		limit->burst = limit->count;
}

void config_read_http_rate_limit(struct config_reader *r, const config_setting_t *s, void *to)
{
	const char *by = NULL;

	config_setting_lookup_string(s, "by", &by);
	if (config_setting_get_member(s, "requests") ||
		config_setting_get_member(s, "on_failure") || needs_request(by))
		config_error_as(r, CONFIG_ERROR, s, config_example(r, s, NULL),
			"a request limit must be set on a site or route; a listener limits "
			"connections");
	else
		read_rate_limit(r, s, to);
}

int config_find_backend(struct config_reader *r, const char *name)
{
	const struct config *c = r->config;
	size_t i;

	for (i = r->n_indexed_backends; i < c->n_backends; i++)
		if (c->backends[i].name)
			config_index_add(&r->backend_names, 0, span_str(c->backends[i].name), i);
	r->n_indexed_backends = i;
	i = config_index_find(&r->backend_names, 0, span_str(name));
	return i == CONFIG_INDEX_NONE ? CONFIG_NO_BACKEND : (int)i;
}

/* Returns whether the backends list was rejected as a whole, so that no name can be checked. */
static bool backends_are_unread(const struct config_reader *r, const config_setting_t *s)
{
	while (!config_setting_is_root(s))
		s = config_setting_parent(s);
	return !r->config->backends && config_setting_get_member(s, "backends");
}

static void refuse_backend_name(
	struct config_reader *r, const config_setting_t *s, const char *name)
{
	enum { SUGGESTIONS_MAX = 20 }; /* each one compares all names */
	struct nearest near = nearest_to(name ? name : "");
	const char *servers = config_example(r, config_setting_parent(s), "servers");
	const struct config *c = r->config;

	for (size_t i = 0; i < c->n_backends && r->errors->n_errors < SUGGESTIONS_MAX; i++)
		if (c->backends[i].name)
			nearest_try(&near, c->backends[i].name);
	if (near.best)
		config_error_as(r, CONFIG_UNDEFINED, s, NULL,
			"found %s; expected the name of a backend; did you mean \"%s\"?",
			config_found(r, s), near.best);
	else if (!name)
		config_error_found(r, s, "the name of a backend");
	else if (servers && strchr(name, ':'))
		config_error_as(r, CONFIG_UNDEFINED, s, servers,
			"found %s; expected the name of a backend; for an address, use \"servers\"",
			config_found(r, s));
	else
		config_error_as(r, CONFIG_UNDEFINED, s, keydoc_find("backends")->example,
			"found %s; expected the name of a backend in the top-level list "
			"\"backends\"",
			config_found(r, s));
}

void config_read_watched_backend(struct config_reader *r, const config_setting_t *s, void *to)
{
	const char *name = config_setting_get_string(s);
	int index = name ? config_find_backend(r, name) : CONFIG_NO_BACKEND;

	if (index != CONFIG_NO_BACKEND)
		memcpy(to, &index, sizeof(index));
	else if (!backends_are_unread(r, s))
		refuse_backend_name(r, s, name);
}

void config_read_backend_name(struct config_reader *r, const config_setting_t *s, void *to)
{
	const char *name = config_setting_get_string(s);
	int index = name ? config_find_backend(r, name) : CONFIG_NO_BACKEND;

	/* Only its own route can tell the helper what a request may get. */
	if (index != CONFIG_NO_BACKEND && r->config->backends[index].files)
		config_error_why(r, s,
			"it is the folder of a route; use `files` to serve it again, or `file` for "
			"an error page",
			"a backend with servers");
	else
		config_read_watched_backend(r, s, to);
}

#define NAME_EXPECTED                                                                              \
	"a host name such as \"example.com\" or \"*.example.com\" (without sni a route matches "   \
	"any name)"

void config_read_host_name(
	struct config_reader *r, const config_setting_t *s, const char *expected, void *to)
{
	const char *text = config_read_text(r, s, 1024, expected);
	char ascii[IDNA_SIZE];
	const char *wrong;
	char *name;
	size_t n;

	if (!text)
		return;
	if (idna_to_ascii(span_str(text), ascii, &wrong) != IDNA_OK) {
		config_error_why(r, s, wrong, expected);
		return;
	}
	n = strlen(ascii);
	if (n > 1 && ascii[n - 1] == '.')
		ascii[n - 1] = '\0';
	name = arena_strdup(r->config->arena, ascii);
	for (char *c = name; *c; c++)
		if (*c >= 'A' && *c <= 'Z')
			*c = (char)(*c - 'A' + 'a');
	memcpy(to, &name, sizeof(name));
}

static void read_sni_name(struct config_reader *r, const config_setting_t *s, void *to)
{
	config_read_host_name(r, s, NAME_EXPECTED, to);
}

static void read_alpn(struct config_reader *r, const config_setting_t *s, void *to)
{
	static const char expected[] = "a protocol name of 1 to 32 bytes";
	const char *text = config_read_text(r, s, CONFIG_ALPN_NAME_MAX, expected);

	if (text && !text[0])
		config_error_found(r, s, expected);
	else
		memcpy(to, &text, sizeof(text));
}

static const struct config_key route_keys[] = {
	{.name = "sni",
		.type = CONFIG_LIST,
		.read = read_sni_name,
		.min = 1,
		.max = CONFIG_HOST_NAMES_MAX,
		.expected = "a list of names; without sni a route matches any name",
		CONFIG_ELEMENTS(config_route, names, n_names)},
	{.name = "alpn",
		.type = CONFIG_LIST,
		.read = read_alpn,
		.min = 1,
		.max = CONFIG_ALPN_MAX,
		.expected = "a list of protocols",
		CONFIG_ELEMENTS(config_route, alpn, n_alpn)},
	{.name = "backend",
		.type = CONFIG_OWN,
		.read = config_read_backend_name,
		CONFIG_MEMBER(config_route, backend)},
	CONFIG_KEY_SHORT("servers"),
	CONFIG_KEY_OWN("balance", config_route, balance, config_read_route_balance),
	CONFIG_KEY_HTTP("host", "use \"sni\""),
	CONFIG_KEY_HTTP("path", NULL),
	CONFIG_KEY_HTTP("exact", NULL),
	CONFIG_KEY_HTTP("path_prefix", NULL),
	CONFIG_KEY_HTTP("match", NULL),
	CONFIG_KEY_HTTP("files", NULL),
	CONFIG_KEY_HTTP("priority", NULL),
	CONFIG_KEY_HTTP("forward", NULL),
	CONFIG_KEY_HTTP("spread", NULL),
	CONFIG_KEY_HTTP("hash_key", "use balance = \"source\""),
	CONFIG_KEY_HTTP("paths", NULL),
	CONFIG_KEY_HTTP("split", NULL),
	CONFIG_KEY_HTTP("redirect", NULL),
	CONFIG_KEY_HTTP("respond", NULL),
	CONFIG_KEY_HTTP("hsts", NULL),
	CONFIG_KEY_ACCESS_LIST("allow", config_route, allow, .min = 1),
	CONFIG_KEY_ACCESS_LIST("deny", config_route, deny),
	CONFIG_KEY_HTTP("timeouts", NULL),
	CONFIG_KEY_HTTP("rate_limit", "use the listener's rate_limit"),
	CONFIG_KEY_HTTP("auto_ban", "use the listener's auto_ban"),
	{0},
};

static void read_stream_group(
	struct config_reader *r, const config_setting_t *s, const struct config_key *own, void *to)
{
	struct config_key keys[CONFIG_OWNER_KEYS_MAX];

	config_read_group(r, s, config_with_middleware_keys(own, OWNER_STREAM, keys), to);
}

static void refuse_no_servers(struct config_reader *r, const config_setting_t *s, const char *key)
{
	config_error_missing_with(
		r, s, key, "the name of a backend, or servers", config_example(r, s, "servers"));
}

static void read_route(struct config_reader *r, const config_setting_t *s, void *to)
{
	struct config_route *route = to;

	route->backend = CONFIG_NO_BACKEND;
	route->line = (int)config_place_of(r, s).line;
	route->of_file = config_of_file(r, s);
	route->is_shared = config_is_shared(r, s);
	read_stream_group(r, s, route_keys, route);
	if (route->balance.algo == BALANCE_HASH)
		config_error(r, config_member(s, "balance"),
			"\"hash\" needs HTTP requests, but this listener is not in HTTP mode; use "
			"\"source\"");
	if (config_setting_is_group(s) && !config_member(s, "backend") &&
		!config_is_misspelt(r, s, "backend"))
		refuse_no_servers(r, s, "backend");
}

static void read_tcp_tls(struct config_reader *r, const config_setting_t *s, void *to)
{
	struct config_listener *l = to;

	if (l->mode == MODE_TCP)
		config_read_tls(r, s, &l->tls);
	else
		config_error(r, s,
			"requires mode = \"http\" or \"tcp\"; passthrough, the default mode, does "
			"not terminate TLS, so add mode = \"http\"; to the listener");
}

/* The keys of passthrough and TCP listeners. */
static const struct config_key listener_keys[] = {
	CONFIG_LISTENER_KEYS,
	CONFIG_KEY_OWN(
		"rate_limit", config_listener, rate_limit, read_rate_limit, .can_be_off = true),
	{.name = "auto_ban",
		.type = CONFIG_OWN,
		.read = config_read_stream_auto_ban,
		.offset = offsetof(struct config_listener, middleware)},
	CONFIG_KEY_GROUP("timeouts", config_listener, timeouts, timeouts_keys, .is_implied = true),
	{.name = "routes",
		.type = CONFIG_LIST,
		.needs_brackets = true,
		.read = read_route,
		.max = CONFIG_ROUTES_MAX,
		.expected = "a list of routes",
		CONFIG_ELEMENTS(config_listener, routes, n_routes)},
	CONFIG_KEY_OWN(
		"default_backend", config_listener, default_backend, config_read_backend_name),
	CONFIG_KEY_OWN(
		"non_tls_backend", config_listener, non_tls_backend, config_read_backend_name),
	CONFIG_KEY("local_hosts", CONFIG_FLAG, config_listener, local_hosts, .hides_default = true),
	CONFIG_KEY_SHORT("servers"),
	CONFIG_KEY("preserve_port", CONFIG_FLAG, config_listener, preserve_port),
	CONFIG_KEY("mirror", CONFIG_FLAG, config_listener, mirror),
	CONFIG_KEY("mirror_after", CONFIG_DURATION, config_listener, mirror_after_ms,
		.max = CONFIG_DAY_MS, .hides_default = true),
	CONFIG_KEY("quic", CONFIG_FLAG, config_listener, quic),
	{.name = "tls", .type = CONFIG_OWN, .read = read_tcp_tls},
	CONFIG_KEY_HTTP("trusted_proxies", NULL),
	CONFIG_KEY_HTTP("client_address", NULL),
	CONFIG_KEY_HTTP("forwarded_headers", NULL),
	CONFIG_KEY_HTTP("pass_forwarded", NULL),
	CONFIG_KEY_HTTP("abort_on_close", NULL),
	CONFIG_KEY_HTTP("max_head", NULL),
	CONFIG_KEY_HTTP("max_headers", NULL),
	CONFIG_KEY_HTTP("via", NULL),
	CONFIG_KEY_HTTP("coalescing", NULL),
	{0},
};

static void refuse_name(struct config_reader *r, const config_setting_t *s,
	const struct config_listener *l, enum hostmatch_status status, int other)
{
	char quoted[CONFIG_QUOTED_MAX];

	if (status != HOSTMATCH_DUPLICATE) {
		config_error_why(r, s, hostmatch_strerror(status), NAME_EXPECTED);
		return;
	}
	config_error(r, s,
		"found %s, which routes[%d] (line %d%s) already matches; names must be unique",
		config_quoted(config_setting_get_string(s), quoted), other, l->routes[other].line,
		l->routes[other].of_file);
}

static void add_name(struct config_reader *r, const config_setting_t *s, struct config_listener *l,
	struct hostmatch *match, const char *name, int route)
{
	char normal[HOSTNAME_SIZE];
	enum hostmatch_status status;
	int n, other;

	n = hostname_normalize(span_str(name), normal);
	if (n > 0 && hostname_is_address(span_of(normal, (size_t)n))) {
		config_error_why(r, s, "SNI cannot be an IP address", NAME_EXPECTED);
		return;
	}
	status = hostmatch_add(match, span_str(name), route, &other);
	if (status != HOSTMATCH_ADDED)
		refuse_name(r, s, l, status, other);
}

/* Adds a route without names, which matches any name. */
static void add_any(struct config_reader *r, const config_setting_t *s, struct config_listener *l,
	struct hostmatch *match, int route)
{
	int other;

	if (hostmatch_add_any(match, route, &other) == HOSTMATCH_DUPLICATE)
		config_error(r, s,
			"matches any name, as routes[%d] (line %d%s) already does; add sni = [...] "
			"to one of them",
			other, l->routes[other].line, l->routes[other].of_file);
}

static void add_route(struct config_reader *r, const config_setting_t *s, struct config_listener *l,
	struct hostmatch *match, int index)
{
	const struct config_route *route = &l->routes[index];
	const config_setting_t *names = config_setting_get_member(s, "sni");

	if (!names && config_setting_is_group(s))
		add_any(r, s, l, match, index);
	for (size_t i = 0; i < route->n_names; i++)
		if (route->names[i])
			add_name(r, config_element(names, i), l, match, route->names[i], index);
}

/* Returns the names that are routed for a protocol. Creates the table on first use. */
static struct hostmatch *match_for(struct arena *a, struct config_listener *l, const char *protocol)
{
	struct config_alpn_routes **at = &l->by_alpn;

	while (*at && strcmp((*at)->protocol, protocol) != 0)
		at = &(*at)->next;
	if (!*at) {
		*at = arena_alloc(a, sizeof(**at));
		**at = (struct config_alpn_routes){.protocol = protocol, .match = hostmatch_new(a)};
	}
	return (*at)->match;
}

static void build_match(
	struct config_reader *r, const config_setting_t *listener, struct config_listener *l)
{
	const config_setting_t *routes = config_setting_get_member(listener, "routes");

	l->match = hostmatch_new(r->config->arena);
	for (size_t i = 0; i < l->n_routes; i++) {
		const struct config_route *route = &l->routes[i];
		const config_setting_t *s = config_setting_get_elem(routes, (unsigned)i);

		if (!config_setting_get_member(s, "alpn"))
			add_route(r, s, l, l->match, (int)i);
		for (size_t k = 0; k < route->n_alpn; k++)
			if (route->alpn[k])
				add_route(r, s, l, match_for(r->config->arena, l, route->alpn[k]),
					(int)i);
	}
}

/* Skips a key whose meaning depends on the mode. */
static void skip_setting(struct config_reader *r, const config_setting_t *s, void *to)
{
	(void)r;
	(void)s;
	(void)to;
}

/* Checks a listener whose mode is invalid. listener_keys names the keys of every mode. */
static void read_common(
	struct config_reader *r, const config_setting_t *s, struct config_listener *l)
{
	static const struct config_key common[] = {CONFIG_LISTENER_KEYS};
	struct config_key keys[CONFIG_OWNER_KEYS_MAX];

	config_with_middleware_keys(listener_keys, OWNER_STREAM, keys);
	for (struct config_key *k = &keys[sizeof(common) / sizeof(common[0])]; k->name; k++)
		*k = (struct config_key){.name = k->name, .type = CONFIG_OWN, .read = skip_setting};
	config_read_group(r, s, keys, l);
}

/* Returns NULL for an invalid mode. */
static const struct config_word *mode_of(const config_setting_t *s)
{
	const config_setting_t *mode = config_setting_get_member(s, "mode");
	const char *text = mode ? config_setting_get_string(mode) : "passthrough";

	return config_find_word(config_modes, text);
}

/* `route` is NULL for default_backend. */
static void note_source_backend(
	const struct config *c, struct config_listener *l, const struct config_route *route)
{
	int backend = route ? route->backend : l->default_backend;

	if (backend < 0 ||
		config_route_balance(route, c->backends[backend].balance) != BALANCE_SOURCE)
		return;
	if (l->source_backend == CONFIG_SOURCE_NONE)
		l->source_backend = backend;
	else if (l->source_backend != backend)
		l->source_backend = CONFIG_SOURCE_SEVERAL;
}

static void find_source_backend(const struct config *c, struct config_listener *l)
{
	bool has_balance = false;

	for (size_t i = 0; i < l->n_routes; i++) {
		has_balance |= l->routes[i].balance.is_set;
		note_source_backend(c, l, &l->routes[i]);
	}
	note_source_backend(c, l, NULL);
	if (!has_balance)
		l->source_backend = CONFIG_SOURCE_NONE;
}

static void check_mirror(
	struct config_reader *r, const config_setting_t *s, const struct config_listener *l)
{
	const config_setting_t *after = config_setting_get_member(s, "mirror_after");

	if (l->mirror && l->tls)
		config_error(r, config_setting_get_member(s, "mirror"),
			"a listener that terminates TLS cannot mirror connections; pass TLS "
			"through to "
			"the servers, or remove `mirror`");
	if (after && !l->mirror)
		config_warning(r, after, "has no effect without mirror = true");
}

static void read_passthrough(
	struct config_reader *r, const config_setting_t *s, struct config_listener *l)
{
	size_t errors = r->errors->n_errors;

	if (config_setting_get_member(s, "non_tls_backend"))
		l->timeouts.hello_ms = 2000; /* a silent client waits this long for its server */
	read_stream_group(r, s, listener_keys, l);
	if (config_setting_is_group(s))
		build_match(r, s, l);
	find_source_backend(r->config, l);
	for (size_t i = 0; i < l->n_routes; i++)
		l->has_route_lists |= l->routes[i].n_allow + l->routes[i].n_deny > 0;
	if (r->errors->n_errors == errors && l->n_routes == 0 && l->default_backend < 0 &&
		l->non_tls_backend < 0 && !config_lookup(s->config, "discovery"))
		config_warning(r, s,
			"has no routes and no default_backend, so every connection will be "
			"refused");
}

static void read_tcp(struct config_reader *r, const config_setting_t *s, struct config_listener *l)
{
	const config_setting_t *non_tls = config_setting_get_member(s, "non_tls_backend");

	l->timeouts.idle_ms = CONFIG_DAY_MS;
	l->timeouts.half_close_ms = 300000;
	read_stream_group(r, s, listener_keys, l);
	build_match(r, s, l);
	if (non_tls)
		config_error(r, non_tls,
			"requires mode = \"passthrough\"; this listener has mode = \"tcp\": use "
			"\"default_backend\"");
	if (l->n_routes > 0 && !config_setting_get_member(s, "tls"))
		config_error(r, config_setting_get_member(s, "routes"),
			"plain TCP has no server name to route by; set servers on the listener "
			"itself, add tls, or set mode = \"passthrough\"");
	if (l->n_routes == 0 && !config_setting_get_member(s, "default_backend") &&
		!config_lookup(s->config, "discovery"))
		refuse_no_servers(r, s, "default_backend");
}

void config_read_listener(struct config_reader *r, const config_setting_t *s, void *to)
{
	const struct config_word *mode = mode_of(s);
	struct config_listener *l = to;

	*l = (struct config_listener){
		.timeouts = {.hello_ms = 5000,
			.connect_ms = 2000,
			.idle_ms = 3600000,
			.half_close_ms = 30000,
			.request_ms = 10000,
			.has_connect = config_sets_timeout(s, "connect")},
		.mirror_after_ms = 1000,
		.default_backend = -1,
		.non_tls_backend = -1,
		.source_backend = CONFIG_SOURCE_NONE,
		.line = (int)config_place_of(r, s).line,
	};
	if (!mode)
		read_common(r, s, l);
	else if (mode->value == MODE_HTTP)
		config_read_http_listener(r, s, l);
	else if (mode->value == MODE_TCP)
		read_tcp(r, s, l);
	else
		read_passthrough(r, s, l);
	if (!mode || !config_setting_is_group(s))
		return;
	config_check_quic(r, s, l);
	check_mirror(r, s, l);
}
