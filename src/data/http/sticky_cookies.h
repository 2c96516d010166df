/* Finds and decrypts a request's sticky cookies. Those that were issued under an alias of the backend
 * stay valid, so that a new first host moves no session. */
#ifndef DATA_HTTP_STICKY_COOKIES_H
#define DATA_HTTP_STICKY_COOKIES_H

#include "config/config.h"
#include "http/head.h"
#include "sticky/sticky.h"

/* A browser may send several cookies of one name, for different paths. Each costs decryption attempts. */
enum { STICKY_COOKIES_MAX = 4 };

/* Lists the values of the backend's cookie. If `b` is NULL or has none, any cookie of the right length
 * counts, because only the node that has the route knows the name. */
size_t sticky_cookies_list(const struct http_head *head, struct span bytes,
	const struct config_backend *b, struct span ret[STICKY_COOKIES_MAX]);

/* Decrypts a value. `secrets` may be NULL. */
bool sticky_cookies_open(const struct sticky *secrets, const struct config_backend *b,
	struct span value, struct sticky_contents *ret);

#endif
