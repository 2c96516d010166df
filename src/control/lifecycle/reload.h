/* Reloads the configuration. A background thread parses the file, which then takes effect
 * completely or not at all. A request during a reload is served by the next one, so it always
 * sees the file as of the request or later. */
#ifndef CONTROL_LIFECYCLE_RELOAD_H
#define CONTROL_LIFECYCLE_RELOAD_H

#include "base/list.h"
#include "config/config.h"
#include "control/core/process.h"

struct reload_deps {
	struct event_base *base;
	const struct process *process;
	struct load *load;
	struct qsbr *snapshots;
	struct event_log *event_log;
	struct workers *workers;
	struct resolver *resolver;
	struct sockets *sockets;
	struct certificates *certificates;
	struct acme *acme;
	struct access_log *access_log;
	struct discovery *discovery;
	/* Switches all subsystems to `config` and takes ownership of it, or returns false and changes nothing.
	 * With `is_check`, it only finds out whether it could. */
	bool (*apply)(void *arg, struct config *config, bool is_check, char *why, size_t why_size);
	void *arg;
};

struct reload *reload_new(const struct reload_deps *deps);

/* Accepts NULL. */
void reload_free(struct reload *r);

struct reload_waiter {
	struct list waits;
	/* Receives no errors on success. The lines are valid during the call. */
	void (*done)(void *arg, char *const *errors, size_t n_errors);
	/* Receives the warnings of a successful reload, just before `done`. May be NULL. */
	void (*warn)(void *arg, char *const *warnings, size_t n_warnings);
	void *arg;
};

/* Requests a reload. `origin` is for the log: "by SIGHUP". `waiter` may be NULL. */
void reload_request(struct reload *r, const char *origin, struct reload_waiter *waiter);

/* Requests a reload for service discovery. It reuses the last loaded text, because the file may
 * be half edited. */
void reload_discovered(struct reload *r, struct reload_waiter *waiter);

/* Requests a reload of the last loaded text, which opens the ports that the start has left out. */
void reload_again(struct reload *r, const char *origin);

/* Loads or checks a revision of the shared configuration, with the last loaded text of the local file. */
struct reload_revision {
	struct span revision; /* see config_load_revision() */
	bool is_check;	      /* prepare everything, such as the ports, and change nothing */
	/* Receives the configuration and its warnings, or NULL and the errors. Both are valid during the call. */
	void (*done)(void *arg, const struct config *config, char *const *lines, size_t n_lines);
	void *arg;
};

/* Requests that, ahead of other reloads. One request may be open at a time. It and its bytes are borrowed
 * until `done`, which may be called at once. Errors are not logged. */
void reload_revision(struct reload *r, const struct reload_revision *request);

/* Withdraws the open request, if any, without calling `done`. The loop must not run again. */
void reload_cancel_revision(struct reload *r);

/* Returns whether the reload in progress was requested by reload_revision(). */
bool reload_is_for_revision(const struct reload *r);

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
