#include "outlier/outlier.h"

#include "outlier/internal.h"

#include <stdio.h>
#include <string.h>

enum { PAUSE_MS = 1000 };

struct mono outlier_step(struct outlier_group *g, struct mono now)
{
	uint64_t elapsed_ms = mono_diff_us(g->now, now) / 1000;
	bool was_paused = mono_diff_us(g->due, now) / 1000 >= PAUSE_MS;

	g->now = now;
	g->due = MONO_NEVER;
	outlier_traffic_update(g, elapsed_ms);
	g->n_suspects = 0;
	g->summary.is_broken = true;
	for (size_t i = 0; i < g->n; i++) {
		struct outlier_server *s = g->servers[i];

		/* While this node stood still, responses may have arrived that it has not read. */
		if (was_paused) {
			s->suspicion.behind_since = s->ejection.behind_since = now;
			s->suspicion.contrast_since = (struct mono){0};
		}
		g->n_suspects += s->suspicion.since.us != 0;
		if (s->status.state == OUTLIER_IN_SERVICE)
			g->summary.is_broken &= outlier_is_broken(g, s);
	}
	outlier_note_backlog(g);
	outlier_choose_witness(g);
	for (size_t i = 0; i < g->n; i++) {
		struct outlier_server *s = g->servers[i];

		if (s->status.state != OUTLIER_IN_SERVICE) {
			outlier_ejection_step(g, s);
			continue;
		}
		outlier_suspicion_step(g, s);
		if (s->status.state == OUTLIER_IN_SERVICE)
			outlier_comparison_step(g, s);
	}
	outlier_partner_flush(g);
	return g->due;
}

void outlier_announce(
	struct outlier_group *g, struct outlier_server *s, const char *what, const char *why)
{
	char event[OUTLIER_EVIDENCE_MAX + 64];

	snprintf(event, sizeof(event), "%s: %s", what, why);
	g->hooks->changed(g, s, event);
}

void outlier_forget(struct outlier_group *g, struct outlier_server *s)
{
	struct outlier_server fresh = {0};

	memcpy(fresh.counts, s->counts, sizeof(s->counts));
	memcpy(fresh.traffic.seen, s->counts, sizeof(s->counts));
	memcpy(fresh.status.ejections, s->status.ejections, sizeof(s->status.ejections));
	*s = fresh;
	if (g->witness == s)
		g->witness = NULL;
}
