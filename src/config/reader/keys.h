/* Fills structs from parsed settings. A table of struct config_key, ended by a row without a name,
 * describes each group. Reading continues after an error, and the failed member keeps its default. */
#ifndef CONFIG_READER_KEYS_H
#define CONFIG_READER_KEYS_H

#include "config/reader/reader.h"
#include "keydoc/secret_keys.h"

#include <libconfig.h>
#include <linux/limits.h>

enum config_type {
	CONFIG_NAME,	 /* const char * that config_name() allows */
	CONFIG_TEXT,	 /* const char * of at most max bytes that `is_valid` accepts */
	CONFIG_PATH,	 /* const char *, made absolute, of at most max bytes */
	CONFIG_NUMBER,	 /* unsigned integer, min … max */
	CONFIG_SIZE,	 /* unsigned integer, bytes, min … max */
	CONFIG_FLAG,	 /* bool */
	CONFIG_DURATION, /* uint64_t, milliseconds, min … max */
	CONFIG_CHOICE,	 /* an enum, one of `words` */
	CONFIG_GROUP,	 /* a nested struct, described by `keys` */
	CONFIG_LIST, /* 0 … max elements: a pointer, and a size_t at count_offset; `read` reads each */
	CONFIG_OWN, /* any other type; `read` gets the member at `offset` */
	CONFIG_HTTP, /* an error, because the key needs HTTP mode; `expected` may name an alternative */
	CONFIG_PASSTHROUGH, /* likewise for passthrough mode */
};

/* One choice and its value. A table ends with a row without a name. */
struct config_word {
	const char *name;
	int value;
};

/* Returns the word that `text` spells, in any case, or NULL. `text` may be NULL. */
const struct config_word *config_find_word(const struct config_word *words, const char *text);

/* Reads a setting into `to`, or reports an error. */
typedef void config_read_fn(struct config_reader *r, const config_setting_t *s, void *to);

/* The least disruptive action that applies a change to a key. On a group, the flag applies to adding
 * and removing it. config/restart.c sees a flag only if `keys` members lead to it from the top level. */
enum config_applied_by {
	CONFIG_BY_RELOAD,
	CONFIG_BY_UPGRADE,
	CONFIG_BY_ROOT_UPGRADE, /* a hot upgrade while the daemon runs as root, else a restart */
	CONFIG_BY_RESTART, /* a hot upgrade is refused; the enclosing group needs this flag too */
};

/* Formats a member for comparison and messages. Returns NULL if it is not set. */
enum { CONFIG_SHOW_MAX = 8192 };
typedef const char *config_show_fn(const void *member, char buf[CONFIG_SHOW_MAX]);

struct config_key {
	const char *name;
	enum config_type type;
	enum config_applied_by applied_by;
	/* The SECRET_ flags say when the value is masked. They apply to every key of this name, or with
	 * secret_in only to those in a group with that key. Only the build reads these two members. */
	unsigned secret;
	const char *secret_in;
	bool required;
	bool file_only;	     /* discovered services cannot set the key */
	bool needs_brackets; /* CONFIG_LIST: a single value does not count as a list of one */
	bool can_be_off;     /* a number, size or duration: "off" stores `off` */
	bool hides_default;  /* for --print-config: writing the default would change the meaning */
	bool is_implied;     /* for --print-config: leaving the group out is the same as { } */
	size_t offset;	     /* in the struct that is filled */
	size_t size;	     /* of the member there; CONFIG_LIST: of one element */
	size_t count_offset;
	/* CONFIG_LIST to which short forms add elements: the words after "the limit of `max`" in an error. */
	const char *counted;
	/* CONFIG_LIST, optional. Builds a lookup structure, whose pointer goes to index_offset. */
	const void *(*index)(struct arena *a, const void *elements, size_t n);
	size_t index_offset;
	uint64_t min, max, off;
	const struct config_word *words;
	const struct config_key *keys;
	config_read_fn *read;
	config_show_fn
		*show; /* with applied_by, unless the member is a string, number, flag or choice */
	config_show_fn
		*print; /* for --print-config: formats a CONFIG_OWN member or a list element */
	bool (*is_valid)(const char *text);
	const char *expected; /* the words after "expected" in an error */
};

/* Macros for table rows. A row written out in full uses CONFIG_MEMBER or CONFIG_ELEMENTS. */
#define CONFIG_MEMBER(type, member)                                                                \
	.offset = offsetof(struct type, member), .size = sizeof(((struct type *)0)->member)
#define CONFIG_ELEMENTS(type, array, count)                                                        \
	.offset = offsetof(struct type, array), .count_offset = offsetof(struct type, count),      \
	.size = sizeof(*((struct type *)0)->array)
#define CONFIG_KEY(key, kind, struct_type, member_name, ...)                                       \
	{                                                                                          \
		.name = key, .type = kind, CONFIG_MEMBER(struct_type, member_name), __VA_ARGS__    \
	}
#define CONFIG_KEY_TEXT(key, type, member, bytes, test, hint, ...)                                 \
	CONFIG_KEY(key, CONFIG_TEXT, type, member, .max = (bytes), .is_valid = (test),             \
		.expected = (hint), __VA_ARGS__)
#define CONFIG_KEY_PATH(key, type, member, hint, ...)                                              \
	CONFIG_KEY(key, CONFIG_PATH, type, member, .max = PATH_MAX - 1, .expected = (hint),        \
		__VA_ARGS__)
#define CONFIG_KEY_NUMBER(key, type, member, from, until, ...)                                     \
	CONFIG_KEY(key, CONFIG_NUMBER, type, member, .min = (from), .max = (until), __VA_ARGS__)
#define CONFIG_KEY_SIZE(key, type, member, from, until, ...)                                       \
	CONFIG_KEY(key, CONFIG_SIZE, type, member, .min = (from), .max = (until), __VA_ARGS__)
#define CONFIG_KEY_DURATION(key, type, member, from, until, ...)                                   \
	CONFIG_KEY(key, CONFIG_DURATION, type, member, .min = (from), .max = (until), __VA_ARGS__)
#define CONFIG_KEY_TIMEOUT(key, type, member, until)                                               \
	CONFIG_KEY(key, CONFIG_DURATION, type, member, .max = (until), .can_be_off = true)
#define CONFIG_KEY_CHOICE(key, type, member, of, ...)                                              \
	CONFIG_KEY(key, CONFIG_CHOICE, type, member, .words = (of), __VA_ARGS__)
#define CONFIG_KEY_GROUP(key, type, member, by, ...)                                               \
	CONFIG_KEY(key, CONFIG_GROUP, type, member, .keys = (by), __VA_ARGS__)
#define CONFIG_KEY_OWN(key, type, member, by, ...)                                                 \
	CONFIG_KEY(key, CONFIG_OWN, type, member, .read = (by), __VA_ARGS__)
#define CONFIG_KEY_HTTP(key, instead)                                                              \
	{                                                                                          \
		.name = (key), .type = CONFIG_HTTP, .expected = (instead)                          \
	}
#define CONFIG_KEY_PASSTHROUGH(key, instead)                                                       \
	{                                                                                          \
		.name = (key), .type = CONFIG_PASSTHROUGH, .expected = (instead)                   \
	}

#define CONFIG_PEM_EXPECTED "the path of a PEM file"

/* Returns element i of a CONFIG_LIST setting, which may be a single value. */
const config_setting_t *config_element(const config_setting_t *list, size_t i);

/* Returns a string's value or an integer's digits, and NULL for any other setting. */
const char *config_scalar_text(struct config_reader *r, const config_setting_t *s);

/* Returns the value of an integer or of a string of digits, and -1 for any other setting. */
long long config_integer(const config_setting_t *s);

/* Returns 1 or 0 for a boolean in any spelling, and -1 for any other setting. */
int config_boolean(const config_setting_t *s);

/* Formats a const char * member. */
config_show_fn config_show_string;

/* Returns whether a CONFIG_DURATION key has read this setting. */
bool config_was_read_as_duration(const config_setting_t *s);

/* Reads one setting into the member of `to` that `k` describes. */
void config_read_key(
	struct config_reader *r, const config_setting_t *s, const struct config_key *k, void *to);

/* Copies the members that `k` fills from one struct to another. Both then share what they point to. */
void config_copy_key(const struct config_key *k, void *to, const void *from);

/* Fills the struct `to` from a group, in the order of `keys`. */
void config_read_group(struct config_reader *r, const config_setting_t *group,
	const struct config_key *keys, void *to);

/* Copies a string of at most `max` bytes into r->arena, or reports an error and returns NULL. */
const char *config_read_text(
	struct config_reader *r, const config_setting_t *s, size_t max, const char *expected);

/* Reports an error and returns true if the setting comes from discovery. The unprivileged user writes
 * discovered.conf and root reads it at the next start, so it must not name a file or a socket. */
bool config_refuse_discovered(struct config_reader *r, const config_setting_t *s);

/* Makes `path` absolute. Call config_refuse_discovered() first if discovery can reach the key.
 * A relative path starts at the directory of the file that holds `s`, or for a shared file at
 * that of the main file. */
const char *config_full_path(struct config_reader *r, const config_setting_t *s, const char *path);

/* Does the same, and lets the serving process read the file. */
const char *config_resolve_path(
	struct config_reader *r, const config_setting_t *s, const char *path);

/* Reads and resolves a path of at most `max` bytes into a const char *. */
void config_read_path(struct config_reader *r, const config_setting_t *s, size_t max,
	const char *expected, void *to);

#endif
