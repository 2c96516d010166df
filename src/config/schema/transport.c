#include "config/schema/transport.h"

#include "base/list.h"
#include "config/schema/groups.h"
#include "idna/idna.h"
#include "net/stream.h"
#include "net/unix_addr.h"
#include "tls/client.h"

#include <string.h>

#define NAME_EXPECTED "a host name without a port"

bool config_starts_with(const config_setting_t *s, const char *prefix)
{
	const char *text = s ? config_setting_get_string(s) : NULL;

	return text && strncasecmp(text, prefix, strlen(prefix)) == 0;
}

/* Spaces and commas would break the columns of `show servers state` and `show stat`. */
static bool has_separator(const char *path)
{
	for (; *path; path++)
		if ((unsigned char)*path <= ' ' || *path == ',' || *path == '"')
			return true;
	return false;
}

bool config_read_unix_addr(struct config_reader *r, const config_setting_t *s, struct addr *to)
{
	const char *path = config_setting_get_string(s);

	if (config_starts_with(s, "unix:///"))
		path += strlen("unix://");
	else if (config_starts_with(s, "unix:") || config_starts_with(s, "unix@"))
		path += strlen("unix:");
	else if (!config_starts_with(s, "/"))
		return false;
	if (config_refuse_discovered(r, s))
		return true;
	if (path[0])
		path = config_resolve_path(r, s, path);
	config_need(r->errors, NEED_SOCKET, path);
	if (has_separator(path) || !unix_addr_make(path, to))
		config_error_found(r, s,
			"a socket whose full path has at most 107 bytes and no spaces, commas or "
			"quotes");
	return true;
}

static void read_server_name(struct config_reader *r, const config_setting_t *s, void *to)
{
	const char *text = config_read_text(r, s, 1024, NAME_EXPECTED), *why;
	char ascii[IDNA_SIZE], normal[HOSTNAME_SIZE];
	struct addr ip;

	if (text_eq(text, "{hostname}"))
		container_of(to, struct tls_client, server_name)->follows_host = true;
	else if (!text || addr_parse_ip(text, &ip))
		*(const char **)to = text;
	else if (idna_to_ascii(span_str(text), ascii, &why) != IDNA_OK)
		config_error_why(r, s, why, NAME_EXPECTED);
	else if (strpbrk(ascii, ":[*") || hostname_normalize(span_str(ascii), normal) <= 0)
		config_error_found(r, s, NAME_EXPECTED);
	else
		*(const char **)to = arena_strdup(r->arena, normal);
}

static const struct config_key client_tls_keys[] = {
	CONFIG_KEY_PATH("ca", tls_client, ca, CONFIG_PEM_EXPECTED),
	CONFIG_KEY_OWN("server_name", tls_client, server_name, read_server_name),
	CONFIG_KEY_PATH("certificate", tls_client, certificate, CONFIG_PEM_EXPECTED),
	CONFIG_KEY_PATH("key", tls_client, key, CONFIG_PEM_EXPECTED),
	CONFIG_KEY_CHOICE("min_version", tls_client, min_version, config_tls_versions),
	{.name = "verify", .type = CONFIG_FLAG, CONFIG_MEMBER(tls_client, verify)},
	{0},
};

/* An unchanged context is kept across reloads, and with it pooled connections and sessions. */
static void load(struct config_reader *r, const config_setting_t *s, struct tls_client *c)
{
	const char *failed = NULL;
	char why[CERT_WHY_MAX];

	if (r->is_survey)
		return;
	if (!tls_client_share(c, r->config->tls_clients, false) &&
		!(r->running && tls_client_share(c, r->running->tls_clients, !r->certs)))
		failed = tls_client_load(c, why);
	if (!failed) {
		c->next = r->config->tls_clients;
		r->config->tls_clients = c;
	} else if (config_setting_get_member(s, failed)) {
		config_error_why(r, config_setting_get_member(s, failed), why, CONFIG_PEM_EXPECTED);
	} else {
		config_error(r, s, "cannot set up TLS: %s", why);
	}
}

static struct tls_client *new_client(struct config_reader *r)
{
	struct tls_client *c = arena_alloc(r->arena, sizeof(*c));

	c->verify = true;
	return c;
}

const struct tls_client *config_default_client_tls(
	struct config_reader *r, const config_setting_t *s)
{
	struct tls_client *c = new_client(r);

	load(r, s, c);
	return c;
}

void config_read_backend_tls(struct config_reader *r, const config_setting_t *s, void *to)
{
	const struct tls_client **result = to;
	size_t errors = r->errors->n_errors;
	struct tls_client *c;

	if (config_boolean(s) >= 0) {
		*result = config_boolean(s) ? config_default_client_tls(r, s) : NULL;
		return;
	}
	*result = c = new_client(r);
	config_read_group(r, s, client_tls_keys, c);
	config_need(r->errors, NEED_CERTIFICATES, c->certificate);
	/* Beside a misspelt `certificate`, this error would lead to a client certificate. */
	if (c->key && !config_setting_get_member(s, "certificate") && r->errors->n_errors == errors)
		config_error_as(r, CONFIG_ERROR, config_setting_get_member(s, "key"),
			config_example(r, s, "certificate"), "requires a certificate");
	if (c->ca && !c->verify)
		config_warning(
			r, config_setting_get_member(s, "ca"), "has no effect with verify = false");
	if (r->errors->n_errors == errors)
		load(r, s, c);
}

void config_read_client_tls(struct config_reader *r, const config_setting_t *s, void *to)
{
	const struct tls_client **result = to;

	config_read_backend_tls(r, s, to);
	if (*result && (*result)->follows_host)
		config_error_why(r, config_setting_get_member(s, "server_name"),
			"only a backend or site can follow the request's host", NAME_EXPECTED);
}

/* Turns TLS on in `group` because the setting `cause` needs it. */
static void imply_tls(struct config_reader *r, const config_setting_t *group,
	const config_setting_t *cause, const struct tls_client **tls)
{
	if (*tls)
		return;
	if (config_setting_get_member(group, "tls"))
		config_error(r, cause, "requires TLS; remove tls = false");
	else
		*tls = config_default_client_tls(r, cause);
}

static const config_setting_t *server_address(const config_setting_t *backend, size_t i)
{
	return config_setting_get_member(
		config_element(config_setting_get_member(backend, "servers"), i), "address");
}

/* An h2c:// address sets the protocol of its backend. */
static void imply_h2c(struct config_reader *r, const config_setting_t *s, struct config_backend *b)
{
	const config_setting_t *protocol = config_setting_get_member(s, "protocol");
	bool has_h2c = false;

	for (size_t i = 0; i < b->n_servers; i++)
		has_h2c |= config_starts_with(server_address(s, i), "h2c://");
	if (!has_h2c)
		return;
	if (protocol && b->protocol != PROTOCOL_H2C)
		config_error_why(r, protocol, "a server has an h2c:// address", "\"h2c\"");
	b->protocol = PROTOCOL_H2C;
	for (size_t i = 0; !protocol && i < b->n_servers; i++)
		if (config_starts_with(server_address(s, i), "http://"))
			config_error_why(r, server_address(s, i),
				"HTTP/2 applies to all servers of this backend",
				"an h2c:// address");
}

void config_finish_backend_transport(
	struct config_reader *r, const config_setting_t *s, struct config_backend *b)
{
	const config_setting_t *protocol = config_setting_get_member(s, "protocol");
	bool is_h2c = config_starts_with(protocol, "h2c");

	if (b->protocol == PROTOCOL_H2C && !is_h2c)
		imply_tls(r, s, protocol, &b->tls);
	for (size_t i = 0; i < b->n_servers; i++)
		if (config_starts_with(server_address(s, i), "https://"))
			imply_tls(r, s, server_address(s, i), &b->tls);
	b->picks_protocol = !protocol;
	imply_h2c(r, s, b);
	if (b->tls && is_h2c)
		config_error(r, protocol,
			"found %s, but this backend uses TLS; write protocol = \"h2\";",
			config_found(r, protocol));
	for (size_t i = 0; i < b->n_servers; i++) {
		const struct config_server *server = &b->servers[i];

		if (b->tls && (config_starts_with(server_address(s, i), "http://") ||
				      config_starts_with(server_address(s, i), "h2c://")))
			config_error_why(r, server_address(s, i),
				"TLS applies to all servers of this backend",
				b->tls->certificate
					? "an https:// address; a site's certificate for its "
					  "visitors belongs in \"certificates\", not \"tls\""
					: "an https:// address");
		if (server->addr.family == AF_UNIX && (server->health_port || b->health.port))
			config_error(r, server_address(s, i),
				"a UNIX socket cannot have a health.port; remove that key");
	}
}

void config_finish_redis_transport(
	struct config_reader *r, const config_setting_t *s, struct config_redis *redis)
{
	const config_setting_t *address = config_setting_get_member(s, "address");

	if (config_starts_with(address, "rediss://"))
		imply_tls(r, s, address, &redis->tls);
}

/* The upper bounds are the kernel's. */
static const struct config_key keepalive_keys[] = {
	CONFIG_KEY_DURATION("idle", stream_keepalive, idle_ms, 0, 32767000, .can_be_off = true),
	CONFIG_KEY_DURATION("interval", stream_keepalive, interval_ms, 1000, 32767000),
	CONFIG_KEY_NUMBER("count", stream_keepalive, count, 1, 127),
	{0},
};

void config_read_keepalive(struct config_reader *r, const config_setting_t *s, void *to)
{
	struct stream_keepalive *k = arena_alloc(r->config->arena, sizeof(*k));

	*k = stream_keepalive_default;
	if (config_boolean(s) == 0)
		k->idle_ms = 0;
	else
		config_read_group(r, s, keepalive_keys, k);
	*(const struct stream_keepalive **)to = k;
}
