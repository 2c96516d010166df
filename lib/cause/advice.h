/* The usual meaning and remedy of each cause. `show failures` has more exact ones for some failures. */
#ifndef CAUSE_ADVICE_H
#define CAUSE_ADVICE_H

#include "cause/cause.h"

/* BLAME_CLIENT also covers an access rule that works as configured. Every public address sees such failures. */
enum failure_blame { BLAME_CLIENT, BLAME_SERVER, BLAME_NODE };

/* In `text` and `fix`, a name in angle brackets stands for that member of the failure. */
struct cause_advice {
	enum failure_blame blame;
	const char *key; /* unless the failure has its own */
	const char *text, *fix;
};

extern const struct cause_advice cause_advice[END_REASONS];

#endif
