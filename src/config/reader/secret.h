/* Reads the secret in the file that a `*_file` key names. */
#ifndef CONFIG_READER_SECRET_H
#define CONFIG_READER_SECRET_H

#include "config/reader/reader.h"

/* Returns the file's only line, of 1 to `max` bytes without its line ending, in r->arena. Otherwise
 * reports an error that omits the contents, and returns NULL. */
const char *config_read_secret_file(struct config_reader *r, const config_setting_t *s, size_t max);

/* Reads such a line into `ret`, which has max + 1 bytes. Returns NULL, or why that failed. */
const char *config_load_secret(const char *path, size_t max, char *ret);

#endif
