/* The entries of automatic certificates in the list of problems. */
#include "control/problems/problems.h"
#include "control/acme/internal.h"

#include <string.h>

void acme_report_problems(const struct acme *a, struct problems *list)
{
	struct acme_status s;

	for (size_t i = 0; i < acme_count(a); i++) {
		acme_status(a, i, &s);
		if (a->wanted[i]->unserved)
			problems_report(list,
				&(struct problem){PROBLEM_WARNING, "certificate",
					a->wanted[i]->unserved, .no_alert = true},
				"has a temporary certificate%s, and clients reject it: the ACME "
				"order is %s",
				s.n_names > 1 ? " (other names of its list may too)" : "",
				s.state == ACME_ORDERING ? "running" : acme_state_name(s.state));
		/* status_update_alerts() raises the alert, after a delay that depends on the lifetime. */
		if (s.error)
			problems_report(list,
				&(struct problem){PROBLEM_WARNING, "renewal_failing", s.names[0],
					.no_alert = true},
				"the certificate order failed: %s", s.error);
	}
	if (acme_storage_error(a))
		problems_add(list, PROBLEM_WARNING, "certificates_unsaved", NULL,
			"certificates cannot be saved: %s", strerror(acme_storage_error(a)));
}
