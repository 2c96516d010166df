/* Finds route conditions that would not do what they appear to. */
#ifndef CONFIG_ROUTING_CHECK_H
#define CONFIG_ROUTING_CHECK_H

#include "config/reader/reader.h"
#include "config/route.h"

/* Call this once the whole file has been read without errors. */
void config_check_conditions(struct config_reader *r, const config_setting_t *root);

#endif
