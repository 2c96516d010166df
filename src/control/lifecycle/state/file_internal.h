/* The text of state.json: one JSON object a line. Pure.
 *
 *	{"version": 2, "node": "lb-01", "lines": 2}
 *	{"saved_ms": 1764039000200}
 *	{"kind": 2, "key": "admin aegis/aegis-01", "value": "drain", "stamp": 1764039000123, "origin": "91b0…"}
 *	{"here": "admin aegis/aegis-01", "stamp": 1764039000123, "origin": "91b0…", "file": "ready"}
 *
 * The header and the number of lines that it states are written atomically. Changes are appended,
 * and the last line for a key wins. A power failure can leave an unterminated last line, which was
 * never acknowledged. "left_ms" is an item's remaining lifetime at the preceding "saved_ms".
 * Bytes other than plain ASCII are stored in "key_hex" and "value_hex". */
#ifndef CONTROL_LIFECYCLE_STATE_FILE_INTERNAL_H
#define CONTROL_LIFECYCLE_STATE_FILE_INTERNAL_H

#include "control/backends/servers/overrides.h"
#include "control/cluster/cluster.h"
#include "textbuf/textbuf.h"

#include <jansson.h>
#include <stdbool.h>
#include <stdio.h>

enum { STATE_VERSION = 2 };

/* Each function writes one line. `lines` is the size of the initial snapshot. */
void state_file_head(struct textbuf *e, const char *node, size_t lines);
void state_file_saved(struct textbuf *e, uint64_t wall_ms);
void state_file_item(struct textbuf *e, const struct item *item, struct mono now);
void state_file_record(struct textbuf *e, const struct override_record *here);
void state_file_removal(struct textbuf *e, const char *key); /* deletes the key's entry */

/* A line that was read. */
enum state_line_kind { STATE_SAVED, STATE_ITEM, STATE_RECORD, STATE_REMOVAL };
struct state_line {
	enum state_line_kind kind;
	json_t *json;	   /* owned; the strings point into it */
	uint64_t saved_ms; /* wall-clock time of the last saved_ms line */
	struct item item;  /* without its `until` */
	bool timed;
	uint64_t left_ms;
	struct override_record here;	  /* of STATE_REMOVAL its key alone */
	uint8_t *key_bytes, *value_bytes; /* owned; decoded from hex */
};

struct state_file {
	struct state_line *lines;
	size_t n, room;
	bool torn; /* an unterminated last line was skipped */
};

/* Returns false and sets *ret_why if the file is invalid or incomplete, or if out of memory.
 * Nothing needs releasing then. */
bool state_file_read(FILE *f, struct state_file *ret, const char **ret_why);
void state_file_release(struct state_file *f);

#endif
