/* Writes the HTML page that lists a directory. It reads in steps, so that a large one delays no other request. */
#ifndef FILES_LISTING_H
#define FILES_LISTING_H

#include "textbuf/textbuf.h"

enum {
	FILES_LISTING_MAX = 100000, /* names; the page says if there are more */
	FILES_LISTING_STEP = 512,
};

struct files_listing;

/* Opens `directory`, whose decoded path below `root` ends with a slash. `left_out` is the value of
 * FILES_HEADER_LISTING. The result borrows only `root`. Returns NULL and sets errno on failure. */
struct files_listing *files_listing_new(
	int root, int directory, const char *path, struct span left_out);

/* Reads the next names. Returns EAGAIN until it has read all, and then 0 after writing the page, or another errno. */
int files_listing_step(struct files_listing *l, struct textbuf *page);

/* Accepts NULL. */
void files_listing_free(struct files_listing *l);

#endif
