/* Gives a thread a name, or descriptors of its own. */
#ifndef BASE_THREAD_SETUP_H
#define BASE_THREAD_SETUP_H

#include <pthread.h>
#include <stdbool.h>

/* Works as thread_start(), and waits until the thread has named itself. pthread_setname_np() would open a
 * file in /proc. */
int thread_start_named(pthread_t *ret, const char *name, void *(*run)(void *), void *arg);

/* Gives the calling thread its own descriptor table, with only the standard streams, `a` and `b`. Either
 * may be -1. Returns false and sets errno on failure. Needs Linux 5.9. */
bool thread_unshare_descriptors(int a, int b);

#endif
