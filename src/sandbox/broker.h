/* Redirects to the keeper what the filter would deny, where more than one system call is involved. */
#ifndef SANDBOX_BROKER_H
#define SANDBOX_BROKER_H

#include <stdbool.h>

/* Call it before other threads start. */
void broker_turn_on(void);

bool broker_is_on(void);

#endif
