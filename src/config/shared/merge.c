#include "config/shared/merge.h"

#include <string.h>

static config_setting_t *child(const config_setting_t *s, int i)
{
	return config_setting_get_elem(s, (unsigned)i);
}

static bool is_one_of(const char *name, const char *const *names)
{
	while (*names && !text_eq(name, *names))
		names++;
	return *names != NULL;
}

/* libconfig has no call that moves a setting, so it changes places with a new, empty one. */
static void move_child(config_setting_t *from, int i, config_setting_t *to)
{
	config_setting_t *moved = child(from, i);
	config_setting_t *empty =
		config_setting_add(to, config_setting_name(moved), CONFIG_TYPE_INT);

	to->value.list->elements[config_setting_length(to) - 1] = moved;
	moved->parent = to;
	from->value.list->elements[i] = empty;
	empty->parent = from;
}

bool config_settings_are_equal(const config_setting_t *a, const config_setting_t *b)
{
	if (!b || config_setting_type(a) != config_setting_type(b) ||
		config_setting_length(a) != config_setting_length(b))
		return false;
	for (int i = 0; i < config_setting_length(a); i++) {
		const char *key = config_setting_name(child(a, i));

		if (!config_settings_are_equal(
			    child(a, i), key ? config_member(b, key) : child(b, i)))
			return false;
	}
	return text_eq(config_setting_get_string(a), config_setting_get_string(b)) &&
	       config_setting_get_int64(a) == config_setting_get_int64(b) &&
	       config_setting_get_bool(a) == config_setting_get_bool(b) &&
	       config_setting_get_float(a) == config_setting_get_float(b);
}

/* Finds the entry among the first n of `list` that has the same name, or is equal. */
static config_setting_t *find_entry(const config_setting_t *list, int n, const config_setting_t *e)
{
	const config_setting_t *name = config_member(e, "name");

	for (int i = 0; i < n; i++)
		if (name ? config_settings_are_equal(name, config_member(child(list, i), "name"))
			 : config_settings_are_equal(e, child(list, i)))
			return child(list, i);
	return NULL;
}

static void merge_group(struct config_reader *r, config_setting_t *local, config_setting_t *shared);

static void merge_list(struct config_reader *r, config_setting_t *local, config_setting_t *shared)
{
	int n_shared = config_setting_length(shared);

	for (int i = 0; i < config_setting_length(local); i++) {
		config_setting_t *entry = child(local, i);
		config_setting_t *same = find_entry(shared, n_shared, entry);

		if (!same)
			move_child(local, i, shared);
		else if (!config_settings_are_equal(entry, same))
			merge_group(r, entry, same);
		else
			config_warning(r, entry,
				"is also in the shared file; remove it here, so that a later "
				"revision can change it");
	}
}

static void merge_setting(
	struct config_reader *r, config_setting_t *local, config_setting_t *shared)
{
	static const char *const joined[] = {
		"sites", "listeners", "backends", "middleware", "routes", "targets", NULL};
	const char *key = config_setting_name(local);
	/* Below the top level, `middleware` is a chain, whose order matters. */
	bool is_chain =
		text_eq(key, "middleware") && !config_setting_is_root(config_setting_parent(local));
	struct config_place other = config_place_of(r, shared);

	if (config_setting_is_group(local) && config_setting_is_group(shared))
		merge_group(r, local, shared);
	else if (config_setting_is_list(local) && config_setting_is_list(shared) &&
		 is_one_of(key, joined) && !is_chain)
		merge_list(r, local, shared);
	else if (!config_settings_are_equal(local, shared))
		config_error(r, local,
			"the shared file sets another value at %s:%u; set it in only one of them",
			other.file, other.line);
}

/* Moves into `shared` what only `local` has. */
static void merge_group(struct config_reader *r, config_setting_t *local, config_setting_t *shared)
{
	for (int i = 0; i < config_setting_length(local); i++) {
		config_setting_t *s = child(local, i);
		config_setting_t *same = config_member(shared, config_setting_name(s));

		if (s == shared)
			continue;
		if (same)
			merge_setting(r, s, same);
		else
			move_child(local, i, shared);
	}
}

bool config_shared_merge(struct config_reader *r, config_setting_t *root)
{
	config_setting_t *shared = config_member(root, CONFIG_SHARED_GROUP);

	merge_group(r, root, shared);
	if (r->errors->n_errors > 0)
		return false;
	for (int i = config_setting_length(root); i-- > 0;)
		if (child(root, i) != shared)
			config_setting_remove_elem(root, (unsigned)i);
	for (int i = 0; i < config_setting_length(shared); i++)
		if (!text_eq(config_setting_name(child(shared, i)), CONFIG_SHARED_GROUP))
			move_child(shared, i, root);
	config_setting_remove_elem(root, 0);
	return true;
}

void config_shared_keep_node_settings(config_setting_t *root)
{
	static const char *const removed[] = {"sites", "listeners", "backends", "middleware",
		"discovery", "acme", "dns_failover", "redis", "alerts", NULL};

	for (int i = config_setting_length(root); i-- > 0;)
		if (is_one_of(config_setting_name(child(root, i)), removed))
			config_setting_remove_elem(root, (unsigned)i);
}
