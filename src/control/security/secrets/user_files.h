/* Publishes the basic auth user files to the workers. The files are polled every two seconds. The
 * previous users stay only if users_reload() fails. */
#ifndef CONTROL_SECURITY_SECRETS_USER_FILES_H
#define CONTROL_SECURITY_SECRETS_USER_FILES_H

#include "control/core/process.h"

struct config_auth;
struct file_poller;
struct problems;
struct user_files;

struct user_files_deps {
	struct event_base *base;
	const struct process *process;
	struct servers *servers;
};

struct user_files *user_files_new(const struct user_files_deps *deps);

/* Accepts NULL. */
void user_files_free(struct user_files *f);

/* Polls the files. Call it once a second. */
void user_files_tick(struct user_files *f, struct file_poller *poller);

/* Checks the files now. */
void user_files_refresh(struct user_files *f);

/* Reports the files that are missing, unreadable or invalid. `f` may be NULL. */
void user_files_report_problems(const struct user_files *f, struct problems *list);

/* Returns the latest users of `auth`, valid until the next loop iteration. */
const struct users *user_files_current(const struct user_files *f, const struct config_auth *auth);

#endif
