/* The peers that the worker connects to: applications, the login service, Redis and members. */
#ifndef FUZZ_WORKER_SERVERS_H
#define FUZZ_WORKER_SERVERS_H

#include "peer.h"

void servers_start(void);
void servers_on_connect(struct tcp *t);

/* Begins a response to each waiting request, and leaves it unfinished. */
void servers_begin_responses(void);

/* Makes every further connect fail. */
void servers_refuse(void);

/* Accepts, refuses or ignores a connect, as the last "listen" step has chosen. */
void server_answer_connect(struct peer *p);

/* Skips a PROXY header, and begins TLS if the worker has. Returns false if it needs more bytes. */
bool server_detect_transport(struct peer *p);

/* Sets p->protocol once enough has arrived. */
void server_detect_protocol(struct peer *p);

/* The steps. */
void servers_listen(struct args *a);
void servers_respond(struct args *a);
void servers_signal(struct args *a);
void servers_set_redis(struct args *a);

#endif
