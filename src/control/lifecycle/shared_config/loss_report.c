/* Reports the hosts that a proposed revision removes or protects less. The applying node gives its client
 * every one. Another node has only the first line of its status record, so it sends a summary. */
#include "control/lifecycle/shared_config/internal.h"

#include "config/access/removed_rules.h"
#include "config/shared.h"
#include "control/cluster/cluster.h"

#include <stdio.h>

enum { LISTED_MAX = 2000, SUMMARY_MAX = 190 };

struct report {
	struct upload *upload; /* NULL on other nodes */
	char summary[SUMMARY_MAX + 32];
	size_t n, n_in_summary;
};

static void add_loss(struct report *r, const char *text)
{
	size_t used = strlen(r->summary);

	if (r->n == r->n_in_summary && (r->n == 0 || used + strlen(text) < SUMMARY_MAX)) {
		snprintf(r->summary + used, SUMMARY_MAX + 3 - used, "%s%s", r->n > 0 ? ", " : "",
			text);
		r->n_in_summary++;
	}
	if (++r->n <= LISTED_MAX && r->upload)
		shared_upload_add_loss(r->upload, text);
}

/* Tests whether the applying node runs the same configuration, including what the nodes' own files add. */
static bool proposer_finds_the_same(const struct shared_config *sc)
{
	const struct cluster_member *m =
		cluster_find(sc->deps.cluster, rollout_proposer_of_same_revision(sc->rollout));

	return m && m->config_digest == cluster_member_at(sc->deps.cluster, 0)->config_digest;
}

void shared_report_losses(struct shared_config *sc, const struct config *next)
{
	struct report r = {.upload = shared_find_apply(sc, next->shared->id.bytes),
		.summary = SHARED_LOSS_MARK};
	char text[sizeof(sc->warnings)];

	for (const struct loss *l = next->shared->losses; l; l = l->next)
		add_loss(&r, l->text);
	if (r.n > r.n_in_summary)
		snprintf(r.summary + strlen(r.summary), sizeof(r.summary) - strlen(r.summary),
			", and %zu more", r.n - r.n_in_summary);
	if (r.upload && r.n > LISTED_MAX) {
		snprintf(text, sizeof(text), "%zu more hosts are removed or lose an access rule",
			r.n - LISTED_MAX);
		shared_upload_add_loss(r.upload, text);
	}
	if (r.upload)
		return shared_upload_skip_summary(r.upload, r.summary);
	/* The summary displaces this node's first warning, so it gives way if the applying node has found the same. */
	if (r.n == 0 || (sc->warnings[0] && proposer_finds_the_same(sc)))
		return;
	memcpy(text, sc->warnings, sizeof(text));
	snprintf(sc->warnings, sizeof(sc->warnings), "%s%s%.*s", r.summary, text[0] ? "\n" : "",
		(int)(sizeof(text) - sizeof(r.summary) - 2), text);
}
