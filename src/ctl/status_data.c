#include "config-build.h"

#include "ctl/status_data.h"

#include "base/escape.h"
#include "ctl/stat_csv.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

json_t *status_data_query(const char *socket, const char *command, enum client_status *ret_status)
{
	char *answer;
	json_error_t error;
	json_t *json = NULL;

	*ret_status = client_run(socket, command, &answer);
	if (*ret_status == CLIENT_OK) {
		json = json_loads(answer, 0, &error);
		if (!json)
			fprintf(stderr, "aegisctl: the response to `%s` is not JSON: %s\n", command,
				error.text);
	} else if (*ret_status == CLIENT_REFUSED) {
		client_print_refusal(socket, answer);
	}
	if (!json && *ret_status == CLIENT_OK)
		*ret_status = CLIENT_REFUSED;
	free(answer);
	return json;
}

enum client_status status_data_print(json_t *json)
{
	if (!json) {
		fputs("aegisctl: cannot convert the response to JSON\n", stderr);
		return CLIENT_REFUSED;
	}
	json_dumpf(json, stdout, JSON_COMPACT | JSON_ENSURE_ASCII);
	putchar('\n');
	json_decref(json);
	return CLIENT_OK;
}

/* [{"field": {"name": N}, "value": {"value": V}}, …] to {N: V, …}. */
static json_t *by_name(const json_t *items)
{
	json_t *object = json_object();

	for (size_t i = 0; i < json_array_size(items); i++) {
		const json_t *item = json_array_get(items, i);
		json_t *name = json_object_get(json_object_get(item, "field"), "name");
		json_t *value = json_object_get(json_object_get(item, "value"), "value");

		if (name && value)
			json_object_set(object, json_string_value(name), value);
	}
	return object;
}

/* Makes all strings in a document safe for a terminal. */
static void escape_strings(json_t *json)
{
	size_t size = 4 * json_string_length(json) + 1;
	char *safe = json_is_string(json) ? malloc(size) : NULL;

	if (safe)
		escape_copy(safe, size, json_string_value(json));
	json_string_set(json, safe ? safe : "");
	free(safe);
	for (size_t i = 0; i < json_array_size(json); i++)
		escape_strings(json_array_get(json, i));
	for (void *at = json_object_iter(json); at; at = json_object_iter_next(json, at))
		escape_strings(json_object_iter_value(at));
}

static json_t *fetch_summary_rows(const char *socket, enum client_status *ret_status)
{
	char *answer;
	json_t *rows = NULL;

	*ret_status = client_run(socket, "show stat", &answer);
	if (*ret_status == CLIENT_OK)
		rows = stat_csv_read(answer);
	else if (*ret_status == CLIENT_REFUSED)
		client_print_refusal(socket, answer);
	if (!rows && *ret_status == CLIENT_OK) {
		fputs("aegisctl: the response to `show stat` is not complete CSV\n", stderr);
		*ret_status = CLIENT_REFUSED;
	}
	free(answer);
	return rows;
}

/* Only the JSON form has the type of every column. */
static json_t *fetch_full_rows(const char *socket, enum client_status *ret_status)
{
	json_t *rows = status_data_query(socket, "show stat json", ret_status);

	for (size_t i = 0; i < json_array_size(rows); i++)
		json_array_set_new(rows, i, by_name(json_array_get(rows, i)));
	escape_strings(rows);
	return rows;
}

enum client_status status_data_fetch(
	const char *socket, enum status_columns columns, struct status_data *ret)
{
	enum { INFO, HEALTH, CLUSTER, CERTS, PROBLEMS, ANSWERS };
	static const char *const commands[ANSWERS] = {"show info json", "show health json",
		"show cluster json", "show certs json", "show problems json"};
	json_t *answers[ANSWERS] = {0};
	enum client_status status = CLIENT_OK;

	*ret = (struct status_data){0};
	for (int i = 0; i < ANSWERS && status == CLIENT_OK; i++)
		answers[i] = status_data_query(socket, commands[i], &status);
	for (int i = 0; i < ANSWERS; i++)
		escape_strings(answers[i]);
	if (status == CLIENT_OK)
		ret->rows = columns == COLUMNS_ALL ? fetch_full_rows(socket, &status)
						   : fetch_summary_rows(socket, &status);
	if (status == CLIENT_OK) {
		ret->info = by_name(answers[INFO]);
		ret->health = json_incref(answers[HEALTH]);
		ret->cluster = json_incref(answers[CLUSTER]);
		ret->certs = json_incref(answers[CERTS]);
		ret->problems = json_incref(answers[PROBLEMS]);
	}
	for (int i = 0; i < ANSWERS; i++)
		json_decref(answers[i]);
	return status;
}

/* Both lists have the same order, unless a server was added or removed between the two commands. */
static const json_t *find_health(const json_t *health, const json_t *row, size_t *next)
{
	for (size_t i = *next; i < json_array_size(health); i++) {
		const json_t *h = json_array_get(health, i);

		if (strcmp(field_string(h, "backend"), field_string(row, "pxname")) == 0 &&
			strcmp(field_string(h, "server"), field_string(row, "svname")) == 0) {
			*next = i + 1;
			return h;
		}
	}
	return NULL;
}

void status_data_join_health(struct status_data *f)
{
	uint64_t sum = 0;
	size_t next = 0;

	for (size_t i = 0; i < json_array_size(f->rows); i++) {
		json_t *row = json_array_get(f->rows, i);

		if (row_is(row, SERVER)) {
			const json_t *h = find_health(f->health, row, &next);

			json_object_set(row, "outlier", json_object_get(h, "outlier"));
			json_object_set(row, "abandoned", json_object_get(h, "abandoned"));
			sum += field_number(h, "abandoned");
		} else if (row_is(row, BACKEND)) {
			json_object_set_new(row, "abandoned", json_integer((json_int_t)sum));
			sum = 0;
		}
	}
}

void status_data_release(struct status_data *f)
{
	json_decref(f->info);
	json_decref(f->rows);
	json_decref(f->health);
	json_decref(f->cluster);
	json_decref(f->certs);
	json_decref(f->problems);
	*f = (struct status_data){0};
}

bool row_is(const json_t *row, enum row_type type)
{
	return field_number(row, "type") == type;
}

const char *field_string(const json_t *object, const char *name)
{
	const char *text = json_string_value(json_object_get(object, name));

	return text ? text : "";
}

uint64_t field_number(const json_t *object, const char *name)
{
	json_int_t n = json_integer_value(json_object_get(object, name));

	return n > 0 ? (uint64_t)n : 0;
}

uint64_t field_age(const json_t *object, const char *name)
{
	struct tm tm = {0};
	time_t then;

	if (!strptime(field_string(object, name), "%Y-%m-%dT%H:%M:%S", &tm))
		return 0;
	then = timegm(&tm);
	return time(NULL) > then ? (uint64_t)(time(NULL) - then) : 0;
}
