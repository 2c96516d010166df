/* Parses references to environment variables: $NAME, ${NAME} and ${NAME:-default}. */
#ifndef CONFIG_READER_VARIABLES_H
#define CONFIG_READER_VARIABLES_H

#include "base/span.h"
#include "config/reader/errors.h"

enum { CONFIG_VARIABLE_NAME_MAX = 127 };

struct config_variable {
	char name[CONFIG_VARIABLE_NAME_MAX + 1];
	struct span value; /* p is NULL if the variable is unset and has no default */
	bool is_default;
	const char *end; /* of the reference */
};

/* Looks up the reference that starts with the '$' at p, for the load that reports to `e`. With NULL, it
 * only checks the syntax. Returns false if the reference is malformed. */
bool config_variable_parse(const char *p, struct config_errors *e, struct config_variable *ret);

/* The meaning of a '$' between quotes. */
enum config_dollar {
	CONFIG_DOLLAR_LITERAL,
	CONFIG_DOLLAR_DOUBTFUL, /* literal, but probably meant as a variable */
	CONFIG_DOLLAR_VARIABLE,
};

/* Classifies the '$' at p in a string that is a value of `key`. */
enum config_dollar config_quoted_dollar(const char *key, const char *p);

#endif
