/* Warns about valid settings that probably do not do what the user intended. */
#ifndef CONFIG_ADVICE_ADVICE_H
#define CONFIG_ADVICE_ADVICE_H

#include "config/config.h"
#include "config/reader/reader.h"

/* A list of the listeners that send traffic to one backend. */
struct config_use {
	const struct config_listener *listener;
	const struct config_use *next;
};

/* Adds the warnings. r->config was read from `root` without errors; `uses` has a list for each backend. */
void config_advise(
	struct config_reader *r, const config_setting_t *root, struct config_use *const *uses);

/* Tests whether a route's host needs a certificate, and none of these covers it. */
bool config_lacks_certificate(const struct certs *certs, const char *host);

/* Warns about each host of the route at `s` that no certificate covers. */
void config_advise_names(struct config_reader *r, const config_setting_t *s,
	const struct config_tls *tls, const struct config_route *route);

/* Returns whether the address is neither local nor a VIP. The daemon still binds it, because
 * another program such as keepalived may add it later. */
bool config_bind_is_nonlocal(const struct config *c, const struct config_bind *bind);

/* Finds the folder in which `aegisctl cluster` has written cluster.conf: that of the configuration `file`,
 * its subfolder aegislb, or the default. `ret` has PATH_MAX bytes. */
bool config_find_cluster_dir(const char *file, char *ret);

/* Looks for a cluster.conf that `aegisctl cluster` has written and that a configuration without a cluster does not include.
 * Returns the advice, in `buf`, or NULL. */
enum { CONFIG_ADVICE_SIZE = 1024 };
const char *config_forgotten_cluster(const struct config *c, char buf[CONFIG_ADVICE_SIZE]);

/* Tests whether `a`, without its port, is a VIP or an anycast address. */
bool config_is_shared_ip(const struct config *c, const struct addr *a);

#endif
