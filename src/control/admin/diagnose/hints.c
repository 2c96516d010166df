/* The part of `diagnose` that looks for what its test requests cannot show: clients that never arrive,
 * an incomplete certificate chain, and a file that was not reloaded. */
#include "control/admin/diagnose/internal.h"

#include "control/core/process.h"
#include "control/core/workers/workers.h"
#include "control/monitoring/broken_hosts/table.h"
#include "control/monitoring/failures/advice.h"
#include "tls/cert.h"

#include <stdlib.h>

bool diagnose_is_loopback_only(const struct config_listener *l)
{
	for (size_t i = 0; i < l->n_binds; i++)
		if (!addr_is_loopback(&l->binds[i].addr))
			return false;
	return true;
}

/* Tests whether visitors are served through another listener, as from a proxy that ends TLS. */
static bool is_served_elsewhere(struct command *cmd, const struct diagnosis *d)
{
	const struct site *site = diagnose_next_site(cmd, d, &(size_t){0});

	for (size_t i = 0; site && i < EXCHANGES_PER_SITE; i++)
		if (site->exchanges[i].last.is_https)
			return true;
	return false;
}

static void check_arrivals(struct command *cmd, struct diagnosis *d, size_t index, uint16_t port)
{
	const struct process *p = cmd->deps->process;
	const struct config_listener *l = &p->config->listeners[index];
	uint64_t accepted = workers_sum_listener(
		cmd->deps->workers, (unsigned)index, offsetof(struct counters_listener, accepted));
	bool is_unused = accepted <= failures_traps_set(d->failures, l->name);

	if (diagnose_is_loopback_only(l))
		textbuf_fmt(is_unused ? remark(d) : cmd->out,
			"listener %s is bound only to loopback, so other machines cannot connect: "
			"unless a local proxy is in front, set bind = [\"*:%u\"], which admits "
			"anyone who can reach this machine\n",
			l->name, port);
	else if (is_unused && !is_served_elsewhere(cmd, d))
		textbuf_fmt(remark(d),
			"no client has connected to listener %s since the start: if clients fail, "
			"check this machine's firewall for port %u (`nft list ruleset`), any "
			"router "
			"in front, and DNS\n",
			l->name, port);
}

void diagnose_arrivals(struct command *cmd, struct diagnosis *d)
{
	const struct config *c = cmd->deps->process->config;

	if (d->explained & 1u << SYMPTOM_LOOP)
		return; /* clients that circle on port 80 never reach port 443 */
	for (unsigned k = 0; k < d->n_trials; k++)
		if (d->trials[k].owner[0])
			return; /* a standby gets no clients */
	for (size_t i = 0; i < c->n_listeners; i++) {
		for (const struct trial *t = d->trials; t < d->trials + d->n_trials; t++) {
			if (t->route.backend[0] &&
				strcmp(t->route.listener, c->listeners[i].name) == 0) {
				check_arrivals(cmd, d, i, t->to.port);
				break;
			}
		}
	}
}

static bool clients_leave_handshakes(const struct diagnosis *d)
{
	size_t n;
	struct failure_item *items = failures_list(d->failures, d->normal, false, &n);
	bool found = false;

	for (size_t i = 0; i < n; i++) {
		enum end_reason reason = failure_reason(&items[i].row.failure);

		found |= items[i].row.recent > 0 &&
			 (reason == END_TLS_CLIENT_ALERT || reason == END_TLS_CLOSED ||
				 reason == END_TLS_RESET);
	}
	free(items);
	return found;
}

/* A private root may sign a certificate directly, so a missing chain alone is not a finding. */
void diagnose_chain(struct command *cmd, struct diagnosis *d, const struct cert *cert)
{
	if (cert->origin != CERT_FILE || !cert_open(cert) || sk_X509_num(cert->chain) > 0)
		return;
	if (strcmp(cert->subject, cert->issuer) == 0)
		textbuf_str(cmd->out, "    self-signed: clients must trust it explicitly\n");
	else if (!clients_leave_handshakes(d))
		textbuf_str(cmd->out, "    the file has no intermediate certificate\n");
	else
		textbuf_fmt(remark(d),
			"%s has no intermediate certificate, and clients abort their handshakes: "
			"unless they trust \"%s\" itself, append its certificate (use "
			"fullchain.pem)\n",
			cert->path, cert->issuer);
}
