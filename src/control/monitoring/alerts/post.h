/* Runs one HTTP request in a child process, so that the daemon neither links libcurl nor waits for
 * a service. src/alert/main.c describes the request and the response. */
#ifndef CONTROL_MONITORING_ALERTS_POST_H
#define CONTROL_MONITORING_ALERTS_POST_H

#include <jansson.h>

struct event_base;
struct post;

/* Borrows `response`, which is NULL if the program wrote none. May call post_free(). */
typedef void post_done(void *arg, const json_t *response);

/* Starts aegislb-alert, and calls `done` once, from the loop. Borrows its path `program` for messages.
 * Returns NULL and sets errno on failure. */
struct post *post_start(struct event_base *base, const char *program, const json_t *request,
	post_done *done, void *arg);

/* Kills the program if it is still running. Accepts NULL. */
void post_free(struct post *p);

#endif
