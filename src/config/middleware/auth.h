/* Reads a route's `auth` group (HTTP basic authentication). */
#ifndef CONFIG_MIDDLEWARE_AUTH_H
#define CONFIG_MIDDLEWARE_AUTH_H

#include "config/config.h"
#include "config/reader/keys.h"

/* Fills the struct config_auth at `to`. */
void config_read_auth(struct config_reader *r, const config_setting_t *s, void *to);

/* Loads the user file that `s` names into the struct config_auth at `to`. */
void config_read_auth_users(struct config_reader *r, const config_setting_t *s, void *to);

#endif
