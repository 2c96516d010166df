/* Reads a configuration file and its includes into one text, and maps each line back to its file.
 *
 * `@include "FILE"` is on a line of its own. FILE is relative to the including file and may be a glob
 * pattern, whose matches are read in byte order. Includes are expanded here because libconfig 1.5 has no
 * patterns and searches the working directory. */
#ifndef CONFIG_READER_TEXT_H
#define CONFIG_READER_TEXT_H

#include "base/span.h"
#include "config/reader/errors.h"

enum {
	CONFIG_TEXT_MAX = 4 << 20, /* bytes in all files together */
	CONFIG_INCLUDES_MAX = 10,  /* depth of nested includes */
	CONFIG_FILES_MAX = 10000,  /* included files in all */
};

/* The top-level group in which libconfig finds the settings of a shared file. */
#define CONFIG_SHARED_GROUP "**shared"

struct config_text;
struct revision_content;
struct revision_file;

/* Reads `file` and expands environment variables.
 * Returns a reference, or NULL after adding to `errors`. */
struct config_text *config_text_read(const char *file, struct config_errors *errors);

/* Reads generated text, which has no access to the environment or to other files. `bytes` are the
 * contents of `file`. */
struct config_text *config_text_make(
	const char *file, const char *bytes, struct config_errors *errors);

/* Returns a new text that continues `base` with a file, or NULL after adding to `errors`. */
struct config_text *config_text_include(
	struct config_text *base, const char *file, struct config_errors *errors);

/* Likewise for the first file of a revision, which messages call `name`. Copies the revision's other
 * files as attachments. `name` starts with the file's path, and the rest of it also follows the name
 * of each included file. */
struct config_text *config_text_add_shared(struct config_text *base, const char *name,
	const struct revision_content *content, struct config_errors *errors);

/* Return the text without its shared file, and the text of config_text_read(). Both live as long as t. */
struct config_text *config_text_local(struct config_text *t);
struct config_text *config_text_main(struct config_text *t);

/* Returns whether a line is in the shared file. */
bool config_text_is_shared(const struct config_text *t, unsigned order);

/* Returns the attachment with this path, or NULL. It lives as long as t. */
const struct revision_file *config_text_attachment(const struct config_text *t, const char *path);

/* Take and release a reference, on any thread. config_text_free() accepts NULL. */
struct config_text *config_text_use(struct config_text *t);
void config_text_free(struct config_text *t);

/* Return the input for libconfig, and its number of tokens. */
const char *config_text_string(const struct config_text *t);
size_t config_text_tokens(const struct config_text *t);

/* Returns the text as it was written, without the files that were added to it later. */
const char *config_text_source(const struct config_text *t);

/* Return the origin and the contents of a line. `order` counts from 1 through the whole text and is
 * clamped to it. The results live as long as t. */
struct config_place config_text_place(const struct config_text *t, unsigned order);
struct span config_text_line(const struct config_text *t, unsigned order);

/* Returns whether the value of a key on that line was written as several adjacent strings. */
bool config_text_is_joined(const struct config_text *t, unsigned order, const char *key);

/* Returns the name of an environment variable within `value`, whose key is on that line, or NULL. */
const char *config_text_variable(const struct config_text *t, unsigned order, const char *value);

/* Returns the list of all uses of environment variables. */
const struct config_expansion *config_text_expansions(const struct config_text *t);

#endif
