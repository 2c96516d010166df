/* Runs lib/dnssync for `dns_failover`, with aegislb-acme as the client of the provider's API
 * (doc/internals/dns-failover.md). A node with public addresses publishes its status even without that
 * group, so that other members can manage its records. */
#ifndef CONTROL_FAILOVER_DNS_DNS_FAILOVER_H
#define CONTROL_FAILOVER_DNS_DNS_FAILOVER_H

#include <jansson.h>
#include <stdbool.h>

struct dns_failover;
struct problems;
struct textbuf;

struct dns_failover_deps {
	struct event_base *base;
	const struct process *process;
	struct event_log *events;
	struct cluster *cluster;
	const struct announcements *announcements;
	const struct servers *servers;
	const struct workers *workers;
	const struct load *load;
	const struct port_gaps *port_gaps;
};

/* dns_failover_free() accepts NULL. */
struct dns_failover *dns_failover_new(const struct dns_failover_deps *deps);
void dns_failover_free(struct dns_failover *f);

/* Call once a second, and after a reload. */
void dns_failover_tick(struct dns_failover *f);

/* Takes a member's addresses out of DNS, or lets them return. The choice is a replicated item, so call
 * state_save() afterwards. Returns NULL or an error message. */
const char *dns_failover_drain(struct dns_failover *f, const char *node, bool is_drained);

/* Returns the names with their addresses, or NULL without `dns_failover`. Both accept NULL. */
json_t *dns_failover_json(const struct dns_failover *f);
void dns_failover_text(const struct dns_failover *f, struct textbuf *out);

void dns_failover_report_problems(const struct dns_failover *f, struct problems *list);

#endif
