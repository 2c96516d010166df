/* Reads the `cluster` group. */
#ifndef CONFIG_SCHEMA_CLUSTER_H
#define CONFIG_SCHEMA_CLUSTER_H

#include "config/config.h"
#include "config/reader/keys.h"

extern const struct config_key config_cluster_keys[];

/* Fills a struct config_cluster. */
void config_read_cluster(struct config_reader *r, const config_setting_t *s, void *to);

#endif
