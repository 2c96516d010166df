/* The record BROKEN_HOSTS (doc/internals/protocol.md), in which a node names its broken hosts. Pure. */
#ifndef CONTROL_MONITORING_BROKEN_HOSTS_RECORD_H
#define CONTROL_MONITORING_BROKEN_HOSTS_RECORD_H

#include "base/hostname.h"
#include "base/wire.h"

enum { BROKEN_HOSTS_VERSION = 1 }; /* the record's first byte */

enum breakage {
	BROKEN_BY_REFUSALS,
	BROKEN_BY_LOOP,
	BROKEN_WEBSOCKETS,
	BROKEN_BY_ERRORS,
	BREAKAGES
};

struct broken_host {
	enum breakage breakage;
	bool is_fault; /* false: it is not confirmed */
	char host[HOSTNAME_SIZE];
};

/* Appends an entry, unless it does not fit. */
void broken_host_write(struct wire_writer *w, const struct broken_host *b);

/* Reads the next entry, and skips those that are invalid or of a later release. Returns false at the end. */
bool broken_host_read(struct wire_reader *r, struct broken_host *ret);

#endif
