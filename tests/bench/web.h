/* The response body and socket helpers that both ends of the HTTP workloads share. */
#ifndef BENCH_WEB_H
#define BENCH_WEB_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdnoreturn.h>

enum { WEB_PERIOD = 251, WEB_BLOCK = 256 * 1024, WEB_FD_MAX = 16384 };

/* Returns WEB_BLOCK bytes of the body, starting at offset `from`. */
const uint8_t *web_body(uint64_t from);

/* Counts the heads that end in these bytes: "\r\n\r\n". *state is 0 before the first byte. */
unsigned web_count_heads(uint8_t *state, const uint8_t *bytes, size_t n);

/* Parses a command-line number, and exits if it is invalid. */
uint64_t web_number(const char *text);

noreturn void web_fail(const char *what);

/* Registers the socket for edge-triggered reading and writing. */
bool web_watch(int epoll, int fd);

#endif
