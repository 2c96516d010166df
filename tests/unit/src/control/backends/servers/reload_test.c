#include "control/backends/servers/reload.h"

#include "../../../../fault.h"

#include "runtime/snapshot.h"

#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <sodium.h>
#include <stdio.h>
#include <string.h>

/* A configuration with at most two backends. */
struct file {
	struct config config;
	struct config_backend backends[2];
	struct config_server servers[2][4];
	char names[2][4][8];
};

enum { MAX_SERVERS = 5 };

static struct generations generations;
static struct generation *current;
static struct qsbr *snapshots;
static struct load *load;
static struct event_log *events;
static struct servers *all;
static struct file file; /* all are static: generations are freed after the test */
static char why[256], heard[256];

static void hear_name(const char *what, const char *name)
{
	snprintf(heard + strlen(heard), sizeof(heard) - strlen(heard), "%s%s %s",
		heard[0] ? ", " : "", what, name);
}

static void hear(const char *what, const struct server *s)
{
	hear_name(what, s->name);
}

static void on_added(void *arg, struct server *s)
{
	(void)arg;
	hear("added", s);
}

static void on_removed(void *arg, struct server *s)
{
	(void)arg;
	hear("removed", s);
}

/* Closed clients reconnect at once, so the snapshot must already lack the server. */
static void on_close(void *arg, uint32_t server, enum servers_close what)
{
	const struct snapshot *v = qsbr_read(snapshots);

	(void)arg;
	if (what == CLOSE_ALL)
		hear_name("close", servers_name(all, server));
	for (size_t i = 0; i < v->backends[0].n_servers; i++)
		cr_expect(ne(u32, v->backends[0].servers[i].id, server));
}

static void on_check_anew(void *arg, struct server *s)
{
	(void)arg;
	hear("check", s);
}

/* Adds a backend with servers such as "a b:2". The number is the address's last byte. */
static void say(struct file *f, const char *name, const char *servers)
{
	size_t n = f->config.n_backends++;
	struct config_backend *b = &f->backends[n];
	char text[64], *save = NULL;

	f->config.backends = f->backends;
	f->config.limits.connections = 10;
	*b = (struct config_backend){.name = name,
		.servers = f->servers[n],
		.health = {.steps = HEALTH_STEP_CONNECT,
			.interval_ms = 5000,
			.timeout_ms = 2000,
			.fall = 3,
			.rise = 2}};
	snprintf(text, sizeof(text), "%s", servers);
	for (char *p = strtok_r(text, " ", &save); p; p = strtok_r(NULL, " ", &save)) {
		struct config_server *s = &f->servers[n][b->n_servers];
		char *host = strchr(p, ':'), addr[32];

		snprintf(addr, sizeof(addr), "192.0.2.%s:443", host ? host + 1 : "1");
		cr_assert(addr_parse(addr, false, &s->addr));
		if (host)
			*host = '\0';
		snprintf(f->names[n][b->n_servers], sizeof(f->names[n][0]), "%s", p);
		s->name = f->names[n][b->n_servers++];
		s->weight = 1;
	}
}

static struct generation *generation_of(struct file *f)
{
	struct generation *g = generation_new(&generations, &f->config, why, sizeof(why));

	cr_assert_not_null(g, "%s", why);
	return g;
}

static void begin(void)
{
	struct servers_hooks hooks = {.added = on_added,
		.removed = on_removed,
		.close = on_close,
		.recheck = on_check_anew};

	cr_assert(sodium_init() >= 0);
	snapshots = qsbr_new(1, snapshot_free);
	cr_assert(generations_init(&generations, &(struct generations_limits){4, 4, 4}, NULL));
	load = load_new(&(struct load_size){4, 4, 4, MAX_SERVERS});
	events = event_log_new(64);
	file = (struct file){0};
	say(&file, "aegis", "a:1 b:2");
	current = generation_of(&file);
	all = servers_new(current, snapshots, load, events);
	cr_assert_not_null(all);
	servers_set_hooks(all, &hooks);
	heard[0] = '\0';
}

static void end(void)
{
	servers_free(all);
	event_log_free(events);
	load_free(load);
	qsbr_free(snapshots);
	generations_release(&generations);
}

TestSuite(server_reload, .init = begin, .fini = end);

static void take_up(struct file *f)
{
	struct generation *g = generation_of(f);
	struct servers_next *next = servers_prepare(all, g, why, sizeof(why));

	cr_assert_not_null(next, "%s", why);
	servers_begin_batch(all);
	servers_commit(all, g, next);
	servers_end_batch(all);
	current = g;
}

static struct server *find(const char *backend, const char *name)
{
	struct backend *b = servers_find_backend(all, backend);

	return b ? servers_find(b, name) : NULL;
}

/* Returns the servers of a backend that the workers may choose, such as "a b". */
static const char *chosen(const char *backend)
{
	static char text[128];
	const struct snapshot *v = qsbr_read(snapshots);
	const struct snapshot_backend *b = &v->backends[servers_find_backend(all, backend)->slot];

	text[0] = '\0';
	for (size_t i = 0; i < b->n_servers; i++)
		snprintf(text + strlen(text), sizeof(text) - strlen(text), "%s%s", i ? " " : "",
			b->servers[i].name);
	return text;
}

static bool has_addr(const struct server *s, const char *wanted)
{
	char text[ADDR_TEXT_MAX];

	return strcmp(addr_format(&s->addr, text), wanted) == 0;
}

static void fail(struct server *s)
{
	struct check_result r = {.status = CHECK_L4REFUSED};

	servers_check(all, s, &r, mono_now());
}

/* --- what carries over --- */

Test(server_reload, server_keeps_its_id_and_state)
{
	static struct file same;
	struct server *a = find("aegis", "a"), *b = find("aegis", "b");
	uint32_t id = a->id;

	fail(a);
	servers_set_admin(all, b, SERVER_DRAIN, "by a test");
	servers_set_weight(all, b, 7, "by a test");
	servers_set_max_connections(all, b, 9, "by a test");
	say(&same, "aegis", "b:2 a:1");
	heard[0] = '\0';
	take_up(&same);
	cr_expect_eq(find("aegis", "a"), a);
	cr_expect(eq(u32, a->id, id));
	cr_expect(not(server_is_up(a)));
	cr_expect(eq(u64, a->checks_failed, 1));
	cr_expect(eq(int, b->admin, SERVER_DRAIN));
	cr_expect(eq(u32, b->weight, 7));
	cr_expect(eq(u32, b->max_connections, 9));
	cr_expect_str_eq(heard, "", "nothing began or ended");
	cr_expect_eq(((const struct snapshot *)qsbr_read(snapshots))->generation, current);
}

Test(server_reload, down_server_is_not_chosen_in_the_first_snapshot)
{
	static struct file more;

	fail(find("aegis", "a"));
	say(&more, "aegis", "a:1 b:2 c:3");
	take_up(&more);
	cr_expect_str_eq(chosen("aegis"), "b c");
}

Test(server_reload, changed_address_in_the_file_beats_the_override)
{
	static struct file same, other;
	struct server *a = find("aegis", "a");
	struct addr set;

	cr_assert(addr_parse("192.0.2.77:443", false, &set));
	servers_set_addr(all, a, &set, "by a test");
	say(&same, "aegis", "a:1 b:2");
	take_up(&same);
	cr_expect(has_addr(a, "192.0.2.77:443"), "the file says the same as before");
	heard[0] = '\0';
	say(&other, "aegis", "a:9 b:2");
	take_up(&other);
	cr_expect(has_addr(a, "192.0.2.9:443"));
	cr_expect_str_eq(heard, "check a", "what was found of the other address is void");
}

Test(server_reload, changed_weight_in_the_file_beats_only_the_weight_override)
{
	static struct file other;
	struct server *a = find("aegis", "a");

	servers_set_weight(all, a, 7, "by a test");
	servers_set_max_connections(all, a, 9, "by a test");
	say(&other, "aegis", "a:1 b:2");
	other.servers[0][0].weight = 3;
	take_up(&other);
	cr_expect(eq(u32, a->weight, 3));
	cr_expect(eq(u32, a->max_connections, 9));
}

Test(server_reload, runtime_server_stays_until_the_file_adopts_and_removes_it)
{
	static struct file same, with, without;
	struct server *c;
	struct config_server said = {.name = "c", .weight = 1};

	cr_assert(addr_parse("192.0.2.3:443", false, &said.addr));
	cr_assert_eq(servers_add(all, servers_find_backend(all, "aegis"), &said, "by a test", &c),
		SERVERS_OK);
	say(&same, "aegis", "a:1 b:2");
	take_up(&same);
	cr_expect_eq(find("aegis", "c"), c);
	cr_expect(c->runtime);
	say(&with, "aegis", "a:1 b:2 c:4");
	take_up(&with);
	cr_expect(not(c->runtime));
	cr_expect(has_addr(c, "192.0.2.4:443"));
	say(&without, "aegis", "a:1 b:2");
	take_up(&without);
	cr_expect_null(find("aegis", "c"));
}

/* --- who goes, who comes --- */

Test(server_reload, renamed_server_is_a_new_server)
{
	static struct file other;
	uint32_t id = find("aegis", "a")->id;

	fail(find("aegis", "a"));
	say(&other, "aegis", "new:1 b:2");
	take_up(&other);
	cr_expect_null(find("aegis", "a"));
	cr_expect(ne(u32, find("aegis", "new")->id, id));
	cr_expect(server_is_up(find("aegis", "new")));
	cr_expect_str_eq(heard, "removed a, added new", "its connections go on");
	cr_expect_str_eq(chosen("aegis"), "new b");
}

Test(server_reload, removal_follows_on_removed_of_the_previous_file)
{
	static struct file closing, keeping;

	say(&closing, "aegis", "a:1 b:2");
	closing.backends[0].on_removed = ON_GONE_CLOSE;
	take_up(&closing);
	say(&keeping, "aegis", "b:2");
	heard[0] = '\0';
	take_up(&keeping);
	cr_expect_str_eq(heard, "removed a, close a");
}

Test(server_reload, readded_server_gets_its_old_id)
{
	static struct file without;
	uint32_t id = find("aegis", "a")->id;

	say(&without, "aegis", "b:2");
	take_up(&without);
	cr_expect_null(servers_by_id(all, id));
	take_up(&file);
	cr_expect(eq(u32, find("aegis", "a")->id, id));
}

Test(server_reload, removing_a_backend_removes_its_servers)
{
	static struct file other;

	say(&other, "next", "a:1");
	take_up(&other);
	cr_expect_null(servers_find_backend(all, "aegis"));
	cr_expect(eq(sz, servers_backends(all), 1));
	cr_expect_str_eq(heard, "removed b, removed a, added a");
	cr_expect_str_eq(chosen("next"), "a");
}

Test(server_reload, removing_the_checks_marks_servers_up)
{
	static struct file unchecked;

	fail(find("aegis", "a"));
	say(&unchecked, "aegis", "a:1 b:2");
	unchecked.backends[0].health.steps = 0;
	take_up(&unchecked);
	cr_expect(server_is_up(find("aegis", "a")));
	cr_expect_str_eq(heard, "removed b, removed a");
	heard[0] = '\0';
	take_up(&file);
	cr_expect_str_eq(heard, "added b, added a");
}

/* --- refused --- */

static void expect_unchanged(void)
{
	cr_expect_str_eq(heard, "");
	cr_expect(eq(sz, servers_backends(all), 1));
	cr_expect(eq(sz, servers_find_backend(all, "aegis")->n_servers, 2));
	cr_expect_str_eq(chosen("aegis"), "a b");
}

Test(server_reload, too_many_servers_are_refused_and_use_no_ids)
{
	static struct file many, enough;
	struct generation *g;

	say(&many, "aegis", "a:1 b:2 c:3 d:4");
	say(&many, "next", "e:5 f:6");
	g = generation_of(&many);
	cr_assert_null(servers_prepare(all, g, why, sizeof(why)));
	cr_expect_not_null(strstr(why, "cannot add server next/f"), "%s", why);
	generation_free(g);
	expect_unchanged();
	say(&enough, "aegis", "a:1 b:2 g:7 h:8");
	say(&enough, "next", "i:9");
	take_up(&enough);
	cr_expect_str_eq(chosen("aegis"), "a b g h");
}

Test(server_reload, rollback_changes_nothing)
{
	static struct file other;
	struct generation *g;

	say(&other, "aegis", "c:3");
	say(&other, "next", "d:4");
	g = generation_of(&other);
	servers_roll_back(all, servers_prepare(all, g, why, sizeof(why)));
	servers_roll_back(all, NULL);
	generation_free(g);
	expect_unchanged();
}

Test(server_reload, allocation_failure_at_any_step_changes_nothing)
{
	static struct file other;
	struct generation *g;

	say(&other, "aegis", "a:1 c:3");
	say(&other, "next", "d:4");
	g = generation_of(&other);
	for (unsigned n = 1; fault_next(n); n++) {
		struct servers_next *next = servers_prepare(all, g, why, sizeof(why));

		if (fault_struck()) {
			cr_expect_null(next);
			cr_expect_str_eq(why, "out of memory");
		}
		servers_roll_back(all, next);
	}
	generation_free(g);
	expect_unchanged();
}

Test(server_reload, a_lookup_visits_only_the_servers_of_its_name)
{
	static const char *const names[] = {"a", "a-1", "ab", "c"};
	static struct file next;
	const struct backend *b;

	say(&next, "aegis", "ab c a");
	take_up(&next);
	b = servers_find_backend(all, "aegis");
	for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
		struct server_range r = servers_named(b, names[i]);

		cr_assert(eq(sz, r.end - r.begin, i != 1));
		cr_assert(i == 1 || strcmp(b->by_name[r.begin]->name, names[i]) == 0);
	}
	cr_assert_null(servers_find(b, "b"));
	cr_assert(eq(sz, servers_named(b, "a@192.0.2.1").end, 1));
}
