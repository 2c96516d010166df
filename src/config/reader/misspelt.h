/* Keeps a misspelt key from causing further errors, which would come first and hide it. */
#ifndef CONFIG_READER_MISSPELT_H
#define CONFIG_READER_MISSPELT_H

#include "config/reader/reader.h"

/* Tests whether the group has a key much like `key`, or another proxy's name for it. It is false until an
 * error has been reported, so it cannot make a file valid. */
bool config_is_misspelt(
	const struct config_reader *r, const config_setting_t *group, const char *key);

#endif
