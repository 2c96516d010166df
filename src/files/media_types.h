/* The built-in table of media types. Pure. */
#ifndef FILES_MEDIA_TYPES_H
#define FILES_MEDIA_TYPES_H

#include <stdbool.h>

struct files_media_type {
	const char *name; /* the Content-Type */
	bool is_generated; /* builds rewrite such files under the same name: HTML, CSS, JavaScript and JSON */
};

/* Returns the type for a path's extension, in any letter case, or for a well-known name without one. */
struct files_media_type files_media_type(const char *path);

#endif
