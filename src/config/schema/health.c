/* Reads a backend's health check. */
#include "config/schema/groups.h"

#include "base/list.h"
#include "config/handshake.h"
#include "config/reader/placement.h"
#include "config/value.h"
#include "health/mysql.h"
#include "http/bytes.h"
#include "http/field.h"
#include "idna/idna.h"
#include "tls/pem.h"

#include <ctype.h>
#include <errno.h>
#include <limits.h>
#include <sodium.h>
#include <string.h>

enum { EXPECT_MAX = 64, HEALTH_PATH_MAX = 1024, HOUR_MS = 60 * 60 * 1000 };
/* A request with these sizes and the longest path fits into a probe's buffer. */
enum { METHOD_MAX = 32, HEADER_BYTES_MAX = 4096, DATA_MAX = 2048 };

static void check_request(
	struct config_reader *r, const config_setting_t *s, struct config_health *h)
{
	size_t n = 0;

	if (h->contains.n > 0 && text_eq(h->method, "HEAD"))
		config_error(r, config_setting_get_member(s, "method"),
			"a response to HEAD has no body for expect_body to match; remove one of "
			"the two keys");
	for (size_t i = 0; i < h->n_headers; i++)
		n += strlen(h->headers[i].name) + strlen(h->headers[i].value);
	if (n > HEADER_BYTES_MAX)
		config_error(r, config_setting_get_member(s, "headers"),
			"has %zu bytes; the limit is %d", n, HEADER_BYTES_MAX);
}

static void check_command(
	struct config_reader *r, const config_setting_t *s, struct config_health *h)
{
	if (!h->command)
		config_error_missing(
			r, s, "command", "a shell command that exits with 0 if the server is up");
}

/* The types of check. See "Adding a health check" in doc/internals/extending.md. */
static const struct health_type {
	const char *name;
	unsigned steps;
	/* Validates and completes the settings after all keys have been read. May be NULL. */
	void (*finish)(struct config_reader *r, const config_setting_t *s, struct config_health *h);
} types[] = {
	{"none", 0, NULL},

	{"tcp", HEALTH_STEP_CONNECT | HEALTH_STEP_DATA, NULL},
	{"tls", HEALTH_STEP_CONNECT | HEALTH_STEP_TLS | HEALTH_STEP_DATA, NULL},
	{"http", HEALTH_STEP_CONNECT | HEALTH_STEP_HTTP, check_request},
	{"https", HEALTH_STEP_CONNECT | HEALTH_STEP_TLS | HEALTH_STEP_HTTP, check_request},
	{"postgres", HEALTH_STEP_CONNECT | HEALTH_STEP_TLS, NULL}, /* TLS after an SSLRequest */
	{"mysql", HEALTH_STEP_CONNECT | HEALTH_STEP_MYSQL, NULL},
	{"command", HEALTH_STEP_COMMAND, check_command},
};

enum { N_TYPES = sizeof(types) / sizeof(types[0]) };

/* `to` is the whole struct config_health. */
static void read_type(struct config_reader *r, const config_setting_t *s, void *to)
{
	struct config_word words[N_TYPES + 1] = {0};
	const struct config_key key = {.type = CONFIG_CHOICE, .size = sizeof(int), .words = words};
	struct config_health *h = to;
	int row = 0;

	for (int i = 0; i < N_TYPES; i++)
		words[i] = (struct config_word){types[i].name, i};
	config_read_key(r, s, &key, &row);
	h->type = types[row].name;
	h->steps = types[row].steps;
}

static const char *show_type(const void *health, char buf[CONFIG_SHOW_MAX])
{
	return config_show_string(&((const struct config_health *)health)->type, buf);
}

#define HEALTH_PATH_EXPECTED "a path"
#define HEALTH_HOST_EXPECTED "a host name"
#define HEALTH_CA_EXPECTED "a PEM file of CA certificates"

/* The path goes into the request line unchanged. */
static void read_health_path(struct config_reader *r, const config_setting_t *s, void *to)
{
	const char *path = config_read_text(r, s, HEALTH_PATH_MAX, HEALTH_PATH_EXPECTED);

	if (!path)
		return;
	for (const char *c = path; *c; c++) {
		if (*c <= ' ' || *c > '~' || *c == '#') {
			config_error_why(r, s,
				"spaces and special characters must be encoded as %XX",
				HEALTH_PATH_EXPECTED);
			return;
		}
	}
	if (path[0] == '/')
		memcpy(to, &path, sizeof(path));
	else
		config_error_found(r, s, HEALTH_PATH_EXPECTED);
}

/* The name is used for the Host header and for SNI. */
static void read_host_name(struct config_reader *r, const config_setting_t *s, void *to)
{
	const char *text = config_read_text(r, s, 1024, HEALTH_HOST_EXPECTED);
	char ascii[IDNA_SIZE], normal[HOSTNAME_SIZE];
	const char *why, *host;

	if (!text)
		return;
	if (idna_to_ascii(span_str(text), ascii, &why) != IDNA_OK) {
		config_error_why(r, s, why, HEALTH_HOST_EXPECTED);
	} else if (strchr(ascii, ':')) {
		config_error_why(r, s, "the port belongs in health.port", HEALTH_HOST_EXPECTED);
	} else if (hostname_normalize(span_str(ascii), normal) < 0) {
		config_error_found(r, s, HEALTH_HOST_EXPECTED);
	} else {
		host = arena_strdup(r->config->arena, normal);
		memcpy(to, &host, sizeof(host));
	}
}

static void read_health_host(struct config_reader *r, const config_setting_t *s, void *to)
{
	struct config_health *h = to;

	if (config_setting_type(s) == CONFIG_TYPE_BOOL && !config_setting_get_bool(s))
		h->host_rule = HEALTH_HOST_NONE;
	else if (text_eq(config_setting_get_string(s), "{server}"))
		h->host_rule = HEALTH_HOST_SERVER;
	else
		read_host_name(r, s, &h->host);
}

/* Returns why the file has no certificates, or NULL after copying it into the configuration. */
static const char *load_ca(struct config_reader *r, const char *file, struct span *ret_text)
{
	struct textfile text;
	const char *why = pem_read_store(file, &text);
	X509_STORE *store;

	if (why)
		return why;
	*ret_text = span_of(
		memcpy(arena_alloc(r->arena, text.size + 1), text.text, text.size), text.size);
	textfile_release(&text);
	store = X509_STORE_new();
	why = store ? pem_parse_store(store, *ret_text) : strerror(ENOMEM);
	X509_STORE_free(store);
	return why;
}

/* Keeps the contents too, so that the control thread need not read the file. */
static void read_health_ca(struct config_reader *r, const config_setting_t *s, void *to)
{
	struct config_health *h = container_of(to, struct config_health, ca);
	const char *file = NULL, *why = NULL;
	struct span *text;
	size_t known;

	config_read_path(r, s, PATH_MAX - 1, HEALTH_CA_EXPECTED, &file);
	if (!file)
		return;
	known = config_index_find(&r->valid_ca_files, 0, span_str(file));
	text = known == CONFIG_INDEX_NONE ? arena_alloc(r->arena, sizeof(*text))
					  : (struct span *)known;
	if (known == CONFIG_INDEX_NONE)
		why = load_ca(r, file, text);
	if (why) {
		config_error_why(r, s, why, HEALTH_CA_EXPECTED);
		return;
	}
	config_index_add(&r->valid_ca_files, 0, span_str(file), (size_t)text);
	h->ca = file;
	h->ca_text = text;
}

static void read_expect(struct config_reader *r, const config_setting_t *s, void *to)
{
	const char *text = config_scalar_text(r, s);

	if (text && config_status_range(text, to))
		return;
	if (config_setting_get_member(config_setting_parent(s), "send"))
		config_error_needs(r, CONFIG_ERROR, s, "backends.health.expect_reply",
			"takes HTTP statuses; use expect_reply to match the reply to send");
	else
		config_error_found(r, s,
			"a status or a range from 100 to 599, such as \"200\" or \"200-299\"");
}

static const char *read_token(
	struct config_reader *r, const config_setting_t *s, size_t max, const char *expected)
{
	const char *text = config_read_text(r, s, max, expected);

	if (!text || (text[0] && http_is_all(span_str(text), HTTP_BYTE_TOKEN)))
		return text;
	config_error_found(r, s, expected);
	return NULL;
}

static void read_method(struct config_reader *r, const config_setting_t *s, void *to)
{
	static const char expected[] = "a method such as \"HEAD\" or \"POST\"";
	const char *text = read_token(r, s, METHOD_MAX, expected);
	char *method;

	if (!text)
		return;
	method = arena_strdup(r->arena, text);
	for (char *c = method; *c; c++)
		*c = (char)toupper((unsigned char)*c);
	if (strcmp(method, "CONNECT") == 0)
		config_error_found(r, s, expected);
	memcpy(to, &method, sizeof(method));
}

static void read_user(struct config_reader *r, const config_setting_t *s, void *to)
{
	static const char expected[] = "the name of an account without a password";
	const char *user = config_read_text(r, s, MYSQL_USER_MAX, expected);

	if (user && !user[0])
		config_error_found(r, s, expected);
	memcpy(to, &user, sizeof(user));
}

#define NAME_EXPECTED "a header name"
#define VALUE_EXPECTED "a header value on one line"

static void read_header_name(struct config_reader *r, const config_setting_t *s, void *to)
{
	const char *name = read_token(r, s, HEADER_BYTES_MAX, NAME_EXPECTED);
	enum http_field_id id = name ? http_field_id(span_str(name)) : HTTP_OTHER;

	if (id == HTTP_HOST)
		config_error_why(r, s, "use health.host", NAME_EXPECTED);
	else if (id == HTTP_CONTENT_LENGTH || http_field_is_of_connection(id))
		config_error_why(r, s, "the check controls this header", NAME_EXPECTED);
	memcpy(to, &name, sizeof(name));
}

static void read_header_value(struct config_reader *r, const config_setting_t *s, void *to)
{
	const char *value = config_read_text(r, s, HEADER_BYTES_MAX, VALUE_EXPECTED);

	if (value && !http_is_text(span_str(value)))
		config_error_as(r, CONFIG_ERROR, s, config_example(r, s, NULL),
			"contains a control character; expected " VALUE_EXPECTED);
	memcpy(to, &value, sizeof(value));
}

static const struct config_key header_keys[] = {
	CONFIG_KEY("name", CONFIG_OWN, config_health_header, name, .read = read_header_name,
		.required = true, .expected = NAME_EXPECTED),
	CONFIG_KEY("value", CONFIG_OWN, config_health_header, value, .read = read_header_value,
		.required = true, .expected = VALUE_EXPECTED, .secret = SECRET_NAMED_VALUE),
	{0},
};

static void read_header(struct config_reader *r, const config_setting_t *s, void *to)
{
	config_read_group(r, s, header_keys, to);
}

/* Sets the data to send or to expect. Several keys set each of them, but only one may be used. */
static void set_data(
	struct config_reader *r, const config_setting_t *s, struct span *to, struct span data)
{
	if (data.n == 0)
		config_error_as(
			r, CONFIG_ERROR, s, config_example(r, s, NULL), "must not be empty");
	else if (to->n > 0)
		config_error(r, s,
			"conflicts with another key: a check sends one string and expects one");
	*to = data;
}

static void read_data(struct config_reader *r, const config_setting_t *s, void *to)
{
	const char *text = config_read_text(r, s, DATA_MAX, "a string of at most 2048 bytes");

	if (text)
		set_data(r, s, to, span_str(text));
}

static void read_hex(struct config_reader *r, const config_setting_t *s, void *to)
{
	static const char expected[] = "at most 2048 bytes in hexadecimal";
	const char *text = config_read_text(r, s, 3 * (size_t)DATA_MAX, expected);
	uint8_t *bytes = arena_alloc(r->arena, DATA_MAX);
	size_t n;

	if (!text)
		return;
	if (sodium_hex2bin(bytes, DATA_MAX, text, strlen(text), " :", &n, NULL) == 0)
		set_data(r, s, to, span_of(bytes, n));
	else
		config_error_found(r, s, expected);
}

static const struct config_word proxy_words[] = {
	{"off", HEALTH_PROXY_OFF},
	{"v1", HEALTH_PROXY_V1},
	{"v2", HEALTH_PROXY_V2},
	{0},
};

static const struct config_key health_keys[] = {
	{.name = "type", .type = CONFIG_OWN, .read = read_type, .print = show_type},
	CONFIG_KEY_OWN("path", config_health, path, read_health_path, .print = config_show_string),
	{.name = "host", .type = CONFIG_OWN, .read = read_health_host},
	CONFIG_KEY_OWN("ca", config_health, ca, read_health_ca),
	{.name = "expect",
		.type = CONFIG_LIST,
		.read = read_expect,
		.print = config_show_status_range,
		.min = 1,
		.max = EXPECT_MAX,
		.expected = "a list of statuses",
		CONFIG_ELEMENTS(config_health, expect, n_expect)},
	CONFIG_KEY_DURATION("interval", config_health, interval_ms, 10, CONFIG_DAY_MS),
	CONFIG_KEY_DURATION(
		"timeout", config_health, timeout_ms, 1, HOUR_MS, .hides_default = true),
	CONFIG_KEY_NUMBER("fall", config_health, fall, 1, 1000),
	CONFIG_KEY_NUMBER("rise", config_health, rise, 1, 1000),
	CONFIG_KEY_NUMBER("port", config_health, port, 1, 65535),
	CONFIG_KEY_CHOICE("proxy_protocol", config_health, proxy_protocol, proxy_words),
	CONFIG_KEY_OWN("method", config_health, method, read_method),
	CONFIG_KEY_OWN("user", config_health, user, read_user),
	CONFIG_KEY_OWN("command", config_health, command, config_read_check_command,
		.file_only = true, .secret = SECRET_ARGUMENTS),
	{.name = "headers",
		.type = CONFIG_LIST,
		.read = read_header,
		.max = CONFIG_HEALTH_HEADERS_MAX,
		.expected = "a list of headers",
		CONFIG_ELEMENTS(config_health, headers, n_headers)},
	CONFIG_KEY_OWN("body", config_health, send, read_data, .secret = SECRET_BY_CONTENT,
		.secret_in = "health"),
	CONFIG_KEY_OWN("expect_body", config_health, contains, read_data),
	CONFIG_KEY_OWN("send", config_health, send, read_data, .secret = SECRET_BY_CONTENT),
	CONFIG_KEY_OWN("send_hex", config_health, send, read_hex,
		.secret = SECRET_BY_CONTENT | SECRET_IS_HEX),
	CONFIG_KEY_OWN("expect_reply", config_health, contains, read_data),
	CONFIG_KEY_OWN("expect_hex", config_health, contains, read_hex),
	{0},
};

/* Returns the names of the types that have one of `steps`, for a message. */
static const char *types_with(struct config_reader *r, unsigned steps)
{
	const char *names = "";

	for (const struct health_type *t = types; t < types + N_TYPES; t++)
		if (t->steps & steps)
			names = arena_printf(
				r->scratch, "%s%s\"%s\"", names, names[0] ? " or " : "", t->name);
	return names;
}

/* Reports the keys that do not belong to the check's type. */
static void report_unused(
	struct config_reader *r, const config_setting_t *s, const struct config_health *h)
{
	static const struct {
		const char *keys[5];
		unsigned steps; /* the check needs one of these */
		bool is_error;	/* the key would change the check, or is all that it tests */
	} uses[] = {
		{{"path", "expect"}, HEALTH_STEP_HTTP, false},
		{{"host"}, HEALTH_STEP_TLS | HEALTH_STEP_HTTP, false},
		{{"ca"}, HEALTH_STEP_TLS, false},
		{{"interval", "timeout", "port"}, HEALTH_STEP_CONNECT | HEALTH_STEP_COMMAND, false},
		{{"proxy_protocol"}, HEALTH_STEP_CONNECT, false},
		{{"user"}, HEALTH_STEP_MYSQL, true},
		{{"command"}, HEALTH_STEP_COMMAND, true},
		{{"method", "headers", "body", "expect_body"}, HEALTH_STEP_HTTP, true},
		{{"send", "send_hex", "expect_reply", "expect_hex"}, HEALTH_STEP_DATA, true},
	};

	for (size_t i = 0; i < sizeof(uses) / sizeof(uses[0]); i++) {
		for (const char *const *k = uses[i].keys; *k && !(h->steps & uses[i].steps); k++) {
			const config_setting_t *key = config_setting_get_member(s, *k);

			if (key && uses[i].is_error)
				config_error_as(r, CONFIG_ERROR, key, config_example(r, key, NULL),
					"needs type = %s", types_with(r, uses[i].steps));
			else if (key)
				config_warning(r, key,
					"has no effect with type = \"%s\"; remove it, or set type "
					"= %s",
					h->type, types_with(r, uses[i].steps));
		}
	}
}

void config_read_health(struct config_reader *r, const config_setting_t *s, void *to)
{
	struct config_health *h = to;
	size_t errors = r->errors->n_errors;

	if (config_boolean(s) == 0) {
		h->type = "none";
		h->steps = 0;
		return;
	}
	config_read_group(r, s, health_keys, h);
	if (r->errors->n_errors > errors)
		return;
	if ((h->steps & HEALTH_STEP_CONNECT) && config_setting_get_member(s, "timeout"))
		h->steps |= HEALTH_OWN_TIMEOUT;
	report_unused(r, s, h);
	for (const struct health_type *t = types; t < types + N_TYPES; t++)
		if (t->finish && strcmp(t->name, h->type) == 0)
			t->finish(r, s, h);
}
