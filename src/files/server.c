#include "config-build.h"

#include "files/server.h"

#include "base/list.h"
#include "files/site.h"
#include "net/fdpass.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/sendfile.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

enum {
	EVENTS_MAX = 64,
	LINGER_MS = 1000,     /* without a connection, before the exit */
	HELD_MAX = 128 << 20, /* unsent bytes in memory, above which paused listings are aborted */
	LISTINGS_MAX = 256,   /* that wait for their next step */
	SENDFILE_MAX = 1 << 20,
};

struct connection {
	int fd;
	enum {
		CONNECTION_NEW,	    /* the keeper has just seen that the folder is current */
		CONNECTION_IDLE,    /* it has had a response */
		CONNECTION_LISTING, /* it waits for the next step of its listing */
		CONNECTION_SENDING, /* it waits for room in the socket */
	} state;
	struct textbuf head; /* only while it is incomplete */
	struct files_response response;
	size_t sent; /* of response.bytes */
	struct list node;
};

struct server {
	const struct files_folder *folder;
	struct stat root;
	struct files_site *site; /* its cursor lasts for the requests of one epoll_wait() */
	struct list connections; /* all but the listings, ordered by when they last sent */
	struct list listings;	 /* those in CONNECTION_LISTING; only the first takes steps */
	size_t n_listings;
	size_t held;	 /* the sum of all response.bytes */
	int spare;	 /* a descriptor to give up for the next connection; -1: none is accepted */
	bool has_keeper; /* false: it has withdrawn the folder, so no connection is kept open */
	bool is_confirmed; /* the path has led to the folder since the last epoll_wait() */
	bool is_outdated;  /* the idle connections are to be closed */
};

/* --- connections --- */

static bool is_unused(const struct server *s)
{
	return list_is_empty(&s->connections) && s->n_listings == 0;
}

static bool watch(const struct server *s, int operation, struct connection *c, uint32_t events)
{
	return epoll_ctl(s->folder->poller, operation, c->fd,
		       &(struct epoll_event){events, {.ptr = c}}) == 0;
}

static void drop_response(struct server *s, struct connection *c)
{
	s->held -= c->response.bytes.len;
	c->sent = 0;
	files_response_release(&c->response);
}

/* The keeper may still have a copy of a new descriptor, which would keep it in the poller. */
static void connection_free(struct server *s, struct connection *c)
{
	drop_response(s, c);
	textbuf_release(&c->head);
	list_del(&c->node);
	s->n_listings -= c->state == CONNECTION_LISTING;
	watch(s, EPOLL_CTL_DEL, c, 0);
	close(c->fd);
	free(c);
}

static void connection_add(struct server *s, int fd)
{
	struct connection *c = malloc(sizeof(*c));

	if (!c) {
		close(fd);
		return;
	}
	*c = (struct connection){.fd = fd, .response = FILES_NO_RESPONSE};
	list_add_tail(&s->connections, &c->node);
	if (!watch(s, EPOLL_CTL_ADD, c, EPOLLIN))
		connection_free(s, c);
}

static bool watch_keeper(const struct server *s, int operation)
{
	return epoll_ctl(s->folder->poller, operation, s->folder->keeper,
		       &(struct epoll_event){.events = EPOLLIN}) == 0;
}

/* The kernel would drop a connection for which no descriptor is free. With the spare one, its request gets an error
 * that names the cause. */
static void accept_connections(struct server *s)
{
	static struct fdpass_message m;
	int error;

	do {
		close(s->spare);
		error = fdpass_receive(s->folder->keeper, &m, 0);
		s->spare = dup(s->folder->root);
		for (size_t i = 0; !error && i < m.n_fds; i++)
			connection_add(s, m.fds[i]);
	} while ((error == 0 || error == -EMSGSIZE) && s->spare >= 0);
	if (error == -EAGAIN && s->spare >= 0)
		return;
	/* Either no descriptor is left, and take_spare() resumes later, or the keeper has closed its end. */
	watch_keeper(s, EPOLL_CTL_DEL);
	s->has_keeper = error == 0 || error == -EMSGSIZE || error == -EAGAIN;
	s->is_outdated = true;
}

/* Starts accepting, or resumes it after a lack of descriptors. */
static void take_spare(struct server *s)
{
	s->spare = dup(s->folder->root);
	if (s->spare >= 0)
		s->has_keeper = watch_keeper(s, EPOLL_CTL_ADD);
	else if (is_unused(s))
		s->has_keeper = false;
}

/* --- responses and requests; these return false if the connection must close --- */

/* Sends what the socket takes at once, so that a fast download does not keep others waiting. */
static bool send_some(struct connection *c)
{
	struct files_response *r = &c->response;
	ssize_t n;

	if (c->sent < r->bytes.len) {
		n = send(c->fd, r->bytes.buf + c->sent, r->bytes.len - c->sent, 0);
		if (n < 0)
			return errno == EAGAIN;
		c->sent += (size_t)n;
	}
	if (c->sent < r->bytes.len || r->left == 0)
		return true;
	if (c->state == CONNECTION_SENDING && files_is_overwritten(&r->overwrite, r->fd))
		return false;
	n = sendfile(c->fd, r->fd, &r->offset, r->left < SENDFILE_MAX ? r->left : SENDFILE_MAX);
	if (n <= 0) /* 0: the file has shrunk */
		return n < 0 && errno == EAGAIN;
	r->left -= (uint64_t)n;
	return true;
}

static void move_to_end(struct list *list, struct connection *c)
{
	list_del(&c->node);
	list_add_tail(list, &c->node);
}

static bool send_response(struct server *s, struct connection *c)
{
	struct files_response *r = &c->response;
	bool was_sending = c->state == CONNECTION_SENDING;

	if (r->bytes.failed || !send_some(c))
		return false;
	if (c->sent < r->bytes.len || r->left > 0) {
		c->state = CONNECTION_SENDING;
		move_to_end(&s->connections, c);
		if (was_sending)
			return true;
		/* This first call samples the content, with which the later ones compare. */
		if (r->left > 0 && files_is_overwritten(&r->overwrite, r->fd))
			return false;
		return watch(s, EPOLL_CTL_MOD, c, EPOLLOUT);
	}
	if (r->is_last || !s->has_keeper)
		return false;
	drop_response(s, c);
	c->state = CONNECTION_IDLE;
	return !was_sending || watch(s, EPOLL_CTL_MOD, c, EPOLLIN);
}

/* Without any event to wait for, the poller still reports that the proxy has closed the connection. */
static bool queue_listing(struct server *s, struct connection *c)
{
	c->state = CONNECTION_LISTING;
	move_to_end(&s->listings, c);
	s->n_listings++;
	return watch(s, EPOLL_CTL_MOD, c, 0);
}

/* The requests of one epoll_wait() have all arrived before this test, so one is enough. */
static bool is_current(struct server *s)
{
	struct stat now;

	if (!s->is_confirmed)
		s->is_confirmed = stat(s->folder->path, &now) == 0 &&
				  now.st_dev == s->root.st_dev && now.st_ino == s->root.st_ino;
	return s->is_confirmed;
}

/* The proxy repeats a request whose reused connection closes, and the keeper then finds the new folder. */
static bool respond(struct server *s, struct connection *c, const struct files_request *q)
{
	if (c->state != CONNECTION_NEW && !is_current(s)) {
		s->is_outdated = true;
		return false;
	}
	c->response = files_respond(s->site, q);
	textbuf_release(&c->head);
	if (c->response.listing && s->n_listings < LISTINGS_MAX)
		return queue_listing(s, c);
	if (c->response.listing)
		files_response_error(&c->response, FILES_CAUSE_BUSY);
	s->held += c->response.bytes.len;
	return send_response(s, c);
}

static bool read_request(struct server *s, struct connection *c)
{
	static uint8_t buffer[HTTP_HEAD_MAX], joined[HTTP_HEAD_MAX];
	ssize_t n = recv(c->fd, buffer, sizeof(buffer), 0);
	struct span bytes = span_of(buffer, (size_t)n);
	enum http_head_status status;
	struct files_request q;

	if (n <= 0)
		return n < 0 && errno == EAGAIN;
	if (c->head.len > 0) {
		textbuf_span(&c->head, bytes);
		bytes = span_of(c->head.buf, c->head.len);
	}
	status = files_request_parse(bytes, joined, &q);
	if (status != HTTP_HEAD_MORE)
		return respond(s, c, status == HTTP_HEAD_DONE ? &q : NULL);
	if (c->head.len == 0)
		textbuf_span(&c->head, bytes);
	return !c->head.failed;
}

/* --- the loop --- */

static void on_ready(struct server *s, struct connection *c)
{
	if (!c)
		accept_connections(s);
	else if (c->state == CONNECTION_LISTING ||
		 !(c->state == CONNECTION_SENDING ? send_response(s, c) : read_request(s, c)))
		connection_free(s, c);
}

static void step_listing(struct server *s)
{
	struct connection *c = container_of(s->listings.next, struct connection, node);

	files_response_list(&c->response);
	if (c->response.listing)
		return;
	s->held += c->response.bytes.len;
	s->n_listings--;
	c->state = CONNECTION_SENDING;
	move_to_end(&s->connections, c);
	if (!watch(s, EPOLL_CTL_MOD, c, EPOLLOUT))
		connection_free(s, c);
}

/* Aborts the listings whose clients have not read for the longest time. */
static void make_room(struct server *s)
{
	list_for_each_safe (it, &s->connections) {
		struct connection *c = container_of(it, struct connection, node);

		if (s->held <= HELD_MAX)
			return;
		/* A listing has no file. The only one that is held may have any size. */
		if (c->state == CONNECTION_SENDING && c->response.fd < 0 &&
			s->held > c->response.bytes.len)
			connection_free(s, c);
	}
}

static void close_idle(struct server *s)
{
	list_for_each_safe (it, &s->connections) {
		struct connection *c = container_of(it, struct connection, node);

		if (c->state == CONNECTION_IDLE)
			connection_free(s, c);
	}
	s->is_outdated = false;
}

static void run_once(struct server *s)
{
	struct epoll_event events[EVENTS_MAX];
	bool was_unused = is_unused(s);
	int busy_timeout_ms = s->n_listings > 0 ? 0 : -1;
	int n = epoll_wait(
		s->folder->poller, events, EVENTS_MAX, was_unused ? LINGER_MS : busy_timeout_ms);

	/* Files get their times from this clock, which needs no system call. */
	clock_gettime(CLOCK_REALTIME_COARSE, &s->site->now);
	s->is_confirmed = false;
	for (int i = 0; i < n; i++)
		on_ready(s, events[i].data.ptr);
	files_cursor_clear(&s->site->cursor);
	if (s->n_listings > 0)
		step_listing(s);
	make_room(s);
	if (s->is_outdated || s->spare < 0)
		close_idle(s);
	if (s->spare < 0 && s->has_keeper)
		take_spare(s);
	/* The keeper's next message now fails, and it starts another process. Earlier ones can still be read, so
	 * no connection is lost. The messages of health checks thus keep no helper alive. */
	if (was_unused && is_unused(s))
		shutdown(s->folder->keeper, SHUT_RD);
}

void files_serve(const struct files_folder *folder)
{
	static struct files_site site;
	struct server s = {.folder = folder, .site = &site};

	list_init(&s.connections);
	list_init(&s.listings);
	files_cursor_init(&site.cursor, folder->root);
	site.cursor.plain_device = folder->plain_device;
	if (fstat(folder->root, &s.root) == 0)
		take_spare(&s);
	while (s.has_keeper || !is_unused(&s))
		run_once(&s);
}
