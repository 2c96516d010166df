/* Links a passthrough listener with `local_hosts` to the HTTPS listener behind its default_backend. */
#ifndef CONFIG_ROUTING_LOCAL_HOSTS_H
#define CONFIG_ROUTING_LOCAL_HOSTS_H

#include "config/config.h"
#include "config/reader/reader.h"

/* Sets `inner` and `outer` in the listeners of r->config, or reports why the key cannot work. Call
 * it after the last step that copies the listeners. */
void config_link_local_hosts(struct config_reader *r, const config_setting_t *root);

#endif
