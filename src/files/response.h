/* A response of aegislb-files, and the functions that write one. These read from storage, and may block. */
#ifndef FILES_RESPONSE_H
#define FILES_RESPONSE_H

#include "files/conditions.h"
#include "files/listing.h"
#include "files/lookup.h"
#include "files/overwrite.h"
#include "textbuf/textbuf.h"

#include <sys/types.h>

/* `bytes` are sent first, and then `left` bytes of `fd`. */
struct files_response {
	/* Set these before it is written. */
	bool is_head;
	bool is_last;		/* close the connection afterwards */
	bool varies;		/* by Accept */
	enum files_cause cause; /* of an error */

	struct textbuf bytes;
	int fd; /* owned; -1: none */
	off_t offset;
	uint64_t left;
	struct files_overwrite overwrite;
	struct files_listing *listing; /* owned; until it is NULL, there are no bytes */
};

#define FILES_NO_RESPONSE ((struct files_response){.fd = -1})

/* What to send of a regular file. */
struct files_content {
	const struct files_entry *entry;
	const char *type;
	struct files_selection selection; /* its status may also be 404, for the whole file */
	struct files_validators validators;
	uint64_t max_age_s;
	bool describes_unsent; /* a 304 has the type and the length too */
};

/* Takes the entry's descriptor. */
void files_response_file(struct files_response *r, const struct files_content *content);

/* Writes a line of text like that of the proxy's own errors. A 404 does not tell its cause. */
void files_response_error(struct files_response *r, enum files_cause cause);
void files_response_malformed(struct files_response *r);

/* The Location is `start`, `middle` and `end` together. */
void files_response_redirect(struct files_response *r, unsigned status, struct span start,
	const char *middle, struct span end);

/* Takes the next step of r->listing, and writes the response after the last. */
void files_response_list(struct files_response *r);

void files_response_release(struct files_response *r);

#endif
