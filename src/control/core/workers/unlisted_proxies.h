/* Remembers the unlisted proxies through which outsiders have passed an address list (runtime/unlisted_proxy.h). */
#ifndef CONTROL_CORE_WORKERS_UNLISTED_PROXIES_H
#define CONTROL_CORE_WORKERS_UNLISTED_PROXIES_H

#include "control/core/problems/problems.h"
#include "control/core/process.h"
#include "runtime/message.h"

enum { UNLISTED_PROXIES_MAX = 8 };

/* A zeroed struct is empty. */
struct unlisted_proxies {
	struct unlisted_proxy {
		struct addr address;
		uint16_t listener; /* slot */
		struct mono listed_until;
	} all[UNLISTED_PROXIES_MAX];
};

/* Records WORKER_EVENT_UNLISTED_PROXY, and logs a new proxy. The caller frees the event. */
void unlisted_proxies_on_event(
	struct unlisted_proxies *list, const struct process *process, const struct worker_event *r);

void unlisted_proxies_report(
	const struct unlisted_proxies *list, const struct process *process, struct problems *to);

#endif
