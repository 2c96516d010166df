#include "runtime/sockets/sockets.h"

#include "log/log.h"
#include "net/handshakes.h"
#include "net/listener_fd.h"
#include "net/overlap.h"
#include "net/stream.h"
#include "net/udp.h"
#include "runtime/sockets/quic_shared.h"

#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

void sockets_init(struct sockets *s, size_t n_workers)
{
	*s = (struct sockets){.n_workers = n_workers};
	list_init(&s->all);
}

static struct socket_set *set_of(struct list *node)
{
	return container_of(node, struct socket_set, in_all);
}

static const char *name_of(const struct socket_set *set, char buf[INHERIT_NAME_MAX])
{
	return inherit_name(set->udp ? "quic" : "listener", &set->addr, buf);
}

static void close_set(struct sockets *s, struct socket_set *set)
{
	for (size_t i = 0; i < s->n_workers; i++) {
		/* After a hot upgrade, the old process may keep the socket open, and does not read it. */
		if (set->udp && set->is_replaced)
			udp_give_way(set->fds[i]);
		close(set->fds[i]);
	}
	list_del(&set->in_all);
	free(set);
}

void sockets_close_all(struct sockets *s)
{
	list_for_each_safe (it, &s->all)
		close_set(s, set_of(it));
}

void sockets_release(struct sockets *s)
{
	if (s->all.next)
		sockets_close_all(s);
	port_gaps_release(&s->gaps);
	quic_shared_free(s->quic);
	s->quic = NULL;
}

/* --- prepare, commit, roll back --- */

static struct socket_set *find(struct sockets *s, const struct addr *addr, bool udp)
{
	list_for_each (it, &s->all)
		if (set_of(it)->udp == udp && addr_eq(&set_of(it)->addr, addr))
			return set_of(it);
	return NULL;
}

/* One socket set to open, and the buffer for an error message. */
struct bind_request {
	const char *listener;
	const struct config_bind *bind;
	bool udp;
	char *why;
	size_t why_size;
};

/* Finds a set of the running configuration, or a retired one, that overlaps the address. */
static const struct socket_set *find_overlap(
	const struct sockets *s, const struct addr *addr, bool udp)
{
	list_for_each (it, &s->all) {
		const struct socket_set *set = set_of(it);

		if (set->udp == udp && set->state != SOCKET_SET_NEW &&
			overlap_exists(&set->addr, addr))
			return set;
	}
	return NULL;
}

static bool has_socket(const struct sockets *s, const struct addr *bound, bool udp)
{
	struct addr own;

	list_for_each (it, &s->all)
		if (set_of(it)->udp == udp && set_of(it)->addr.port == bound->port &&
			stream_local(set_of(it)->fds[0], &own) == 0 && addr_eq(&own, bound))
			return true;
	return false;
}

static bool is_own_tcp(const void *sockets, const struct addr *bound)
{
	return has_socket(sockets, bound, false);
}

static bool is_own_udp(const void *sockets, const struct addr *bound)
{
	return has_socket(sockets, bound, true);
}

static bool bind_set(struct sockets *s, struct socket_set *set, struct listener_fd_error *ret_error)
{
	if (!find_overlap(s, &set->addr, set->udp))
		return (set->udp ? udp_listen : listener_fd_open)(
			&set->addr, set->fds, s->n_workers, ret_error);
	if (overlap_has_foreign(&set->addr, set->udp, set->udp ? is_own_udp : is_own_tcp, s)) {
		*ret_error = (struct listener_fd_error){set->udp ? "UDP bind" : "bind", EADDRINUSE};
		return false;
	}
	set->is_beside = true;
	return (set->udp ? udp_listen_beside : listener_fd_open_beside)(
		&set->addr, set->fds, s->n_workers, ret_error);
}

/* Finds an overlapping address that this process cannot replace. One from an upgrade is still served by the
 * old process. One that belongs to another user was opened by an earlier release, or without CAP_CHOWN. */
static const char *find_obstacle(
	const struct sockets *s, const struct bind_request *at, struct addr *ret)
{
	const struct socket_set *set = find_overlap(s, &at->bind->addr, at->udp);
	struct stat st;

	if (set && fstat(set->fds[0], &st) == 0 && st.st_uid != geteuid()) {
		*ret = set->addr;
		return "restart aegislb";
	}
	if (!s->inherit)
		return NULL;
	list_for_each (it, &s->inherit->all) {
		const struct inherit_entry *e = container_of(it, struct inherit_entry, in_all);

		if (strncmp(e->name, "listener ", 9) == 0 && stream_local(e->fds[0], ret) == 0 &&
			!addr_eq(ret, &at->bind->addr) && overlap_exists(ret, &at->bind->addr))
			return "restart aegislb, or reload before the upgrade";
	}
	return NULL;
}

/* Replaces "Address already in use" if aegislb itself has the port, so that operators do not look
 * for another program. Returns false if it has not. */
static bool explain_overlap(const struct sockets *s, const struct bind_request *at)
{
	char text[ADDR_TEXT_MAX];
	struct addr own;
	const char *remedy = find_obstacle(s, at, &own);

	if (!remedy)
		return false;
	if (addr_is_any(&own))
		snprintf(text, sizeof(text), "*:%u", own.port);
	else
		addr_format(&own, text);
	snprintf(at->why, at->why_size,
		"listener %s cannot listen on %s: aegislb itself has %s, which overlaps it; to "
		"replace that address, %s",
		at->listener, at->bind->text, text, remedy);
	return true;
}

static struct socket_set *open_set(struct sockets *s, const struct bind_request *at)
{
	struct listener_fd_error error = {0};
	char name[INHERIT_NAME_MAX], holder[PORT_HOLDER_MAX];
	struct socket_set *set = malloc(sizeof(*set) + s->n_workers * sizeof(set->fds[0]));

	s->is_port_taken = false;
	if (!set) {
		snprintf(at->why, at->why_size, "out of memory");
		return NULL;
	}
	*set = (struct socket_set){.addr = at->bind->addr, .udp = at->udp, .number = ++s->number};
	if (!inherit_take(s->inherit, name_of(set, name), set->fds, s->n_workers) &&
		!bind_set(s, set, &error)) {
		snprintf(at->why, at->why_size, "listener %s cannot listen on %s: %s: %s%s",
			at->listener, at->bind->text, error.what, strerror(error.number),
			error.number == EADDRINUSE
				? port_holder_except(&set->addr, at->udp,
					  at->udp ? is_own_udp : is_own_tcp, s, holder)
				: listener_fd_advice(&set->addr, at->udp, error.number, holder));
		s->is_port_taken = error.number == EADDRINUSE && !explain_overlap(s, at);
		free(set);
		return NULL;
	}
	list_add_tail(&s->all, &set->in_all);
	return set;
}

static bool prepare_port(
	struct sockets *s, struct generation *g, size_t listener, const struct bind_request *at)
{
	struct socket_set *set = find(s, &at->bind->addr, at->udp);

	if (at->udp && !s->quic) {
		s->quic = quic_shared_new(s->n_workers, s->inherit);
		if (!s->quic) {
			snprintf(at->why, at->why_size, "listener %s cannot start QUIC: %s",
				at->listener, strerror(errno));
			return false;
		}
	}
	if (!set)
		set = open_set(s, at);
	if (!set)
		return port_gaps_leave_out(
			&s->gaps, &at->bind->addr, at->udp ? PORT_QUIC : PORT_TCP, at->why);
	g->sockets[g->n_sockets++] = (struct generation_socket){
		set->number, g->listener_slots[listener], set->fds, at->udp ? s->quic : NULL};
	return true;
}

static bool prepare_listener(
	struct sockets *s, struct generation *g, size_t i, struct bind_request at)
{
	const struct config_listener *l = &g->config->listeners[i];

	at.listener = l->name;
	for (size_t b = 0; b < l->n_binds; b++) {
		struct config_bind bind = l->binds[b];
		char text[ADDR_TEXT_MAX];

		at.bind = &bind;
		for (unsigned k = 0; k <= bind.extra_ports; k++, bind.addr.port++) {
			if (bind.extra_ports > 0)
				bind.text = addr_format(&bind.addr, text);
			at.udp = false;
			if (!prepare_port(s, g, i, &at))
				return false;
			at.udp = true;
			if (l->quic && !prepare_port(s, g, i, &at))
				return false;
		}
	}
	return true;
}

static size_t count_ports(const struct config *c)
{
	size_t n = 0;

	for (size_t i = 0; i < c->n_listeners; i++)
		for (size_t b = 0; b < c->listeners[i].n_binds; b++)
			n += (size_t)(1 + c->listeners[i].binds[b].extra_ports) *
			     (c->listeners[i].quic ? 2 : 1);
	return n;
}

bool sockets_prepare(struct sockets *s, struct generation *g, char *why, size_t why_size)
{
	struct bind_request at = {.why = why, .why_size = why_size};

	snprintf(why, why_size, "out of memory");
	port_gaps_prepare(&s->gaps);
	g->sockets = calloc(count_ports(g->config) + 1, sizeof(*g->sockets));
	if (!g->sockets)
		return false;
	for (size_t i = 0; i < g->config->n_listeners; i++)
		if (!prepare_listener(s, g, i, at)) {
			sockets_roll_back(s);
			return false;
		}
	return true;
}

bool sockets_listen(struct sockets *s, char *why, size_t why_size)
{
	char text[ADDR_TEXT_MAX];

	list_for_each (it, &s->all) {
		const struct socket_set *set = set_of(it);

		if (set->state != SOCKET_SET_NEW || !set->is_beside || set->udp)
			continue;
		for (size_t i = 0; i < s->n_workers; i++)
			if (!listener_fd_listen(set->fds[i])) {
				const char *cause = strerror(errno);

				snprintf(why, why_size, "cannot listen on %s: %s",
					addr_format(&set->addr, text), cause);
				return false;
			}
	}
	return true;
}

/* A failure has no effect until a reload needs an overlapping address, and explain_overlap() then reports it. */
void sockets_set_owner(struct sockets *s, uid_t uid)
{
	list_for_each (it, &s->all)
		for (size_t i = 0; i < s->n_workers; i++)
			(void)!fchown(set_of(it)->fds[i], uid, (gid_t)-1);
}

void sockets_roll_back(struct sockets *s)
{
	list_for_each_safe (it, &s->all)
		if (set_of(it)->state == SOCKET_SET_NEW)
			close_set(s, set_of(it));
}

/* Returns the listener that uses the set in this generation, or NULL. */
static const struct config_listener *listener_of(
	const struct socket_set *set, const struct generation *g)
{
	for (size_t i = 0; i < g->n_sockets; i++)
		if (g->sockets[i].number == set->number)
			return g->listeners[g->sockets[i].listener];
	return NULL;
}

static void warn_about(const struct socket_set *set, const char *what, int error)
{
	char text[ADDR_TEXT_MAX];

	addr_format(&set->addr, text);
	log_warning("listener", "%s: %s: %s", text, what, strerror(error));
}

static void retire(struct sockets *s, struct socket_set *set)
{
	int error = 0;

	for (size_t i = 0; !set->udp && i < s->n_workers; i++) {
		enum listener_fd_retirement result =
			(set->is_replaced ? listener_fd_give_way : listener_fd_retire)(set->fds[i]);

		if (result == LISTENER_FD_FAILED)
			error = errno;
		set->must_close |= result != LISTENER_FD_DROPS;
	}
	set->state = SOCKET_SET_RETIRED;
	if (error)
		warn_about(set, "cannot stop new connections before closing, so some may be reset",
			error);
}

static void revive(struct sockets *s, struct socket_set *set)
{
	for (size_t i = 0; i < s->n_workers; i++)
		if (!listener_fd_revive(set->fds[i]))
			warn_about(set, "cannot accept connections again until a restart", errno);
}

/* Sets TCP_DEFER_ACCEPT and the keepalive timers that accepted connections inherit. This runs on
 * every commit, because a reload or an upgrade can give a socket to another listener. */
static void set_options(struct sockets *s, struct socket_set *set, const struct config_listener *l)
{
	int seconds = sockets_defer_accept(l) ? LISTENER_FD_DEFER_S : 0;

	for (size_t i = 0; i < s->n_workers; i++) {
		stream_set_keepalive(set->fds[i], l->tcp_keepalive);
		if (setsockopt(set->fds[i], IPPROTO_TCP, TCP_DEFER_ACCEPT, &seconds,
			    sizeof(seconds)) < 0)
			warn_about(set, "cannot set TCP_DEFER_ACCEPT", errno);
	}
}

static bool has_replacement(
	struct sockets *s, const struct socket_set *old, const struct generation *g)
{
	list_for_each (it, &s->all)
		if (set_of(it)->udp == old->udp && overlap_exists(&set_of(it)->addr, &old->addr) &&
			listener_of(set_of(it), g))
			return true;
	return false;
}

void sockets_commit(struct sockets *s, const struct generation *g, uint64_t ms)
{
	port_gaps_commit(&s->gaps);
	list_for_each (it, &s->all) {
		struct socket_set *set = set_of(it);
		const struct config_listener *l = listener_of(set, g);

		set->is_replaced = !l && has_replacement(s, set, g);
		if (l && set->udp) {
			set->state = SOCKET_SET_SERVING;
		} else if (l) {
			if (set->state == SOCKET_SET_RETIRED)
				revive(s, set);
			set_options(s, set, l);
			set->state = SOCKET_SET_SERVING;
		} else if (set->state == SOCKET_SET_SERVING) {
			retire(s, set);
			set->until = mono_add_ms(mono_now(), ms);
		} else if (set->state == SOCKET_SET_RETIRED && set->is_replaced) {
			/* Its filter would drop the SYNs that are meant for its replacement. */
			retire(s, set);
		}
	}
}

/* --- removed addresses --- */

bool sockets_has(const struct sockets *s, enum socket_set_state state)
{
	list_for_each (it, &s->all)
		if (set_of(it)->state == state ||
			(state == SOCKET_SET_LEFT && set_of(it)->must_close))
			return true;
	return false;
}

/* Tests for handshakes in progress on any retired set. Ports are batched, because each query walks the
 * kernel's whole connection table. */
static bool has_handshakes(const struct sockets *s)
{
	enum { BATCH = 1024 };
	uint16_t ports[BATCH];
	size_t n = 0;

	list_for_each (it, &s->all) {
		struct addr addr;

		if (set_of(it)->state == SOCKET_SET_RETIRED && !set_of(it)->udp &&
			stream_local(set_of(it)->fds[0], &addr) == 0)
			ports[n++] = addr.port;
		if (n == BATCH && handshakes_count(ports, n) > 0)
			return true;
		n %= BATCH;
	}
	return n > 0 && handshakes_count(ports, n) > 0;
}

static struct socket_set *next_due(struct sockets *s, struct mono now)
{
	list_for_each (it, &s->all) {
		struct socket_set *set = set_of(it);

		if (set->state == SOCKET_SET_RETIRED && mono_reached(now, set->until)) {
			set->state = SOCKET_SET_LEFT;
			return set;
		}
	}
	return NULL;
}

struct socket_set *sockets_next_to_leave(struct sockets *s, struct mono now)
{
	struct socket_set *set = next_due(s, now);

	if (set || has_handshakes(s))
		return set;
	list_for_each (it, &s->all)
		if (set_of(it)->state == SOCKET_SET_RETIRED)
			set_of(it)->until = now;
	return next_due(s, now);
}

bool sockets_gave_up(struct sockets *s, uint32_t number)
{
	list_for_each (it, &s->all) {
		struct socket_set *set = set_of(it);

		if (set->number != number)
			continue;
		if (++set->gave_up < s->n_workers)
			return false;
		close_set(s, set);
		return true;
	}
	return false;
}

/* --- upgrade handoff --- */

int sockets_each(struct sockets *s, sockets_give *give, void *arg)
{
	char name[INHERIT_NAME_MAX];
	int result = 0;

	list_for_each (it, &s->all) {
		struct socket_set *set = set_of(it);

		if (set->state != SOCKET_SET_SERVING)
			continue;
		result = give(arg, name_of(set, name), set->fds, s->n_workers);
		if (result != 0)
			break;
	}
	return result != 0 ? result : quic_shared_each(s->quic, give, arg);
}

struct socket_set *sockets_next_taken(
	struct sockets *s, sockets_is_taken *is_taken, const void *taken)
{
	char name[INHERIT_NAME_MAX];

	list_for_each (it, &s->all) {
		struct socket_set *set = set_of(it);

		if (set->state != SOCKET_SET_SERVING || !is_taken(taken, name_of(set, name)))
			continue;
		set->state = SOCKET_SET_LEFT;
		return set;
	}
	return NULL;
}

/* --- shutdown --- */

bool sockets_retire_all(struct sockets *s)
{
	list_for_each (it, &s->all)
		if (set_of(it)->state != SOCKET_SET_LEFT && set_of(it)->state != SOCKET_SET_RETIRED)
			retire(s, set_of(it));
	return has_handshakes(s);
}
