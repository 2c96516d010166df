/* Creates the control subsystems in dependency order, and implements the callbacks by which they reach upward. */
#include "daemon/control_internal.h"

#include "config/digest.h"
#include "control/access_log/access_log.h"
#include "control/acme/acme.h"
#include "control/admin/admin.h"
#include "control/alerts/alerts.h"
#include "control/anycast/anycast.h"
#include "control/bans/auto_bans.h"
#include "control/bans/bans.h"
#include "control/certs/certificates.h"
#include "control/discovery/containers.h"
#include "control/discovery/discovery.h"
#include "control/health/checks.h"
#include "control/lifecycle/stop.h"
#include "control/lifecycle/upgrade.h"
#include "control/limits/shared_limits.h"
#include "control/members/members.h"
#include "control/mirror/mirror.h"
#include "control/secrets/sticky_secrets.h"
#include "control/secrets/user_files.h"
#include "control/servers/overrides.h"
#include "control/services/services.h"
#include "control/state/state.h"
#include "control/stats/sampler.h"
#include "control/traffic/traffic.h"
#include "control/web/login.h"
#include "control/web/server.h"
#include "control/workers/query.h"

#include <sodium.h>
#include <stdio.h>

static void on_recheck(void *arg, struct server *s)
{
	struct control *c = arg;

	checks_burst(c->checks, s);
}

static const struct certs *certs_of(void *arg, size_t listener)
{
	const struct control *c = arg;

	return certificates_of(c->certificates, listener);
}

static void on_services_changed(void *arg)
{
	const struct control *c = arg;

	members_refresh(c->members);
}

static bool open_members(struct control *c)
{
	c->members = members_new(&(struct members_deps){.process = &c->process,
		.store = c->store,
		.cluster = c->cluster,
		.services = c->services,
		.servers = c->servers,
		.overrides = c->overrides});
	control_update_peers(c, true);
	return c->members != NULL;
}

bool control_open_state(struct control *c)
{
	c->worker_queries = worker_queries_new(
		&(struct worker_queries_deps){.base = c->base, .workers = &c->workers});
	c->sampler = sampler_new(&(struct sampler_deps){.process = &c->process,
		.workers = &c->workers,
		.load = c->load,
		.servers = c->servers});
	c->overrides = overrides_new(&(struct overrides_deps){.process = &c->process,
		.load = c->load,
		.cluster = c->cluster,
		.servers = c->servers,
		.discovered_prefix = CONTAINERS_PREFIX,
		.discarded = &c->discarded});
	c->bans = bans_new(&(struct bans_deps){.base = c->base,
		.workers = &c->workers,
		.cluster = c->cluster,
		.servers = c->servers});
	c->services = services_new(&(struct services_deps){.base = c->base,
		.process = &c->process,
		.cluster = c->cluster,
		.servers = c->servers,
		.certs_of = certs_of,
		.changed = on_services_changed,
		.arg = c});
	if (!c->worker_queries || !c->sampler || !c->overrides || !c->bans || !c->services ||
		!open_members(c))
		return false;
	c->auto_bans = auto_bans_new(&(struct auto_bans_deps){.base = c->base,
		.process = &c->process,
		.load = c->load,
		.cluster = c->cluster,
		.bans = c->bans});
	if (!c->auto_bans)
		return false;
	c->state = state_open(&(struct state_deps){.base = c->base,
		.process = &c->process,
		.store = c->store,
		.cluster = c->cluster,
		.servers = c->servers,
		.overrides = c->overrides,
		.bans = c->bans});
	if (!c->state)
		return false;
	state_load(c->state);
	c->alerts = alerts_new(&(struct alerts_deps){.base = c->base,
		.process = &c->process,
		.events = c->events,
		.cluster = c->cluster,
		.servers = c->servers,
		.problems = &c->problems,
		.daemon_path = c->setup.program});
	c->shared_health = shared_health_new(&(struct shared_health_deps){.base = c->base,
		.process = &c->process,
		.load = c->load,
		.cluster = c->cluster,
		.servers = c->servers,
		.recheck = on_recheck,
		.arg = c});
	if (!c->alerts || !c->shared_health)
		return false;
	c->handoff = (struct handoff_deps){.process = &c->process,
		.workers = &c->workers,
		.servers = c->servers,
		.resolver = c->resolver,
		.sampler = c->sampler,
		.load = c->load,
		.auto_bans = c->auto_bans};
	if (c->setup.services.n > 0)
		services_restore(c->services, c->setup.services);
	if (c->setup.saved)
		handoff_restore(&c->handoff, c->setup.saved);
	return true;
}

_Static_assert((int)TICKETS_SECRET_BYTES == (int)HANDOFF_SECRET_BYTES &&
		       (int)STICKY_SECRET_BYTES == (int)HANDOFF_SECRET_BYTES,
	"the handoff has one size for all secrets");

static bool open_secrets(struct control *c)
{
	uint8_t secret[HANDOFF_SECRET_BYTES];

	c->certificates = certificates_new(&(struct certificates_deps){.base = c->base,
						   .process = &c->process,
						   .events = c->events,
						   .cluster = c->cluster,
						   .servers = c->servers},
		handoff_secret(c->setup.saved, "tickets", secret) ? secret : NULL);
	c->sticky_secrets = sticky_secrets_new(&(struct sticky_secrets_deps){.base = c->base,
						       .process = &c->process,
						       .cluster = c->cluster,
						       .servers = c->servers},
		handoff_secret(c->setup.saved, "sticky", secret) ? secret : NULL);
	sodium_memzero(secret, sizeof(secret));
	c->handoff.certificates = c->certificates;
	c->handoff.sticky_secrets = c->sticky_secrets;
	c->user_files = user_files_new(&(struct user_files_deps){
		.base = c->base, .process = &c->process, .servers = c->servers});
	return c->certificates && c->sticky_secrets && c->user_files;
}

static bool open_acme(struct control *c)
{
	c->acme = acme_new(&(struct acme_deps){.base = c->base,
		.process = &c->process,
		.events = c->events,
		.store = c->store,
		.cluster = c->cluster,
		.certificates = c->certificates,
		.alerts = c->alerts,
		.daemon_path = c->setup.program});
	return c->acme != NULL;
}

static bool open_login(struct control *c)
{
	struct login_deps deps = {.base = c->base,
		.process = &c->process,
		.load = c->load,
		.user_files = c->user_files,
		.verifier = c->setup.verifier};
	uint8_t key[HANDOFF_SECRET_BYTES];
	bool inherits = handoff_secret(c->setup.saved, "login", key) ||
			handoff_secret(c->setup.saved, "login2", key);

	_Static_assert(
		sizeof(key) == SESSION_KEY_BYTES, "the handoff has one size for all secrets");
	c->login = login_new(&deps, inherits ? key : NULL);
	sodium_memzero(key, sizeof(key));
	c->handoff.login_key = c->login ? login_key(c->login) : NULL;
	c->handoff.login = c->login ? login_state(c->login) : NULL;
	return c->login != NULL;
}

static bool open_limits(struct control *c)
{
	if (!c->process.config->cluster.name)
		return true;
	c->shared_limits = shared_limits_new(&(struct shared_limits_deps){
		.base = c->base, .process = &c->process, .load = c->load, .cluster = c->cluster});
	return c->shared_limits != NULL;
}

static void on_discovery_reloaded(void *arg, char *const *errors, size_t n_errors)
{
	(void)errors; /* already logged */
	discovery_reload_done(arg, n_errors == 0);
}

static void on_discovery_changed(void *arg)
{
	struct control *c = arg;

	c->discovery_reload =
		(struct reload_waiter){.done = on_discovery_reloaded, .arg = c->discovery};
	reload_discovered(c->reload, &c->discovery_reload);
}

static struct discovery *new_discovery(struct control *c)
{
	struct discovery_deps deps = {.base = c->base,
		.store = c->store,
		.request_reload = on_discovery_changed,
		.arg = c};

	return discovery_new(&deps, c->process.config);
}

static bool open_reload(struct control *c)
{
	c->access_log = access_log_new(&(struct access_log_deps){.base = c->base,
		.process = &c->process,
		.workers = &c->workers,
		.servers = c->servers});
	c->discovery = new_discovery(c);
	c->reload = reload_new(&(struct reload_deps){.base = c->base,
		.process = &c->process,
		.events = c->events,
		.workers = &c->workers,
		.sockets = c->sockets,
		.snapshots = c->snapshots,
		.load = c->load,
		.certificates = c->certificates,
		.discovery = c->discovery,
		.resolver = c->resolver,
		.access_log = c->access_log,
		.apply = control_apply_config,
		.arg = c});
	return c->access_log && c->discovery && c->reload;
}

/* The commands and pages are filled in later, before the loop runs. */
static bool open_status_sockets(struct control *c, char *why, size_t why_size)
{
	snprintf(why, why_size, "out of memory");
	c->admin = admin_new(&(struct admin_deps){.base = c->base,
				     .process = &c->process,
				     .store = c->store,
				     .sockets = c->sockets,
				     .state = c->state,
				     .commands = &c->commands},
		why, why_size);
	if (!c->admin || !open_login(c))
		return false;
	c->web_server = web_server_new(&(struct web_server_deps){.base = c->base,
					       .process = &c->process,
					       .sockets = c->sockets,
					       .respond = pages_respond,
					       .arg = &c->pages},
		why, why_size);
	return c->web_server != NULL;
}

static bool open_mirror(struct control *c, char *why, size_t why_size)
{
	struct mirror_deps deps = {.base = c->base,
		.process = &c->process,
		.workers = &c->workers,
		.load = c->load,
		.cluster = c->cluster,
		.servers = c->servers,
		.checks = c->checks,
		.why_no_table = c->setup.why_no_mirror};

	snprintf(why, why_size, "out of memory");
	c->mirror = mirror_new(&deps, c->setup.is_upgrade);
	return c->mirror != NULL;
}

static bool open_vip(struct control *c, char *why, size_t why_size)
{
	struct config_cluster resolved = control_resolved_cluster(c);
	struct vip_deps deps = {.base = c->base,
		.resolved = &resolved,
		.process = &c->process,
		.events = c->events,
		.store = c->store,
		.workers = &c->workers,
		.load = c->load,
		.cluster = c->cluster,
		.notifier = c->notifier,
		.shared_health = c->shared_health,
		.state = c->state,
		.mirror = c->mirror};

	if (c->process.config->cluster.n_vips == 0)
		return true;
	c->vip = c->setup.is_upgrade ? vip_new_passive(&deps, why, why_size)
				     : vip_new(&deps, why, why_size);
	return c->vip != NULL;
}

static bool open_anycast(struct control *c, char *why, size_t why_size)
{
	struct anycast_deps deps = {.base = c->base,
		.process = &c->process,
		.events = c->events,
		.store = c->store,
		.workers = &c->workers,
		.shared_health = c->shared_health};

	if (c->process.config->anycast.n_addresses == 0)
		return true;
	c->anycast = anycast_new(&deps, *c->setup.anycast_device, why, why_size);
	*c->setup.anycast_device = -1;
	return c->anycast != NULL;
}

static int each_socket(void *control, sockets_give *give, void *arg)
{
	struct control *c = control;
	int result = sockets_each(c->sockets, give, arg);

	if (result == 0)
		result = admin_each_socket(c->admin, give, arg);
	if (result == 0)
		result = web_server_each_socket(c->web_server, give, arg);
	if (result == 0)
		result = anycast_each_socket(c->anycast, give, arg);
	if (result == 0)
		result = mirror_each_socket(c->mirror, give, arg);
	return result != 0 ? result : cluster_each_socket(c->cluster, give, arg);
}

static void on_handed_over(void *arg, sockets_is_taken *is_taken, const void *taken)
{
	struct control *c = arg;

	admin_hand_over(c->admin, is_taken, taken);
	web_server_hand_over(c->web_server);
	stop_hand_over(c->stop, is_taken, taken);
}

static bool has_live_successor(void *arg)
{
	const struct control *c = arg;

	return admin_is_served(c->process.config->status.socket);
}

static bool open_upgrade_and_stop(struct control *c)
{
	struct upgrade_deps upgrade = {.base = c->base,
		.process = &c->process,
		.events = c->events,
		.store = c->store,
		.workers = &c->workers,
		.cluster = c->cluster,
		.state = c->state,
		.acme = c->acme,
		.vip = c->vip,
		.mirror = c->mirror,
		.services = c->services,
		.handoff = &c->handoff,
		.each_socket = each_socket,
		.handed_over = on_handed_over,
		.has_live_successor = has_live_successor,
		.arg = c};

	c->upgrade = upgrade_new(&upgrade, c->setup.program, c->setup.argv);
	c->stop = stop_new(&(struct stop_deps){.base = c->base,
		.process = &c->process,
		.events = c->events,
		.workers = &c->workers,
		.sockets = c->sockets,
		.load = c->load,
		.cluster = c->cluster,
		.vip = c->vip,
		.anycast = c->anycast,
		.discovery = c->discovery,
		.upgrade = c->upgrade});
	return c->upgrade && c->stop;
}

static void connect_pages(struct control *c)
{
	c->metrics = (struct metrics_deps){.process = &c->process,
		.workers = &c->workers,
		.load = c->load,
		.cluster = c->cluster,
		.notifier = c->notifier,
		.servers = c->servers,
		.alerts = c->alerts,
		.shared_health = c->shared_health,
		.bans = c->bans,
		.vip = c->vip,
		.anycast = c->anycast,
		.mirror = c->mirror,
		.resolver = c->resolver,
		.acme = c->acme,
		.certificates = c->certificates,
		.problems = &c->problems};
	c->pages = (struct pages_deps){.process = &c->process,
		.events = c->events,
		.servers = c->servers,
		.shared_health = c->shared_health,
		.bans = c->bans,
		.stat = &c->stat,
		.cluster_status = &c->cluster_status,
		.problems = &c->problems,
		.traffic = c->traffic,
		.metrics = &c->metrics,
		.actions = {.process = &c->process,
			.commands = &c->commands,
			.store = c->store,
			.state = c->state,
			.login = c->login}};
}

bool control_open_subsystems(struct control *c, char *why, size_t why_size)
{
	snprintf(why, why_size, "out of memory");
	if (!control_open_state(c) || !open_secrets(c) || !open_acme(c) || !open_limits(c) ||
		!open_reload(c))
		return false;
	c->checks = checks_new(c->base, c->servers, c->process.generation, why, why_size);
	if (!c->checks)
		return false;
	control_watch_servers(c);
	cluster_set_digest(
		c->cluster, c->process.config->digest, config_common_digest(c->process.config));
	/* A second instance must fail on the status socket before it can remove the first one's VIPs. */
	if (!open_status_sockets(c, why, why_size) || !open_mirror(c, why, why_size) ||
		!open_vip(c, why, why_size) || !open_anycast(c, why, why_size))
		return false;
	snprintf(why, why_size, "out of memory");
	c->traffic = traffic_new(&(struct traffic_deps){.base = c->base,
		.process = &c->process,
		.workers = &c->workers,
		.cluster = c->cluster});
	if (!c->traffic)
		return false;
	connect_pages(c);
	return open_upgrade_and_stop(c) && control_add_commands(c);
}
