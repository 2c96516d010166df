/* State and functions shared by the files of this folder. */
#ifndef CONTROL_FAILOVER_DNS_INTERNAL_H
#define CONTROL_FAILOVER_DNS_INTERNAL_H

#include "control/cluster/cluster.h"
#include "control/core/process.h"
#include "control/failover/dns/dns_failover.h"
#include "dnssync/dnssync.h"

enum { DNS_FAILOVER_PROBES_MAX = 16, DNS_FAILOVER_ERROR_SIZE = 1001 };

/* The running pass. It has a job that reads, and then perhaps one that changes. */
struct dns_pass {
	struct acme_helper *helper; /* NULL: no pass is running */
	struct config_lease *lease;
	bool is_changing, has_result, has_error;
	bool is_conflict; /* another member has changed the records first */
	unsigned retry_after_s;
};

struct dns_failover {
	struct dns_failover_deps deps;
	struct mono serving_at; /* the last tick before a stop */

	/* These belong to one list of names. */
	struct dnssync *sync; /* NULL: this node changes no records */
	struct dns_pass pass;
	json_t *zones; /* by name: the id of its zone */
	struct mono zones_expire_at;
	json_t *name_errors;		     /* by name: why it cannot be managed */
	char error[DNS_FAILOVER_ERROR_SIZE]; /* of the last pass that failed */
	bool is_failing;
	uint64_t read_wall_us;	      /* 0: no read has succeeded */
	struct dnssync_address unfit; /* one of this node's, while it can serve at none */
	struct mono unfit_since;      /* 0: it can serve, or is drained */
	struct dns_probe {
		struct dns_failover *owner;
		struct test_request *request; /* NULL: the slot is free */
		struct dnssync_ip ip;
		bool has_tls;
	} probes[DNS_FAILOVER_PROBES_MAX];
};

static inline const struct config_dns_failover *dns_failover_conf(const struct dns_failover *f)
{
	return &f->deps.process->config->dns_failover;
}

static inline const char *dns_failover_format(struct dnssync_ip ip, char buf[ADDR_TEXT_MAX])
{
	struct addr a = addr_from_ipv6(ip.bytes, 0);

	return addr_format_ip(&a, buf);
}

bool dns_failover_is_drained(const struct dns_failover *f, const char *node);

/* Passes the members to lib/dnssync. */
void dns_failover_update(struct dns_failover *f, struct mono now);

/* Publishes CLUSTER_RECORD_DNS_FAILOVER, if it has changed. */
void dns_failover_publish(struct dns_failover *f, struct mono now);

/* Runs the pass that dnssync_begin() has begun. */
void dns_pass_start(struct dns_failover *f);

/* Abandons a running pass, and does not tell lib/dnssync. */
void dns_pass_cancel(struct dns_failover *f);

#endif
