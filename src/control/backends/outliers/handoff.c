/* The member "outliers" of the upgrade handoff. Without it, a hot upgrade would send requests to a
 * broken server until it is ejected again. */
#include "control/backends/outliers/internal.h"

#include <stdio.h>

enum { VERSION = 1 };

#define SERVER_FORMAT "{s:s, s:s, s:[III], s:b, s:i, s:b, s:b, s:I, s:s, s:s, s:s, s:b, s:I, s:o}"

static json_t *save_server(const struct outliers *all, const struct server *s)
{
	const struct watched_backend *b = all->backends[s->backend->slot];
	const struct watched_server *w = all->servers[s->id];
	const struct outlier_status *o = &s->outlier;
	char address[ADDR_TEXT_MAX];
	const struct outlier_page *page = b ? &b->group.page : &(struct outlier_page){0};
	json_t *hosts = json_array();

	for (size_t i = 0; i < OUTLIER_HOSTS && o->leavers.hosts[i] != 0; i++)
		json_array_append_new(hosts, json_integer(o->leavers.hosts[i]));
	return json_pack(SERVER_FORMAT, "backend", s->backend->conf->name, "address",
		addr_format(&s->addr, address), "ejections",
		(json_int_t)o->ejections[OUTLIER_ERRORS], (json_int_t)o->ejections[OUTLIER_SILENT],
		(json_int_t)o->ejections[OUTLIER_SLOW], "ejected", o->state != OUTLIER_IN_SERVICE,
		"cause", (int)o->cause, "serves_nobody", o->leavers.all, "tested",
		w && w->state.is_confirmed, "since_us", (json_int_t)o->since.us, "evidence",
		o->evidence, "host", page->host, "path", page->path, "secure", page->is_secure,
		"host_id", (json_int_t)page->host_id, "leaving_hosts", hosts);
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

static void restore_server(struct outliers *all, json_t *entry)
{
	const char *backend, *address, *evidence, *host, *path;
	int is_ejected, cause, serves_nobody, is_tested, is_secure;
	json_int_t counts[OUTLIER_CAUSES], since_us, host_id;
	struct outlier_server *state;
	struct watched_backend *w;
	struct server *s;
	json_t *hosts;

	if (json_unpack(entry, SERVER_FORMAT, "backend", &backend, "address", &address, "ejections",
		    &counts[OUTLIER_ERRORS], &counts[OUTLIER_SILENT], &counts[OUTLIER_SLOW],
		    "ejected", &is_ejected, "cause", &cause, "serves_nobody", &serves_nobody,
		    "tested", &is_tested, "since_us", &since_us, "evidence", &evidence, "host",
		    &host, "path", &path, "secure", &is_secure, "host_id", &host_id,
		    "leaving_hosts", &hosts) != 0 ||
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
	snprintf(w->group.page.path, sizeof(w->group.page.path), "%s", path);
	w->group.page.is_secure = is_secure;
	w->group.page.host_id = (uint32_t)host_id;
	for (size_t i = 0; i < OUTLIER_HOSTS; i++)
		state->status.leavers.hosts[i] =
			(uint32_t)json_integer_value(json_array_get(hosts, i));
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
