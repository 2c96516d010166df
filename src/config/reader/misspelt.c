#include "config/reader/misspelt.h"

#include "base/nearest.h"
#include "config/reader/written.h"
#include "keydoc/synonyms.h"

static bool is_synonym(const config_setting_t *group, const char *name, const char *key)
{
	struct config_key_path path = config_key_path(group);
	const struct keydoc *doc = config_key_above(&path, 0), *meant = keydoc_child(doc, key);
	const struct keydoc_synonym *row = keydoc_next_synonym(NULL, doc, name);

	return row && meant && text_eq(row->path, meant->path);
}

bool config_is_misspelt(
	const struct config_reader *r, const config_setting_t *group, const char *key)
{
	if (r->errors->n_errors == 0 || !config_setting_is_group(group))
		return false;
	for (int i = 0; i < config_setting_length(group); i++) {
		const config_setting_t *s = config_setting_get_elem(group, (unsigned)i);
		struct nearest near = nearest_to(config_setting_name(s));

		nearest_try(&near, key);
		if (near.best || is_synonym(group, config_setting_name(s), key))
			return true;
	}
	return false;
}
