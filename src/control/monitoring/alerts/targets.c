/* Delivers the queues of the targets for which this node is the sender, and sends tests. */
#include "control/monitoring/alerts/internal.h"
#include "control/monitoring/alerts/post.h"
#include "log/log.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

enum {
	RETRY_MS = 1000,
	RETRY_DOUBLINGS_MAX = 6,
	REFUSALS_MAX = 3,	    /* a proxy may refuse while the server behind it restarts */
	STOPPED_FAILURES = 1 << 30, /* passes the queue to any node that still retries */
};

struct target *targets_find(const struct alerts *a, uint64_t id)
{
	for (size_t i = 0; i < a->n_targets; i++)
		if (a->targets[i]->id == id)
			return a->targets[i];
	return NULL;
}

/* Returns NULL and writes the reason on failure. */
static struct post *start_post(const struct target *t, const struct notice *notices, size_t *n,
	post_done *done, void *arg, char why[CHAT_API_ERROR_SIZE])
{
	const struct alerts_deps *deps = &t->alerts->deps;
	json_t *request =
		chat_api_request(t->conf, deps->process->config->cluster.name, notices, n);
	const char *program = t->alerts->program;
	struct post *post = request ? post_start(deps->base, program, request, done, arg) : NULL;

	if (!post)
		snprintf(why, CHAT_API_ERROR_SIZE, "cannot run %.160s: %s", program,
			strerror(request ? errno : ENOMEM));
	json_decref(request);
	return post;
}

/* --- deliveries --- */

static void deliver(struct target *t);

static void resume(struct target *t)
{
	t->state = TARGET_ACTIVE;
	t->failures = t->refusals = 0;
	t->retry_at = (struct mono){0};
	t->error[0] = '\0';
}

/* Stores the error, and stops the retries if it is permanent. */
static void judge_error(struct target *t, const struct chat_api_result *r)
{
	t->refusals = r->outcome == CHAT_API_REFUSED ? t->refusals + 1 : 0;
	if (r->outcome == CHAT_API_GONE)
		t->state = TARGET_GONE;
	else if (t->refusals >= (r->is_from_service ? 1 : REFUSALS_MAX))
		t->state = TARGET_STOPPED;
	else
		t->state = TARGET_ACTIVE;
	memcpy(t->error, r->error, sizeof(t->error));
}

static void record_failure(struct target *t, const struct chat_api_result *r)
{
	const bool was_active = t->state == TARGET_ACTIVE, is_new = strcmp(t->error, r->error) != 0;
	unsigned doublings;

	judge_error(t, r);
	if (is_new || was_active != (t->state == TARGET_ACTIVE))
		log_warning("alerts", "cannot notify %s: %s; %s", t->conf->name, r->error,
			t->state == TARGET_ACTIVE ? "will retry" : "retries have stopped");
	t->failed++;
	t->failures %= STOPPED_FAILURES;
	if (r->outcome == CHAT_API_THROTTLED) /* another node would meet the same limit */
		return;
	doublings = t->failures < RETRY_DOUBLINGS_MAX ? t->failures : RETRY_DOUBLINGS_MAX;
	t->failures = t->state == TARGET_ACTIVE ? t->failures + 1 : STOPPED_FAILURES;
	t->was_sender = false;
	t->retry_at = mono_add_ms(mono_now(), (uint64_t)RETRY_MS << doublings);
}

static void on_delivered(void *arg, const json_t *response)
{
	struct target *t = arg;
	struct alerts *a = t->alerts;
	struct chat_api_result r;

	chat_api_result(t->conf, response, &r);
	post_free(t->post);
	t->post = NULL;
	t->paced_to = mono_add_ms(mono_now(), r.pause_ms);
	if (process_has_successor(a->deps.process))
		return;
	if (r.outcome == CHAT_API_DELIVERED) {
		for (size_t i = 0; i < t->n_batch; i++)
			outbox_remove(a, t->id, t->batch[i]);
		log_info("alerts", "sent %zu notification%s to %s", t->n_batch,
			t->n_batch == 1 ? "" : "s", t->conf->name);
		t->sent += t->n_batch;
		resume(t);
		deliver(t);
	} else {
		record_failure(t, &r);
	}
	peers_publish_targets(a);
}

static void deliver(struct target *t)
{
	struct chat_api_result failure = {.outcome = CHAT_API_FAILED};
	struct notice notices[CHAT_API_BATCH_MAX];
	size_t queued = outbox_length(t->alerts, t->id);
	struct mono now = mono_now();

	if (t->post || t->conf->unusable || !alerts_may_act(t->alerts) ||
		!mono_reached(now, t->retry_at) || !mono_reached(now, t->paced_to))
		return;
	if (t->state == TARGET_GONE || (t->state == TARGET_STOPPED && queued <= t->attempted))
		return;
	t->n_batch = outbox_oldest(t->alerts, t->id, notices);
	if (t->n_batch == 0)
		return;
	t->attempted = queued;
	t->post = start_post(t, notices, &t->n_batch, on_delivered, t, failure.error);
	if (!t->post)
		record_failure(t, &failure);
	for (size_t i = 0; i < t->n_batch; i++)
		t->batch[i] = notices[i].id;
}

/* A new sender waits one tick, in which the previous sender's last deletions arrive. */
void targets_tick(struct alerts *a)
{
	for (size_t i = 0; i < a->n_targets; i++) {
		struct target *t = a->targets[i];
		const struct cluster_member *sender = peers_sender(a, t->id);
		bool was_sender = t->was_sender || !cluster_enabled(a->deps.cluster);

		t->was_sender = sender && sender->self;
		if (outbox_length(a, t->id) < t->attempted)
			t->attempted = outbox_length(a, t->id);
		if (outbox_length(a, t->id) == 0) {
			t->failures = t->state == TARGET_ACTIVE ? 0 : STOPPED_FAILURES;
			t->retry_at = (struct mono){0};
		} else if (was_sender && t->was_sender) {
			deliver(t);
		}
	}
	peers_publish_targets(a);
}

/* --- configuration --- */

static void free_target(struct target *t)
{
	if (t)
		post_free(t->post);
	free(t);
}

void targets_free(struct alerts *a)
{
	while (a->n_targets > 0)
		free_target(a->targets[--a->n_targets]);
}

static uint64_t hash_settings(const struct config_alert_target *c)
{
	const char *const parts[] = {c->url, c->token, c->ca, c->chat_id, c->phone_number_id, c->to,
		c->template_name, c->language};
	uint64_t hash = c->type;

	for (size_t i = 0; i < sizeof(parts) / sizeof(parts[0]); i++)
		hash = notice_hash(hash, parts[i] ? parts[i] : "");
	return hash;
}

/* Removes the target with this id from the list and returns it, or returns a new one. */
static struct target *take_target(struct alerts *a, uint64_t id)
{
	for (size_t i = 0; i < a->n_targets; i++) {
		struct target *t = a->targets[i];

		if (t->id == id) {
			a->targets[i] = a->targets[--a->n_targets];
			return t;
		}
	}
	return calloc(1, sizeof(struct target));
}

void alerts_configure(struct alerts *a)
{
	const struct config_alerts *conf = &a->deps.process->config->alerts;
	struct target *next[CONFIG_ALERT_TARGETS_MAX];
	size_t n = 0;

	for (size_t i = 0; i < conf->n_targets; i++) {
		const struct config_alert_target *c = &conf->targets[i];
		uint64_t id = notice_hash(c->type, c->name), settings = hash_settings(c);
		struct target *t = take_target(a, id);

		if (!t) {
			log_error("alerts", "out of memory: %s is off until a reload", c->name);
			continue;
		}
		if (t->settings != settings)
			resume(t);
		t->alerts = a;
		t->conf = c;
		t->id = id;
		t->settings = settings;
		next[n++] = t;
	}
	targets_free(a);
	for (size_t i = 0; i < n; i++)
		a->targets[a->n_targets++] = next[i];
}

size_t alerts_targets(const struct alerts *a)
{
	return a->n_targets;
}

void alerts_target_status(struct alerts *a, size_t i, struct alerts_target_status *ret)
{
	const struct target *t = a->targets[i];
	const struct cluster_member *sender = peers_sender(a, t->id);

	*ret = (struct alerts_target_status){.conf = t->conf,
		.sender = sender ? sender->name : NULL,
		.queued = outbox_length(a, t->id),
		.sent = t->sent,
		.failed = t->failed,
		.dropped = t->dropped,
		.is_stopped = t->state != TARGET_ACTIVE,
		.error = t->error[0] ? t->error : t->conf->unusable};
}

/* --- tests --- */

struct alerts_test {
	struct alerts *alerts;
	uint64_t target;
	struct post *post;
	void (*done)(void *arg, const char *error);
	void *arg;
};

static void on_tested(void *arg, const json_t *response)
{
	struct alerts_test *test = arg;
	struct target *t = targets_find(test->alerts, test->target);
	struct chat_api_result r;
	struct mono paced_to;

	if (!t)
		return test->done(test->arg, "a reload removed the target");
	chat_api_result(t->conf, response, &r);
	paced_to = mono_add_ms(mono_now(), r.pause_ms);
	if (mono_reached(paced_to, t->paced_to))
		t->paced_to = paced_to;
	if (r.outcome == CHAT_API_DELIVERED)
		resume(t);
	else
		judge_error(t, &r);
	test->done(test->arg, r.outcome == CHAT_API_DELIVERED ? NULL : r.error);
}

struct alerts_test *alerts_test_start(struct alerts *a, size_t i,
	void (*done)(void *arg, const char *error), void *arg, char *why, size_t why_size)
{
	struct notice notice = {.state = NOTICE_EVENT,
		.id = notice_hash(log_wall_us(), a->deps.process->config->node),
		.wall_ms = log_wall_us() / 1000,
		.kind = "test",
		.text = "this is a test message from aegislb"};
	struct alerts_test *test = calloc(1, sizeof(*test));
	char error[CHAT_API_ERROR_SIZE] = "out of memory";
	size_t n = 1;

	notice_copy_text(notice.node, sizeof(notice.node), span_str(a->deps.process->config->node));
	if (a->targets[i]->conf->unusable) {
		snprintf(error, sizeof(error), "cannot load %s", a->targets[i]->conf->unusable);
	} else if (test) {
		*test = (struct alerts_test){a, a->targets[i]->id, NULL, done, arg};
		test->post = start_post(a->targets[i], &notice, &n, on_tested, test, error);
		if (test->post)
			return test;
	}
	free(test);
	snprintf(why, why_size, "%s", error);
	return NULL;
}

void alerts_test_free(struct alerts_test *test)
{
	if (test)
		post_free(test->post);
	free(test);
}
