/* The entries of automatic certificates in the list of problems. */
#include "control/core/problems/problems.h"
#include "control/security/acme/advice.h"
#include "control/security/acme/internal.h"

#include <string.h>

PROBLEM_KIND(renewal_failing, PROBLEM_WARNING,
	"The last order of an [automatic certificate](certificates.md#renewal-and-failures) "
	"failed.",
	"Remove the reported cause, and run `renew`.", .no_alert = true);
PROBLEM_KIND(certificate, PROBLEM_WARNING,
	"A certificate expires within 14 days or the last fifth of its lifetime, is not valid yet, "
	"or is the temporary one. Critical after expiry.",
	"Renew it.", .joint = " ");
PROBLEM_KIND(certificates_unsaved, PROBLEM_WARNING,
	"Automatic certificates cannot be written to `state_dir`.",
	"Check its owner and free space.");

static void report_error(const struct acme *a, const struct acme_status *s, struct problems *list)
{
	/* status_update_alerts() raises the alert, after a delay that depends on the lifetime. */
	char advice[ACME_ADVICE_SIZE];

	if (!list->for_alerts && acme_advise(a->deps.process->config, s, advice))
		problems_add(list, &problem_renewal_failing, s->names[0],
			"the certificate order failed: %s. The CA's error: %s", advice, s->error);
	else
		problems_add(list, &problem_renewal_failing, s->names[0],
			"the certificate order failed: %s", s->error);
}

void acme_report_problems(const struct acme *a, struct problems *list)
{
	struct problem temporary = problem_certificate;
	struct acme_status s;

	temporary.no_alert = true;
	for (size_t i = 0; i < acme_count(a); i++) {
		acme_status(a, i, &s);
		if (a->wanted[i]->unserved)
			problems_add(list, &temporary, a->wanted[i]->unserved,
				"has a temporary certificate%s, and clients reject it: the ACME "
				"order is %s",
				s.n_names > 1 ? " (other names of its list may too)" : "",
				s.state == ACME_ORDERING ? "running" : acme_state_name(s.state));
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
