/* The rows of `show certs` that a node reports to the balancers, and that a balancer adds to its own. */
#ifndef CONTROL_ADMIN_COMMANDS_CERTS_H
#define CONTROL_ADMIN_COMMANDS_CERTS_H

#include "control/admin/commands/commands.h"
#include "control/monitoring/member_reports/member_reports.h"

/* Appends at most one entry to this node's report. Returns false at the end. A reload between calls is safe. */
bool certs_write_entry(
	const struct subsystems *deps, struct report_cursor *at, struct textbuf *out);

/* Adds the certificates of the members behind this node to the JSON array `all`, or to the text if that is NULL.
 * Returns whether there is such a member. */
bool certs_add_members(struct command *cmd, json_t *all);

#endif
