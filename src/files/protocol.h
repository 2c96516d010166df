/*
 * What the proxy and aegislb-files agree on: how a URL's path names a file, and the headers that carry a
 * route's settings (doc/internals/static-files.md). Pure; any thread.
 *
 * These headers count only ahead of Host, where no client can put one.
 */
#ifndef FILES_PROTOCOL_H
#define FILES_PROTOCOL_H

#include "base/span.h"
#include "base/wire.h"

#define FILES_INDEX "index.html"
#define FILES_OLD_INDEX "index.htm"
#define FILES_PAGE_ENDING ".html" /* a URL may leave it out */
#define FILES_NOT_FOUND "/404.html"

/* Always the first header. The seconds for which a file may be cached; 0: no-cache. */
#define FILES_HEADER_MAX_AGE "Folder-Max-Age"
/* The Location for a directory. Absent if the client's path ends with a slash. */
#define FILES_HEADER_REDIRECT "Folder-Redirect"
/* The encoded path of the page for missing paths. */
#define FILES_HEADER_FALLBACK "Folder-Fallback"
/* Allows a listing. The value has the encoded names to leave out, with spaces between them. A name
 * that ends with a star is a prefix, and any other also stands for its page. */
#define FILES_HEADER_LISTING "Folder-Listing"
/* The directory's index has an access rule that the request has not passed. */
#define FILES_HEADER_PROTECTED_INDEX "Folder-Protected-Index"
/* Other paths may have other rules, so the file system must not accept another spelling of a name. */
#define FILES_HEADER_EXACT "Folder-Exact"
/* A sum of the following. Without a bit the helper sends less, never more, because a package upgrade replaces the helper before the
 * proxy. */
#define FILES_HEADER_MAY "Folder-May"
enum {
	FILES_MAY_GET_PAGE = 1, /* the path plus FILES_PAGE_ENDING */
	FILES_MAY_GET_OLD_INDEX = 2,
	FILES_MAY_GET_NOT_FOUND = 4,
	FILES_MAY_GET_SOURCE = 8, /* of PHP */
	/* The route has listings, but the value of FILES_HEADER_LISTING is too long to send. */
	FILES_LISTING_OVERFLOWS = 16,
};

/* In a response with an error, the name of its cause (causes.h). The proxy removes it. */
#define FILES_HEADER_CAUSE "Folder-Cause"

enum { FILES_PATH_SIZE = 4096 };

/* Decodes a path that starts with '/', and merges its slashes. Returns false if it is too long, or has
 * an invalid escape, a NUL, a backslash or an encoded slash. */
bool files_path_decode(struct span path, char ret[FILES_PATH_SIZE]);

/* Tests a decoded path for a segment that starts with a dot, other than a first ".well-known". */
bool files_path_is_hidden(const char *path);

/* Writes a decoded path or name with all but slashes and unreserved characters percent-encoded. */
void files_path_encode(struct wire_writer *w, struct span path);

#endif
