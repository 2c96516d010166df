/* Merges the services that were discovered from containers into a configuration.
 *
 * Discovery writes them to state_dir in configuration syntax (see
 * discovered/internal.h). A start, an upgrade, -c and --explain read that file. A reload gets the text from
 * the running process. The configuration file is validated first and its routes take precedence;
 * a discovered entry can never make the load fail. */
#ifndef CONFIG_DISCOVERED_DISCOVERY_H
#define CONFIG_DISCOVERED_DISCOVERY_H

#include "config/config.h"
#include "config/reader/keys.h"
#include "config/value.h"

#define CONFIG_DISCOVERED_FILE "discovered.conf"

/* Distinguishes discovered backends and middleware from configured ones. */
#define CONFIG_DISCOVERED_PREFIX "docker:"

/* These texts are stored in discovered.conf, which other releases read too. They never change. */

/* Why a route is closed until the next list of containers, and after that list. */
#define CONFIG_CONTAINER_STOPPED "the container has stopped"
#define CONFIG_CONTAINERS_AWAY "no container of the service is running and healthy"
/* Why a route with middleware is closed if its label uses an alias that the file does not. */
#define CONFIG_ROUTER_UNPUBLISHED "its entry point is not in discovery.docker.entrypoint"

/* Matches the reason "CONTAINER: LABEL: MESSAGE" if the label is a router's list of middleware. */
#define CONFIG_MIDDLEWARE_LABEL_PATTERN "*: traefik.http.routers.*.middlewares[:[]*"

/* The `mode` of a router with CONFIG_CONTAINERS_AWAY or CONFIG_ROUTER_UNPUBLISHED. */
#define CONFIG_MODE_AWAY "away"

enum { CONFIG_ENTRYPOINTS_MAX = 32, CONFIG_DOCKER_TEXT_SIZE = 512 };
enum { CONFIG_DOCKER_MIDDLEWARE_SIZE = 4096 };

struct config_entrypoint {
	char name[CONFIG_NAME_MAX + 1];
	char alias[sizeof("websecure")]; /* Traefik's usual name for a listener of `sites`, or "" */
	bool uses_alias; /* the file uses Traefik's names, so labels may use them too */
	enum config_mode mode;
	bool tls, acme;
	bool is_named_only; /* routers without entry points do not use it */
};

/* How labels are read. It has no pointers, so a copy can outlive the configuration. */
struct config_docker {
	struct config_entrypoint entrypoints[CONFIG_ENTRYPOINTS_MAX];
	size_t n_entrypoints;
	char network[CONFIG_DOCKER_TEXT_SIZE], default_rule[CONFIG_DOCKER_TEXT_SIZE];
	char insecure_transports[CONFIG_DOCKER_TEXT_SIZE], tls_options[CONFIG_DOCKER_TEXT_SIZE];
	char middleware
		[CONFIG_DOCKER_MIDDLEWARE_SIZE]; /* each NAME of the file's middleware docker:NAME */
	uint64_t restart_wait_ms;		 /* for containers without the label; 0: off */
	bool exposed_by_default;
	bool has_entrypoint_tls, entrypoint_tls;
};

/* Parses a `socket` of the form tcp://IP:PORT. */
bool config_docker_address(const char *socket, struct addr *ret);

/* Tests whether `insecure_transports`, `tls_options` or `middleware` contains a name. */
bool config_docker_lists(const char *names, const char *name);

/* Tests whether the same labels give the same routes under both settings. */
bool config_docker_eq(const struct config_docker *a, const struct config_docker *b);

/* Tests whether a label's entry point means this listener. "websecure" also means "websecure.sni". */
bool config_entrypoint_is_called(const struct config_entrypoint *e, const char *name);

bool config_is_entrypoint(const struct config *c, const char *name);

/* Adds a placeholder to the parsed file for each discovered backend that it refers to. */
void config_declare_discovered(struct config_reader *r, config_setting_t *root);

/* Fills the struct config_discovery at `to`. The middleware and listeners must have been read. */
void config_read_discovery(struct config_reader *r, const config_setting_t *s, void *to);

/* Adds the discovered entries to a complete, valid r->config. Conflicting entries are skipped
 * with a warning. */
void config_add_discovered(struct config_reader *r, const config_setting_t *root);

/* Tests whether a load would make a route, open or closed, for a router with these keys in `when`. It would
 * not for an invalid host, or for an invalid condition without a host. Returns false if memory is short. */
bool config_discovered_gets_route(const char *when);

/* Tests for a backend that exists only so that requests can wait. Its container was removed deliberately, or is
 * starting for the first time, so the lack of servers is no fault. */
bool config_backend_is_only_awaited(const struct config_backend *b);

/* Removes the discovered servers, and keeps their routes and access rules. A saved address may belong to another
 * container by now. Call it before the configuration's servers are created. */
void config_withhold_discovered(struct config *c);

#endif
