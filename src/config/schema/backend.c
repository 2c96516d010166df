#include "config/schema/backend.h"

#include "config/middleware/group.h"
#include "config/reader/misspelt.h"
#include "config/schema/address.h"
#include "config/schema/files.h"
#include "config/schema/groups.h"
#include "config/schema/transport.h"
#include "config/value.h"
#include "http/bytes.h"

#include <string.h>

enum { SERVERS_MAX = 4096, COOKIE_NAME_MAX = 64, RETRY_ON_MAX = 64 };

/* In the order of the enum. */
static const struct config_word balance_words[] = {
	{"roundrobin", BALANCE_ROUNDROBIN},
	{"leastconn", BALANCE_LEASTCONN},
	{"source", BALANCE_SOURCE},
	{"random2", BALANCE_RANDOM2},
	{"first", BALANCE_FIRST},
	{"hash", BALANCE_HASH},
	{0},
};

const char *config_balance_name(enum balance_algo algo)
{
	return balance_words[algo].name;
}

void config_read_route_balance(struct config_reader *r, const config_setting_t *s, void *to)
{
	static const struct config_key key = {
		.type = CONFIG_CHOICE, .size = sizeof(int), .words = balance_words};
	int algo = BALANCE_ROUNDROBIN;

	config_read_key(r, s, &key, &algo);
	*(struct config_balance *)to = (struct config_balance){true, (uint8_t)algo};
}

void config_check_hash_key(struct config_reader *r, const config_setting_t *group,
	enum balance_algo algo, const struct config_template *valid_key)
{
	const config_setting_t *key = config_member(group, "hash_key");

	if (valid_key && algo != BALANCE_HASH)
		config_error(
			r, key, "needs balance = \"hash\" beside it; set that, or remove hash_key");
	else if (!key && algo == BALANCE_HASH && !config_is_misspelt(r, group, "hash_key"))
		config_error_missing(r, group, "hash_key",
			"the part of the request that balance = \"hash\" uses");
}

static const struct config_word backups_words[] = {
	{"all", BACKUPS_ALL},
	{"first", BACKUPS_FIRST},
	{0},
};

static const struct config_word proxy_words[] = {
	{"off", PROXY_OFF},
	{"v1", PROXY_V1},
	{"v2", PROXY_V2},
	{0},
};

static const struct config_word protocol_words[] = {
	{"http/1.1", PROTOCOL_HTTP1},
	{"h2c", PROTOCOL_H2C},
	{"h2", PROTOCOL_H2C},
	{0},
};

static const struct config_word reuse_words[] = {
	{"always", REUSE_ALWAYS},
	{"client", REUSE_CLIENT},
	{"never", REUSE_NEVER},
	{0},
};

static const struct config_word all_down_words[] = {
	{"try", ALL_DOWN_TRY},
	{"refuse", ALL_DOWN_REFUSE},
	{0},
};

static const struct config_word on_gone_words[] = {
	{"keep", ON_GONE_KEEP},
	{"close", ON_GONE_CLOSE},
	{0},
};

static const struct config_word on_primary_up_words[] = {
	{"keep", ON_GONE_KEEP},
	{"close_backups", ON_GONE_CLOSE},
	{0},
};

static void read_retry_status(struct config_reader *r, const config_setting_t *s, void *to)
{
	const char *text = config_scalar_text(r, s);
	struct config_status_range *range = to;

	if (!text || !config_status_range(text, range) || range->from < 400)
		config_error_found(r, s,
			"a status or a range from 400 to 599, such as 503 or \"502-504\"; failed "
			"connects are always retried");
}

/* The same default as in HAProxy. */
static const struct config_status_range expect_default[] = {{200, 399}};

static const struct config_key server_health_keys[] = {
	CONFIG_KEY_NUMBER("port", config_server, health_port, 1, 65535),
	{0},
};

static const struct config_key server_keys[] = {
	{.name = "name",
		.type = CONFIG_NAME,
		.required = true,
		.expected = "a name",
		CONFIG_MEMBER(config_server, name)},
	{.name = "address",
		.type = CONFIG_OWN,
		.read = config_read_server_addr,
		.required = true,
		.expected = "an address and a port"},
	CONFIG_KEY_NUMBER("weight", config_server, weight, 0, 256),
	CONFIG_KEY_NUMBER("max_connections", config_server, max_connections, 0, 1000000000,
		.can_be_off = true),
	{.name = "backup", .type = CONFIG_FLAG, CONFIG_MEMBER(config_server, backup)},
	CONFIG_KEY_TIMEOUT("slow_start", config_server, slow_start_ms, CONFIG_DAY_MS),
	{.name = "health", .type = CONFIG_GROUP, .keys = server_health_keys},
	{0},
};

static void read_server(struct config_reader *r, const config_setting_t *s, void *to)
{
	struct config_server *server = to;

	*server = (struct config_server){.weight = 1};
	config_read_group(r, s, server_keys, server);
}

static const struct config_word same_site_words[] = {
	{"lax", SAME_SITE_LAX},
	{"strict", SAME_SITE_STRICT},
	{"none", SAME_SITE_NONE},
	{0},
};

#define COOKIE_EXPECTED "the name of a cookie: letters, digits and !#$%&'*+-.^_`|~, at most 64"

static bool is_cookie_name(const char *name)
{
	return name[0] && strlen(name) <= COOKIE_NAME_MAX &&
	       http_is_all(span_str(name), HTTP_BYTE_TOKEN);
}

static bool is_header_text(const char *text)
{
	return text[0] && http_is_text(span_str(text));
}

static const struct config_key sticky_keys[] = {
	CONFIG_KEY_TEXT("cookie", config_sticky, cookie, 1024, is_cookie_name, COOKIE_EXPECTED,
		.required = true),
	CONFIG_KEY_TIMEOUT("max_age", config_sticky, max_age_ms, CONFIG_DURATION_MAX_MS),
	CONFIG_KEY_CHOICE("same_site", config_sticky, same_site, same_site_words),
	CONFIG_KEY_TEXT(
		"attributes", config_sticky, attributes, 256, is_header_text, "cookie attributes"),
	CONFIG_KEY("private", CONFIG_FLAG, config_sticky, is_private),
	{0},
};

/* `true` has been expanded. */
static void read_sticky(struct config_reader *r, const config_setting_t *s, void *to)
{
	config_read_group(r, s, sticky_keys, to);
}

static const struct config_key queue_keys[] = {
	CONFIG_KEY_NUMBER("length", config_queue, length, 0, 1000000000, .can_be_off = true,
		.off = CONFIG_QUEUE_ANY),
	CONFIG_KEY_TIMEOUT("timeout", config_queue, timeout_ms, CONFIG_DAY_MS),
	{0},
};

#define SERVERS_EXPECTED "a list of servers"

static const struct config_key backend_keys[] = {
	{.name = "name",
		.type = CONFIG_NAME,
		.required = true,
		.expected = "a name",
		CONFIG_MEMBER(config_backend, name)},
	CONFIG_KEY_CHOICE("balance", config_backend, balance, balance_words),
	CONFIG_KEY_OWN("hash_key", config_backend, hash_key, config_read_hash_key),
	CONFIG_KEY_CHOICE("backups", config_backend, backups, backups_words),
	CONFIG_KEY_CHOICE("proxy_protocol", config_backend, proxy_protocol, proxy_words),
	CONFIG_KEY_CHOICE(
		"protocol", config_backend, protocol, protocol_words, .hides_default = true),
	CONFIG_KEY_CHOICE("reuse", config_backend, reuse, reuse_words),
	{.name = "source",
		.type = CONFIG_LIST,
		.read = config_read_ip,
		.file_only = true,
		.max = CONFIG_SOURCES_MAX,
		.expected = "a list of this machine's addresses",
		CONFIG_ELEMENTS(config_backend, source.all, source.n)},
	CONFIG_KEY_NUMBER("retries", config_backend, retries, 0, 10),
	{.name = "retry_on",
		.type = CONFIG_LIST,
		.read = read_retry_status,
		.can_be_off = true,
		.max = RETRY_ON_MAX,
		.expected = "a list of statuses",
		CONFIG_ELEMENTS(config_backend, retry_on, n_retry_on)},
	CONFIG_KEY_OWN("tcp_keepalive", config_backend, tcp_keepalive, config_read_keepalive),
	CONFIG_KEY_CHOICE("on_primary_up", config_backend, on_primary_up, on_primary_up_words),
	CONFIG_KEY_CHOICE("on_down", config_backend, on_down, on_gone_words),
	CONFIG_KEY_CHOICE("on_removed", config_backend, on_removed, on_gone_words),
	CONFIG_KEY_CHOICE("on_all_down", config_backend, on_all_down, all_down_words),
	CONFIG_KEY_TIMEOUT("restart_wait", config_backend, restart_wait_ms, CONFIG_DAY_MS),
	CONFIG_KEY("outlier_detection", CONFIG_FLAG, config_backend, outlier_detection),
	CONFIG_KEY("site_test", CONFIG_FLAG, config_backend, site_test),
	CONFIG_KEY("route_by_host", CONFIG_FLAG, config_backend, route_by_host),
	CONFIG_KEY_OWN("health", config_backend, health, config_read_health, .is_implied = true),
	CONFIG_KEY("members", CONFIG_NAME, config_backend, members, .file_only = true),
	{.name = "servers",
		.type = CONFIG_LIST,
		.needs_brackets = true,
		.read = read_server,
		.min = 1,
		.max = SERVERS_MAX,
		.expected = SERVERS_EXPECTED,
		CONFIG_ELEMENTS(config_backend, servers, n_servers)},
	CONFIG_KEY_OWN("sticky", config_backend, sticky, read_sticky, .can_be_off = true),
	CONFIG_KEY_GROUP("queue", config_backend, queue, queue_keys, .is_implied = true),
	CONFIG_KEY_OWN("tls", config_backend, tls, config_read_backend_tls),
	{0},
};

bool config_is_backend_key(const char *name)
{
	for (const struct config_key *k = backend_keys; k->name; k++)
		if (strcmp(k->name, name) == 0)
			return true;
	return false;
}

const struct config_backend config_backend_defaults = {
	.balance = BALANCE_ROUNDROBIN,
	.retries = 2,
	.on_down = ON_GONE_UNSET,
	.outlier_detection = true,
	.site_test = true,
	.route_by_host = true,
	.queue = {.length = CONFIG_QUEUE_ANY, .timeout_ms = CONFIG_UNSET},
	.health = {.type = "tcp",
		.steps = HEALTH_STEP_CONNECT | HEALTH_STEP_DATA,
		.path = "/",
		.expect = expect_default,
		.n_expect = 1,
		.interval_ms = 5000,
		.timeout_ms = 2000,
		.fall = 3,
		.rise = 2},
};

void config_read_backend(struct config_reader *r, const config_setting_t *s, void *to)
{
	struct config_backend *b = to;

	*b = config_backend_defaults;
	b->line = (int)config_place_of(r, s).line;
	b->has_default_name = config_note(r, s)->origin != NULL;
	b->aliases = config_note(r, s)->aliases;
	b->n_aliases = config_note(r, s)->n_aliases;
	config_read_group(r, s, backend_keys, b);
	if (config_note(r, s)->folder)
		return config_read_folder(r, config_note(r, s)->folder, b);
	if (config_setting_is_group(s) && !config_setting_get_member(s, "servers") &&
		!config_setting_get_member(s, "members"))
		config_error_missing(r, s, "servers", SERVERS_EXPECTED);
	config_check_hash_key(r, s, b->balance, b->hash_key);
	config_finish_backend_transport(r, s, b);
	config_check_sources(r, s, b);
}
