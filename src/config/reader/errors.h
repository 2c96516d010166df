/* Collects errors and warnings as `FILE:LINE: message` and sorts them by line. */
#ifndef CONFIG_READER_ERRORS_H
#define CONFIG_READER_ERRORS_H

#include <stdbool.h>
#include <stddef.h>

/* Code tells messages apart by these values, never by their text.
 * Every warning is printed and logged. They differ in what `show problems` does with them. */
enum config_severity {
	CONFIG_WARNING,		    /* listed for as long as this configuration runs */
	CONFIG_WARNING_OF_KEY_TYPE, /* listed until certificate files with another key type are loaded */
	/* Not listed, because a problem reports the same, or because it can end without a reload. */
	CONFIG_WARNING_UNLISTED,
	CONFIG_ERROR, /* this and the following are errors */
	CONFIG_UNKNOWN_KEY,
	CONFIG_UNDEFINED, /* a key or a name is missing, which another file could define */
};

static inline bool config_is_error(enum config_severity severity)
{
	return severity >= CONFIG_ERROR;
}

struct config_place {
	const char *file;
	unsigned line;	/* 0: the whole file */
	unsigned order; /* the line's number through all included files; the sort key */
	bool is_shared; /* the message is about a revision of the shared configuration */
};

enum { CONFIG_LISTED_MAX = 10 };

/* The warnings that a configuration keeps for `show problems`, in the order of the file. */
struct config_listed_warnings {
	size_t n; /* only the first CONFIG_LISTED_MAX are stored */
	struct config_listed_warning {
		enum config_severity severity;
		char place[256]; /* "FILE:LINE" */
		char text[1024];
	} first[CONFIG_LISTED_MAX];
};

/* A zeroed struct is empty. */
struct config_errors {
	struct config_message *messages;
	size_t n_messages;
	size_t n_errors, n_warnings; /* including omitted ones */
	bool out_of_memory;
	const struct config_setting_t *first_error_at; /* set by config_error(); may be NULL */
	struct config_needs *needs; /* the other result of a load, valid or not; may be NULL */
	struct config_listed_warnings *listed; /* filled by config_errors_report(); may be NULL */
};

/* The finished messages, without newlines. */
struct config_report {
	char **errors;
	size_t n_errors;
	char **warnings;
	size_t n_warnings;
	bool has_unknown_key, has_undefined; /* an error has that severity */
	const char *shared_error; /* the first of `errors` that is about a revision, or NULL */
};

/* Further messages of one severity are only counted. */
enum { CONFIG_MESSAGES_MAX = 1000 };

/* Adds a message, with its control bytes escaped. */
void config_errors_add(struct config_errors *e, enum config_severity severity,
	struct config_place at, const char *fmt, ...) __attribute__((format(printf, 4, 5)));

/* Records that memory ran out. The report will hold this error alone. */
void config_errors_out_of_memory(struct config_errors *e);

/* Turns all errors so far into unlisted warnings, except running out of memory. */
void config_errors_forgive(struct config_errors *e);

/* Moves the messages into a report and empties e. */
void config_errors_report(struct config_errors *e, struct config_report *ret);

/* Appends a warning, with its control bytes escaped. It is lost if memory runs out. */
void config_report_warn(struct config_report *r, const char *text);

/* Appends an error in the same way. The report has at least one afterwards. */
void config_report_fail(struct config_report *r, const char *text);

void config_report_release(struct config_report *r);

#endif
