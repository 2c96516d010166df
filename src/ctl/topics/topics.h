/* `aegisctl help TOPIC`: explains a configuration key, a kind of problem or a cause of failure. Needs no
 * daemon. */
#ifndef CTL_TOPICS_TOPICS_H
#define CTL_TOPICS_TOPICS_H

#include <stdbool.h>

/* Prints every topic that the word names, and returns false if there is none. `needs_gap` puts an empty
 * line first. */
bool topics_print(const char *word, bool needs_gap);

/* Returns the name of the topic that the word probably means, or NULL. */
const char *topics_nearest(const char *word);

#endif
