#include "control/monitoring/problem_sources/sources.h"

#include "config/advice/advice.h"
#include "config/quic.h"
#include "control/core/workers/workers.h"
#include "control/security/certs/certificates.h"
#include "tls/mtls_policy.h"
#include "tls/mtls_trust.h"

/* Listeners may share a file. */
static bool is_new(json_t *seen, const char *path)
{
	bool is_first = !json_object_get(seen, path);

	json_object_set_new_nocheck(seen, path, json_true());
	return is_first;
}

PROBLEM_KIND(certificate_crl, PROBLEM_WARNING,
	"A CRL is expired or missing, so all clients of its CA are refused.",
	"Install a current CRL.", .joint = " ");
/* A notice, because another program such as keepalived may add the address. */
PROBLEM_KIND(address_missing, PROBLEM_NOTICE, "A `bind` address is not local.",
	"Correct it, or add the address.", .affects = "*", .is_cause = true);
PROBLEM_KIND(certificate_unloadable, PROBLEM_WARNING,
	"A changed certificate or CA file does not load.", "Correct the file.");
/* A notice, because every client is still served. */
PROBLEM_KIND(http3_unavailable, PROBLEM_NOTICE,
	"A listener has `quic`, but the system's GnuTLS is too old for HTTP/3.",
	"Upgrade the system, or remove `quic`.");

static void check_client_auth(const struct mtls_policies *all, json_t *seen, struct problems *list)
{
	for (size_t i = 0; i < all->n; i++) {
		const struct mtls_policy *p = &all->all[i];
		const char *warning = p->trust ? mtls_trust_crl_warning(p->trust) : NULL;

		if (warning && is_new(seen, p->crl))
			problems_add(list, &problem_certificate_crl, p->crl, "%s", warning);
	}
}

void problems_of_listeners(const struct subsystems *deps, struct problems *list)
{
	const struct config *c = deps->process->config;
	json_t *seen = json_object();

	problems_of_unprotected_routes(c, list);
	unlisted_proxies_report(&deps->workers->unlisted_proxies, deps->process, list);
	problems_of_certificates(deps, list);
	for (size_t i = 0; i < c->n_listeners; i++) {
		const struct config_listener *l = &c->listeners[i];
		const struct certs *certs = certificates_of(deps->certificates, i);

		for (size_t k = 0; !list->for_alerts && k < l->n_binds; k++)
			if (config_bind_is_nonlocal(c, &l->binds[k]))
				problems_add(list, &problem_address_missing, l->name,
					"no local interface has the address of %s, so clients "
					"cannot reach it: correct `bind`, or add the address",
					l->binds[k].text);
		if (l->lacks_http3)
			problems_add(list, &problem_http3_unavailable, l->name,
				CONFIG_OUTDATED_GNUTLS, config_outdated_gnutls());
		problems_of_refusals(deps, l, list);
		if (!certs)
			continue;
		check_client_auth(certs_policies(certs), seen, list);
		if (certificates_failure(deps->certificates, l->name))
			problems_add(list, &problem_certificate_unloadable, l->name, "%s",
				certificates_failure(deps->certificates, l->name));
	}
	json_decref(seen);
}
