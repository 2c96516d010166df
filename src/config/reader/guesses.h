/* Translates values that are written as for another proxy, so that the line in an error means what its
 * author meant. The strings live in r->scratch. */
#ifndef CONFIG_READER_GUESSES_H
#define CONFIG_READER_GUESSES_H

#include "config/reader/reader.h"
#include "keydoc/keydoc.h"

/* Returns the line that gives `key` the value of `s`, such as the rate "10/s", or else NULL. */
const char *config_guessed_line(
	struct config_reader *r, const config_setting_t *s, const struct keydoc *key);

/* `s` is an unknown key, or should have been a group. Reports it and returns true if it is
 * tls = "internal", or a status beside `redirect`. */
bool config_refuse_guess(
	struct config_reader *r, enum config_severity severity, const config_setting_t *s);

#endif
