/* Keeps the program's code in memory. A page that the kernel has evicted is read from storage when
 * it runs next, and that would stop a thread for as long as the storage stalls. */
#ifndef BASE_CODE_LOCK_H
#define BASE_CODE_LOCK_H

#include <stdbool.h>

/* Locks the C library and the program in full, and then each page of the other libraries from its
 * first use. Their other pages are only read into the page cache, so they add nothing to the
 * resident size. What exceeds RLIMIT_MEMLOCK stays unlocked. */
void code_lock(void);

/* Tests whether that limit has left code unlocked. */
bool code_lock_is_partial(void);

#endif
