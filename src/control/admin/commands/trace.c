/* `show trace`: streams the access records of one client, host, listener, backend or server. */
#include "control/admin/commands/commands.h"

#include "base/mono.h"
#include "config/value.h"
#include "control/backends/servers/servers.h"
#include "control/core/process.h"
#include "control/core/timer.h"
#include "control/monitoring/access_log/access_log.h"
#include "control/security/bans/item.h"
#include "idna/idna.h"

#include <event2/event.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum {
	TRACE_MS = 60 * 1000,		 /* default duration */
	TRACE_MAX_MS = 24 * 3600 * 1000, /* ends abandoned traces */
	WAITING_MAX = 65536,		 /* bytes of lines that the client has not read */
	LOOK_MS = 200, /* expiry polling; short, so a trace ends promptly on upgrade */
};

struct trace {
	struct access_watch watch;
	struct command *cmd;
	struct event *look;
	struct mono end;
	bool is_over;
	struct textbuf lines; /* not written yet */
	uint64_t n, missed;

	struct addr_prefix client; /* no family: it is not one */
	char name[HOSTNAME_SIZE];  /* normalized; "" if not a host name */
	bool below;		   /* names that end in ".NAME" */
	const char *place;	   /* LISTENER, BACKEND or BACKEND/SERVER */
};

/* --- filters --- */

static bool is_name(const struct trace *t, struct span asked)
{
	char normal[HOSTNAME_SIZE];
	int n = hostname_normalize(asked, normal), length = (int)strlen(t->name);

	if (length == 0 || n < length || strcmp(normal + n - length, t->name) != 0)
		return false;
	return t->below ? n > length && normal[n - length - 1] == '.' : n == length;
}

static bool is_server(const struct trace *t, const struct access_record *r)
{
	const struct subsystems *deps = t->cmd->deps;
	const char *slash = strchr(t->place, '/'),
		   *name = servers_name(deps->servers, r->server_id);

	return slash && name && strcmp(slash + 1, name) == 0 &&
	       span_eq(span_of(t->place, (size_t)(slash - t->place)),
		       span_str(generations_backend_name(deps->process->generations, r->backend)));
}

static bool wants(struct access_watch *w, const struct access_record *r)
{
	struct trace *t = container_of(w, struct trace, watch);
	const struct generations *all = t->cmd->deps->process->generations;

	if (t->client.addr.family != AF_UNSPEC && addr_in_prefix(&r->client, &t->client))
		return true;
	return is_name(t, span_of(r + 1, r->name_len)) ||
	       strcmp(t->place, generations_listener_name(all, r->listener)) == 0 ||
	       (r->backend != UINT16_MAX &&
		       strcmp(t->place, generations_backend_name(all, r->backend)) == 0) ||
	       is_server(t, r);
}

/* Parses an address, a network, or ADDRESS:PORT as logged. The port is ignored. */
static bool read_client(struct trace *t, const char *word)
{
	char ip[ADDR_TEXT_MAX];
	struct addr client;

	if (addr_parse(word, false, &client))
		word = addr_format_ip(&client, ip);
	if (addr_parse_prefix(word, &t->client))
		return true;
	t->client.addr.family = AF_UNSPEC;
	return false;
}

static bool read_name(struct trace *t, const char *word)
{
	char ascii[IDNA_SIZE];
	const char *wrong;

	t->below = strncmp(word, "*.", 2) == 0;
	if (idna_to_ascii(span_str(word + (t->below ? 2 : 0)), ascii, &wrong) == IDNA_OK &&
		hostname_normalize(span_str(ascii), t->name) >= 0)
		return true;
	t->name[0] = '\0';
	return false;
}

static bool is_proxy_name(const struct subsystems *deps, const char *word)
{
	const char *slash = strchr(word, '/');
	char backend[CONFIG_NAME_MAX + 1];
	const struct backend *b;

	for (size_t i = 0; i < deps->process->config->n_listeners; i++)
		if (strcmp(deps->process->config->listeners[i].name, word) == 0)
			return true;
	snprintf(backend, sizeof(backend), "%.*s", (int)strcspn(word, "/"), word);
	b = servers_find_backend(deps->servers, backend);
	return b && (!slash || servers_find(b, slash + 1));
}

/* Returns the kind of filter for the heading, or NULL if invalid. One word may match both a host
 * and a listener or backend. */
static const char *read_subject(struct trace *t, const char *word)
{
	bool is_known = is_proxy_name(t->cmd->deps, word);

	t->place = word;
	if (read_client(t, word))
		return "client";
	if (read_name(t, word))
		return is_known ? "host, listener or backend" : "host";
	if (is_known)
		return strchr(word, '/') ? "server" : "listener or backend";
	return NULL;
}

/* --- while it lasts --- */

static void on_line(struct access_watch *w, struct span line)
{
	struct trace *t = container_of(w, struct trace, watch);

	t->n++;
	if (t->lines.len + line.n >= WAITING_MAX) {
		t->missed++;
		return;
	}
	textbuf_span(&t->lines, line);
	textbuf_char(&t->lines, '\n');
	command_resume(t->cmd);
}

static void on_poll(evutil_socket_t fd, short what, void *arg)
{
	struct trace *t = arg;

	(void)fd;
	(void)what;
	if (!mono_reached(mono_now(), t->end) && !process_has_successor(t->cmd->deps->process) &&
		!t->cmd->is_abandoned(t->cmd))
		return;
	t->is_over = true;
	command_resume(t->cmd);
}

static bool trace_more(struct command *cmd)
{
	struct trace *t = cmd->state;

	textbuf_span(cmd->out, span_of(t->lines.buf, t->lines.len));
	textbuf_clear(&t->lines);
	if (t->missed > 0)
		textbuf_fmt(cmd->out,
			t->watch.json ? "{\"dropped\":%llu}\n"
				      : "# %llu records dropped: the reader was too slow\n",
			(unsigned long long)t->missed);
	t->missed = 0;
	if (t->is_over && process_has_successor(cmd->deps->process))
		textbuf_str(cmd->out,
			t->watch.json ? "{\"ended\":\"upgrade\"}\n"
				      : "# an upgrade ended this trace; run the command again\n");
	if (t->is_over && !t->watch.json)
		textbuf_fmt(cmd->out, "# %llu in total\n", (unsigned long long)t->n);
	cmd->waiting = !t->is_over;
	return !t->is_over;
}

/* --- begin and end --- */

static void trace_free(void *state)
{
	struct trace *t = state;

	access_log_unwatch(t->cmd->deps->access_log, &t->watch);
	event_free_if(t->look);
	textbuf_release(&t->lines);
	free(t);
}

static bool begin(struct command *cmd, struct trace *t, uint64_t ms)
{
	t->watch.wants = wants;
	t->watch.on_line = on_line;
	t->end = mono_add_ms(mono_now(), ms);
	if (!access_log_watch(cmd->deps->access_log, &t->watch)) {
		free(t);
		return false;
	}
	cmd->state = t;
	cmd->state_free = trace_free;
	t->look = event_new(cmd->deps->base, -1, EV_PERSIST, on_poll, t);
	return t->look && timer_add_ms(t->look, LOOK_MS) == 0;
}

static void run_trace(struct command *cmd)
{
	const char *subject;
	uint64_t ms = TRACE_MS;
	struct trace *t;

	if (cmd->n_args > 3 &&
		(strcmp(cmd->args[3], "for") != 0 || !ban_duration(cmd->args[4], &ms) ||
			ms > TRACE_MAX_MS || cmd->n_args > 5))
		return command_error(
			cmd, "Expected 'for' and a duration such as 30s or 10m, at most 24h.");
	t = calloc(1, sizeof(*t));
	if (!t)
		return command_error(cmd, "Out of memory.");
	t->cmd = cmd;
	t->watch.json = cmd->json;
	subject = read_subject(t, cmd->args[2]);
	if (!subject) {
		free(t);
		return command_error(cmd, "Require a client address or network, a host name, or an "
					  "existing listener, backend or 'backend/server'.");
	}
	if (!begin(cmd, t, ms))
		return command_error(cmd, "Too many traces in progress, or out of memory.");
	if (cmd->json) /* an early first line shows aegisctl that the daemon responds */
		command_json(cmd, json_pack("{s:s,s:I}", "tracing", subject, "seconds",
					  (json_int_t)ms / 1000));
	else
		textbuf_fmt(cmd->out,
			"# %s %s: tracing connections and requests that end in the next %llu s; "
			"see `show "
			"sess` for open ones and doc/access-log.md for the fields\n",
			subject, cmd->args[2], (unsigned long long)ms / 1000);
	cmd->more = trace_more;
	cmd->waiting = true;
}

const struct command_def trace_commands[] = {
	{.name = "show trace",
		.usage = " <client|name|listener|bk[/srv]> [for <time>]",
		.run = run_trace,
		.flags = COMMAND_JSON,
		.level = LEVEL_OPERATOR,
		.help = "stream access log records of matching connections and requests"},
	{0},
};
