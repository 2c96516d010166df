/* Any Docker response gives a loadable configuration that contains only what was discovered. */
#include "base/bug.h"
#include "control/routing/discovery/containers.h"
#include "control/routing/discovery/docker_events.h"
#include "keeper/docker_json.h"

#include <libconfig.h>
#include <stdint.h>
#include <string.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void on_released(void *arg, const char *id, const char *network)
{
	(void)arg;
	(void)network;
	BUG_ON(!id);
}

/* Reads the input as an event stream, then as a container list. */
static json_t *parse(struct span input)
{
	struct docker_events events = {.released = on_released};
	struct textbuf copy = {0};
	json_t *list;

	docker_events_feed(&events, input);
	textbuf_release(&events.line);
	textbuf_span(&copy, input);
	list = docker_json_list(copy.buf, copy.len);
	textbuf_release(&copy);
	return list;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	json_t *list = parse(span_of(data, size));
	struct containers *c = containers_read(list,
		&(struct config_docker){
			.entrypoints = {{.name = "websecure", .mode = MODE_HTTP, .tls = size % 2}},
			.n_entrypoints = 1},
		"127.0.0.1");
	config_t parsed;

	json_decref(list);
	if (!c)
		return 0;
	config_init(&parsed);
	BUG_ON(!config_read_string(&parsed, c->text));
	BUG_ON(config_setting_length(config_root_setting(&parsed)) != 4);
	BUG_ON((size_t)config_setting_length(config_lookup(&parsed, "routers")) != c->n_routes);
	config_destroy(&parsed);
	containers_free(c);
	return 0;
}
