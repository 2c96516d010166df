/* `ban`, `unban`, `add bans` and `show bans`. */
#include "control/admin/commands/commands.h"

#include "control/cluster/cluster.h"
#include "control/lifecycle/state/state.h"
#include "control/security/bans/auto_bans.h"
#include "control/security/bans/bans.h"
#include "log/log.h"

#include <stdio.h>
#include <string.h>

/* --- argument parsing --- */

/* Rejects host bits, as in "10.1.2.3/24", to avoid banning a network by mistake. */
static bool read_prefix(struct command *cmd, const char *word, struct addr_prefix *ret)
{
	if (!*word) {
		command_error(cmd, "Require an address, or a network such as 192.0.2.0/24.");
		return false;
	}
	if (addr_parse_prefix(word, ret))
		return true;
	command_error(cmd,
		"'%.64s' is not an address or network; expected 192.0.2.1, 192.0.2.0/24 or "
		"2001:db8::/32, with no host bits set.",
		word);
	return false;
}

/* Joins the words from `at` with spaces. Bytes other than printable ASCII become '?'. */
static void read_reason(const struct command *cmd, unsigned at, char reason[BAN_REASON_MAX + 1])
{
	size_t n = 0;

	for (; at < cmd->n_args && n < BAN_REASON_MAX; at++) {
		if (n > 0)
			reason[n++] = ' ';
		for (const char *p = cmd->args[at]; *p && n < BAN_REASON_MAX; p++)
			reason[n++] = *p >= ' ' && *p <= '~' ? *p : '?';
	}
	reason[n] = '\0';
}

/* The "minutes" of "for 5 minutes". */
static bool is_unit(const char *word)
{
	static const char *const units[] = {"seconds", "minutes", "hours", "days"};
	size_t n = strlen(word);

	for (size_t i = 0; n > 0 && i < sizeof(units) / sizeof(*units); i++)
		if (strncmp(word, units[i], n) == 0)
			return true;
	return false;
}

/* Detects a reason that was meant as a duration, which would give the ban the wrong length. */
static bool is_lost_time(const char *seconds, const char *reason)
{
	uint64_t ms;

	if (!seconds)
		return ban_duration(reason, &ms);
	return seconds[strspn(seconds, "0123456789")] == '\0' && is_unit(reason);
}

static void run_ban(struct command *cmd)
{
	bool timed = strcmp(cmd->args[2], "for") == 0;
	unsigned reason = timed ? 4 : 2;
	struct ban_value v = {0};
	struct addr_prefix p;
	const char *wrong;

	if (!read_prefix(cmd, cmd->args[1], &p))
		return;
	if (timed && !ban_duration(cmd->args[3], &v.for_ms))
		return command_error(cmd,
			"'%.32s' is not a duration; expected 2h, 30m or a number of seconds.",
			cmd->args[3]);
	if (is_lost_time(timed ? cmd->args[3] : NULL, cmd->args[reason]))
		return command_error(cmd,
			"'%.32s' is ambiguous as a reason; to set a duration, write `for 2h`, `for "
			"30m` or `for SECONDS`.",
			cmd->args[reason]);
	read_reason(cmd, reason, v.reason);
	wrong = bans_set(cmd->deps->bans, &p, &v);
	if (wrong)
		return command_error(cmd, "%s", wrong);
	state_save(cmd->deps->state);
}

static void run_unban(struct command *cmd)
{
	struct addr_prefix p;
	const char *wrong;

	if (!read_prefix(cmd, cmd->args[1], &p))
		return;
	wrong = bans_lift(cmd->deps->bans, &p);
	if (wrong)
		return command_error(cmd, "%s", wrong);
	state_save(cmd->deps->state);
}

/* --- add bans --- */

/* Parses "NETWORK,SECONDS,REASON". */
static bool parse_entry(const char *word, struct addr_prefix *p, struct ban_value *v)
{
	char network[BAN_KEY_MAX], seconds[16];
	int at = 0;

	*v = (struct ban_value){0};
	if (sscanf(word, "%67[^,],%15[0-9],%n", network, seconds, &at) != 2 || at == 0)
		return false;
	for (size_t n = 0; word[at] && n < BAN_REASON_MAX; at++)
		v->reason[n++] = word[at] >= ' ' && word[at] <= '~' ? word[at] : '?';
	return addr_parse_prefix(network, p) &&
	       (strcmp(seconds, "0") == 0 || ban_duration(seconds, &v->for_ms));
}

/* Skipped entries are listed last, because only the first line of a response shows an error. */
static void run_add(struct command *cmd)
{
	const struct subsystems *deps = cmd->deps;
	struct addr_prefix networks[COMMAND_ARGS_MAX];
	struct ban_value values[COMMAND_ARGS_MAX];
	bool spared[COMMAND_ARGS_MAX];
	const char *wrong = NULL;
	char key[BAN_KEY_MAX];

	if (cmd->n_args < 3)
		return command_error(cmd, "Require one or more NETWORK,SECONDS,REASON.");
	for (unsigned i = 2; i < cmd->n_args; i++)
		if (!parse_entry(cmd->args[i], &networks[i], &values[i]))
			return command_error(cmd,
				"'%.64s' is not a ban; expected NETWORK,SECONDS,REASON.",
				cmd->args[i]);
	for (unsigned i = 2; i < cmd->n_args && !wrong; i++) {
		spared[i] = auto_bans_spares(deps->auto_bans, &networks[i]);
		if (!spared[i])
			wrong = bans_import(deps->bans, &networks[i], &values[i]);
	}
	state_save(deps->state);
	if (wrong)
		return command_error(cmd, "%s", wrong);
	for (unsigned i = 2; i < cmd->n_args; i++)
		if (spared[i])
			textbuf_fmt(cmd->out,
				"skipped %s: it contains this node, a member or a trusted proxy\n",
				ban_key_format(&networks[i], key));
}

/* --- show bans --- */

/* "1d2h", "2h5m", "3m20s", "9s" */
static const char *format_duration(uint64_t s, char buf[32])
{
	if (s >= 86400)
		snprintf(buf, 32, "%llud%lluh", (unsigned long long)s / 86400,
			(unsigned long long)s % 86400 / 3600);
	else if (s >= 3600)
		snprintf(buf, 32, "%lluh%llum", (unsigned long long)s / 3600,
			(unsigned long long)s % 3600 / 60);
	else if (s >= 60)
		snprintf(buf, 32, "%llum%llus", (unsigned long long)s / 60,
			(unsigned long long)s % 60);
	else
		snprintf(buf, 32, "%llus", (unsigned long long)s);
	return buf;
}

static void write_ban(struct command *cmd, const struct ban *ban, struct mono now)
{
	char key[BAN_KEY_MAX], since[LOG_TIME_MAX], left[32];

	textbuf_str(cmd->out, ban_key_format(&ban->prefix, key));
	if (ban->due.us)
		textbuf_fmt(cmd->out, " for another %s",
			format_duration(ban_remaining_s(ban, now), left));
	else
		textbuf_str(cmd->out, " until unban");
	textbuf_fmt(cmd->out, ", since %s by %s", log_time(ban->stamp * 1000, since),
		cluster_member_name(cmd->deps->cluster, ban->origin));
	if (ban->value.reason[0])
		textbuf_fmt(cmd->out, ": %s", ban->value.reason);
	textbuf_char(cmd->out, '\n');
}

static void run_show(struct command *cmd)
{
	const struct bans *b = cmd->deps->bans;
	struct addr_prefix given = {0}, *p = cmd->n_args > 2 ? &given : NULL;
	struct mono now = mono_now();
	size_t shown = 0;

	if (p && !read_prefix(cmd, cmd->args[2], p))
		return;
	if (cmd->json)
		return command_json(cmd, bans_json(b, p));
	for (size_t i = 0; i < bans_count(b); i++)
		if (ban_matches(bans_at(b, i), p)) {
			write_ban(cmd, bans_at(b, i), now);
			shown++;
		}
	if (p && shown == 0)
		textbuf_fmt(cmd->out, "%s is not banned\n", cmd->args[2]);
}

const struct command_def bans_commands[] = {
	{.name = "ban",
		.usage = " <addr>[/<len>] [for <time>] [reason]*",
		.run = run_ban,
		.level = LEVEL_ADMIN,
		.flags = COMMAND_CHANGES,
		.help = "ban an address or network on every node"},
	{.name = "unban",
		.usage = " <addr>[/<len>]",
		.run = run_unban,
		.level = LEVEL_ADMIN,
		.flags = COMMAND_CHANGES,
		.help = "remove a ban"},
	{.name = "add bans",
		.usage = " <network>,<seconds>,[reason]...",
		.run = run_add,
		.level = LEVEL_ADMIN,
		.flags = COMMAND_CHANGES,
		.help = "add several bans; used by `aegisctl bans import`"},
	{.name = "show bans",
		.usage = " [<addr>[/<len>]]",
		.run = run_show,
		.flags = COMMAND_JSON,
		.help = "list bans with their remaining time and reason",
		.max_args = 1,
		.expects = "Expects 'show bans [ADDRESS[/LENGTH]] [json]'."},
	{0},
};
