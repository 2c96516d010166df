#include "config/middleware/status_actions.h"

#include "base/hostname.h"
#include "config/middleware/internal.h"

#include <string.h>

#define HOST_EXPECTED "a host name, without a scheme or wildcard"

/* A middleware group that no route uses holds the file, so it is polled and released like other
 * user files. */
static void read_users(struct config_reader *r, const config_setting_t *s, void *to)
{
	struct config_middleware *m = config_middleware_new(r);
	struct config_status_actions *actions = to;

	config_read_auth_users(r, s, &m->auth);
	actions->auth = &m->auth;
}

static void read_host(struct config_reader *r, const config_setting_t *s, void *to)
{
	const char *text = config_read_text(r, s, HOSTNAME_SIZE, HOST_EXPECTED);
	const char **host = to;
	char name[HOSTNAME_SIZE];

	if (text && hostname_normalize(span_str(text), name) > 0)
		*host = arena_printf(r->arena, "%s", name);
	else if (text)
		config_error_found(r, s, HOST_EXPECTED);
}

static const struct config_key keys[] = {
	{.name = "users",
		.type = CONFIG_OWN,
		.read = read_users,
		.required = true,
		.expected = "the path of a file of lines USER:HASH, as `aegisctl users add` writes "
			    "them"},
	{.name = "hosts",
		.type = CONFIG_LIST,
		.read = read_host,
		.max = 64,
		.expected = "a list of names",
		CONFIG_ELEMENTS(config_status_actions, hosts, n_hosts)},
	{0},
};

void config_read_status_actions(struct config_reader *r, const config_setting_t *s, void *to)
{
	config_read_group(r, s, keys, to);
}
