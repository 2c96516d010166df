/* The state of a load, and the functions that report a problem with a setting. */
#ifndef CONFIG_READER_READER_H
#define CONFIG_READER_READER_H

#include "config/reader/errors.h"
#include "config/reader/index.h"
#include "config/reader/text.h"

#include <libconfig.h>

/* The state of one load. */
struct config_reader {
	struct arena *arena;   /* for results; lives as long as the configuration */
	struct arena *scratch; /* freed when the load ends */
	const struct config_text *text;
	struct config_errors *errors;
	bool is_discovery; /* `text` is discovered.conf, which may not name files or set file_only keys */

	/* The generic reader passes the rest to the schema untouched. */
	struct config *config;		   /* being filled */
	const struct config *running;	   /* NULL at startup */
	struct certs *const *certs;	   /* by listener, to be reused; NULL: read the files */
	const char *discovered;		   /* discovered services; NULL: read them from state_dir */
	struct config_index backend_names; /* of the first n_indexed_backends backends */
	size_t n_indexed_backends;
	struct config_index valid_ca_files;
};

/* Calls fn(arg). If an arena of the reader runs out of memory, abandons the call and records the error.
 * The arenas may then only be freed. */
void config_try(struct config_reader *r, void (*fn)(void *), void *arg);

/* Report `FILE:LINE: PATH: message`. */
void config_error(struct config_reader *r, const config_setting_t *at, const char *fmt, ...)
	__attribute__((format(printf, 3, 4)));
void config_warning(struct config_reader *r, const config_setting_t *at, const char *fmt, ...)
	__attribute__((format(printf, 3, 4)));

/* Reports `found VALUE; expected EXPECTED`. */
void config_error_found(struct config_reader *r, const config_setting_t *at, const char *expected);

/* Reports `found VALUE: WHY; expected EXPECTED`. */
void config_error_why(
	struct config_reader *r, const config_setting_t *at, const char *why, const char *expected);

/* Reports `PATH.KEY: missing; expected EXPECTED`. */
void config_error_missing(struct config_reader *r, const config_setting_t *group, const char *key,
	const char *expected);

/* Reports a list that exceeds its limit. This error is printed first. */
void config_error_too_many(struct config_reader *r, const config_setting_t *list, uint64_t limit);

/* Returns the name of an environment variable in the setting's value, or NULL. */
const char *config_variable_in(const struct config_reader *r, const config_setting_t *s);

/* Returns the file and line of a setting. */
struct config_place config_place_of(const struct config_reader *r, const config_setting_t *s);

/* Quotes a string for a message. Truncates it if necessary and escapes control bytes. */
enum { CONFIG_QUOTED_MAX = 128 };
const char *config_quoted(const char *text, char buf[CONFIG_QUOTED_MAX]);

#endif
