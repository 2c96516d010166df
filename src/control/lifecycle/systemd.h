/* Sends sd_notify(3) messages to $NOTIFY_SOCKET, if it is set. A send blocks for at most 100 ms. */
#ifndef CONTROL_LIFECYCLE_SYSTEMD_H
#define CONTROL_LIFECYCLE_SYSTEMD_H

#include <stdint.h>

/* Report readiness and the start of a reload. Both do nothing after notify_stopping() or
 * notify_successor(). */
void notify_ready(void);
void notify_reloading(void);
void notify_stopping(void);

/* Extends the unit's current timeout to `ms` from now. */
void notify_extend_timeout(uint64_t ms);

/* Sets the status line of `systemctl status`, which lasts until the next start. */
void notify_status(const char *line);

/* Makes `pid` the service's main process. */
void notify_successor(int pid);

/* Triggers the watchdog, so that systemd restarts the service. */
void notify_failure(void);

/* Passes on a message from a supervised process. */
void notify_relay(const char *state);

/* Reports that the control loop and all workers make progress. */
void notify_watchdog(void);

/* Returns a socket that is connected to the service manager, or -1. */
int notify_connect(void);

#endif
