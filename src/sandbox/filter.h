/* The seccomp allow-lists. A filter applies to the calling thread, and to the threads that it starts later.
 * The first two functions return 0 or an errno. */
#ifndef SANDBOX_FILTER_H
#define SANDBOX_FILTER_H

#include <stddef.h>

/* Installs the filter of the serving process. Other calls raise SIGSYS (sandbox/trap.h). */
int filter_install(void);

/* Installs a filter that allows little more than read() and write(). */
int filter_install_for_relay(void);

/* Writes "the system call NAME". */
void filter_describe_call(int number, char *ret, size_t size);

#endif
