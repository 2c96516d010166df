/* Checks that the process can still open its files after it drops privileges. Reloads, upgrades
 * and certificate renewals open them again. */
#ifndef DAEMON_READABLE_H
#define DAEMON_READABLE_H

#include "config/config.h"

struct readable_visitor {
	void (*visit)(void *arg, const char *path, int error);
	void *arg;
	const char *_Atomic
		*progress; /* receives each configured path before its test; may be NULL */
};

/* Visits each unreadable or missing file, but at most one certificate per listener. Any thread. */
void readable_check(const struct config *c, const struct readable_visitor *report);

#endif
