/* Commands about open sessions and refused hellos: the workers know them, so these wait for
 * their lists. */
#include "control/admin/commands/commands.h"

#include "control/backends/servers/servers.h"
#include "control/core/process.h"
#include "control/core/workers/query.h"
#include "control/core/workers/workers.h"
#include "log/log.h"
#include "wording/replies.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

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
	d->max = (uint32_t)(total / cmd->deps->workers->count + 1);
	d->worker_query = worker_query_start(cmd->deps->worker_queries,
		(struct worker_command){.kind = kind, .max = d->max}, on_listed, cmd);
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

enum { AGE_SIZE = 48 };

static const char *age_of(uint64_t ms, char buf[AGE_SIZE])
{
	unsigned long long s = ms / 1000;

	if (s >= 86400)
		snprintf(buf, AGE_SIZE, "%llud%lluh", s / 86400, s / 3600 % 24);
	else if (s >= 3600)
		snprintf(buf, AGE_SIZE, "%lluh%llum", s / 3600, s / 60 % 60);
	else if (s >= 60)
		snprintf(buf, AGE_SIZE, "%llum%llus", s / 60, s % 60);
	else
		snprintf(buf, AGE_SIZE, "%llus", s);
	return buf;
}

/* Returns the name that a client asked for, escaped as in the text form, or null. */
static json_t *name_json(struct span name)
{
	struct textbuf word = {0};
	json_t *json;

	textbuf_log_word(&word, name);
	json = name.n > 0 ? json_stringn(word.buf, word.len) : json_null();
	textbuf_release(&word);
	return json;
}

static void write_session(struct command *cmd, const struct session_info *s)
{
	const struct generations *all = cmd->deps->process->generations;
	const char *listener = generations_listener_name(all, s->listener);
	const char *backend =
		s->backend == UINT16_MAX ? NULL : generations_backend_name(all, s->backend);
	const char *server = servers_name(cmd->deps->servers, s->server_id);
	char id[24], protocol[8], client[ADDR_TEXT_MAX], buf[ADDR_TEXT_MAX], age[AGE_SIZE],
		idle[AGE_SIZE];
	const char *address = s->server.family != AF_UNSPEC ? addr_format(&s->server, buf) : NULL;
	struct span name = span_of(s->name, strnlen(s->name, sizeof(s->name)));

	snprintf(id, sizeof(id), "0x%llx", (unsigned long long)s->number);
	snprintf(protocol, sizeof(protocol), "%s%c", s->is_quic ? "quic" : "tcpv",
		s->client.family == AF_INET6 ? '6' : '4');
	addr_format(&s->client, client);
	if (cmd->json)
		return command_json_item(cmd,
			json_pack("{s:s,s:s,s:s,s:s,s:s?,s:s?,s:s?,s:s,s:s,s:s,s:I,s:I,s:o}", "id",
				id, "protocol", protocol, "client", client, "listener", listener,
				"backend", backend, "server", server, "address", address, "state",
				s->state, "age", age_of(s->age_ms, age), "idle",
				age_of(s->idle_ms, idle), "bytes_in", (json_int_t)s->bytes_in,
				"bytes_out", (json_int_t)s->bytes_out, "name", name_json(name)));
	textbuf_fmt(cmd->out,
		"%s: proto=%s src=%s fe=%s be=%s srv=%s%s%s state=%s age=%s idle=%s in=%llu "
		"out=%llu name=",
		id, protocol, client, listener, backend ? backend : "<NONE>",
		server ? server : "<none>", address ? " dst=" : "", address ? address : "",
		s->state, age_of(s->age_ms, age), age_of(s->idle_ms, idle),
		(unsigned long long)s->bytes_in, (unsigned long long)s->bytes_out);
	textbuf_log_word(cmd->out, name);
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

static void write_end(struct command *cmd, const struct sessions_dump *d)
{
	if (d->wanted && d->written == 0)
		return command_error(cmd, "Session not found.");
	if (cmd->json)
		command_json_end(cmd);
	if (some_are_left_out(d))
		textbuf_fmt(cmd->out,
			REPLY_INCOMPLETE ": at most %u sessions per worker, %zu workers did not "
					 "respond\n",
			d->max, worker_query_missing(d->worker_query));
}

static bool sessions_more(struct command *cmd)
{
	struct sessions_dump *d = cmd->state;
	const struct session_info *s = next_session(d);

	if (!s) {
		write_end(cmd, d);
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
		workers_broadcast(cmd->deps->workers, &command);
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
	const char *listener =
		generations_listener_name(cmd->deps->process->generations, e->listener);
	struct span name = span_of(e->name, strnlen(e->name, sizeof(e->name)));
	uint64_t wall_us = log_wall_us() - e->age_ms * 1000;
	char when[48], client[ADDR_TEXT_MAX], hex[3 * sizeof(e->bytes) + 1] = "";

	addr_format(&e->client, client);
	for (size_t i = 0; i < e->n_bytes; i++)
		snprintf(hex + 3 * i, 4, "%02x ", e->bytes[i]);
	if (cmd->json)
		return command_json_item(
			cmd, json_pack("{s:s,s:s,s:s,s:s,s:o,s:s?}", "time",
				     log_time(wall_us, when), "listener", listener, "reason",
				     end_reasons[e->reason].text, "client", client, "name",
				     name_json(name), "bytes", hex[0] ? hex : NULL));
	textbuf_fmt(cmd->out, "\n[%s] frontend %s (#%u): %s\n  src %s, name ",
		date_of(wall_us, when, sizeof(when)), listener, e->listener + 1u,
		end_reasons[e->reason].text, client);
	textbuf_log_word(cmd->out, name);
	textbuf_fmt(cmd->out, ", %u bytes shown:\n  00000  %s", e->n_bytes, hex);
	textbuf_log_word(cmd->out, span_of(e->bytes, e->n_bytes));
	textbuf_char(cmd->out, '\n');
}

static bool is_wanted_error(const struct command *cmd, const struct refusal_info *e)
{
	const char *listener =
		generations_listener_name(cmd->deps->process->generations, e->listener);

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
	if (!cmd->json)
		textbuf_fmt(cmd->out, "Total events captured on [%s] : %zu\n",
			date_of(log_wall_us(), when, sizeof(when)), n);
	for (size_t i = 0; i < worker_query_replies(d->worker_query); i++)
		for (size_t k = 0; k < worker_query_reply(d->worker_query, i)->n; k++) {
			const struct refusal_info *e =
				&worker_query_reply(d->worker_query, i)->items.errors[k];

			if (is_wanted_error(cmd, e))
				write_error(cmd, e);
		}
	if (cmd->json)
		command_json_end(cmd);
	return false;
}

bool command_is_proxy(const struct command *cmd, const char *name)
{
	for (size_t i = 0; i < cmd->deps->process->config->n_listeners; i++)
		if (strcmp(cmd->deps->process->config->listeners[i].name, name) == 0)
			return true;
	return servers_find_backend(cmd->deps->servers, name) != NULL;
}

static void run_errors(struct command *cmd)
{
	if (cmd->args[2][0] && !command_is_proxy(cmd, cmd->args[2]))
		return command_error(cmd, REPLY_NO_SUCH_PROXY);
	ask_workers(cmd, WORKER_LIST_ERRORS, ERRORS_LISTED, errors_more);
}

const struct command_def sessions_commands[] = {
	{.name = "show errors",
		.usage = " [<listener>]",
		.run = run_errors,
		.flags = COMMAND_JSON,
		.level = LEVEL_OPERATOR,
		.help = "report recently rejected handshakes and requests",
		.is_name = command_is_proxy},
	{.name = "show sess",
		.usage = " [id]",
		.run = run_sessions,
		.flags = COMMAND_JSON,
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
