/* Lets a middleware count a refusal for auto_ban after the request has ended. */
#ifndef DATA_MIDDLEWARE_AUTO_BAN_H
#define DATA_MIDDLEWARE_AUTO_BAN_H

#include "data/http/middleware.h"

/* Distinct rules. They are valid while the request's generation is pinned. */
struct auto_ban_rules {
	size_t n;
	const struct config_auto_ban *all[2 * CONFIG_CHAIN_MAX];
};

/* Finds the rules that count `status` and precede the running request hook, whose type is `hooks`.
 * If the hook is borrowed, the rules of both routes apply. */
void auto_ban_find_rules(const struct middleware_call *call, const struct middleware_hooks *hooks,
	unsigned status, struct auto_ban_rules *ret);

#endif
