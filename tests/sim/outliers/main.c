/* Tests outlier detection with generated loads and faults, and prints TAP. See ../README. */
#include "model.h"

#include <inttypes.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { FAULT_SEEDS = 10, DAY_S = 86400 };

static const char *const fault_names[] = {"", "errors", "a hang", "slowness", "low capacity"};

struct tap {
	unsigned count, failed;
};

static void begin_line(struct tap *t, bool ok)
{
	t->failed += !ok;
	printf("%sok %u - ", ok ? "" : "not ", ++t->count);
}

/* A workload is healthy if no client waits for more than half of its timeout without outlier
 * detection. Otherwise any change in the order of requests could lose one. */
static struct scenario find_healthy(uint64_t seed, double duration_s)
{
	struct scenario sc = healthy_scenario(seed, duration_s);

	sc.is_off = true;
	while (model_run(&sc).lost > 0) {
		sc.rate /= 2;
		sc.burst = (sc.burst + 1) / 2;
	}
	sc.is_off = false;
	sc.timeout_s *= 2;
	return sc;
}

static void test_healthy(struct tap *t, uint64_t first, uint64_t n, double hours)
{
	struct results sum = {0};
	double server_days = 0;
	unsigned affected = 0;

	for (uint64_t seed = first; seed < first + n; seed++) {
		struct scenario sc = find_healthy(seed, hours * 3600);
		struct results r;

		sc.is_verbose = n == 1;
		r = model_run(&sc);
		/* The visitors of a host move only if another copy of it works, and only once. */
		r.moves += r.host_moves - (sc.n_broken_hosts == 1 && r.host_moves > 0);
		if (r.moves + r.lost > 0)
			printf("# seed %" PRIu64 ": %" PRIu64 " ejections, %" PRIu64
			       " lost; %u servers with %u workers, %.2f requests/s\n",
				seed, r.ejections, r.lost, sc.n_servers, sc.n_workers, sc.rate);
		r.ejections *= sc.n_broken_hosts != 1;
		affected += r.ejections > 0;
		sum = (struct results){sum.requests + r.requests, sum.lost + r.lost,
			sum.ejections + r.ejections, .hangs = sum.hangs + r.hangs,
			.moves = sum.moves + r.moves, .host_moves = sum.host_moves + r.host_moves,
			.tests = sum.tests + r.tests};
		server_days += sc.n_servers * sc.duration_s / DAY_S;
	}
	begin_line(t, sum.lost == 0 && sum.requests > 0);
	printf("%" PRIu64 " healthy workloads lose %" PRIu64 " of %" PRIu64 " requests\n", n,
		sum.lost, sum.requests);
	begin_line(t, sum.moves == 0);
	printf("they move bound clients %" PRIu64 " times\n", sum.moves);
	printf("# the visitors of a host that is broken on one server move %" PRIu64 " times\n",
		sum.host_moves);
	printf("# %" PRIu64 " ejections in %u workloads: %.3f per server and day\n", sum.ejections,
		affected, (double)sum.ejections / server_days);
	printf("# %" PRIu64 " test requests, %" PRIu64 " reports of a hang\n", sum.tests,
		sum.hangs);
}

/* Checks the worst share of lost requests, and that exactly the faulty servers leave and return. */
static void test_fault(struct tap *t, struct scenario sc, const char *variant, double max_percent)
{
	static const char *const layouts[] = {"one node", "two tiers", "a pair"};
	double worst = 0;
	bool ok = true;

	for (sc.seed = 1; sc.seed <= FAULT_SEEDS; sc.seed++) {
		struct results r = model_run(&sc);

		worst = fmax(worst, 100.0 * (double)r.lost / (double)r.requests);
		ok = ok && r.healthy_ejections == 0 && r.out_at_end == 0 && worst <= max_percent;
		if (!ok) {
			sc.is_verbose = true;
			model_run(&sc);
			break;
		}
	}
	begin_line(t, ok);
	printf("%s in %s%s: at most %.1f %% lost\n", fault_names[sc.fault], layouts[sc.layout],
		variant, worst);
}

static void test_variants(struct tap *t, struct scenario base)
{
	double target = base.layout == TWO_TIERS ? 6 : base.fault == FAULT_ERRORS ? 1 : 2;
	struct scenario sc = base;

	test_fault(t, sc, "", target);
	sc.spares_tests = true;
	test_fault(t, sc, ", unseen by test requests", target);
	sc = base;
	sc.rate = 0.3;
	sc.fault_until_s = 600;
	sc.duration_s = 700;
	test_fault(t, sc, ", with one visitor", 3);
	sc = base;
	sc.n_servers = 4;
	sc.n_faulty = 2;
	test_fault(t, sc, ", on two of four servers", 3 * target);
	sc.n_faulty = 3;
	if (sc.fault <= FAULT_HANG)
		test_fault(t, sc, ", on three of four servers", 25);
}

/* Bound clients move once and return, or stay if max_s is 0. No request after max_s is lost. */
static void test_move(struct tap *t, struct scenario sc, const char *variant, double max_s)
{
	double worst_s = 0;
	bool ok = true;

	for (sc.seed = 1; ok && sc.seed <= FAULT_SEEDS; sc.seed++) {
		struct results r = model_run(&sc);

		worst_s = fmax(worst_s, r.last_loss_s);
		ok = r.moves == (max_s > 0) && r.healthy_ejections == 0 && r.out_at_end == 0 &&
		     (max_s == 0 || worst_s <= max_s);
		sc.is_verbose = !ok;
		if (!ok)
			model_run(&sc);
	}
	begin_line(t, ok);
	printf("%s %s%s: ", fault_names[sc.fault], sc.is_sticky ? "with sticky" : "in a pair",
		variant);
	if (max_s > 0)
		printf("visitors move within %.1f s\n", worst_s);
	else
		printf("visitors stay\n");
}

/* The first two pages are those of the application, and the last is a static file. */
static void test_bound_clients(struct tap *t, enum layout layout)
{
	struct scenario base = faulty_scenario(0, layout, FAULT_ERRORS), sc;

	base.is_sticky = layout == ONE_NODE;
	base.n_servers = 2;
	base.n_workers = 64;
	base.pages[2] = base.pages[1];
	base.pages[0].share /= 2;
	base.pages[1] = base.pages[0];
	base.n_pages = 3;
	base.rate = 12;
	base.timeout_s = 10;
	base.fault_until_s = 200;
	base.duration_s = 300;
	test_move(t, sc = base, "", 8);
	sc.message_loss = 0.2;
	test_move(t, sc, ", with lost messages", 9);
	sc = base;
	sc.spares_root = true;
	test_move(t, sc, ", behind a working start page", 12);
	sc.pages[0].share += sc.pages[1].share - 0.02;
	sc.pages[1].share = 0.02;
	test_move(t, sc, ", on a page that few visit", 0);
	sc = base;
	sc.spares_tests = true;
	test_move(t, sc, ", unseen by test requests", 0);
	sc = base;
	sc.n_faulty = 2;
	test_move(t, sc, ", on both copies", 0);
	sc = base;
	sc.fault_until_s = sc.fault_from_s + 4;
	test_move(t, sc, ", for 4 s", 0);
	sc = base;
	sc.fault = FAULT_HANG;
	test_move(t, sc, "", layout == PAIR ? 25 : 65);
	sc.fault = FAULT_SLOW;
	test_move(t, sc, "", 0);
	sc.fault = FAULT_CAPACITY;
	sc.pages[0].median_s = sc.pages[1].median_s = 0.1;
	sc.n_workers = 1;
	sc.rate = 6;
	sc.duration_s = 600;
	test_move(t, sc, "", layout == PAIR ? 35 : 100);
}

/* Three servers cannot carry this load, and would lose nearly all requests. */
static void test_overload(struct tap *t)
{
	struct scenario sc = faulty_scenario(0, ONE_NODE, FAULT_HANG);
	struct results r;

	sc.rate = 560 / sc.pages[0].share;
	sc.fault_until_s = 13;
	sc.duration_s = 60;
	test_fault(t, sc, ", briefly and near capacity", 0);
	sc.fault_until_s = sc.duration_s = 300;
	sc.fault = FAULT_ERRORS;
	r = model_run(&sc);
	begin_line(t, 100 * r.lost < 35 * r.requests);
	printf("errors near capacity: %" PRIu64 " %% lost\n", 100 * r.lost / r.requests);
}

static void test_background_errors(struct tap *t)
{
	struct scenario sc = faulty_scenario(0, ONE_NODE, FAULT_ERRORS);

	sc.n_servers = 2;
	sc.n_workers = 64;
	sc.rate = 1000;
	sc.pages[0].failure_rate = 0.005;
	sc.fault_until_s = 13;
	sc.duration_s = 60;
	test_fault(t, sc, ", briefly and among random errors", 5);
}

/* Most stages of a trial get no request here. A static file would pass a stage, so there is none. */
static void test_quiet_site(struct tap *t)
{
	struct scenario sc = faulty_scenario(0, ONE_NODE, FAULT_ERRORS);

	sc.n_servers = 2;
	sc.rate = 0.2;
	sc.n_pages = 1;
	sc.spares_tests = true;
	sc.fault_until_s = 3600;
	sc.duration_s = 4200;
	test_fault(t, sc, ", unseen by test requests on a quiet site", 8);
}

static void test_provoker(struct tap *t)
{
	struct scenario sc = faulty_scenario(1, ONE_NODE, NO_FAULT);

	sc.pages[0].failure_rate = 0.02;
	sc.has_provoker = true;
	sc.rate = 20;
	sc.duration_s = 3600;
	begin_line(t, model_run(&sc).ejections == 0);
	printf("random errors do not confirm those that a client provokes\n");
}

/* The model checks the guarantees. */
static void test_random_faults(struct tap *t)
{
	uint64_t ejections = 0, moves = 0;

	for (uint64_t seed = 0; seed < 200; seed++) {
		struct scenario sc = healthy_scenario(seed, 200);
		struct results r;

		sc.fault = FAULT_ERRORS + seed % 4;
		sc.n_faulty = 1 + (unsigned)(seed / 4 % sc.n_servers);
		sc.spares_tests = seed % 3 == 0;
		sc.message_loss = 0.1 * (double)(seed % 7);
		sc.timeout_s = 10;
		sc.fault_from_s = 30;
		sc.fault_until_s = 150;
		r = model_run(&sc);
		ejections += r.ejections;
		moves += r.moves;
	}
	begin_line(t, ejections > 100 && moves > 20);
	printf("the guarantees hold through %" PRIu64 " ejections and %" PRIu64 " moves\n",
		ejections, moves);
}

int main(int argc, char **argv)
{
	struct tap t = {0};

	if (argc == 5 && strcmp(argv[1], "--healthy") == 0) {
		test_healthy(&t, strtoull(argv[2], NULL, 10), strtoull(argv[3], NULL, 10),
			strtod(argv[4], NULL));
	} else if (argc == 1) {
		for (enum fault fault = FAULT_ERRORS; fault <= FAULT_CAPACITY; fault++) {
			test_variants(&t, faulty_scenario(0, ONE_NODE, fault));
			test_variants(&t, faulty_scenario(0, TWO_TIERS, fault));
		}
		test_bound_clients(&t, PAIR);
		test_bound_clients(&t, ONE_NODE);
		test_overload(&t);
		test_background_errors(&t);
		test_quiet_site(&t);
		test_provoker(&t);
		test_random_faults(&t);
		test_healthy(&t, 1, 200, 0.25);
	} else {
		fprintf(stderr, "usage: %s [--healthy FIRST-SEED SEEDS HOURS]\n", argv[0]);
		return 64;
	}
	printf("1..%u\n", t.count);
	return t.failed > 0;
}
