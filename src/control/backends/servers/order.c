#include "control/backends/servers/order.h"

#include <stdlib.h>
#include <string.h>

/* --- ranks --- */

static int compare_ranks(const struct server_rank *a, const struct server_rank *b)
{
	if (a->group != b->group)
		return a->group < b->group ? -1 : 1;
	if (a->position != b->position)
		return a->position < b->position ? -1 : 1;
	return (a->address > b->address) - (a->address < b->address);
}

static int compare_servers(const void *x, const void *y)
{
	const struct server *a = *(const struct server *const *)x;
	const struct server *b = *(const struct server *const *)y;
	int order = compare_ranks(&a->rank, &b->rank);

	return order ? order : strcmp(a->name, b->name);
}

static void sort(struct backend *b)
{
	if (!b->is_unsorted)
		return;
	qsort(b->servers, b->n_servers, sizeof(struct server *), compare_servers);
	b->is_unsorted = false;
	b->is_stale = true;
}

void server_set_rank(struct server *srv, struct server_rank rank)
{
	srv->backend->is_unsorted |= compare_ranks(&srv->rank, &rank) != 0;
	srv->rank = rank;
}

void server_rank_added(struct server *srv, uint64_t stamp)
{
	struct backend *b = srv->backend;
	struct server_rank rank = {stamp ? RANK_ADDED : RANK_ADDED_LOCALLY, stamp, 0};

	for (size_t i = 0; i < b->conf->n_servers; i++)
		if (strcmp(b->conf->servers[i].name, srv->name) == 0)
			rank = (struct server_rank){RANK_FILE, i, 0};
	server_set_rank(srv, rank);
	sort(b);
}

uint64_t backend_last_addition(const struct backend *b)
{
	uint64_t last = 0;

	for (size_t i = 0; i < b->n_servers; i++)
		if (b->servers[i]->rank.group == RANK_ADDED && b->servers[i]->rank.position > last)
			last = b->servers[i]->rank.position;
	return last;
}

void backend_renumber(struct backend *b)
{
	sort(b);
	b->next_number = (unsigned)b->conf->n_servers + 1;
	for (size_t i = 0; i < b->n_servers; i++) {
		const struct server_rank *rank = &b->servers[i]->rank;
		bool is_listed = rank->group == RANK_FILE &&
				 (i == 0 || b->servers[i - 1]->rank.position != rank->position);

		b->servers[i]->number = is_listed ? (unsigned)rank->position + 1 : b->next_number++;
	}
}

/* --- on_primary_up --- */

bool server_displaces(const struct server *srv, const struct server *other)
{
	const struct config_backend *conf = srv->backend->conf;

	if (srv->backup != other->backup)
		return other->backup;
	return ((srv->backup && conf->backups == BACKUPS_FIRST) ||
		       (conf->balance == BALANCE_FIRST && srv->max_connections == 0)) &&
	       compare_servers(&srv, &other) < 0;
}

void servers_close_backups(struct servers *s, const struct server *srv)
{
	const struct backend *b = srv->backend;

	/* During a reload or a DNS change, the order is incomplete and the overrides are not yet applied. */
	if (b->conf->on_primary_up != ON_GONE_CLOSE || !server_is_usable(srv) || srv->is_skipped ||
		b->is_reloading)
		return;
	for (size_t i = 0; i < b->n_servers; i++)
		if (server_displaces(srv, b->servers[i]))
			servers_close(s, b->servers[i], CLOSE_ALL);
}

/* A new server counts as up, but may be a typing error. It closes sessions after its first check. */
static bool is_displaced(const struct server *other)
{
	const struct backend *b = other->backend;

	for (size_t i = 0; b->conf->on_primary_up == ON_GONE_CLOSE && i < b->n_servers; i++) {
		const struct server *srv = b->servers[i];

		if (server_displaces(srv, other) && server_is_usable(srv) &&
			(srv->has_result || !srv->checks_enabled))
			return true;
	}
	return false;
}

void backend_note_order(struct backend *b)
{
	if (b->is_reloading)
		return;
	b->is_reloading = true;
	for (size_t i = 0; i < b->n_servers; i++)
		b->servers[i]->was_displaced = is_displaced(b->servers[i]);
}

void servers_settle_order(struct servers *s, struct backend *b)
{
	sort(b);
	for (size_t i = 0; b->is_reloading && i < b->n_servers; i++)
		if (!b->servers[i]->was_displaced && is_displaced(b->servers[i]))
			servers_close(s, b->servers[i], CLOSE_ALL);
	b->is_reloading = false;
}
