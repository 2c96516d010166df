#include "config-build.h"

#include "ctl/shared/key_settings.h"

#include "ctl/conf_files.h"

#include <stdio.h>

struct reading {
	key_settings_accept_fn *accept;
	void *arg;
	struct key_settings *settings;
};

static bool accepts(void *arg, const char *path)
{
	const struct reading *r = arg;

	return r->accept(r->arg, path);
}

static void take_path(void *arg, const struct conf_token *t, const char *path)
{
	struct key_settings *s = ((struct reading *)arg)->settings;

	if (conf_is_one_of(t->section, " cluster ") && conf_is_one_of(t->key, " keys tls_keys "))
		snprintf(conf_is_one_of(t->key, " keys ") ? s->keys : s->tls_keys, PATH_MAX, "%s",
			path);
}

bool key_settings_read(
	const char *path, key_settings_accept_fn *accept, void *arg, struct key_settings *settings)
{
	struct reading r = {accept, arg, settings};
	struct textbuf joined =
		conf_files_read(path, &(struct conf_visitor){accepts, take_path, &r});

	admin_list_read(span_of(joined.buf, joined.failed ? 0 : joined.len), &settings->admins);
	settings->admins.setting = (struct span){0};
	textbuf_release(&joined);
	return settings->admins.n > 0;
}
