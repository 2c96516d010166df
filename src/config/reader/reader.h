/* The state of a load, and the functions that report a problem with a setting. */
#ifndef CONFIG_READER_READER_H
#define CONFIG_READER_READER_H

#include "config/reader/errors.h"
#include "config/reader/index.h"
#include "config/reader/needs.h"
#include "config/reader/text.h"

#include <libconfig.h>
#include <stdio.h>

struct config_key;

/* The state of one load. */
struct config_reader {
	struct arena *arena;   /* for results; lives as long as the configuration */
	struct arena *scratch; /* freed when the load ends */
	const struct config_text *text;
	struct config_errors *errors;
	bool is_discovery; /* `text` is discovered.conf, which may not name files or set file_only keys */
	/* Only for --print-config: its output, and a function that runs after each group is read. */
	FILE *print_to;
	void (*after_group)(struct config_reader *r, const config_setting_t *group,
		const struct config_key *keys, void *to);

	/* The generic reader passes the rest to the schema untouched. */
	struct config *config;	      /* being filled */
	const struct config *running; /* NULL at startup */
	struct certs *const *served;  /* by running listener; may be NULL */
	struct certs *const *certs;   /* by listener, to be reused; NULL: read the files */
	const char *discovered;	      /* discovered services; NULL: read them from state_dir */
	bool must_serve; /* a start or an accepted revision: files of alerts and pages may be missing */
	bool is_accepted; /* the shared revision is stored or received: shared/migrate.h */
	bool is_survey;	  /* only the needs matter, so certificates are not loaded */
	struct config_lease *lease;	   /* NULL without a keeper */
	struct config_index backend_names; /* of the first n_indexed_backends backends */
	size_t n_indexed_backends;
	struct config_index valid_ca_files;
};

/* The loader's notes on one setting. */
struct config_note {
	const config_setting_t *origin; /* the short form that it came from; messages name that */
	const config_setting_t *site;	/* of a route that comes from an entry of `paths` */
	const config_setting_t *expansion; /* that entry's route, which is printed in its place */
	const config_setting_t *folder;	   /* leads from a `files` to its backend, and back */
	const char *name;		   /* printed in place of the setting's own name */
	const char *path;		   /* the value as an absolute path */
	const char *written; /* the string that became this group; it is printed instead */
	const struct config_alias *aliases; /* of a backend with a default name */
	size_t n_aliases;
	bool is_duration;
	bool is_unwritten; /* the file has only its value, as in servers = ["ADDRESS"] */
	bool is_default;   /* added by --print-config; a message about it only drops it */
	bool is_dropped;   /* not printed */
};

/* Returns a setting's note, and creates it in r->scratch if necessary. */
struct config_note *config_note(struct config_reader *r, const config_setting_t *s);

/* Returns the route in whose `paths` a route was written, or NULL. */
static inline const config_setting_t *config_site_of(const config_setting_t *route)
{
	const struct config_note *note = config_setting_get_hook(route);

	return note ? note->site : NULL;
}

/* Returns a group's setting. Returns NULL if there is none, or if `group` is NULL. */
static inline config_setting_t *config_member(const config_setting_t *group, const char *key)
{
	return group ? config_setting_get_member(group, key) : NULL;
}

/* Adds a setting on the line of its parent. `key` is NULL in a list, and must be new in a group. */
config_setting_t *config_add(const config_setting_t *parent, const char *key, int type);

/* Calls fn(arg). If an arena of the reader runs out of memory, abandons the call and records the error.
 * The arenas may then only be freed. */
void config_try(struct config_reader *r, void (*fn)(void *), void *arg);

/* Report `FILE:LINE: PATH: message`. The message itself must say what to write or to remove. */
void config_error(struct config_reader *r, const config_setting_t *at, const char *fmt, ...)
	__attribute__((format(printf, 3, 4)));
void config_warning(struct config_reader *r, const config_setting_t *at, const char *fmt, ...)
	__attribute__((format(printf, 3, 4)));

/* The same for a warning that depends on more than the file. See enum config_severity. */
void config_warning_of_key_type(struct config_reader *r, const config_setting_t *at,
	const char *fmt, ...) __attribute__((format(printf, 3, 4)));
void config_warning_unlisted(struct config_reader *r, const config_setting_t *at, const char *fmt,
	...) __attribute__((format(printf, 3, 4)));

/* Reports `FILE:LINE: PATH: message. Example: EXAMPLE`. `example` may be NULL. */
void config_error_as(struct config_reader *r, enum config_severity severity,
	const config_setting_t *at, const char *example, const char *fmt, ...)
	__attribute__((format(printf, 5, 6)));

/* Returns the example that doc/configuration.md has for the key of `s`, or for `key` in the group `s`.
 * Returns NULL if there is none that would help. */
const char *config_example(struct config_reader *r, const config_setting_t *s, const char *key);

/* A file that systemd's sandbox hides seems to be missing, although the user can see it. Returns a clause
 * that says so, or "". Messages about the setting that names the file get it without this call. */
const char *config_sandbox_hint(struct config_reader *r, const char *path);

/* Describes a value for a message, without revealing a secret. The result lives in r->scratch. */
const char *config_found(struct config_reader *r, const config_setting_t *s);

/* Reports `found VALUE; expected EXPECTED`. This function and the next two add the key's example, so
 * `expected` needs none. */
void config_error_found(struct config_reader *r, const config_setting_t *at, const char *expected);

/* Reports `found VALUE: WHY; expected EXPECTED`. */
void config_error_why(
	struct config_reader *r, const config_setting_t *at, const char *why, const char *expected);

/* Reports `PATH.KEY: missing; expected EXPECTED`. */
void config_error_missing(struct config_reader *r, const config_setting_t *group, const char *key,
	const char *expected);

/* Does the same with another example, for a key that has a simpler alternative. */
void config_error_missing_with(struct config_reader *r, const config_setting_t *group,
	const char *key, const char *expected, const char *example);

/* Reports a list that exceeds its limit. This error is printed first. */
void config_error_too_many(struct config_reader *r, const config_setting_t *list, uint64_t limit);

/* Does the same for a list to which short forms may have added elements. The message then names what the
 * file has in place of the first element beyond the limit, and ends with `counted`, which may be NULL. */
void config_error_too_many_of(
	struct config_reader *r, const config_setting_t *list, uint64_t limit, const char *counted);

/* Returns the name of an environment variable in the setting's value, or NULL. */
const char *config_variable_in(const struct config_reader *r, const config_setting_t *s);

/* Returns the file and line of a setting. */
struct config_place config_place_of(const struct config_reader *r, const config_setting_t *s);

/* Returns whether a setting comes from a shared file. */
bool config_is_shared(const struct config_reader *r, const config_setting_t *s);

/* Returns " of FILE" for a setting if the configuration includes a shared file, and else "". The result
 * follows a line number, and lives in r->arena. */
const char *config_of_file(struct config_reader *r, const config_setting_t *s);

/* Quotes a string for a message. Truncates it if necessary and escapes control bytes. */
enum { CONFIG_QUOTED_MAX = 128 };
const char *config_quoted(const char *text, char buf[CONFIG_QUOTED_MAX]);

#endif
