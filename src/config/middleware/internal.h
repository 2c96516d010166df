/* Functions that the middleware types share. */
#ifndef CONFIG_MIDDLEWARE_INTERNAL_H
#define CONFIG_MIDDLEWARE_INTERNAL_H

#include "config/middleware/group.h"
#include "config/middleware/type.h"

enum { MIDDLEWARE_TEXT_MAX = 1024, MIDDLEWARE_LIST_MAX = 64 };

/* A table row for a struct config_strings. */
#define MIDDLEWARE_KEY_STRINGS(key, owner, member, reader)                                         \
	{                                                                                          \
		.name = (key), .type = CONFIG_LIST, .read = (reader), .max = MIDDLEWARE_LIST_MAX,  \
		.expected = "a list of strings", .size = sizeof(const char *),                     \
		.offset = offsetof(struct owner, member),                                          \
		.count_offset =                                                                    \
			offsetof(struct owner, member) + offsetof(struct config_strings, n)        \
	}

/* Reads a string that `is_valid` accepts into a const char *. */
void config_read_valid(struct config_reader *r, const config_setting_t *s,
	bool (*is_valid)(struct span), const char *expected, void *to);

/* Reads the name of a header that middleware may set into a const char *. */
config_read_fn config_read_editable_header;

/* Loads the user file that `s` names into the struct config_auth at `to`. */
config_read_fn config_read_auth_users;

/* Prints status ranges, each after a space. */
void config_explain_statuses(FILE *file, const struct config_status_range *all, size_t n);

/* Reads an HTTP token into a const char *. */
config_read_fn config_read_token;

/* Compiles a regular expression between `before` and `after`. Returns NULL after an error. */
const struct regex *config_read_enclosed_regex(
	struct config_reader *r, const config_setting_t *s, const char *before, const char *after);

/* Reads a header's template or, with `for_page`, the URL template of an error page. Returns NULL
 * after an error. */
const struct config_template *config_read_template(
	struct config_reader *r, const config_setting_t *s, bool for_page);

/* Reads a regular expression into a const struct regex *. */
void config_read_pattern(struct config_reader *r, const config_setting_t *s, void *to);

/* Reads a name and a fixed value into a struct config_header. */
void config_read_fixed_header(struct config_reader *r, const config_setting_t *s, void *to);

#endif
