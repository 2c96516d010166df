/* The order of a backend's servers, and the sessions that on_primary_up closes because of it. */
#ifndef CONTROL_BACKENDS_SERVERS_ORDER_H
#define CONTROL_BACKENDS_SERVERS_ORDER_H

#include "control/backends/servers/servers.h"

/* Sets the rank. The server moves at the end of the batch. */
void server_set_rank(struct server *srv, struct server_rank rank);

/* Ranks and moves a server that a command has added or restored. `stamp` is 0 for a local one. */
void server_rank_added(struct server *srv, uint64_t stamp);

/* Returns the highest stamp among the servers that commands have added, or 0. */
uint64_t backend_last_addition(const struct backend *b);

/* Sorts the servers, and numbers them as a start does. */
void backend_renumber(struct backend *b);

/* Tests whether new clients reach `other` only while `srv` is unusable. */
bool server_displaces(const struct server *srv, const struct server *other);

/* Applies on_primary_up after `srv` may have become usable. */
void servers_close_backups(struct servers *s, const struct server *srv);

/* Notes which servers get new clients, before a reload or DNS changes the backend. Needs a batch. */
void backend_note_order(struct backend *b);

/* Sorts the servers at the end of a batch. Applies on_primary_up to those that the batch has displaced. */
void servers_settle_order(struct servers *s, struct backend *b);

#endif
