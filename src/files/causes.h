/* Why aegislb-files has not sent a file, and what an operator can do about it. Pure; any thread. */
#ifndef FILES_CAUSES_H
#define FILES_CAUSES_H

#include "base/span.h"

enum files_cause {
	FILES_CAUSE_NONE,
	FILES_CAUSE_MISSING,
	FILES_CAUSE_NO_INDEX,
	FILES_CAUSE_HIDDEN,
	FILES_CAUSE_SOURCE,
	FILES_CAUSE_SPECIAL,
	FILES_CAUSE_FALLBACK,
	FILES_CAUSE_LINK,
	FILES_CAUSE_PRIVATE,
	FILES_CAUSE_DENIED,
	FILES_CAUSE_DESCRIPTORS,
	FILES_CAUSE_STORAGE,
	FILES_CAUSE_BUSY,
	FILES_CAUSE_RULES,
	FILES_CAUSES
};

struct files_cause_text {
	const char *name; /* the helper, the proxy and other nodes exchange it */
	unsigned status;
	bool is_ordinary; /* any visitor can meet it on a healthy site, so it is not listed as a failure */
	const char *text, *cure;
};

extern const struct files_cause_text files_causes[FILES_CAUSES];

/* Returns FILES_CAUSE_NONE for an unknown name. */
enum files_cause files_cause_named(struct span name);

/* Returns the cause for an errno of the storage, or of a call that the file's mode allows. */
enum files_cause files_cause_of_errno(int error);

#endif
