#include "control/web/connection.h"

#include <criterion/criterion.h>
#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

/* A page of `lines` lines, of which `more` writes one at a time. */
enum { LINE = 1000 };
static size_t lines, written;
static struct web_connections connections;

static bool more(void *state, struct textbuf *body)
{
	size_t *left = state;

	if (*left == 0)
		return false;
	textbuf_fmt(body, "%0*zu\n", LINE - 1, --*left);
	written++;
	return true;
}

static void on_question(void *arg, const struct web_request *q, struct web_response *a)
{
	size_t *left = malloc(sizeof(*left));

	(void)arg;
	(void)q;
	*left = lines;
	a->more = more;
	a->state = left;
}

static void begin(void)
{
	signal(SIGPIPE, SIG_IGN); /* as the daemon does */
	written = 0;
	connections = (struct web_connections){.base = event_base_new(), .respond = on_question};
	cr_assert(web_connections_init(&connections));
}

static void end(void)
{
	web_connections_release(&connections);
	event_base_free(connections.base);
}

TestSuite(web_connection, .init = begin, .fini = end);

static int visit(const char *head, bool refused)
{
	int pair[2];

	cr_assert_eq(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, pair), 0);
	cr_assert_eq(write(pair[0], head, strlen(head)), (ssize_t)strlen(head));
	web_connection_begin(&connections, pair[1], &(struct addr){0}, refused);
	return pair[0];
}

static int ask(const char *head)
{
	return visit(head, false);
}

/* Runs one loop iteration, and returns the number of lines that it generated. */
static size_t turn(void)
{
	size_t before = written;

	event_base_loop(connections.base, EVLOOP_NONBLOCK | EVLOOP_ONCE);
	return written - before;
}

/* Reads the whole response. No loop iteration may generate more than one chunk. */
static char *read_all(int fd)
{
	size_t size = lines * (LINE + 50) + 1000, n = 0;
	char *text = calloc(1, size + 1);
	ssize_t got;

	do {
		cr_assert_leq(turn(), WEB_CHUNK_BYTES / LINE + 1);
		got = read(fd, text + n, size - n);
		cr_assert(got >= 0 || errno == EAGAIN, "read: %s", strerror(errno));
		n += got > 0 ? (size_t)got : 0;
	} while (got != 0);
	return text;
}

/* Under ASan, each strstr() would scan the whole text, and a waiting client would time out. */
static size_t count(const char *text, const char *what)
{
	size_t n = 0;

	for (const char *p = text; *p; p++)
		n += *p == *what && strncmp(p, what, strlen(what)) == 0;
	return n;
}

Test(web_connection, short_page_has_a_content_length)
{
	int fd;
	char *text;

	lines = 100;
	fd = ask("GET / HTTP/1.1\r\nHost: a\r\n\r\n");
	text = read_all(fd);
	cr_assert(strstr(text, "\r\nContent-Length: 100000\r\n"), "%.300s", text);
	cr_assert(!strstr(text, "chunked"));
	cr_assert_eq(strlen(strstr(text, "\r\n\r\n") + 4), 100000);
	free(text);
	close(fd);
}

Test(web_connection, long_pages_are_generated_one_chunk_per_loop_iteration)
{
	int first, second;
	char *text;

	lines = 3000;
	first = ask("GET / HTTP/1.1\r\nHost: a\r\n\r\n");
	second = ask("GET / HTTP/1.0\r\n\r\n");
	text = read_all(first);
	cr_assert(strstr(text, "\r\nTransfer-Encoding: chunked\r\n"));
	cr_assert_eq(count(text, "\n000"), lines);
	cr_assert_eq(strcmp(text + strlen(text) - 7, "\r\n0\r\n\r\n"), 0);
	free(text);
	text = read_all(second);
	cr_assert(!strstr(text, "chunked") && !strstr(text, "Content-Length"), "%.300s", text);
	cr_assert_eq(strlen(strstr(text, "\r\n\r\n") + 4), lines * LINE);
	free(text);
	close(first);
	close(second);
}

static void run_until_still(void)
{
	for (int idle = 0; idle < 100;)
		idle = turn() > 0 ? 0 : idle + 1;
}

/* In HTTP/1.0 the close ends the page, so it must follow the last line without a timeout. */
Test(web_connection, page_that_ends_at_a_chunk_boundary_closes_at_once)
{
	size_t piece = WEB_CHUNK_BYTES / LINE + 1,
	       first = (WEB_BUFFERED_MAX / (piece * LINE) + 1) * piece;
	char buf[LINE];
	int fd;

	lines = first + piece;
	fd = ask("GET / HTTP/1.0\r\n\r\n");
	do {
		run_until_still();
		while (read(fd, buf, sizeof(buf)) > 0)
			;
	} while (written < lines);
	run_until_still();
	cr_assert_eq(read(fd, buf, sizeof(buf)), 0);
	close(fd);
}

Test(web_connection, slow_readers_are_evicted_for_new_clients)
{
	int reader, silent;

	lines = 100000;
	reader = ask("GET / HTTP/1.1\r\nHost: a\r\n\r\n");
	run_until_still();
	silent = ask("");
	cr_assert(web_connections_make_room(&connections), "who has not asked goes first");
	run_until_still();
	cr_assert_eq(read(silent, &(char){0}, 1), 0);
	cr_assert(web_connections_make_room(&connections));
	cr_assert_eq(connections.n, 0);
	cr_assert_not(web_connections_make_room(&connections));
	close(reader);
	close(silent);
}

Test(web_connection, refused_clients_are_evicted_first)
{
	int asking = ask(""), just_refused = visit("", true), told = visit("", true);

	cr_assert(web_connections_make_room(&connections), "before the response is sent");
	cr_assert_eq(connections.n, 2);
	run_until_still();
	cr_assert(web_connections_make_room(&connections), "while the client is to close");
	cr_assert_eq(connections.n, 1);
	run_until_still();
	cr_assert_lt(read(asking, &(char){0}, 1), 0, "who may ask stays");
	close(asking);
	close(just_refused);
	close(told);
}

Test(web_connection, served_clients_are_evicted_before_waiting_ones)
{
	int served, asking;

	lines = 1;
	served = ask("GET / HTTP/1.1\r\nHost: a\r\n\r\n");
	run_until_still();
	asking = ask("");
	cr_assert(web_connections_make_room(&connections));
	cr_assert_eq(connections.n, 1);
	run_until_still();
	cr_assert_lt(read(asking, &(char){0}, 1), 0);
	close(served);
	close(asking);
}

Test(web_connection, generation_pauses_while_the_client_does_not_read)
{
	int fd;

	lines = 100000;
	fd = ask("GET / HTTP/1.1\r\nHost: a\r\n\r\n");
	run_until_still();
	cr_assert_gt(written, WEB_BUFFERED_MAX / LINE);
	cr_assert_lt(written, 10000);
	cr_assert_eq(connections.n, 1);
	close(fd);
	run_until_still();
	cr_assert_eq(connections.n, 0);
	cr_assert_lt(written, 10000);
}

Test(web_connection, head_request_generates_no_body)
{
	int fd;
	char *text;

	lines = 3000;
	fd = ask("HEAD / HTTP/1.1\r\nHost: a\r\n\r\n");
	text = read_all(fd);
	cr_assert_eq(strncmp(text, "HTTP/1.1 200 ", 13), 0);
	cr_assert_eq(written, 0);
	free(text);
	close(fd);
}
