#include "control/backends/servers/servers.h"

#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <event2/event.h>
#include <sodium.h>

static struct config_server members[] = {{.name = "a", .weight = 1}, {.name = "b", .weight = 1}};
static struct config_backend backends[] = {
	{.name = "web", .servers = members, .n_servers = 2},
	{.name = "api", .servers = members, .n_servers = 2},
};
static struct config config = {.backends = backends, .n_backends = 2, .limits.connections = 10};

static struct generations generations;
static struct event_base *base;
static struct qsbr *snapshots;
static struct load *load;
static struct event_log *events;
static struct servers *all;
static int closed;

static const struct snapshot_backend *seen(const struct backend *b)
{
	return &servers_snapshot(all)->backends[b->slot];
}

static void on_close(void *arg, uint32_t server, enum servers_close what)
{
	(void)arg;
	(void)what;
	cr_expect(eq(sz, seen(servers_by_id(all, server)->backend)->n_servers, 1),
		"a redispatched client could return to the server");
	closed++;
}

static void begin(void)
{
	char why[256];

	cr_assert(sodium_init() >= 0);
	cr_assert(generations_init(&generations, &(struct generations_limits){4, 4, 4}, NULL));
	base = event_base_new();
	snapshots = qsbr_new(1, snapshot_free);
	load = load_new(&(struct load_size){4, 4, 4, 5});
	events = event_log_new(64);
	all = servers_new(
		generation_new(&generations, &config, why, sizeof(why)), snapshots, load, events);
	cr_assert(servers_defer_publishing(all, base));
	servers_set_hooks(all, &(struct servers_hooks){.close = on_close});
}

static void end(void)
{
	servers_free(all);
	event_log_free(events);
	load_free(load);
	qsbr_free(snapshots);
	event_base_free(base);
	generations_release(&generations);
}

TestSuite(publish, .init = begin, .fini = end);

static void fail_first_server(const char *backend)
{
	servers_force_health(
		all, servers_find_backend(all, backend)->servers[0], false, "by the test");
}

Test(publish, changes_of_one_iteration_make_one_snapshot_before_any_close)
{
	uint64_t before = servers_snapshot(all)->number;

	fail_first_server("web");
	fail_first_server("api");
	event_base_dispatch(base);
	cr_expect(eq(u64, servers_snapshot(all)->number, before + 1));
	cr_expect(eq(int, closed, 2));
}

Test(publish, flush_rebuilds_only_the_changed_backend)
{
	const struct backend *api = servers_find_backend(all, "api");
	const struct snapshot_server *before = seen(api)->servers;

	fail_first_server("web");
	servers_flush(all);
	cr_expect(eq(int, closed, 1));
	cr_expect_eq(seen(api)->servers, before);
	cr_expect_str_eq(before[1].name, "b", "it outlives the first snapshot");
}
