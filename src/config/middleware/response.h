/* Reads the status and media type of a configured response. */
#ifndef CONFIG_MIDDLEWARE_RESPONSE_H
#define CONFIG_MIDDLEWARE_RESPONSE_H

#include "config/reader/keys.h"

/* Read the status of a redirect, or of a response with a body, into a uint16_t. */
config_read_fn config_read_redirect_status, config_read_respond_status;

/* Reads a media type into a const char *. */
config_read_fn config_read_media_type;

#endif
