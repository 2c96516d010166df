/* Checks a listener's `quic` key against its other settings and this system's libraries. */
#ifndef CONFIG_QUIC_H
#define CONFIG_QUIC_H

#include "config/config.h"
#include "config/reader/reader.h"

/* A format for the result of config_outdated_gnutls(). */
#define CONFIG_OUTDATED_GNUTLS                                                                     \
	"HTTP/3 is off, because it needs GnuTLS " HTTP3_GNUTLS                                     \
	" and this system has %s. Clients use HTTP/2 or HTTP/1.1"
/* Earlier versions fail if the header of a handshake message is split between frames. */
#define HTTP3_GNUTLS "3.7.5"

/* Returns the version of the installed GnuTLS if it is too old for this build's HTTP/3, or NULL. */
const char *config_outdated_gnutls(void);

/* Call it after the listener `s` has been read into `l`. */
void config_check_quic(
	struct config_reader *r, const config_setting_t *s, struct config_listener *l);

#endif
