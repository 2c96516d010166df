/* The first of these explanations that fits is given:
 *
 *   1. The key belongs in this group, but not with this mode or without `servers`.
 *   2. Another proxy has this name for one of our keys.
 *   3. A key of this group differs by one letter.
 *   4. Another group has this key.
 *   5. The name joins a group and its key, as "health_path" does.
 *   6. A key of this group is similar, or none is. */
#include "config-build.h"

#include "config/reader/unknown.h"

#include "base/nearest.h"
#include "config/forms/redirect.h"
#include "config/reader/guesses.h"
#include "config/reader/placement.h"
#include "keydoc/synonyms.h"

#include <limits.h>
#include <string.h>

enum {
	NAMES_MAX = 128,
	LISTED_MAX = 24, /* a message lists all keys of a group that has at most this many */
};

struct names {
	const char *all[NAMES_MAX];
	size_t n;
};

struct unknown {
	struct config_reader *reader;
	const config_setting_t *setting;
	const char *name;
	struct config_key_path path; /* of its group */
	const struct keydoc *group;
	struct names known;
};

static void add_name(struct names *names, const char *name)
{
	for (size_t i = 0; i < names->n; i++)
		if (text_eq(names->all[i], name))
			return;
	if (names->n < NAMES_MAX)
		names->all[names->n++] = name;
}

static bool is_moved_from_routes(const struct keydoc *key)
{
	return text_starts(key->path, "backends.") ? !strchr(key->path + strlen("backends."), '.')
						   : strstr(key->also_in, " sites ") != NULL;
}

/* The table of a route lacks the keys that the short forms move to a backend or a listener. */
static struct names names_of(const struct keydoc *group, const struct config_key *keys)
{
	struct names names = {.n = 0};

	for (; keys->name; keys++)
		if (keys->type != CONFIG_HTTP && keys->type != CONFIG_PASSTHROUGH)
			add_name(&names, keys->name);
	for (const struct keydoc *key = keydoc_entries; keydoc_is_owner(group) && key->path; key++)
		if (is_moved_from_routes(key) && keydoc_is_in(group, key))
			add_name(&names, keydoc_name(key));
	return names;
}

static const char *join(struct config_reader *r, const struct names *names)
{
	const char *text = "";

	for (size_t i = 0; i < names->n; i++)
		text = arena_printf(r->scratch, "%s%s%s", text, i > 0 ? ", " : "", names->all[i]);
	return text;
}

/* Returns the names from `outer` down to `key`, as in "health.interval". */
static const char *path_from(const struct keydoc *outer, const struct keydoc *key)
{
	return key->path + (keydoc_name(outer) - outer->path);
}

static const char *help_command(struct config_reader *r, const struct config_key_path *path)
{
	const char *text = "";

	for (size_t i = 0; i < path->n; i++)
		text = arena_printf(
			r->scratch, "%s%s%s", text, i > 0 ? "." : "", keydoc_name(path->keys[i]));
	return arena_printf(r->scratch, "`aegisctl help %s`", path->n > 0 ? text : "keys");
}

static void report(const struct unknown *u, const char *example, const char *advice)
{
	config_error_as(
		u->reader, CONFIG_UNKNOWN_KEY, u->setting, example, "unknown key; %s", advice);
}

/* --- keys that exist --- */

/* A site's `tls` looks as if it were for the visitors. */
static const char *tls_note(const struct unknown *u, struct config_way way)
{
	bool leaves_group = !way.is_found || way.ups > 0;

	return leaves_group && u->group == keydoc_find("backends.tls")
		       ? "remove this \"tls\" group unless the servers themselves use TLS"
		       : NULL;
}

static const char *what_to_do(const struct unknown *u, struct config_way way)
{
	struct arena *a = u->reader->scratch;

	if (!text_eq(keydoc_name(way.key), u->name))
		return arena_printf(a, "use \"%s\"",
			path_from(way.outer, way.outer->is_list ? way.outer : way.key));
	if (way.downs > 0)
		return arena_printf(
			a, "it belongs in \"%s\"", path_from(way.outer, keydoc_parent(way.key)));
	return "it belongs";
}

static bool uses_servers_of_site(const struct unknown *u)
{
	const config_setting_t *entry = config_setting_parent(u->setting);
	const config_setting_t *backend = config_member(entry, "backend");

	return u->group == keydoc_find("listeners.routes.paths") && backend &&
	       config_note(u->reader, backend)->is_dropped;
}

static void report_placed(const struct unknown *u, struct config_way way, const char *note)
{
	struct config_placement at;

	if (way.ups == 0 && text_starts(way.outer->path, "backends.") && uses_servers_of_site(u))
		way.ups = 1;
	at = config_placement(u->reader, u->setting, &way);
	if (!note)
		note = tls_note(u, way);
	report(u, at.example,
		arena_printf(u->reader->scratch, "%s%s%s%s", what_to_do(u, way), at.where,
			note ? "; " : "", note ? note : ""));
}

static bool explain_own(const struct unknown *u)
{
	const struct keydoc *key = keydoc_child(u->group, u->name);

	if (!key || !keydoc_is_owner(u->group))
		return false;
	if (!text_starts(key->path, "backends."))
		report(u, NULL,
			key->is_for_streams
				? "remove it, because only passthrough and TCP listeners have it"
				: "remove it, or set mode = \"http\"; on the listener");
	else if (uses_servers_of_site(u))
		report_placed(u, config_way_to(&u->path, key),
			"it can stay here if this entry has its own servers");
	else
		report(u, config_example(u->reader, config_setting_parent(u->setting), "servers"),
			"move it to the backend, or give this route its own servers");
	return true;
}

#define NOT_FORWARDED                                                                              \
	"TCP and passthrough connections are not forwarded between nodes, so list the machine's "  \
	"address in servers instead of 127.0.0.1, and make the service listen on it"

/* No place for `nodes` helps a listener that is not in HTTP mode. Only its tables refuse the keys of HTTP. */
static bool explain_nodes(const struct unknown *u, const struct config_key *keys)
{
	if (!text_eq(u->name, "nodes"))
		return false;
	while (keys->name && keys->type != CONFIG_HTTP)
		keys++;
	if (keys->name)
		report(u, "servers = [\"192.0.2.11:2222\"];", "remove it: " NOT_FORWARDED);
	else if (u->group == keydoc_find("backends"))
		report(u, NULL, "for HTTP, it belongs on the site or route; " NOT_FORWARDED);
	else
		return false;
	return true;
}

static struct config_way way_to(const struct unknown *u, const struct keydoc_synonym *row)
{
	return row->path ? config_way_to(&u->path, keydoc_find(row->path))
			 : (struct config_way){.is_found = true};
}

/* Prefers a row whose key can stand in an enclosing group. */
static bool explain_synonym(const struct unknown *u)
{
	const struct keydoc_synonym *first = keydoc_next_synonym(NULL, u->group, u->name),
				    *row = first;

	while (row && !way_to(u, row).is_found)
		row = keydoc_next_synonym(row, u->group, u->name);
	if (!row && !(row = first))
		return false;
	if (row->path)
		report_placed(u, way_to(u, row), row->note);
	else
		report(u, NULL, row->note);
	return true;
}

/* Ranks the keys of one name by how likely they were meant. An enclosing group comes first, then another
 * site, listener or backend, and then a group within this one. Returns UINT_MAX for a key that is too far
 * away, such as redis.password on a site. */
static unsigned cost_of(const struct unknown *u, struct config_way way)
{
	enum { UP = 1, ELSEWHERE = 20, DOWN = 30 };
	const struct keydoc *parent = keydoc_parent(way.key);
	bool is_alike = parent && u->group && text_eq(keydoc_name(parent), keydoc_name(u->group));
	bool is_nested = u->group && !keydoc_is_owner(u->group);
	bool is_usual = u->group == keydoc_find("listeners")
				? text_starts(way.key->path, "backends.")
				: keydoc_is_in(keydoc_find("sites"), way.outer);
	unsigned downs = (unsigned)way.downs;

	if (way.is_found && (way.ups == 0 || downs == 0 || is_alike))
		return downs > 2 ? UINT_MAX : UP * (unsigned)way.ups + DOWN * downs;
	if (way.is_found || downs > 1 || (is_nested && !is_alike))
		return UINT_MAX;
	if (parent == keydoc_find("backends.tls"))
		return UINT_MAX; /* far from any servers, TLS for the visitors is meant */
	return ELSEWHERE + DOWN * downs + !is_usual;
}

static bool explain_misplaced(const struct unknown *u)
{
	struct config_way best = {0};
	struct names others = {.n = 0};
	unsigned least = UINT_MAX;

	for (const struct keydoc *key = keydoc_entries; key->path; key++) {
		struct config_way way;
		unsigned cost;

		if (!text_eq(keydoc_name(key), u->name))
			continue;
		way = config_way_to(&u->path, key);
		cost = cost_of(u, way);
		if (cost == least && cost != UINT_MAX && way.is_found && way.downs > 0)
			add_name(&others, path_from(way.outer, keydoc_parent(key)));
		if (cost > 0 && cost < least) {
			best = way;
			least = cost;
			others.n = 0;
		}
	}
	if (!best.key)
		return false;
	report_placed(u, best,
		others.n > 0 ? arena_printf(u->reader->scratch, "it is also a key of %s",
				       join(u->reader, &others))
			     : NULL);
	return true;
}

static bool explain_joined(const struct unknown *u)
{
	for (const char *p = u->name; (p = strchr(p, '_')) != NULL; p++) {
		const struct keydoc *group = keydoc_child(u->group,
			arena_printf(u->reader->scratch, "%.*s", (int)(p - u->name), u->name));
		const struct keydoc *key =
			group && !keydoc_is_owner(group) ? keydoc_child(group, p + 1) : NULL;

		if (key) {
			report_placed(u, config_way_to(&u->path, key), NULL);
			return true;
		}
	}
	return false;
}

/* --- similar names --- */

static bool explain_typo(const struct unknown *u, unsigned distance_max)
{
	struct nearest near = nearest_to(u->name);
	const struct keydoc *key;

	for (size_t i = 0; i < u->known.n; i++)
		nearest_try(&near, u->known.all[i]);
	if (!near.best || near.distance > distance_max)
		return false;
	key = keydoc_child(u->group, near.best);
	report(u, key ? key->example : NULL,
		arena_printf(u->reader->scratch, "did you mean \"%s\"?%s", near.best,
			u->known.n <= LISTED_MAX
				? ""
				: arena_printf(u->reader->scratch, " %s lists all keys",
					  help_command(u->reader, &u->path))));
	return true;
}

/* Tests whether a key has a word of the typed name, as "timeouts" has of "upload_timeout". */
static bool shares_word(const char *typed, const char *name)
{
	enum { WORD_MIN = 4 };

	for (const char *word = typed; *word; word += *word != '\0') {
		size_t n = strcspn(word, "_-");

		if (n >= WORD_MIN && memmem(name, strlen(name), word, n))
			return true;
		word += n;
	}
	return strlen(name) >= WORD_MIN && strstr(typed, name);
}

static const char *group_example(const struct unknown *u)
{
	if (u->group == keydoc_find("listeners.routes.redirect"))
		return config_redirect_line(u->reader, config_setting_parent(u->setting), NULL);
	return (u->group ? u->group : keydoc_find("sites"))->example;
}

static void list_keys(const struct unknown *u)
{
	struct config_reader *r = u->reader;
	const char *help = help_command(r, &u->path);
	struct names nearest = {.n = 0};
	const struct keydoc *key;

	if (u->known.n <= LISTED_MAX)
		return report(u, group_example(u),
			arena_printf(r->scratch, "expected one of %s", join(r, &u->known)));
	for (size_t i = 0; i < u->known.n; i++)
		if (shares_word(u->name, u->known.all[i]))
			add_name(&nearest, u->known.all[i]);
	if (nearest.n == 0)
		return report(u, NULL,
			arena_printf(r->scratch,
				"no key is similar; %s lists all keys with examples", help));
	key = nearest.n == 1 ? keydoc_child(u->group, nearest.all[0]) : NULL;
	report(u, key ? key->example : NULL,
		arena_printf(r->scratch, "the nearest %s %s; %s lists all keys",
			nearest.n > 1 ? "keys are" : "key is", join(r, &nearest), help));
}

void config_refuse_unknown(
	struct config_reader *r, const config_setting_t *s, const struct config_key *keys)
{
	struct unknown u = {.reader = r, .setting = s, .name = config_setting_name(s)};

	if (config_note(r, s)->is_dropped)
		return; /* an entry of `paths` has inherited it, and its site reports it */
	/* Beyond the limit, the error is only counted, so advice would be wasted. */
	if (r->errors->n_errors >= CONFIG_MESSAGES_MAX)
		return config_error_as(r, CONFIG_UNKNOWN_KEY, s, NULL, "unknown key");
	if (config_refuse_guess(r, CONFIG_UNKNOWN_KEY, s))
		return;
	u.path = config_key_path(config_setting_parent(s));
	u.group = config_key_above(&u.path, 0);
	u.known = names_of(u.group, keys);
	if (!explain_nodes(&u, keys) && !explain_own(&u) && !explain_synonym(&u) &&
		!explain_typo(&u, 1) && !explain_misplaced(&u) && !explain_joined(&u) &&
		!explain_typo(&u, UINT_MAX))
		list_keys(&u);
}

void config_refuse_non_group(
	struct config_reader *r, const config_setting_t *s, const struct config_key *keys)
{
	struct config_key_path path = config_key_path(s);
	struct names names = names_of(NULL, keys);

	if (config_refuse_guess(r, CONFIG_ERROR, s))
		return;
	if (r->errors->n_errors >= CONFIG_MESSAGES_MAX)
		config_error_found(r, s, "a group");
	else if (names.n > LISTED_MAX)
		config_error_found(r, s,
			arena_printf(r->scratch, "a group, whose keys %s lists",
				help_command(r, &path)));
	else
		config_error_found(
			r, s, arena_printf(r->scratch, "a group, which takes %s", join(r, &names)));
}
