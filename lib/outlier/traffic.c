/* Turns the workers' totals into rates and scores. Windows hold a number of requests instead of a
 * period, so that they suit one visitor as well as thousands. */
#include "outlier/internal.h"

#include <string.h>

/* Sizes in requests. */
enum { RECENT = 16, USUAL = 512, NORM = 256, SAMPLE = 6, ASSUMED_GOOD = 100 };

/* How long it takes for most of a value to fade. */
enum { RECENT_MS = 60000, SCORE_MS = 300000, LEARNED_MS = 24 * 3600 * 1000 };

enum { TRIAL_MIN_MS = 1000, TRIAL_MAX_MS = 3000, TRIAL_FACTOR = 8 };
enum { STUCK_MS = 1500, BODY_MS = 1000, STREAM_GAP_MS = 2000 };

static double fading(uint64_t elapsed_ms, double life_ms)
{
	return life_ms / (life_ms + (double)elapsed_ms);
}

static void scale(struct outlier_window *w, double factor)
{
	w->sum *= factor;
	w->weight *= factor;
}

static void merge(struct outlier_window *w, struct outlier_window more)
{
	w->sum += more.sum;
	w->weight += more.weight;
}

static struct outlier_window without(struct outlier_window all, struct outlier_window part)
{
	return (struct outlier_window){
		all.sum > part.sum ? all.sum - part.sum : 0, all.weight - part.weight};
}

static void add(struct outlier_window *w, uint64_t sum, uint64_t n, double size)
{
	merge(w, (struct outlier_window){(double)sum, (double)n});
	if (w->weight > size)
		scale(w, size / w->weight);
}

/* A worker may count between the reads of two totals, so a part can exceed its whole for one step. */
uint64_t outlier_prompt(const struct outlier_server *s)
{
	uint64_t served = both(s->traffic.added, OUTLIER_SERVED);

	return served - at_most(both(s->traffic.added, OUTLIER_SERVED_LATE), served);
}

static uint64_t count_bad(const struct outlier_server *s, enum outlier_symptom symptom)
{
	const uint64_t *added = s->traffic.added;

	if (symptom == OUTLIER_LOSSES)
		return added[OUTLIER_ABANDONED] + added[OUTLIER_REFUSED];
	return added[symptom == OUTLIER_FAILURES ? OUTLIER_FAILED : OUTLIER_LATE];
}

static uint64_t count_good(const struct outlier_server *s, enum outlier_symptom symptom)
{
	return symptom == OUTLIER_DELAYS ? outlier_prompt(s)
					 : both(s->traffic.added, OUTLIER_SERVED);
}

/* The order of the requests within a step is unknown. One bad request counts as the last, because a
 * bad request is what starts the steps after a healthy period. */
static void note_times(
	const struct outlier_group *g, struct outlier_traffic *t, uint64_t elapsed_ms)
{
	t->failed += t->added[OUTLIER_FAILED];
	t->abandoned += t->added[OUTLIER_ABANDONED];
	if (both(t->added, OUTLIER_SERVED) > 0) {
		t->served_at = g->now;
		t->quiet_since = (struct mono){0};
		t->failed = t->added[OUTLIER_FAILED] > 0;
		t->abandoned = 0;
	}
	t->bad_writes = t->added[OUTLIER_SERVED + OUTLIER_WRITE] > 0
				? 0
				: t->bad_writes + t->added[OUTLIER_BAD_ROTATED];
	if (t->added[OUTLIER_FAILED] > 0)
		t->failed_at = g->now;
	if (t->added[OUTLIER_LATE] > 0) {
		t->late_at = g->now;
		if (t->quiet_since.us == 0 || is_within(g, t->quiet_since, OUTLIER_LATE_MS / 2))
			t->began_with_write = t->seen[OUTLIER_WAITING + OUTLIER_WRITE] > 0;
		t->quiet_since = t->quiet_since.us ? t->quiet_since : g->now;
	}
	if (t->added[OUTLIER_BYTES] > 0 && elapsed_ms < BODY_MS &&
		!is_within(g, t->served_at, OUTLIER_LATE_MS) &&
		!is_within(g, t->failed_at, BODY_MS))
		t->streamed_at = g->now;
}

static void absorb(const struct outlier_group *g, struct outlier_server *s, uint64_t elapsed_ms)
{
	struct outlier_traffic *t = &s->traffic;

	for (size_t i = 0; i < OUTLIER_COUNTS; i++)
		t->added[i] = s->counts[i] - t->seen[i];
	memcpy(t->seen, s->counts, sizeof(t->seen));
	note_times(g, t, elapsed_ms);
	add(&t->failed_reads, t->added[OUTLIER_FAILED_READS],
		t->added[OUTLIER_FAILED_READS] + t->added[OUTLIER_SERVED + OUTLIER_READ],
		2 * RECENT);
	add(&t->latency_ms, t->added[OUTLIER_SERVED_US] / 1000, both(t->added, OUTLIER_SERVED),
		RECENT);
	for (enum outlier_symptom i = 0; i < OUTLIER_SYMPTOMS; i++) {
		uint64_t bad = count_bad(s, i), all = bad + count_good(s, i);

		t->trends[i].score *= fading(elapsed_ms, SCORE_MS);
		scale(&t->trends[i].recent, fading(elapsed_ms, RECENT_MS));
		add(&t->trends[i].recent, bad, all, RECENT);
		add(&t->trends[i].usual, bad, all, USUAL);
	}
}

static void add_to_norm(
	struct outlier_group *g, const struct outlier_traffic *t, enum outlier_class kind)
{
	uint64_t late = t->added[OUTLIER_SERVED_LATE + kind];

	add(&g->norm.late[kind], late, t->added[OUTLIER_SERVED + kind], NORM);
	add(&g->norm.late_ms[kind], t->added[OUTLIER_SERVED_LATE_US + kind] / 1000, late, NORM);
}

static void add_to_group(struct outlier_group *g, const struct outlier_traffic *t)
{
	for (size_t i = 0; i < OUTLIER_SYMPTOMS; i++) {
		merge(&g->recent[i], t->trends[i].recent);
		merge(&g->usual[i], t->trends[i].usual);
	}
	merge(&g->latency_ms, t->latency_ms);
	add_to_norm(g, t, OUTLIER_READ);
	add_to_norm(g, t, OUTLIER_WRITE);
}

#define LN_2 0.693

/* Returns the natural log of a number from 1 on, within 0.03. */
static double ln(double x)
{
	int halvings = 63 - __builtin_clzll((uint64_t)x | 1);

	x /= (double)(UINT64_C(1) << halvings);
	return halvings * LN_2 + 2 * (x - 1) / (x + 1);
}

/* Updates a CUSUM (Page 1954). It weighs "bad as often as the siblings" against "bad for half of the
 * requests that they serve well". Without local siblings, the server's own past stands in for them. */
static void update_score(
	const struct outlier_group *g, struct outlier_server *s, enum outlier_symptom symptom)
{
	struct outlier_trend *t = &s->traffic.trends[symptom];
	struct outlier_window usual = without(g->usual[symptom], t->usual);
	double recent = mean_of(without(g->recent[symptom], t->recent));
	double rate = usual.weight >= 1 ? mean_of(usual)
					: t->usual.sum / (t->usual.weight + ASSUMED_GOOD);
	double bad = (double)count_bad(s, symptom), each;

	rate = recent > rate ? recent : rate;
	rate = rate > 0.01 ? rate : 0.01;
	each = ln((1 + rate) / (2 * rate));
	t->score += bad * each - (double)count_good(s, symptom) * LN_2;
	if (t->score <= 0) {
		t->score = bad > 0 ? each : 0;
		memset(t->clients, 0, sizeof(t->clients));
	}
	t->score = t->score < SCORE_MAX ? t->score : SCORE_MAX;
}

static struct outlier_summary summarize(
	const struct outlier_group *g, const struct outlier_traffic *except)
{
	struct outlier_summary sum = g->summary;

	for (size_t i = 0; i < OUTLIER_SYMPTOMS; i++) {
		struct outlier_window w = without(g->recent[i], except->trends[i].recent);
		double rate = mean_of(w) + (i == OUTLIER_LOSSES ? mean_of(g->dropped) : 0);

		sum.percent[i] = (uint8_t)at_most((uint64_t)(100 * rate + 0.5), 100);
		if (i == OUTLIER_DELAYS)
			sum.has_sample = w.weight >= SAMPLE;
	}
	sum.latency_ms = (uint32_t)mean_of(without(g->latency_ms, except->latency_ms));
	sum.has_queue = g->has_queue;
	return sum;
}

void outlier_traffic_update(struct outlier_group *g, uint64_t elapsed_ms)
{
	static const struct outlier_traffic none;
	uint64_t drops = g->queue_drops - g->seen_queue_drops, served = 0;

	memset(g->recent, 0, sizeof(g->recent));
	memset(g->usual, 0, sizeof(g->usual));
	g->latency_ms = (struct outlier_window){0};
	g->summary.in_service = 0;
	g->stall_ms *= fading(elapsed_ms, LEARNED_MS);
	g->stalls *= fading(elapsed_ms, LEARNED_MS);
	g->doubt *= fading(elapsed_ms, LEARNED_MS);
	for (size_t i = 0; i < g->n; i++) {
		absorb(g, g->servers[i], elapsed_ms);
		if (g->servers[i]->status.state != OUTLIER_IN_SERVICE) {
			/* A long write that its client sat out may be all that was wrong. */
			if (g->servers[i]->ejection.had_few_clients)
				add_to_norm(g, &g->servers[i]->traffic, OUTLIER_WRITE);
			continue;
		}
		add_to_group(g, &g->servers[i]->traffic);
		served += both(g->servers[i]->traffic.added, OUTLIER_SERVED);
		g->summary.in_service++;
	}
	g->served = served;
	g->seen_queue_drops = g->queue_drops;
	add(&g->dropped, drops, drops + served, 4 * RECENT);
	for (size_t i = 0; i < g->n; i++)
		for (enum outlier_symptom k = 0; k < OUTLIER_SYMPTOMS; k++)
			if (g->servers[i]->status.state == OUTLIER_IN_SERVICE)
				update_score(g, g->servers[i], k);
	g->summary = summarize(g, &none);
}

struct outlier_summary outlier_siblings(struct outlier_group *g, const struct outlier_server *s)
{
	struct outlier_summary local = g->summary;

	if (s->status.state == OUTLIER_IN_SERVICE) {
		local = summarize(g, &s->traffic);
		local.in_service--;
	}
	return local.in_service > 0 ? local : outlier_partner_summary(g);
}

bool outlier_has_prompt_siblings(const struct outlier_group *g, const struct outlier_server *s)
{
	struct outlier_window w =
		without(g->usual[OUTLIER_DELAYS], s->traffic.trends[OUTLIER_DELAYS].usual);

	return w.weight >= CROWD && mean_of(w) < 0.02;
}

bool outlier_is_stuck(const struct outlier_group *g, const struct outlier_server *s)
{
	for (size_t i = 0; i < OUTLIER_CLASSES; i++)
		if (s->counts[OUTLIER_WAITING + i] < CROWD || g->norm.late[i].weight < RECENT ||
			mean_of(g->norm.late[i]) > 0.02)
			return false;
	return both(s->counts, OUTLIER_WAITING) >= 4 * CROWD &&
	       !is_within(g, s->traffic.served_at, STUCK_MS);
}

void outlier_time_trials(struct outlier_group *g, struct outlier_server *s)
{
	uint64_t ms = TRIAL_FACTOR * (uint64_t)outlier_siblings(g, s).latency_ms;

	s->trial_ms = (uint32_t)at_most(at_least(ms, TRIAL_MIN_MS), TRIAL_MAX_MS);
}

bool outlier_is_streaming(const struct outlier_group *g, const struct outlier_server *s)
{
	return is_within(g, s->traffic.streamed_at, STREAM_GAP_MS);
}

void outlier_note_client(struct outlier_server *s, enum outlier_symptom symptom, uint64_t client)
{
	struct outlier_trend *t = &s->traffic.trends[symptom];

	t->clients[t->next_client++ % OUTLIER_CLIENTS] = client;
}
