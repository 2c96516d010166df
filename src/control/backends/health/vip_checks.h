/* Finds the servers that mirrored connections cannot reach from a VIP. A server refuses the VIP if its
 * own health check fails from there and passes from the node's address. Workers then use that address. */
#ifndef CONTROL_BACKENDS_HEALTH_VIP_CHECKS_H
#define CONTROL_BACKENDS_HEALTH_VIP_CHECKS_H

#include "control/backends/health/checks.h"
#include "control/core/process.h"

struct vip_checks;

struct vip_checks_deps {
	struct event_base *base;
	const struct process *process;
	struct load *load;
	struct servers *servers;
	struct checks *checks;
};

struct vip_checks *vip_checks_new(const struct vip_checks_deps *deps);

/* Accepts NULL. */
void vip_checks_free(struct vip_checks *all);

enum vip_check_cause {
	VIP_CHECK_PERIODIC,
	VIP_CHECK_TAKEOVER,
	VIP_CHECK_CONNECT_FAILED, /* the only cause that first checks a server without health checks */
};

/* Starts a check of `s` from `vip` if one is due. */
void vip_checks_run(struct vip_checks *all, struct server *s, const struct addr *vip,
	enum vip_check_cause cause);

/* Releases what finished checks still hold. Call once a second. */
void vip_checks_tick(struct vip_checks *all);

/* Describes why a server with `refuses_vip` has it, such as "10.0.0.9 (connection refused)". */
const char *vip_checks_failure(const struct vip_checks *all, const struct server *s);

#endif
