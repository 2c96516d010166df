/* The subsystems of the control thread (daemon/wiring/subsystem.h). They open from the top down and are freed from the
 * bottom up, so a row comes after the rows that it depends on. Comments give the other reasons for a position.
 * Problems, `help` and the metrics follow this order too, but users cannot rely on it. */
#ifndef CONTROL_CORE_SUBSYSTEM_LIST_H
#define CONTROL_CORE_SUBSYSTEM_LIST_H

/* clang-format off */
#define SUBSYSTEMS(ROW) \
	/* Freed last, because it runs the loop until its program has handled all events. */ \
	ROW(notifier) \
	ROW(event_log) \
	ROW(workers) \
	ROW(store) \
	ROW(storage) \
	/* Runs the loop while it opens, so it precedes every subsystem that starts a timer. */ \
	ROW(resolver) \
	/* Builds the workers' first snapshot. In a reload, it commits first and publishes the next one. */ \
	ROW(servers) \
	/* Retires a removed address only after the workers have been given that snapshot. */ \
	ROW(sockets) \
	ROW(cluster) \
	ROW(dns_peers) \
	/* The workers are created here, and start after the last row. */ \
	ROW(worker_queries) \
	ROW(sampler) \
	ROW(overrides) \
	ROW(bans) \
	ROW(announcements) \
	ROW(member_servers) \
	ROW(auto_bans) \
	ROW(failures) \
	ROW(top) \
	/* Loads the saved overrides and bans, so the servers of DNS and of the members must exist. */ \
	ROW(state) \
	/* These two start from the loaded items. */ \
	ROW(maintenance) \
	ROW(alerts) \
	ROW(shared_health) \
	/* Restores health to the loaded servers before checks begin, and the hash key before its first use. */ \
	ROW(handoff) \
	ROW(certificates) \
	ROW(sticky_secrets) \
	ROW(user_files) \
	ROW(acme) \
	ROW(shared_limits) \
	ROW(access_log) \
	ROW(discovery) \
	ROW(reload) \
	ROW(checks) \
	ROW(readiness) \
	ROW(outliers) \
	ROW(broken_hosts) \
	ROW(member_reports) \
	/* From here on, changes to servers reach the rows above. */ \
	ROW(server_events) \
	/* A second instance must fail on the status socket before it can remove the first one's VIPs. */ \
	ROW(admin) \
	ROW(login) \
	ROW(web_server) \
	ROW(mirror) \
	ROW(vip) \
	ROW(anycast) \
	ROW(dns_failover) \
	ROW(shared_config) \
	ROW(traffic) \
	ROW(upgrade) \
	/* After an upgrade, draining begins once the rows above have handed over their sockets. */ \
	ROW(stop) \
	ROW(sandbox) \
	/* Nothing depends on these rows, which only report. */ \
	ROW(host) \
	ROW(routes) \
	ROW(diagnose) \
	ROW(monitoring) \
	ROW(usage) \
	/* Starts the jobs that the rows above add in their tick, and is freed before those jobs. */ \
	ROW(file_poller) \
	/* Last, because listings of problems are truncated, and servers can fail in thousands. */ \
	ROW(backend_problems)
/* clang-format on */

#endif
