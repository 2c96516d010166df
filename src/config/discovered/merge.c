/* Loads the discovered text and merges it into a configuration. */
#include "config/discovered/internal.h"
#include "config/middleware/group.h"
#include "config/reader/parse.h"
#include "config/schema/backend.h"
#include "config/schema/hosts.h"
#include "paths/guarded.h"

#include <errno.h>
#include <string.h>
#include <unistd.h>

static void add_middleware(struct adding *a)
{
	const config_setting_t *list = config_member(a->known, "middleware");
	size_t backends = a->own.config->n_backends;

	for (unsigned i = 0; i < length_of(list); i++) {
		const config_setting_t *s = config_setting_get_elem(list, i);

		if (config_member(s, "forward_auth") && !discovered_has_room(a, ++backends))
			continue;
		if (discovered_begin(a, s))
			config_add_named_middleware(&a->own, s);
		discovered_end(a, s);
	}
}

static void add(void *arg)
{
	struct adding *a = arg;
	struct config *c = a->own.config;
	struct config_listener *all = arena_array(c->arena, c->n_listeners, sizeof(*all));
	size_t entries = 0;

	for (unsigned i = 0; i < length_of(a->known); i++)
		entries += length_of(config_setting_get_elem(a->known, i));
	a->reasons = arena_array(a->own.scratch, entries, sizeof(*a->reasons));
	c->discovery.known = arena_strdup(c->arena, config_text_source(a->own.text));
	c->listeners = memcpy(all, c->listeners, c->n_listeners * sizeof(*all));
	discovered_add_backends(a);
	add_middleware(a);
	for (unsigned i = 0; i < c->n_listeners; i++) {
		const config_setting_t *s =
			config_setting_get_elem(config_member(a->root, "listeners"), i);

		if (!config_is_entrypoint(c, all[i].name))
			continue;
		a->listener = &all[i];
		discovered_add_routes(a);
		if (all[i].mode == MODE_HTTP)
			config_build_hosts(&a->own, config_member(s, "routes"), &all[i]);
	}
	config_middleware_add_backends(&a->own, a->root);
}

/* Returns NULL if the file does not parse. The errors are discarded: they quote the file, which
 * may hold secrets. */
static struct config_text *read_known(
	struct config_reader *r, const char *path, const char *bytes, config_t *parsed)
{
	struct config_errors errors = {0};
	struct config_report discarded;
	struct config_text *text = config_text_make(path, bytes, &errors);

	if (text && !config_parse(text, parsed, &errors)) {
		config_text_free(text);
		text = NULL;
	}
	if (errors.out_of_memory)
		config_errors_out_of_memory(r->errors);
	config_errors_report(&errors, &discarded);
	config_report_release(&discarded);
	return text;
}

/* Routes that were discovered for one listener must not be exposed on another. */
static bool is_for(const config_setting_t *known, const char *entrypoint)
{
	const char *name;
	int format;

	if (config_setting_lookup_int(known, "format", &format))
		return format == 2; /* each router names its listener */
	return config_setting_lookup_string(known, "entrypoint", &name) &&
	       strcmp(name, entrypoint) == 0;
}

static void ignore_file(struct config_reader *r, const char *path, const char *why)
{
	config_errors_add(r->errors, CONFIG_WARNING_UNLISTED, (struct config_place){.file = path},
		"%s; ignored until Docker responds", why);
}

/* Returns NULL if there is no usable text. */
static struct config_text *load_known(struct config_reader *r, const char *path, config_t *parsed)
{
	struct config_text *text = NULL;
	struct textfile file = {0};
	int error = r->discovered
			    ? 0
			    : guarded_read_state(path, r->config->user, CONFIG_TEXT_MAX, &file);

	if (r->discovered || (!error && strlen(file.text) == file.size))
		text = read_known(r, path, r->discovered ? r->discovered : file.text, parsed);
	textfile_release(&file);
	if (error == ENOMEM)
		config_errors_out_of_memory(r->errors);
	else if (error == EACCES && geteuid() == 0)
		ignore_file(r, path, "cannot be read by the daemon's user");
	else if (!text && (!error || error == EINVAL || error == EFBIG))
		ignore_file(r, path, "is damaged");
	return text;
}

/* Tests whether a running node already serves the addresses in this text. */
static bool is_served(const struct config *running, const char *text)
{
	return !running->discovery.is_unconfirmed && text_eq(running->discovery.known, text);
}

void config_add_discovered(struct config_reader *r, const config_setting_t *root)
{
	struct config *c = r->config;
	struct config_text *text;
	const char *path;
	config_t known = {0};

	if (!c->discovery.socket)
		return;
	c->discovery.known = "";
	discovered_clear_placeholders(c);
	path = arena_printf(c->arena, "%s/%s", c->state_dir, CONFIG_DISCOVERED_FILE);
	text = load_known(r, path, &known);
	if (text && !is_for(config_root_setting(&known), c->discovery.entrypoint)) {
		ignore_file(r, path, "was written for another entrypoint");
	} else if (text) {
		struct adding a = {.own = *r,
			.root = root,
			.known = config_root_setting(&known),
			.errors = r->errors,
			.is_format_1 = !config_lookup(&known, "format"),
			.rejected.arena = r->scratch};
		struct config_report abandoned;

		a.own.text = text;
		a.own.is_discovery = true;
		config_try(r, add, &a);
		config_errors_report(&a.trial, &abandoned);
		config_report_release(&abandoned);
		if (r->running && !r->discovered && !is_served(r->running, c->discovery.known))
			config_withhold_discovered(c);
	}
	config_parsed_release(&known);
	config_text_free(text);
	config_errors_forgive(r->errors);
}
