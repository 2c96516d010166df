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

struct config_text;

/* Reads `file` and expands environment variables.
 * Returns a reference, or NULL after adding to `errors`. */
struct config_text *config_text_read(const char *file, struct config_errors *errors);

/* Reads generated text, which has no access to the environment. `bytes` are the contents of `file`,
 * or NULL to read them from it. */
struct config_text *config_text_make(
	const char *file, const char *bytes, struct config_errors *errors);

/* Take and release a reference, on any thread. config_text_free() accepts NULL. */
struct config_text *config_text_use(struct config_text *t);
void config_text_free(struct config_text *t);

/* Return the input for libconfig, and its number of tokens. */
const char *config_text_string(const struct config_text *t);
size_t config_text_tokens(const struct config_text *t);

/* Returns the text as it was written. */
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
