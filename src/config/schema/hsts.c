#include "config/schema/hsts.h"

#include "config/config.h"
#include "config/reader/units.h"

#include <inttypes.h>

struct hsts {
	uint64_t max_age_ms;
	bool include_subdomains, preload;
};

static const struct config_key hsts_keys[] = {
	CONFIG_KEY_DURATION("max_age", hsts, max_age_ms, 0, CONFIG_DURATION_MAX_MS),
	CONFIG_KEY("include_subdomains", CONFIG_FLAG, hsts, include_subdomains),
	CONFIG_KEY("preload", CONFIG_FLAG, hsts, preload),
	{0},
};

void config_read_hsts(struct config_reader *r, const config_setting_t *s, void *to)
{
	static const struct config_key duration = CONFIG_KEY_DURATION(
		"hsts", hsts, max_age_ms, 0, CONFIG_DURATION_MAX_MS, .can_be_off = true);
	struct hsts h = {.max_age_ms = 365 * (uint64_t)CONFIG_DAY_MS};
	const char **value = to;

	if (config_setting_is_group(s))
		config_read_group(r, s, hsts_keys, &h);
	else if (config_boolean(s) <= 0)
		config_read_key(r, s, &duration, &h);
	/* Only the group can send max-age=0, which makes browsers forget the host (RFC 6797 6.1.1). */
	if (h.max_age_ms == 0 && !config_setting_is_group(s))
		*value = "";
	else
		*value = arena_printf(r->arena, "max-age=%" PRIu64 "%s%s", h.max_age_ms / 1000,
			h.include_subdomains ? "; includeSubDomains" : "",
			h.preload ? "; preload" : "");
}

const char *config_show_no_hsts(const void *member, char buf[CONFIG_SHOW_MAX])
{
	(void)member;
	(void)buf;
	return "off";
}
