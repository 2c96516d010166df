/* Connects the certificates and ticket keys. */
#include "control/admin/commands/commands.h"
#include "control/core/metrics_writer.h"
#include "control/lifecycle/handoff_state.h"
#include "control/monitoring/problem_sources/sources.h"
#include "control/security/certs/certificates.h"
#include "daemon/wiring/subsystem.h"

#include <sodium.h>

_Static_assert((int)TICKETS_SECRET_BYTES == (int)HANDOFF_SECRET_BYTES, "secrets have one size");

static bool open_certificates(struct subsystems *s)
{
	uint8_t secret[HANDOFF_SECRET_BYTES];

	s->certificates = certificates_new(&(struct certificates_deps){s->base, s->process,
						   s->event_log, s->servers, s->cluster},
		handoff_secret(s->saved, "tickets", secret) ? secret : NULL);
	sodium_memzero(secret, sizeof(secret));
	return s->certificates != NULL;
}

static void save(const struct subsystems *s, json_t *state)
{
	handoff_save_secret(state, "tickets", certificates_secret(s->certificates));
}

static void *prepare(struct subsystems *s, struct generation *next)
{
	return certificates_prepare(s->certificates, next);
}

static void roll_back(struct subsystems *s, void *prepared)
{
	(void)s;
	snapshot_tls_drop(prepared);
}

static void commit(struct subsystems *s, void *prepared)
{
	certificates_commit(s->certificates, prepared);
}

static void tick(struct subsystems *s)
{
	certificates_tick(s->certificates, s->file_poller);
	problems_time_certificates(s);
}

static void write_metrics(struct metrics_writer *w)
{
	static const struct textbuf_family ends = GAUGE("certificate_not_after_time_seconds",
		"Unix time at which the certificate expires.");

	family(w, &ends);
	for (size_t i = 0; i < w->deps->process->config->n_listeners; i++) {
		const struct certs *certs = certificates_of(w->deps->certificates, i);

		for (size_t k = 0; certs && k < certs_count(certs); k++) {
			const struct cert *cert = certs_at(certs, k);
			struct textbuf_label labels[] = {
				label("listener", w->deps->process->config->listeners[i].name),
				label("file", cert->path)};

			textbuf_sample_u64(w->out, &ends, labels, 2, (uint64_t)cert->not_after);
		}
	}
}

SUBSYSTEM_FREE(certificates);
const struct subsystem certificates_subsystem = {.open = open_certificates,
	.prepare = prepare,
	.abort = roll_back,
	.commit = commit,
	.tick = tick,
	.problems = problems_of_listeners,
	.commands = certs_commands,
	.metrics = write_metrics,
	.save = save,
	.free = free_certificates};
