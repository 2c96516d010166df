/* Reads the entries of cluster.track. */
#ifndef CONFIG_SCHEMA_TRACK_H
#define CONFIG_SCHEMA_TRACK_H

#include "config/reader/keys.h"

enum { CONFIG_TRACKS_MAX = 16 };

/* Fills a struct config_track from a group or a command string. */
void config_read_track(struct config_reader *r, const config_setting_t *s, void *to);

/* Reads a shell command into a const char *. */
void config_read_command(struct config_reader *r, const config_setting_t *s, void *to);

#endif
