/* Asks the operator before an apply removes a host or a guard, or undoes a change. */
#ifndef CTL_SHARED_QUESTION_H
#define CTL_SHARED_QUESTION_H

#include <stdbool.h>

/* Tests whether the command runs in the foreground of a terminal. */
bool question_can_ask(void);

/* Asks on standard error, and reports a refusal there. A script can have a terminal too, as under
 * `ssh -tt`, so 20 s without any input count as yes, or as no if the apply may widen access. */
bool question_is_agreed(bool may_widen_access);

#endif
