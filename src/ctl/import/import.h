/* State shared by the importers: their input, the configuration that they build, and the report.
 * An importer adds to `conf` and reports each directive. One thread. */
#ifndef CTL_IMPORT_IMPORT_H
#define CTL_IMPORT_IMPORT_H

#include "base/span.h"
#include "ctl/import/conf.h"

enum { IMPORT_FILE_MAX = 4 << 20 };

struct import_file {
	const char *name;
	const char *text; /* without BOM or NUL; lines end in LF, and keep their indentation */
};

struct import_place {
	const char *file; /* must outlive the import */
	unsigned line;	  /* 0: the whole file */
};

enum import_verdict {
	IMPORT_TRANSLATED,  /* only counted */
	IMPORT_UNNECESSARY, /* left out, and traffic is handled the same */
	IMPORT_NOTE,	    /* something to know or do before the switch */
	IMPORT_DIFFERS,	    /* behaviour differs: exit status 1 */
	IMPORT_ERROR,	    /* unusable input: exit status 1 and no configuration */
	IMPORT_VERDICTS
};

struct import {
	struct arena *arena;
	struct conf *conf;
	bool no_files;	    /* no file is found and no name resolves; for fuzzing */
	const char **peers; /* from --peer */
	size_t n_peers;
	struct import_entry *entries;
	const char *commands;			   /* lines for the report; may be NULL */
	size_t n_entries, counts[IMPORT_VERDICTS]; /* counts include repetitions */
};

/* An importer gets all files of its format at once, in the order of the command line. */
typedef void import_fn(struct import *im, const struct import_file *files, size_t n);

struct import *import_new(void);
void import_free(struct import *im);

/* Reads a file into the arena; "-" is standard input. Returns NULL, or the reason for failure. */
const char *import_read(struct import *im, const char *path, struct import_file *ret);

/* Does the same for bytes in memory. */
const char *import_decode(
	struct import *im, const char *name, struct span bytes, struct import_file *ret);

/* Returns a path that is relative to the directory of the file `from`, as seen from here. */
const char *import_path(struct import *im, const char *from, const char *path);

/* Returns the part of a path after its last slash. */
const char *import_basename(const char *path);

/* Returns `text` as a valid name for a listener, backend or server. Different texts can collide. */
const char *import_name(struct import *im, const char *text);

/* Records a finding. Start the message with the directive, as in "option x: reason". The message
 * may contain any input text. Identical findings are printed once. */
void import_report(struct import *im, enum import_verdict verdict, struct import_place at,
	const char *fmt, ...) __attribute__((format(printf, 4, 5)));

/* Adds a shell command that root must run before the switch. The caller quotes any input text. */
void import_add_command(struct import *im, const char *command);

/* Counts a line as translated, unless it is also reported as unnecessary or different. */
void import_translated(struct import *im, struct import_place at);

/* Prints the configuration, unless there was an error, and the report in file order. Differences
 * are repeated as comments in the configuration. Returns the exit status. */
int import_finish(struct import *im, FILE *conf, FILE *report);

#endif
