/* Parses single values of particular keys. The functions are pure. */
#ifndef CONFIG_VALUE_H
#define CONFIG_VALUE_H

#include "config/config.h"
#include "config/reader/keys.h"
#include "config/reader/units.h"

/* Returns the NAME of "header:NAME", or NULL if the string has another form. */
const char *config_header_selector(const char *text);

/* Parses "200", "200-299" or "2xx". Statuses range from 100 to 599. */
bool config_status_range(const char *text, struct config_status_range *ret);

/* Format a uint16_t status, and a struct config_status_range. */
config_show_fn config_show_status, config_show_status_range;

/* Parses three or four octal digits, such as "0660". */
bool config_file_mode(const char *text, unsigned *ret_mode);

#endif
