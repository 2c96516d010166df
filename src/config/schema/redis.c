/* Reads the `redis` group. */
#include "config/schema/groups.h"

#include "base/redact.h"
#include "base/textfile.h"
#include "config/reader/placement.h"
#include "config/reader/secret.h"
#include "config/schema/address.h"
#include "config/schema/transport.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/un.h>
#include <unistd.h>

enum {
	SOCKET_NAME_MAX = sizeof(((struct sockaddr_un *)0)->sun_path) - 1,
	WORD_MAX = 512, /* of an address, a user or a password */
	TIMEOUT_MS = 50,
	TIMEOUT_MAX_MS = 10000, /* must be below the time for which a request may be paused */
};

#define ADDRESS_EXPECTED "an address and a port, or a socket path"

const struct config_word config_on_failure[] = {
	{"allow", ON_FAILURE_ALLOW},
	{"deny", ON_FAILURE_DENY},
	{0},
};

static bool is_socket_path(const char *text)
{
	return text[0] == '/' ||
	       (!strchr(text, ':') && (strchr(text, '/') || strstr(text, ".sock")));
}

/* Reads "[redis[s]://]HOST:PORT[/DATABASE]". */
static void read_url(struct config_reader *r, const config_setting_t *s, const char *text,
	struct config_redis *redis)
{
	const char *scheme = config_starts_with(s, "rediss://") ? "rediss://" : "redis://";
	const char *slash = strrchr(text, '/');
	size_t digits = slash ? strspn(slash + 1, "0123456789") : 0;

	if (digits > 0 && digits <= 9 && !slash[1 + digits] && slash[-1] != '/') {
		redis->database = (uint32_t)strtoul(slash + 1, NULL, 10);
		text = arena_printf(r->scratch, "%.*s", (int)(slash - text), text);
		if (config_setting_get_member(config_setting_parent(s), "database"))
			config_error(r, s, "selects a database, as redis.database does; keep one");
	}
	config_read_url_addr(r, s, text, scheme, 6379, &redis->addr, &redis->host);
}

/* Fills the struct config_redis. A missing socket is only a warning, because Redis may start
 * later. */
static void read_address(struct config_reader *r, const config_setting_t *s, void *to)
{
	const char *text = config_read_text(r, s, WORD_MAX, ADDRESS_EXPECTED);
	struct config_redis *redis = to;

	if (!text)
		return;
	/* The socket of unix://USER:PASSWORD@/PATH is never found, and messages show its name. */
	if (strncmp(text, "unix://", 7) == 0 && text[7] != '/' && strstr(text, "@/"))
		text = redact(text, arena_alloc(r->scratch, WORD_MAX), WORD_MAX);
	if (strncmp(text, "unix:", 5) == 0) {
		text += strncmp(text, "unix://", 7) == 0 ? 7 : 5;
	} else if (!is_socket_path(text)) {
		redis->address = text;
		read_url(r, s, text, redis);
		return;
	}
	redis->address = config_resolve_path(r, s, text);
	config_need(r->errors, NEED_SOCKET, redis->address);
	if (!text[0] || strlen(redis->address) > SOCKET_NAME_MAX)
		config_error_found(r, s, "a socket whose full path has at most 107 bytes");
	else if (access(redis->address, F_OK) < 0)
		config_warning_unlisted(r, s,
			"found \"%s\": %s; until Redis is available, each node counts for itself "
			"unless "
			"on_failure is set",
			redis->address, strerror(errno));
}

/* The error omits the value, which may be the password. */
static void read_word(struct config_reader *r, const config_setting_t *s, void *to)
{
	const char *text = config_setting_get_string(s);

	if (text && text[0] && strlen(text) <= WORD_MAX)
		*(const char **)to = arena_strdup(r->config->arena, text);
	else
		config_error_as(r, CONFIG_ERROR, s, config_example(r, s, NULL),
			"expected a string of 1 to %d bytes", WORD_MAX);
}

static void read_password_file(struct config_reader *r, const config_setting_t *s, void *to)
{
	struct config_redis *redis = to;

	if (config_setting_get_member(config_setting_parent(s), "password"))
		config_error(r, s, "conflicts with redis.password; keep one");
	else if (r->running && r->running->text == r->text) /* only discovered services changed */
		redis->password = arena_strdup(r->arena, r->running->redis.password);
	else
		redis->password = config_read_secret_file(r, s, WORD_MAX, SECRET_TRIM_NOTHING);
	/* The mark stays, because Redis may get its password from the same file. */
	if (redis->password && text_starts(redis->password, TEXTFILE_BOM))
		config_warning(r, s,
			"the file starts with a byte order mark (BOM), which is sent as part of "
			"the "
			"password; save the file as UTF-8 without a BOM");
	if (redis->password && config_setting_get_string(s))
		redis->password_file = config_resolve_path(r, s, config_setting_get_string(s));
}

static const struct config_key redis_keys[] = {
	{.name = "address",
		.type = CONFIG_OWN,
		.read = read_address,
		.required = true,
		.expected = ADDRESS_EXPECTED},
	CONFIG_KEY_OWN("user", config_redis, user, read_word),
	CONFIG_KEY_OWN("password", config_redis, password, read_word, .secret = SECRET_ALWAYS),
	{.name = "password_file", .type = CONFIG_OWN, .read = read_password_file},
	CONFIG_KEY_DURATION("timeout", config_redis, timeout_ms, 1, TIMEOUT_MAX_MS),
	CONFIG_KEY_CHOICE("on_failure", config_redis, on_failure, config_on_failure),
	CONFIG_KEY_OWN("tls", config_redis, tls, config_read_client_tls),
	CONFIG_KEY_NUMBER("database", config_redis, database, 0, INT32_MAX, .hides_default = true),
	{0},
};

void config_read_redis(struct config_reader *r, const config_setting_t *s, void *to)
{
	struct config_redis *redis = to;

	*redis = (struct config_redis){
		.timeout_ms = TIMEOUT_MS, .on_failure = ON_FAILURE_COUNT_LOCALLY};
	config_read_group(r, s, redis_keys, redis);
	config_finish_redis_transport(r, s, redis);
	if (redis->user && !redis->password && !config_setting_get_member(s, "password_file"))
		config_error_needs(r, CONFIG_ERROR, config_setting_get_member(s, "user"),
			"redis.password_file", "requires password or password_file");
}
