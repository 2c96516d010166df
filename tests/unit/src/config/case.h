/*
 * Fixture for configuration tests. It writes a string to t.conf in a private directory, loads it,
 * and compares the diagnostics line by line, without the examples at their ends.
 */
#ifndef CONFIG_CASE_H
#define CONFIG_CASE_H

#include "config/load.h"

/* The .init and .fini of each suite. */
void case_enter(void);
void case_leave(void);

/* Writes a file in the test's directory. The name may include one subdirectory. */
void case_file(const char *name, const char *text);

/* Loads `text` and checks that the errors are `expected`, one per line, or "" for none. */
void case_errors(const char *text, const char *expected);

/* Like case_errors(), for the warnings of a valid configuration. */
void case_warnings(const char *text, const char *expected);

/*
 * Like case_errors(), for the keys of a listener "l" on *:443, a backend "b" with one server, or a
 * server. `piece` starts on line 1 of t.conf.
 */
void case_listener_errors(const char *piece, const char *expected);
void case_backend_errors(const char *piece, const char *expected);
void case_server_errors(const char *piece, const char *expected);
void case_health_errors(const char *piece, const char *expected);

/* Load such a piece, which must be valid. The caller frees the result. */
struct config *case_listener(const char *piece);
struct config *case_backend(const char *piece);
struct config *case_load(const char *text);

/* Writes a file with one cluster key. The macro has the setting that refers to it. */
void case_key(const char *name, unsigned mode);
#define CASE_KEY "/proc/self/cwd/cluster.key"

/* Checks the errors of an otherwise valid cluster group that ends with `piece`. */
void case_cluster_errors(const char *piece, const char *expected);
void case_cluster_warnings(const char *piece, const char *expected);
struct config *case_cluster(const char *piece);

#endif
