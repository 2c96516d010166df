/* The flow table, and a flow's states from creation to its end. */
#include "data/quic_proxy/internal.h"

#include "base/sparse.h"
#include "data/quic_proxy/directory.h"
#include "data/upstream/balancer.h"

#include <stdlib.h>
#include <sys/param.h>
#include <unistd.h>

enum {
	HELLOS_MAX = 128,
	UNVALIDATED_MAX = 2048,
	UNVALIDATED_PER_PATH_MAX = 32,
	DESCRIPTOR_SHARE = 4, /* handshakes use at most a quarter of the descriptors */
	/* The end of a connection is encrypted, so every flow ends by timeout. */
	IDLE_MAX_MS = 90000,
	DRAIN_IDLE_MS = 3000,
	HELLO_DEFAULT_MS = 5000,
};

static struct flow **bucket_of(struct quic_proxy *p, const struct quic_path *path)
{
	uint64_t hash = load_hash_text(
		p->endpoint->loop->load, span_of(&path->client, sizeof(path->client)));

	return &p->flows->buckets[hash % FLOW_BUCKETS];
}

static struct flow *find_from(struct flow *f, const struct quic_path *path)
{
	while (f &&
		!(addr_eq(&f->path.client, &path->client) && addr_eq(&f->path.local, &path->local)))
		f = f->next;
	return f;
}

struct flow *flow_first(struct quic_proxy *p, const struct quic_path *path)
{
	return p->flows ? find_from(*bucket_of(p, path), path) : NULL;
}

struct flow *flow_next(struct flow *f)
{
	return find_from(f->next, &f->path);
}

static bool make_table(struct quic_proxy *p)
{
	p->flows = sparse_new(1, sizeof(*p->flows));
	for (size_t i = 0; p->flows && i < FLOW_STATES; i++)
		list_init(&p->flows->by_state[i]);
	return p->flows != NULL;
}

/* Returns a flow's idle timeout, which a drain shortens. After an upgrade, a flow without relay
 * headers keeps the full timeout, because the new process cannot find its server. */
static uint64_t idle_ms(const struct flow *f)
{
	uint64_t configured = flow_config(f)->timeouts.idle_ms;
	bool is_needed = f->proxy->endpoint->handed_over && f->link != LINK_RELAYED;
	uint64_t max = flow_loop(f)->draining && !is_needed ? DRAIN_IDLE_MS : IDLE_MAX_MS;

	return configured > 0 ? MIN(configured, max) : max;
}

static struct mono deadline_of(const struct flow *f)
{
	uint64_t hello_ms = flow_config(f)->timeouts.hello_ms;

	if (f->state == FLOW_OPEN)
		return mono_add_ms(f->active, idle_ms(f));
	return mono_add_ms(f->state == FLOW_CLOSED ? f->active : f->started,
		hello_ms > 0 ? hello_ms : HELLO_DEFAULT_MS);
}

void flow_set_timer(struct flow *f)
{
	loop_set_timer(flow_loop(f), &f->timer, deadline_of(f));
}

static enum end_reason timeout_reason(const struct flow *f)
{
	if (f->state == FLOW_OPEN)
		return END_IDLE_TIMEOUT;
	return f->state == FLOW_HANDSHAKE && !f->replied ? END_CONNECT_TIMEOUT : END_HELLO_TIMEOUT;
}

static void on_timer(struct timer *t)
{
	struct flow *f = container_of(t, struct flow, timer);

	if (mono_reached(loop_now(flow_loop(f)), deadline_of(f)))
		flow_free(f, timeout_reason(f));
	else
		flow_set_timer(f);
}

static uint32_t capacity_of(const struct loop *loop, enum flow_state state)
{
	if (state == FLOW_OPEN)
		return UINT32_MAX;
	if (state == FLOW_HANDSHAKE)
		return MIN(UNVALIDATED_MAX,
			loop->fd_ceiling / DESCRIPTOR_SHARE / loop->config->workers + 1);
	return state == FLOW_HELLO ? HELLOS_MAX : UNVALIDATED_MAX;
}

static void enter_state(struct flow *f, enum flow_state state)
{
	struct quic_flows *all = f->proxy->flows;

	if (all->count[state] >= capacity_of(flow_loop(f), state))
		flow_free(container_of(all->by_state[state].next, struct flow, in_state),
			END_HELLO_TIMEOUT);
	f->state = state;
	all->count[state]++;
	list_add_tail(&all->by_state[state], &f->in_state);
	flow_set_timer(f);
}

static void leave_state(struct flow *f)
{
	f->proxy->flows->count[f->state]--;
	list_del(&f->in_state);
}

void flow_set_state(struct flow *f, enum flow_state state)
{
	leave_state(f);
	enter_state(f, state);
}

static bool has_room(struct quic_proxy *p, const struct quic_path *path)
{
	const struct loop *loop = p->endpoint->loop;
	unsigned unvalidated = 0;

	for (struct flow *f = flow_first(p, path); f; f = flow_next(f))
		unvalidated += f->state != FLOW_OPEN;
	return unvalidated < UNVALIDATED_PER_PATH_MAX &&
	       atomic_load_explicit(&loop->load->connections, memory_order_relaxed) <
		       loop->config->limits.connections;
}

struct flow *flow_new(struct quic_proxy *p, const struct quic_path *path)
{
	struct loop *loop = p->endpoint->loop;
	const struct listener *l = &path->socket->listener;
	struct flow *f, **bucket;

	if ((!p->flows && !make_table(p)) || !has_room(p, path))
		return NULL;
	f = malloc(sizeof(*f));
	if (!f)
		return NULL;
	bucket = bucket_of(p, path);
	*f = (struct flow){
		.next = *bucket,
		.proxy = p,
		.path = *path,
		.server = {.cb = flow_on_server, .fd = -1},
		.started = loop_now(loop),
		.active = loop_now(loop),
		.server_id = UINT32_MAX,
		.sequence = ++loop->sequence,
		.listener = l->slot,
		.backend = UINT16_MAX,
		.route = -1,
		.pin = pins_add(&loop->pins, l->pin),
	};
	*bucket = f;
	p->open++;
	timer_init(&f->timer, on_timer);
	enter_state(f, FLOW_HELLO);
	flow_account_start(f);
	return f;
}

bool flow_validate(struct flow *f)
{
	struct loop *loop = flow_loop(f);
	enum end_reason refused;

	if (!loop_take_slot(loop))
		return false;
	refused = admission_enter(loop, f->listener, &f->path.client, &f->source);
	if (refused == END_NONE && !load_enter_server(loop->load, f->server_id, f->max_connections))
		refused = END_SERVERS_FULL;
	if (refused != END_NONE) {
		load_leave(loop->load);
		flow_close(f, refused);
		return false;
	}
	if (f->link == LINK_PLAIN)
		directory_set(f->proxy->endpoint, flow_cid_bytes(&f->server_cid), f->token);
	flow_set_state(f, FLOW_OPEN);
	return true;
}

static void release(struct flow *f, enum end_reason reason)
{
	struct loop *loop = flow_loop(f);

	if (f->proxy->flows->writing == f)
		flow_flush(f->proxy);
	flow_account_end(f, reason);
	admission_leave(loop, f->source);
	if (f->state == FLOW_OPEN) {
		balancer_release(loop, f->backend, f->server_id);
		load_leave(loop->load);
		loop->some_ended = true;
	}
	if (f->server.fd >= 0) {
		poller_forget(loop->poller, &f->server);
		close(f->server.fd);
	}
	free(f->hello);
	free(f->names);
	f->hello = NULL;
	f->names = NULL;
	f->proxy->open--;
}

void flow_close(struct flow *f, enum end_reason reason)
{
	if (f->state == FLOW_OPEN && f->link == LINK_PLAIN)
		directory_set(f->proxy->endpoint, flow_cid_bytes(&f->server_cid), 0);
	release(f, reason);
	f->active = loop_now(flow_loop(f));
	flow_set_state(f, FLOW_CLOSED);
}

void flow_free(struct flow *f, enum end_reason reason)
{
	struct loop *loop = flow_loop(f);
	struct flow **at = bucket_of(f->proxy, &f->path);

	if (f->state != FLOW_CLOSED)
		release(f, reason);
	while (*at != f)
		at = &(*at)->next;
	*at = f->next;
	leave_state(f);
	loop_stop_timer(loop, &f->timer);
	pins_drop(&loop->pins, f->pin);
	free(f);
}
