#include "config/restart.h"

#include "base/bug.h"
#include "config/load.h"

#include <stdio.h>
#include <stdlib.h>

static const void *member_of(const struct config_key *k, const void *group)
{
	return (const char *)group + k->offset;
}

/* Returns a key's value as a string, or NULL if it is not set. A group is set if its first key with
 * an `applied_by` flag is. */
static const char *value_of(
	const struct config_key *k, const void *group, char buf[CONFIG_SHOW_MAX])
{
	const void *member = member_of(k, group);
	const struct config_word *word = k->words;
	const struct config_key *first = k->keys;

	if (k->show)
		return k->show(member, buf);
	if (first) {
		while (first->applied_by == CONFIG_BY_RELOAD)
			first++;
		return value_of(first, member, buf) ? "set" : NULL;
	}
	switch (k->type) {
	case CONFIG_FLAG:
		return *(const bool *)member ? "true" : "false";
	case CONFIG_CHOICE:
		while (word->value != *(const int *)member)
			word++;
		return word->name;
	case CONFIG_NUMBER:
		BUG_ON(k->size != sizeof(unsigned));
		snprintf(buf, CONFIG_SHOW_MAX, "%u", *(const unsigned *)member);
		return buf;
	default:
		BUG_ON(k->type != CONFIG_NAME && k->type != CONFIG_PATH && k->type != CONFIG_TEXT &&
			k->type != CONFIG_OWN);
		return *(const char *const *)member;
	}
}

const char *config_value_of(
	const struct config_key *k, const void *group, char buf[CONFIG_SHOW_MAX])
{
	return value_of(k, group, buf);
}

/* --- reload --- */

/* `at` is the key's setting, or the nearest enclosing one that the file has. Returns false after an
 * error. */
static bool check_key(struct config_reader *r, const config_setting_t *at,
	const struct config_key *k, const void *running, const void *next)
{
	char buf[CONFIG_SHOW_MAX], next_buf[CONFIG_SHOW_MAX], quoted[CONFIG_QUOTED_MAX];
	const char *value = value_of(k, running, buf);
	bool is_named = text_eq(config_setting_name(at), k->name);
	const char *next_value = value_of(k, next, next_buf);

	/* A reload may change the elements of a list, but not whether it has any. */
	if (k->type == CONFIG_LIST ? !value[0] == !next_value[0] : text_eq(value, next_value))
		return true;
	if (k->type == CONFIG_LIST)
		value = value[0] ? "not empty" : "empty";
	else if (value && !k->keys && k->type != CONFIG_NUMBER && k->type != CONFIG_FLAG)
		value = config_quoted(value, quoted);
	config_error(r, at,
		"%s%scannot be changed by a reload (currently %s); restore it or restart%s",
		is_named ? "" : k->name, is_named ? "" : " ", value ? value : "not set",
		k->applied_by == CONFIG_BY_UPGRADE ? ", or do a hot upgrade" : "");
	return false;
}

static void check_group(struct config_reader *r, const config_setting_t *group,
	const struct config_key *keys, const void *running, const void *next)
{
	for (const struct config_key *k = keys; k->name; k++) {
		const config_setting_t *s = config_setting_get_member(group, k->name);

		if (k->applied_by != CONFIG_BY_RELOAD &&
			!check_key(r, s ? s : group, k, running, next))
			continue;
		if (k->keys)
			check_group(r, s ? s : group, k->keys, member_of(k, running),
				member_of(k, next));
	}
}

void config_check_reload(struct config_reader *r, const config_setting_t *root)
{
	check_group(r, root, config_keys, r->running, r->config);
}

/* --- hot upgrade --- */

/* Serializes a group's keys that only a restart applies. The other process of a hot upgrade compares
 * this string with its own, so it must not change for a configuration that loads today. */
static json_t *group_json(const struct config_key *keys, const void *group)
{
	char buf[CONFIG_SHOW_MAX], *text = NULL;
	size_t n;
	FILE *out = open_memstream(&text, &n);
	json_t *json;

	for (const struct config_key *k = keys; out && k->name; k++) {
		const char *value;

		if (k->applied_by != CONFIG_BY_RESTART)
			continue;
		value = value_of(k, group, buf);
		if (!value && text_eq(k->name, "advertise"))
			continue; /* the string has this key only if it is set */
		if (k->type == CONFIG_LIST)
			fputs(value, out);
		else if (k->type == CONFIG_CHOICE)
			fprintf(out, "%s %d\n", k->name, *(const int *)member_of(k, group));
		else if (k->type != CONFIG_FLAG)
			fprintf(out, "%s %s\n", k->name, value ? value : "nothing");
		else if (text_eq(value, "true"))
			fprintf(out, "%s\n", k->name);
	}
	json = out && fclose(out) == 0 ? json_string(text) : NULL;
	free(text);
	return json;
}

json_t *config_restart_settings(const struct config *config)
{
	json_t *all = json_object();
	char buf[CONFIG_SHOW_MAX];

	for (const struct config_key *k = config_keys; k->name; k++) {
		const char *value =
			k->applied_by == CONFIG_BY_RESTART ? value_of(k, config, buf) : NULL;
		json_t *json;

		if (!value)
			continue;
		if (k->keys)
			json = group_json(k->keys, member_of(k, config));
		else if (k->type == CONFIG_NUMBER)
			json = json_integer(*(const unsigned *)member_of(k, config));
		else
			json = json_string(value);
		if (json_object_set_new(all, k->name, json) < 0) {
			json_decref(all);
			return NULL;
		}
	}
	return all;
}

bool config_check_upgrade(
	const struct config *running, const json_t *hello, char *why, size_t why_size)
{
	json_t *ours = config_restart_settings(running);
	bool same = ours != NULL;

	snprintf(why, why_size, "out of memory");
	for (const struct config_key *k = config_keys; same && k->name; k++) {
		const json_t *value = json_object_get(ours, k->name);

		same = !value || json_equal(value, json_object_get(hello, k->name));
		if (!same)
			snprintf(why, why_size,
				"an upgrade cannot change `%s`%s: restart instead%s", k->name,
				k->keys ? " settings" : "",
				k->keys ? ", or reload first if only the VIPs changed" : "");
	}
	json_decref(ours);
	return same;
}
