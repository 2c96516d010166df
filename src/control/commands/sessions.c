/* Commands about open sessions and refused hellos: the workers know them, so these wait for
 * their lists. */
#include "control/commands/commands.h"

#include "control/admin/admin.h"
#include "control/core/process.h"
#include "control/servers/servers.h"
#include "control/workers/query.h"
#include "control/workers/workers.h"
#include "log/log.h"

#include <stdlib.h>
#include <string.h>
#include <time.h>

static const struct sessions_command_deps *deps_of(const struct command *cmd)
{
	return cmd->deps;
}

/* Process-wide limits that bound the memory of one reply. */
enum { SESSIONS_LISTED = 16384, ERRORS_LISTED = 256 };

struct sessions_dump {
	struct worker_query *worker_query;
	size_t report, entry; /* the next to be written */
	uint64_t wanted;      /* one session only; 0: all */
	size_t written;
	uint32_t max; /* asked of each worker */
};

static void dump_free(void *state)
{
	struct sessions_dump *d = state;

	worker_query_free(d->worker_query);
	free(d);
}

static void on_listed(void *arg)
{
	command_resume(arg);
}

/* Calls `more` once the workers respond. Replies with an error and returns NULL on failure. */
static struct sessions_dump *ask_workers(struct command *cmd, enum worker_command_kind kind,
	size_t total, bool (*more)(struct command *cmd))
{
	struct sessions_dump *d = calloc(1, sizeof(*d));

	if (!d) {
		command_error(cmd, "Out of memory.");
		return NULL;
	}
	d->max = (uint32_t)(total / deps_of(cmd)->workers->count + 1);
	d->worker_query =
		worker_query_start(deps_of(cmd)->worker_queries, kind, d->max, on_listed, cmd);
	cmd->state = d;
	cmd->state_free = dump_free;
	if (!d->worker_query) {
		command_error(cmd, "Too many listings in progress, try again.");
		return NULL;
	}
	cmd->more = more;
	cmd->waiting = true;
	return d;
}

/* --- show sess --- */

static void write_age(struct textbuf *out, uint64_t ms)
{
	uint64_t s = ms / 1000;

	if (s >= 86400)
		textbuf_fmt(out, "%llud%lluh", (unsigned long long)s / 86400,
			(unsigned long long)s / 3600 % 24);
	else if (s >= 3600)
		textbuf_fmt(out, "%lluh%llum", (unsigned long long)s / 3600,
			(unsigned long long)s / 60 % 60);
	else if (s >= 60)
		textbuf_fmt(
			out, "%llum%llus", (unsigned long long)s / 60, (unsigned long long)s % 60);
	else
		textbuf_fmt(out, "%llus", (unsigned long long)s);
}

static const char *backend_name(const struct sessions_command_deps *deps, uint16_t backend)
{
	return backend == UINT16_MAX
		       ? "<NONE>"
		       : generations_backend_name(deps->process->generations, backend);
}

static const char *server_name(const struct sessions_command_deps *deps, uint32_t id)
{
	const char *name = servers_name(deps->servers, id);

	return name ? name : "<none>";
}

static void write_session(struct command *cmd, const struct session_info *s)
{
	const struct sessions_command_deps *deps = deps_of(cmd);
	char client[ADDR_TEXT_MAX], server[ADDR_TEXT_MAX];

	textbuf_fmt(cmd->out, "0x%llx: proto=%s%c src=%s fe=%s be=%s srv=%s",
		(unsigned long long)s->number, s->is_quic ? "quic" : "tcpv",
		s->client.family == AF_INET6 ? '6' : '4', addr_format(&s->client, client),
		generations_listener_name(deps->process->generations, s->listener),
		backend_name(deps, s->backend), server_name(deps, s->server_id));
	if (s->server.family != AF_UNSPEC)
		textbuf_fmt(cmd->out, " dst=%s", addr_format(&s->server, server));
	textbuf_fmt(cmd->out, " state=%s age=", s->state);
	write_age(cmd->out, s->age_ms);
	textbuf_str(cmd->out, " idle=");
	write_age(cmd->out, s->idle_ms);
	textbuf_fmt(cmd->out, " in=%llu out=%llu name=", (unsigned long long)s->bytes_in,
		(unsigned long long)s->bytes_out);
	textbuf_log_word(cmd->out, span_of(s->name, strnlen(s->name, sizeof(s->name))));
	textbuf_char(cmd->out, '\n');
}

/* Returns the next session, or NULL at the end. */
static const struct session_info *next_session(struct sessions_dump *d)
{
	for (; d->report < worker_query_replies(d->worker_query); d->report++, d->entry = 0) {
		const struct worker_event *r = worker_query_reply(d->worker_query, d->report);

		if (d->entry < r->n)
			return &r->items.sessions[d->entry++];
	}
	return NULL;
}

static bool some_are_left_out(const struct sessions_dump *d)
{
	for (size_t i = 0; i < worker_query_replies(d->worker_query); i++)
		if (worker_query_reply(d->worker_query, i)->n >= d->max)
			return true;
	return worker_query_missing(d->worker_query) > 0;
}

static bool sessions_more(struct command *cmd)
{
	struct sessions_dump *d = cmd->state;
	const struct session_info *s = next_session(d);

	if (!s) {
		if (d->wanted && d->written == 0)
			command_error(cmd, "Session not found.");
		else if (some_are_left_out(d))
			textbuf_fmt(cmd->out,
				"# incomplete: at most %u sessions per worker, %zu workers did not "
				"respond\n",
				d->max, worker_query_missing(d->worker_query));
		return false;
	}
	if (!d->wanted || d->wanted == s->number) {
		write_session(cmd, s);
		d->written++;
	}
	return true;
}

/* Parses an ID as `show sess` prints it. Returns 0 if invalid. */
static uint64_t parse_session(const char *word)
{
	char *end;
	uint64_t n;

	if (strncmp(word, "0x", 2) != 0)
		return 0;
	n = strtoull(word, &end, 16);
	return *end ? 0 : n;
}

static void run_sessions(struct command *cmd)
{
	struct sessions_dump *d =
		ask_workers(cmd, WORKER_LIST_SESSIONS, SESSIONS_LISTED, sessions_more);

	if (d)
		d->wanted = parse_session(cmd->args[2]);
}

/* --- shutdown session --- */

static bool shutdown_more(struct command *cmd)
{
	struct sessions_dump *d = cmd->state;
	struct worker_command command = {
		.kind = WORKER_CLOSE_SESSION, .reason = END_SERVER_SHUTDOWN};
	const struct session_info *s;

	command.session = d->wanted;
	while ((s = next_session(d)) && s->number != d->wanted)
		;
	/* A truncated list may omit the session, so ask the workers anyway. */
	if (s || some_are_left_out(d))
		workers_broadcast(deps_of(cmd)->workers, &command);
	else
		command_error(cmd, "No such session (use 'show sess').");
	return false;
}

static void run_shutdown(struct command *cmd)
{
	uint64_t wanted = parse_session(cmd->args[2]);
	struct sessions_dump *d;

	if (wanted == 0)
		return command_error(cmd, "Session pointer expected (use 'show sess').");
	d = ask_workers(cmd, WORKER_LIST_SESSIONS, SESSIONS_LISTED, shutdown_more);
	if (d)
		d->wanted = wanted;
}

/* --- show errors --- */

static const char *date_of(uint64_t wall_us, char *buf, size_t size)
{
	time_t s = (time_t)(wall_us / 1000000);
	char day[32];
	struct tm tm;

	gmtime_r(&s, &tm);
	strftime(day, sizeof(day), "%d/%b/%Y:%H:%M:%S", &tm);
	snprintf(buf, size, "%s.%03u", day, (unsigned)(wall_us / 1000 % 1000));
	return buf;
}

static void write_error(struct command *cmd, const struct refusal_info *e)
{
	char when[48], client[ADDR_TEXT_MAX];

	textbuf_fmt(cmd->out, "\n[%s] frontend %s (#%u): %s\n",
		date_of(log_wall_us() - e->age_ms * 1000, when, sizeof(when)),
		generations_listener_name(deps_of(cmd)->process->generations, e->listener),
		e->listener + 1u, end_reasons[e->reason].text);
	textbuf_fmt(cmd->out, "  src %s, name ", addr_format(&e->client, client));
	textbuf_log_word(cmd->out, span_of(e->name, strnlen(e->name, sizeof(e->name))));
	textbuf_fmt(cmd->out, ", %u bytes shown:\n  00000  ", e->n_bytes);
	for (unsigned i = 0; i < e->n_bytes; i++)
		textbuf_fmt(cmd->out, "%02x ", e->bytes[i]);
	textbuf_log_word(cmd->out, span_of(e->bytes, e->n_bytes));
	textbuf_char(cmd->out, '\n');
}

static bool is_wanted_error(const struct command *cmd, const struct refusal_info *e)
{
	const char *listener =
		generations_listener_name(deps_of(cmd)->process->generations, e->listener);

	return !cmd->args[2][0] || strcmp(cmd->args[2], listener) == 0;
}

static bool errors_more(struct command *cmd)
{
	struct sessions_dump *d = cmd->state;
	char when[48];
	size_t n = 0;

	for (size_t i = 0; i < worker_query_replies(d->worker_query); i++)
		for (size_t k = 0; k < worker_query_reply(d->worker_query, i)->n; k++)
			n += is_wanted_error(
				cmd, &worker_query_reply(d->worker_query, i)->items.errors[k]);
	textbuf_fmt(cmd->out, "Total events captured on [%s] : %zu\n",
		date_of(log_wall_us(), when, sizeof(when)), n);
	for (size_t i = 0; i < worker_query_replies(d->worker_query); i++)
		for (size_t k = 0; k < worker_query_reply(d->worker_query, i)->n; k++) {
			const struct refusal_info *e =
				&worker_query_reply(d->worker_query, i)->items.errors[k];

			if (is_wanted_error(cmd, e))
				write_error(cmd, e);
		}
	return false;
}

static void run_errors(struct command *cmd)
{
	const char *name = cmd->args[2];
	bool known = !name[0] || servers_find_backend(deps_of(cmd)->servers, name);

	for (size_t i = 0; i < deps_of(cmd)->process->config->n_listeners; i++)
		known |= strcmp(deps_of(cmd)->process->config->listeners[i].name, name) == 0;
	if (!known && strcmp(name, "json") == 0)
		return command_error(cmd, "'show errors' has no JSON form.");
	if (!known)
		return command_error(cmd, "No such proxy.");
	ask_workers(cmd, WORKER_LIST_ERRORS, ERRORS_LISTED, errors_more);
}

static const struct command_def commands[] = {
	{.name = "show errors",
		.usage = " [<listener>]",
		.run = run_errors,
		.level = LEVEL_OPERATOR,
		.help = "report recently rejected handshakes and requests"},
	{.name = "show sess",
		.usage = " [id]",
		.run = run_sessions,
		.level = LEVEL_OPERATOR,
		.help = "report the list of current sessions or this exact session"},
	{.name = "shutdown session",
		.usage = " [id]",
		.run = run_shutdown,
		.level = LEVEL_ADMIN,
		.flags = COMMAND_CHANGES,
		.help = "kill a specific session"},
	{0},
};

void commands_add_sessions(struct command_table *table, const struct sessions_command_deps *deps)
{
	command_table_add(table, commands, deps, sizeof(*deps));
}
