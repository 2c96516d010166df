/* Sends requests to the keeper. Any thread may call, also from a signal handler or from inside malloc().
 * Errors are negative errnos: -EPERM for a denied request, which is recorded in sandbox/denials.h, and
 * -ECOMM if the keeper has exited or does not respond. */
#ifndef SANDBOX_CALL_H
#define SANDBOX_CALL_H

#include "net/fdpass.h"
#include "sandbox/protocol.h"

enum {
	KEEPER_TIMEOUT_MS = 5000, /* for a request that needs no storage */
	KEEPER_NO_TIMEOUT = -1,	  /* for one that may wait for storage */
};

struct keeper_reply {
	int result;
	int fd;		   /* owned; -1: none */
	struct span bytes; /* followed by a NUL */
	struct fdpass_message _message;
};

/* Sets the socket to the keeper, or -1. Call it while no other thread can send a request. */
void keeper_set_socket(int fd);

/* Returns that socket, or -1 without a keeper. The keeper sends one byte on it for each signal that it
 * gets, and closes it at its exit. */
int keeper_socket(void);

/* Sends a request without waiting. Returns its call, which the caller closes, or an error. */
int keeper_send(const struct keeper_request *q);

/* Does the same, but waits for room in the keeper's queue. */
int keeper_send_within(const struct keeper_request *q, int timeout_ms);

/* Receives the next reply. Returns false if none has come in time; the result is then -ECOMM. */
bool keeper_receive(int call, struct keeper_reply *ret, int timeout_ms);

/* Sends a request and waits for its only reply. Returns the reply's descriptor if it has one, and
 * otherwise its result. */
int keeper_ask(const struct keeper_request *q, int timeout_ms);

#endif
