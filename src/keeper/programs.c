/* Decides which program a request runs, and checks the values that the program gets. */
#include "keeper/helper_input.h"
#include "keeper/run.h"

#include <errno.h>
#include <stdio.h>

enum { INPUT_MAX = 256 << 10 };

/* Tests whether a script gets the value as one argument without a path, even if it forgets the quotes. */
static bool is_word(const char *value)
{
	for (const char *p = value; *p; p++)
		if ((unsigned char)*p <= ' ' || strchr("\"'`$\\;&|<>(){}*?/", *p))
			return false;
	return true;
}

/* --- the operator's commands --- */

int serve_track(struct keeper_call *call)
{
	json_auto_t *command =
		policy_find(&call->keeper->policy, NEED_TRACK, call->request.args[0]);
	const char *argv[] = {"/bin/sh", "-c", json_string_value(command), NULL};

	if (!command)
		return KEEPER_DENIED;
	return run_program(
		call, &(struct run){.argv = argv, .has_output = true, .with_stderr = true});
}

/* The name of a server contains a path only if it is a configured socket. A long one
 * is truncated. */
static bool is_server(struct policy *p, const char *value)
{
	json_auto_t *sockets = NULL;
	const char *path;
	json_t *unused;

	if (is_word(value))
		return true;
	if (!text_starts(value, "unix:"))
		return false;
	sockets = policy_list(p, NEED_SOCKET);
	json_object_foreach(sockets, path, unused)
	{
		if (text_starts(path, value + strlen("unix:")))
			return true;
	}
	return false;
}

static bool is_address(struct policy *p, const char *value)
{
	if (text_starts(value, "unix:"))
		return policy_has(p, NEED_SOCKET, value + strlen("unix:"));
	return is_word(value) && addr_parse_ip(value, &(struct addr){0});
}

int serve_check(struct keeper_call *call)
{
	const struct keeper_request *q = &call->request;
	struct policy *p = &call->keeper->policy;
	json_auto_t *command = policy_find(p, NEED_CHECK, q->args[0]);
	char port[8];
	const char *argv[] = {"/bin/sh", "-c", json_string_value(command), "sh", q->args[1], port,
		q->args[2], NULL};

	if (!command || !is_address(p, q->args[1]) || !is_server(p, q->args[2]))
		return KEEPER_DENIED;
	snprintf(port, sizeof(port), "%u", (unsigned)(uint16_t)q->number);
	return run_program(call, &(struct run){.argv = argv});
}

/* An address may have a scope, and is followed by its prefix length. */
static bool is_vip(const char *value)
{
	size_t n = strcspn(value, "/");
	const char *length = value + n + (value[n] == '/');
	char address[ADDR_TEXT_MAX];

	return snprintf(address, sizeof(address), "%.*s", (int)n, value) < ADDR_TEXT_MAX &&
	       is_word(address) && n > 0 && address[0] != '.' &&
	       !length[strspn(length, "0123456789")];
}

/* Other names could select a file or code, as LD_PRELOAD and AEGISLB_NOTIFY_CONF do. */
static bool is_event_variable(struct keeper *k, const char *entry)
{
	static const char *const words[] = {"EVENT=", "TIME=", "STATE=", "MEMBER=", "ADDRESS=",
		"INTERFACE=", "OWNER=", "STOPPING=", "BACKEND=", "SERVER="};

	if (!text_starts(entry, "AEGISLB_"))
		return false;
	entry += strlen("AEGISLB_");
	for (size_t i = 0; i < sizeof(words) / sizeof(words[0]); i++)
		if (text_starts(entry, words[i]))
			return is_server(&k->policy, entry + strlen(words[i]));
	if (text_starts(entry, "NODE="))
		return text_eq(entry + strlen("NODE="), k->node);
	if (text_starts(entry, "CLUSTER="))
		return text_eq(entry + strlen("CLUSTER="), k->cluster);
	if (text_starts(entry, "VIP="))
		return is_vip(entry + strlen("VIP="));
	return text_starts(entry, "CAUSE=") && !strpbrk(entry, KEEPER_NOT_IN_CAUSE);
}

int serve_notify(struct keeper_call *call)
{
	const struct keeper_request *q = &call->request;
	struct policy *p = &call->keeper->policy;
	json_auto_t *command = policy_find(p, NEED_NOTIFY_COMMAND, q->args[0]);
	json_auto_t *program = policy_find(p, NEED_NOTIFY_PROGRAM, q->args[0]);
	const char *shell[] = {"/bin/sh", "-c", json_string_value(command), NULL};
	const char *direct[] = {json_string_value(program), NULL};

	if (!command && !program)
		return KEEPER_DENIED;
	for (size_t i = 1; q->args[i]; i++)
		if (!is_event_variable(call->keeper, q->args[i]))
			return KEEPER_DENIED;
	return run_program(
		call, &(struct run){.argv = command ? shell : direct, .variables = q->args + 1});
}

/* --- aegislb's own programs --- */

static json_t *read_input(struct keeper_call *call)
{
	struct textfile file;
	json_t *json = NULL;

	if (keeper_read_payload(call, INPUT_MAX, &file) == 0)
		json = json_loadb(file.text, file.size, 0, NULL);
	textfile_release(&file);
	return json;
}

int serve_alert(struct keeper_call *call)
{
	const char *argv[] = {call->keeper->alert_program, NULL};
	json_auto_t *wanted = read_input(call);
	json_auto_t *input = helper_input_alert(&call->keeper->policy, wanted);

	if (!input)
		return KEEPER_DENIED;
	return run_program(call, &(struct run){.argv = argv, .input = input, .has_output = true});
}

int serve_acme(struct keeper_call *call)
{
	const char *argv[] = {call->keeper->acme_program, NULL};
	json_auto_t *wanted = read_input(call);
	json_auto_t *job = helper_input_acme(&call->keeper->policy, call->request.number, wanted);

	if (!job)
		return KEEPER_DENIED;
	return run_program(call,
		&(struct run){
			.argv = argv, .input = job, .keeps_input_open = true, .has_output = true});
}

int serve_successor(struct keeper_call *call)
{
	const char *unusable = call->request.args[0];
	char handoff[64], alerts[sizeof(HANDOFF_ALERTS_ENV) + KEEPER_REQUEST_MAX];
	const char *variables[] = {handoff, unusable[0] ? alerts : NULL, NULL};
	int result;

	if (atomic_exchange(&call->keeper->has_successor, true))
		return -EBUSY;
	snprintf(handoff, sizeof(handoff), HANDOFF_ENV "=%d", RUN_HANDOFF_FD);
	snprintf(alerts, sizeof(alerts), HANDOFF_ALERTS_ENV "=%s", unusable);
	result = run_program(call, &(struct run){.variables = variables, .is_successor = true});
	call->keeper->has_successor = false;
	return result;
}
