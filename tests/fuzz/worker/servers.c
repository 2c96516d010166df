#include "servers.h"

#include "peer_tls.h"
#include "proxyproto/hop_header.h"
#include "streams.h"

#include <stdlib.h>

enum answer { ACCEPT, REFUSE, IGNORE, ACCEPT_AT_ONCE, REFUSE_AT_ONCE, ACCEPT_AND_STALL, ANSWERS };

static struct {
	enum answer application, first_server, member, service;
	unsigned http2_settings;
	const char *redis_reply;
} all;

void servers_start(void)
{
	memset(&all, 0, sizeof(all));
	all.redis_reply = ":0";
}

/* --- Redis --- */

void servers_set_redis(struct args *a)
{
	static const char *const replies[] = {
		":0", ":500000", NULL, "-NOPERM no, with args", "-MOVED 1", "+OK"};

	all.redis_reply = ARGS_PICK(a, replies);
}

static bool read_redis(struct peer *p)
{
	char *line = all.redis_reply ? evbuffer_readln(p->in, NULL, EVBUFFER_EOL_CRLF) : NULL;

	if (!line)
		return false;
	if (strcmp(line, "EVAL") == 0)
		evbuffer_add_printf(p->out, "%s\r\n", all.redis_reply);
	free(line);
	return true;
}

static void put_unasked_reply(struct peer *p, struct stream *s, struct args *a)
{
	(void)s;
	evbuffer_add_printf(p->out, ":%u\r\n", args_take(a, 2));
}

static const struct protocol redis = {.read = read_redis, .put_other = put_unasked_reply};

/* --- connections --- */

void servers_listen(struct args *a)
{
	all.application = args_take(a, ANSWERS);
	all.first_server = (all.application + args_take(a, ANSWERS)) % ANSWERS;
	all.member = args_take(a, ANSWERS);
	all.service = args_take(a, ANSWERS);
	all.http2_settings = args_take(a, SCRIPT_ARG_VALUES);
}

void servers_refuse(void)
{
	all.application = all.first_server = all.member = all.service = REFUSE;
}

static enum answer answer_of(const struct peer *p)
{
	switch (p->tcp->remote.port) {
	case PORT_APP:
	case PORT_DIRECT:
		return all.first_server;
	case PORT_CLUSTER:
		return all.member;
	case PORT_LOGIN:
	case PORT_PAGES:
	case PORT_REDIS:
		return all.service;
	default:
		return all.application;
	}
}

void server_answer_connect(struct peer *p)
{
	enum answer answer = answer_of(p);

	if (answer == ACCEPT_AND_STALL) {
		p->is_stalled = true;
		p->tcp->window = 100;
	}
	if (answer == REFUSE || answer == REFUSE_AT_ONCE)
		tcp_reset(p->tcp);
	else if (answer != IGNORE)
		tcp_establish(p->tcp);
}

void servers_on_connect(struct tcp *t)
{
	struct peer *p = peer_new(t, SIDE_SERVER);

	oracle_trace("  connect to port %u", t->remote.port);
	p->is_member = t->remote.port == PORT_CLUSTER;
	p->is_direct = t->remote.port >= PORT_DIRECT;
	p->http2.settings = all.http2_settings;
	if (t->remote.port == PORT_REDIS)
		p->protocol = &redis;
	if (answer_of(p) == ACCEPT_AT_ONCE || answer_of(p) == REFUSE_AT_ONCE)
		server_answer_connect(p);
}

bool server_detect_transport(struct peer *p)
{
	enum { PROXY_HEAD = 16 };
	struct span in = peer_bytes(p->received);

	if (evbuffer_get_length(p->in) > 0)
		return true;
	if (in.n > 0 && in.p[0] == '\r') {
		size_t n = PROXY_HEAD + (in.n < PROXY_HEAD ? 0 : in.p[14] * 256u + in.p[15]);

		if (in.n < n)
			return false;
		evbuffer_drain(p->received, n);
		in = peer_bytes(p->received);
	}
	if (in.n > 0 && in.p[0] == SSL3_RT_HANDSHAKE)
		peer_tls_begin(p, NULL);
	return in.n > 0;
}

void server_detect_protocol(struct peer *p)
{
	struct span in = peer_bytes(p->in);

	if (in.n < NGHTTP2_CLIENT_MAGIC_LEN)
		return;
	p->protocol = &peer_http1;
	if (memcmp(in.p, NGHTTP2_CLIENT_MAGIC, NGHTTP2_CLIENT_MAGIC_LEN) == 0) {
		evbuffer_drain(p->in, NGHTTP2_CLIENT_MAGIC_LEN);
		peer_http2_begin(p);
	}
}

/* --- responses --- */

static void take_headers(struct args *a, struct head *h)
{
	enum { LARGE = 1, HTTP10 };
	static const char *const headers[] = {
		"content-type: text/html\r\n",
		[LARGE] = "",
		[HTTP10] = "",
		"content-type: text/event-stream\r\n",
		"connection: close\r\n",
		"connection: keep-alive, x-a\r\nkeep-alive: timeout=2\r\n",
		"remote-user: user\r\nset-cookie: session=1; Secure; Domain=b.test\r\n",
		"content-type: text/plain\r\netag: \"1\"\r\nvary: Accept, Origin\r\nserver: a\r\n",
		"content-type: text/plain\r\ncache-control: public, no-transform\r\n",
		"content-type: text/plain\r\ncontent-encoding: br\r\n",
		"content-type: application/grpc\r\ngrpc-status: 14\r\ntrailer: x-trailer\r\n",
		"www-authenticate: NTLM\r\n",
		"location: http://a.test/\r\nretry-after: 1\r\n",
		"location: http://127.0.0.1:9000/a?b\r\naccess-control-allow-origin: *\r\n",
		"date: Fri, 15 Jan 2027 08:00:00 GMT\r\nalt-svc: clear\r\n",
		"bad name: 1\r\n",
	};
	unsigned choice = args_take(a, COUNT(headers));

	evbuffer_add_printf(h->lines, "%s", headers[choice]);
	if (choice == LARGE)
		evbuffer_add_printf(h->lines, "x-large: %040000d\r\n", 0);
	h->is_http10 = choice == HTTP10;
}

static void send_response(struct stream *s, struct head *h, struct args *a)
{
	static const enum framing framings[] = {FRAMING_LENGTH, FRAMING_CHUNKED, FRAMING_CLOSE};
	struct message *m = s->out = oracle_new_message(0);

	m->request = s->in.message;
	m->framing = ARGS_PICK(a, framings);
	if (h->status == 204 || h->status == 304)
		m->framing = FRAMING_NONE;
	if (h->status == 200 && s->is_upgrade) {
		h->status = 101;
		m->framing = FRAMING_TUNNEL;
	}
	if (m->request && s->peer->tcp->remote.port == PORT_LOGIN)
		m->request->is_approved |= h->status / 100 == 2;
	streams_begin(s, h, a);
}

void servers_respond(struct args *a)
{
	static const unsigned statuses[] = {
		200, 503, 401, 100, 103, 204, 304, 302, 404, 500, 502, 429, 206, 408, 400, 421};
	struct stream *s = streams_pick_unanswered(a);
	struct head h = {.status = ARGS_PICK(a, statuses)};

	if (!s)
		return;
	h.lines = evbuffer_new();
	take_headers(a, &h);
	if (h.status < 200)
		s->peer->protocol->put_head(s, &h);
	else
		send_response(s, &h, a);
	evbuffer_free(h.lines);
}

void servers_begin_responses(void)
{
	for (int i = 0; i < SCRIPT_STEPS_MAX && streams_pick_unanswered(&(struct args){0}); i++)
		servers_respond(
			&(struct args){.values = {0, 0, 0, 0, 0, 2}}); /* half of the body */
}

/* Sends a member's signal in the place of a response. */
void servers_signal(struct args *a)
{
	struct stream *s = streams_pick_unanswered(a);
	uint8_t bytes[HOP_COUNTED_BYTES] = {(uint8_t)(HOP_SEND_BODY + args_take(a, HOP_DELIVERED))};

	if (!s || !s->peer->is_member)
		return;
	evbuffer_add(s->peer->out, bytes, bytes[0] == HOP_COUNTED ? sizeof(bytes) : 1);
	s->is_cancelled = bytes[0] == HOP_DECLINED || bytes[0] == HOP_CLOSING;
}
