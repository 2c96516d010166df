/* A node echoes a challenge only if it has the key, and otherwise stays silent. Its TCP port tells that
 * silence from a node that is off: a running node closes connections from non-members at once. */
#include "ctl/cluster/probe.h"

#include "gossip/message.h"
#include "net/addr.h"
#include "seal/seal.h"

#include <errno.h>
#include <poll.h>
#include <sodium.h>
#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>

enum { PEERS_MAX = 8, TIMEOUT_MS = 3000, RESEND_MS = 200 };

/* Ordered from the least to the most conclusive about the token. */
enum finding { NO_RESPONSE, PORT_CLOSED, CONNECTED, RUNS, OTHER_KEY, ACCEPTS };

struct peer {
	struct addr addr;
	int udp, tcp; /* -1: closed */
	enum finding finding;
};

struct probe {
	struct seal_ring *ring;
	uint64_t cluster, self;
	struct peer peers[PEERS_MAX];
	size_t n;
};

/* The header's cluster id for the default cluster.name, which `join` writes. */
static uint64_t default_cluster(void)
{
	static const char input[] = "cluster\0aegislb";
	uint8_t hash[crypto_generichash_BYTES_MIN];
	struct wire_reader r = wire_read(span_of(hash, sizeof(hash)));

	crypto_generichash(hash, sizeof(hash), (const uint8_t *)input, sizeof(input) - 1, NULL, 0);
	return wire_u64(&r);
}

static int open_socket(const struct addr *to, int type)
{
	struct sockaddr_storage sa;
	socklen_t length = addr_to_sockaddr(to, &sa);
	int fd = socket(to->family, type | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);

	if (fd < 0 || connect(fd, (struct sockaddr *)&sa, length) == 0 || errno == EINPROGRESS)
		return fd;
	close(fd);
	return -1;
}

static void close_socket(int *fd)
{
	if (*fd >= 0)
		close(*fd);
	*fd = -1;
}

static void open_peers(struct probe *p, const char *list)
{
	char text[ADDR_TEXT_MAX];

	for (int n; p->n < PEERS_MAX && sscanf(list, "%63s%n", text, &n) == 1; list += n) {
		struct peer *peer = &p->peers[p->n];

		if (!addr_parse_ip(text, &peer->addr))
			continue;
		peer->addr.port = TOKEN_PORT;
		peer->udp = open_socket(&peer->addr, SOCK_DGRAM);
		peer->tcp = open_socket(&peer->addr, SOCK_STREAM);
		p->n++;
	}
}

static void note(struct peer *peer, enum finding finding)
{
	if (finding > peer->finding)
		peer->finding = finding;
}

static void send_challenges(const struct probe *p)
{
	uint8_t payload[64], datagram[SEAL_DATAGRAM_MAX];
	struct wire_writer w = wire_write(payload, sizeof(payload));
	struct message_challenge c = {0};
	size_t n;

	randombytes_buf(c.nonce, sizeof(c.nonce));
	message_put_head(&w, &(struct message_head){.epoch = 1, .sequence = 1});
	message_put_challenge(&w, &c);
	n = seal_box(p->ring, &(struct seal_addresses){.cluster = p->cluster, .sender = p->self},
		span_of(payload, wire_written(&w)), datagram);
	for (size_t i = 0; i < p->n; i++)
		if (p->peers[i].udp >= 0)
			(void)send(p->peers[i].udp, datagram, n, 0);
}

/* Only a response can be addressed to this probe's random id. */
static void read_udp(const struct probe *p, struct peer *peer)
{
	uint8_t datagram[SEAL_DATAGRAM_MAX], payload[SEAL_PAYLOAD_MAX];
	ssize_t n = recv(peer->udp, datagram, sizeof(datagram), 0);
	enum seal_refusal result;
	struct seal_opened o;

	if (n < 0) {
		if (errno != EAGAIN)
			close_socket(&peer->udp);
		return;
	}
	result = seal_open(p->ring, p->cluster, p->self, span_of(datagram, (size_t)n), payload, &o);
	if (result == SEAL_OPENED && o.addressed)
		note(peer, ACCEPTS);
	else if (result == SEAL_UNKNOWN_KEY)
		note(peer, OTHER_KEY);
}

static void read_tcp(struct peer *peer)
{
	char byte;
	ssize_t n = recv(peer->tcp, &byte, 1, 0);

	if (n < 0 && errno == EAGAIN) {
		note(peer, CONNECTED);
		return;
	}
	if (n == 0 || (n < 0 && errno == ECONNRESET))
		note(peer, RUNS);
	else if (n < 0 && errno == ECONNREFUSED)
		note(peer, PORT_CLOSED);
	close_socket(&peer->tcp);
}

/* Returns false if there is nothing left to wait for. */
static bool wait_for_input(struct probe *p)
{
	struct pollfd fds[2 * PEERS_MAX];
	bool is_open = false;

	for (size_t i = 0; i < p->n; i++) {
		const struct peer *peer = &p->peers[i];

		if (peer->finding >= OTHER_KEY)
			return false;
		fds[2 * i] = (struct pollfd){.fd = peer->udp, .events = POLLIN};
		fds[2 * i + 1] = (struct pollfd){
			.fd = peer->tcp, .events = peer->finding < CONNECTED ? POLLOUT : POLLIN};
		is_open = is_open || peer->udp >= 0 || peer->tcp >= 0;
	}
	if (!is_open || poll(fds, 2 * p->n, RESEND_MS) < 0)
		return false;
	for (size_t i = 0; i < p->n; i++) {
		if (fds[2 * i].revents)
			read_udp(p, &p->peers[i]);
		if (fds[2 * i + 1].revents)
			read_tcp(&p->peers[i]);
	}
	return true;
}

static bool report(const struct peer *best, const struct token *t, char text[PROBE_TEXT_SIZE])
{
	char ip[ADDR_TEXT_MAX];

	addr_format_ip(&best->addr, ip);
	if (best->finding == ACCEPTS)
		snprintf(text, PROBE_TEXT_SIZE, "The node at %s accepts the token.", ip);
	else if (best->finding >= RUNS)
		snprintf(text, PROBE_TEXT_SIZE,
			"the node at %s runs, but does not accept the token, so nothing "
			"was "
			"written. If the keys were rotated or that node has left, get a new token "
			"with "
			"\"aegisctl cluster token\" on a member.%s",
			ip,
			best->finding == RUNS ? " If cluster.name was changed, or UDP port 7946 is "
						"still blocked, "
						"add --no-check."
					      : "");
	else if (best->finding == CONNECTED)
		snprintf(text, PROBE_TEXT_SIZE,
			"The token is unchecked: the node at %s takes TCP connections, but does "
			"not "
			"respond to the token's key. If the keys were rotated, get a new token "
			"with "
			"\"aegisctl cluster token\" on a member.",
			ip);
	/* `init --shared` prints its token before the first node's restart, so this is no fault. */
	else if (best->finding == PORT_CLOSED && t->fields[TOKEN_SHARED][0])
		snprintf(text, PROBE_TEXT_SIZE,
			"Restart aegislb on %s first, so that it opens the cluster's port %d.", ip,
			TOKEN_PORT);
	else
		snprintf(text, PROBE_TEXT_SIZE,
			"The token is unchecked: no node is reachable at %.200s, port %d. This "
			"machine "
			"joins once one is.",
			t->fields[TOKEN_PEERS], TOKEN_PORT);
	return best->finding == ACCEPTS || best->finding < RUNS;
}

bool cluster_probe(const struct token *t, char text[PROBE_TEXT_SIZE])
{
	struct probe p = {.cluster = default_cluster()};
	const struct peer *best = p.peers;

	p.ring = seal_ring_parse(span_str(t->fields[TOKEN_KEYS]), "", text, PROBE_TEXT_SIZE);
	if (!p.ring)
		return false;
	randombytes_buf(&p.self, sizeof(p.self));
	p.self |= 1;
	open_peers(&p, t->fields[TOKEN_PEERS]);
	/* Counting rounds keeps a stall of this process from using up the time. */
	for (int round = 0; round < TIMEOUT_MS / RESEND_MS; round++) {
		send_challenges(&p);
		if (!wait_for_input(&p))
			break;
	}
	for (struct peer *peer = p.peers; peer < p.peers + p.n; peer++) {
		best = peer->finding > best->finding ? peer : best;
		close_socket(&peer->udp);
		close_socket(&peer->tcp);
	}
	seal_ring_free(p.ring);
	return report(best, t, text);
}
