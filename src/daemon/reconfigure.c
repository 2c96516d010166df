/* Applies a new configuration to every subsystem: prepare all that can fail, then commit or roll back. */
#include "daemon/control_internal.h"

#include "config/digest.h"
#include "control/access_log/access_log.h"
#include "control/acme/acme.h"
#include "control/alerts/alerts.h"
#include "control/certs/certificates.h"
#include "control/core/notifier.h"
#include "control/discovery/discovery.h"
#include "control/health/checks.h"
#include "control/members/members.h"
#include "control/secrets/user_files.h"
#include "control/servers/overrides.h"
#include "control/servers/reload.h"
#include "control/web/server.h"
#include "log/log.h"

#include <stdio.h>

enum { RETIRE_MS = 1500 }; /* how long a removed address waits for handshakes in progress */

/* The resources of the next generation, in order of creation. */
struct prepared {
	struct generation *generation;
	struct servers_next *servers;
	struct checks_next *checks;
	struct snapshot_tls *tls;
	struct web_server_next *web_server;
	struct log_next *log;
	bool has_sockets;
	char why[512];
};

/* --- prepare --- */

static bool prepare_generation(struct control *c, struct config *config, struct prepared *p)
{
	if (c->process.generations->n_alive >= GENERATIONS_MAX - 1) {
		snprintf(p->why, sizeof(p->why),
			"%u earlier configurations are still in use by connections of removed "
			"listeners or routes: close them (see \"show sess\") or wait",
			c->process.generations->n_alive);
		return false;
	}
	p->generation = generation_new(c->process.generations, config, p->why, sizeof(p->why));
	if (!p->generation)
		return false;
	snprintf(p->why, sizeof(p->why), "out of memory");
	if (!load_prepare(c->load, p->generation))
		return false;
	p->has_sockets = sockets_prepare(c->sockets, p->generation, p->why, sizeof(p->why));
	return p->has_sockets;
}

static bool prepare(struct control *c, struct config *config, struct prepared *p)
{
	if (!prepare_generation(c, config, p))
		return false;
	p->servers = servers_prepare(c->servers, p->generation, p->why, sizeof(p->why));
	if (!p->servers)
		return false;
	p->checks = checks_prepare(p->generation, p->why, sizeof(p->why));
	if (!p->checks)
		return false;
	p->web_server = web_server_prepare(c->web_server, config, p->why, sizeof(p->why));
	if (!p->web_server)
		return false;
	p->log = log_prepare(&config->log, p->why, sizeof(p->why));
	if (!p->log)
		return false;
	p->tls = certificates_prepare(c->certificates, p->generation);
	if (!p->tls)
		snprintf(p->why, sizeof(p->why), "out of memory");
	return p->tls != NULL;
}

static void roll_back(struct control *c, struct prepared *p)
{
	snapshot_tls_drop(p->tls);
	log_roll_back(p->log);
	web_server_roll_back(p->web_server);
	checks_roll_back(p->checks);
	servers_roll_back(c->servers, p->servers);
	if (p->has_sockets)
		sockets_roll_back(c->sockets);
	generation_free(p->generation);
	load_sweep(c->load, c->process.generations);
}

/* --- commit --- */

static void commit(struct control *c, struct config *config, struct prepared *p)
{
	access_log_drain(c->access_log);
	log_commit(p->log);
	access_log_schedule(c->access_log);
	c->process.generation = p->generation;
	c->process.generation->owned = config;
	c->process.config = config;
	textbuf_clear(&c->discarded);
	servers_begin_batch(c->servers);
	servers_commit(c->servers, p->generation, p->servers);
	checks_commit(c->checks, p->checks);
	certificates_commit(c->certificates, p->tls);
	acme_configure(c->acme);
	user_files_refresh(c->user_files);
	resolver_configure(c->resolver);
	dns_apply_servers(c->resolver, config, c->servers, c->overrides);
	members_configure(c->members);
	overrides_apply_all(c->overrides);
	servers_end_batch(c->servers);
	sockets_commit(c->sockets, p->generation, RETIRE_MS);
	web_server_commit(c->web_server, p->web_server);
	notifier_configure(c->notifier, config->cluster.notify, config->cluster.notify_command);
	alerts_configure(c->alerts);
	control_update_peers(c, true);
	cluster_set_digest(c->cluster, config->digest, config_common_digest(config));
	cluster_reload_keys(c->cluster);
	discovery_configure(c->discovery, c->process.config);
}

bool control_apply_config(void *control, struct config *config, char *why, size_t why_size)
{
	struct prepared p = {.why = "out of memory"};

	if (!prepare(control, config, &p)) {
		roll_back(control, &p);
		snprintf(why, why_size, "%s", p.why);
		return false;
	}
	commit(control, config, &p);
	return true;
}
