/* The words of `aegislb -c` that `aegisctl import` looks for when it checks its result. */
#ifndef WORDING_CHECK_OUTPUT_H
#define WORDING_CHECK_OUTPUT_H

#define CHECK_OUTPUT_INHERITS "inherits"
#define CHECK_OUTPUT_REWRITTEN "is rewritten to a path with"

#endif
