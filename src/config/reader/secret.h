/* Reads the secret in the file that a `*_file` key names. */
#ifndef CONFIG_READER_SECRET_H
#define CONFIG_READER_SECRET_H

#include "config/reader/reader.h"

/* What to remove from the secret's own line. Line endings and blank lines are always removed. */
enum config_secret_trim {
	SECRET_TRIM_NOTHING, /* any byte may be part of the secret */
	SECRET_TRIM_BOM,     /* the byte order mark, for ASCII that may have spaces */
	SECRET_TRIM_ALL,     /* all that textfile_normalize() removes, for a URL or token */
};

/* Returns the file's only line that is not blank, of 1 to `max` bytes, in r->arena. Otherwise
 * reports an error that omits the contents, and returns NULL. */
const char *config_read_secret_file(struct config_reader *r, const config_setting_t *s, size_t max,
	enum config_secret_trim trim);

/* Reads such a line into `ret`, which has max + 1 bytes. Returns NULL, or why that failed. */
const char *config_load_secret(
	const char *path, size_t max, enum config_secret_trim trim, char *ret);

#endif
