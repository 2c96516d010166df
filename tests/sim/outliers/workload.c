/* Generates applications and their load from a seed. */
#include "model.h"

#include <math.h>

enum { WORK_MAX_S = 30, RATE_MAX = 50, SAMPLES = 20000 };

double draw_uniform(struct prng *g, double from, double to)
{
	return from + (to - from) * ((double)(prng_next(g) >> 12) + 0.5) / 0x1p52;
}

static double draw_magnitude(struct prng *g, double from, double to)
{
	return exp(draw_uniform(g, log(from), log(to)));
}

const struct page *draw_page(const struct scenario *sc, struct prng *g)
{
	double left = draw_uniform(g, 0, 1);
	unsigned i = 0;

	while (i + 1 < sc->n_pages && (left -= sc->pages[i].share) > 0)
		i++;
	return &sc->pages[i];
}

double draw_work_s(const struct page *p, struct prng *g)
{
	double u = draw_uniform(g, 0, 1);
	double factor =
		p->alpha > 0
			? pow(2 * u, -1 / p->alpha)
			: exp(p->sigma * sqrt(-2 * log(u)) * cos(draw_uniform(g, 0, 2 * M_PI)));

	return fmin(p->median_s * factor, WORK_MAX_S);
}

static struct page *add_page(struct scenario *sc, struct prng *g, double from_s, double to_s)
{
	struct page *p = &sc->pages[sc->n_pages++];

	p->share = draw_magnitude(g, 0.02, 1);
	p->median_s = draw_magnitude(g, from_s, to_s);
	p->sigma = draw_uniform(g, 0.3, 1.5);
	p->alpha = prng_below(g, 2) ? draw_uniform(g, 1.2, 2.5) : 0;
	p->failure_rate = prng_below(g, 4) ? 0 : draw_magnitude(g, 0.001, 0.05);
	return p;
}

static void add_pages(struct scenario *sc, struct prng *g)
{
	double total = 0;

	add_page(sc, g, 0.002, 0.2);
	for (uint64_t n = 1 + prng_below(g, 5); n > 0; n--)
		add_page(sc, g, 0.002, 0.5);
	if (prng_below(g, 4) == 0)
		add_page(sc, g, 5, 25)->is_poll = true;
	if (prng_below(g, 8) == 0) /* a language model */
		add_page(sc, g, 2, 15);
	if (prng_below(g, 4) == 0)
		add_page(sc, g, 0.002, 0.2)->failure_rate = 1;
	for (unsigned i = 0; i < sc->n_pages; i++)
		total += sc->pages[i].share;
	for (unsigned i = 0; i < sc->n_pages; i++)
		sc->pages[i].share /= total;
}

/* Adds a page with a share of all requests. */
static void add_share(struct scenario *sc, struct page p)
{
	for (unsigned i = 0; i < sc->n_pages; i++)
		sc->pages[i].share *= 1 - p.share;
	sc->pages[sc->n_pages++] = p;
}

static void add_static_files(struct scenario *sc)
{
	add_share(sc, (struct page){0.25, 0.001, .is_static = true});
}

static void add_sessions(struct scenario *sc, struct prng *g)
{
	sc->is_sticky = sc->layout == ONE_NODE && prng_below(g, 2);
	sc->has_reports = prng_below(g, 3) == 0;
	if (prng_below(g, 3) == 0)
		add_share(sc, (struct page){0.4, 0.002, .fails_sessions = true});
	if (prng_below(g, 3) == 0)
		sc->n_broken_hosts = prng_below(g, 2) ? 1 : sc->n_servers;
	if (prng_below(g, 4) > 0)
		add_static_files(sc);
}

struct scenario healthy_scenario(uint64_t seed, double duration_s)
{
	struct scenario sc = {.seed = seed, .timeout_s = 120, .duration_s = duration_s};
	double mean_s = 0, capacity;
	struct prng g;

	prng_init(&g, ~seed);
	sc.layout = prng_below(&g, 2) ? ONE_NODE : TWO_TIERS + prng_below(&g, 2);
	sc.n_servers = 2 + (unsigned)prng_below(&g, sc.layout == PAIR	     ? 1
						    : sc.layout == TWO_TIERS ? 3
									     : 7);
	sc.n_workers = 1u << prng_below(&g, 7);
	for (unsigned i = 0; i < sc.n_servers; i++)
		sc.slowness[i] = draw_uniform(&g, 1, 2);
	add_pages(&sc, &g);
	for (unsigned i = 0; i < SAMPLES; i++) {
		const struct page *p = draw_page(&sc, &g);

		mean_s += p->is_poll ? 0 : draw_work_s(p, &g) / SAMPLES;
	}
	capacity = (sc.layout == PAIR ? 1 : sc.n_servers) * sc.n_workers / (2 * mean_s);
	sc.rate = draw_magnitude(&g, 0.05, RATE_MAX);
	sc.rate = fmin(sc.rate, capacity * draw_uniform(&g, 0.1, 0.8));
	sc.burst = prng_below(&g, 2) ? 1 : 20;
	sc.has_provoker = prng_below(&g, 8) == 0;
	add_sessions(&sc, &g);
	return sc;
}

/* The load of the benchmark in tests/bench/half_broken.py. */
struct scenario faulty_scenario(uint64_t seed, enum layout layout, enum fault fault)
{
	struct scenario sc = {.seed = seed,
		.layout = layout,
		.n_servers = layout == ONE_NODE ? 4 : 2,
		.n_workers = 8,
		.slowness = {1, 1, 1, 1, 1, 1, 1, 1},
		.pages = {{1, 0.05}},
		.n_pages = 1,
		.rate = 100,
		.burst = 1,
		.timeout_s = 5,
		.duration_s = 160,
		.fault = fault,
		.n_faulty = 1,
		.fault_from_s = 10,
		.fault_until_s = 40};

	add_static_files(&sc);
	return sc;
}
