/* Load generator for the TLS 1.3 handshake and download workloads. Each connection sends one
 * HTTP/1.1 request, read from --request FILE, and verifies every byte of the response body. With
 * --resume, each of the parallel clients uses its latest ticket once, as browsers do.
 *
 * Prints one line of JSON. A connection that ends early or returns other bytes counts as failed. */
#include "config-build.h"
#include "web.h"
#include <errno.h>
#include <getopt.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

enum { PARALLEL_MAX = 256 };
enum ask_state { ASK_GO, ASK_WAIT, ASK_DONE, ASK_FAILED };

struct conn {
	int fd; /* -1: unused */
	SSL *ssl;
	SSL_SESSION *ticket; /* the latest one received on this connection */
	bool asked;
	uint8_t head_state;
	uint64_t left; /* body bytes still expected; 0 while reading the head */
};

struct ask {
	uint16_t port;
	uint64_t connections, parallel;
	uint64_t size; /* length of the body */
	bool resume;
	char request[4096];
	size_t request_size;
	int epoll;
	SSL_CTX *ctx;
	SSL_SESSION *tickets[PARALLEL_MAX]; /* unused tickets of finished connections */
	size_t n_tickets;
	uint64_t started, open, finished, failed, resumed;
	struct conn conns[WEB_FD_MAX]; /* by descriptor */
};

static struct ask ask;

/* Closes a connection and records its result. Every connection ends here. */
static void conn_finish(struct ask *a, struct conn *c, enum ask_state how)
{
	a->open--;
	if (how == ASK_DONE)
		a->finished++;
	else if (a->failed++ == 0)
		fprintf(stderr, "ask: a connection failed in the %s\n",
			SSL_is_init_finished(c->ssl) ? "response" : "handshake");
	if (SSL_is_init_finished(c->ssl)) {
		a->resumed += SSL_session_reused(c->ssl) == 1;
		SSL_shutdown(c->ssl);
	}
	if (c->ticket)
		a->tickets[a->n_tickets++] = c->ticket;
	SSL_free(c->ssl);
	close(c->fd);
	*c = (struct conn){.fd = -1};
}

/* --- HTTP/1.1 --- */

/* Consumes response bytes: the head, whose Content-Length must be as expected, then the body. */
static enum ask_state take(struct ask *a, struct conn *c, const uint8_t *p, size_t n)
{
	while (n > 0 && c->left == 0) { /* in the head */
		unsigned heads = web_count_heads(&c->head_state, p++, 1);

		n--;
		if (heads > 0)
			c->left = a->size;
	}
	if (n > c->left || memcmp(p, web_body(a->size - c->left), n) != 0)
		return ASK_FAILED;
	c->left -= n;
	return n == 0 || c->left > 0 ? ASK_WAIT : ASK_DONE;
}

static enum ask_state h1_go(struct ask *a, struct conn *c)
{
	static uint8_t buf[64 * 1024];
	enum ask_state state = ASK_GO;
	int n;

	for (;;) {
		if (!c->asked && SSL_write(c->ssl, a->request, (int)a->request_size) <= 0)
			return ASK_FAILED;
		c->asked = true;
		n = SSL_read(c->ssl, buf, sizeof(buf));
		if (n <= 0)
			return SSL_get_error(c->ssl, n) == SSL_ERROR_WANT_READ ? ASK_WAIT
									       : ASK_FAILED;
		state = take(a, c, buf, (size_t)n);
		if (state == ASK_DONE || state == ASK_FAILED)
			return state;
	}
}

/* --- connections --- */

static enum ask_state handshake(struct conn *c)
{
	int done = SSL_do_handshake(c->ssl);
	int error = SSL_get_error(c->ssl, done);

	if (done == 1)
		return ASK_GO;
	return error == SSL_ERROR_WANT_READ || error == SSL_ERROR_WANT_WRITE ? ASK_WAIT
									     : ASK_FAILED;
}

static void conn_go(struct ask *a, struct conn *c)
{
	enum ask_state state = ASK_GO;

	ERR_clear_error();
	if (!SSL_is_init_finished(c->ssl))
		state = handshake(c);
	if (state == ASK_GO)
		state = h1_go(a, c);
	if (state == ASK_DONE || state == ASK_FAILED)
		conn_finish(a, c, state);
}

static bool offer_ticket(struct ask *a, SSL *ssl)
{
	SSL_SESSION *ticket = a->n_tickets > 0 ? a->tickets[--a->n_tickets] : NULL;
	bool ok = !ticket || SSL_set_session(ssl, ticket) == 1;

	SSL_SESSION_free(ticket);
	return ok;
}

static void conn_start(struct ask *a)
{
	struct sockaddr_in to = {.sin_family = AF_INET, .sin_port = htons(a->port)};
	int fd = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	struct conn *c = &a->conns[fd];

	to.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
	if (fd < 0 || fd >= WEB_FD_MAX)
		web_fail("ask: socket");
	*c = (struct conn){.fd = fd, .ssl = SSL_new(a->ctx)};
	if (!c->ssl || SSL_set_fd(c->ssl, fd) != 1 ||
		SSL_set_tlsext_host_name(c->ssl, "aegisagent.ai") != 1 || !offer_ticket(a, c->ssl))
		web_fail("ask: SSL_new");
	SSL_set_app_data(c->ssl, c);
	SSL_set_connect_state(c->ssl);
	if (setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int)) < 0 ||
		(connect(fd, (struct sockaddr *)&to, sizeof(to)) < 0 && errno != EINPROGRESS) ||
		!web_watch(a->epoll, fd))
		web_fail("ask: connect");
	a->started++;
	a->open++;
}

/* Returns 1 if it keeps the session. */
static int on_session(SSL *ssl, SSL_SESSION *session)
{
	struct conn *c = SSL_get_app_data(ssl);

	if (!ask.resume)
		return 0;
	SSL_SESSION_free(c->ticket);
	c->ticket = session;
	return 1;
}

static void ask_init(struct ask *a)
{
	a->epoll = epoll_create1(EPOLL_CLOEXEC);
	a->ctx = SSL_CTX_new(TLS_client_method());
	if (a->epoll < 0 || !a->ctx || SSL_CTX_set_min_proto_version(a->ctx, TLS1_3_VERSION) != 1 ||
		SSL_CTX_set_ciphersuites(a->ctx, "TLS_AES_128_GCM_SHA256") != 1 ||
		SSL_CTX_set1_groups_list(a->ctx, "X25519:P-256") != 1)
		web_fail("ask: SSL_CTX_new");
	SSL_CTX_set_read_ahead(a->ctx, 1);
	SSL_CTX_set_mode(
		a->ctx, SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER);
	SSL_CTX_set_session_cache_mode(a->ctx, SSL_SESS_CACHE_CLIENT | SSL_SESS_CACHE_NO_INTERNAL);
	SSL_CTX_sess_set_new_cb(a->ctx, on_session);
	SSL_CTX_set_alpn_protos(a->ctx, (const unsigned char *)"\10http/1.1", 9);
}

static void ask_run(struct ask *a)
{
	struct epoll_event events[256];

	while (a->finished + a->failed < a->connections) {
		int n;

		while (a->started < a->connections && a->open < a->parallel)
			conn_start(a);
		n = epoll_wait(a->epoll, events, sizeof(events) / sizeof(events[0]), -1);
		for (int i = 0; i < n; i++)
			if (a->conns[events[i].data.fd].fd >= 0)
				conn_go(a, &a->conns[events[i].data.fd]);
	}
}

static void read_request(struct ask *a, const char *path)
{
	FILE *file = fopen(path, "rb");

	if (!file)
		web_fail(path);
	a->request_size = fread(a->request, 1, sizeof(a->request), file);
	fclose(file);
}

static void read_arguments(struct ask *a, int argc, char **argv)
{
	static const struct option options[] = {
		{"port", required_argument, NULL, 'p'},
		{"connections", required_argument, NULL, 'n'},
		{"parallel", required_argument, NULL, 'j'},
		{"request", required_argument, NULL, 'r'},
		{"size", required_argument, NULL, 's'},
		{"resume", no_argument, NULL, 'R'},
		{"seconds", required_argument, NULL, 't'},
		{0},
	};
	int o;

	while ((o = getopt_long(argc, argv, "", options, NULL)) != -1) {
		if (o == 'p')
			a->port = (uint16_t)web_number(optarg);
		else if (o == 'n')
			a->connections = web_number(optarg);
		else if (o == 'j')
			a->parallel = web_number(optarg);
		else if (o == 'r')
			read_request(a, optarg);
		else if (o == 's')
			a->size = web_number(optarg);
		else if (o == 'R')
			a->resume = true;
		else if (o == 't')
			alarm((unsigned)web_number(optarg));
		else
			exit(64);
	}
}

int main(int argc, char **argv)
{
	struct ask *a = &ask;

	*a = (struct ask){.connections = 1, .parallel = 1, .size = 1024};
	read_arguments(a, argc, argv);
	if (a->request_size == 0 || a->parallel > PARALLEL_MAX)
		return 64;
	for (int i = 0; i < WEB_FD_MAX; i++)
		a->conns[i].fd = -1;
	ask_init(a);
	ask_run(a);
	printf("{\"connections\": %llu, \"failed\": %llu, \"resumed\": %llu}\n",
		(unsigned long long)a->finished, (unsigned long long)a->failed,
		(unsigned long long)a->resumed);
	while (a->n_tickets > 0)
		SSL_SESSION_free(a->tickets[--a->n_tickets]);
	SSL_CTX_free(a->ctx);
	return a->failed ? EXIT_FAILURE : EXIT_SUCCESS;
}
