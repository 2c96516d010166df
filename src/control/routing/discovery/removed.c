#include "control/routing/discovery/removed.h"

#include "control/routing/discovery/scan.h"

static json_t *copy_of(const json_t *container, json_int_t until_us)
{
	return json_pack("{s:O?,s:O?,s:O?,s:s,s:I}", "Id", json_object_get(container, "Id"),
		"Names", json_object_get(container, "Names"), "Labels",
		json_object_get(container, "Labels"), "State", SCAN_REMOVED, "until_us", until_us);
}

/* Returns zero for a container that still exists. */
static struct mono end_of(const json_t *container)
{
	return (struct mono){(uint64_t)json_integer_value(json_object_get(container, "until_us"))};
}

void removed_remember(json_t *record, const json_t *container)
{
	json_object_set_new(record, json_text_of(container, "Id"),
		copy_of(container, (json_int_t)end_of(container).us));
}

void removed_append(json_t *list, json_t *record, struct mono now)
{
	json_auto_t *missing = json_copy(record);
	json_t *container;
	const char *id;
	size_t i;

	json_array_foreach(list, i, container)
	{
		if (!text_eq(json_text_of(container, "State"), "removing"))
			json_object_del(missing, json_text_of(container, "Id"));
	}
	json_object_foreach(missing, id, container)
	{
		struct mono end = end_of(container).us ? end_of(container)
						       : mono_add_ms(now, REMOVED_KEEP_MS);

		if (!mono_reached(now, end))
			json_array_append_new(list, copy_of(container, (json_int_t)end.us));
	}
}

uint64_t removed_next_ms(json_t *record, struct mono now, uint64_t max_ms)
{
	struct mono first = mono_add_ms(now, max_ms);
	json_t *container;
	const char *id;

	json_object_foreach(record, id, container)
	{
		if (end_of(container).us && end_of(container).us < first.us)
			first = end_of(container);
	}
	return mono_reached(now, first) ? 0 : (mono_diff_us(now, first) + 999) / 1000;
}
