/* Tests proxied requests: what is forwarded in each direction, and what happens when either side
 * fails. */
#include "../rig.h"

#include <errno.h>
#include <netinet/in.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

static const struct rig_options plain = {.http = "{ backend = \"b\"; }"};

#define GET "GET /x?y HTTP/1.1\r\nHost: a\r\n\r\n"
#define OK "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok"

static bool gets_text(int fd, const char *text)
{
	char buf[4096];
	size_t n = strlen(text);

	if (!get(fd, buf, n))
		return false;
	if (memcmp(buf, text, n) == 0)
		return true;
	printf("# found %.*s\n", (int)n, buf);
	return false;
}

static bool is_ok(int client)
{
	return begins(head(client), "HTTP/1.1 200 OK\r\n") && gets_text(client, "ok");
}

/* Sends a request, accepts it at server 0, and returns the server's socket. */
static int request(struct rig *r, int client, const char *text)
{
	int server;

	CHECK(send_text(client, text));
	server = rig_accept(r, 0);
	CHECK(server >= 0);
	return server;
}

/* --- pausing the worker, so that it sees several events at once --- */

static int gate[2];

/* Blocks the worker in a signal handler. Both calls succeed, so errno is preserved. */
static void wait_at_gate(int number)
{
	char byte = (char)number;

	if (write(gate[1], &byte, 1) == 1)
		while (read(gate[1], &byte, 1) != 1)
			;
}

static void hold_worker(struct rig *r)
{
	char byte;

	CHECK(gate[0] || socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, gate) == 0);
	signal(SIGUSR1, wait_at_gate);
	CHECK(pthread_kill(r->thread, SIGUSR1) == 0 && get(gate[0], &byte, 1));
}

static void release_worker(void)
{
	CHECK(put(gate[0], "", 1));
}

/* --- forwarding and connection reuse --- */

static void request_and_response_are_forwarded(void)
{
	struct rig *r = rig_new(&plain);
	int client = rig_connect(r), server = request(r, client, GET);

	CHECK(begins(head(server), "GET /x?y HTTP/1.1\r\nHost: a\r\n"));
	CHECK(send_text(
		server, "HTTP/1.1 404 Nothing here\r\nX: y\r\nContent-Length: 3\r\n\r\nabc"));
	CHECK(begins(head(client), "HTTP/1.1 404 Nothing here\r\nX: y\r\nDate: "));
	CHECK(gets_text(client, "abc"));
	CHECK(UNTIL(r, counter_get(&r->counters->backends[0].answers[3]) == 1));
	CHECK(counter_get(&r->counters->servers[0].answers[3]) == 1);
	end(&client);
	end(&server);
	rig_free(r);
}

static void untrusted_forwarding_headers_are_replaced(void)
{
	struct rig *r = rig_new(&plain);
	int client = rig_connect(r), server;
	const char *h;

	server = request(r, client,
		"GET / HTTP/1.1\r\nHost: a:8080\r\nX-Forwarded-For: 6.6.6.6\r\nX_Forwarded_For: "
		"6\r\n"
		"Forwarded: for=6.6.6.6\r\nX-Real-IP: 6.6.6.6\r\nX-Forwarded-Proto: https\r\n"
		"X-Forwarded-Prefix: /evil\r\nX_FORWARDED_Ssl: evil\r\n"
		"X-Request-Id: mine\r\nConnection: keep-alive, Gone, Cookie\r\nGone: 1\r\nKept: "
		"1\r\n"
		"Cookie: c\r\nKeep-Alive: 5\r\nProxy-Connection: x\r\nHTTP2-Settings: x\r\nTE: "
		"gzip\r\n\r\n");
	h = head(server);
	CHECK(!strstr(h, "6.6.6.6") && !strstr(h, "X_Forwarded_For") && !strstr(h, "mine") &&
		!strstr(h, "evil"));
	CHECK(strstr(h, "\r\nX-Forwarded-For: 127.0.0.1\r\n"));
	CHECK(strstr(h, "\r\nX-Real-IP: 127.0.0.1\r\n"));
	CHECK(strstr(h, "\r\nX-Forwarded-Proto: http\r\n"));
	CHECK(strstr(h, "\r\nX-Forwarded-Host: a:8080\r\n"));
	CHECK(strstr(h, "\r\nForwarded: for=127.0.0.1;host=\"a:8080\";proto=http\r\n"));
	CHECK(strstr(h, "\r\nKept: 1\r\n") && strstr(h, "\r\nCookie: c\r\n"));
	CHECK(!strstr(h, "Gone") && !strstr(h, "Keep-Alive") && !strstr(h, "Proxy-Connection"));
	CHECK(!strstr(h, "HTTP2") && !strstr(h, "TE:") && !strstr(h, "Connection"));
	end(&client);
	end(&server);
	rig_free(r);
}

static void forwarding_headers_of_a_trusted_proxy_are_extended(void)
{
	struct rig *r = rig_new(&(struct rig_options){
		.http = plain.http, .listener = "trusted_proxies = [\"127.0.0.0/8\"];"});
	int client = rig_connect(r), server;
	const char *h;

	server = request(r, client,
		"GET / HTTP/1.1\r\nHost: a\r\nX-Forwarded-For: 6.6.6.6\r\nX-Forwarded-For: "
		"7.7.7.7\r\n"
		"Forwarded: for=6.6.6.6\r\nX-Real-IP: 6.6.6.6\r\nX-Forwarded-Proto: https\r\n"
		"X-Forwarded-Prefix: /x\r\nX-Request-Id: mine\r\n\r\n");
	h = head(server);
	CHECK(strstr(h, "\r\nX-Forwarded-For: 6.6.6.6, 7.7.7.7, 127.0.0.1\r\n"));
	CHECK(strstr(h, "\r\nX-Real-IP: 6.6.6.6\r\n"));
	CHECK(strstr(h, "\r\nX-Forwarded-Proto: https\r\n"));
	CHECK(strstr(h, "\r\nX-Request-Id: mine\r\n"));
	CHECK(strstr(h, "\r\nX-Forwarded-Prefix: /x\r\n"));
	CHECK(strstr(h, "\r\nForwarded: for=6.6.6.6, for=127.0.0.1;host=a;proto=https\r\n"));
	end(&client);
	end(&server);
	rig_free(r);
}

static void connection_to_the_server_serves_the_next_client(void)
{
	struct rig *r = rig_new(&plain);
	int first = rig_connect(r), second, server = request(r, first, GET);

	CHECK(*head(server) && send_text(server, OK));
	CHECK(is_ok(first));
	end(&first);
	second = rig_connect(r);
	CHECK(send_text(second, GET));
	CHECK(begins(head(server), "GET /x?y"));
	CHECK(send_text(server, OK));
	CHECK(is_ok(second));
	CHECK(send_text(second, GET));
	CHECK(*head(server) && send_text(server, OK));
	CHECK(is_ok(second));
	CHECK(UNTIL(r, atomic_load(&r->load->active[0]) == 0));
	CHECK(counter_get(&r->counters->servers[0].opened) == 3);
	end(&second);
	end(&server);
	rig_free(r);
}

static void connection_is_not_reused_after_a_close_or_extra_data(void)
{
	static const char *const answers[] = {
		"HTTP/1.1 200 OK\r\nContent-Length: 2\r\nConnection: close\r\n\r\nok",
		"HTTP/1.0 200 OK\r\nContent-Length: 2\r\n\r\nok",
		"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nokHTTP/1.1 200 OK\r\n\r\n",
	};
	struct rig *r = rig_new(&plain);

	for (size_t i = 0; i < sizeof(answers) / sizeof(answers[0]); i++) {
		int client = rig_connect(r), server = request(r, client, GET), next;

		CHECK(*head(server) && send_text(server, answers[i]));
		CHECK(is_ok(client));
		next = request(r, client, GET);
		CHECK(*head(next) && send_text(next, answers[0]));
		CHECK(is_ok(client));
		end(&client);
		end(&server);
		end(&next);
	}
	rig_free(r);
}

static void request_on_a_connection_just_closed_is_sent_again_where_that_is_safe(void)
{
	struct rig *r = rig_new(&plain);
	int client = rig_connect(r), server = request(r, client, GET), next;

	CHECK(*head(server) && send_text(server, OK));
	CHECK(is_ok(client));
	CHECK(send_text(client, GET));
	CHECK(*head(server));
	end(&server); /* close without responding */
	next = rig_accept(r, 0);
	CHECK(begins(head(next), "GET /x?y"));
	CHECK(send_text(next, OK));
	CHECK(is_ok(client));
	CHECK(send_text(client, "POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\n\r\nx"));
	CHECK(*head(next) && gets_text(next, "x"));
	end(&next);
	CHECK(begins(head(client), "HTTP/1.1 502 "));
	CHECK(UNTIL(r, counter_get(&r->counters->requests_ended[END_SERVER_RESET]) == 1));
	end(&client);
	rig_free(r);
}

static void idle_connection_that_the_server_closed_is_not_tried(void)
{
	struct rig *r = rig_new(&plain);
	int client = rig_connect(r), server = request(r, client, GET), next;

	CHECK(*head(server) && send_text(server, OK));
	CHECK(is_ok(client));
	end(&server);
	usleep(20 * 1000);
	next = request(r, client, "POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\n\r\nx");
	CHECK(*head(next) && send_text(next, OK));
	CHECK(is_ok(client));
	end(&client);
	end(&next);
	rig_free(r);
}

/* The upload is too large to resend. The server half-closes and keeps reading for a while, as Apache
 * does. */
static void upload_avoids_a_half_closed_pooled_connection(void)
{
	struct rig *r = rig_new(&plain);
	int client = rig_connect(r), server = request(r, client, GET), next;
	static char body[100000];

	CHECK(*head(server) && send_text(server, OK));
	CHECK(is_ok(client));
	hold_worker(r);
	CHECK(send_text(client, "PUT / HTTP/1.1\r\nHost: a\r\nContent-Length: 100000\r\n\r\n"));
	CHECK(put(client, body, sizeof(body)));
	shutdown(server, SHUT_WR);
	release_worker();
	next = rig_accept(r, 0);
	CHECK(*head(next) && get(next, body, sizeof(body)) && send_text(next, OK));
	CHECK(is_ok(client));
	end(&client);
	end(&server);
	end(&next);
	rig_free(r);
}

/* With NTLM, the server attributes every later request on the connection to the authenticated
 * client. */
static void authenticated_connection_serves_only_its_client(void)
{
	static const char *const asks[] = {
		GET, "GET / HTTP/1.1\r\nHost: a\r\nAuthorization: NTLM abc\r\n\r\n"};
	static const char *const answers[] = {
		"HTTP/1.1 401 No\r\nWWW-Authenticate: Negotiate\r\nContent-Length: 2\r\n\r\nok",
		OK};
	struct rig *r = rig_new(&plain);

	for (unsigned i = 0; i < 2; i++) {
		int client = rig_connect(r), server = request(r, client, asks[i]), other, next;

		CHECK(*head(server) && send_text(server, answers[i]));
		CHECK(*head(client) && gets_text(client, "ok"));
		other = rig_connect(r);
		next = request(r, other, GET);
		CHECK(*head(next) && send_text(next, OK));
		CHECK(is_ok(other));
		CHECK(send_text(client, GET));
		CHECK(*head(server) && send_text(server, OK));
		CHECK(is_ok(client));
		end(&client);
		CHECK(got_end(server));
		end(&other);
		end(&server);
		end(&next);
	}
	rig_free(r);
}

static void failed_connect_goes_to_another_server(void)
{
	struct rig *r = rig_new(&(struct rig_options){.http = plain.http, .n_servers = 2});
	int client = rig_connect(r), server;

	end(&r->servers[0]);
	for (unsigned i = 0; i < 2; i++) {
		CHECK(send_text(
			client, "POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\n\r\nx"));
		server = rig_accept(r, 1);
		CHECK(*head(server) && gets_text(server, "x"));
		CHECK(send_text(server,
			"HTTP/1.1 200 OK\r\nContent-Length: 2\r\nConnection: close\r\n\r\nok"));
		CHECK(is_ok(client));
		end(&server);
	}
	CHECK(UNTIL(r, r->reports[WORKER_EVENT_CONNECT_FAILED] >= 1));
	CHECK(r->last_error == ECONNREFUSED);
	end(&client);
	rig_free(r);
}

static void connect_is_redispatched_when_its_server_goes_down(void)
{
	struct rig *r = rig_new(&(struct rig_options){.http = plain.http,
		.n_servers = 2,
		.listener = "timeouts = { connect = \"60s\"; };"});
	int client = rig_connect(r), server;

	rig_fall_silent(r, 0);
	CHECK(send_text(client, "POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\n\r\nx"));
	CHECK(UNTIL(r, atomic_load(&r->load->active[0]) == 1));
	rig_order(r, &rig_server_0_goes);
	server = rig_accept(r, 1);
	CHECK(*head(server) && gets_text(server, "x"));
	CHECK(send_text(server, OK) && is_ok(client));
	end(&client);
	end(&server);
	rig_free(r);
}

static void error_is_returned_when_no_server_is_reachable(void)
{
	struct rig *r =
		rig_new(&(struct rig_options){.http = plain.http, .backend = "retries = 0;"});
	int client = rig_connect(r);

	end(&r->servers[0]);
	CHECK(send_text(client, GET));
	CHECK(begins(head(client), "HTTP/1.1 502 "));
	end(&client);
	rig_free(r);
}

/* --- bodies --- */

static void chunks_are_reframed_in_both_directions(void)
{
	struct rig *r = rig_new(&plain);
	int client = rig_connect(r), server;

	server = request(r, client,
		"POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n"
		"003;evil=1\r\nabc\r\n0\r\nX-T: 1\r\nHost: evil\r\n\r\n");
	CHECK(strstr(head(server), "\r\nTransfer-Encoding: chunked\r\n\r\n"));
	CHECK(gets_text(server, "3\r\nabc\r\n0\r\nX-T: 1\r\n\r\n"));
	CHECK(send_text(
		server, "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n5;x\r\nhello\r\n"));
	CHECK(strstr(head(client), "\r\nTransfer-Encoding: chunked\r\n\r\n"));
	CHECK(gets_text(client, "5\r\nhello\r\n"));
	CHECK(send_text(server, "0\r\n\r\n"));
	CHECK(gets_text(client, "0\r\n\r\n"));
	CHECK(send_text(client, GET));
	CHECK(*head(server) && send_text(server, OK));
	CHECK(is_ok(client));
	end(&client);
	end(&server);
	rig_free(r);
}

static void bad_chunk_ends_both_sides(void)
{
	struct rig *r = rig_new(&plain);
	int client = rig_connect(r), server;

	server = request(r, client,
		"POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: "
		"chunked\r\n\r\n3\r\nabcd\r\n0\r\n\r\n" GET);
	CHECK(*head(server));
	CHECK(begins(head(client), "HTTP/1.1 400 "));
	CHECK(UNTIL(r, counter_get(&r->counters->requests_ended[END_REQUEST_MALFORMED]) == 1));
	end(&client);
	end(&server);
	rig_free(r);
}

static void close_delimited_body_is_chunked_for_http_1_1_clients(void)
{
	struct rig *r = rig_new(&plain);
	int client = rig_connect(r), server = request(r, client, GET);

	CHECK(*head(server) && send_text(server, "HTTP/1.0 200 OK\r\n\r\nabc"));
	CHECK(strstr(head(client), "\r\nTransfer-Encoding: chunked\r\n"));
	CHECK(gets_text(client, "3\r\nabc\r\n"));
	end(&server);
	CHECK(gets_text(client, "0\r\n\r\n"));
	end(&client);
	client = rig_connect(r);
	server = request(r, client, "GET / HTTP/1.0\r\n\r\n");
	CHECK(*head(server));
	CHECK(send_text(server,
		"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n0\r\n\r\n"));
	CHECK(strstr(head(client), "Connection: close\r\n"));
	CHECK(gets_text(client, "abc"));
	CHECK(got_end(client));
	end(&client);
	end(&server);
	rig_free(r);
}

static void bodiless_responses_end_with_their_head(void)
{
	static const char *const answers[] = {
		"HTTP/1.1 204 x\r\n\r\n",
		"HTTP/1.1 304 x\r\nContent-Length: 9\r\n\r\n",
	};
	struct rig *r = rig_new(&plain);
	int client = rig_connect(r), server;

	server = request(r, client, "HEAD / HTTP/1.1\r\nHost: a\r\n\r\n");
	CHECK(*head(server) && send_text(server, "HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\n"));
	CHECK(strstr(head(client), "Content-Length: 9\r\n"));
	for (unsigned i = 0; i < 2; i++) {
		CHECK(send_text(client, GET));
		CHECK(*head(server) && send_text(server, answers[i]));
		CHECK(*head(client));
	}
	CHECK(send_text(client, GET));
	CHECK(*head(server) && send_text(server, OK));
	CHECK(is_ok(client));
	end(&client);
	end(&server);
	rig_free(r);
}

static void slow_readers_hold_the_other_side_back(void)
{
	enum { ALL = 32 << 20 };
	struct rig *r = rig_new(&plain);
	static char bytes[1 << 16];
	int client = rig_connect(r), server;
	ssize_t n, sent = 0, got = 0;
	char text[200];

	snprintf(text, sizeof(text), "POST / HTTP/1.1\r\nHost: a\r\nContent-Length: %d\r\n\r\n",
		ALL);
	server = request(r, client, text);
	CHECK(*head(server));
	while ((n = send(client, bytes, sizeof(bytes), MSG_DONTWAIT)) > 0 ||
		(usleep(20 * 1000), n = send(client, bytes, sizeof(bytes), MSG_DONTWAIT)) > 0)
		sent += n;
	CHECK(sent < ALL); /* only as much as the kernel's and the proxy's buffers hold */
	while (sent + got < 2 * ALL && !tap_failed) {
		n = recv(server, bytes, sizeof(bytes), MSG_DONTWAIT);
		got += n > 0 ? n : 0;
		if (sent < ALL) {
			n = send(client, bytes,
				ALL - sent < (ssize_t)sizeof(bytes) ? (size_t)(ALL - sent)
								    : sizeof(bytes),
				MSG_DONTWAIT);
			sent += n > 0 ? n : 0;
		}
	}
	CHECK(got == ALL);
	CHECK(send_text(server, OK));
	CHECK(is_ok(client));
	end(&client);
	end(&server);
	rig_free(r);
}

static void early_response_is_delivered(void)
{
	struct rig *r = rig_new(&plain);
	static char more[1 << 20];
	int client = rig_connect(r), server;

	server = request(
		r, client, "POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 9000000\r\n\r\nabc");
	CHECK(*head(server));
	CHECK(send_text(server, "HTTP/1.1 413 Too much\r\nContent-Length: 2\r\n\r\nno"));
	CHECK(begins(head(client), "HTTP/1.1 413 Too much\r\n"));
	CHECK(gets_text(client, "no"));
	send(client, more, sizeof(more), MSG_DONTWAIT | MSG_NOSIGNAL);
	CHECK(got_end(client));
	end(&client);
	end(&server);
	rig_free(r);
}

/* Connects a client with a tiny receive buffer. */
static int connect_narrow(struct rig *r)
{
	struct sockaddr_in in = {.sin_family = AF_INET,
		.sin_port = htons(r->port),
		.sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
	const struct timeval limit = {.tv_sec = WAIT_MS / 1000};
	int bytes = 2048, fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

	setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof(limit));
	setsockopt(r->listener, SOL_SOCKET, SO_SNDBUF, &bytes, sizeof(bytes));
	setsockopt(fd, SOL_SOCKET, SO_RCVBUF, &bytes, sizeof(bytes));
	CHECK(connect(fd, (struct sockaddr *)&in, sizeof(in)) == 0);
	return fd;
}

static void partly_sent_103_is_completed_before_an_error(void)
{
	static const char hint[] = "HTTP/1.1 103 Early Hints\r\nLink: ";
	struct rig *r = rig_new(&(struct rig_options){
		.http = plain.http, .listener = "timeouts = { response = \"300ms\"; };"});
	int client = connect_narrow(r), server = request(r, client, GET);
	char text[31000];

	CHECK(*head(server));
	memset(text, 'l', sizeof(text));
	memcpy(text, hint, sizeof(hint) - 1);
	memcpy(text + sizeof(text) - 4, "\r\n\r\n", 4);
	CHECK(put(server, text, sizeof(text)));
	CHECK(got_end(server));
	CHECK(get(client, text, sizeof(text)));
	CHECK(memcmp(text + sizeof(text) - 5, "l\r\n\r\n", 5) == 0);
	CHECK(begins(head(client), "HTTP/1.1 504 "));
	end(&client);
	end(&server);
	rig_free(r);
}

static void continue_is_forwarded_only_if_expected(void)
{
	struct rig *r = rig_new(&plain);
	int client = rig_connect(r), server;

	server = request(r, client,
		"POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\nExpect: 100-continue\r\n\r\n");
	CHECK(strstr(head(server), "\r\nExpect: 100-continue\r\n"));
	CHECK(send_text(server, "HTTP/1.1 100 Continue\r\n\r\n"));
	CHECK(begins(head(client), "HTTP/1.1 100 Continue\r\n\r\n"));
	CHECK(send_text(client, "x"));
	CHECK(gets_text(server, "x"));
	CHECK(send_text(server, "HTTP/1.1 103 Early Hints\r\nLink: l\r\n\r\n" OK));
	CHECK(begins(head(client), "HTTP/1.1 103 Early Hints\r\nLink: l\r\n"));
	CHECK(is_ok(client));
	CHECK(send_text(client, "POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\n\r\nx"));
	CHECK(*head(server) && send_text(server, "HTTP/1.1 100 Continue\r\n\r\n" OK));
	CHECK(is_ok(client));
	end(&client);
	end(&server);
	rig_free(r);
}

/* --- upgrades --- */

static void upgrade_opens_a_tunnel_that_forwards_half_closes(void)
{
	struct rig *r = rig_new(&plain);
	int client = rig_connect(r), server;

	server = request(r, client,
		"GET / HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: "
		"websocket\r\n\r\nearly");
	CHECK(strstr(head(server), "\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n"));
	CHECK(send_text(server, "HTTP/1.1 101 Switching\r\nConnection: upgrade\r\nUpgrade: "
				"websocket\r\n\r\nhello"));
	CHECK(strstr(head(client), "\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n"));
	CHECK(gets_text(client, "hello"));
	CHECK(gets_text(server, "early"));
	CHECK(send_text(client, "ping") && gets_text(server, "ping"));
	CHECK(send_text(server, "pong") && gets_text(client, "pong"));
	shutdown(client, SHUT_WR);
	CHECK(got_end(server));
	CHECK(send_text(server, "last") && gets_text(client, "last"));
	end(&server);
	CHECK(got_end(client));
	end(&client);
	CHECK(UNTIL(r, rig_open(r) == 0 && rig_ended(r, END_CLIENT_CLOSED) == 1));
	rig_free(r);
}

/* The server closes with unread input, as servers do after a WebSocket Close frame. The resulting reset
 * makes the client's further sends fail. */
static void tunnel_delivers_data_sent_before_a_server_reset(void)
{
	struct rig *r = rig_new(&plain);
	int client = rig_connect(r), server;
	char unread[4];

	server = request(r, client,
		"GET / HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n");
	CHECK(*head(server));
	CHECK(send_text(server, "HTTP/1.1 101 Switching\r\nConnection: upgrade\r\nUpgrade: "
				"websocket\r\n\r\n"));
	CHECK(*head(client) && send_text(client, "ping"));
	CHECK(recv(server, unread, sizeof(unread), MSG_PEEK | MSG_WAITALL) == sizeof(unread));
	hold_worker(r);
	CHECK(send_text(client, "more"));
	CHECK(send_text(server, "last"));
	end(&server);
	release_worker();
	CHECK(gets_text(client, "last") && got_end(client));
	end(&client);
	CHECK(UNTIL(r, rig_open(r) == 0 && rig_ended(r, END_SERVER_RESET) == 1));
	rig_free(r);
}

static void declined_upgrade_is_an_ordinary_response(void)
{
	struct rig *r = rig_new(&plain);
	int client = rig_connect(r), server;

	server = request(r, client,
		"GET / HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n");
	CHECK(*head(server) && send_text(server, OK));
	CHECK(is_ok(client));
	CHECK(send_text(client,
		"GET / HTTP/1.1\r\nHost: a\r\nConnection: upgrade\r\nUpgrade: h2c\r\n\r\n"));
	CHECK(!strstr(head(server), "pgrade"));
	CHECK(send_text(server, "HTTP/1.1 101 x\r\nUpgrade: h2c\r\n\r\n"));
	CHECK(begins(head(client), "HTTP/1.1 502 "));
	end(&client);
	end(&server);
	rig_free(r);
}

/* --- failures of the server --- */

static void malformed_response_gives_502(void)
{
	static const char *const answers[] = {
		"hello\r\n",
		"HTTP/1.1 200 OK\r\nX y\n\n",
		"HTTP/1.1 200 OK\r\nTransfer-Encoding: gzip, chunked\r\n\r\n",
		"HTTP/1.1 200 OK\r\nContent-Length: 1\r\nContent-Length: 2\r\n\r\n",
		"HTTP/1.1 200 OK\r\nX y\r\n\r\n",
	};
	struct rig *r = rig_new(&plain);

	for (size_t i = 0; i < sizeof(answers) / sizeof(answers[0]); i++) {
		int client = rig_connect(r), server = request(r, client, GET);

		CHECK(*head(server) && send_text(server, answers[i]));
		CHECK(begins(head(client), "HTTP/1.1 502 "));
		end(&client);
		end(&server);
	}
	CHECK(UNTIL(r, counter_get(&r->counters->requests_ended[END_ANSWER_MALFORMED]) == 5));
	rig_free(r);
}

static void truncated_response_stays_truncated(void)
{
	static const char *const answers[] = {
		"HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nabc",
		"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n",
	};
	struct rig *r = rig_new(&plain);

	for (size_t i = 0; i < 2; i++) {
		int client = rig_connect(r), server = request(r, client, GET);

		CHECK(*head(server) && send_text(server, answers[i]));
		CHECK(*head(client) && gets_text(client, i == 0 ? "abc" : "3\r\nabc\r\n"));
		end(&server);
		CHECK(got_end(client));
		end(&client);
	}
	CHECK(UNTIL(r, rig_ended(r, END_SERVER_RESET) == 2));
	rig_free(r);
}

/* An HTTP/1.0 client would mistake a clean close for the end of the body. */
static void http_1_0_client_is_reset_after_a_truncated_response(void)
{
	struct rig *r = rig_new(&(struct rig_options){
		.http = plain.http, .listener = "timeouts = { idle = \"200ms\"; };"});
	int client = rig_connect(r), server = request(r, client, "GET / HTTP/1.0\r\n\r\n");

	CHECK(*head(server) && send_text(server, "HTTP/1.1 200 OK\r\n\r\nabc"));
	CHECK(*head(client) && gets_text(client, "abc"));
	CHECK(got_reset(client));
	end(&client);
	end(&server);
	CHECK(UNTIL(r, rig_ended(r, END_IDLE_TIMEOUT) == 1));
	rig_free(r);
}

static void server_that_does_not_answer_in_time_gives_504(void)
{
	struct rig *r = rig_new(&(struct rig_options){
		.http = plain.http, .listener = "timeouts = { response = \"200ms\"; };"});
	int client = rig_connect(r), server = request(r, client, GET), next;

	CHECK(*head(server));
	CHECK(begins(head(client), "HTTP/1.1 504 ") && gets_text(client, "504 Gateway Timeout\n"));
	CHECK(UNTIL(r, counter_get(&r->counters->requests_ended[END_ANSWER_TIMEOUT]) == 1));
	next = request(r, client, GET);
	CHECK(*head(next) && send_text(next, OK));
	CHECK(is_ok(client));
	end(&client);
	end(&server);
	end(&next);
	rig_free(r);
}

static void server_that_does_not_ask_for_the_body_in_time_gives_504(void)
{
	struct rig *r = rig_new(&(struct rig_options){.http = plain.http,
		.listener = "timeouts = { response = \"200ms\"; idle = \"1h\"; };"});
	int client = rig_connect(r), server;

	server = request(r, client,
		"POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\nExpect: 100-continue\r\n\r\n");
	CHECK(*head(server));
	CHECK(begins(head(client), "HTTP/1.1 504 "));
	end(&client);
	end(&server);
	rig_free(r);
}

static void client_that_sends_no_more_of_its_body_gets_408(void)
{
	struct rig *r = rig_new(&(struct rig_options){
		.http = plain.http, .listener = "timeouts = { idle = \"200ms\"; };"});
	int client = rig_connect(r), server;

	server = request(r, client, "POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 9\r\n\r\nabc");
	CHECK(*head(server));
	CHECK(begins(head(client), "HTTP/1.1 408 "));
	end(&client);
	end(&server);
	rig_free(r);
}

static void full_server_is_waited_for(void)
{
	struct rig *r = rig_new(&(struct rig_options){.http = plain.http,
		.server = "max_connections = 1;",
		.listener = "timeouts = { connect = \"400ms\"; };"});
	int first = rig_connect(r), second = rig_connect(r), third = rig_connect(r);
	int server = request(r, first, GET);

	CHECK(*head(server));
	CHECK(send_text(second, GET));
	CHECK(UNTIL(r, counter_get(&r->counters->backends[0].queued_now_up) == 1));
	CHECK(send_text(server, OK));
	CHECK(is_ok(first));
	CHECK(*head(server)); /* the second request arrives on the same connection */
	CHECK(send_text(third, GET));
	CHECK(strstr(head(third), "\r\nRetry-After: "));
	CHECK(UNTIL(r, counter_get(&r->counters->requests_ended[END_SERVERS_FULL]) == 1));
	CHECK(send_text(server, OK));
	CHECK(is_ok(second));
	end(&first);
	end(&second);
	end(&third);
	end(&server);
	rig_free(r);
}

static void client_that_resets_frees_its_server(void)
{
	struct rig *r = rig_new(&plain);
	int client = rig_connect(r), server = request(r, client, GET);

	CHECK(*head(server));
	CHECK(atomic_load(&r->load->active[0]) == 1);
	reset(&client);
	CHECK(got_end(server));
	CHECK(UNTIL(r, rig_open(r) == 0 && atomic_load(&r->load->active[0]) == 0));
	CHECK(rig_ended(r, END_CLIENT_RESET) == 1);
	end(&server);
	rig_free(r);
}

static void close_server_command_aborts_its_requests(void)
{
	struct rig *r = rig_new(&plain);
	int idle = rig_connect(r), busy = rig_connect(r), pooled = request(r, idle, GET), server;

	CHECK(*head(pooled));
	server = request(r, busy, GET);
	CHECK(*head(server) && send_text(pooled, OK));
	CHECK(is_ok(idle));
	rig_order(r,
		&(struct worker_command){
			.kind = WORKER_CLOSE_SERVER, .reason = END_SERVER_SHUTDOWN, .server = 0});
	CHECK(got_end(server));
	CHECK(got_end(pooled));
	CHECK(got_end(busy));
	CHECK(UNTIL(r, rig_ended(r, END_SERVER_SHUTDOWN) == 1 && rig_open(r) == 1));
	end(&idle);
	end(&busy);
	end(&server);
	end(&pooled);
	rig_free(r);
}

static void connection_with_a_proxy_header_is_not_shared(void)
{
	struct rig *r = rig_new(
		&(struct rig_options){.http = plain.http, .backend = "proxy_protocol = \"v1\";"});
	int client = rig_connect(r), server = request(r, client, GET), next;
	const char *h = head(server);

	CHECK(begins(h, "PROXY TCP4 127.0.0.1 127.0.0.1 "));
	CHECK(strstr(h, "\r\nGET /x?y HTTP/1.1\r\n"));
	CHECK(send_text(server, OK));
	CHECK(is_ok(client));
	next = request(r, client, GET);
	CHECK(begins(head(next), "PROXY "));
	end(&client);
	end(&server);
	end(&next);
	rig_free(r);
}

int main(void)
{
	static const struct tap_case cases[] = {
#define CASE(name) {#name, name}
		CASE(request_and_response_are_forwarded),
		CASE(untrusted_forwarding_headers_are_replaced),
		CASE(forwarding_headers_of_a_trusted_proxy_are_extended),
		CASE(connection_to_the_server_serves_the_next_client),
		CASE(connection_is_not_reused_after_a_close_or_extra_data),
		CASE(request_on_a_connection_just_closed_is_sent_again_where_that_is_safe),
		CASE(idle_connection_that_the_server_closed_is_not_tried),
		CASE(upload_avoids_a_half_closed_pooled_connection),
		CASE(authenticated_connection_serves_only_its_client),
		CASE(failed_connect_goes_to_another_server),
		CASE(connect_is_redispatched_when_its_server_goes_down),
		CASE(error_is_returned_when_no_server_is_reachable),
		CASE(chunks_are_reframed_in_both_directions),
		CASE(bad_chunk_ends_both_sides),
		CASE(close_delimited_body_is_chunked_for_http_1_1_clients),
		CASE(bodiless_responses_end_with_their_head),
		CASE(slow_readers_hold_the_other_side_back),
		CASE(early_response_is_delivered),
		CASE(partly_sent_103_is_completed_before_an_error),
		CASE(continue_is_forwarded_only_if_expected),
		CASE(upgrade_opens_a_tunnel_that_forwards_half_closes),
		CASE(tunnel_delivers_data_sent_before_a_server_reset),
		CASE(declined_upgrade_is_an_ordinary_response),
		CASE(malformed_response_gives_502),
		CASE(truncated_response_stays_truncated),
		CASE(http_1_0_client_is_reset_after_a_truncated_response),
		CASE(server_that_does_not_answer_in_time_gives_504),
		CASE(server_that_does_not_ask_for_the_body_in_time_gives_504),
		CASE(client_that_sends_no_more_of_its_body_gets_408),
		CASE(full_server_is_waited_for),
		CASE(client_that_resets_frees_its_server),
		CASE(close_server_command_aborts_its_requests),
		CASE(connection_with_a_proxy_header_is_not_shared),
	};

	return tap_run(cases, sizeof(cases) / sizeof(cases[0]));
}
