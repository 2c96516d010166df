/* Handles the calls that the filter stops. The keeper carries out those for files, so that libraries such
 * as c-ares and OpenSSL need no change. The others fail, and are recorded in sandbox/denials.h.
 *
 * The handler enforces nothing: without it, a stopped call kills the process. So does such a call while
 * SIGSYS is blocked. */
#ifndef SANDBOX_TRAP_H
#define SANDBOX_TRAP_H

/* Returns 0 or an errno. */
int trap_install(void);

#endif
