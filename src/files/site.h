/* Decides what a request for a folder gets: a file, a page, an index, a listing, the fallback or an error. It reads
 * from storage, and may block. */
#ifndef FILES_SITE_H
#define FILES_SITE_H

#include "files/content_tags.h"
#include "files/request.h"
#include "files/response.h"

struct files_site {
	struct files_cursor cursor;
	struct timespec now; /* the wall clock, which the caller keeps current */
	struct files_tags tags;
};

/* `q` is NULL for a malformed request. The response has taken the first step of its listing, if it has one. */
struct files_response files_respond(struct files_site *site, const struct files_request *q);

#endif
