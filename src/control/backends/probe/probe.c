#include "control/backends/probe/probe.h"

#include "base/bug.h"
#include "config/handshake.h"
#include "control/backends/probe/probe_io_internal.h"
#include "control/core/timer.h"
#include "net/stream.h"
#include "net/unix_addr.h"
#include "sandbox/broker.h"
#include "sandbox/call.h"

#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>

void probe_arm(struct probe *p, uint64_t ms)
{
	timer_add_ms(&p->timer, ms);
}

/* --- event callbacks --- */

static void on_ready(evutil_socket_t fd, short what, void *arg);

static void wait_for(struct probe *p, short what)
{
	event_del(&p->io);
	event_assign(&p->io, p->base, p->fd, what, on_ready, p);
	event_add(&p->io, NULL);
}

static void on_ready(evutil_socket_t fd, short what, void *arg)
{
	struct probe *p = arg;
	enum probe_progress progress;

	(void)fd;
	(void)what;
	do
		progress = probe_step(p);
	while (progress == PROBE_MOVED);
	if (progress == PROBE_WANTS_READ)
		wait_for(p, EV_READ);
	else if (progress == PROBE_WANTS_WRITE)
		wait_for(p, EV_WRITE);
	else if (p->state == PROBE_LINGERING)
		wait_for(p, EV_READ);
}

static void on_time(evutil_socket_t fd, short what, void *arg)
{
	struct probe *p = arg;

	(void)fd;
	(void)what;
	if (p->state != PROBE_NOT_BEGUN)
		p->error = ETIMEDOUT;
	switch (p->state) {
	case PROBE_IDLE:
	case PROBE_RUNNING_COMMAND: /* the child has the timer */
		break;
	case PROBE_NOT_BEGUN:
		probe_finish(p, p->result.status);
		break;
	case PROBE_CONNECTING:
	case PROBE_SENDING_PROXY:
		probe_finish(p, CHECK_L4TIMEOUT);
		break;
	case PROBE_HANDSHAKING:
		if (p->is_patient) {
			p->is_patient = false;
			probe_arm(p, CONFIG_HANDSHAKE_MS);
		} else {
			probe_finish(p, CHECK_L6TIMEOUT);
		}
		break;
	case PROBE_SENDING_REQUEST:
	case PROBE_READING_RESPONSE:
	case PROBE_RECORDING:
		probe_finish(p, CHECK_L7TIMEOUT);
		break;
	case PROBE_READING_MYSQL:
		probe_detail(p, "MySQL handshake timeout");
		p->result.detail_is_cause = true;
		probe_finish(p, CHECK_L7TIMEOUT);
		break;
	case PROBE_READING_CONTENT:
		probe_finish_content(p);
		break;
	case PROBE_LINGERING:
		probe_shutdown_tls(p);
		probe_stop(p);
		break;
	}
}

/* --- lifecycle --- */

struct probe *probe_new(struct event_base *base, probe_cb *done, void *arg)
{
	struct probe *p = calloc(1, sizeof(*p));

	if (!p)
		return NULL;
	p->base = base;
	p->done = done;
	p->arg = arg;
	p->fd = -1;
	event_assign(&p->io, base, -1, 0, on_ready, p);
	evtimer_assign(&p->timer, base, on_time, p);
	return p;
}

void probe_free(struct probe *p)
{
	if (p)
		probe_stop(p);
	free(p);
}

void probe_set_target(struct probe *p, const char *name, bool has_health_port)
{
	snprintf(p->target.name, sizeof(p->target.name), "%s", name ? name : "");
	p->target.has_health_port = has_health_port;
}

void probe_set_mark(struct probe *p, const struct probe_plan *plan, const struct proxy_trust *trust,
	const struct addr *addr)
{
	const char *path = plan->health->path;
	struct proxy_trust_check check;
	char text[ADDR_TEXT_MAX];

	if (!plan->http)
		return;
	p->target.gets_site_host = false;
	check = (struct proxy_trust_check){span_str(probe_plan_method(plan)),
		span_str(probe_plan_host(plan, &p->target, addr, text)),
		span_of(path, strcspn(path, "?"))};
	proxy_trust_mark(trust, addr, &check, p->target.mark);
	if (!plan->health->site_host)
		return;
	check.host = span_str(plan->health->site_host);
	proxy_trust_mark(trust, addr, &check, p->target.site_mark);
}

void probe_set_server(struct probe *p, const char *name)
{
	snprintf(p->server, sizeof(p->server), "%s", name);
}

void probe_allow_slow_handshake(struct probe *p, bool allows)
{
	p->is_patient = allows;
}

void probe_sign_headers(struct probe *p, const struct servers *servers)
{
	p->servers = servers;
}

void probe_set_excuse(struct probe *p, struct child_excuse excuse)
{
	p->excuse = excuse;
}

void probe_inherit(struct probe *p, const struct probe *from)
{
	p->servers = from->servers;
	p->excuse = from->excuse;
	p->host = from->host;
}

void probe_set_record(struct probe *p, struct probe_record *record)
{
	p->record = record;
}

bool probe_is_running(const struct probe *p)
{
	return p->state != PROBE_IDLE && p->state != PROBE_LINGERING;
}

/* Delays the last ACK of the TCP handshake by 200 ms, and makes close() send a reset. If the reset
 * comes first, the server's kernel drops the connection before the program can accept it. */
static void hide_from_server(int fd)
{
	const struct linger reset = {.l_onoff = 1};

	setsockopt(fd, IPPROTO_TCP, TCP_QUICKACK, &(int){0}, sizeof(int));
	setsockopt(fd, SOL_SOCKET, SO_LINGER, &reset, sizeof(reset));
}

/* Starts connecting. Returns 0 or an errno. */
static int begin(struct probe *p)
{
	int fd = unix_addr_is_folder(&p->addr) ? broker_open_folder(&p->addr, KEEPER_FOLDER_TEST)
					       : stream_socket(&p->addr);
	int on = 1;

	if (fd < 0)
		return -fd;
	p->fd = fd;
	/* Without this, the ClientHello would wait for the ACK of the PROXY header. */
	setsockopt(p->fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
	p->is_bare = probe_plan_is_bare(p->plan, &p->target, &p->addr);
	if (p->is_bare)
		hide_from_server(p->fd);
	p->room = p->record ? PROBE_RECORDING_ROOM : PROBE_REQUEST_MAX;
	p->buf = malloc(p->room);
	if (!p->buf)
		return ENOMEM;
	if (p->addr.family == AF_UNIX)
		return 0;
	return -source_connect(p->fd, &p->plan->source, &p->source_turn, &p->addr);
}

static void on_command_exit(void *arg, int status, const char *how)
{
	struct probe *p = arg;

	probe_detail(p, how);
	p->result.detail_is_cause = true;
	probe_finish(p, status == 0 ? CHECK_L7OK : CHECK_L7MALFORMED);
}

static void on_command_timeout(void *arg)
{
	probe_finish(arg, CHECK_L7TIMEOUT);
}

static void on_start_error(void *arg, int error)
{
	struct probe *p = arg;

	p->state = PROBE_NOT_BEGUN;
	probe_refused(p, error);
	probe_arm(p, 0);
}

/* Starts the command with the server's address, port and name as $1 to $3. Returns 0 or an errno. */
static int run_command(struct probe *p)
{
	const struct child_options options = {.on_timeout = on_command_timeout,
		.on_exit = on_command_exit,
		.on_start_error = on_start_error,
		.arg = p,
		.excuse = p->excuse};
	char ip[ADDR_TEXT_MAX], id[KEEPER_ID_SIZE];
	const struct keeper_request request = {.kind = KEEPER_RUN_CHECK,
		.number = p->addr.port,
		.args = {keeper_command_id(p->plan->health->command, id),
			addr_format_ip(&p->addr, ip), p->server}};
	int error;

	p->child = calloc(1, sizeof(*p->child));
	error = p->child ? child_init(p->child, p->base, &options) : ENOMEM;
	return error ? error : child_start(p->child, request, NULL, p->plan->health->timeout_ms);
}

static void await_connection(struct probe *p)
{
	p->state = PROBE_CONNECTING;
	probe_arm(p, p->timeout_ms);
	wait_for(p, EV_WRITE);
}

/* A late keeper is not the server's failure, so the check's timeout starts with the reply. */
static void on_keeper_reply(evutil_socket_t fd, short what, void *arg)
{
	int error = broker_finish_connect(fd);

	(void)what;
	if (error)
		on_start_error(arg, error == EINPROGRESS ? ECOMM : error);
	else
		await_connection(arg);
}

/* The keeper only opens the folder, so that an idle one needs no process. */
static void on_folder_reply(evutil_socket_t fd, short what, void *arg)
{
	struct probe *p = arg;
	struct keeper_reply reply;
	int error = keeper_receive(fd, &reply, 0) ? -reply.result : ETIMEDOUT;

	(void)what;
	if (error == EMFILE || error == ENFILE || error == ENOMEM || error == EAGAIN)
		return on_start_error(p, error);
	if (error <= 0) {
		p->result.landlock_error = reply.result;
		p->is_bare = true; /* there is no connection to end */
		return probe_finish(p, CHECK_L4OK);
	}
	check_result_set_folder_error(&p->result, error);
	probe_finish(p, p->result.status);
}

static void await_keeper(struct probe *p)
{
	static const struct timeval timeout = {KEEPER_TIMEOUT_MS / 1000, 0};

	p->state = PROBE_CONNECTING;
	event_assign(&p->io, p->base, p->fd, EV_READ,
		unix_addr_is_folder(&p->addr) ? on_folder_reply : on_keeper_reply, p);
	event_add(&p->io, &timeout);
}

void probe_attempt(struct probe *p)
{
	const struct probe_plan *plan = p->plan;
	int error;

	probe_stop(p);
	p->started = mono_now();
	p->result = (struct check_result){0};
	error = plan->health->command ? run_command(p) : begin(p);
	if (error) {
		on_start_error(p, error);
		return;
	}
	if (plan->health->command) {
		p->state = PROBE_RUNNING_COMMAND;
		return;
	}
	if (p->record && p->addr.family != AF_UNIX)
		stream_local(p->fd, &p->record->source);
	if (broker_connects(&p->addr))
		await_keeper(p);
	else
		await_connection(p);
}

void probe_start(struct probe *p, const struct probe_plan *plan, const struct addr *addr,
	uint64_t timeout_ms)
{
	uint64_t longest_ms = plan->health->timeout_ms;

	BUG_ON(probe_is_running(p));
	p->plan = plan;
	p->addr = *addr;
	p->timeout_ms = timeout_ms < longest_ms ? timeout_ms : longest_ms;
	probe_host_begin(p);
	probe_attempt(p);
}
