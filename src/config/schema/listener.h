/* Reads a listener with its addresses, limits and routes. */
#ifndef CONFIG_SCHEMA_LISTENER_H
#define CONFIG_SCHEMA_LISTENER_H

#include "config/forms/short_forms.h"
#include "config/schema/address.h"
#include "config/schema/transport.h"

#define CONFIG_LISTENERS_EXPECTED "a list of listeners"

/* Fills a struct config_listener. The backends must have been read, because routes refer to them. */
void config_read_listener(struct config_reader *r, const config_setting_t *s, void *to);

/* --- what listeners of all modes share --- */

enum {
	CONFIG_BINDS_MAX = 64,
	/* An access record carries the route's index in 16 bits, with a sign. */
	CONFIG_ROUTES_MAX = 32767,
	CONFIG_HOST_NAMES_MAX = 65535,
};

extern const struct config_word config_modes[];

/* The table rows common to all modes. */
#define CONFIG_LISTENER_KEYS                                                                       \
	{.name = "name",                                                                           \
		.type = CONFIG_NAME,                                                               \
		.required = true,                                                                  \
		.expected = "a name",                                                              \
		CONFIG_MEMBER(config_listener, name)},                                             \
		CONFIG_KEY_CHOICE("mode", config_listener, mode, config_modes),                    \
		{.name = "bind",                                                                   \
			.type = CONFIG_LIST,                                                       \
			.read = config_read_bind,                                                  \
			.required = true,                                                          \
			.min = 1,                                                                  \
			.max = CONFIG_BINDS_MAX,                                                   \
			.expected = "a list of addresses",                                         \
			CONFIG_ELEMENTS(config_listener, binds, n_binds)},                         \
		CONFIG_KEY_OWN(                                                                    \
			"tcp_keepalive", config_listener, tcp_keepalive, config_read_keepalive),   \
		CONFIG_KEY_ACCESS_LIST("allow", config_listener, allow, .min = 1),                 \
		CONFIG_KEY_ACCESS_LIST("deny", config_listener, deny),                             \
	{                                                                                          \
		.name = "accept_proxy", .type = CONFIG_OWN, .read = config_read_accept_proxy       \
	}

/* Reads an HTTP listener's connection limit into a struct config_rate_limit. */
void config_read_http_rate_limit(struct config_reader *r, const config_setting_t *s, void *to);

/* Returns the index of the named backend, or CONFIG_NO_BACKEND. */
int config_find_backend(struct config_reader *r, const char *name);

/* Reads a backend's name and stores its index in an int. */
void config_read_backend_name(struct config_reader *r, const config_setting_t *s, void *to);

/* Does the same for a key that only looks at the backend's health, and so may name a folder. */
void config_read_watched_backend(struct config_reader *r, const config_setting_t *s, void *to);

/* Reads a host name into a const char *, as lower-case ASCII. The routing table checks its syntax
 * later. */
void config_read_host_name(
	struct config_reader *r, const config_setting_t *s, const char *expected, void *to);

/* Tests whether the file sets this key in a listener's `timeouts`. Call it before reading the group. */
bool config_sets_timeout(const config_setting_t *listener, const char *key);

#endif
