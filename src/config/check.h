/* Checks the rules that span several settings, such as unique names and conflicting addresses. */
#ifndef CONFIG_CHECK_H
#define CONFIG_CHECK_H

#include "config/config.h"
#include "config/reader/reader.h"

/* Runs the checks on r->config, which was read from `root`. Values that failed to read are
 * skipped. */
void config_check(struct config_reader *r, const config_setting_t *root);

/* Returns whether the configuration shows that a connection to `a` reaches the listener. */
bool config_listens_at(
	const struct config *c, const struct config_listener *l, const struct addr *a);

/* Returns whether the listener forwards anything to the backend with this index. */
bool config_uses_backend(const struct config_listener *l, int backend);

#endif
