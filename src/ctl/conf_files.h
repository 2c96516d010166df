/* Reads a node's configuration file and the files that it includes. It needs no access to other files and
 * accepts any text, so it works for every user, after a faulty edit, and while a named file is missing. */
#ifndef CTL_CONF_FILES_H
#define CTL_CONF_FILES_H

#include "ctl/conf_tokens.h"
#include "textbuf/textbuf.h"

struct conf_visitor {
	bool (*accept)(void *arg, const char *path); /* false skips the file */
	/* Sees each string value. `path` is the file that it names, if it is a path. */
	void (*string)(void *arg, const struct conf_token *t, const char *path);
	void *arg;
};

/* Reads the file at an absolute path. Returns the joined text, which the caller releases. */
struct textbuf conf_files_read(const char *path, const struct conf_visitor *visitor);

#endif
