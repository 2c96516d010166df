/* The server behind the balancers in the HTTP workloads. It responds to every HTTP/1.1 request with
 * one body from memory, or with --websocket accepts the sample key of RFC 6455 1.3. --certificate
 * turns on TLS, and --script serves the first --size bytes of a file as JavaScript. With --changing,
 * that script ends in the number of the response. Responses are `private` unless --public is given.
 * It prints its port first, and its counts as one line of JSON when stdin ends. */
#include "config-build.h"
#include "web.h"
#include <errno.h>
#include <getopt.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

enum { FIRST_MAX = 64 * 1024, FIRST_BODY = 8 * 1024, REST_MAX = 64 * 1024, STAMP_BYTES = 16 };

struct conn {
	int fd;
	SSL *ssl; /* NULL: plain */
	uint8_t state;
	unsigned owed;	  /* responses not started yet */
	size_t head_from; /* bytes of `first` sent for the current response */
	uint64_t left;	  /* body bytes that remain after `first` */
	bool is_sending;
};

struct server {
	int epoll, listener;
	SSL_CTX *ctx;
	uint64_t size, requests, responses, connections;
	bool is_public, is_changing;
	uint8_t first[FIRST_MAX]; /* head and the beginning of the body, for one send */
	size_t n_first, n_body;	  /* size of `first`, and how much of it is body */
	struct conn conns[WEB_FD_MAX];
};

static struct server server;

static ssize_t conn_recv(struct conn *c, void *buf, size_t n)
{
	int got;

	if (!c->ssl)
		return recv(c->fd, buf, n, 0);
	ERR_clear_error();
	got = SSL_read(c->ssl, buf, (int)n);
	if (got > 0)
		return got;
	errno = SSL_get_error(c->ssl, got) == SSL_ERROR_WANT_READ ? EAGAIN : ECONNRESET;
	return -1;
}

static ssize_t conn_send(struct conn *c, const void *buf, size_t n)
{
	int sent;

	if (!c->ssl)
		return send(c->fd, buf, n, MSG_NOSIGNAL);
	ERR_clear_error();
	sent = SSL_write(c->ssl, buf, (int)n);
	if (sent > 0)
		return sent;
	errno = SSL_get_error(c->ssl, sent) == SSL_ERROR_WANT_WRITE ? EAGAIN : ECONNRESET;
	return -1;
}

static void conn_close(struct conn *c)
{
	if (c->ssl)
		SSL_shutdown(c->ssl);
	SSL_free(c->ssl);
	close(c->fd);
	c->ssl = NULL;
	c->fd = -1;
}

/* Sends the current response. Returns false if the socket is full or has failed. */
static bool send_answer(struct server *s, struct conn *c)
{
	while (c->head_from < s->n_first || c->left > 0) {
		bool is_first = c->head_from < s->n_first;
		size_t n = is_first ? s->n_first - c->head_from
				    : (c->left < REST_MAX ? (size_t)c->left : REST_MAX);
		const uint8_t *p = is_first ? s->first + c->head_from : web_body(s->size - c->left);
		ssize_t sent = conn_send(c, p, n);

		if (sent < 0)
			return false;
		if (is_first)
			c->head_from += (size_t)sent;
		else
			c->left -= (size_t)sent;
	}
	c->is_sending = false;
	return true;
}

static void stamp_body(struct server *s)
{
	uint64_t number = s->responses++;

	for (size_t i = 1; i <= STAMP_BYTES && i <= s->n_body; i++, number /= 10)
		s->first[s->n_first - i] = (uint8_t)('0' + number % 10);
}

static bool send_answers(struct server *s, struct conn *c)
{
	while (c->is_sending || c->owed > 0) {
		if (!c->is_sending) {
			if (s->is_changing)
				stamp_body(s);
			c->owed--;
			c->head_from = 0;
			c->left = s->size - s->n_body;
			c->is_sending = true;
		}
		if (!send_answer(s, c))
			return false;
	}
	return true;
}

static void conn_go(struct server *s, struct conn *c)
{
	uint8_t buf[16 * 1024];
	unsigned heads;
	ssize_t n;

	for (;;) {
		if (!send_answers(s, c)) {
			if (errno != EAGAIN)
				conn_close(c);
			return;
		}
		n = conn_recv(c, buf, sizeof(buf));
		if (n <= 0) {
			if (n == 0 || errno != EAGAIN)
				conn_close(c);
			return;
		}
		heads = web_count_heads(&c->state, buf, (size_t)n);
		c->owed += heads;
		s->requests += heads;
		if (!c->ssl && (size_t)n < sizeof(buf)) { /* a short read is enough */
			if (!send_answers(s, c) && errno != EAGAIN)
				conn_close(c);
			return;
		}
	}
}

static void conn_start(struct server *s, int fd)
{
	struct conn *c = &s->conns[fd];

	if (fd >= WEB_FD_MAX)
		web_fail("answer: too many descriptors");
	*c = (struct conn){.fd = fd};
	s->connections++;
	if (s->ctx) {
		c->ssl = SSL_new(s->ctx);
		if (!c->ssl || SSL_set_fd(c->ssl, fd) != 1)
			web_fail("answer: SSL_new");
		SSL_set_accept_state(c->ssl);
	}
	if (!web_watch(s->epoll, fd))
		web_fail("answer: epoll_ctl");
}

static void on_listener(struct server *s)
{
	int fd;

	while ((fd = accept4(s->listener, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC)) >= 0)
		conn_start(s, fd);
}

static void server_listen(struct server *s)
{
	struct sockaddr_in at = {.sin_family = AF_INET};
	struct epoll_event event = {.events = EPOLLIN};
	socklen_t size = sizeof(at);

	at.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
	s->epoll = epoll_create1(EPOLL_CLOEXEC);
	s->listener = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	event.data.fd = s->listener;
	if (s->epoll < 0 || s->listener < 0 ||
		setsockopt(s->listener, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int)) < 0 ||
		setsockopt(s->listener, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int)) < 0 ||
		bind(s->listener, (struct sockaddr *)&at, size) < 0 ||
		listen(s->listener, SOMAXCONN) < 0 ||
		getsockname(s->listener, (struct sockaddr *)&at, &size) < 0 ||
		epoll_ctl(s->epoll, EPOLL_CTL_ADD, s->listener, &event) < 0)
		web_fail("answer: listen");
	printf("%u\n", ntohs(at.sin_port));
	fflush(stdout);
}

static void server_certify(struct server *s, const char *file)
{
	s->ctx = SSL_CTX_new(TLS_server_method());
	if (!s->ctx || SSL_CTX_use_certificate_chain_file(s->ctx, file) != 1 ||
		SSL_CTX_use_PrivateKey_file(s->ctx, file, SSL_FILETYPE_PEM) != 1) {
		ERR_print_errors_fp(stderr);
		exit(EXIT_FAILURE);
	}
	SSL_CTX_set_ciphersuites(s->ctx, "TLS_AES_128_GCM_SHA256");
	SSL_CTX_set_read_ahead(s->ctx, 1);
	SSL_CTX_set_mode(
		s->ctx, SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER);
	SSL_CTX_set_session_cache_mode(s->ctx, SSL_SESS_CACHE_OFF);
	SSL_CTX_set_session_id_context(s->ctx, (const unsigned char *)"bench", 5);
}

static void prepare_head(struct server *s, const char *type)
{
	s->n_first = (size_t)snprintf((char *)s->first, sizeof(s->first),
		"HTTP/1.1 200 OK\r\nContent-Type: %s\r\n"
		"Cache-Control: %s, max-age=0\r\nETag: \"5f3c9a1e-400\"\r\nVary: "
		"Accept-Encoding\r\n"
		"Date: Wed, 25 Nov 2026 09:00:00 GMT\r\nContent-Length: %llu\r\n\r\n",
		type, s->is_public ? "public" : "private", (unsigned long long)s->size);
}

static void prepare_pattern(struct server *s)
{
	prepare_head(s, "application/octet-stream");
	s->n_body = s->size < FIRST_BODY ? (size_t)s->size : FIRST_BODY;
	memcpy(s->first + s->n_first, web_body(0), s->n_body);
	s->n_first += s->n_body;
}

static void prepare_script(struct server *s, const char *path)
{
	FILE *file = fopen(path, "re");

	prepare_head(s, "text/javascript");
	s->n_body = (size_t)s->size;
	errno = file ? EINVAL : errno;
	if (!file || s->n_body > FIRST_MAX - s->n_first ||
		fread(s->first + s->n_first, 1, s->n_body, file) != s->n_body)
		web_fail("answer: --script");
	s->n_first += s->n_body;
	fclose(file);
}

static void prepare_upgrade(struct server *s)
{
	s->size = 0;
	s->n_first = (size_t)snprintf((char *)s->first, sizeof(s->first),
		"HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n"
		"Sec-WebSocket-Accept: s3pPLMBiTxaQ9kYGzzhZRbK+xOo=\r\n\r\n");
}

static void server_run(struct server *s)
{
	struct epoll_event events[256], event = {.events = EPOLLIN, .data.fd = STDIN_FILENO};

	epoll_ctl(s->epoll, EPOLL_CTL_ADD, STDIN_FILENO, &event);
	for (;;) {
		int n = epoll_wait(s->epoll, events, sizeof(events) / sizeof(events[0]), -1);

		for (int i = 0; i < n; i++) {
			if (events[i].data.fd == s->listener)
				on_listener(s);
			else if (events[i].data.fd == STDIN_FILENO)
				return;
			else if (s->conns[events[i].data.fd].fd >= 0)
				conn_go(s, &s->conns[events[i].data.fd]);
		}
	}
}

int main(int argc, char **argv)
{
	static const struct option options[] = {
		{"websocket", no_argument, NULL, 'w'},
		{"public", no_argument, NULL, 'p'},
		{"changing", no_argument, NULL, 'n'},
		{"size", required_argument, NULL, 's'},
		{"script", required_argument, NULL, 'j'},
		{"certificate", required_argument, NULL, 'c'},
		{"seconds", required_argument, NULL, 't'},
		{0},
	};
	struct server *s = &server;
	const char *script = NULL;
	bool websocket = false;
	int o;

	signal(SIGPIPE, SIG_IGN); /* OpenSSL writes without MSG_NOSIGNAL */
	s->size = 1024;
	while ((o = getopt_long(argc, argv, "", options, NULL)) != -1) {
		if (o == 'w')
			websocket = true;
		else if (o == 'p')
			s->is_public = true;
		else if (o == 'n')
			s->is_changing = true;
		else if (o == 's')
			s->size = web_number(optarg);
		else if (o == 'j')
			script = optarg;
		else if (o == 'c')
			server_certify(s, optarg);
		else if (o == 't')
			alarm((unsigned)web_number(optarg));
		else
			return 64;
	}
	if (websocket)
		prepare_upgrade(s);
	else if (script)
		prepare_script(s, script);
	else
		prepare_pattern(s);
	server_listen(s);
	server_run(s);
	printf("{\"connections\": %llu, \"requests\": %llu}\n", (unsigned long long)s->connections,
		(unsigned long long)s->requests);
	return EXIT_SUCCESS;
}
