/* Collects the configured secrets, which a server may repeat in its responses. */
#ifndef CONFIG_SECRETS_H
#define CONFIG_SECRETS_H

#include "config/reader/reader.h"

/* Fills r->config->secrets. Call it after the discovered services have been added. */
void config_collect_secrets(struct config_reader *r, const config_setting_t *root);

#endif
