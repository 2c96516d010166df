/* The format of CLUSTER_ITEM_BAN. The key is a network, "192.0.2.0/24". The value is the
 * duration in milliseconds and a reason, "7200000 too many failed logins". Expiry is replicated
 * as time remaining, so clocks need not agree. */
#ifndef CONTROL_SECURITY_BANS_ITEM_H
#define CONTROL_SECURITY_BANS_ITEM_H

#include "base/span.h"
#include "control/cluster/kinds.h"
#include "net/addr.h"

#include <stdbool.h>
#include <stdint.h>

enum { BAN_KEY_MAX = ADDR_TEXT_MAX + 4, BAN_REASON_MAX = 200, BAN_VALUE_MAX = BAN_REASON_MAX + 24 };

/* Formats a network, always with its prefix length. */
const char *ban_key_format(const struct addr_prefix *p, char buf[BAN_KEY_MAX]);
bool ban_key_parse(struct span key, struct addr_prefix *ret);

/* The reason of an automatic ban starts with this. */
#define BAN_AUTOMATIC "auto_ban: "

struct ban_value {
	uint64_t for_ms; /* 0 for a permanent ban */
	char reason[BAN_REASON_MAX + 1];
};
const char *ban_value_format(const struct ban_value *v, char buf[BAN_VALUE_MAX]);
bool ban_value_parse(struct span value, struct ban_value *ret);

/* Parses "2h", "90m", "7200s" or plain seconds. Rejects zero. */
bool ban_duration(const char *word, uint64_t *ret_ms);

#endif
