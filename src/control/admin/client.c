#include "config-build.h"

#include "base/escape.h"
#include "control/admin/client_internal.h"

#include "control/admin/dispatch.h"
#include "control/core/process.h"
#include "control/core/store/store.h"
#include "control/core/timer.h"
#include "control/lifecycle/state/state.h"

#include <event2/buffer.h>
#include <event2/bufferevent.h>
#include <event2/event.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

enum client_state {
	CLIENT_READING,	   /* waits for a line */
	CLIENT_SAVING,	   /* the reply waits until the change is on disk */
	CLIENT_RESPONDING, /* a command is running; input is paused */
	CLIENT_CLOSING,	   /* flushing the remaining output */
};

struct admin_client {
	struct list node;
	const struct subsystems *deps;
	void (*gone)(void *arg);
	void *arg;
	struct bufferevent *bev;
	struct store_waiter kept; /* waits while CLIENT_SAVING */
	struct event *turn;	  /* runs the next step in a later loop iteration */
	enum client_state state;
	struct mono since; /* time of the accept or the last reply */
	bool eof;	   /* the client has closed its sending side */
	bool answered;	   /* at least one command was */
	char by[64];
	struct command_session session;
	struct command command;
	struct textbuf out;
	char raw[ADMIN_LINE_MAX];      /* the command as it came */
	char text[ADMIN_LINE_MAX + 1]; /* the line, split into words */
};

static void step(struct admin_client *c);

/* --- socket I/O --- */

static void on_step(evutil_socket_t fd, short what, void *arg)
{
	(void)fd;
	(void)what;
	step(arg);
}

static void schedule_step(struct admin_client *c)
{
	timer_add_ms(c->turn, 0);
}

static void on_read(struct bufferevent *bev, void *arg)
{
	struct admin_client *c = arg;

	(void)bev;
	if (c->state == CLIENT_READING)
		step(c);
}

/* Called when the output falls to the low watermark, or is empty when closing. */
static void on_written(struct bufferevent *bev, void *arg)
{
	struct admin_client *c = arg;

	(void)bev;
	if (c->state != CLIENT_READING)
		step(c);
}

static void on_socket_event(struct bufferevent *bev, short what, void *arg)
{
	struct admin_client *c = arg;

	(void)bev;
	if (!(what & BEV_EVENT_EOF) || what & BEV_EVENT_WRITING) {
		admin_client_free(c); /* error or timeout: close silently, as HAProxy does */
		return;
	}
	c->eof = true;
	if (c->state == CLIENT_READING)
		step(c);
}

static size_t unwritten(const struct admin_client *c)
{
	return evbuffer_get_length(bufferevent_get_output(c->bev));
}

static void write_piece(void *client, struct span piece)
{
	struct admin_client *c = client;

	c->out.failed = c->out.failed || bufferevent_write(c->bev, piece.p, piece.n) != 0;
}

/* Escapes the output, which may quote labels and other outside text, and sends it. Returns false if
 * out of memory; the client is then freed. */
static bool flush_output(struct admin_client *c)
{
	bool ok;

	escape_lines(span_of(c->out.buf, c->out.len), write_piece, c);
	ok = !c->out.failed;
	textbuf_clear(&c->out);
	if (!ok)
		admin_client_free(c);
	return ok;
}

static void close_when_written(struct admin_client *c)
{
	c->state = CLIENT_CLOSING;
	bufferevent_disable(c->bev, EV_READ);
	bufferevent_setwatermark(c->bev, EV_WRITE, 0, 0);
	if (unwritten(c) == 0)
		admin_client_free(c);
}

static void set_timeouts(struct admin_client *c)
{
	struct timeval tv = {(time_t)c->session.timeout_s, 0};

	bufferevent_set_timeouts(c->bev, &tv, &tv);
}

/* --- answering --- */

static void end_response(struct admin_client *c)
{
	command_end(&c->command);
	c->answered = true;
	c->state = CLIENT_READING;
	if (c->session.quit) {
		close_when_written(c);
		return;
	}
	textbuf_str(&c->out, c->session.prompt ? "\n> " : "\n");
	if (!flush_output(c))
		return;
	c->since = mono_now();
	set_timeouts(c);
	schedule_step(c);
}

/* The command took effect, so this is a warning. Only a reply's first line has a severity. */
static void warn_unsaved(struct admin_client *c, int error)
{
	char text[512];

	snprintf(text, sizeof(text),
		"Applied, but a restart would lose it: %.300s/state.json cannot be written: %s. "
		"Retrying every second.",
		c->deps->process->config->state_dir, strerror(error));
	if (c->out.len == 0)
		command_reply(&c->command, SEVERITY_WARNING, "%s", text);
	else
		textbuf_fmt(&c->out, "%s\n", text);
}

static void on_saved(void *arg)
{
	struct admin_client *c = arg;
	int error = state_error(c->deps->state);

	c->state = CLIENT_RESPONDING;
	if (error)
		warn_unsaved(c, error);
	schedule_step(c);
}

/* Continues a reply until it ends or must wait for the workers or the client. */
static void respond(struct admin_client *c)
{
	struct command *cmd = &c->command;

	if (!flush_output(c))
		return;
	while (cmd->more && !cmd->waiting && unwritten(c) < ADMIN_OUTPUT_HIGH) {
		if (!cmd->more(cmd))
			command_end(cmd);
		if (!flush_output(c))
			return;
	}
	if (!cmd->more)
		end_response(c);
}

static void run(struct admin_client *c, size_t n)
{
	struct command *cmd = &c->command;
	struct store *store = c->deps->store;
	uint64_t writes = store_writes(store);

	bufferevent_disable(c->bev, EV_READ);
	c->state = CLIENT_RESPONDING;
	memcpy(c->text, c->raw, n);
	cmd->n_args = command_line_split(c->text, n, cmd->args);
	if (cmd->n_args > COMMAND_ARGS_MAX)
		command_error(cmd, "Too many words: a command may have %d.", COMMAND_ARGS_MAX);
	else
		command_run(cmd, span_of(c->raw, n), c->deps->process->read_only_reason);
	if (store_writes(store) != writes && store_wait(store, &c->kept))
		c->state = CLIENT_SAVING;
	else
		respond(c);
}

static void wake(struct command *cmd)
{
	schedule_step(container_of(cmd, struct admin_client, command));
}

static bool is_abandoned(struct command *cmd)
{
	struct admin_client *c = container_of(cmd, struct admin_client, command);
	struct pollfd p = {.fd = bufferevent_getfd(c->bev)};

	return poll(&p, 1, 0) > 0 && p.revents & (POLLHUP | POLLERR);
}

/* --- reading --- */

static void refuse_line(struct admin_client *c)
{
	textbuf_fmt(&c->out, "Line too long (at most %d bytes).\n\n", ADMIN_LINE_MAX);
	if (flush_output(c))
		close_when_written(c);
}

/* Waits for a complete line. As in HAProxy, closes at EOF or after one non-interactive line. */
static void wait_for_line(struct admin_client *c, size_t unread)
{
	if (unread > ADMIN_LINE_MAX)
		refuse_line(c);
	else if (c->eof || (c->answered && !c->session.prompt && unread == 0))
		close_when_written(c);
	else
		bufferevent_enable(c->bev, EV_READ);
}

static void next_command(struct admin_client *c)
{
	struct evbuffer *in = bufferevent_get_input(c->bev);
	struct evbuffer_ptr eol = evbuffer_search_eol(in, NULL, NULL, EVBUFFER_EOL_LF);
	size_t line, n;

	if (eol.pos < 0) {
		wait_for_line(c, evbuffer_get_length(in));
		return;
	}
	line = (size_t)eol.pos;
	if (line > ADMIN_LINE_MAX) {
		refuse_line(c);
		return;
	}
	evbuffer_copyout(in, c->raw, line);
	n = command_line_first(span_of(c->raw, line));
	evbuffer_drain(in, n + 1);
	if (n == line && n > 0 && c->raw[n - 1] == '\r')
		n--;
	run(c, n);
}

static void step(struct admin_client *c)
{
	switch (c->state) {
	case CLIENT_READING:
		next_command(c);
		break;
	case CLIENT_SAVING: /* the previous reply is still being sent */
		break;
	case CLIENT_RESPONDING:
		respond(c);
		break;
	case CLIENT_CLOSING:
		if (unwritten(c) == 0)
			admin_client_free(c);
		break;
	}
}

/* --- life --- */

static void identify_peer(struct admin_client *c, int fd)
{
	struct ucred cred = {.pid = 0, .uid = (uid_t)-1};
	socklen_t n = sizeof(cred);

	if (getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &cred, &n) < 0)
		snprintf(c->by, sizeof(c->by), "by unknown");
	else
		snprintf(c->by, sizeof(c->by), "by uid %u pid %d", (unsigned)cred.uid,
			(int)cred.pid);
}

static bool open_events(struct admin_client *c, int fd)
{
	c->turn = evtimer_new(c->deps->base, on_step, c);
	c->bev = bufferevent_socket_new(c->deps->base, fd, BEV_OPT_CLOSE_ON_FREE);
	if (!c->bev)
		close(fd);
	if (!c->turn || !c->bev)
		return false;
	bufferevent_setcb(c->bev, on_read, on_written, on_socket_event, c);
	bufferevent_setwatermark(c->bev, EV_READ, 0, ADMIN_LINE_MAX + 2);
	bufferevent_setwatermark(c->bev, EV_WRITE, ADMIN_OUTPUT_LOW, 0);
	set_timeouts(c);
	return bufferevent_enable(c->bev, EV_READ | EV_WRITE) == 0;
}

static void release(struct admin_client *c)
{
	command_end(&c->command);
	textbuf_release(&c->out);
	store_cancel(&c->kept);
	event_free_if(c->turn);
	if (c->bev)
		bufferevent_free(c->bev);
	free(c);
}

struct admin_client *admin_client_new(const struct subsystems *deps, int fd, struct list *clients,
	void (*gone)(void *arg), void *arg)
{
	struct admin_client *c = calloc(1, sizeof(*c));

	if (!c) {
		close(fd);
		return NULL;
	}
	c->deps = deps;
	c->gone = gone;
	c->arg = arg;
	c->since = mono_now();
	c->session = (struct command_session){.level = LEVEL_ADMIN, .timeout_s = ADMIN_TIMEOUT_S};
	c->command = (struct command){.deps = deps,
		.session = &c->session,
		.by = c->by,
		.out = &c->out,
		.wake = wake,
		.is_abandoned = is_abandoned};
	c->kept = (struct store_waiter){.cb = on_saved, .arg = c};
	identify_peer(c, fd);
	if (!open_events(c, fd)) {
		release(c);
		return NULL;
	}
	list_add_tail(clients, &c->node);
	return c;
}

void admin_client_flush(struct admin_client *c)
{
	struct evbuffer *out = bufferevent_get_output(c->bev);

	evbuffer_unfreeze(out, 1); /* a bufferevent reserves the front of its output for itself */
	evbuffer_write(out, bufferevent_getfd(c->bev));
}

void admin_client_free(struct admin_client *c)
{
	void (*gone)(void *) = c->gone;
	void *arg = c->arg;

	list_del(&c->node);
	release(c);
	gone(arg);
}

struct admin_client *admin_client_longest_idle(struct list *clients, uint64_t at_least_ms)
{
	struct mono latest = mono_now();
	struct admin_client *silent = NULL;

	latest.us -= at_least_ms * 1000;
	list_for_each (it, clients) {
		struct admin_client *c = container_of(it, struct admin_client, node);

		if (c->state != CLIENT_READING || c->since.us > latest.us)
			continue;
		silent = c;
		latest = c->since;
	}
	return silent;
}

struct admin_client *admin_client_first(struct list *clients)
{
	return list_is_empty(clients) ? NULL
				      : container_of(clients->next, struct admin_client, node);
}
