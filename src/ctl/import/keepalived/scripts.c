/* Translates what an instance tracks into cluster.track, and its notify scripts into
 * cluster.notify_command. */
#include "config-build.h"

#include "ctl/import/keepalived/internal.h"

#include <stdlib.h>
#include <string.h>

#define PLAIN_BYTES "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-./"

enum { TRACK_MAX = 16 };

/* One line of a track_* block. */
struct tracked {
	node *use, *instance;
	const node *definition; /* may be NULL */
};

static bool is_plain(const char *word)
{
	return *word && *word != '-' && !word[strspn(word, PLAIN_BYTES)];
}

/* Tests for a command that only asks whether HAProxy runs, or that starts or stops it. */
static bool concerns_only_haproxy(struct keepalived *k, const char *command)
{
	char *state, *words = arena_strdup(k->im->arena, command);

	for (char *w = strtok_r(words, " \t", &state); w; w = strtok_r(NULL, " \t", &state))
		if (!ka_among(import_basename(w),
			    " haproxy haproxy.service killall pkill pgrep pidof "
			    "systemctl service -0 -x -q "
			    "--quiet is-active status start stop restart reload "))
			return false;
	return strstr(command, "haproxy");
}

static bool is_replaced(struct keepalived *k, node *n, const char *command)
{
	if (!k->has_proxy || !(strcasestr(command, "haproxy") || strcasestr(n->w[0], "haproxy")))
		return false;
	if (concerns_only_haproxy(k, command))
		ka_report(k, IMPORT_UNNECESSARY, n, "a node releases its VIPs when aegislb stops");
	else
		ka_report(k, IMPORT_DIFFERS, n,
			"left out, because it seems to concern HAProxy; if it does more, add that "
			"to the cluster group");
	return true;
}

static void note_sandbox(struct keepalived *k, node *n, const char *command)
{
	ka_report(k, IMPORT_NOTE, n,
		strstr(command, "/root/") || strstr(command, "/home/") ? KA_TASK
			"move the script to /etc/aegislb; the service cannot read /root or /home"
								       : KA_TASK
			"make sure that it works as aegislb's user, which cannot signal or restart "
			"other services");
}

/* --- tracking --- */

static const node *definition_of(struct keepalived *k, const char *keyword, const char *name)
{
	EACH_OF (n, k->root, keyword) {
		if (strcmp(n->w[1], name) == 0 && ka_word(n, 1))
			return n;
	}
	return NULL;
}

static bool lists(const node *owner, const node *use)
{
	EACH_OF (block, owner, use->parent->w[0])
		EACH_OF (n, block, use->w[0])
			return true;
	return false;
}

/* aegislb's commands apply to all VIPs. The members of a sync group fail together. */
static bool concerns_all(const struct keepalived *k, const struct tracked *t)
{
	const node *group = ka_sync_group(k, t->instance);

	EACH_OF (other, k->root, "vrrp_instance") {
		if (!lists(other, t->use) && (!group || ka_sync_group(k, other) != group))
			return false;
	}
	return true;
}

static double weight_of(struct keepalived *k, const struct tracked *t)
{
	double weight = ka_number(k, ka_find(t->definition, "weight"), 1, -254, 254, 0);

	return strcmp(t->use->w[1], "weight") == 0 && ka_option(t->use, "weight")
		       ? ka_number(k, t->use, 2, -254, 254, 0)
		       : weight;
}

/* keepalived looks a name up when it reads the line that uses it. */
static bool is_defined_too_late(const struct tracked *t)
{
	for (const node *n = t->use->parent->parent; n; n = n->next)
		if (n == t->definition)
			return true;
	return false;
}

/* Returns NULL if the command is left out, or is already tracked. */
static struct conf *add_track(struct keepalived *k, const struct tracked *t, const char *command)
{
	const char *name = import_name(k->im, t->use->w[0]);
	struct conf *all = conf_list(k->cluster, "track"), *track;
	double weight = weight_of(k, t);
	size_t n = 0;

	if (is_replaced(k, t->use, command))
		return NULL;
	if (is_defined_too_late(t))
		import_report(k->im, IMPORT_DIFFERS, t->use->at,
			"%.60s: tracked, but keepalived ignores a name defined after its use",
			t->use->w[0]);
	for (track = all->first; track; track = track->next, n++)
		if (strcmp(track->first->text, name) == 0)
			return NULL;
	if (n == TRACK_MAX) {
		ka_report(k, IMPORT_DIFFERS, t->use, "left out: the limit is 16 tracked commands");
		return NULL;
	}
	if (!concerns_all(k, t))
		ka_report(k, IMPORT_DIFFERS, t->use,
			"a tracked command applies to the VIPs of all instances");
	track = conf_group(all, NULL);
	conf_string(track, "name", name);
	conf_string(track, "command", command);
	if (weight == 0)
		return track;
	conf_bool(track, "required", false);
	if (!ka_can_be_overtaken(k, t->instance, weight < 0 ? -weight : weight))
		ka_report(k, IMPORT_DIFFERS, t->use,
			k->n_machines == 1
				? "a failure moves the VIPs; import all nodes' files to see "
				  "whether the weight did that too"
				: "a failure moves the VIPs; keepalived did that only with "
				  "preemption and a weight above the difference in priority");
	return track;
}

/* Signal 0 only tests for a process, but needs root. Returns other commands unchanged. */
static const char *without_signal(struct keepalived *k, node *script, const char *command)
{
	char program[64], name[64];
	int end = 0;

	if (sscanf(command, "%63s -0 %63s %n", program, name, &end) != 2 || command[end] ||
		!ka_among(import_basename(program), " killall pkill ") || !is_plain(name)) {
		if (strstr(command, "kill") && strstr(command, " -0 "))
			ka_report(k, IMPORT_DIFFERS, script,
				"a signal needs root, so this check would always fail");
		else
			note_sandbox(k, script, command);
		return command;
	}
	ka_report(k, IMPORT_NOTE, script,
		KA_TASK "make sure that aegislb's user can see the process; a signal needs root");
	return arena_printf(
		k->im->arena, "%s %s", strstr(program, "pkill") ? "pgrep" : "pidof", name);
}

static void track_script(struct keepalived *k, struct tracked *t)
{
	const node *definition = t->definition = definition_of(k, "vrrp_script", t->use->w[0]);
	node *script = ka_find(definition, "script");
	double interval = ka_number(k, ka_find(definition, "interval"), 1, 0.05, 86400, 1);
	double timeout = ka_number(k, ka_find(definition, "timeout"), 1, 0.05, 86400, 0);
	double fall = ka_number(k, ka_find(definition, "fall"), 1, 1, 1000, 0);
	double rise = ka_number(k, ka_find(definition, "rise"), 1, 1, 1000, 0);
	const char *command = ka_word(script, 1);
	struct conf *track;

	for (size_t i = 2; script && i < script->n; i++)
		command = arena_printf(k->im->arena, "%s %s", command, ka_word(script, i));
	if (!command[strspn(command, " \t")]) {
		ka_report(k, IMPORT_UNNECESSARY, t->use,
			"there is no vrrp_script with this name and a script, so keepalived "
			"ignores it");
		return;
	}
	track = add_track(k, t, command);
	if (!track)
		return;
	conf_string(track, "command", without_signal(k, script, command));
	conf_duration(track, "interval", (uint64_t)(1000 * interval));
	if (timeout > 0)
		conf_duration(track, "timeout", (uint64_t)(1000 * timeout));
	if (fall > 0)
		conf_int(track, "fall", (long long)fall);
	if (rise > 0)
		conf_int(track, "rise", (long long)rise);
}

static void track_process(struct keepalived *k, struct tracked *t)
{
	const char *name;

	t->definition = definition_of(k, "vrrp_track_process", t->use->w[0]);
	name = ka_word(ka_find(t->definition, "process"), 1);
	if (is_plain(name))
		add_track(k, t, arena_printf(k->im->arena, "pidof %s", name));
	else
		ka_report(k, IMPORT_DIFFERS, t->use,
			"expected a vrrp_track_process with a plain process name");
}

static void track_interface(struct keepalived *k, struct tracked *t)
{
	const char *name = t->use->w[0];

	if (strcmp(ka_word(ka_find(t->instance, "interface"), 1), name) == 0)
		ka_report(
			k, IMPORT_UNNECESSARY, t->use, "aegislb watches the interface of each VIP");
	else if (is_plain(name))
		add_track(k, t,
			arena_printf(k->im->arena, "grep -qx 1 /sys/class/net/%s/carrier", name));
	else
		ka_report(k, IMPORT_DIFFERS, t->use, "expected an interface name");
}

/* --- notify scripts --- */

/* keepalived's states, and the patterns that match their "STATE,OWNER,STOPPING" variables. */
static const struct {
	const char *keyword, *state, *pattern;
} states[] = {
	{"notify_master", "MASTER", "taken,*"},
	{"notify_backup", "BACKUP", "moved,?*,"},
	{"notify_fault", "FAULT", "dropped,,"},
	{"notify_stop", "STOP", "dropped,*,1"},
};

/* Returns the script followed by `arguments` and a semicolon, or "". */
static const char *notify_call(struct keepalived *k, node *n, const char *arguments)
{
	const char *command = ka_word(n, 1);
	char program[64] = "";

	if (sscanf(command, "%63s", program) != 1 || is_replaced(k, n, command))
		return "";
	if (ka_among(import_basename(program),
		    " systemctl service sudo ip iptables nft kill killall ") ||
		strstr(program, "/init.d/") || strpbrk(command, "#;&|()<>`") || n->n > 2) {
		ka_report(k, IMPORT_DIFFERS, n,
			"left out: expected a script that needs no root, without a user or shell "
			"syntax");
		return "";
	}
	note_sandbox(k, n, command);
	return arena_printf(k->im->arena, "%s%s; ", command, arguments);
}

/* All machines share the command, so the arguments are those of the first. */
static void add_notify(struct keepalived *k, const node *owner, node *instance, const char *vip)
{
	const node *twin = ka_twin_of(instance, k->machines), *first = twin ? twin : instance;
	const char *name = import_name(k->im, owner == instance ? first->w[1] : owner->w[1]);
	double priority = ka_number(k, ka_find(first, "priority"), 1, 1, 255, 100);

	for (size_t i = 0; i < sizeof(states) / sizeof(states[0]); i++) {
		const char *arguments = arena_printf(k->im->arena, " %s %s %s %g",
			owner == instance ? "INSTANCE" : "GROUP", name, states[i].state, priority);
		const char *own = notify_call(k, ka_find(owner, states[i].keyword), "");
		const char *any = notify_call(k, ka_find(owner, "notify"), arguments);

		if (*own || *any)
			k->cases = arena_printf(k->im->arena, "%scase $e in %s,%s) %s%s;; esac; ",
				k->cases, vip, states[i].pattern, own, any);
	}
}

void ka_add_scripts(struct keepalived *k, const node *owner, node *instance, const char *vip)
{
	add_notify(k, owner, instance, vip);
	EACH (block, owner) {
		void (*translate)(struct keepalived *, struct tracked *) =
			strcmp(block->w[0], "track_script") == 0      ? track_script
			: strcmp(block->w[0], "track_process") == 0   ? track_process
			: strcmp(block->w[0], "track_interface") == 0 ? track_interface
								      : NULL;

		EACH (use, translate && ka_word(block, 0) ? block : NULL) {
			ka_word(use, 0);
			translate(k, &(struct tracked){use, instance, NULL});
		}
	}
}
