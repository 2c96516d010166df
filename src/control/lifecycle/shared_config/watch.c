#include "control/lifecycle/shared_config/watch.h"

#include "control/backends/servers/servers.h"
#include "control/core/timer.h"
#include "control/lifecycle/shared_config/host_pairs.h"
#include "control/lifecycle/shared_config/shared_config.h"
#include "control/routing/discovery/discovery.h"
#include "runtime/forwarding/cover.h"

#include <stdio.h>
#include <stdlib.h>

enum {
	/* Only this many targets of each kind get test connections. All targets get the other tests. */
	CHANGED_MAX = 128,
	UNCHANGED_MAX = 16,
	NEW_MAX = 16,
	PARALLEL_MAX = 8,

	POLL_MS = 50,
	/* After this time, a round skips the tests that have not begun or still wait for a health check. */
	ROUND_MS = 6000,
	DISCOVERY_MS = 6000, /* the longest wait for the container routes that suit the revision */
	RETRY_MS = 500,
	TRIES = 3,
	WATCH_MS = 2000, /* from the activation to the second round */
};

/* The tests run in three rounds: one before the trial, and two during it. */
enum phase { PHASE_OFF, PHASE_BEFORE, PHASE_DISCOVERY, PHASE_FIRST, PHASE_SECOND };

/* One test of one target. */
struct test {
	bool is_required; /* it passed before the trial, so it must pass during it */
	bool is_done;	  /* in this round */
	uint8_t failures; /* in a row */
	struct mono retry_at;
};

/* The test connections of a target that has been chosen to get them. */
struct sample {
	struct host_probe probes[HOST_TEST_LISTENER + 1];
	bool is_running[HOST_TEST_LISTENER + 1];
};

/* The tests of one pair. */
struct subject {
	const struct host_pair *pair;
	struct sample *sample; /* NULL: it gets no test connections */
	struct test tests[HOST_TESTS];
	bool is_down; /* its server did not respond before the trial */
};

struct watch {
	const struct shared_config_deps *deps;
	void (*report)(void *arg, enum rollout_step step, const char *text);
	void *arg;
	struct event *timer;
	enum phase phase;
	struct host_pairs pairs;
	struct subject *subjects;
	size_t n_subjects;
	struct host_targets running; /* of the configuration with the number `generation` */
	uint64_t generation;
	struct mono activated, round_start;
	unsigned n_running;
	char failure[2 * HOST_CAUSE_SIZE + 64], warning[2 * HOST_CAUSE_SIZE + 64];
};

static bool connects(enum host_test test)
{
	return test <= HOST_TEST_LISTENER;
}

/* --- choosing the subjects --- */

struct sampling {
	uint64_t changes[CHANGED_MAX]; /* the distinct changes that have a sample */
	size_t n_changed, n_unchanged, n_new;
};

/* Decides whether a subject gets test connections. The first pass takes one subject for each distinct change.
 * Otherwise many equal edits would use up the limit, and one mistake among them would go untested. */
static bool deserves_sample(struct sampling *x, const struct subject *s, bool is_first_pass)
{
	if (s->pair->is_new)
		return !is_first_pass && x->n_new++ < NEW_MAX;
	if (!s->pair->is_changed)
		return !is_first_pass && x->n_unchanged++ < UNCHANGED_MAX;
	for (size_t i = 0; is_first_pass && i < x->n_changed; i++)
		if (x->changes[i] == s->pair->digest)
			return false;
	if (x->n_changed >= (is_first_pass ? CHANGED_MAX : UNCHANGED_MAX))
		return false;
	x->changes[x->n_changed++] = s->pair->digest;
	return true;
}

static bool choose_samples(struct watch *w)
{
	struct sampling x = {0};

	for (unsigned pass = 0; pass < 2; pass++)
		for (struct subject *s = w->subjects; s < w->subjects + w->n_subjects; s++)
			if (!s->sample && deserves_sample(&x, s, pass == 0) &&
				!(s->sample = calloc(1, sizeof(*s->sample))))
				return false;
	return true;
}

/* Lists the targets of the running configuration again if it has been replaced. */
static bool list_running(struct watch *w)
{
	const struct process *process = w->deps->process;

	if (w->running.all && w->generation == process->generation->number)
		return true;
	host_targets_release(&w->running);
	w->generation = process->generation->number;
	return host_targets_list(process->config, &w->running);
}

/* --- one round --- */

static void on_probe_done(void *arg)
{
	timer_add_ms(((struct watch *)arg)->timer, 0);
}

static bool applies(const struct watch *w, const struct subject *s, enum host_test test)
{
	if (connects(test) && !s->sample)
		return false;
	if (s->pair->is_new)
		return w->phase == PHASE_SECOND && test == HOST_TEST_SERVER;
	if (w->phase == PHASE_BEFORE)
		return test != HOST_TEST_SERVER || s->pair->is_changed;
	return s->tests[test].is_required && !s->is_down;
}

/* Starts or continues a test with a connection. */
static enum host_result run_probe(struct watch *w, struct subject *s, enum host_test test,
	const struct host_target *t, bool may_start, char cause[HOST_CAUSE_SIZE])
{
	struct host_probe *probe = &s->sample->probes[test];
	enum host_result result;

	if (!s->sample->is_running[test]) {
		if (!may_start)
			return HOST_UNTESTED;
		if (w->n_running == PARALLEL_MAX)
			return HOST_PENDING;
		if (!host_probe_start(
			    w->deps, probe, test, t, s->tests[test].failures, on_probe_done, w))
			return HOST_UNTESTED;
		s->sample->is_running[test] = true;
		w->n_running++;
	}
	result = host_probe_result(probe, cause);
	if (result != HOST_PENDING) {
		s->sample->is_running[test] = false;
		w->n_running--;
		timer_add_ms(w->timer, 0); /* an earlier subject may wait for this slot */
	}
	return result;
}

/* Decides from a result before the trial whether the test must pass during it. A route that responded by
 * itself or on other nodes had no server to test, but it worked, so servers that the revision gives it must
 * work too. */
static void note_baseline(const struct watch *w, struct subject *s, enum host_test test,
	const struct host_target *t, enum host_result result)
{
	bool is_about_backend = test == HOST_TEST_SERVER || test == HOST_TEST_HEALTH;
	bool had_content =
		t->backend ? forwarding_count_elsewhere(
				     servers_snapshot(w->deps->servers), t->backend) > 0
			   : t->route && !t->route->closed && !config_route_refuses(t->route);

	s->tests[test].is_required = result == HOST_PASSED || (is_about_backend && had_content);
	s->is_down |= test == HOST_TEST_SERVER && result == HOST_FAILED &&
		      t->backend->health.steps == 0 && t->backend->n_servers == 1;
}

/* Waives the health test of the targets whose last checks have failed. A server that has just stopped still
 * counts as up, and would go down during the trial and roll back a correct revision. This runs after the test
 * connections, because their failures count as checks. */
static void excuse_failing_servers(struct watch *w)
{
	const struct mono ever = {.us = 1};
	char cause[HOST_CAUSE_SIZE];

	for (struct subject *s = w->subjects; s < w->subjects + w->n_subjects; s++) {
		struct host_target t;

		if (!s->pair->is_new && host_pair_find(s->pair, &w->running, false, &t) &&
			host_test_now(w->deps, HOST_TEST_HEALTH, &t, ever, cause) == HOST_FAILED)
			s->tests[HOST_TEST_HEALTH].is_required = false;
	}
}

/* Records a result from during the trial. A container that has stopped by itself is not the revision's fault. */
static void note_result(struct watch *w, struct subject *s, enum host_test test,
	enum host_result result, const char *cause)
{
	const struct host_pair *p = s->pair;
	struct test *x = &s->tests[test];

	if (result != HOST_FAILED ||
		(p->container && discovery_is_down(w->deps->discovery, p->container))) {
		x->failures = 0;
	} else if (p->is_new) {
		snprintf(w->warning, sizeof(w->warning), "%s is new and does not work yet: %s",
			p->name, cause);
	} else if (++x->failures < TRIES) {
		x->is_done = false;
		x->retry_at = mono_add_ms(mono_now(), RETRY_MS);
	} else if (!w->failure[0]) {
		snprintf(w->failure, sizeof(w->failure), "%s stopped working: %s", p->name, cause);
	}
}

/* Handles a test whose target the running configuration lacks. Only a container's route can be lost by mistake.
 * Any other has been removed by a reload of the node's own file. */
static enum host_result test_missing(
	struct watch *w, struct subject *s, enum host_test test, char cause[HOST_CAUSE_SIZE])
{
	if (connects(test) && s->sample->is_running[test]) {
		host_probe_release(w->deps, &s->sample->probes[test]);
		s->sample->is_running[test] = false;
		w->n_running--;
	}
	if (test != HOST_TEST_ROUTE || !s->pair->is_discovered || s->pair->may_vanish)
		return HOST_UNTESTED;
	snprintf(cause, HOST_CAUSE_SIZE,
		"the labels of container %.64s no longer give it a route; do they name a listener "
		"that has changed?",
		s->pair->container ? s->pair->container : "?");
	return HOST_FAILED;
}

/* Returns the time from which results count. Unchanged health checks need not run again. */
static struct mono counts_since(const struct watch *w, const struct subject *s, enum host_test test,
	const struct host_target *t)
{
	if (w->phase == PHASE_BEFORE ||
		(test == HOST_TEST_HEALTH && t->health_digest == s->pair->old_health_digest))
		return (struct mono){0};
	return w->activated;
}

/* Returns whether the test is done for this round. A test that has failed is repeated even after the round's
 * time is up. */
static bool run_test(struct watch *w, struct subject *s, enum host_test test, struct mono now)
{
	struct test *x = &s->tests[test];
	bool has_time =
		x->failures > 0 || !mono_reached(now, mono_add_ms(w->round_start, ROUND_MS));
	char cause[HOST_CAUSE_SIZE] = "";
	enum host_result result;
	struct host_target t;
	bool exists;

	if (x->is_done || !applies(w, s, test))
		return true;
	if (!mono_reached(now, x->retry_at))
		return false;
	exists = host_pair_find(s->pair, &w->running, w->phase != PHASE_BEFORE, &t);
	if (!exists)
		result = test_missing(w, s, test, cause);
	else if (connects(test))
		result = run_probe(w, s, test, &t, has_time, cause);
	else if ((result = host_test_now(w->deps, test, &t, counts_since(w, s, test, &t), cause)) ==
			 HOST_PENDING &&
		 !has_time)
		result = HOST_UNTESTED;
	if (result == HOST_PENDING)
		return false;
	x->is_done = true;
	if (w->phase != PHASE_BEFORE)
		note_result(w, s, test, result, cause);
	else if (exists)
		note_baseline(w, s, test, &t, result);
	return x->is_done;
}

static void start_round(struct watch *w, enum phase phase, struct mono at)
{
	struct mono now = mono_now();

	w->phase = phase;
	w->round_start = mono_reached(now, at) ? now : at;
	for (struct subject *s = w->subjects; s < w->subjects + w->n_subjects; s++)
		for (enum host_test test = 0; test < HOST_TESTS; test++)
			s->tests[test].is_done = false;
	timer_add_us(w->timer, mono_diff_us(now, at));
}

static void finish(struct watch *w, enum rollout_step step, const char *text)
{
	w->phase = PHASE_OFF;
	evtimer_del(w->timer);
	w->report(w->arg, step, text);
}

static void on_timer(evutil_socket_t fd, short what, void *arg)
{
	struct watch *w = arg;
	struct mono now = mono_now();
	bool is_done = true;

	(void)fd;
	(void)what;
	if (w->phase == PHASE_OFF)
		return;
	timer_add_ms(w->timer, POLL_MS);
	if (w->phase == PHASE_DISCOVERY) {
		/* Otherwise the first round would test the old container routes, and let the VIP's owner follow. */
		if (!discovery_is_settled(w->deps->discovery) &&
			!mono_reached(now, mono_add_ms(w->activated, DISCOVERY_MS)))
			return;
		w->phase = PHASE_FIRST;
		w->round_start = now;
	}
	if (!list_running(w))
		return;
	for (struct subject *s = w->subjects; s < w->subjects + w->n_subjects; s++)
		for (enum host_test test = 0; test < HOST_TESTS; test++)
			is_done &= run_test(w, s, test, now);
	if (w->failure[0]) {
		finish(w, ROLLOUT_FAILED, w->failure);
	} else if (is_done && w->phase == PHASE_FIRST) {
		start_round(w, PHASE_SECOND, mono_add_ms(w->activated, WATCH_MS));
		w->report(w->arg, ROLLOUT_WORKING, "");
	} else if (is_done && w->phase == PHASE_BEFORE) {
		excuse_failing_servers(w);
		finish(w, ROLLOUT_READY, w->warning);
	} else if (is_done) {
		finish(w, ROLLOUT_PASSED, w->warning);
	}
}

/* --- control --- */

bool watch_prepare(struct watch *w, const struct config *next)
{
	watch_stop(w);
	if (!list_running(w) || !host_pairs_list(&w->running, next, &w->pairs))
		return false;
	w->subjects = calloc(w->pairs.n + 1, sizeof(*w->subjects));
	if (!w->subjects)
		return false;
	for (w->n_subjects = 0; w->n_subjects < w->pairs.n; w->n_subjects++)
		w->subjects[w->n_subjects].pair = &w->pairs.all[w->n_subjects];
	if (!choose_samples(w))
		return false;
	start_round(w, PHASE_BEFORE, mono_now());
	return true;
}

void watch_start(struct watch *w, struct mono activated)
{
	w->activated = activated;
	start_round(w, PHASE_DISCOVERY, mono_add_ms(activated, POLL_MS));
}

void watch_stop(struct watch *w)
{
	for (struct subject *s = w->subjects; s && s < w->subjects + w->n_subjects; s++) {
		for (enum host_test test = 0; s->sample && connects(test); test++)
			host_probe_release(w->deps, &s->sample->probes[test]);
		free(s->sample);
	}
	free(w->subjects);
	host_pairs_release(&w->pairs);
	host_targets_release(&w->running);
	w->subjects = NULL;
	w->n_subjects = w->n_running = 0;
	w->failure[0] = w->warning[0] = '\0';
	w->phase = PHASE_OFF;
	evtimer_del(w->timer);
}

struct watch *watch_new(const struct shared_config_deps *deps,
	void (*report)(void *arg, enum rollout_step step, const char *text), void *arg)
{
	struct watch *w = calloc(1, sizeof(*w));

	if (!w)
		return NULL;
	*w = (struct watch){.deps = deps, .report = report, .arg = arg};
	w->timer = evtimer_new(deps->base, on_timer, w);
	if (w->timer)
		return w;
	free(w);
	return NULL;
}

void watch_free(struct watch *w)
{
	if (!w)
		return;
	watch_stop(w);
	event_free(w->timer);
	free(w);
}
