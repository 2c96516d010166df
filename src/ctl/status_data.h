/* Fetches the daemon's status as JSON, with fields accessible by name. */
#ifndef CTL_STATUS_DATA_H
#define CTL_STATUS_DATA_H

#include "ctl/client.h"

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>

/* Free with status_data_release(). `info` and each of `rows` map the field names of `show info` and
 * `show stat` to values. The rest are the JSON forms of their `show` commands. */
struct status_data {
	json_t *info, *rows, *health, *cluster, *certs, *problems;
};

/* The columns in `rows`. stat_csv.c lists those of the summary. */
enum status_columns { COLUMNS_SUMMARY, COLUMNS_ALL };

enum client_status status_data_fetch(
	const char *socket, enum status_columns columns, struct status_data *ret);
void status_data_release(struct status_data *f);

/* Adds `outlier` and `abandoned` from `health` to the servers' rows, and the sum of `abandoned` to the
 * backends' rows. */
void status_data_join_health(struct status_data *f);

/* Returns a new reference to the JSON response, or prints an error and returns NULL. */
json_t *status_data_query(const char *socket, const char *command, enum client_status *ret_status);

/* Prints `json` as one line and releases it. Prints an error and fails if `json` is NULL. */
enum client_status status_data_print(json_t *json);

/* Values of the "type" column of `show stat`. */
enum row_type { FRONTEND = 0, BACKEND = 1, SERVER = 2 };
bool row_is(const json_t *row, enum row_type type);

/* Look up a field; return "" or 0 if it is missing. */
const char *field_string(const json_t *object, const char *name);
uint64_t field_number(const json_t *object, const char *name);

/* Returns the age of a timestamp in seconds, or 0 if it is missing. */
uint64_t field_age(const json_t *object, const char *name);

#endif
