/* Declares the readers of configuration groups. Each section names the file that defines them. */
#ifndef CONFIG_SCHEMA_GROUPS_H
#define CONFIG_SCHEMA_GROUPS_H

#include "config/config.h"
#include "config/reader/keys.h"

/* --- alerts.c --- */

/* Fills a struct config_alerts. */
void config_read_alerts(struct config_reader *r, const config_setting_t *s, void *to);

/* --- anycast.c --- */

extern const struct config_key config_anycast_keys[];

/* Fills a struct config_anycast. Call it after `cluster` has been read. */
config_read_fn config_read_anycast;

/* --- cluster.c --- */

extern const struct config_key config_cluster_keys[];

/* Fills a struct config_cluster. */
void config_read_cluster(struct config_reader *r, const config_setting_t *s, void *to);

/* --- dns_failover.c --- */

/* Fills a struct config_dns_failover. Call it after `acme` and `cluster` have been read. */
config_read_fn config_read_dns_failover;

/* --- firewall.c --- */

/* Fills a struct config_firewall that holds config_firewall_defaults. */
config_read_fn config_read_firewall;

/* --- health.c --- */

/* Fills a struct config_health that already holds the defaults. */
void config_read_health(struct config_reader *r, const config_setting_t *s, void *to);

/* --- http.c --- */

/* Fills *l, which holds the common defaults. The backends must have been read. */
void config_read_http_listener(
	struct config_reader *r, const config_setting_t *s, struct config_listener *l);

/* Reads an extra route for a finished listener, without adding it to the routing table. */
void config_read_http_route(struct config_reader *r, const config_setting_t *s,
	const struct config_listener *l, struct config_route *ret);

/* --- redis.c --- */

/* The names of enum config_on_failure. */
extern const struct config_word config_on_failure[];

/* Fills a struct config_redis. */
void config_read_redis(struct config_reader *r, const config_setting_t *s, void *to);

/* --- source.c --- */

enum { CONFIG_SOURCES_MAX = 64 };

/* Compares the addresses with each other, with this machine and with the backend's servers. */
void config_check_sources(
	struct config_reader *r, const config_setting_t *backend, const struct config_backend *b);

/* --- tls.c --- */

extern const struct config_word config_tls_versions[];

/* Stores a const struct config_tls * in `to`. */
void config_read_tls(struct config_reader *r, const config_setting_t *s, void *to);

/* --- track.c --- */

enum { CONFIG_TRACKS_MAX = 16 };

/* Fills a struct config_track from a group or a command string. */
void config_read_track(struct config_reader *r, const config_setting_t *s, void *to);

/* Reads a shell command into a const char *. */
config_read_fn config_read_check_command, config_read_notify_command;

#endif
