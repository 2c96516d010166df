#include "config-build.h"

#include "data/middleware/redis.h"

#include "data/io/link.h"
#include "data/io/loop.h"
#include "data/io/tls_connect.h"
#include "net/stream.h"
#include "net/unix_addr.h"
#include "tls/client.h"

#include <errno.h>
#include <event2/buffer.h>
#include <inttypes.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>

enum {
	PAUSE_MIN_MS = 100,
	PAUSE_MAX_MS = 2000,
	HANDSHAKE_MS = 2000,	/* allowed for connecting with TLS while no request waits */
	SEND_MAX_BYTES = 16384, /* one TLS record */
	STABLE_MS = 500,	/* a connection that worked this long is reopened without a pause */
	UNANSWERED_MAX = 4096,	/* queries awaiting a reply */
	LINE_MAX_BYTES = 4096,	/* the longest reply line that is accepted */
};

enum redis_state {
	REDIS_UNUSED, /* no limit uses Redis */
	REDIS_NEW,    /* connecting; queries wait */
	REDIS_UP,
	REDIS_DOWN,
};

struct redis {
	struct loop *loop;
	const struct config *config;
	enum redis_state state;
	struct link link; /* closed during backoff */
	struct addr addr; /* the server address in use */
	struct mono connecting_since;
	unsigned attempts; /* selects among the addresses of a host name */
	bool is_connected;
	unsigned setup_replies; /* still expected for AUTH and SELECT */
	struct evbuffer *in, *out;
	struct timer timer; /* backoff or timeout */
	struct list pending;
	uint64_t sent, answered; /* sequence numbers, including cancelled queries */
	struct mono last_reply;	 /* or when an idle connection got a query */
	struct redis_query probe;
	uint64_t pause_ms;
	struct mono up_since;
	bool outage_reported;
};

/* Implements the generic cell rate algorithm. A key stores the time at which its bucket will be
 * full again, and expires then. The script uses the clock of Redis, so all nodes agree. It returns
 * 0 if the request is allowed, or else the microseconds to wait. Rounding down hides floating-point
 * errors. */
static const char script[] =
	"local t = redis.call('TIME')\n"
	"local now = t[1] * 1000000 + t[2]\n"
	"local step = ARGV[1] / ARGV[2]\n"
	"local full = math.max(tonumber(redis.call('GET', KEYS[1])) or 0, now) + step\n"
	"local wait = math.floor(full - now - step * ARGV[3])\n"
	"if wait > 0 then return wait end\n"
	"redis.call('SET', KEYS[1], full, 'PX', math.floor((full - now) / 1000) + 1)\n"
	"return 0\n";

/* --- queries --- */

static struct redis_query *first_pending(struct redis *r)
{
	return list_is_empty(&r->pending)
		       ? NULL
		       : container_of(r->pending.next, struct redis_query, pending);
}

static void set_timer(struct redis *r, uint64_t us)
{
	struct mono now = loop_now(r->loop);

	loop_set_timer(r->loop, &r->timer, (struct mono){now.us + us});
}

/* Queues "EVAL script 1 KEY PER COUNT BURST" in RESP encoding, either whole or not at all. */
static bool queue_query(struct redis *r, struct redis_query *q)
{
	char key[2 * REDIS_KEY_BYTES + 1];

	sodium_bin2hex(key, sizeof(key), q->key, sizeof(q->key));
	if (evbuffer_add_printf(r->out,
		    "*7\r\n$4\r\nEVAL\r\n$%zu\r\n%s\r\n$1\r\n1\r\n$46\r\naegislb:limit:%s\r\n"
		    "$20\r\n%020" PRIu64 "\r\n$10\r\n%010u\r\n$10\r\n%010u\r\n",
		    sizeof(script) - 1, script, key, q->limit->rate.per_ms * 1000,
		    q->limit->rate.count, q->limit->rate.burst) < 0)
		return false;
	if (r->sent == r->answered)
		r->last_reply = loop_now(r->loop);
	q->number = r->sent++;
	list_add_tail(&r->pending, &q->pending);
	if (!timer_is_set(&r->timer))
		set_timer(r, r->config->redis.timeout_ms * 1000);
	return true;
}

/* Reports a result. The probe has no callback. */
static void complete(struct redis_query *q, int64_t wait_us)
{
	list_del(&q->pending);
	if (q->cb)
		q->cb(q, wait_us);
}

/* Completes all pending queries with one result. Queries that their callbacks submit stay pending. */
static void complete_all(struct redis *r, int64_t wait_us)
{
	uint64_t end = r->sent;
	struct redis_query *q;

	while ((q = first_pending(r)) != NULL && q->number < end)
		complete(q, wait_us);
}

static void resend_all(struct redis *r)
{
	uint64_t end = r->sent;
	struct redis_query *q;

	while ((q = first_pending(r)) != NULL && q->number < end) {
		list_del(&q->pending);
		if (!queue_query(r, q))
			complete(q, REDIS_NO_REPLY);
	}
}

static void mark_down(struct redis *r, const char *why);

/* Sends a real query, because a read-only replica or a server that is out of memory answers PING
 * but cannot run the script. */
static void probe(struct redis *r)
{
	static const struct config_request_limit limit = {
		.rate = {.count = 1, .per_ms = 1, .burst = 1}};

	r->probe.limit = &limit;
	r->probe.since = loop_now(r->loop);
	if (!queue_query(r, &r->probe))
		mark_down(r, strerror(ENOMEM));
}

/* --- outages --- */

/* Reports an outage to the control thread, or a recovery if `why` is NULL. */
static void report(struct redis *r, const char *why)
{
	struct loop *loop = r->loop;
	struct worker_event *event = worker_event_new(WORKER_EVENT_REDIS, loop->index);

	r->outage_reported = why != NULL;
	if (event && why &&
		asprintf(&event->items.away, "%s is unavailable: %.200s", r->config->redis.address,
			why) < 0)
		event->items.away = NULL;
	loop_send_event(loop, event);
}

static void set_state(struct redis *r, enum redis_state state)
{
	r->state = state;
	atomic_store_explicit(
		&r->loop->counters->redis_away, state == REDIS_DOWN, memory_order_relaxed);
}

static void disconnect(struct redis *r)
{
	if (link_is_open(&r->link))
		link_close(&r->link, r->loop->poller);
	r->is_connected = false;
	evbuffer_drain(r->in, SIZE_MAX);
	evbuffer_drain(r->out, SIZE_MAX);
	r->answered = r->sent;
	list_del(&r->probe.pending);
}

/* Marks Redis as down, fails the pending queries and schedules a reconnect. The backoff restarts
 * only after a stable connection, so a flapping server causes few reconnects and log lines. */
static void mark_down(struct redis *r, const char *why)
{
	struct mono now = loop_now(r->loop);

	if (r->state == REDIS_UP && mono_diff_us(r->up_since, now) > PAUSE_MAX_MS * 1000)
		r->pause_ms = 0;
	r->pause_ms = r->pause_ms == 0 ? PAUSE_MIN_MS : 2 * r->pause_ms;
	if (r->pause_ms > PAUSE_MAX_MS)
		r->pause_ms = PAUSE_MAX_MS;
	if (r->state != REDIS_DOWN)
		report(r, why);
	set_state(r, REDIS_DOWN);
	disconnect(r);
	set_timer(r, r->pause_ms * 1000);
	complete_all(r, REDIS_NO_REPLY);
}

/* --- responses --- */

static void handle_reply(struct redis *r, int64_t wait_us)
{
	struct redis_query *q = first_pending(r);
	uint64_t number = r->answered++;

	r->last_reply = loop_now(r->loop);
	if (r->state != REDIS_UP) {
		r->up_since = loop_now(r->loop);
		set_state(r, REDIS_UP);
		if (r->outage_reported)
			report(r, NULL);
	}
	if (!q || q->number != number)
		return; /* the query was cancelled */
	complete(q, wait_us);
}

/* Cuts the arguments from an "unknown command" error, because those of AUTH include the password. */
static void strip_arguments(char *error)
{
	char *arguments = strstr(error, ", with args");

	if (arguments)
		*arguments = '\0';
}

/* Handles a Redis Cluster redirect. Later probes use the redirected key. Otherwise a node that owns
 * the probe's own key would seem to recover each time. */
static void handle_redirect(struct redis *r)
{
	const struct redis_query *q = first_pending(r);

	if (q && q != &r->probe && q->number == r->answered)
		memcpy(r->probe.key, q->key, sizeof(q->key));
	mark_down(r,
		"Redis Cluster is not supported (a key was redirected); set redis.address to a "
		"standalone server");
}

static void handle_error(struct redis *r, char *error)
{
	char why[200];

	strip_arguments(error);
	if (strncmp(error, "MOVED ", 6) == 0 || strncmp(error, "ASK ", 4) == 0) {
		handle_redirect(r);
	} else if (strstr(error, "NOPERM") || strstr(error, "ACL failure") ||
		   strstr(error, "user executing the script")) {
		snprintf(why, sizeof(why),
			"%.120s (the user needs the ACL ~aegislb:* +eval +time +get +set%s)", error,
			r->config->redis.database ? " +select" : "");
		mark_down(r, why);
	} else {
		mark_down(r, error);
	}
}

static void handle_line(struct redis *r, char *line)
{
	long long wait_us;

	if (line[0] == '-') {
		handle_error(r, line + 1);
	} else if (r->setup_replies > 0 && strcmp(line, "+OK") == 0) {
		r->setup_replies--;
	} else if (line[0] != ':' || r->setup_replies > 0 || r->answered == r->sent) {
		mark_down(r, "unexpected reply");
	} else {
		wait_us = strtoll(line + 1, NULL, 10);
		handle_reply(r, wait_us > 0 ? wait_us : 0);
	}
}

/* Handles all complete reply lines. Any of them may close the connection. */
static void handle_lines(struct redis *r)
{
	char *line;

	while ((line = evbuffer_readln(r->in, NULL, EVBUFFER_EOL_CRLF)) != NULL) {
		handle_line(r, line);
		free(line);
	}
	if (evbuffer_get_length(r->in) > LINE_MAX_BYTES)
		mark_down(r, "the reply is not in the Redis protocol");
}

/* --- the connection --- */

static void start_connection(struct redis *r);

/* Redis and proxies close idle connections, so a close is an outage only if reconnecting fails.
 * Pending commands are sent again and keep their deadline. One that Redis had already run counts
 * twice. */
static void on_closed(struct redis *r, const char *why)
{
	const struct redis_query *oldest;

	if (r->state != REDIS_UP ||
		mono_diff_us(r->up_since, loop_now(r->loop)) < STABLE_MS * 1000) {
		mark_down(r, why);
		return;
	}
	disconnect(r);
	r->pause_ms = 0;
	set_state(r, REDIS_NEW);
	start_connection(r);
	resend_all(r);
	oldest = first_pending(r);
	if (oldest)
		loop_set_timer(r->loop, &r->timer,
			mono_add_ms(oldest->since, r->config->redis.timeout_ms));
}

static void on_bytes(struct redis *r)
{
	uint8_t bytes[LINE_MAX_BYTES];

	while (r->is_connected && r->link.readable) {
		ssize_t n = link_recv(&r->link, bytes, sizeof(bytes));

		if (n == -EAGAIN)
			return;
		if (n <= 0)
			on_closed(r,
				n == 0 ? "connection closed by the server" : tls_strerror((int)-n));
		else if (evbuffer_add(r->in, bytes, (size_t)n) < 0)
			mark_down(r, strerror(ENOMEM));
		else
			handle_lines(r);
	}
}

static void send_queries(struct redis *r)
{
	while (r->is_connected && !r->link.blocked && evbuffer_get_length(r->out) > 0) {
		size_t held = evbuffer_get_length(r->out);
		size_t size = held < SEND_MAX_BYTES ? held : SEND_MAX_BYTES;
		const uint8_t *bytes = evbuffer_pullup(r->out, (ssize_t)size);
		ssize_t n = bytes ? link_send(&r->link, span_of(bytes, size)) : -ENOMEM;

		if (n == -EAGAIN)
			return;
		if (n < 0)
			on_closed(r, tls_strerror((int)-n));
		else
			evbuffer_drain(r->out, (size_t)n);
	}
}

static int receive_socket(struct redis *r)
{
	int error = -link_receive_socket(&r->link);

	return error || link_watch(&r->link, r->loop->poller, true) ? error : ENOMEM;
}

static void continue_connect(struct redis *r)
{
	int error = r->link.awaits_socket ? receive_socket(r) : 0;
	socklen_t n = sizeof(error);

	if (!error && r->link.tls)
		error = -tls_connect(r->link.tls, true);
	else if (!error && getsockopt(r->link.watch.fd, SOL_SOCKET, SO_ERROR, &error, &n) < 0)
		error = errno;
	if (error == 0) {
		r->is_connected = true;
		probe(r);
	} else if (error != EAGAIN) {
		mark_down(r, tls_strerror(error));
	}
}

static void on_edges(struct watch *w, unsigned edges)
{
	struct redis *r = container_of(w, struct redis, link.watch);

	link_note(&r->link, edges);
	if (!r->is_connected) {
		continue_connect(r);
		send_queries(r);
	}
	on_bytes(r);
	send_queries(r);
}

/* Sets r->addr. Returns NULL, or why there is no address. */
static const char *choose_address(struct redis *r)
{
	const struct config_redis *conf = &r->config->redis;

	r->addr = conf->addr;
	if (conf->host.lookup) {
		const struct snapshot_redis *resolved = &loop_snapshot(r->loop)->redis;

		if (resolved->n == 0)
			return "its host name does not resolve";
		r->addr = resolved->addrs[r->attempts++ % resolved->n];
	} else if (conf->addr.family == AF_UNSPEC && !unix_addr_make(conf->address, &r->addr)) {
		return strerror(ENOMEM);
	}
	return NULL;
}

/* Returns NULL, or why the connection could not be started. */
static const char *open_link(struct redis *r)
{
	const struct config_redis *conf = &r->config->redis;
	const struct tls_target target = {
		.settings = conf->tls, .host = conf->host.name, .addr = &r->addr};
	const char *why = choose_address(r);
	int fd;

	if (why)
		return why;
	fd = stream_connect(&r->addr, UINT_MAX);
	if (fd < 0)
		return strerror(-fd);
	stream_set_nodelay(fd);
	link_init_outgoing(&r->link, fd, &r->addr, on_edges);
	r->connecting_since = loop_now(r->loop);
	return conf->tls && !link_start_tls(&r->link, r->loop, &target) ? strerror(ENOMEM) : NULL;
}

/* Queues "AUTH [USER] PASSWORD" before the first query. */
static bool authenticate(struct redis *r)
{
	const char *user = r->config->redis.user, *password = r->config->redis.password;

	r->setup_replies = password ? 1 : 0;
	if (!password)
		return true;
	if (evbuffer_add_printf(r->out, "*%d\r\n$4\r\nAUTH\r\n", user ? 3 : 2) < 0 ||
		(user && evbuffer_add_printf(r->out, "$%zu\r\n%s\r\n", strlen(user), user) < 0))
		return false;
	return evbuffer_add_printf(r->out, "$%zu\r\n%s\r\n", strlen(password), password) > 0;
}

static bool select_database(struct redis *r)
{
	char number[16];
	int n = snprintf(number, sizeof(number), "%u", r->config->redis.database);

	if (r->config->redis.database == 0)
		return true;
	r->setup_replies++;
	return evbuffer_add_printf(r->out, "*2\r\n$6\r\nSELECT\r\n$%d\r\n%s\r\n", n, number) > 0;
}

static void start_connection(struct redis *r)
{
	const char *why = open_link(r);

	if (why)
		mark_down(r, why);
	else if (!authenticate(r) || !select_database(r) ||
		 !link_watch(&r->link, r->loop->poller, true))
		mark_down(r, strerror(ENOMEM));
	else
		set_timer(r, r->config->redis.timeout_ms * 1000);
}

/* Polls the socket before a timeout is declared. On a busy worker, the reply may have arrived while
 * its event is still queued. */
static void poll_socket(struct redis *r)
{
	struct sockaddr_storage peer;
	socklen_t len = sizeof(peer);

	if (r->is_connected || getpeername(r->link.watch.fd, (struct sockaddr *)&peer, &len) == 0)
		on_edges(&r->link.watch, POLLER_READ | POLLER_WRITE);
}

static void check_timeout(struct redis *r)
{
	const struct redis_query *q = first_pending(r);
	uint64_t limit_us = r->config->redis.timeout_ms * 1000, waited_us;
	struct mono since;

	since = q && q->since.us < r->last_reply.us ? q->since : r->last_reply;
	waited_us = mono_diff_us(since, loop_now(r->loop));
	if (waited_us < limit_us)
		set_timer(r, limit_us - waited_us);
	else
		mark_down(r, "no response within redis.timeout");
}

/* Allows extra time for the keeper and a TLS handshake while no request waits, because redis.timeout
 * is sized for one round trip. */
static bool may_keep_connecting(struct redis *r)
{
	return (r->link.tls || r->link.awaits_socket) && !first_pending(r) &&
	       !mono_reached(loop_now(r->loop), mono_add_ms(r->connecting_since, HANDSHAKE_MS));
}

static void on_timer(struct timer *t)
{
	struct redis *r = container_of(t, struct redis, timer);
	bool was_connected = r->is_connected;

	if (!r->config)
		return; /* the first redis_run() follows */
	if (!link_is_open(&r->link)) {
		start_connection(r);
		return;
	}
	poll_socket(r);
	if (!link_is_open(&r->link) || (was_connected && !r->is_connected))
		return; /* closed meanwhile, and the timer is set again */
	if (!r->is_connected && may_keep_connecting(r))
		set_timer(r, r->config->redis.timeout_ms * 1000);
	else if (!r->is_connected)
		mark_down(r, r->link.awaits_socket ? end_reasons[END_KEEPER_BUSY].text
						   : strerror(ETIMEDOUT));
	else if (r->sent != r->answered)
		check_timeout(r);
}

/* --- configuration changes and public functions --- */

static uint64_t tls_identity(const struct config_redis *conf)
{
	return conf->tls ? tls_client_identity(conf->tls, conf->host.name) : 0;
}

/* Tests whether the host name now resolves only to other addresses. */
static bool has_moved(struct redis *r)
{
	const struct snapshot_redis *resolved;

	if (!link_is_open(&r->link) || !r->config->redis.host.lookup)
		return false;
	resolved = &loop_snapshot(r->loop)->redis;
	for (size_t i = 0; i < resolved->n; i++)
		if (addr_eq(&resolved->addrs[i], &r->addr))
			return false;
	return resolved->n > 0;
}

static bool is_same(const struct config *a, const struct config *b)
{
	return (a->n_redis_limits == 0 && b->n_redis_limits == 0) ||
	       (a->n_redis_limits > 0 && b->n_redis_limits > 0 &&
		       text_eq(a->redis.address, b->redis.address) &&
		       a->redis.database == b->redis.database &&
		       tls_identity(&a->redis) == tls_identity(&b->redis) &&
		       text_eq(a->redis.user, b->redis.user) &&
		       text_eq(a->redis.password, b->redis.password));
}

static void apply_config(struct redis *r)
{
	const struct config *before = r->config;

	r->config = r->loop->config;
	if (before && (before == r->config || is_same(before, r->config)) && !has_moved(r))
		return;
	loop_stop_timer(r->loop, &r->timer);
	disconnect(r);
	r->pause_ms = 0;
	set_state(r, r->loop->config->n_redis_limits > 0 ? REDIS_NEW : REDIS_UNUSED);
	if (r->state == REDIS_UNUSED) {
		if (r->outage_reported)
			report(r, NULL);
		complete_all(r, 0); /* there is no such limit any more */
		return;
	}
	start_connection(r);
	resend_all(r);
}

void redis_run(void *client)
{
	apply_config(client);
	send_queries(client);
}

bool redis_submit(struct redis *r, struct redis_query *q)
{
	/* A reload in this loop iteration may have added the first Redis limit. */
	if (list_is_empty(&r->pending))
		apply_config(r);
	if ((r->state != REDIS_NEW && r->state != REDIS_UP) ||
		r->sent - r->answered >= UNANSWERED_MAX)
		return false;
	q->since = loop_now(r->loop);
	return queue_query(r, q);
}

void *redis_new(const struct middleware_deps *deps)
{
	struct redis *r = calloc(1, sizeof(*r));

	if (!r)
		return NULL;
	r->loop = deps->loop;
	link_init(&r->link, -1, on_edges);
	list_init(&r->pending);
	list_init(&r->probe.pending);
	timer_init(&r->timer, on_timer);
	r->in = evbuffer_new();
	r->out = evbuffer_new();
	if (!r->in || !r->out) {
		redis_free(r);
		return NULL;
	}
	/* Resolved addresses are in the snapshot, which only the running worker may read. */
	if (r->loop->config->redis.host.lookup)
		set_timer(r, 0);
	else
		apply_config(r);
	return r;
}

void redis_free(void *client)
{
	struct redis *r = client;

	if (r->in && r->out)
		disconnect(r);
	if (r->in)
		evbuffer_free(r->in);
	if (r->out)
		evbuffer_free(r->out);
	free(r);
}
