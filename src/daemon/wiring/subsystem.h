/* The contract between the daemon and the subsystems of the control thread. doc/internals/extending.md has an example.
 *
 * A subsystem has a row in control/core/subsystem_list.h, and a descriptor in this folder. The descriptor's file may
 * include any folder of src/control, and passes the subsystem its dependencies and callbacks. */
#ifndef DAEMON_WIRING_SUBSYSTEM_H
#define DAEMON_WIRING_SUBSYSTEM_H

#include "control/core/subsystems.h"
#include "runtime/sockets/sockets.h"

struct mail;

/* Every member is optional. The hooks run on the control thread, in the order of the list unless stated otherwise.
 * If a subsystem has `free` and its member is NULL, it is closed, and only `open` and `commands` apply. */
struct subsystem {
	/* Creates s->NAME. It may use the earlier subsystems. Returning false fails the start. */
	bool (*open)(struct subsystems *s);
	bool is_early; /* opens before the workers exist; such rows come first */
	/* All subsystems are open. */
	void (*start)(struct subsystems *s);
	/* The workers accept clients. */
	void (*serve)(struct subsystems *s);
	/* Called once a second. */
	void (*tick)(struct subsystems *s);

	/* Does the part of a reload that can fail, and changes nothing. Returns the argument of `commit` or
	 * `abort`, or NULL to refuse the reload. `abort` runs in reverse order. */
	void *(*prepare)(struct subsystems *s, struct generation *next);
	void (*abort)(struct subsystems *s, void *prepared);
	/* The three rounds of an accepted reload, which cannot fail. s->process has the new configuration.
	 * `commit` installs the prepared resources, and `configure` may rely on all of them. Their changes to
	 * servers reach the workers as one snapshot, before `reloaded` runs for the rows after `servers`. */
	void (*commit)(struct subsystems *s, void *prepared);
	void (*configure)(struct subsystems *s);
	void (*reloaded)(struct subsystems *s);

	/* Reports the current problems (control/core/problems/problems.h). */
	void (*problems)(const struct subsystems *s, struct problems *list);
	/* Ends with a zeroed row. The handlers find the subsystems in cmd->deps. */
	const struct command_def *commands;
	/* Writes complete metric families (control/core/metrics_writer.h). */
	void (*metrics)(struct metrics_writer *w);

	/* Hot upgrade, in the old process. `save` adds members to `state`. It runs before the new process opens
	 * its subsystems, and again before it takes over. Either process may be of another release. */
	void (*save)(const struct subsystems *s, json_t *state);
	/* Passes each listening socket to `give`. Returns the first nonzero result. */
	int (*each_socket)(const struct subsystems *s, sockets_give *give, void *arg);
	/* The new process is serving, so this one must drain. */
	void (*hand_over)(struct subsystems *s, sockets_is_taken *is_taken, const void *taken);
	/* Hot upgrade, in the new process: it has taken over, and s->saved has the final state. */
	void (*join)(struct subsystems *s);

	/* Both run in reverse order, after the workers have stopped, and also after a failed start. `stop` drops
	 * the references to later subsystems, before any is freed. */
	void (*stop)(struct subsystems *s);
	void (*free)(struct subsystems *s);
};

#define SUBSYSTEM_DECLARATION(name) extern const struct subsystem name##_subsystem;
SUBSYSTEMS(SUBSYSTEM_DECLARATION)

/* Define a static `hook` that only passes s->member to `function`. The third defines free_NAME() for NAME_free(). */
#define SUBSYSTEM_HOOK(hook, function, member)                                                     \
	static void hook(struct subsystems *s)                                                     \
	{                                                                                          \
		function(s->member);                                                               \
	}
#define SUBSYSTEM_PROBLEMS(hook, function, member)                                                 \
	static void hook(const struct subsystems *s, struct problems *list)                        \
	{                                                                                          \
		function(s->member, list);                                                         \
	}
#define SUBSYSTEM_FREE(name) SUBSYSTEM_HOOK(free_##name, name##_free, name)

/* Defines a `tick` hook that also passes the file poller, which exists only once all rows are open. */
#define SUBSYSTEM_POLL(hook, function, member)                                                     \
	static void hook(struct subsystems *s)                                                     \
	{                                                                                          \
		function(s->member, s->file_poller);                                               \
	}

/* Defines open_NAME() for a NAME_new() that takes only a `struct NAME_deps`. The arguments are its members. */
#define SUBSYSTEM_OPEN(name, ...)                                                                  \
	static bool open_##name(struct subsystems *s)                                              \
	{                                                                                          \
		s->name = name##_new(&(struct name##_deps){__VA_ARGS__});                          \
		return s->name != NULL;                                                            \
	}

enum subsystem_round {
	SUBSYSTEM_START,
	SUBSYSTEM_SERVE,
	SUBSYSTEM_TICK,
	SUBSYSTEM_CONFIGURE,
	SUBSYSTEM_RELOADED,
	SUBSYSTEM_JOIN,
};

/* Sets s->commands and s->write_metrics. */
void subsystems_init(struct subsystems *s);

/* Each function runs the hook of the same name for all subsystems. subsystems_open() opens the early
 * ones or the others. Abort also after a failed subsystems_prepare(). `prepared` has SUBSYSTEM_ROWS
 * zeroed entries. subsystems_free() also runs `stop`. */
bool subsystems_open(struct subsystems *s, bool early);
void subsystems_run(struct subsystems *s, enum subsystem_round round);
bool subsystems_prepare(struct subsystems *s, struct generation *next, void **prepared);
void subsystems_abort(struct subsystems *s, void **prepared);
void subsystems_commit(struct subsystems *s, void **prepared);
void subsystems_problems(void *subsystems, struct problems *list);
void subsystems_save(void *subsystems, json_t *state);
int subsystems_each_socket(void *subsystems, sockets_give *give, void *arg);
void subsystems_hand_over(void *subsystems, sockets_is_taken *is_taken, const void *taken);
void subsystems_free(struct subsystems *s);

/* Implements reload_deps.apply (reconfigure.c). */
bool subsystems_reconfigure(
	void *subsystems, struct config *config, bool is_check, char *why, size_t why_size);

/* worker_events.c: mailbox callbacks that dispatch, or free, a batch of worker events. The
 * latter still counts the failures in it, unless `failures` is NULL. */
void control_on_worker_events(struct mail *batch, void *subsystems);
void control_drop_worker_events(struct mail *batch, void *failures);

/* dns.c: passes the peers to the cluster and the VIP election if they changed, or with `force`. */
void dns_peers_apply(const struct subsystems *s, bool force);
/* dns.c: returns the cluster's settings with the peers' names resolved. */
struct config_cluster dns_peers_cluster(const struct subsystems *s);

#endif
