/* Finds "did you mean" suggestions by edit distance. */
#ifndef BASE_NEAREST_H
#define BASE_NEAREST_H

/* Start with nearest_to(word) and pass each candidate to nearest_try(). `best` stays NULL unless a
 * candidate is close enough. Words longer than NEAREST_WORD_MAX match nothing. */
struct nearest {
	const char *word;
	const char *best; /* borrowed from nearest_try() */
	unsigned distance;
};

enum { NEAREST_WORD_MAX = 63 };

struct nearest nearest_to(const char *word);
void nearest_try(struct nearest *n, const char *candidate);

#endif
