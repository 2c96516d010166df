/* Tells the author of an unknown key what to write instead, and where. */
#ifndef CONFIG_READER_UNKNOWN_H
#define CONFIG_READER_UNKNOWN_H

#include "config/reader/keys.h"

/* Reports the setting `s`, whose group has the table `keys`. */
void config_refuse_unknown(
	struct config_reader *r, const config_setting_t *s, const struct config_key *keys);

/* Reports a value that stands where a group with the table `keys` belongs. */
void config_refuse_non_group(
	struct config_reader *r, const config_setting_t *s, const struct config_key *keys);

#endif
