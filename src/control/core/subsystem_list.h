/* The subsystems of the control thread (subsystem.h). They open from the top down and are freed from the bottom up,
 * so a row comes after the rows that it depends on. Comments give the other reasons for a position.
 *
 * The numbers keep the released order of the problem list, `help` and the metrics. A new row has zeros, which means
 * after the numbered rows. LAST comes after those: listings are truncated, and servers can fail in thousands. In
 * the metrics, it comes after the backends and servers. */
#ifndef CONTROL_CORE_SUBSYSTEM_LIST_H
#define CONTROL_CORE_SUBSYSTEM_LIST_H

/* clang-format off */
#define SUBSYSTEMS(ROW)     /* problems help metrics */ \
	/* Freed last, because it runs the loop until its program has handled all events. */ \
	ROW(notifier,		0,	0,	0) \
	ROW(event_log,		0,	12,	0) \
	ROW(workers,		1,	0,	1) \
	ROW(store,		0,	0,	0) \
	ROW(storage,		0,	0,	0) \
	/* Runs the loop while it opens, so it precedes every subsystem that starts a timer. */ \
	ROW(resolver,		17,	22,	2) \
	/* Builds the workers' first snapshot. In a reload, it commits first and publishes the next one. */ \
	ROW(servers,		0,	2,	0) \
	/* Retires a removed address only after the workers have been given that snapshot. */ \
	ROW(sockets,		0,	0,	0) \
	ROW(cluster,		7,	14,	LAST) \
	ROW(dns_peers,		0,	0,	0) \
	/* The workers are created here, and start after the last row. */ \
	ROW(worker_queries,	0,	7,	0) \
	ROW(sampler,		0,	1,	5) \
	ROW(overrides,		0,	3,	0) \
	ROW(bans,		0,	5,	0) \
	ROW(announcements,	18,	0,	0) \
	ROW(member_servers,	8,	0,	0) \
	ROW(auto_bans,		0,	0,	0) \
	ROW(failures,		0,	8,	0) \
	/* Loads the saved overrides and bans, so the servers of DNS and of the members must exist. */ \
	ROW(state,		13,	0,	0) \
	/* These two start from the loaded items. */ \
	ROW(maintenance,	10,	4,	0) \
	ROW(alerts,		16,	13,	6) \
	ROW(shared_health,	LAST,	6,	0) \
	/* Restores health to the loaded servers before checks begin, and the hash key before its first use. */ \
	ROW(handoff,		0,	0,	0) \
	ROW(certificates,	14,	18,	3) \
	ROW(sticky_secrets,	0,	0,	0) \
	ROW(user_files,		19,	0,	0) \
	ROW(acme,		15,	0,	4) \
	ROW(shared_limits,	0,	0,	0) \
	ROW(access_log,		0,	19,	0) \
	ROW(discovery,		20,	21,	0) \
	ROW(reload,		11,	17,	0) \
	ROW(checks,		0,	0,	0) \
	ROW(outliers,		0,	0,	0) \
	/* From here on, changes to servers reach the rows above. */ \
	ROW(server_events,	0,	0,	0) \
	/* A second instance must fail on the status socket before it can remove the first one's VIPs. */ \
	ROW(admin,		0,	LAST,	0) \
	ROW(login,		0,	0,	0) \
	ROW(web_server,		0,	0,	0) \
	ROW(mirror,		6,	0,	8) \
	ROW(vip,		5,	15,	0) \
	ROW(anycast,		4,	16,	7) \
	ROW(shared_config,	0,	0,	0) \
	ROW(traffic,		2,	0,	0) \
	ROW(upgrade,		12,	23,	0) \
	/* After an upgrade, draining begins once the rows above have handed over their sockets. */ \
	ROW(stop,		0,	0,	0) \
	/* Nothing depends on these rows, which only report. */ \
	ROW(host,		9,	0,	0) \
	ROW(routes,		0,	9,	0) \
	ROW(diagnose,		0,	10,	0) \
	ROW(monitoring,		0,	11,	9) \
	ROW(usage,		3,	20,	0)
/* clang-format on */

#endif
