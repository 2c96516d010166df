#include "control/backends/probe/probe_io_internal.h"

#include "base/bug.h"
#include "http/bytes.h"
#include "http/reply.h"
#include "net/repair.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

enum { LINGER_MS = 1000, LINGER_BYTES = 64 * 1024 };

/* PostgreSQL replies with "S" if it accepts TLS, and otherwise with "N". */
static const uint8_t ssl_request[] = {0, 0, 0, 8, 0x04, 0xd2, 0x16, 0x2f};

/* --- the end of a check --- */

void probe_stop(struct probe *p)
{
	event_del(&p->io);
	event_del(&p->timer);
	if (p->child) {
		child_stop(p->child);
		child_release(p->child);
	}
	free(p->child);
	p->child = NULL;
	SSL_free(p->ssl);
	p->ssl = NULL;
	probe_h2c_free(p->h2c);
	p->h2c = NULL;
	free(p->content);
	p->content = NULL;
	if (p->fd >= 0)
		close(p->fd);
	p->fd = -1;
	free(p->buf);
	p->buf = NULL;
	p->room = p->len = p->sent = 0;
	p->state = PROBE_IDLE;
}

/* Sends pending frames without blocking. */
static void send_h2c(struct probe *p)
{
	size_t n = probe_h2c_write(p->h2c, p->buf, p->room), sent;

	if (n > 0)
		probe_send(p, p->buf, n, &sent);
}

static void end_h2c(struct probe *p)
{
	probe_h2c_end(p->h2c);
	send_h2c(p);
}

/* Reads until the server closes. Closing with unread data would send a reset. */
static void linger(struct probe *p)
{
	if (p->h2c)
		end_h2c(p);
	if (p->h2c || !p->plan->http) {
		probe_shutdown_tls(p);
		shutdown(p->fd, SHUT_WR);
	}
	p->state = PROBE_LINGERING;
	p->drained = 0;
	probe_arm(p, LINGER_MS);
}

void probe_refused(struct probe *p, int error)
{
	enum check_status status = check_status_of_errno(error);
	/* EAGAIN means that the socket's backlog is full. */
	bool is_path_error = p->addr.family == AF_UNIX &&
			     (error == ENOENT || error == EACCES || error == EAGAIN);

	if (is_path_error)
		status = CHECK_L4REFUSED;
	p->result.status = status;
	p->result.hint = check_hint_of_error(error);
	p->result.is_backlog_full = is_path_error && error == EAGAIN;
	p->error = error;
	if (error == ECOMM)
		probe_detail(p, "the keeper process does not respond");
	else if (is_path_error || status == CHECK_SOCKET || status == CHECK_L4ERROR ||
		 status == CHECK_L4UNREACHABLE)
		probe_detail(p, strerror(error));
}

void probe_finish(struct probe *p, enum check_status status)
{
	struct check_result result;

	p->result.status = status;
	p->result.duration_us = mono_diff_us(p->started, mono_now());
	if (probe_host_wants_retry(p)) {
		if (status == CHECK_L7OK || status == CHECK_L7STATUS)
			probe_shutdown_tls(p);
		return probe_attempt(p);
	}
	result = p->result;
	if (p->record)
		probe_record_end(p);
	if (p->fd >= 0 && !p->is_bare && !p->record &&
		(check_statuses[status].ok || status == CHECK_L7STATUS))
		linger(p);
	else
		probe_stop(p);
	p->done(p->arg, &result);
}

static void finish_with_detail(struct probe *p, enum check_status status, const char *detail)
{
	probe_detail(p, detail);
	probe_finish(p, status);
}

static void finish_with_cause(struct probe *p, enum check_status status, const char *cause)
{
	p->result.detail_is_cause = true;
	finish_with_detail(p, status, cause);
}

static void finish_without_response(struct probe *p)
{
	p->result.hint = CHECK_HINT_NO_RESPONSE;
	finish_with_detail(p, CHECK_L7MALFORMED, "closed without a response");
}

void probe_finish_content(struct probe *p)
{
	const struct probe_content *c = p->content;

	if (c->found && p->plan->http) {
		probe_finish(p, CHECK_L7OK);
		return;
	}
	p->result.code = 0;
	p->result.detail_is_cause = true;
	if (c->found)
		finish_with_detail(p, CHECK_L7OK, "expected reply received");
	else if (c->n == 0 && !c->done)
		finish_with_detail(p, CHECK_L7TIMEOUT, "timeout before any content arrived");
	else
		finish_with_detail(p, CHECK_L7MALFORMED, "expected content not found");
}

/* --- steps --- */

static bool is_waiting(enum probe_progress progress)
{
	return progress == PROBE_WANTS_READ || progress == PROBE_WANTS_WRITE;
}

static enum check_status status_of_reset(const struct probe *p)
{
	switch (p->state) {
	case PROBE_SENDING_PROXY:
		return CHECK_L4RESET;
	case PROBE_HANDSHAKING:
		return CHECK_L6RESET;
	default:
		return CHECK_L7RESET;
	}
}

/* Handles a transfer that made no progress: waits, or fails the check. */
static enum probe_progress not_moved(struct probe *p, enum probe_progress progress)
{
	if (is_waiting(progress))
		return progress;
	if (progress == PROBE_RESET)
		probe_finish(p, status_of_reset(p));
	else if (progress == PROBE_BROKEN && p->state == PROBE_HANDSHAKING)
		probe_finish(p, p->result.status);
	else if (progress == PROBE_BROKEN)
		probe_finish(p, CHECK_L6RESPONSE);
	else if (p->state == PROBE_HANDSHAKING)
		finish_with_detail(p, CHECK_L6RESPONSE, "connection closed");
	else if (p->state == PROBE_READING_MYSQL)
		finish_with_cause(p, CHECK_L7MALFORMED, "closed during the MySQL handshake");
	else if (p->state == PROBE_READING_RESPONSE && p->len > 0)
		finish_with_detail(p, CHECK_L7MALFORMED, "closed before the end of the headers");
	else
		finish_without_response(p);
	return PROBE_OVER;
}

static bool is_postgres(const struct probe *p)
{
	return text_eq(p->plan->health->type, "postgres");
}

static enum probe_progress step_connected(struct probe *p)
{
	socklen_t size = sizeof(int);
	struct repair_info tcp;
	int error = 0;

	if (getsockopt(p->fd, SOL_SOCKET, SO_ERROR, &error, &size) < 0)
		error = errno;
	if (error) {
		probe_refused(p, error);
		probe_finish(p, p->result.status);
		return PROBE_OVER;
	}
	if (repair_read(p->fd, &tcp))
		p->result.mss = tcp.mss;
	if (p->is_bare) {
		probe_finish(p, CHECK_L4OK);
		return PROBE_OVER;
	}
	p->mysql = (struct mysql_login){.user = p->plan->health->user,
		.needs_tls = p->mysql.needs_tls && !probe_plan_uses_tls(p->plan, &p->target)};
	p->len = probe_plan_proxy_header(p->plan, p->fd, p->buf);
	if (p->servers)
		p->len = proxy_trust_sign(servers_proxy_trust(p->servers), p->fd, &p->addr,
			(uint8_t *)p->buf, p->len);
	if (is_postgres(p)) {
		memcpy(p->buf + p->len, ssl_request, sizeof(ssl_request));
		p->len += sizeof(ssl_request);
	}
	p->sent = 0;
	p->state = PROBE_SENDING_PROXY;
	return PROBE_MOVED;
}

static enum probe_progress send_rest(struct probe *p)
{
	enum probe_progress progress = PROBE_MOVED;
	size_t n;

	while (progress == PROBE_MOVED && p->sent < p->len) {
		progress = probe_send(p, p->buf + p->sent, p->len - p->sent, &n);
		p->sent += progress == PROBE_MOVED ? n : 0;
	}
	return progress;
}

static enum probe_progress out_of_memory(struct probe *p)
{
	finish_with_detail(p, CHECK_SOCKET, strerror(ENOMEM));
	return PROBE_OVER;
}

/* The request of a TCP or TLS check may be empty. */
static enum probe_progress begin_request(struct probe *p)
{
	char text[ADDR_TEXT_MAX];
	const char *host = probe_plan_host(p->plan, &p->target, &p->addr, text);

	if (p->plan->health->steps & HEALTH_STEP_MYSQL) {
		struct mysql_step step;

		if (p->mysql.packets > 0) {
			mysql_login_resume(&p->mysql, &step);
			probe_send(p, step.reply, step.reply_n, &(size_t){0});
		}
		p->len = 0;
		p->state = PROBE_READING_MYSQL;
		return PROBE_MOVED;
	}
	if (p->plan->health->contains.n > 0) {
		p->content = probe_content_new();
		if (!p->content)
			return out_of_memory(p);
	}
	if (p->plan->h2c && p->plan->http) {
		p->h2c = probe_h2c_new(
			p->plan, &p->target, p->ssl ? "https" : "http", host, p->content);
		if (!p->h2c)
			return out_of_memory(p);
	}
	p->len = p->h2c ? probe_h2c_write(p->h2c, p->buf, p->room)
			: probe_plan_request(p->plan, &p->target, host, p->buf, p->room);
	p->sent = 0;
	p->state = PROBE_SENDING_REQUEST;
	return PROBE_MOVED;
}

static enum probe_progress step_send_proxy(struct probe *p)
{
	enum probe_progress progress = send_rest(p);
	char reply = 'S';

	if (progress == PROBE_MOVED && is_postgres(p))
		progress = probe_recv(p, &reply, 1, &(size_t){0});
	if (progress != PROBE_MOVED)
		return not_moved(p, progress);
	if (reply != 'S') {
		p->result.detail_is_cause = true;
		finish_with_detail(p, CHECK_L6RESPONSE, "the server declined the SSLRequest");
		return PROBE_OVER;
	}
	if (!probe_plan_uses_tls(p->plan, &p->target))
		return begin_request(p);
	p->ssl = probe_plan_ssl(p->plan, &p->target, &p->addr);
	if (!p->ssl || SSL_set_fd(p->ssl, p->fd) != 1)
		return out_of_memory(p);
	p->state = PROBE_HANDSHAKING;
	return PROBE_MOVED;
}

static enum probe_progress step_handshake(struct probe *p)
{
	enum probe_progress progress = probe_handshake(p);

	if (progress != PROBE_MOVED)
		return not_moved(p, progress);
	if (p->plan->may_not_be_http && probe_alpn(p).n == 0) {
		probe_finish(p, CHECK_L6OK);
		return PROBE_OVER;
	}
	return begin_request(p);
}

static enum probe_progress step_send_request(struct probe *p)
{
	enum probe_progress progress = send_rest(p);

	if (progress != PROBE_MOVED)
		return not_moved(p, progress);
	if (p->record && (p->len > 0 || p->plan->only_listens)) {
		p->state = PROBE_RECORDING;
		return PROBE_MOVED;
	}
	if (!p->plan->http && !p->content) {
		probe_finish(p, p->ssl ? CHECK_L6OK : CHECK_L4OK);
		return PROBE_OVER;
	}
	p->len = 0;
	p->state = p->plan->http ? PROBE_READING_RESPONSE : PROBE_READING_CONTENT;
	return PROBE_MOVED;
}

static enum probe_progress end_content(struct probe *p)
{
	p->content->done = true;
	probe_finish_content(p);
	return PROBE_OVER;
}

static enum probe_progress parse_content(struct probe *p, struct span bytes)
{
	struct span rest = probe_content_feed(p->content, p->plan->health->contains, bytes);

	if (p->content->done)
		return end_content(p);
	memmove(p->buf, rest.p, rest.n);
	p->len = rest.n;
	return PROBE_MOVED;
}

static enum probe_progress begin_body(
	struct probe *p, const struct http_head *head, struct span bytes)
{
	struct http_reply reply;
	const char *why;

	if (!http_reply_validate(head, bytes, (struct http_asked){0}, &reply, &why)) {
		finish_with_detail(p, CHECK_L7MALFORMED, why);
		return PROBE_OVER;
	}
	p->result.code = head->status;
	p->content->framing = reply.body;
	p->state = PROBE_READING_CONTENT;
	return parse_content(p, span_of(bytes.p + head->len, bytes.n - head->len));
}

static enum probe_progress step_read_content(struct probe *p)
{
	size_t n;
	enum probe_progress progress = probe_recv(p, p->buf + p->len, p->room - p->len, &n);

	if (progress == PROBE_MOVED)
		return parse_content(p, span_of(p->buf, p->len + n));
	if (progress == PROBE_CLOSED)
		return end_content(p);
	if (!is_waiting(progress))
		p->result.code = 0; /* the HTTP status did not cause this failure */
	return not_moved(p, progress);
}

static enum probe_progress finish_with_code(struct probe *p, unsigned code)
{
	p->result.code = (int)code;
	if (p->content && probe_plan_expects(p->plan, code))
		return end_content(p);
	probe_finish(p, probe_plan_expects(p->plan, code) ? CHECK_L7OK : CHECK_L7STATUS);
	return PROBE_OVER;
}

/* Parses the response from its first byte, skipping interim responses. */
static enum http_head_status parse_final_head(struct http_head *head, struct span *bytes)
{
	for (;;) {
		enum http_head_status status;

		http_head_begin(head, HTTP_RESPONSE);
		status = http_head_parse(head, *bytes);
		if (status != HTTP_HEAD_DONE || head->status >= 200 || head->status == 101)
			return status;
		*bytes = span_of(bytes->p + head->len, bytes->n - head->len);
	}
}

static enum probe_progress parse_response(struct probe *p)
{
	struct span bytes = span_of(p->buf, p->len);
	struct http_head head;

	switch (parse_final_head(&head, &bytes)) {
	case HTTP_HEAD_DONE:
		p->result.has_retry_after = http_head_has_named(&head, bytes, "retry-after");
		if (p->content && probe_plan_expects(p->plan, head.status))
			return begin_body(p, &head, bytes);
		return finish_with_code(p, head.status);
	case HTTP_HEAD_BAD:
		finish_with_detail(p,
			head.n_fields == HTTP_FIELDS_MAX ? CHECK_L7ENDLESS : CHECK_L7MALFORMED,
			head.error);
		break;
	case HTTP_HEAD_MORE:
		if (p->len < PROBE_HEAD_MAX)
			return PROBE_MOVED;
		finish_with_detail(p, CHECK_L7ENDLESS, "headers exceed 16384 bytes");
		break;
	}
	return PROBE_OVER;
}

/* Parses the bytes just read. */
static enum probe_progress parse_h2c(struct probe *p, size_t n)
{
	unsigned code;
	const char *why;

	switch (probe_h2c_read(p->h2c, span_of(p->buf, n), &code, &why)) {
	case PROBE_H2C_MORE:
		send_h2c(p);
		return PROBE_MOVED;
	case PROBE_H2C_DONE:
		p->result.has_retry_after = probe_h2c_has_retry_after(p->h2c);
		return finish_with_code(p, code);
	case PROBE_H2C_BAD:
		finish_with_detail(p, CHECK_L7MALFORMED, why);
		break;
	}
	return PROBE_OVER;
}

static bool grow(struct probe *p)
{
	char *more;

	if (p->len < p->room)
		return true;
	BUG_ON(p->room >= PROBE_HEAD_MAX); /* the parser enforces this limit */
	more = realloc(p->buf, 2 * p->room);
	if (!more)
		return false;
	p->buf = more;
	p->room *= 2;
	return true;
}

static enum probe_progress step_read_response(struct probe *p)
{
	enum probe_progress progress;
	size_t n;

	if (!grow(p))
		return out_of_memory(p);
	progress = probe_recv(p, p->buf + p->len, p->room - p->len, &n);
	if (progress != PROBE_MOVED)
		return not_moved(p, progress);
	if (p->h2c)
		return parse_h2c(p, n);
	p->len += n;
	return parse_response(p);
}

/* MariaDB 11 counts each login without required TLS as an error, and then blocks the node. The check sends
 * no secret, so it does not verify the server. */
static enum probe_progress start_mysql_tls(struct probe *p)
{
	SSL_CTX *context = SSL_CTX_new(TLS_client_method());

	p->ssl = context ? SSL_new(context) : NULL;
	SSL_CTX_free(context);
	if (!p->ssl || SSL_set_fd(p->ssl, p->fd) != 1)
		return out_of_memory(p);
	SSL_set_connect_state(p->ssl);
	p->state = PROBE_HANDSHAKING;
	return PROBE_MOVED;
}

/* The replies are so short that the socket's buffer always has room for them. */
static enum probe_progress step_read_mysql(struct probe *p)
{
	struct mysql_step step;
	enum mysql_status status = mysql_login_read(&p->mysql, span_of(p->buf, p->len), &step);
	enum probe_progress progress;
	size_t n;

	if (status == MYSQL_MORE) {
		progress = probe_recv(p, p->buf + p->len, p->room - p->len, &n);
		if (progress != PROBE_MOVED)
			return not_moved(p, progress);
		p->len += n;
		return PROBE_MOVED;
	}
	if (step.reply_n > 0)
		probe_send(p, step.reply, step.reply_n, &n);
	p->len -= step.consumed;
	memmove(p->buf, p->buf + step.consumed, p->len);
	if (status == MYSQL_CONTINUE)
		return PROBE_MOVED;
	if (status == MYSQL_START_TLS)
		return start_mysql_tls(p);
	if (status == MYSQL_PASSED)
		finish_with_cause(p, CHECK_L7OK, step.cause);
	else
		finish_with_cause(p, status == MYSQL_REFUSED ? CHECK_L7STATUS : CHECK_L7MALFORMED,
			step.cause);
	return PROBE_OVER;
}

/* Discards input without decrypting it. */
static enum probe_progress step_linger(struct probe *p)
{
	char waste[4096];
	ssize_t n = recv(p->fd, waste, sizeof(waste), 0);

	if (n > 0) {
		p->drained += (size_t)n;
		if (p->drained < LINGER_BYTES)
			return PROBE_MOVED;
	} else if (n < 0 && (errno == EAGAIN || errno == EINTR)) {
		return PROBE_WANTS_READ;
	}
	probe_shutdown_tls(p);
	probe_stop(p);
	return PROBE_OVER;
}

enum probe_progress probe_step(struct probe *p)
{
	switch (p->state) {
	case PROBE_CONNECTING:
		return step_connected(p);
	case PROBE_SENDING_PROXY:
		return step_send_proxy(p);
	case PROBE_HANDSHAKING:
		return step_handshake(p);
	case PROBE_SENDING_REQUEST:
		return step_send_request(p);
	case PROBE_READING_RESPONSE:
		return step_read_response(p);
	case PROBE_READING_CONTENT:
		return step_read_content(p);
	case PROBE_READING_MYSQL:
		return step_read_mysql(p);
	case PROBE_RECORDING:
		return probe_record_read(p);
	case PROBE_LINGERING:
		return step_linger(p);
	case PROBE_IDLE:
	case PROBE_NOT_BEGUN:
	case PROBE_RUNNING_COMMAND:
		break;
	}
	BUG_ON(true);
}
