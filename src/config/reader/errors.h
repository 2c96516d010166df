/* Collects errors and warnings as `FILE:LINE: message` and sorts them by line. */
#ifndef CONFIG_READER_ERRORS_H
#define CONFIG_READER_ERRORS_H

#include <stdbool.h>
#include <stddef.h>

enum config_severity { CONFIG_WARNING, CONFIG_ERROR };

struct config_place {
	const char *file;
	unsigned line;	/* 0: the whole file */
	unsigned order; /* the line's number through all included files; the sort key */
};

/* A zeroed struct is empty. */
struct config_errors {
	struct config_message *messages;
	size_t n_messages;
	size_t n_errors, n_warnings; /* including omitted ones */
	bool out_of_memory;
	struct config_needs *needs; /* the other result of a load, valid or not; may be NULL */
};

/* The finished messages, without newlines. */
struct config_report {
	char **errors;
	size_t n_errors;
	char **warnings;
	size_t n_warnings;
};

/* Further messages of one severity are only counted. */
enum { CONFIG_MESSAGES_MAX = 1000 };

/* Adds a message, with its control bytes escaped. */
void config_errors_add(struct config_errors *e, enum config_severity severity,
	struct config_place at, const char *fmt, ...) __attribute__((format(printf, 4, 5)));

/* Records that memory ran out. The report will hold this error alone. */
void config_errors_out_of_memory(struct config_errors *e);

/* Turns all errors so far into warnings, except running out of memory. */
void config_errors_forgive(struct config_errors *e);

/* Moves the messages into a report and empties e. */
void config_errors_report(struct config_errors *e, struct config_report *ret);

/* Appends a warning, with its control bytes escaped. It is lost if memory runs out. */
void config_report_warn(struct config_report *r, const char *text);

/* Appends an error in the same way. The report has at least one afterwards. */
void config_report_fail(struct config_report *r, const char *text);

void config_report_release(struct config_report *r);

#endif
