#include "config-build.h"

#include "config/shared/local_keys.h"

#include "config/load.h"
#include "config/restart.h"
#include "config/shared/merge.h"
#include "config/value.h"

#include <grp.h>
#include <pwd.h>
#include <unistd.h>

/* One group of the schema, in the shared file and on this node. */
struct level {
	const struct config_key *keys;
	const char *prefix; /* of its keys in messages */
	config_setting_t *shared;
	const config_setting_t *local; /* may be NULL */
	const void *running;	       /* its struct; NULL at a start */
	bool is_local;		       /* all its keys are */
};

/* Without `user` the daemon keeps its account, and without `group` it takes that of its user. */
void config_shared_find_account(struct config_reader *r)
{
	struct config *c = r->config;
	const struct passwd *user;
	const struct group *group;

	if (r->running && r->running->shared) {
		c->account_user = arena_strdup(r->arena, r->running->account_user);
		c->account_group = arena_strdup(r->arena, r->running->account_group);
	} else if (!r->running) {
		user = c->user ? getpwnam(c->user) : getpwuid(geteuid());
		group = user && !c->group ? getgrgid(user->pw_gid) : NULL;
		c->account_user = arena_strdup(r->arena, user ? user->pw_name : "");
		c->account_group = arena_strdup(r->arena, group ? group->gr_name : "");
	}
}

static bool is_default_account(const struct config *c, const char *key, const char *name)
{
	return name && name[0] &&
	       ((text_eq(key, "user") && text_eq(name, c->account_user)) ||
		       (text_eq(key, "group") && text_eq(name, c->account_group)));
}

/* Compares a setting with the value in effect, which may be a default. */
static bool is_in_effect(struct config_reader *r, const struct level *l, const struct config_key *k,
	const config_setting_t *s)
{
	const char *text = config_setting_get_string(s);
	char buf[CONFIG_SHOW_MAX];
	unsigned mode;

	if (!l->running || k->keys || k->type == CONFIG_LIST ||
		(k->applied_by == CONFIG_BY_RELOAD && k->type != CONFIG_FLAG &&
			k->type != CONFIG_CHOICE))
		return false;
	if (l->running == r->running && is_default_account(r->running, k->name, text))
		return true;
	if (config_setting_type(s) == CONFIG_TYPE_BOOL)
		text = config_setting_get_bool(s) ? "true" : "false";
	else if (config_setting_type(s) == CONFIG_TYPE_INT)
		text = arena_printf(r->scratch, "%d", config_setting_get_int(s));
	else if (text && text_eq(k->name, "socket_mode") && config_file_mode(text, &mode))
		text = arena_printf(r->scratch, "%04o", mode);
	if (text_eq(k->name, "workers") && text_eq(text, "0"))
		return !config_member(l->local, k->name);
	return text && text_eq(text, config_value_of(k, l->running, buf));
}

static void report(
	struct config_reader *r, const struct level *l, const config_setting_t *s, bool is_new)
{
	config_errors_add(r->errors, is_new ? CONFIG_ERROR : CONFIG_WARNING, config_place_of(r, s),
		"%s%s: differs from this node's own setting, which a shared file cannot change; "
		"remove it here, and set it in each node's own file",
		l->prefix, config_setting_name(s));
}

static void drop_keys(struct config_reader *r, const struct level *l, bool is_new)
{
	for (const struct config_key *k = l->keys; k->name; k++) {
		config_setting_t *s = config_member(l->shared, k->name);
		const config_setting_t *own = config_member(l->local, k->name);
		bool is_local = l->is_local || k->applied_by != CONFIG_BY_RELOAD;

		if (!s)
			continue;
		if (k->keys && config_setting_is_group(s) && (own || !is_local))
			drop_keys(r,
				&(struct level){k->keys,
					arena_printf(r->scratch, "%s%s.", l->prefix, k->name), s,
					own,
					l->running ? (const char *)l->running + k->offset : NULL,
					is_local},
				is_new);
		else if (is_local && (own || l->running) && !config_settings_are_equal(s, own) &&
			 !is_in_effect(r, l, k, s))
			report(r, l, s, is_new);
		if (is_local)
			config_setting_remove_elem(l->shared, (unsigned)config_setting_index(s));
	}
	/* What remains of a local group is misspelt. */
	for (int i = 0; l->is_local && i < config_setting_length(l->shared); i++) {
		const config_setting_t *s = config_setting_get_elem(l->shared, (unsigned)i);

		if (!config_settings_are_equal(s, config_member(l->local, config_setting_name(s))))
			report(r, l, s, is_new);
	}
}

bool config_shared_drop_local_keys(struct config_reader *r, config_setting_t *root, bool is_new)
{
	drop_keys(r,
		&(struct level){config_keys, "", config_member(root, CONFIG_SHARED_GROUP), root,
			r->running, false},
		is_new);
	return r->errors->n_errors == 0;
}
