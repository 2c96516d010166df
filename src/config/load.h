/* Loads and validates a configuration file, and reports all errors at once. Each error is one
 * line, usually `FILE:LINE: KEY: found X; expected Y`. Running out of memory is reported as an
 * error too. */
#ifndef CONFIG_LOAD_H
#define CONFIG_LOAD_H

#include "config/config.h"
#include "config/reader/keys.h"

/* The top level of the schema. It fills a struct config. */
extern const struct config_key config_keys[];

/* The default of limits.connections follows the descriptor limit within this range, or lower without root. */
enum { CONFIG_FEW_CONNECTIONS = 1000, CONFIG_DEFAULT_CONNECTIONS = 100000 };

/* File descriptors needed in addition to two per connection: listeners, health checks and files. */
enum { CONFIG_SPARE_DESCRIPTORS = 256 };

/* Loads `file` without binding or connecting. Returns NULL on any error, and fills the report in
 * either case. The caller calls config_free() and config_report_release(). */
struct config *config_load(const char *file, struct config_report *report);

/* Does the same, but an alert target whose files do not load is only a warning. */
struct config *config_load_for_upgrade(const char *file, struct config_report *report);

/* Loads `file` for a reload, on any thread, and keeps the running revision of a shared file.
 * Changing a setting that needs a restart is an error.
 * `discovered` lists the discovered services; if it is NULL, they are read from state_dir. `served`
 * is NULL, or holds the current certificates of each running listener (see certs_load()). */
struct config *config_load_next(const char *file, const struct config *running,
	struct certs *const *served, const char *discovered, struct config_report *report);

/* Rebuilds the running configuration from its saved text, with new discovered services. `certs`
 * holds each listener's current certificates. If it is NULL, certificates and user files are read
 * again. */
struct config *config_load_again(const struct config *running, struct certs *const *certs,
	const char *discovered, struct config_report *report);

/* Prints the effective configuration of a loaded file, in a form that loads again. Returns false
 * after printing the reason to standard error. */
bool config_print(const struct config *c, FILE *out);

/* Finds the needs of `file`, or of its text `local`, for the keeper. `revision` is untrusted, and counts
 * only if an admin key has signed it. An invalid configuration has needs too, or its real errors would hide
 * behind denied files. The result is incomplete, and its text may be NULL. Returns NULL if out of memory. */
struct config *config_survey(const char *file, struct config_text *local, struct span revision);

#endif
