/* The simulator of DNS failover. See tests/sim/README. */
#include "world.h"

#include "base/bug.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

enum { RIGHT_WITHIN_S = 120 };

static double reads_per_minute(const struct world *w)
{
	return (double)w->figures.reads * MINUTE / (double)(w->plan.end - w->plan.begin);
}

static void check_figures(struct world *w, const struct row *row)
{
	const struct figures *f = &w->figures;
	uint64_t api_s = row->api_s ? row->api_s : RIGHT_WITHIN_S;

	if (f->api_us > api_s * SECOND || (!row->api_s && f->nameservers_us > api_s * SECOND))
		world_fail(w,
			"the API is wrong for %.1f s after the last fault, and the nameservers for "
			"%.1f s",
			(double)f->api_us / SECOND, (double)f->nameservers_us / SECOND);
	if (f->removals > row->removals)
		world_fail(w, "a working address is removed %" PRIu64 " times", f->removals);
	if (f->calls > row->calls)
		world_fail(w, "%" PRIu64 " calls in 5 minutes", f->calls);
	if (row->is_quiet && f->writes > 0)
		world_fail(w, "%" PRIu64 " changes", f->writes);
	if (row->is_steady && f->deaths > 0)
		world_fail(w, "a member is declared dead");
	if (row->is_steady &&
		(reads_per_minute(w) < 0.8 || reads_per_minute(w) > 0.75 * w->plan.n_machines))
		world_fail(w, "%.2f reads per minute", reads_per_minute(w));
}

static void raise_to(uint64_t *worst, uint64_t value)
{
	*worst = value > *worst ? value : *worst;
}

/* Prints a TAP line with the worst figures, and returns whether all seeds have passed. */
static bool run_row(const struct row *row, uint64_t first, uint64_t n, bool is_verbose)
{
	struct figures worst = {0};
	uint64_t failed = 0, with_removal = 0;
	double reads = 0;

	for (uint64_t seed = first; seed < first + n; seed++) {
		struct world *w = calloc(1, sizeof(*w));

		BUG_ON(!w);
		w->is_verbose = is_verbose;
		prng_init(&w->rng, seed);
		row->draw(w);
		world_run(w);
		check_figures(w, row);
		if (w->failure[0] && failed++ < 10)
			printf("# FAILED: dns-sim %s %" PRIu64 ": %s\n", row->name, seed,
				w->failure);
		raise_to(&worst.api_us, w->figures.api_us);
		raise_to(&worst.nameservers_us, w->figures.nameservers_us);
		raise_to(&worst.removals, w->figures.removals);
		raise_to(&worst.calls, w->figures.calls);
		with_removal += w->figures.removals > 0;
		reads = reads_per_minute(w) > reads ? reads_per_minute(w) : reads;
		free(w);
	}
	printf("%sok - %-14s %" PRIu64 " of %" PRIu64
	       " failed; right after %.1f s (nameservers %.1f s), %" PRIu64
	       " removals of a working address (any in %" PRIu64
	       " runs), %.2f passes per minute, %" PRIu64 " calls in 5 minutes\n",
		failed ? "not " : "", row->name, failed, n, (double)worst.api_us / SECOND,
		(double)worst.nameservers_us / SECOND, worst.removals, with_removal, reads,
		worst.calls);
	return failed == 0;
}

int main(int argc, char **argv)
{
	uint64_t first = argc > 2 ? strtoull(argv[2], NULL, 10) : 1;
	uint64_t n = argc > 3 ? strtoull(argv[3], NULL, 10) : 1;
	unsigned count = 0;
	bool ok = true;

	setvbuf(stdout, NULL, _IOLBF, 0);
	for (const struct row *row = rows; row->name; row++) {
		if (argc > 1 && strcmp(argv[1], row->name) != 0 && strcmp(argv[1], "all") != 0)
			continue;
		count++;
		ok &= run_row(row, first, argc > 2 ? n : row->seeds, argc == 3);
	}
	if (count == 0)
		fprintf(stderr, "usage: dns-sim [all|KIND [SEED [COUNT]]]\n");
	else
		printf("1..%u\n", count);
	return count > 0 ? !ok : 2;
}
