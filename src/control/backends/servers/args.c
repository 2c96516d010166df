#include "control/backends/servers/args.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

bool server_args_number(const char *word, uint32_t max, uint32_t *ret)
{
	uint64_t n = 0;

	if (!*word)
		return false;
	for (; *word; word++) {
		if (*word < '0' || *word > '9')
			return false;
		n = n * 10 + (uint64_t)(*word - '0');
		if (n > max)
			return false;
	}
	*ret = (uint32_t)n;
	return true;
}

const char *server_args_weight(const char *word, uint32_t initial, uint32_t *ret)
{
	char *end;
	long n;

	if (!*word)
		return "Require <weight> or <weight%>.";
	n = strtol(word, &end, 10);
	if (end == word)
		return "Empty weight string empty or preceded by garbage";
	if (strcmp(end, "%") == 0) {
		if (n < 0)
			return "Relative weight must be positive.";
		n = n > 100 * SERVER_WEIGHT_MAX ? SERVER_WEIGHT_MAX : (long)initial * n / 100;
		*ret = (uint32_t)(n > SERVER_WEIGHT_MAX ? SERVER_WEIGHT_MAX : n);
		return NULL;
	}
	if (*end)
		return "Trailing garbage in weight string";
	if (n < 0 || n > SERVER_WEIGHT_MAX)
		return "Absolute weight can only be between 0 and 256 inclusive.";
	*ret = (uint32_t)n;
	return NULL;
}

/* --- set server … addr --- */

/* Appends to a string, truncating if needed. */
static void append(char *message, size_t size, const char *text)
{
	size_t n = strlen(message);

	snprintf(message + n, size - n, "%s%s", n ? ", " : "", text);
}

static bool change_ip(
	const char *word, struct addr *addr, bool *ret_changed, char *message, size_t size)
{
	char old[ADDR_TEXT_MAX], new[ADDR_TEXT_MAX], text[192];
	struct addr ip;

	if (!addr_parse_ip(word, &ip)) {
		snprintf(text, sizeof(text), "Invalid addr '%.64s'", word);
		append(message, size, text);
		return false;
	}
	ip.port = addr->port;
	if (addr_eq(&ip, addr)) {
		append(message, size, "no need to change the addr");
		return true;
	}
	snprintf(text, sizeof(text), "IP changed from '%s' to '%s'", addr_format_ip(addr, old),
		addr_format_ip(&ip, new));
	append(message, size, text);
	*addr = ip;
	*ret_changed = true;
	return true;
}

static bool change_port(
	const char *word, struct addr *addr, bool *ret_changed, char *message, size_t size)
{
	uint32_t port;
	char text[128];

	if (!server_args_number(word, 65535, &port) || port == 0) {
		snprintf(text, sizeof(text), "problem converting port '%.32s' to an int", word);
		append(message, size, text);
		return false;
	}
	if (port == addr->port) {
		append(message, size, "no need to change the port");
		return true;
	}
	snprintf(text, sizeof(text), "port changed from '%u' to '%u'", addr->port, port);
	append(message, size, text);
	addr->port = (uint16_t)port;
	*ret_changed = true;
	return true;
}

enum server_args_change server_args_addr(
	const char *const *args, struct addr *addr, char *message, size_t message_size)
{
	bool changed = false;

	message[0] = '\0';
	if (!change_ip(args[0], addr, &changed, message, message_size))
		return SERVER_ARGS_INVALID;
	if (strcmp(args[1], "port") == 0 &&
		!change_port(args[2], addr, &changed, message, message_size))
		return SERVER_ARGS_INVALID;
	return changed ? SERVER_ARGS_CHANGED : SERVER_ARGS_SAME;
}

/* --- add server --- */

static bool check_name(const char *name, char *error, size_t error_size)
{
	static const char allowed[] =
		"abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_.:";
	size_t n = strspn(name, allowed);

	if (name[0] == '\0' || strlen(name) > 63) {
		snprintf(error, error_size, "a server name has 1 to 63 characters.");
		return false;
	}
	if (name[n] == '\0')
		return true;
	if (name[n] < ' ' || name[n] > '~')
		snprintf(error, error_size,
			"a server name is made of letters, digits and '-', '_', '.', ':'.");
	else
		snprintf(error, error_size, "character '%c' is not permitted in server name '%s'.",
			name[n], name);
	return false;
}

static bool parse_duration(const char *word, uint64_t *ret_ms)
{
	static const struct {
		const char *unit;
		uint64_t ms;
	} units[] = {{"", 1}, {"ms", 1}, {"s", 1000}, {"m", 60000}, {"h", 3600000}};
	char digits[16];
	size_t n = strspn(word, "0123456789");
	uint32_t number;

	snprintf(digits, sizeof(digits), "%.*s", (int)n, word);
	if (n >= sizeof(digits) || !server_args_number(digits, UINT32_MAX, &number))
		return false;
	for (size_t i = 0; i < sizeof(units) / sizeof(units[0]); i++)
		if (strcmp(word + n, units[i].unit) == 0) {
			*ret_ms = number * units[i].ms;
			return true;
		}
	return false;
}

/* Returns the words consumed (1 or 2), 0 for an unknown option, or -1 for an invalid value. */
static int take_option(const char *const *args, struct config_server *s)
{
	uint32_t n = 0;

	if (strcmp(args[0], "check") == 0)
		return 1; /* servers use their backend's health settings */
	if (strcmp(args[0], "backup") == 0) {
		s->backup = true;
		return 1;
	}
	if (strcmp(args[0], "weight") == 0)
		return server_args_number(args[1], SERVER_WEIGHT_MAX, &s->weight) ? 2 : -1;
	if (strcmp(args[0], "maxconn") == 0)
		return server_args_number(args[1], UINT32_MAX, &s->max_connections) ? 2 : -1;
	if (strcmp(args[0], "slowstart") == 0)
		return parse_duration(args[1], &s->slow_start_ms) ? 2 : -1;
	if (strcmp(args[0], "port") == 0) {
		if (!server_args_number(args[1], 65535, &n) || n == 0)
			return -1;
		s->health_port = (uint16_t)n;
		return 2;
	}
	return 0;
}

bool server_args_new(const char *name, const char *const *args, struct config_server *ret,
	char *error, size_t error_size)
{
	*ret = (struct config_server){.name = name, .weight = 1};
	if (!args[0][0]) {
		snprintf(error, error_size,
			"'server' expects <name> and <addr>[:<port>] as arguments.");
		return false;
	}
	if (!check_name(name, error, error_size))
		return false;
	if (!addr_parse(args[0], false, &ret->addr)) {
		snprintf(error, error_size,
			"'server %s' : invalid address: '%.64s'; expected ADDRESS:PORT.", name,
			args[0]);
		return false;
	}
	for (args++; args[0][0];) {
		int taken = take_option(args, ret);

		if (taken > 0) {
			args += taken;
			continue;
		}
		if (taken == 0)
			snprintf(error, error_size, "unknown keyword '%.64s'.", args[0]);
		else
			snprintf(error, error_size, "'%.64s' : invalid value '%.64s'.", args[0],
				args[1]);
		return false;
	}
	return true;
}
