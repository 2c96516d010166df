/* A non-blocking GET request to the Docker Engine's UNIX or TCP socket. It belongs to the thread of its event base.
 *
 * A request that the engine or a socket proxy refuses is repeated with other API versions.
 *
 * began(), which may be NULL, reports a 200 response, and data() delivers its body in pieces. ended() is called
 * once, with a NULL `why` if the response was complete, and the request is then freed. No hook
 * runs before docker_http_get() returns or after docker_http_cancel(). Only ended() may start or cancel
 * requests. */
#ifndef KEEPER_DOCKER_HTTP_H
#define KEEPER_DOCKER_HTTP_H

#include "base/span.h"

struct event_base;
struct docker_http;

/* Requests update all members but the first. */
struct docker_engine {
	char socket[128];
	unsigned api_minor; /* paths start with /v1.N; 0: no version is known yet */
	bool is_podman;
	bool has_responded, is_denied; /* to the last request; only a socket proxy denies */
};

/* The results of the replies to KEEPER_DOCKER. A negative errno ends the request. */
enum docker_reply {
	DOCKER_CONNECTED = 1,
	DOCKER_ENGINE, /* with the struct docker_engine; it precedes each of the next two */
	DOCKER_BEGAN,
	DOCKER_ENDED, /* with the reason, unless the response is complete */
	DOCKER_DATA,
};

struct docker_hooks {
	void (*began)(void *arg);
	void (*data)(void *arg, struct span run);
	void (*ended)(void *arg, const char *why);
};

enum { DOCKER_ENDLESS = 0, DOCKER_WAIT_S = 10, DOCKER_PATH_MAX = 400 };

/* Starts a request for the URL-encoded `path`, and borrows `engine` and `hooks`. A body over `max` bytes is
 * an error; DOCKER_ENDLESS means a stream without a size limit or idle timeout. Returns NULL and
 * sets errno on failure. */
struct docker_http *docker_http_get(struct event_base *base, struct docker_engine *engine,
	const char *path, size_t max, const struct docker_hooks *hooks, void *arg);
void docker_http_cancel(struct docker_http *q); /* NULL is allowed */

#endif
