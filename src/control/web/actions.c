#include "control/web/actions.h"

#include "base/bug.h"
#include "base/hostname.h"
#include "control/admin/dispatch.h"
#include "control/core/process.h"
#include "control/core/store/store.h"
#include "control/lifecycle/state/state.h"
#include "control/web/login.h"
#include "http/query.h"

#include <stdlib.h>
#include <string.h>

enum { TARGET_MAX = 1024, WORDS_MAX = 5 };

/* A word that is this pointer stands for the request's target. */
static const char target_word[] = "TARGET";

static const struct action {
	const char *name;
	const char *words[WORDS_MAX + 1];
} actions[] = {
	{"drain", {"set", "server", target_word, "state", "drain"}},
	{"ready", {"set", "server", target_word, "state", "ready"}},
	{"unban", {"unban", target_word}},
};

/* --- running a command --- */

/* Writes the reply to `out` without its severity, and returns false if it is an error. The words are
 * never split again, so a target cannot add arguments or commands. */
static bool run(const struct subsystems *deps, const char *const *words, const char *target,
	enum command_level level, const char *by, struct textbuf *out)
{
	struct command_session session = {.level = level, .severity = SEVERITY_AS_NUMBER};
	struct textbuf line = {0}, reply = {0};
	struct command cmd = {.deps = deps, .session = &session, .by = by, .out = &reply};
	struct span text;
	bool ok;

	for (unsigned i = 0; i <= COMMAND_ARGS_MAX; i++)
		cmd.args[i] = "";
	for (; words[cmd.n_args]; cmd.n_args++) {
		cmd.args[cmd.n_args] =
			words[cmd.n_args] == target_word ? target : words[cmd.n_args];
		textbuf_fmt(&line, "%s%s", cmd.n_args ? " " : "", cmd.args[cmd.n_args]);
	}
	if (!line.failed)
		command_run(&cmd, span_of(line.buf, line.len), deps->process->read_only_reason);
	BUG_ON(cmd.more);
	command_end(&cmd);
	text = span_of(reply.buf, reply.len);
	ok = !web_strip_prefix(text, "[3]: ", &text);
	textbuf_span(out, text);
	out->failed |= line.failed || reply.failed;
	textbuf_release(&line);
	textbuf_release(&reply);
	return ok;
}

void actions_show(const struct subsystems *deps, const char *const *words, struct web_response *a)
{
	if (run(deps, words, "", LEVEL_USER, "by the status server", &a->body))
		a->type = "application/json";
	else
		a->code = 503;
}

/* As on the socket, the response waits until the change is on disk. */
struct saving {
	struct store_waiter waiter;
	const struct subsystems *deps;
	struct web_response *response;
};

static void on_saved(void *arg)
{
	struct saving *s = arg;
	int error = state_error(s->deps->state);

	if (error)
		textbuf_fmt(&s->response->body,
			"Applied, but a restart would lose it: state.json cannot be written: %s.\n",
			strerror(error));
	web_response_send(s->response);
}

static void on_cancel(void *arg)
{
	struct saving *s = arg;

	store_cancel(&s->waiter);
}

static void change(const struct subsystems *deps, const struct action *action, const char *target,
	const char *by, struct web_response *a)
{
	uint64_t writes = store_writes(deps->store);
	struct saving *s = malloc(sizeof(*s));

	if (!s)
		return web_respond_text(a, 503, "Out of memory.\n");
	*s = (struct saving){{.cb = on_saved, .arg = s}, deps, a};
	a->state = s;
	if (!run(deps, action->words, target, LEVEL_ADMIN, by, &a->body))
		a->code = deps->process->read_only_reason ? 503 : 400;
	else if (store_writes(deps->store) != writes && store_wait(deps->store, &s->waiter))
		web_response_defer(a, on_cancel, s);
}

/* Reads the query's first `target`. Returns false if it is missing or too long, or contains NUL. */
static bool read_target(struct span query, char ret[TARGET_MAX + 1])
{
	struct span name, value;

	web_strip_prefix(query, "?", &query);
	while (http_next_parameter(&query, &name, &value)) {
		if (!span_eq(name, span_str("target")))
			continue;
		if (value.n > TARGET_MAX)
			return false;
		value = http_query_decode(value, (uint8_t *)ret);
		ret[value.n] = '\0';
		return value.n > 0 && strlen(ret) == value.n;
	}
	return false;
}

static void act(const struct subsystems *deps, const struct action *action,
	const struct web_request *q, struct web_response *a)
{
	char target[TARGET_MAX + 1], addr[ADDR_TEXT_MAX];
	struct session session;
	struct textbuf by = {0};

	if (!login_check(deps->login, q, a, &session))
		return;
	if (!read_target(q->query, target))
		return web_respond_text(
			a, 400, "Expected ?target=BACKEND/SERVER or ?target=ADDRESS.\n");
	textbuf_str(&by, "by dashboard user ");
	textbuf_log_quoted(&by, span_of(session.user, session.user_n));
	textbuf_fmt(&by, " from %s", addr_format_ip(&q->client, addr));
	textbuf_char(&by, '\0');
	if (by.failed)
		web_respond_text(a, 503, "Out of memory.\n");
	else
		change(deps, action, target, by.buf, a);
	textbuf_release(&by);
}

/* --- refusing other sites --- */

/* A site that points its own name at this node (DNS rebinding) still sends that name as Host. */
static bool is_known_host(const struct config_status_actions *conf, struct span host)
{
	char name[HOSTNAME_SIZE];
	struct addr addr;

	if (host.n > 0 && host.p[0] == '[')
		return true;
	if (hostname_normalize(host, name) <= 0)
		return false;
	for (size_t i = 0; i < conf->n_hosts; i++)
		if (strcmp(name, conf->hosts[i]) == 0)
			return true;
	return strcmp(name, "localhost") == 0 || addr_parse_ip(name, &addr);
}

/* Browsers send Sec-Fetch-Site only over HTTPS and to loopback, and Origin with every POST. Other
 * clients send neither. */
static bool is_cross_site(const struct web_request *q)
{
	struct span site = web_header(q, "Sec-Fetch-Site"), origin = web_header(q, "Origin");

	if (site.n > 0)
		return !span_eq(site, span_str("same-origin"));
	if (origin.n == 0)
		return false;
	return !(web_strip_prefix(origin, "http://", &origin) ||
		       web_strip_prefix(origin, "https://", &origin)) ||
	       !span_eq(origin, q->authority);
}

/* Returns why actions are unavailable to this request, or NULL. The text needs no JSON escapes. */
static const char *refusal(const struct subsystems *deps, const struct web_request *q)
{
	const struct config_status_actions *conf = &deps->process->config->status.actions;

	if (!conf->auth)
		return "Actions are off. Set status.http.actions to enable them.";
	if (!is_known_host(conf, q->host))
		return "Actions are off for this host name. Add it to status.http.actions.hosts.";
	return NULL;
}

/* --- routing --- */

static void describe(const char *why, struct web_response *a)
{
	a->type = "application/json";
	if (why)
		textbuf_fmt(&a->body, "{\"enabled\":false,\"reason\":\"%s\"}", why);
	else
		textbuf_str(&a->body, "{\"enabled\":true,\"reason\":null}");
}

static const struct action *find_action(struct span name)
{
	for (size_t i = 0; i < sizeof(actions) / sizeof(actions[0]); i++)
		if (span_eq(name, span_str(actions[i].name)))
			return &actions[i];
	return NULL;
}

bool actions_respond(
	const struct subsystems *deps, const struct web_request *q, struct web_response *a)
{
	const struct action *action;
	const char *why;
	struct span name;

	if (span_eq(q->path, span_str("/api/v1/actions")) &&
		(q->method == HTTP_GET || q->method == HTTP_HEAD)) {
		describe(refusal(deps, q), a);
		return true;
	}
	if (!web_strip_prefix(q->path, "/api/v1/actions/", &name))
		return false;
	action = find_action(name);
	if (!action && !span_eq(name, span_str("login")) && !span_eq(name, span_str("logout")))
		return false;
	why = is_cross_site(q) ? "Requests from other sites are refused." : refusal(deps, q);
	if (q->method != HTTP_POST) {
		a->fields = "Allow: POST\r\n";
		web_respond_text(a, 405, "Use POST.\n");
	} else if (why) {
		a->code = 403;
		textbuf_fmt(&a->body, "%s\n", why);
	} else if (action) {
		act(deps, action, q, a);
	} else if (span_eq(name, span_str("logout"))) {
		login_sign_out(deps->login, q, a);
	} else {
		login_respond(deps->login, q, a);
	}
	return true;
}
