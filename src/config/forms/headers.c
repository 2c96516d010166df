#include "config/forms/headers.h"

#include "config/middleware/group.h"
#include "config/reader/tree.h"

#include <strings.h>

/* `{ Name = "X-A"; Value = "1"; }` is a misspelt long form, but a header may be called Name. */
static bool is_short(const config_setting_t *group)
{
	const config_setting_t *s;

	if (!config_setting_is_group(group) || config_member(group, "name"))
		return false;
	for (unsigned i = 0; (s = config_setting_get_elem(group, i)) != NULL; i++)
		if (strcasecmp(config_setting_name(s), "name") != 0 &&
			config_is_header_key(config_setting_name(s)))
			return false;
	return true;
}

static bool has_short(const config_setting_t *set)
{
	for (unsigned i = 0; tree_element(set, i); i++)
		if (is_short(tree_element(set, i)))
			return true;
	return is_short(set);
}

/* Copies a setting to r->scratch. The copy has a parent but is not among its members, so messages can name it
 * while the schema, the digest and --print-config never see it. */
static config_setting_t *keep_written(
	struct config_reader *r, const config_setting_t *s, config_setting_t *parent)
{
	config_setting_t *copy = arena_alloc(r->scratch, sizeof(*copy));
	unsigned n = (unsigned)config_setting_length(s);

	*copy = *s;
	copy->parent = parent;
	copy->hook = NULL;
	copy->name = s->name ? arena_strdup(r->scratch, s->name) : NULL;
	if (s->type == CONFIG_TYPE_STRING)
		copy->value.sval = arena_strdup(r->scratch, config_setting_get_string(s));
	if (n == 0) {
		if (config_setting_is_aggregate(s))
			copy->value.list = NULL;
		return copy;
	}
	copy->value.list = arena_alloc(r->scratch, sizeof(*copy->value.list));
	copy->value.list->length = n;
	copy->value.list->elements = arena_array(r->scratch, n, sizeof(config_setting_t *));
	for (unsigned i = 0; i < n; i++)
		copy->value.list->elements[i] =
			keep_written(r, config_setting_get_elem(s, i), copy);
	return copy;
}

/* An inherited set takes its site's written form, so that each message appears once. */
static const config_setting_t *written_form(struct config_reader *r, config_setting_t *set)
{
	const config_setting_t *of_site = config_note(r, set)->origin;

	if (!of_site)
		of_site = config_member(config_note(r, set->parent)->origin, set->name);
	if (of_site && config_note(r, of_site)->origin)
		return config_note(r, of_site)->origin;
	return keep_written(r, set, set->parent);
}

static void add_header(struct config_reader *r, config_setting_t *set, const config_setting_t *s)
{
	config_setting_t *entry = tree_insert(r, set, (unsigned)config_setting_length(set), s);
	config_setting_t *value;

	tree_set_default(r, entry, "name", config_setting_name(s));
	value = config_add(entry, "value", s->type);
	config_note(r, value)->origin = s;
	if (s->type == CONFIG_TYPE_STRING)
		config_setting_set_string(value, config_setting_get_string(s));
	else if (config_setting_is_scalar(s))
		value->value = s->value;
	for (int i = 0; i < config_setting_length(s); i++) /* only for the error */
		tree_copy(r, config_setting_get_elem(s, (unsigned)i), value);
}

static void add_element(struct config_reader *r, config_setting_t *set, const config_setting_t *s)
{
	if (is_short(s)) {
		for (int i = 0; i < config_setting_length(s); i++)
			add_header(r, set, config_setting_get_elem(s, (unsigned)i));
		return;
	}
	tree_copy(r, s, set);
	config_note(r, tree_element(set, (unsigned)config_setting_length(set) - 1))->is_dropped =
		false;
}

static void expand_set(struct config_reader *r, config_setting_t *set)
{
	const config_setting_t *written;

	if (!set || !has_short(set))
		return;
	written = config_note(r, set)->origin = written_form(r, set);
	while (config_setting_length(set) > 0)
		config_setting_remove_elem(set, (unsigned)config_setting_length(set) - 1);
	set->type = CONFIG_TYPE_LIST;
	if (config_setting_is_group(written))
		add_element(r, set, written);
	for (unsigned i = 0; tree_element(written, i); i++)
		add_element(r, set, tree_element(written, i));
}

void config_expand_headers(struct config_reader *r, const config_setting_t *owner)
{
	const config_setting_t *headers = config_member(owner, "headers");

	expand_set(r, config_member(headers, "request_set"));
	expand_set(r, config_member(headers, "response_set"));
}

const config_setting_t *config_short_header(const config_setting_t *value)
{
	const struct config_note *note = config_setting_get_hook(value);

	return note && text_eq(config_setting_name(value), "value") ? note->origin : NULL;
}
