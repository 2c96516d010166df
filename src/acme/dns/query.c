#define CARES_NO_DEPRECATED /* c-ares 1.18 lacks the replacements */
#include "acme/dns/query.h"

#include "acme/text.h"
#include "base/bug.h"

#include <ares.h>
#include <string.h>

enum { CLASS_IN = 1, TIMEOUT_MS = 2000, TRIES = 2, TIMER_MS = 100 };

struct lookup {
	const char *name;
	enum record_type type;
	bool done;
	int status;
	json_t *values;
	uint32_t ttl;
};

static void on_response(void *arg, int status, int timeouts, unsigned char *message, int size)
{
	struct lookup *l = arg;

	(void)timeouts;
	l->done = true;
	l->status = status == ARES_SUCCESS ? ARES_EBADRESP : status;
	if (status == ARES_SUCCESS) {
		l->values = message_answers(span_of(message, (size_t)size), l->name, l->type);
		l->ttl = message_ttl(span_of(message, (size_t)size));
	} else if (status == ARES_ENODATA || status == ARES_ENOTFOUND) {
		l->values = must(json_array());
	}
}

static int set_servers(ares_channel resolver, const struct addr *servers, size_t n)
{
	struct ares_addr_port_node nodes[QUERY_SERVERS_MAX];

	BUG_ON(n > QUERY_SERVERS_MAX);
	for (size_t i = 0; i < n; i++) {
		nodes[i] = (struct ares_addr_port_node){
			.next = i + 1 < n ? &nodes[i + 1] : NULL,
			.family = servers[i].family,
			.udp_port = servers[i].port,
			.tcp_port = servers[i].port,
		};
		memcpy(&nodes[i].addr, servers[i].ip, sizeof(servers[i].ip));
	}
	return n > 0 ? ares_set_servers_ports(resolver, nodes) : ARES_SUCCESS;
}

/* Waits for the resolver's sockets once. Returns false if the job must end. */
static bool process(struct channel *ch, ares_channel resolver)
{
	ares_socket_t sockets[CHANNEL_FDS_MAX];
	struct pollfd fds[CHANNEL_FDS_MAX];
	unsigned bits = (unsigned)ares_getsock(resolver, sockets, CHANNEL_FDS_MAX);
	size_t n = 0;

	for (unsigned i = 0; i < CHANNEL_FDS_MAX; i++) {
		int events = (bits >> i & 1 ? POLLIN : 0) |
			     (bits >> (i + ARES_GETSOCK_MAXNUM) & 1 ? POLLOUT : 0);

		if (events)
			fds[n++] = (struct pollfd){.fd = sockets[i], .events = (short)events};
	}
	if (!channel_poll(ch, fds, n, TIMER_MS))
		return false;
	for (size_t i = 0; i < n; i++)
		ares_process_fd(resolver, fds[i].revents & ~POLLOUT ? fds[i].fd : ARES_SOCKET_BAD,
			fds[i].revents & POLLOUT ? fds[i].fd : ARES_SOCKET_BAD);
	ares_process_fd(resolver, ARES_SOCKET_BAD, ARES_SOCKET_BAD);
	return true;
}

static struct lookup look_up(struct channel *ch, const struct addr *servers, size_t n,
	const char *name, enum record_type type)
{
	struct ares_options options = {.timeout = TIMEOUT_MS, .tries = TRIES};
	struct lookup l = {.name = name, .type = type};
	ares_channel resolver;
	bool running = true;

	l.status = ares_init_options(&resolver, &options, ARES_OPT_TIMEOUTMS | ARES_OPT_TRIES);
	if (l.status == ARES_SUCCESS) {
		l.status = set_servers(resolver, servers, n);
		if (l.status == ARES_SUCCESS) {
			ares_query(resolver, name, CLASS_IN, (int)type, on_response, &l);
			while (running && !l.done)
				running = process(ch, resolver);
		}
		ares_destroy(resolver);
	}
	if (running && !l.values)
		fail(&ch->failure, FAILURE_DNS, "DNS query for %s failed: %s", name,
			ares_strerror(l.status));
	return l;
}

json_t *query(struct channel *ch, const struct addr *servers, size_t n, const char *name,
	enum record_type type)
{
	return look_up(ch, servers, n, name, type).values;
}

uint32_t query_txt_ttl(struct channel *ch, const struct addr *servers, size_t n, const char *name)
{
	struct lookup l = look_up(ch, servers, n, name, RECORD_TXT);

	json_decref(l.values);
	return l.ttl;
}
