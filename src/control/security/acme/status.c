/* The interface for commands, metrics and alerts. */
#include "control/security/acme/internal.h"

#include "control/cluster/cluster.h"

#include <stdio.h>

size_t acme_count(const struct acme *a)
{
	return a ? a->n_wanted : 0;
}

const struct cert *acme_certificate(const struct acme *a, size_t i, const char **ret_name)
{
	*ret_name = a->wanted[i]->name;
	return a->wanted[i]->cert;
}

bool acme_is_for_listener(const struct acme *a, size_t i, size_t listener)
{
	return a->wanted[i]->listeners[listener / 64] >> listener % 64 & 1;
}

bool acme_covers(const struct acme *a, size_t i, const char *name)
{
	return acme_names_cover(a->wanted[i]->wanted, name);
}

const char *acme_state_name(enum acme_state state)
{
	static const char *const names[] = {[ACME_PENDING] = "pending",
		[ACME_ORDERING] = "ordering",
		[ACME_VALID] = "valid",
		[ACME_FAILING] = "failing"};

	return names[state];
}

static const char *ordering_node(const struct acme *a, const struct entry *e)
{
	return e->phase == PHASE_ORDERING ? a->deps.process->config->node
					  : peers_election(a, e).ordering;
}

void acme_status(const struct acme *a, size_t i, struct acme_status *ret)
{
	const struct entry *e = a->wanted[i];
	const struct schedule *s = &e->schedule;
	int64_t now = acme_now_ms() / 1000, next = schedule_next_order(s, entry_validity(e));

	*ret = (struct acme_status){.id = e->id_text,
		.names = e->wanted.names,
		.n_names = e->wanted.n,
		.state = e->cert && now < e->cert->not_after ? ACME_VALID : ACME_PENDING,
		.is_internal = e->is_internal,
		.cert = e->cert,
		.next_order = next > now ? next : now,
		.by_ari = s->renew_at != 0,
		.node = ordering_node(a, e),
		.step = e->phase == PHASE_ORDERING ? job_step(e->job) : NULL,
		.error = s->error[0] ? s->error : NULL,
		.failing_since = s->failing_since};
	ret->failures = s->attempts - (s->attempts > 0 && s->is_running && ret->node);
	if (s->is_running && !ret->node) {
		ret->error = SCHEDULE_INTERRUPTED;
		ret->failing_since = s->failing_since ? s->failing_since : s->updated_ms / 1000;
	}
	if (ret->error || ret->node)
		ret->state = ret->error ? ACME_FAILING : ACME_ORDERING;
}

void status_update_alerts(struct acme *a)
{
	int64_t now = acme_now_ms() / 1000;
	char text[HOSTNAME_SIZE + SCHEDULE_ERROR_SIZE + 64];

	for (struct entry *e = a->entries; e; e = e->next) {
		bool is_failing = e->wanted.n > 0 &&
				  schedule_needs_attention(&e->schedule, entry_validity(e), now);

		if (is_failing) {
			snprintf(text, sizeof(text),
				"Ordering the certificate for %s is failing: %s", e->name,
				e->schedule.error);
			a->deps.raise_alert(a->deps.alerts, "renewal_failing", e->name,
				e->cert && now < e->cert->not_after ? ALERT_WARNING
								    : ALERT_CRITICAL,
				text);
		} else if (e->has_alert) {
			snprintf(text, sizeof(text), "The certificate for %s %s.", e->name,
				e->wanted.n > 0 ? "was issued" : "is no longer needed");
			a->deps.clear_alert(a->deps.alerts, "renewal_failing", e->name, text);
		}
		e->has_alert = is_failing;
	}
}

const char *acme_sharing(const struct acme *a)
{
	if (!a || !a->is_on || !cluster_enabled(a->deps.cluster))
		return NULL;
	return a->shares_keys ? "certificates are shared with the nodes that have the same "
				"cluster.tls_keys"
			      : "this node orders its own certificates, because cluster.tls_keys "
				"is not set";
}

bool acme_renew(struct acme *a, size_t i)
{
	struct entry *e = a->wanted[i];

	if (ordering_node(a, e))
		return false;
	schedule_force(&e->schedule, acme_now_ms());
	acme_changed(a, CHANGED_ENTRY);
	return true;
}
