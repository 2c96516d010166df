#include "outlier/outlier.h"

#include "outlier/internal.h"

#include <string.h>

enum { PAUSE_MS = 1000 };

struct mono outlier_step(struct outlier_group *g, struct mono now)
{
	bool was_paused = mono_diff_us(g->due, now) / 1000 >= PAUSE_MS;

	g->now = now;
	g->due = MONO_NEVER;
	/* While this node stood still, responses may have arrived that it has not read. A silence
	 * that has already moved clients continues. */
	for (size_t i = 0; was_paused && i < g->n; i++) {
		struct outlier_server *s = g->servers[i];

		if (s->silence.since.us != 0 && s->dead_since.us == 0)
			s->silence.since = now;
		if (s->stall.wait.since.us != 0 && s->dead_since.us == 0)
			s->stall.wait.since = now;
	}
	outlier_traffic_update(g);
	outlier_choose_witness(g);
	g->working = 0;
	for (size_t i = 0; i < g->n; i++) {
		outlier_pages_step(g, g->servers[i]);
		outlier_visitors_step(g, g->servers[i]);
		outlier_tests_step(g, g->servers[i]);
		g->working += is_working(g->servers[i]);
	}
	for (size_t i = 0; i < g->n; i++) {
		outlier_ejection_step(g, g->servers[i]);
		outlier_report_step(g, g->servers[i]);
	}
	outlier_partner_flush(g);
	return g->due;
}

void outlier_forget(struct outlier_group *g, struct outlier_server *s)
{
	struct outlier_server fresh = {0};

	memcpy(fresh.counts, s->counts, sizeof(s->counts));
	memcpy(fresh.seen, s->counts, sizeof(s->counts));
	memcpy(fresh.status.ejections, s->status.ejections, sizeof(s->status.ejections));
	*s = fresh;
	if (g->witness == s)
		g->witness = NULL;
}
