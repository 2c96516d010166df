#include "config/shared/missing_files.h"

#include "config/shared.h"

#include <dirent.h>
#include <errno.h>
#include <string.h>

struct missing {
	struct config_reader *r;
	struct config_index seen;
	size_t n;
	char paths[4096];
};

/* The other paths are those of logs and sockets, which need not exist. */
static bool is_input(const config_setting_t *s)
{
	static const char *const keys[] = {"certificates", "certificate", "key", "ca", "client_ca",
		"client_crl", "import", "program", NULL};

	while (!config_setting_name(s))
		s = config_setting_parent(s);
	for (const char *const *key = keys; *key; key++)
		if (text_eq(config_setting_name(s), *key))
			return true;
	return text_ends(config_setting_name(s), "_file");
}

/* An empty directory counts, because the package creates the one for certificates. */
static bool is_missing(const char *path)
{
	DIR *dir = opendir(path);
	const struct dirent *entry;

	if (!dir)
		return errno == ENOENT;
	while ((entry = readdir(dir)) && entry->d_name[0] == '.')
		continue;
	closedir(dir);
	return !entry;
}

static void collect(struct missing *m, const config_setting_t *s, const config_setting_t *except)
{
	const struct config_note *note = s ? config_setting_get_hook(s) : NULL;

	if (s == except)
		return;
	if (note && note->path && config_is_shared(m->r, s) && is_input(s) &&
		config_index_find(&m->seen, 0, span_str(note->path)) == CONFIG_INDEX_NONE &&
		is_missing(note->path)) {
		const char *variable = config_variable_in(m->r, s); /* its value may be a secret */
		size_t used = strlen(m->paths);

		config_index_add(&m->seen, 0, span_str(note->path), 0);
		snprintf(m->paths + used, sizeof(m->paths) - used, "%s%s", m->n++ > 0 ? ", " : "",
			variable ? arena_printf(m->r->scratch, "a path from ${%s}", variable)
				 : note->path);
	}
	for (int i = 0; i < config_setting_length(s); i++)
		collect(m, config_setting_get_elem(s, (unsigned)i), except);
}

void config_shared_list_missing_files(struct config_reader *r, const config_setting_t *root)
{
	const config_setting_t *alerts = config_member(root, "alerts");
	struct missing m = {.r = r, .seen.arena = r->scratch};

	collect(&m, root, alerts);
	if (m.n > 0) /* the files of alerts alone may not be why the load failed */
		collect(&m, alerts, NULL);
	if (m.n > 1)
		config_errors_add(r->errors, CONFIG_ERROR,
			(struct config_place){.file = r->config->file, .is_shared = true},
			"the revision of %s needs %zu files that the node lacks: %s",
			r->config->shared->name, m.n, m.paths);
}
