#include "config/shared/migrate.h"

#include "config/reader/tree.h"

static const struct {
	const char *group; /* or the list that holds the group */
	const char *old, *key;
} renamed[] = {
	{"auto_ban", "within", "per"},
	{"dns", "resolvers", "nameservers"},
	{"ports", "from", "allow"},
};

static void rename_keys(struct config_reader *r, const config_setting_t *s, const char *name)
{
	for (size_t i = 0; i < sizeof(renamed) / sizeof(renamed[0]); i++) {
		config_setting_t *old = config_member(s, renamed[i].old);

		if (old && text_eq(name, renamed[i].group) && !config_member(s, renamed[i].key))
			tree_rename(r, old, renamed[i].key);
	}
	for (int i = 0; i < config_setting_length(s); i++) {
		const config_setting_t *child = config_setting_get_elem(s, (unsigned)i);

		rename_keys(
			r, child, config_setting_is_group(s) ? config_setting_name(child) : name);
	}
}

void config_migrate_keys(struct config_reader *r, const config_setting_t *root)
{
	rename_keys(r, config_member(root, CONFIG_SHARED_GROUP), NULL);
}
