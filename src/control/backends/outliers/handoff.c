/* The member "outliers" of the upgrade handoff. Without it, a hot upgrade would send requests to a
 * broken server until it is ejected again. */
#include "control/backends/outliers/internal.h"

#include <stdio.h>

enum { VERSION = 1 };

#define SERVER_FORMAT "{s:s, s:s, s:[III], s:b, s:i, s:b, s:b, s:I, s:s, s:s}"
#define OPTIONAL_FORMAT "{s:s, s:b, s:I, s:o}"

static json_t *save_server(const struct outliers *all, const struct server *s)
{
	const struct watched_backend *b = all->backends[s->backend->slot];
	const struct watched_server *w = all->servers[s->id];
	const struct outlier_status *o = &s->outlier;
	char address[ADDR_TEXT_MAX];
	const struct outlier_page *page = b ? &b->group.page : &(struct outlier_page){0};
	json_t *entry = json_pack(SERVER_FORMAT, "backend", s->backend->conf->name, "address",
		addr_format(&s->addr, address), "ejections",
		(json_int_t)o->ejections[OUTLIER_ERRORS], (json_int_t)o->ejections[OUTLIER_SILENT],
		(json_int_t)o->ejections[OUTLIER_SLOW], "ejected", o->state != OUTLIER_IN_SERVICE,
		"cause", (int)o->cause, "serves_nobody", o->leavers.all, "tested",
		w && w->state.is_confirmed, "since_us", (json_int_t)o->since.us, "evidence",
		o->evidence, "host", page->host);
	json_t *hosts = json_array();

	for (size_t i = 0; i < OUTLIER_HOSTS && o->leavers.hosts[i] != 0; i++)
		json_array_append_new(hosts, json_integer(o->leavers.hosts[i]));
	json_object_update_new(
		entry, json_pack(OPTIONAL_FORMAT, "path", page->path, "secure", page->is_secure,
			       "host_id", (json_int_t)page->host_id, "leaving_hosts", hosts));
	return entry;
}

json_t *outliers_save(const struct outliers *all)
{
	json_t *list = json_array();

	for (uint32_t id = 0; id < servers_ids(all->deps.servers); id++) {
		const struct server *s = servers_by_id(all->deps.servers, id);

		if (s && (s->outlier.ejections[OUTLIER_ERRORS] ||
				 s->outlier.ejections[OUTLIER_SILENT] ||
				 s->outlier.ejections[OUTLIER_SLOW]))
			json_array_append_new(list, save_server(all, s));
	}
	return json_pack("{s:i, s:o}", "version", VERSION, "servers", list);
}

static struct server *find_server(const struct backend *b, const char *address)
{
	char text[ADDR_TEXT_MAX];

	for (size_t i = 0; b && i < b->n_servers; i++)
		if (strcmp(addr_format(&b->servers[i]->addr, text), address) == 0)
			return b->servers[i];
	return NULL;
}

static void restore_page(const json_t *entry, struct outlier_page *page, struct outlier_leavers *l)
{
	const char *path = json_string_value(json_object_get(entry, "path"));
	const json_t *hosts = json_object_get(entry, "leaving_hosts");

	snprintf(page->path, sizeof(page->path), "%s", path ? path : "");
	page->is_secure = json_is_true(json_object_get(entry, "secure"));
	page->host_id = (uint32_t)json_integer_value(json_object_get(entry, "host_id"));
	for (size_t i = 0; i < OUTLIER_HOSTS; i++)
		l->hosts[i] = (uint32_t)json_integer_value(json_array_get(hosts, i));
}

static void restore_server(struct outliers *all, json_t *entry)
{
	const char *backend, *address, *evidence, *host;
	int is_ejected, cause, serves_nobody, is_tested;
	json_int_t counts[OUTLIER_CAUSES], since_us;
	struct outlier_server *state;
	struct watched_backend *w;
	struct server *s;

	if (json_unpack(entry, SERVER_FORMAT, "backend", &backend, "address", &address, "ejections",
		    &counts[OUTLIER_ERRORS], &counts[OUTLIER_SILENT], &counts[OUTLIER_SLOW],
		    "ejected", &is_ejected, "cause", &cause, "serves_nobody", &serves_nobody,
		    "tested", &is_tested, "since_us", &since_us, "evidence", &evidence, "host",
		    &host) != 0 ||
		cause < 0 || cause >= OUTLIER_CAUSES)
		return;
	s = find_server(servers_find_backend(all->deps.servers, backend), address);
	for (size_t i = 0; s && i < OUTLIER_CAUSES; i++)
		s->outlier.ejections[i] = (uint64_t)counts[i];
	w = s ? outliers_watch(all, s->backend) : NULL;
	if (!w || !outliers_step(w) || !all->servers[s->id] || !all->servers[s->id]->server)
		return;
	state = &all->servers[s->id]->state;
	state->status = s->outlier;
	if (!is_ejected)
		return;
	state->status.cause = (enum outlier_cause)cause;
	state->status.leavers.all = serves_nobody;
	state->status.since.us = (uint64_t)since_us;
	snprintf(state->status.evidence, sizeof(state->status.evidence), "%s", evidence);
	snprintf(w->group.page.host, sizeof(w->group.page.host), "%s", host);
	restore_page(entry, &w->group.page, &state->status.leavers);
	outlier_resume(&w->group, state, is_tested, mono_now());
	servers_set_outlier(all->deps.servers, s, &state->status);
	outliers_step_soon(w);
}

void outliers_restore(struct outliers *all, const json_t *saved)
{
	const json_t *list = json_object_get(saved, "servers");

	if (json_integer_value(json_object_get(saved, "version")) != VERSION)
		return;
	for (size_t i = 0; i < json_array_size(list); i++)
		restore_server(all, json_array_get(list, i));
}
