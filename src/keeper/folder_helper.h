/* One aegislb-files process, as the keeper sees it (doc/internals/static-files.md). No call waits for that
 * process without a bound. One thread at a time may use a helper. */
#ifndef KEEPER_FOLDER_HELPER_H
#define KEEPER_FOLDER_HELPER_H

#include <stdbool.h>

struct folder_helper;

struct folder_helper_setup {
	const char *program, *path;
	int root;
	bool has_landlock;
	void (*on_exit)(void); /* runs on a thread of its own, after the state has changed */
};

/* Returns 0 or a negative errno. Borrows the strings and `root` only for the call. */
int folder_helper_start(const struct folder_helper_setup *setup, struct folder_helper **ret);

/* Returns the serving process's end of a new connection, or a negative errno. -EAGAIN means that the helper's
 * queue is full, and -EPIPE that it has exited or is about to. */
int folder_helper_connect(struct folder_helper *h);

/* Waits at most that long for room in the queue, or for the exit. The second returns whether it has exited. */
void folder_helper_await_room(const struct folder_helper *h, int ms);
bool folder_helper_await_exit(const struct folder_helper *h, int ms);

/* Tests whether it has left a message unread for seconds, and sends one for the next call to judge. */
bool folder_helper_hangs(struct folder_helper *h);

enum folder_helper_state { FOLDER_HELPER_RUNNING, FOLDER_HELPER_ENDED, FOLDER_HELPER_FAILED };
enum folder_helper_state folder_helper_state(const struct folder_helper *h);

/* Frees `h`, which may be NULL. The process finishes its downloads and exits, or is killed if it hangs. */
void folder_helper_dismiss(struct folder_helper *h);

#endif
