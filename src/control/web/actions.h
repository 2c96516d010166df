/* The endpoints behind the dashboard's buttons (doc/monitoring.md). Each action runs a status socket
 * command on behalf of a signed-in user. */
#ifndef CONTROL_WEB_ACTIONS_H
#define CONTROL_WEB_ACTIONS_H

#include "control/core/subsystems.h"
#include "control/web/connection.h"

/* Responds to /api/v1/actions and the paths below it. Returns false for any other path. */
bool actions_respond(
	const struct subsystems *deps, const struct web_request *q, struct web_response *a);

/* Runs a read-only command that replies at once, and responds with its JSON. `words` ends with NULL. */
void actions_show(const struct subsystems *deps, const char *const *words, struct web_response *a);

#endif
