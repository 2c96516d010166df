#include "config/shared/migrate.h"

#include "base/textfile.h"
#include "config/reader/tree.h"

#include <iconv.h>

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

struct span config_migrate_users(struct config_reader *r, struct span file)
{
	size_t left = file.n, room = file.n + file.n / 2;
	char *from = (char *)(uintptr_t)file.p, *text, *to;
	iconv_t converter;

	if (!textfile_is_utf16(file))
		return file;
	to = text = arena_alloc(r->scratch, room);
	converter = iconv_open("UTF-8", "UTF-16");
	if ((intptr_t)converter == -1)
		return file;
	iconv(converter, &from, &left, &to, &room);
	iconv_close(converter);
	return left == 0 ? span_of(text, (size_t)(to - text)) : file;
}
