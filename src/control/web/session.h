/* Session tokens of signed-in dashboard users. A token is "EXPIRY.SIGNATURE.USER" with the last two
 * in hex. The signature also covers the user's password hash, so changing or removing the user ends
 * the session. The node stores only sign-outs. No I/O; any thread. */
#ifndef CONTROL_WEB_SESSION_H
#define CONTROL_WEB_SESSION_H

#include "config/users.h"

#include <stdint.h>

enum {
	SESSION_KEY_BYTES = 32,
	SESSION_S = 3600,
	SESSION_USER_MAX = 256, /* bytes */
	SESSION_TOKEN_SIZE = 96 + 2 * SESSION_USER_MAX,
};

struct session {
	uint64_t expires_s;
	uint8_t user[SESSION_USER_MAX];
	size_t user_n;
};

/* Writes the token for a user whose password matched `hash`. */
void session_write(const struct session *s, const char *hash, const uint8_t key[SESSION_KEY_BYTES],
	char ret[SESSION_TOKEN_SIZE]);

/* Returns false if the token is malformed, forged or expired, or its user has changed. */
bool session_read(struct span token, const struct users *users,
	const uint8_t key[SESSION_KEY_BYTES], uint64_t now_s, struct session *ret);

#endif
