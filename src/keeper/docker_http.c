#include "keeper/docker_http.h"

#include "config/discovered/discovery.h"
#include "http/bytes.h"
#include "http/flow.h"
#include "http/get.h"
#include "http/reply.h"
#include "net/unix_addr.h"

#include <errno.h>
#include <event2/buffer.h>
#include <event2/bufferevent.h>
#include <event2/event.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

enum {
	READ_MAX = 65536, /* buffer limit; exceeds any header block or chunk line */
	MOVE_MAX = 16384,
	API_MINOR_MAX = 52,
};

struct docker_http {
	struct event_base *base;
	struct docker_engine *engine;
	char path[DOCKER_PATH_MAX];
	struct bufferevent *bev;
	const struct docker_hooks *hooks;
	void *arg;
	size_t max, taken;
	bool has_begun;
	unsigned api_minor, attempts;
	struct http_head head;
	struct http_flow body;
	char why[144]; /* formatted reason for end() */
};

static const struct timeval timeout = {DOCKER_WAIT_S, 0};

static bool send_request(struct docker_http *q);

void docker_http_cancel(struct docker_http *q)
{
	if (!q)
		return;
	if (q->bev)
		bufferevent_free(q->bev);
	free(q);
}

static void end(struct docker_http *q, const char *why)
{
	const struct docker_hooks *hooks = q->hooks;
	void *arg = q->arg;

	if (q->bev)
		bufferevent_free(q->bev);
	hooks->ended(arg, why);
	free(q);
}

/* Returns the unconsumed input as one span. */
static struct span input_of(const struct docker_http *q)
{
	struct evbuffer *in = bufferevent_get_input(q->bev);

	return span_of(evbuffer_pullup(in, -1), evbuffer_get_length(in));
}

static void begin_body(struct docker_http *q, struct http_body body)
{
	evbuffer_drain(bufferevent_get_input(q->bev), q->head.len);
	http_flow_begin(&q->body, body, false);
	q->has_begun = true;
	if (q->max == DOCKER_ENDLESS)
		bufferevent_set_timeouts(q->bev, NULL, NULL);
	if (q->hooks->began)
		q->hooks->began(q->arg);
}

/* Returns N of the engine's API version 1.N, or 0 if the response is from a proxy. */
static unsigned read_version(struct docker_http *q, struct span head)
{
	unsigned minor = 0;

	for (unsigned i = 0; i < q->head.n_fields; i++) {
		struct span name = http_part(head, q->head.fields[i].name);
		struct span value = http_part(head, q->head.fields[i].value);

		/* A line break follows the value and ends the number. */
		if (http_is(name, "Api-Version") && value.n > 2 && memcmp(value.p, "1.", 2) == 0)
			minor = (unsigned)strtoul((const char *)value.p + 2, NULL, 10);
		q->engine->is_podman |= http_is(name, "Libpod-Api-Version");
	}
	return minor;
}

/* Repeats a refused request with the version that the engine offers, or with those that proxies
 * admit. Returns an error string if none is left. */
static const char *retry(struct docker_http *q, unsigned status, unsigned offered)
{
	static const unsigned versions[] = {44, 41, 24, 0};
	bool is_denied = !offered && status >= 400 && status < 500;

	if (!q->why[0])
		snprintf(q->why, sizeof(q->why), "GET %.*s: responded with status %u",
			(int)strcspn(q->path, "?"), q->path, status);
	if (q->attempts == sizeof(versions) / sizeof(versions[0]) ||
		!(is_denied || (status == 400 && offered != q->api_minor))) {
		q->engine->is_denied = is_denied;
		return q->why;
	}
	q->api_minor = offered ? offered : versions[q->attempts];
	q->attempts++;
	bufferevent_free(q->bev);
	return send_request(q) ? NULL : strerror(errno);
}

/* Returns an error string, or NULL if the headers are valid or incomplete. */
static const char *read_head(struct docker_http *q)
{
	struct span in = input_of(q);
	enum http_head_status status = http_head_parse(&q->head, in);
	struct http_reply reply = {0};
	const char *error;
	unsigned offered;

	if (status == HTTP_HEAD_MORE)
		return NULL;
	if (status == HTTP_HEAD_BAD)
		return q->head.error;
	if (!http_reply_validate(&q->head, in, (struct http_asked){0}, &reply, &error))
		return error;
	q->engine->has_responded = true;
	offered = read_version(q, in);
	if (reply.status != 200)
		return retry(q, reply.status, offered);
	q->engine->api_minor = q->api_minor;
	if (q->api_minor == 0 && q->attempts == 0)
		q->engine->api_minor = offered < API_MINOR_MAX ? offered : API_MINOR_MAX;
	begin_body(q, reply.body);
	return NULL;
}

static const char *read_body(struct docker_http *q)
{
	struct span in = input_of(q);
	size_t before = in.n, n;
	uint8_t out[MOVE_MAX];

	do {
		n = http_flow_move(&q->body, &in, out, sizeof(out));
		q->taken += n;
		if (q->max != DOCKER_ENDLESS && q->taken > q->max) {
			snprintf(q->why, sizeof(q->why), "response exceeds %u MiB",
				(unsigned)(q->max >> 20));
			return q->why;
		}
		if (n > 0)
			q->hooks->data(q->arg, span_of(out, n));
	} while (n > 0);
	evbuffer_drain(bufferevent_get_input(q->bev), before - in.n);
	return q->body.error;
}

static void on_read(struct bufferevent *bev, void *arg)
{
	struct docker_http *q = arg;
	const char *why = q->has_begun ? NULL : read_head(q);

	(void)bev;
	if (!why && q->has_begun)
		why = read_body(q);
	if (why || q->body.done)
		end(q, why);
}

static void on_event(struct bufferevent *bev, short what, void *arg)
{
	struct docker_http *q = arg;
	uint8_t last[HTTP_FLOW_OVERHEAD];
	int error = errno;

	(void)bev;
	if (what & BEV_EVENT_TIMEOUT) {
		end(q, "request timed out");
		return;
	}
	if (what & BEV_EVENT_ERROR) {
		end(q, strerror(error));
		return;
	}
	if (q->has_begun)
		http_flow_close(&q->body, span_of(NULL, 0), last);
	end(q, q->has_begun && q->body.done ? NULL : "connection closed");
}

/* Returns -1 and sets errno on failure. A UNIX socket connects or fails immediately. */
static int open_socket(const char *path)
{
	int fd = unix_addr_connect(path);

	if (fd >= 0)
		return fd;
	errno = -fd;
	return -1;
}

/* Keepalive detects an event stream whose peer has vanished. */
static int open_tcp(const struct addr *addr)
{
	static const int on = 1, idle_s = DOCKER_WAIT_S;
	struct sockaddr_storage to;
	socklen_t size = addr_to_sockaddr(addr, &to);
	int fd = socket(to.ss_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0), error;

	if (fd < 0)
		return -1;
	setsockopt(fd, SOL_SOCKET, SO_KEEPALIVE, &on, sizeof(on));
	setsockopt(fd, IPPROTO_TCP, TCP_KEEPIDLE, &idle_s, sizeof(idle_s));
	setsockopt(fd, IPPROTO_TCP, TCP_KEEPINTVL, &idle_s, sizeof(idle_s));
	if (connect(fd, (struct sockaddr *)&to, size) == 0 || errno == EINPROGRESS)
		return fd;
	error = errno;
	close(fd);
	errno = error;
	return -1;
}

/* Replaces q->bev with a new connection. Returns false and sets errno on failure. */
static bool send_request(struct docker_http *q)
{
	const char *socket = q->engine->socket;
	char target[DOCKER_PATH_MAX + 16], request[HTTP_GET_MAX];
	struct addr addr;
	int fd = config_docker_address(socket, &addr) ? open_tcp(&addr) : open_socket(socket);
	size_t n;

	q->engine->has_responded = false;
	q->bev = fd < 0 ? NULL : bufferevent_socket_new(q->base, fd, BEV_OPT_CLOSE_ON_FREE);
	if (!q->bev) {
		if (fd >= 0)
			close(fd);
		return false;
	}
	snprintf(target, sizeof(target), "/v1.%u%s", q->api_minor, q->path);
	n = http_get_write(&(struct http_get){span_str(q->api_minor ? target : q->path),
				   span_str("docker"), span_str("aegislb")},
		request, sizeof(request));
	http_head_begin(&q->head, HTTP_RESPONSE);
	bufferevent_setcb(q->bev, on_read, NULL, on_event, q);
	bufferevent_setwatermark(q->bev, EV_READ, 0, READ_MAX);
	bufferevent_set_timeouts(q->bev, &timeout, &timeout);
	return bufferevent_write(q->bev, request, n) == 0 &&
	       bufferevent_enable(q->bev, EV_READ | EV_WRITE) == 0;
}

struct docker_http *docker_http_get(struct event_base *base, struct docker_engine *engine,
	const char *path, size_t max, const struct docker_hooks *hooks, void *arg)
{
	struct docker_http *q = malloc(sizeof(*q));
	int error;

	if (!q)
		return NULL;
	*q = (struct docker_http){.base = base,
		.engine = engine,
		.hooks = hooks,
		.arg = arg,
		.max = max,
		.api_minor = engine->api_minor};
	snprintf(q->path, sizeof(q->path), "%s", path);
	if (send_request(q))
		return q;
	error = errno;
	docker_http_cancel(q);
	errno = error;
	return NULL;
}
