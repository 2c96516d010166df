/* Reloads the configuration. A background thread parses the file, then `apply` takes effect
 * completely or not at all. A request during a reload is served by the next one, so it always
 * sees the file as of the request or later. */
#ifndef CONTROL_LIFECYCLE_RELOAD_H
#define CONTROL_LIFECYCLE_RELOAD_H

#include "base/list.h"
#include "config/config.h"

struct reload;

struct reload_deps {
	struct event_base *base;
	const struct process *process;
	struct event_log *events;
	struct workers *workers;
	struct sockets *sockets;
	struct qsbr *snapshots;
	struct load *load;
	struct certificates *certificates;
	struct discovery *discovery;
	struct resolver *resolver;
	struct access_log *access_log;
	/* Switches to `config` and takes ownership of it, or returns false and changes nothing. */
	bool (*apply)(void *arg, struct config *config, char *why, size_t why_size);
	void *arg;
};

struct reload *reload_new(const struct reload_deps *deps);

/* Accepts NULL. */
void reload_free(struct reload *r);

struct reload_waiter {
	struct list waits;
	/* Receives no errors on success. The lines are valid during the call. */
	void (*done)(void *arg, char *const *errors, size_t n_errors);
	void *arg;
};

/* Requests a reload. `origin` is for the log: "by SIGHUP". `waiter` may be NULL. */
void reload_request(struct reload *r, const char *origin, struct reload_waiter *waiter);

/* Requests a reload for service discovery. It reuses the last loaded text, because the file may
 * be half edited. */
void reload_discovered(struct reload *r, struct reload_waiter *waiter);

/* Cancels a wait. Safe after completion. */
static inline void reload_cancel_wait(struct reload_waiter *waiter)
{
	list_del(&waiter->waits);
}

/* Handles WORKER_EVENT_SOCKET_RELEASED. */
void reload_on_socket_released(struct reload *r, uint32_t socket);

/* Returns why the file was last refused, or NULL once a reload has succeeded. Accepts NULL. */
const char *reload_refusal(const struct reload *r);

/* Frees unused generations. Call once a second. */
void reload_tick(struct reload *r);

#endif
