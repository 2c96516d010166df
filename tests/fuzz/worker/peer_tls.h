/* TLS for peers: with a certificate, or with the members' key. */
#ifndef FUZZ_WORKER_PEER_TLS_H
#define FUZZ_WORKER_PEER_TLS_H

#include "peer.h"

/* Call it once per process, with the file that has the certificate and its key. */
void peer_tls_init(const char *path);

/* `name` is a client's SNI name, or NULL. */
void peer_tls_begin(struct peer *p, const char *name);

/* Move bytes from p->received to p->in, and from p->out to p->unsent. */
void peer_tls_read(struct peer *p);
void peer_tls_write(struct peer *p);

#endif
