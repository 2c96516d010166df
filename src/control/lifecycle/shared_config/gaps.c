/* Finds the parts of a revision that do not work on this node although the revision loads: closed ports, hosts
 * without a certificate, and settings that wait for a restart. */
#include "control/lifecycle/shared_config/internal.h"

#include "config/advice/advice.h"
#include "control/failover/mirror/host.h"
#include "control/security/certs/certificates.h"
#include "rollout/warning_text.h"
#include "runtime/load_counters.h"
#include "runtime/sockets/sockets.h"
#include "tls/cert.h"

#include <stdio.h>

enum { TRY_PORTS_MS = 1000 };

/* --- counting --- */

/* The gaps so far, and the description of the first. */
struct count {
	struct rollout_gaps gaps;
	char text[UINT8_MAX + 1];
};

static void add(uint16_t *n)
{
	*n += *n < UINT16_MAX;
}

static bool is_ordered(const struct config *c, size_t listener, const char *host)
{
	for (size_t i = 0; i < c->acme.n_requests; i++) {
		const struct config_acme_request *request = &c->acme.requests[i];

		for (size_t k = 0; request->listener == listener && k < request->names.n; k++)
			if (cert_name_covers(request->names.names[k], host))
				return true;
	}
	return false;
}

/* Only the revision's hosts count. The nodes are ranked by the result, and a node must not lose its VIPs for a
 * host that the others do not serve at all. */
static void count_certificates(const struct shared_config *sc, size_t listener, struct count *count)
{
	const struct config *c = sc->deps.process->config;
	const struct config_listener *l = &c->listeners[listener];
	const struct certs *certs = certificates_of(sc->deps.certificates, listener);

	for (const struct config_route *r = l->routes; certs && r < l->routes + l->n_routes; r++) {
		for (size_t i = 0; i < r->n_names && r->is_shared; i++) {
			if (!config_lacks_certificate(certs, r->names[i]) ||
				is_ordered(c, listener, r->names[i]))
				continue;
			add(&count->gaps.others);
			if (!count->text[0])
				snprintf(count->text, sizeof(count->text),
					"no certificate covers %.100s; on that node, add one to "
					"its site's certificates or to tls.certificates of %.50s",
					r->names[i], l->name);
		}
	}
}

/* Visits every host, and so counts again only after a reload or a change of certificates. */
static void count_gaps(struct shared_config *sc)
{
	const struct port_gaps *ports = &sc->deps.sockets->gaps;
	const struct config *c = sc->deps.process->config;
	struct snapshot_tls *tls = certificates_served(sc->deps.certificates);
	struct count count = {0};

	if (sc->has_counted_gaps && sc->counted_tls == tls)
		return;
	snapshot_tls_drop(sc->counted_tls);
	sc->counted_tls = snapshot_tls_use(tls);
	sc->has_counted_gaps = true;
	for (size_t i = 0; i < ports->n; i++)
		add(ports->all[i].use == PORT_TCP ? &count.gaps.ports : &count.gaps.others);
	if (ports->n > 0)
		snprintf(count.text, sizeof(count.text),
			"%.200s; the node opens the port when it is free", ports->all[0].why);
	for (size_t i = 0; i < c->n_listeners; i++)
		count_certificates(sc, i, &count);
	rollout_set_gaps(sc->rollout, count.gaps, count.text);
	rollout_set_has_listener(sc->rollout, c->n_listeners > 0);
}

void shared_follow_gaps(struct shared_config *sc, struct mono now)
{
	const struct process *process = sc->deps.process;

	if (!sc->name[0])
		return;
	count_gaps(sc);
	if (process->phase != PROCESS_SERVING || process->read_only_reason ||
		!mono_reached(now, sc->try_ports_at))
		return;
	sc->try_ports_at = mono_add_ms(now, TRY_PORTS_MS);
	if (!port_gaps_can_fill(&sc->deps.sockets->gaps))
		return;
	sc->try_ports_at = mono_add_ms(now, ROLLOUT_RETRY_MS);
	reload_again(sc->deps.reload, "to open a port that has become free");
}

/* --- warnings for an apply --- */

void shared_warn_of_restart(
	const struct shared_config *sc, const struct config *next, struct textbuf *out)
{
	const char *why = sc->deps.why_no_mirror;

	if (mirror_is_wanted(next) && !sc->deps.load->mirror)
		textbuf_fmt(out, WARNING_OF_MIRROR " yet: %s%s\n", why,
			sc->deps.mirror_needs_restart ? " after this apply, on one node at a time"
						      : "");
}
