/* Parses durations, sizes and names. The functions are pure and return false for invalid input. */
#ifndef CONFIG_READER_UNITS_H
#define CONFIG_READER_UNITS_H

#include <stdbool.h>
#include <stdint.h>

enum { CONFIG_DAY_MS = 24 * 60 * 60 * 1000 };
#define CONFIG_DURATION_MAX_MS (3650 * (uint64_t)CONFIG_DAY_MS)

/* Parses a duration such as "0", "500ms", "1.5s", "1h30m" or "2 days". Parts go from the largest unit to
 * the smallest. The total is a whole number of milliseconds, at most CONFIG_DURATION_MAX_MS. */
bool config_duration(const char *text, uint64_t *ret_ms);

/* Formats a duration in the largest unit that divides it, such as "90s" or "1h". Returns buf. */
const char *config_duration_text(uint64_t ms, char buf[32]);

/* Parses a size such as "512", "64k", "10MB" or "1.5 GiB". Every unit is a power of 1024, as in
 * nginx and HAProxy. */
bool config_size(const char *text, uint64_t *ret_bytes);

/* Checks a listener, backend or server name. HAProxy's tools accept letters, digits, '-', '_', '.' and ':'. */
enum { CONFIG_NAME_MAX = 63 };
bool config_name(const char *text);

#endif
