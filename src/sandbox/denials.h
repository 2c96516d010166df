/* Queues what the keeper and the filter have denied, until the control thread reports it. */
#ifndef SANDBOX_DENIALS_H
#define SANDBOX_DENIALS_H

#include <stdbool.h>

enum { DENIAL_BY_KEEPER = -1, DENIAL_TEXT_SIZE = 256 };

struct denial {
	int system_call;	     /* its number, or DENIAL_BY_KEEPER */
	char text[DENIAL_TEXT_SIZE]; /* the keeper's description, not escaped */
};

/* Adds a denial, unless the queue is full. Safe on any thread, and in a signal handler. */
void denials_add(int system_call, const char *text);

/* Removes one denial. Returns false if there is none. Control thread only. */
bool denials_take(struct denial *ret);

#endif
