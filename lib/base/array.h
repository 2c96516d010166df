/* Growing arrays. The owner keeps the pointer, the length and the room, and frees the pointer. */
#ifndef BASE_ARRAY_H
#define BASE_ARRAY_H

#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

/* Makes room for `need` elements by doubling `room`, which is 0 while `items` is NULL. Elements may
 * move. Returns false and changes nothing if out of memory. */
#define ARRAY_RESERVE(items, room, need)                                                           \
	array_reserve(&(items), &(room), need, sizeof(__typeof__(*(items))))

/* `pointer` is the address of the array's pointer. */
static inline bool array_reserve(void *pointer, size_t *room, size_t need, size_t size)
{
	size_t want = *room > 0 ? *room : 4, bytes;
	void *items, *grown;

	if (need <= *room)
		return true;
	while (want < need)
		want *= 2;
	memcpy(&items, pointer, sizeof(items));
	if (__builtin_mul_overflow(want, size, &bytes) || !(grown = realloc(items, bytes)))
		return false;
	memcpy(pointer, &grown, sizeof(grown));
	*room = want;
	return true;
}

#endif
