/* Finds out why a server refuses connections although its service may be running. The sources are the
 * container's ports and this machine's listening sockets, so no connection is made. */
#include "control/monitoring/problem_sources/sources.h"

#include "config/discovered/discovery.h"
#include "control/backends/servers/servers.h"
#include "control/core/process.h"
#include "control/monitoring/failures/advice.h"
#include "control/routing/discovery/discovery.h"
#include "net/local_addr.h"
#include "net/overlap.h"
#include "net/sock_diag.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdlib.h>

struct search {
	const struct config *config;
	const struct server *server;
	bool is_listening; /* at the server's own address */
	struct addr other; /* with the same port; AF_UNSPEC: none */
	bool is_loopback;  /* that socket is bound to loopback, not to a wildcard */
};

/* Tests whether the address belongs to this node, or to another server of the backend. */
static bool is_taken(const struct search *s, const struct addr *a)
{
	const struct config *c = s->config;
	const struct backend *b = s->server->backend;
	bool found = overlap_covers(&c->cluster.bind, a);

	for (size_t i = 0; i < c->n_listeners; i++)
		for (size_t k = 0; k < c->listeners[i].n_binds; k++)
			found |= overlap_covers(&c->listeners[i].binds[k].addr, a);
	for (size_t i = 0; i < c->status.n_http_binds; i++)
		found |= overlap_covers(&c->status.http_binds[i], a);
	for (size_t i = 0; i < b->n_servers; i++)
		found |= addr_eq(&b->servers[i]->addr, a);
	return found;
}

static void on_socket(const struct inet_diag_msg *socket, size_t n, void *arg)
{
	struct addr bound = {.family = AF_INET};
	struct search *s = arg;

	(void)n;
	if (socket->idiag_family == AF_INET)
		memcpy(bound.ip, socket->id.idiag_src, sizeof(struct in_addr));
	else
		bound = addr_from_ipv6((const uint8_t *)socket->id.idiag_src, 0);
	bound.port = ntohs(socket->id.idiag_sport);
	s->is_listening |= overlap_covers(&bound, &s->server->addr);
	if (s->other.family != AF_UNSPEC)
		return;
	s->is_loopback = addr_is_loopback(&bound);
	if (addr_is_any(&bound)) /* of IPv4, for an IPv6 server */
		bound = (struct addr){.ip = {127, 0, 0, 1}, .family = AF_INET, .port = bound.port};
	if (!is_taken(s, &bound))
		s->other = bound;
}

struct failure_clue problems_server_clue(const struct subsystems *deps, const struct server *s)
{
	struct search search = {.config = deps->process->config, .server = s};
	char text[ADDR_TEXT_MAX];

	if (text_starts(s->backend->conf->name, CONFIG_DISCOVERED_PREFIX))
		return discovery_port_clue(deps->discovery, s->backend->conf->name, s->name);
	if (s->addr.family == AF_UNIX || s->member)
		return (struct failure_clue){0};
	if (!addr_is_routed_here(&s->addr))
		return failure_clue(CLUE_REMOTE, addr_format(&s->addr, text));
	/* A query for listeners does not walk the table of connections. */
	sock_diag_each_at(IPPROTO_TCP, 1u << TCP_LISTEN, s->addr.port, on_socket, &search);
	if (search.is_listening)
		return (struct failure_clue){0};
	if (search.other.family != AF_UNSPEC)
		return failure_clue(search.is_loopback ? CLUE_LOOPBACK : CLUE_OTHER_ADDRESS,
			addr_format(&search.other, text));
	/* Podman sets the variable, and so does aegislb as process 1. */
	if (addr_is_loopback(&s->addr) && getenv("container"))
		return failure_clue(CLUE_OWN_CONTAINER, addr_format_ip(&s->addr, text));
	return (struct failure_clue){0};
}

bool problems_checks_other_port(const struct server *s)
{
	uint16_t port = s->health_port ? s->health_port : s->backend->conf->health.port;

	return port != 0 && port != s->addr.port;
}

static bool has_refused(const struct server *s, const struct failure *f)
{
	char text[ADDR_TEXT_MAX];

	if (s->unresolved || s->admin != SERVER_READY ||
		(f->server[0] && !text_eq(addr_format(&s->addr, text), f->server)))
		return false;
	if (s->checks_enabled && s->last_check.status != CHECK_INI &&
		!problems_checks_other_port(s))
		return s->last_check.status == CHECK_L4REFUSED;
	return f->server[0] != '\0';
}

void problems_find_clue(void *subsystems, struct failure *f)
{
	const struct subsystems *deps = subsystems;
	enum end_reason reason = failure_reason(f);
	const struct backend *b;

	if (reason != END_CONNECT_FAILED && reason != END_NO_SERVER &&
		reason != END_ANSWER_MALFORMED)
		return;
	b = servers_find_backend(deps->servers, f->backend);
	if (b && b->n_servers > 0 && reason == END_ANSWER_MALFORMED) {
		struct failure_clue clue =
			discovery_port_clue(deps->discovery, f->backend, b->servers[0]->name);

		/* The lowest port may be that of SSH. */
		if (text_eq(clue.name, CLUE_SEVERAL_PORTS) ||
			text_eq(clue.name, CLUE_OLD_PORT_LABEL))
			f->clue = clue;
		return;
	}
	for (size_t i = 0; b && i < b->n_servers; i++) {
		if (has_refused(b->servers[i], f)) {
			f->clue = problems_server_clue(deps, b->servers[i]);
			return;
		}
	}
}
