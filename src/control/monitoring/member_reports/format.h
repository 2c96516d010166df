/* The entries of a node's report (doc/internals/protocol.md#reports). */
#ifndef CONTROL_MONITORING_MEMBER_REPORTS_FORMAT_H
#define CONTROL_MONITORING_MEMBER_REPORTS_FORMAT_H

#include "textbuf/textbuf.h"

#include <jansson.h>

/* The kinds of entries, in the order in which a report has them. */
enum report_kind {
	REPORT_HEADER = '1', /* the format's version; the key is the program's version */
	REPORT_FAULT = 'f',  /* a fault of certificates, with `text`, `critical` and `hosts` */
	REPORT_ACCESS = 'a', /* the key is a host, or "" for other names; a row of /api/v1/access */
	REPORT_CERTIFICATE = 'c', /* a row of `show certs json` */
};

/* The key of the last entry of a kind. A report that was cut lacks it. */
#define REPORT_COMPLETE "."

struct report_entry {
	const char *name; /* the kind, followed by the key */
	const char *json;
};

/* Appends an entry, and releases `value`. NULL fails `out`. */
void report_put(struct textbuf *out, enum report_kind kind, const char *key, json_t *value);

/* Takes the next entry off `rest`, and borrows its strings. Returns false if no whole entry is left. */
bool report_next(struct span *rest, struct report_entry *ret);

/* Returns a new reference to an entry's JSON object, or NULL if it is malformed. */
json_t *report_value(const char *json);

#endif
