/* `show dns`. */
#include "control/admin/commands/commands.h"

#include "control/backends/dns/resolver.h"

#include <string.h>

static void write_name(struct textbuf *out, const struct dns_name *n)
{
	char text[ADDR_TEXT_MAX];

	textbuf_fmt(out, "%s: %s%s; lookup took %.1f ms, next in %.0f s\n", n->name,
		n->error ? n->error : "resolved",
		n->error && dns_name_is_kept(n) ? ", using the last answer" : "",
		(double)n->duration_us / 1e3, (double)mono_diff_us(mono_now(), n->due) / 1e6);
	for (size_t i = 0; i < dns_name_usable(n); i++) {
		const struct dns_record *r = &n->answer.records[i];

		if (config_is_srv(n->name))
			textbuf_fmt(out, "  %s priority %u weight %u\n",
				addr_format(&r->addr, text), r->priority, r->weight);
		else
			textbuf_fmt(out, "  %s\n", addr_format_ip(&r->addr, text));
	}
}

static json_t *name_json(const struct dns_name *n)
{
	json_t *records = json_array();
	char text[ADDR_TEXT_MAX];

	for (size_t i = 0; i < dns_name_usable(n); i++) {
		const struct dns_record *r = &n->answer.records[i];

		json_array_append_new(records,
			config_is_srv(n->name)
				? json_pack("{s:s,s:i,s:i}", "address", addr_format(&r->addr, text),
					  "priority", (int)r->priority, "weight", (int)r->weight)
				: json_pack("{s:s}", "address", addr_format_ip(&r->addr, text)));
	}
	return json_pack("{s:s,s:s?,s:f,s:I,s:o}", "name", n->name, "error", n->error, "lookup_ms",
		(double)n->duration_us / 1e3, "next_s",
		(json_int_t)(mono_diff_us(mono_now(), n->due) / 1000000), "records", records);
}

static void run_show(struct command *cmd)
{
	const struct subsystems *deps = cmd->deps;
	size_t at = 0;
	const struct dns_name *n = resolver_next(deps->resolver, &at);

	if (cmd->json) {
		json_t *all = json_array();

		for (; n; n = resolver_next(deps->resolver, &at))
			json_array_append_new(all, name_json(n));
		return command_json(cmd, all);
	}
	if (!n)
		textbuf_str(cmd->out, "The configuration has no host names to resolve.\n");
	for (; n; n = resolver_next(deps->resolver, &at))
		write_name(cmd->out, n);
}

const struct command_def dns_commands[] = {
	{.name = "show dns",
		.run = run_show,
		.flags = COMMAND_JSON,
		.help = "list host names with their addresses and lookup errors"},
	{0},
};
