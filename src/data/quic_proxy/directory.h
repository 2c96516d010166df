/* Remembers which server uses a connection ID, for servers whose IDs cannot be decoded. All workers
 * share the table. It has a fixed size, and a new entry may replace an old one. */
#ifndef DATA_QUIC_PROXY_DIRECTORY_H
#define DATA_QUIC_PROXY_DIRECTORY_H

#include "data/quic/endpoint.h"

/* Records the server of a connection ID, unless the ID is short enough to guess. A token of 0
 * removes the entry. */
void directory_set(struct quic_endpoint *e, struct span cid, uint32_t token);

/* Returns the token for the ID at the start of `bytes`, or 0. */
uint32_t directory_find(struct quic_endpoint *e, struct span bytes);

#endif
