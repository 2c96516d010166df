#include "config-build.h"

#include "node.h"

#include "base/bug.h"
#include "data/http/conn.h"
#include "data/http/exchange.h"
#include "data/io/loop.h"
#include "data/middleware/registry.h"
#include "data/worker/worker.h"
#include "machine.h"
#include "oracle.h"
#include "runtime/message.h"
#include "runtime/passwords/verify.h"
#include "snapshots.h"

#include <stdlib.h>
#include <unistd.h>

enum {
	LOADS_MAX = 6, /* a load takes longer than most whole inputs */
	SOCKETS_MAX = 3 * LOADS_MAX,
	SLOTS = 12,
	SERVERS = SLOTS * SNAPSHOTS_SERVERS,
};

static struct {
	struct worker *worker;
	struct worker_setup shared;
	struct generations generations;
	struct generation *current;
	struct variant variant;
	struct states states;
	struct listening {
		int fd;	       /* 0: closed */
		uint16_t port; /* 0: the worker was told to release it */
	} sockets[SOCKETS_MAX];
	uint32_t n_sockets;
	struct worker_command verdicts[4];
	size_t n_verdicts;
	uint64_t last_tag;
	bool is_verifier_slow, is_draining;
} n;

static void send_command(struct worker_command command)
{
	struct worker_command *copy = worker_command_new(command.kind);

	*copy = command;
	mailbox_send(worker_mailbox(n.worker), &copy->mail);
}

static void on_events(struct mail *batch, void *arg)
{
	(void)arg;
	for (struct mail *m = batch, *next; m; m = next) {
		struct worker_event *e = container_of(m, struct worker_event, mail);

		next = m->next;
		if (e->kind == WORKER_EVENT_SOCKET_RELEASED) {
			close(n.sockets[e->socket].fd);
			n.sockets[e->socket].fd = 0;
		}
		worker_event_free(e);
	}
}

WRAP(struct verify_reply, verifier_ask, struct verifier *v, const struct verify_question *q)
{
	const struct credentials *c = &q->credentials;

	(void)v;
	BUG_ON(c->hash[0] != '$');
	if (n.n_verdicts == COUNT(n.verdicts))
		return (struct verify_reply){
			.status = n.last_tag % 2 ? VERIFY_BUSY : VERIFY_THROTTLED, .wait_us = 1};
	n.verdicts[n.n_verdicts++] = (struct worker_command){.kind = WORKER_VERIFIED,
		.tag = ++n.last_tag,
		.good = c->known && span_eq(c->password, span_str("right"))};
	return (struct verify_reply){.status = VERIFY_QUEUED, .tag = n.last_tag};
}

WRAP(bool, verifier_claim_failure, struct verifier *v, uint64_t tag)
{
	(void)v;
	(void)tag;
	return true;
}

/* No peer can see when a wait for a restart ends. */
WRAP(void, http_exchange_begin_again, struct http_exchange *x)
{
	static const char header[] = "\nx-message: ";
	struct span head = http_buffer_held(x->received);
	const char *found = memmem(head.p, head.n, header, strlen(header));

	if (found)
		oracle_note_release(strtoul(found + strlen(header), NULL, 10),
			loop_newest(x->conn->loop)->number - 1);
	__real_http_exchange_begin_again(x);
}

/* --- configurations --- */

static void reclaim(void)
{
	qsbr_reclaim(n.shared.snapshots);
	list_for_each_safe (it, &n.generations.alive) {
		struct generation *g = container_of(it, struct generation, in_all);

		if (generation_is_over(g)) {
			oracle_trace("  generation %u is freed", g->number);
			generation_free(g);
			load_sweep(n.shared.load, &n.generations);
		}
	}
}

static void publish(void)
{
	struct qsbr *q = n.shared.snapshots;

	if (!qsbr_publish(q, snapshots_build(n.current, &n.states, qsbr_read(q))))
		oracle_fail("out of memory");
	if (n.worker)
		mailbox_wake(worker_mailbox(n.worker));
	reclaim();
}

static void open_sockets(struct generation *g)
{
	g->n_sockets = g->config->n_listeners;
	g->sockets = calloc(g->n_sockets, sizeof(*g->sockets));
	for (size_t i = 0; i < g->n_sockets; i++) {
		uint16_t port = g->config->listeners[i].binds[0].addr.port;
		uint32_t at = 0;

		while (at < n.n_sockets && n.sockets[at].port != port)
			at++;
		if (at == n.n_sockets)
			n.sockets[n.n_sockets++] = (struct listening){kernel_listen(port), port};
		g->sockets[i] = (struct generation_socket){
			.number = at, .listener = g->listener_slots[i], .fds = &n.sockets[at].fd};
	}
}

const char *node_listener_name(unsigned port)
{
	const struct config *c = n.current->config;

	for (size_t i = 0; i < c->n_listeners; i++)
		if (c->listeners[i].binds[0].addr.port == port)
			return c->listeners[i].name;
	return "";
}

static void load(struct args *a)
{
	struct config *c;
	enum members members;
	char why[256];

	configs_vary(&n.variant, a);
	members = args_take(a, MEMBERS_STATES);
	if (!n.current)
		n.states.members = members;
	n.variant.deployment = (n.variant.deployment + args_take(a, DEPLOYMENTS)) % DEPLOYMENTS;
	c = configs_load(&n.variant);
	n.current = generation_new(&n.generations, c, why, sizeof(why));
	if (!n.current || !load_prepare(n.shared.load, n.current))
		oracle_fail("%s", why);
	n.current->owned = c;
	open_sockets(n.current);
	oracle_note_load(&n.variant);
}

void node_reload(struct args *a)
{
	if (n.current->number == LOADS_MAX || n.is_draining)
		return;
	load(a);
	publish();
	for (uint32_t i = 0; i < n.n_sockets; i++)
		if (n.sockets[i].port && !node_listener_name(n.sockets[i].port)[0]) {
			n.sockets[i].port = 0;
			send_command((struct worker_command){
				.kind = WORKER_RELEASE_SOCKET, .socket = i});
		}
}

void node_reload_quickly(void)
{
	struct generation *last = n.current;
	char why[256];

	if (n.is_draining)
		return;
	n.current = generation_new(&n.generations, last->config, why, sizeof(why));
	BUG_ON(!n.current);
	n.current->owned = last->owned;
	last->owned = NULL;
	open_sockets(n.current);
	publish();
}

/* --- states and commands --- */

void node_set_health(struct args *a)
{
	unsigned all = args_take(a, HEALTHS);

	for (size_t i = 0; i < SNAPSHOTS_SERVERS; i++)
		n.states.health[i] = (all + args_take(a, HEALTHS)) % HEALTHS;
	publish();
}

void node_set_restart(struct args *a)
{
	n.states.restart = args_take(a, RESTART_EXPIRED + 1);
	publish();
}

bool node_has_restart_wait(void)
{
	return n.variant.deployment != DEPLOYMENT_PLAIN && n.states.restart != RESTART_EXPIRED;
}

void node_check_no_waiters(void)
{
	if (n.shared.load->restart_waiters > 0)
		oracle_fail("a request still waits for a restart");
}

void node_set_members(struct args *a)
{
	n.states.members = args_take(a, MEMBERS_STATES);
	publish();
}

void node_command(struct args *a)
{
	static const struct worker_command commands[] = {
		{.kind = WORKER_LIST_SESSIONS, .max = 8},
		{.kind = WORKER_LIST_ERRORS},
		{.kind = WORKER_CLOSE_SERVER, .reason = END_SERVER_SHUTDOWN},
		{.kind = WORKER_REDISPATCH},
		{.kind = WORKER_CLOSE_SESSION, .reason = END_SERVER_SHUTDOWN},
		{.kind = WORKER_CLOSE_ALL, .reason = END_STOPPING},
		{.kind = WORKER_CLOSE_BANNED, .reason = END_BANNED},
		{.kind = WORKER_STOP_ACCEPTING},
		{.kind = WORKER_CHECK_MEMORY},
	};
	struct worker_command c = ARGS_PICK(a, commands);
	unsigned value = args_take(a, 12);

	c.session = c.server = value;
	c.good = value % 2;
	n.is_draining |= c.kind == WORKER_STOP_ACCEPTING;
	if (c.kind == WORKER_CHECK_MEMORY)
		machine.resident_bytes = (uint64_t)(100 - 3 * value) << 20;
	if (c.kind == WORKER_CLOSE_BANNED) {
		n.states.bans_visitor ^= true;
		publish();
	}
	send_command(c);
}

void node_set_maintenance(struct args *a)
{
	n.states.is_in_maintenance = args_take(a, 2);
	publish();
}

void node_set_verifier(struct args *a)
{
	n.is_verifier_slow = args_take(a, 2);
}

void node_adopt(const struct tcp *t)
{
	send_command((struct worker_command){
		.kind = WORKER_ADOPT_MEMBER, .socket = (uint32_t)t->fd, .address = t->remote});
}

/* --- the worker's life --- */

void node_start(struct args *a)
{
	memset(&n, 0, sizeof(n));
	generations_init(
		&n.generations, &(struct generations_limits){SLOTS, SLOTS, SLOTS}, config_free);
	n.generations.compile = middleware_compile;
	n.shared = (struct worker_setup){
		.snapshots = qsbr_new(1, snapshot_free),
		.load = load_new(&(struct load_size){SLOTS, SLOTS, SLOTS, SERVERS}),
		.counters = counters_new(SLOTS, SLOTS, SERVERS),
		.access = ring_new(1 << 14),
		.control = mailbox_new(NULL, on_events, NULL),
		.verifier = (struct verifier *)&n, /* only passed to the wrappers */
	};
	load(a);
	publish();
	n.worker = worker_new(&n.shared);
	BUG_ON(!n.worker);
	fair_queue_join(n.shared.load->slots, 0, worker_mailbox(n.worker));
	qsbr_online(n.shared.snapshots, 0);
}

void node_iterate(void)
{
	size_t size;

	worker_iterate(n.worker);
	mailbox_read(n.shared.control);
	while (ring_peek(n.shared.access, &size))
		ring_release(n.shared.access);
	while (n.n_verdicts > 0 && !n.is_verifier_slow)
		send_command(n.verdicts[--n.n_verdicts]);
	reclaim();
}

static void check_counters(void)
{
	const struct counters *c = n.shared.counters;
	const struct load *l = n.shared.load;

	oracle_check_zero("connection slots", l->connections);
	oracle_check_zero("requests that wait for a restart", l->restart_waiters);
	oracle_check_zero("pipes", c->pipes_used_up - c->pipes_used_down);
	for (size_t i = 0; i < SLOTS; i++) {
		const struct counters_backend *b = &c->backends[i];

		oracle_check_zero(
			"a listener's sessions", c->listeners[i].opened - c->listeners[i].closed);
		oracle_check_zero("a backend's sessions", b->opened - b->closed);
		oracle_check_zero("a queue's length", b->queued_now_up - b->queued_now_down);
		oracle_check_zero("a queue's slots", l->queued[i]);
	}
	for (size_t i = 0; i < SERVERS; i++) {
		oracle_check_zero(
			"a server's sessions", c->servers[i].opened - c->servers[i].closed);
		oracle_check_zero("a server's slots", l->active[i]);
	}
}

void node_check_idle(void)
{
	check_counters();
	oracle_check_zero("open connections", kernel_connections());
	if (n.is_draining) /* its listeners keep their pins */
		return;
	n.is_verifier_slow = false; /* a verification keeps a pin after its client has left */
	node_iterate();
	node_reload_quickly(); /* the newest generation would hide a leaked pin */
	node_iterate();
	node_iterate();
	oracle_check_zero("pinned generations", n.generations.n_alive - 1);
}

void node_stop(void)
{
	send_command((struct worker_command){.kind = WORKER_STOP, .reason = END_STOPPING});
	node_iterate();
	qsbr_offline(n.shared.snapshots, 0);
	worker_free(n.worker);
	check_counters();
	mailbox_free(n.shared.control, on_events, NULL);
	qsbr_free(n.shared.snapshots);
	ring_free(n.shared.access);
	counters_free(n.shared.counters);
	generations_release(&n.generations);
	load_free(n.shared.load);
	for (size_t i = 0; i < n.n_sockets; i++)
		if (n.sockets[i].fd)
			close(n.sockets[i].fd);
	oracle_check_zero("descriptors", kernel_descriptors());
}
