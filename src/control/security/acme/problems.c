/* The entries of automatic certificates in the list of problems. */
#include "control/security/acme/problems.h"

#include "control/cluster/cluster.h"
#include "control/core/problems/problems.h"
#include "control/security/acme/advice.h"
#include "control/security/acme/internal.h"

#include <string.h>

PROBLEM_KIND(renewal_failing, PROBLEM_WARNING,
	"The last order of an [automatic certificate](certificates.md#renewal-and-failures) "
	"failed.",
	"Remove the reported cause, and run `renew`.", .no_alert = true);
PROBLEM_KIND(certificates_unsaved, PROBLEM_WARNING,
	"Automatic certificates cannot be written to `state_dir`.",
	"Check its owner and free space.");

static void report_error(const struct acme *a, const struct acme_status *s, struct problems *list)
{
	/* status_update_alerts() raises the alert, after a delay that depends on the lifetime. */
	char advice[ACME_ADVICE_SIZE];

	if (!list->for_alerts && acme_advise(a->deps.process->config, a->deps.cluster, s, advice))
		problems_add(list, &problem_renewal_failing, s->names[0],
			"the certificate order failed: %s. The CA's error: %s", advice, s->error);
	else
		problems_add(list, &problem_renewal_failing, s->names[0],
			"the certificate order failed: %s", s->error);
}

void acme_report_problems(const struct acme *a, struct problems *list)
{
	struct acme_status s;

	for (size_t i = 0; i < acme_count(a); i++) {
		acme_status(a, i, &s);
		if (s.error)
			report_error(a, &s, list);
	}
	if (a) {
		roots_report(a, list);
		leftovers_report(a, list);
	}
	if (acme_storage_error(a))
		problems_add(list, &problem_certificates_unsaved, NULL,
			"certificates cannot be saved: %s", strerror(acme_storage_error(a)));
}

struct config_cert_names acme_names(const struct acme *a, size_t i)
{
	return a->wanted[i]->wanted;
}

bool acme_is_busy(const struct acme *a)
{
	if (!a || !a->is_on)
		return false;
	for (size_t i = 0; i < a->n_wanted; i++)
		if (a->wanted[i]->phase == PHASE_ORDERING)
			return true;
	return cluster_enabled(a->deps.cluster) &&
	       (!acme_is_older(a->joined, 2000) || !peers_are_synced(a) || peers_go_first(a));
}

bool acme_lacks_shared_keys(const struct acme *a)
{
	return a && a->is_on && peers_not_sharing(a);
}

void acme_each_unused(
	const struct acme *a, void (*visit)(void *arg, const struct cert *cert), void *arg)
{
	for (const struct entry *e = a ? a->entries : NULL; e; e = e->next)
		if (e->cert && !e->is_in_use)
			visit(arg, e->cert);
}

struct acme_source acme_source_of(const struct acme *a, const struct cert *cert)
{
	for (const struct entry *e = a ? a->entries : NULL; e; e = e->next)
		if (e->cert == cert)
			return (struct acme_source){e->name, e->schedule.renew_at};
	return (struct acme_source){0};
}
