/*
 * Converts UTF-8 host names to their ASCII (Punycode) form with libidn2, as browsers do: RFC 5891
 * with the non-transitional mapping of UTS #46.
 */
#ifndef IDNA_IDNA_H
#define IDNA_IDNA_H

#include "base/span.h"

enum { IDNA_SIZE = 256 };

enum idna_status {
	IDNA_OK = 0,
	IDNA_REFUSED = -1,  /* not UTF-8, or a code point or label that IDNA forbids */
	IDNA_TOO_LONG = -2, /* the ASCII form is too long */
};

/*
 * Writes the ASCII form and a NUL, keeping a leading "*.". An ASCII name is copied without
 * validation. Sets *ret_error to a static message, or to NULL on IDNA_OK.
 */
enum idna_status idna_to_ascii(struct span name, char out[IDNA_SIZE], const char **ret_error);

/* Returns the UTF-8 form of an ASCII name in `out`. Returns `name` if it has no other form that fits. */
const char *idna_to_unicode(const char *name, char out[IDNA_SIZE]);

#endif
