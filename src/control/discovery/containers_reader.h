/* Parses and completes Docker's container list on a temporary thread, because a long list would delay cluster
 * heartbeats. One job runs at a time. Call these functions on the control thread. */
#ifndef CONTROL_DISCOVERY_CONTAINERS_READER_H
#define CONTROL_DISCOVERY_CONTAINERS_READER_H

#include "control/discovery/containers.h"
#include "control/discovery/docker.h"
#include "expo/expo.h"

#include <stdbool.h>

struct containers_reader;
struct event_base;

/* Runs on the event loop and takes ownership of `c`, or is told `why` if that is NULL. */
typedef void containers_read_cb(void *arg, struct containers *c, const char *why);

/* NULL: out of memory. */
struct containers_reader *containers_reader_new(
	struct event_base *base, containers_read_cb *done, void *arg);
void containers_reader_free(struct containers_reader *r); /* NULL is allowed */

/* Takes the contents of `text` and starts a job. Returns 0, and `done` is called later, or an
 * errno. */
int containers_reader_begin(struct containers_reader *r, struct expo *text,
	const struct config_docker *settings, const struct docker_engine *engine);
bool containers_reader_is_busy(const struct containers_reader *r);

#endif
