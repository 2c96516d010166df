/* challenge.html with challenge.js inserted, as a string. src/local.mk generates the definition. */
#ifndef DATA_MIDDLEWARE_CHALLENGE_PAGE_H
#define DATA_MIDDLEWARE_CHALLENGE_PAGE_H

extern const unsigned char challenge_page[];

/* The placeholder that is replaced with the puzzle. */
#define CHALLENGE_PUZZLE_MARK "@PUZZLE@"

#endif
