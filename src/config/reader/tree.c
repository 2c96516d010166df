#include "config/reader/tree.h"

#include <string.h>

config_setting_t *tree_element(const config_setting_t *list, unsigned i)
{
	return list && config_setting_is_list(list) ? config_setting_get_elem(list, i) : NULL;
}

/* Removes the value of a setting and returns it. libconfig has no call that moves a setting. */
static config_setting_t take(struct config_reader *r, config_setting_t *s)
{
	config_setting_t value = *s;

	value.line = config_place_of(r, s).order;
	s->type = CONFIG_TYPE_NONE;
	memset(&s->value, 0, sizeof(s->value));
	return value;
}

static config_setting_t *put(config_setting_t *parent, const char *key, config_setting_t value)
{
	config_setting_t *s = config_add(parent, key, value.type);

	s->value = value.value;
	s->line = value.line;
	for (int i = 0; i < config_setting_length(s); i++)
		config_setting_get_elem(s, (unsigned)i)->parent = s;
	return s;
}

void tree_enclose(struct config_reader *r, config_setting_t *s, const char *key)
{
	config_setting_t value = take(r, s);

	s->type = key ? CONFIG_TYPE_GROUP : CONFIG_TYPE_LIST;
	s->line = value.line;
	s = put(s, key, value);
	if (key)
		config_note(r, s)->is_unwritten = true;
}

void tree_wrap(struct config_reader *r, config_setting_t *s, const char *key)
{
	if (s && config_setting_is_scalar(s))
		tree_enclose(r, s, key);
}

void tree_make_group(config_setting_t *s)
{
	if (s->type == CONFIG_TYPE_STRING)
		config_setting_set_string(s, NULL);
	memset(&s->value, 0, sizeof(s->value));
	s->type = CONFIG_TYPE_GROUP;
}

void tree_set_default(
	struct config_reader *r, config_setting_t *group, const char *key, const char *text)
{
	if (config_member(group, key))
		return;
	config_setting_set_string(config_add(group, key, CONFIG_TYPE_STRING), text);
	config_note(r, config_member(group, key))->origin = group;
}

config_setting_t *tree_append(struct config_reader *r, config_setting_t *parent, const char *key,
	const config_setting_t *origin)
{
	config_setting_t *list = config_member(parent, key);

	if (!list)
		list = config_add(parent, key, CONFIG_TYPE_LIST);
	if (!config_setting_is_list(list))
		return NULL;
	return tree_insert(r, list, (unsigned)config_setting_length(list), origin);
}

config_setting_t *tree_insert(struct config_reader *r, config_setting_t *list, unsigned at,
	const config_setting_t *origin)
{
	config_setting_t *group = config_add(list, NULL, CONFIG_TYPE_GROUP);
	config_setting_t **all = list->value.list->elements;

	memmove(all + at + 1, all + at,
		(list->value.list->length - 1 - at) * sizeof(config_setting_t *));
	all[at] = group;
	group->line = origin->line;
	config_note(r, group)->origin = origin;
	return group;
}

static config_setting_t *duplicate(const config_setting_t *s, const config_setting_t *to)
{
	config_setting_t *copy = config_add(
		to, config_setting_is_group(to) ? config_setting_name(s) : NULL, s->type);

	copy->line = s->line;
	if (s->type == CONFIG_TYPE_STRING)
		config_setting_set_string(copy, config_setting_get_string(s));
	else if (config_setting_is_scalar(s))
		copy->value = s->value;
	for (int i = 0; i < config_setting_length(s); i++)
		duplicate(config_setting_get_elem(s, (unsigned)i), copy);
	return copy;
}

void tree_copy(struct config_reader *r, const config_setting_t *s, config_setting_t *to)
{
	*config_note(r, duplicate(s, to)) = (struct config_note){.origin = s, .is_dropped = true};
}

void tree_move(struct config_reader *r, config_setting_t *s, config_setting_t *to)
{
	put(to, config_setting_name(s), take(r, s));
	config_setting_remove(config_setting_parent(s), config_setting_name(s));
}

void tree_rename(struct config_reader *r, config_setting_t *s, const char *key)
{
	put(config_setting_parent(s), key, take(r, s));
	config_setting_remove(config_setting_parent(s), config_setting_name(s));
}

const char *tree_first(struct config_reader *r, const config_setting_t *s)
{
	const char *text =
		s ? config_scalar_text(r, tree_element(s, 0) ? tree_element(s, 0) : s) : NULL;

	return text ? text : "";
}
