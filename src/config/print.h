/* Prints the effective configuration, for --print-config. */
#ifndef CONFIG_PRINT_H
#define CONFIG_PRINT_H

#include "config/reader/keys.h"

/* Adds a setting for each key that `group` lacks, with the value that the struct `to` holds. The
 * schema's later checks drop the ones that they object to. */
void config_add_defaults(struct config_reader *r, const config_setting_t *group,
	const struct config_key *keys, void *to);

/* Prints a tree that has been read, with its secrets masked. */
void config_print_tree(struct config_reader *r, const config_setting_t *root, FILE *out);

/* Reports each string in or below `s` that has a mask from config_print_tree(). Such a value would
 * work as a publicly known secret. */
void config_refuse_masks(struct config_reader *r, const config_setting_t *s);

/* Returns a flag for each byte of a string setting that is part of a credential, in r->scratch. Returns
 * NULL if it can have none. */
const bool *config_secret_bytes(struct config_reader *r, const config_setting_t *s);

#endif
