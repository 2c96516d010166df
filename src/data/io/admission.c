#include "data/io/admission.h"

#include "config/routing/addr_set.h"
#include "data/io/records.h"
#include "net/stream.h"

static const struct config_rate_limit *rate_of(const struct loop *loop, uint16_t listener)
{
	static const struct config_rate_limit none;
	const struct config_listener *l = generation_listener(loop_newest(loop), listener);

	return l ? &l->rate_limit : &none;
}

static enum end_reason admit_by_rate(
	struct loop *loop, uint16_t listener, const struct addr *client, uint64_t hash)
{
	const struct config_rate_limit *conf = rate_of(loop, listener);
	const struct sources_limit limit = load_rate(conf);
	load_sources *rated = &loop->load->per_listener[listener];
	bool clustered = conf->store == LIMIT_CLUSTER;
	uint64_t wait_us;

	if (conf->count == 0)
		return END_NONE;
	if (clustered)
		hash = load_hash_source_for_cluster(loop->load, client);
	if (sources_take(load_sources_of(rated), hash, loop_now(loop), &limit, &wait_us) !=
		SOURCES_TOO_FAST) {
		if (clustered)
			limit_usage_add(loop, rated, hash);
		return END_NONE;
	}
	counter_add(&loop->counters->listeners[listener].limited_rate, 1);
	return END_LIMIT_RATE;
}

static enum end_reason admit_by_number(
	struct loop *loop, uint16_t listener, uint64_t hash, uint64_t *ret_source)
{
	const struct sources_limit limit = {
		.max_connections = loop->config->limits.connections_per_source,
	};

	if (limit.max_connections == 0)
		return END_NONE;
	switch (sources_enter(
		load_sources_of(&loop->load->per_source), hash, loop_now(loop), &limit)) {
	case SOURCES_OK:
		*ret_source = hash;
		return END_NONE;
	case SOURCES_OK_UNTRACKED:
		counter_add(&loop->counters->listeners[listener].untracked_sources, 1);
		return END_NONE;
	case SOURCES_TOO_MANY:
	case SOURCES_TOO_FAST:
		break;
	}
	counter_add(&loop->counters->listeners[listener].limited_source, 1);
	loop_note_contention(loop, hash);
	return END_LIMIT_PER_SOURCE;
}

/* Returns the newest configuration that has a removed listener, which applies to its last
 * clients. */
static const struct config_listener *last_config(const struct loop *loop, uint16_t listener)
{
	const struct generation *last = NULL;

	for (size_t i = 0; i < GENERATIONS_MAX; i++) {
		const struct generation *g = loop->pins.all[i].generation;

		if (g && generation_listener(g, listener) && (!last || g->number > last->number))
			last = g;
	}
	return last ? generation_listener(last, listener) : NULL;
}

bool listener_allows(const struct loop *loop, uint16_t listener, const struct addr *client)
{
	const struct config_listener *l = generation_listener(loop_newest(loop), listener);

	if (!l)
		l = last_config(loop, listener);
	return l && (l->n_deny == 0 || !addr_set_has(l->deny_set, client)) &&
	       (l->n_allow == 0 || addr_set_has(l->allow_set, client));
}

enum end_reason admission_enter(
	struct loop *loop, uint16_t listener, const struct addr *client, uint64_t *ret_source)
{
	enum end_reason refused;
	uint64_t hash;

	*ret_source = 0;
	if (snapshot_is_banned(loop_snapshot(loop), client)) {
		counter_add(&loop->counters->listeners[listener].banned, 1);
		return END_BANNED;
	}
	if (!listener_allows(loop, listener, client))
		return END_SOURCE_REFUSED;
	if (loop->memory.is_full) {
		loop->memory.n_refused++;
		return END_LIMIT_MEMORY;
	}
	if (loop->config->limits.connections_per_source == 0 && rate_of(loop, listener)->count == 0)
		return END_NONE;
	hash = load_hash_source(loop->load, client);
	refused = admit_by_number(loop, listener, hash, ret_source);
	if (refused == END_NONE)
		refused = admit_by_rate(loop, listener, client, hash);
	if (refused == END_NONE)
		return refused;
	offenses_add_refusal(loop, generation_listener(loop_newest(loop), listener), client);
	admission_leave(loop, *ret_source);
	*ret_source = 0;
	return refused;
}

uint64_t admission_adopt(struct loop *loop, const struct addr *client)
{
	const struct sources_limit any = {.max_connections = UINT32_MAX};
	struct sources *table = load_sources_of(&loop->load->per_source);
	uint64_t hash = load_hash_source(loop->load, client);

	if (loop->config->limits.connections_per_source == 0)
		return 0;
	return sources_enter(table, hash, loop_now(loop), &any) == SOURCES_OK ? hash : 0;
}

void admission_leave(struct loop *loop, uint64_t source)
{
	if (source != 0)
		sources_leave(load_sources_of(&loop->load->per_source), source);
}

static void account_refused(struct listener *l, const struct addr *client, enum end_reason reason)
{
	struct loop *loop = l->loop;
	struct access_record r = {
		.client = *client,
		.server_id = UINT32_MAX,
		.generation = pins_generation(&loop->pins, l->pin)->number,
		.listener = l->slot,
		.backend = UINT16_MAX,
		.route = -1,
		.reason = (uint8_t)reason,
	};

	counter_add(&loop->counters->ended[reason], 1);
	counter_add(&l->counters->refused_limit, 1);
	failure_report_add(
		loop, &(struct failure_facts){.reason = reason,
			      .client = client,
			      .listener = generation_listener(loop_newest(loop), l->slot)});
	if (loop->logs_access)
		account_record(loop, &r, NULL);
}

/* Closing with unread input sends a reset, which is the cheapest way to refuse a client. */
void admission_refuse(struct listener *l, int fd, const struct addr *client, enum end_reason reason,
	uint64_t source)
{
	account_refused(l, client, reason);
	admission_leave(l->loop, source);
	stream_close(fd);
	load_leave(l->loop->load);
	l->loop->some_ended = true;
}
