/* Sends lines to syslog from the confined process, also while the keeper is stopped or dead.
 *
 * As in relay.h, one thread holds the datagram socket, and can only read and write. The keeper has the same
 * socket, and keeps it connected to /dev/log. Control thread only. */
#ifndef SANDBOX_SYSLOG_RELAY_H
#define SANDBOX_SYSLOG_RELAY_H

#include <stdbool.h>
#include <stdint.h>

enum { SYSLOG_DATAGRAM_MAX = 65536 + 64 };

/* Each message on the queue is this header and a datagram. */
struct syslog_header {
	uint64_t weight; /* the lines that are lost if the datagram is */
	uint64_t is_access;
};

struct syslog_losses {
	uint64_t lines;
	int error;	 /* the errno of the latest loss */
	bool is_failing; /* the latest datagram was lost */
};

/* Makes syslog_relay_start() return its error. Otherwise, only syslog_relay_open() does. */
void syslog_relay_require(void);

/* Starts the thread. Call it before filter_install(). Returns 0 or an errno. */
int syslog_relay_start(void);

/* Returns a new descriptor for the queue, or -1 with errno set. */
int syslog_relay_open(void);

/* Returns one log's losses since the last call. */
struct syslog_losses syslog_relay_collect(bool is_access);

/* Waits up to a second until the queued lines have left. */
void syslog_relay_flush(void);

#endif
