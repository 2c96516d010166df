/* Rewrites configuration lines so that every libconfig version reads them alike, and reports the
 * mistakes that libconfig would accept silently or explain badly. One input line gives one output line.
 *
 * - Trailing commas and leading zeros are dropped, and unknown escapes keep their backslash.
 * - Large integers get the L suffix, without which libconfig 1.5 truncates them to 32 bits.
 * - [ ] becomes ( ), so that an element of the wrong type is reported by its key.
 * - List elements from different files get a comma between them. Elsewhere a missing comma is an error.
 * - An environment variable becomes an escaped string, so its value cannot change the structure.
 * - `#@admin_keys` becomes `admin_keys`. An existing cluster.conf may have that spelling.
 * - A top-level key that another file has set becomes KEY**N, for config_parse() to merge. */
#ifndef CONFIG_READER_SCAN_H
#define CONFIG_READER_SCAN_H

#include "config/reader/errors.h"
#include "config/reader/index.h"
#include "textbuf/textbuf.h"

enum { CONFIG_NESTING_MAX = 32, CONFIG_KEY_MAX = 63 };
#define CONFIG_REPEATED_KEY_MARK "**"

/* A value that came from the environment. Messages show its name instead. */
struct config_expansion {
	const struct config_expansion *next;
	const char *name, *value, *key;
	unsigned key_order; /* the line of its key */
};

/* The scanner's output. The owner sets joined.arena and frees text.buf. */
struct config_code {
	struct textbuf text;
	struct config_index
		joined; /* keys whose value is adjacent strings; the scope is the line */
	size_t n_tokens;
	const struct config_expansion *expansions;
};

enum config_token {
	CONFIG_TOKEN_OTHER,
	CONFIG_TOKEN_VALUE,
	CONFIG_TOKEN_STRING,
	CONFIG_TOKEN_VARIABLE,
	CONFIG_TOKEN_COMMA
};

struct config_bracket {
	char opening;
	struct config_place at;
	unsigned n_keys;
};

/* Set code, errors, top_keys.arena and expands, and leave the rest zero. */
struct config_scanner {
	struct config_code *code;
	struct config_errors *errors;
	struct config_index top_keys;
	bool expands;	 /* environment variables are allowed */
	bool is_shared;	 /* the text is a revision of a shared configuration */
	bool in_comment; /* inside a block comment */
	bool stopped;	 /* after an error that makes further lines meaningless */

	struct config_place at, comment_at, previous_at;
	enum config_token previous;
	char string_end;	      /* last byte of the latest string */
	size_t comma_offset;	      /* of the latest comma in the output */
	char key[CONFIG_KEY_MAX + 1]; /* the latest key */
	unsigned key_order;
	struct config_bracket brackets[CONFIG_NESTING_MAX];
	unsigned nesting;
	unsigned n_top_keys; /* including the repeated ones */
	size_t previous_end; /* of the latest string or variable in the output */
	size_t n_expansions, expanded_bytes;
};

/* Scans a line, given without its newline. at.file must be a distinct pointer for each file read. */
void config_scan_line(struct config_scanner *s, struct config_place at, const char *line);

/* Reports a comment that is still open at the end of a file. */
void config_scan_end_file(struct config_scanner *s);

/* Reports the brackets that are still open at the end of the configuration. */
void config_scan_end(struct config_scanner *s);

#endif
