/*
 * The traffic pattern of one connection. The load generator and the sink get the same one, so each
 * can verify the other's counts.
 *
 * The client sends a hello of `hello` bytes, and the server responds with `first` bytes. Then,
 * `rounds` times, the client sends `message` bytes and the server responds with `answer` bytes. The
 * client closes at the end. With `server_closes`, the server closes after its first response.
 */
#ifndef BENCH_EXCHANGE_H
#define BENCH_EXCHANGE_H

#include "base/span.h"

struct exchange {
	uint64_t hello, first, rounds, message, answer;
	uint64_t server_closes; /* 0 or 1 */
};

/*
 * Parses "hello=517,first=1024,server_closes=1" in place. Omitted values are 0. On an error, it
 * prints a message and returns false.
 */
bool exchange_parse(struct exchange *x, char *text);

enum talk {
	TALK_DONE,   /* nothing is left */
	TALK_WAIT,   /* the socket would block */
	TALK_CLOSED, /* the other end has closed */
	TALK_FAILED, /* a reset or another error */
};

/* Sends *left bytes, ending with the end of `source`, and repeats `source` if necessary. */
enum talk talk_send(int fd, struct span source, uint64_t *left);

/* Receives and discards *left bytes. */
enum talk talk_skip(int fd, uint64_t *left);

/* Returns 256 KiB of filler data. */
struct span talk_block(void);

/* Maps the errno of a failed socket call to a result. */
enum talk talk_error(void);

#endif
