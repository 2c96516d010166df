/* Reads the `anycast` group. */
#ifndef CONFIG_SCHEMA_ANYCAST_H
#define CONFIG_SCHEMA_ANYCAST_H

#include "config/reader/keys.h"

extern const struct config_key config_anycast_keys[];

/* Fills a struct config_anycast. Call it after `cluster` has been read. */
config_read_fn config_read_anycast;

#endif
