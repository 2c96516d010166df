#include "config-build.h"

#include "lab.h"

#include "base/list.h"
#include "config/load.h"
#include "control/cluster/cluster.h"
#include "control/core/workers/query.h"
#include "control/core/workers/workers.h"
#include "control/monitoring/stats/sampler.h"
#include "qsbr/qsbr.h"
#include "runtime/load_counters.h"
#include "runtime/snapshot.h"

#include <criterion/criterion.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

static const char text[] =
	"node = \"lab\";\n"
	"state_dir = \"%s\";\n"
	"status = { socket = \"%s/socket\"; socket_mode = \"0600\"; };\n"
	"listeners = ( { name = \"https\"; mode = \"passthrough\"; bind = [\"127.0.0.1:8443\"];\n"
	"	routes = ( { sni = [\"aegisagent.ai\", \"*.aegisagent.ai\"]; backend = \"aegis\"; "
	"} ); } );\n"
	"backends = (\n"
	"	{ name = \"aegis\"; health = { type = \"http\"; path = \"/health\"; };\n"
	"	  servers = ( { name = \"a\"; address = \"10.0.0.1:443\"; },\n"
	"		{ name = \"b\"; address = \"10.0.0.2:443\"; weight = 5; },\n"
	"		{ name = \"spare\"; address = \"10.0.0.3:443\"; backup = true; } ); },\n"
	"	{ name = \"plain\"; health = { type = \"none\"; };\n"
	"	  servers = ( { name = \"only\"; address = \"[::1]:443\"; } ); }\n"
	");\n";

/* --- workers --- */

static void answer_sessions(struct lab *l, const struct worker_command *o, unsigned worker)
{
	size_t n = l->sessions < o->max ? l->sessions : o->max;
	struct worker_event *r = worker_event_new(WORKER_EVENT_SESSIONS, worker);

	r->tag = o->tag;
	r->n = n;
	r->items.sessions = calloc(n + 1, sizeof(struct session_info));
	for (size_t i = 0; i < n; i++) {
		struct session_info *s = &r->items.sessions[i];

		s->number = ((uint64_t)worker + 1) << 56 | (i + 1);
		addr_parse("192.0.2.7:5555", false, &s->client);
		s->server_id = UINT32_MAX;
		s->backend = UINT16_MAX;
		s->state = "hello";
	}
	mailbox_send(l->mailbox, &r->mail);
}

static void answer_errors(struct lab *l, const struct worker_command *o, unsigned worker)
{
	struct worker_event *r = worker_event_new(WORKER_EVENT_ERRORS, worker);

	r->tag = o->tag;
	r->n = worker == 0;
	r->items.errors = calloc(1, sizeof(struct refusal_info));
	addr_parse("192.0.2.8:6666", false, &r->items.errors[0].client);
	r->items.errors[0].reason = END_NO_ROUTE;
	strcpy(r->items.errors[0].name, "Nowhere.example");
	mailbox_send(l->mailbox, &r->mail);
}

struct lab_worker {
	struct lab *lab;
	unsigned index;
};

static struct lab_worker workers[LAB_WORKERS];

static void on_command(struct lab_worker *w, const struct worker_command *o)
{
	struct lab *l = w->lab;

	l->last_command = *o;
	l->n_commands++;
	if (l->mute)
		return;
	if (o->kind == WORKER_LIST_SESSIONS)
		answer_sessions(l, o, w->index);
	else if (o->kind == WORKER_LIST_ERRORS)
		answer_errors(l, o, w->index);
}

static void on_commands(struct mail *batch, void *arg)
{
	for (struct mail *m = batch, *next; m; m = next) {
		struct worker_command *o = container_of(m, struct worker_command, mail);

		next = m->next;
		on_command(arg, o);
		free(o);
	}
}

static void on_events(struct mail *batch, void *arg)
{
	struct lab *l = arg;

	for (struct mail *m = batch, *next; m; m = next) {
		next = m->next;
		worker_queries_on_reply(
			l->control.worker_queries, container_of(m, struct worker_event, mail));
	}
}

static void drop_commands(struct mail *batch, void *arg)
{
	(void)arg;
	for (struct mail *m = batch, *next; m; m = next) {
		next = m->next;
		free(container_of(m, struct worker_command, mail));
	}
}

static void drop_events(struct mail *batch, void *arg)
{
	(void)arg;
	for (struct mail *m = batch, *next; m; m = next) {
		next = m->next;
		worker_event_free(container_of(m, struct worker_event, mail));
	}
}

/* --- lifecycle --- */

static void on_came(void *arg, const struct server *s)
{
	struct subsystems *c = arg;

	sampler_server_created(c->sampler, s);
}

static void on_left(void *arg, const struct server *s)
{
	struct subsystems *c = arg;

	sampler_server_deleted(c->sampler, s);
}

static void begin(struct lab *l)
{
	static const struct subsystem *const opened[] = {&event_log_subsystem, &workers_subsystem,
		&store_subsystem, &storage_subsystem, &servers_subsystem, &cluster_subsystem,
		&worker_queries_subsystem, &sampler_subsystem, &overrides_subsystem,
		&bans_subsystem, &announcements_subsystem, &member_servers_subsystem,
		&auto_bans_subsystem, &failures_subsystem, &state_subsystem, &maintenance_subsystem,
		&alerts_subsystem, &shared_health_subsystem, &broken_hosts_subsystem,
		&member_reports_subsystem, &admin_subsystem, &host_subsystem};
	static struct sockets no_sockets;
	struct cluster_ports ports = CLUSTER_PORTS_NONE;
	struct subsystems *c = &l->control;
	char path[128], why[256] = "";
	struct config_report report = {0};

	snprintf(path, sizeof(path), "%s/conf", l->dir);
	l->config = config_load(path, &report);
	cr_assert(l->config, "%s", report.n_errors ? report.errors[0] : "?");
	config_report_release(&report);
	cr_assert(generations_init(&l->generations,
		&(struct generations_limits){LAB_SLOTS, LAB_SLOTS, LAB_SLOTS}, NULL));
	l->generation = generation_new(&l->generations, l->config, why, sizeof(why));
	cr_assert(l->generation, "%s", why);
	l->process = (struct process){.config = l->config,
		.generations = &l->generations,
		.generation = l->generation,
		.started = mono_now()};
	*c = (struct subsystems){
		.setup = {.workers = l->handles, .n_workers = LAB_WORKERS, .ports = &ports},
		.process = &l->process,
		.writable_process = &l->process,
		.sockets = &no_sockets};
	subsystems_init(c);
	c->base = event_base_new();
	c->snapshots = qsbr_new(0, snapshot_free);
	c->load = load_new(&(struct load_size){LAB_SLOTS, LAB_SLOTS, LAB_SLOTS, 16});
	l->mailbox = mailbox_new(c->base, on_events, l);
	for (unsigned i = 0; i < LAB_WORKERS; i++) {
		workers[i] = (struct lab_worker){l, i};
		l->counters[i] = counters_new(LAB_SLOTS, LAB_SLOTS, 16);
		l->handles[i] = (struct worker_handle){.counters = l->counters[i],
			.mailbox = mailbox_new(c->base, on_commands, &workers[i])};
	}
	for (size_t i = 0; i < sizeof(opened) / sizeof(opened[0]); i++)
		cr_assert(opened[i]->open(c), "subsystem %zu: %s", i, c->why);
	c->problems = (struct problem_source){subsystems_problems, c};
	servers_set_hooks(c->servers,
		&(struct servers_hooks){.created = on_came, .deleted = on_left, .arg = c});
	cluster_start(c->cluster);
}

static void end(struct lab *l)
{
	struct subsystems *c = &l->control;

	subsystems_free(c);
	for (unsigned i = 0; i < LAB_WORKERS; i++) {
		mailbox_free(l->handles[i].mailbox, drop_commands, NULL);
		counters_free(l->counters[i]);
	}
	mailbox_free(l->mailbox, drop_events, NULL);
	load_free(c->load);
	qsbr_free(c->snapshots);
	generations_release(&l->generations);
	event_base_free(c->base);
	config_free(l->config);
}

static void write_config(struct lab *l, const char *conf)
{
	char path[128];
	FILE *f;

	snprintf(path, sizeof(path), "%s/conf", l->dir);
	f = fopen(path, "w");
	cr_assert(f);
	fputs(conf, f);
	fclose(f);
}

void lab_open(struct lab *l)
{
	char conf[sizeof(text) + 2 * sizeof(l->dir)];

	cr_assert(sodium_init() >= 0);
	signal(SIGPIPE, SIG_IGN);
	*l = (struct lab){.dir = "/tmp/aegislb-lab-XXXXXX"};
	cr_assert(mkdtemp(l->dir));
	snprintf(conf, sizeof(conf), text, l->dir, l->dir);
	write_config(l, conf);
	begin(l);
}

void lab_close(struct lab *l)
{
	static const char *const names[] = {
		"conf", "socket", "state.json", "state.json.bad", "sticky.key"};
	char path[128];

	end(l);
	for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
		snprintf(path, sizeof(path), "%s/%s", l->dir, names[i]);
		unlink(path);
	}
	cr_assert_eq(rmdir(l->dir), 0, "something else was left in %s", l->dir);
}

void lab_restart(struct lab *l)
{
	end(l);
	begin(l);
}

void lab_reconfigure(struct lab *l, const char *what, const char *by)
{
	char before[sizeof(text) + 256], after[sizeof(text) + 512];
	char *at;

	end(l);
	snprintf(before, sizeof(before), text, l->dir, l->dir);
	at = strstr(before, what);
	cr_assert(at, "%s", what);
	snprintf(after, sizeof(after), "%.*s%s%s", (int)(at - before), before, by,
		at + strlen(what));
	write_config(l, after);
	begin(l);
}

/* --- clients --- */

int lab_connect(struct lab *l)
{
	struct sockaddr_un sun = {.sun_family = AF_UNIX};
	int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);

	snprintf(sun.sun_path, sizeof(sun.sun_path), "%s/socket", l->dir);
	cr_assert_eq(connect(fd, (struct sockaddr *)&sun, sizeof(sun)), 0, "%s", strerror(errno));
	return fd;
}

void lab_run_until(struct lab *l, bool (*done)(void *arg), void *arg)
{
	struct mono limit = mono_add_ms(mono_now(), 60000);
	struct timeval short_wait = {0, 1000};

	while (!done(arg)) {
		cr_assert(!mono_reached(mono_now(), limit), "nothing came of it in a minute");
		event_base_loopexit(l->control.base, &short_wait);
		event_base_dispatch(l->control.base);
	}
}

struct answer {
	int fd;
	char *text;
	size_t n, room;
};

static bool is_read_to_end(void *arg)
{
	struct answer *a = arg;

	for (;;) {
		ssize_t got;

		if (a->room - a->n < 65536)
			a->text = realloc(a->text, a->room = a->room * 2 + 131072);
		got = read(a->fd, a->text + a->n, a->room - a->n - 1);
		if (got <= 0)
			return got == 0 || errno != EAGAIN;
		a->n += (size_t)got;
	}
}

char *lab_ask(struct lab *l, const char *lines)
{
	struct answer a = {.fd = lab_connect(l)};

	cr_assert_eq(write(a.fd, lines, strlen(lines)), (ssize_t)strlen(lines));
	shutdown(a.fd, SHUT_WR);
	lab_run_until(l, is_read_to_end, &a);
	close(a.fd);
	a.text[a.n] = '\0';
	return a.text;
}

struct server *lab_server(struct lab *l, const char *backend, const char *name)
{
	struct server *s = servers_find(servers_find_backend(l->control.servers, backend), name);

	cr_assert(s, "%s/%s", backend, name);
	return s;
}

void lab_check(struct lab *l, struct server *s, enum check_status status)
{
	struct check_result r = {.status = status, .duration_us = 3000};

	servers_check(l->control.servers, s, &r, mono_now());
}
