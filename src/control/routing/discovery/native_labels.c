#include "control/routing/discovery/native_labels.h"

#include "config/routing/keys.h"

#include <strings.h>

enum { RESTART_WAIT_MAX_MS = 10 * 60 * 1000 };

/* An empty value, as from an unset variable, must not mean every node. */
static void read_nodes(struct scan *r, struct container *c, const char *value)
{
	struct traefik_pair pair = {.key = "aegislb.nodes", .value = value};
	struct traefik_object o = {.arena = r->arena, .pairs = &pair, .n = 1, .prefix = "aegislb"};
	struct traefik_list names = traefik_list(&o, "nodes");
	bool is_valid = !o.why && names.n > 0 && names.n <= CONFIG_ROUTE_NODES_MAX;

	for (size_t i = 0; is_valid && i < names.n; i++)
		is_valid = config_name(names.items[i]);
	if (is_valid) {
		c->nodes = names;
		return;
	}
	scan_note_label(r, c, pair.key, span_str(value),
		arena_printf(r->arena, "1 to %d node names, separated by commas",
			CONFIG_ROUTE_NODES_MAX));
	c->why = r->last_note;
}

static void read_restart_wait(struct scan *r, struct container *c, const char *value)
{
	uint64_t ms = 0;

	if (strcasecmp(value, "off") != 0 &&
		(!config_duration(value, &ms) || ms > RESTART_WAIT_MAX_MS))
		scan_note_label(r, c, NATIVE_RESTART_WAIT, span_str(value),
			"a duration of up to 10 minutes such as 60s, or off; using "
			"discovery.docker.restart_wait");
	else if (ms > 0 && !c->has_http)
		scan_note(r, c, NATIVE_RESTART_WAIT ": not applied: only HTTP requests can wait");
	else
		c->restart_wait_ms = ms;
}

static void read_spread(struct scan *r, struct container *c, const char *value)
{
	bool is_on = strcasecmp(value, "true") == 0;

	if (!is_on && strcasecmp(value, "false") != 0)
		scan_note_label(r, c, NATIVE_SPREAD, span_str(value), "true or false; using false");
	else if (is_on && !c->has_http)
		scan_note(r, c, NATIVE_SPREAD ": not applied: only HTTP requests are forwarded");
	else
		c->spreads = is_on;
}

void native_labels_read(struct scan *r, struct container *c)
{
	const char *label, *unknown = NULL;
	json_t *value;

	c->restart_wait_ms = r->out->settings.restart_wait_ms;
	c->spreads = false;
	json_object_foreach(c->labels, label, value)
	{
		if (strcasecmp(label, "aegislb.nodes") == 0 && json_is_string(value))
			read_nodes(r, c, json_string_value(value));
		else if (strcasecmp(label, NATIVE_RESTART_WAIT) == 0 && json_is_string(value))
			read_restart_wait(r, c, json_string_value(value));
		else if (strcasecmp(label, NATIVE_SPREAD) == 0 && json_is_string(value))
			read_spread(r, c, json_string_value(value));
		else if (traefik_below(label, "aegislb"))
			unknown = label;
	}
	if (unknown)
		scan_note(r, c,
			"%s: not applied: check the spelling; expected "
			"aegislb.nodes, " NATIVE_SPREAD " or " NATIVE_RESTART_WAIT,
			scan_printable(r, unknown));
}
