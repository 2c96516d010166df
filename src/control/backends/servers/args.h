/* Parses the arguments of server commands, with HAProxy's error messages. */
#ifndef CONTROL_BACKENDS_SERVERS_ARGS_H
#define CONTROL_BACKENDS_SERVERS_ARGS_H

#include "config/config.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum { SERVER_WEIGHT_MAX = 256 };

/* Parses a decimal number from 0 to `max`. */
bool server_args_number(const char *word, uint32_t max, uint32_t *ret);

/* Parses "5", or "50%" of `initial`. Returns NULL or an error message. */
const char *server_args_weight(const char *word, uint32_t initial, uint32_t *ret);

enum server_args_change { SERVER_ARGS_SAME, SERVER_ARGS_CHANGED, SERVER_ARGS_INVALID };

/* Applies "ADDRESS [port PORT]" to *addr and describes the change or the error. `args` ends with
 * "". */
enum server_args_change server_args_addr(
	const char *const *args, struct addr *addr, char *message, size_t message_size);

/* Parses "ADDRESS:PORT" and the options of `add server`. `args` ends with "". *ret borrows
 * `name`. */
bool server_args_new(const char *name, const char *const *args, struct config_server *ret,
	char *error, size_t error_size);

#endif
