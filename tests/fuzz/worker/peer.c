#include "peer.h"

#include "peer_tls.h"
#include "servers.h"
#include "streams.h"

static struct peer peers[KERNEL_TCP_MAX];
static size_t n_peers;

struct peer *peer_new(struct tcp *t, enum side side)
{
	peers[n_peers] = (struct peer){.tcp = t,
		.side = side,
		.received = evbuffer_new(),
		.in = evbuffer_new(),
		.out = evbuffer_new(),
		.unsent = evbuffer_new(),
		.may_send = SIZE_MAX};
	return &peers[n_peers++];
}

bool peer_is_open(const struct peer *p)
{
	return p->tcp->state != TCP_FAILED && (p->tcp->fd || p->tcp->listener);
}

struct peer *peers_pick(struct args *a, enum side side)
{
	struct peer *open[KERNEL_TCP_MAX] = {NULL};
	size_t n = 0;

	for (size_t i = n_peers; i-- > 0;)
		if (peers[i].side == side && peer_is_open(&peers[i]))
			open[n++] = &peers[i];
	return open[args_take(a, n ? n : 1)];
}

static void receive(struct peer *p)
{
	tcp_read(p->tcp, p->received);
	if (!p->protocol && !p->ssl && !server_detect_transport(p))
		return;
	if (p->ssl)
		peer_tls_read(p);
	else
		evbuffer_add_buffer(p->in, p->received);
	if (!p->protocol)
		server_detect_protocol(p);
	while (p->protocol && evbuffer_get_length(p->in) > 0 && p->protocol->read(p))
		;
}

static void transmit(struct peer *p)
{
	size_t before;

	if (p->ssl)
		peer_tls_write(p);
	else
		evbuffer_add_buffer(p->unsent, p->out);
	before = evbuffer_get_length(p->unsent);
	tcp_write(p->tcp, p->unsent, p->may_send);
	p->may_send -= before - evbuffer_get_length(p->unsent);
	if (p->is_ending && evbuffer_get_length(p->unsent) == 0)
		tcp_end(p->tcp);
}

void peers_run(void)
{
	for (struct peer *p = peers; p < peers + n_peers; p++) {
		if (p->tcp->state == TCP_CONNECTING && peer_is_open(p))
			server_answer_connect(p);
		if (p->tcp->state != TCP_OPEN)
			continue;
		if (!p->is_stalled)
			receive(p);
		transmit(p);
	}
}

void peers_reset(void)
{
	for (size_t i = 0; i < n_peers; i++)
		tcp_reset(peers[i].tcp);
}

void peers_stop(void)
{
	for (struct peer *p = peers; p < peers + n_peers; p++) {
		SSL_free(p->ssl);
		evbuffer_free(p->received);
		evbuffer_free(p->in);
		evbuffer_free(p->out);
		evbuffer_free(p->unsent);
		if (p->http2.inflater)
			nghttp2_hd_inflate_del(p->http2.inflater);
	}
	n_peers = 0;
}

/* --- steps --- */

static struct peer *pick(struct args *a)
{
	return peers_pick(a, args_take(a, SIDES));
}

void peers_close(struct args *a)
{
	enum { ORDERLY, RESET, BARE_FIN, WAYS };
	struct peer *p = pick(a);
	unsigned way = args_take(a, WAYS);

	if (!p)
		return;
	if (way == RESET)
		tcp_reset(p->tcp);
	if (way == BARE_FIN)
		tcp_end(p->tcp);
	p->is_ending = true;
}

/* Stops reading, or resumes it. */
void peers_stall(struct args *a)
{
	static const size_t windows[] = {0, 1, 100, 1000, 20000, KERNEL_WINDOW};
	struct peer *p = pick(a);

	if (!p)
		return;
	p->is_stalled ^= true;
	p->tcp->window = p->is_stalled ? ARGS_PICK(a, windows) : KERNEL_WINDOW;
}

/* Lets only some more bytes through, so that a message arrives in pieces. */
void peers_trickle(struct args *a)
{
	static const size_t sizes[] = {SIZE_MAX, 0, 1, 5, 12, 30, 70, 100, 150, 300, 1000, 17000};
	struct peer *p = pick(a);

	if (p)
		p->may_send = ARGS_PICK(a, sizes);
}

void peers_send_other(struct args *a)
{
	struct peer *p = pick(a);

	if (p && p->protocol && !p->is_direct)
		p->protocol->put_other(p, streams_newest(p), a);
}
