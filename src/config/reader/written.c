#include "config/reader/written.h"

#include "config/reader/reader.h"
#include "config/reader/scan.h"

#include <stdio.h>
#include <string.h>

static const config_setting_t *origin_of(const config_setting_t *s)
{
	const struct config_note *note = config_setting_get_hook(s);

	return note && note->origin ? origin_of(note->origin) : s;
}

/* Returns an element's index in the file, where the entries of `paths` are not among the routes. */
static int written_index(const config_setting_t *s)
{
	const config_setting_t *other;
	int index = 0;

	for (unsigned i = 0; (other = config_setting_get_elem(s->parent, i)) != s; i++)
		index += !config_site_of(other);
	return index;
}

/* The text is built from its end. */
const char *config_path_text(const config_setting_t *s, char buf[CONFIG_PATH_TEXT_SIZE])
{
	size_t at = CONFIG_PATH_TEXT_SIZE - 1;
	char part[CONFIG_PATH_TEXT_SIZE];

	buf[at] = '\0';
	for (s = origin_of(s); !config_setting_is_root(s);
		s = origin_of(config_setting_parent(s))) {
		const char *name = config_setting_name(s);
		bool dot = name && !config_setting_is_root(config_setting_parent(s));
		int n = name ? snprintf(part, sizeof(part), "%s%s", dot ? "." : "", name)
			     : snprintf(part, sizeof(part), "[%d]", written_index(s));

		if (config_setting_is_list(s) && buf[at] == '.')
			at = CONFIG_PATH_TEXT_SIZE - 1; /* a key that `sites` stands for */
		if (n < 0 || (size_t)n > at)
			break;
		at -= (size_t)n;
		memcpy(buf + at, part, (size_t)n);
	}
	return buf + at;
}

/* Returns NULL for an element of a list, and for a key that a short form stands for. */
static const char *written_name(const config_setting_t *s)
{
	const struct config_note *note = config_setting_get_hook(s);

	return note && note->is_unwritten ? NULL : config_setting_name(s);
}

struct config_key_path config_key_path(const config_setting_t *s)
{
	const char *names[CONFIG_NESTING_MAX + CONFIG_KEYS_DEPTH];
	struct config_key_path path = {.n = 0};
	bool holds_key = false;
	size_t n = 0;

	for (s = origin_of(s); !config_setting_is_root(s) && n < sizeof(names) / sizeof(names[0]);
		s = origin_of(config_setting_parent(s))) {
		/* Where `sites` itself seems to hold a key, it stands for one of its listeners. */
		if (holds_key && text_eq(config_setting_name(s), "sites"))
			names[n++] = "listeners";
		else if (written_name(s))
			names[n++] = written_name(s);
		holds_key = config_setting_name(s) != NULL;
	}
	while (n > 0 && path.n < CONFIG_KEYS_DEPTH &&
		(path.keys[path.n] = keydoc_child(config_key_above(&path, 0), names[--n])) != NULL)
		path.n++;
	return path;
}

/* A site's `servers` has an entry of its own, but takes the keys of backends.servers. */
static bool takes(const struct keydoc *group, const struct keydoc *key, const struct keydoc *inner)
{
	const struct keydoc *own = keydoc_child(group, keydoc_name(key));

	return own == key || (own && inner && keydoc_is_in(own, inner));
}

struct config_way config_way_to(const struct config_key_path *from, const struct keydoc *key)
{
	const struct keydoc *outermost = keydoc_outermost(key);
	struct config_way way = {0};

	for (size_t ups = 0; ups <= from->n && !way.is_found; ups++) {
		const struct keydoc *group = config_key_above(from, ups), *inner = NULL;

		way = (struct config_way){.key = key, .outer = key, .ups = ups};
		while (!(way.is_found = takes(group, way.outer, inner)) && way.outer != outermost) {
			inner = way.outer;
			way.outer = keydoc_parent(inner);
			way.downs++;
		}
	}
	return way;
}
