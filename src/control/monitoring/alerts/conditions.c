/* Decides when a condition fires and when it recovers. Any node may announce either. Nodes that do
 * so at the same time derive the same notice id, so the queues get one entry. */
#include "base/shorten.h"
#include "base/wire.h"
#include "control/core/event_log.h"
#include "control/monitoring/alerts/internal.h"
#include "log/log.h"

#include <stdio.h>
#include <stdlib.h>

enum {
	KEY_BYTES = 9,
	SERIES_MS = 3600000, /* an alert this soon after a recovery counts as a flap */
	DOUBLINGS_MAX = 5,
	ORPHAN_MS = 600000, /* how long an alert outlives every node that knew its subject */
	MOVE_GAP_MS = 3000, /* covers the time in which nodes disagree about a new owner */
	HOUR_MS = 3600000,
	DAY_MS = 24 * HOUR_MS,
	REMINDERS_MAX = 10, /* a day, of each severity */
};

static uint64_t key_of(const char *kind, const char *subject)
{
	char clean[NOTICE_SUBJECT_SIZE];

	notice_copy_text(clean, sizeof(clean), span_str(subject));
	return notice_hash(notice_hash(0, kind), clean);
}

static struct span item_key(uint64_t key, uint8_t buf[KEY_BYTES])
{
	struct wire_writer w = wire_write(buf, KEY_BYTES);

	wire_put_u8(&w, 'c');
	wire_put_u64(&w, key);
	return span_of(buf, KEY_BYTES);
}

/* The last announcement about a condition. Without one, `notice` is zero. */
struct announced {
	bool exists, firing;
	uint64_t stamp, origin;
	struct notice notice;
};

static struct announced read_announced(const struct alerts *a, uint64_t key)
{
	struct announced last = {0};
	struct item item;
	uint8_t buf[KEY_BYTES];
	struct notice n;

	if (!cluster_item_find(a->deps.cluster, CLUSTER_ITEM_ALERT, item_key(key, buf), &item))
		return last;
	last.stamp = item.stamp;
	last.origin = item.node;
	last.exists = item.value.n > 0 && notice_decode(item.value, &n);
	if (last.exists)
		last.notice = n;
	last.firing = last.exists && n.state == NOTICE_FIRING;
	return last;
}

bool conditions_find(
	const struct alerts *a, const char *kind, const char *subject, struct notice *ret)
{
	struct announced last = read_announced(a, key_of(kind, subject));

	*ret = last.notice;
	return last.exists;
}

bool alerts_is_firing(const struct alerts *a, const char *kind, const char *subject)
{
	return read_announced(a, key_of(kind, subject)).firing;
}

bool alerts_next_firing(const struct alerts *a, size_t *cursor, struct notice *ret)
{
	struct item item;

	while (cluster_item_next(a->deps.cluster, CLUSTER_ITEM_ALERT, cursor, &item))
		if (item.key.n == KEY_BYTES && item.value.n > 0 && notice_decode(item.value, ret) &&
			ret->state == NOTICE_FIRING)
			return true;
	return false;
}

/* --- watches --- */

static struct watch *find_watch(const struct alerts *a, uint64_t key)
{
	list_for_each (it, &a->watches) {
		struct watch *w = container_of(it, struct watch, node);

		if (w->key == key)
			return w;
	}
	return NULL;
}

/* Returns NULL at the limit or if out of memory. */
static struct watch *get_watch(struct alerts *a, const char *kind, const char *subject)
{
	uint64_t key = key_of(kind, subject);
	struct watch *w = find_watch(a, key);

	if (w || a->n_watches == ALERTS_WATCHES_MAX)
		return w;
	w = calloc(1, sizeof(*w));
	if (!w)
		return NULL;
	w->key = key;
	notice_copy_text(w->kind, sizeof(w->kind), span_str(kind));
	notice_copy_text(w->subject, sizeof(w->subject), span_str(subject));
	list_add_tail(&a->watches, &w->node);
	a->n_watches++;
	return w;
}

static void free_watch(struct alerts *a, struct watch *w)
{
	list_del(&w->node);
	a->n_watches--;
	free(w);
}

void conditions_watch(struct alerts *a, const char *kind, const char *subject)
{
	get_watch(a, kind, subject);
}

void conditions_free(struct alerts *a)
{
	list_for_each_safe (it, &a->watches)
		free_watch(a, container_of(it, struct watch, node));
}

void alerts_raise(struct alerts *a, const char *kind, const char *subject,
	enum alert_severity severity, const char *text)
{
	struct watch *w = get_watch(a, kind, subject);

	if (!w)
		return;
	w->is_listed = false; /* from now on, only alerts_clear() ends it */
	w->finding = (struct finding){.verdict = VERDICT_BAD,
		.severity = severity,
		.is_daily = text_eq(kind, ALERTS_RENEWAL_FAILING)};
	shorten_copy(w->finding.text, sizeof(w->finding.text), span_str(text));
}

void alerts_clear(struct alerts *a, const char *kind, const char *subject, const char *text)
{
	uint64_t key = key_of(kind, subject);
	bool firing = read_announced(a, key).firing;
	struct watch *w = firing ? get_watch(a, kind, subject) : find_watch(a, key);

	if (!w)
		return;
	if (!firing)
		return free_watch(a, w);
	w->finding = (struct finding){.verdict = VERDICT_GOOD};
	snprintf(w->finding.text, sizeof(w->finding.text), "%s", text);
}

/* A problem that is reported several times keeps its most severe text. */
void conditions_list(struct alerts *a, const struct problem *p, const char *text)
{
	enum alert_severity severity =
		p->severity == PROBLEM_CRITICAL ? ALERT_CRITICAL : ALERT_WARNING;
	struct watch *w = get_watch(a, p->kind, p->subject);
	uint64_t min_ms = p->alert_after_s * UINT64_C(1000);
	char whole[NOTICE_SUBJECT_SIZE + PROBLEM_TEXT_SIZE];

	if (!w || (w->finding.verdict == VERDICT_BAD && w->finding.severity >= severity))
		return;
	w->is_listed = true;
	w->finding = (struct finding){.verdict = VERDICT_BAD,
		.severity = severity,
		.is_daily = text_eq(p->alert, ALERTS_CERTIFICATE),
		.delay_ms = a->policy.down_for_ms > min_ms ? a->policy.down_for_ms : min_ms};
	if (text_eq(p->alert, ALERTS_BACKEND_FAILING)) /* it is listed only after down_for */
		w->finding.delay_ms = 0;
	snprintf(whole, sizeof(whole), "%s: %s", w->subject, text);
	shorten_copy(w->finding.text, sizeof(w->finding.text), span_str(whole));
}

/* Starts no alert for the problem, but keeps one that is firing from recovering. */
void conditions_hold(struct alerts *a, const struct problem *p)
{
	struct watch *w = find_watch(a, key_of(p->kind, p->subject));

	if (w && w->finding.verdict != VERDICT_BAD) {
		w->is_listed = true;
		w->finding.verdict = VERDICT_UNKNOWN;
	}
}

/* Returns whether "renewal_failing" is raised for the order that a certificate's problem names in `affects`.
 * That alert has the cause, so it stands for both and takes the higher severity. */
bool conditions_join_renewal(struct alerts *a, const struct problem *p)
{
	struct watch *w =
		p->affects ? find_watch(a, key_of(ALERTS_RENEWAL_FAILING, p->affects)) : NULL;

	if (!w)
		return false;
	if (w->finding.verdict != VERDICT_BAD) /* a peer may serve a better certificate */
		return peers_report_fault(a, w->key) &&
		       (p->severity != PROBLEM_CRITICAL ||
			       read_announced(a, w->key).notice.severity == ALERT_CRITICAL);
	if (p->severity == PROBLEM_CRITICAL)
		w->finding.severity = ALERT_CRITICAL;
	return true;
}

void conditions_unlist_all(struct alerts *a)
{
	list_for_each (it, &a->watches) {
		struct watch *w = container_of(it, struct watch, node);

		if (!w->is_listed)
			continue;
		w->finding.verdict = VERDICT_GOOD;
		snprintf(w->finding.text, sizeof(w->finding.text), "%s: the problem has ended (%s)",
			w->subject, w->kind);
	}
}

static bool was_announced_here(const struct alerts *a, uint64_t key)
{
	const struct cluster_member *origin =
		cluster_find(a->deps.cluster, read_announced(a, key).origin);

	return origin && origin->self;
}

void conditions_update(struct alerts *a)
{
	struct notice n;

	for (size_t cursor = 0; alerts_next_firing(a, &cursor, &n);)
		get_watch(a, n.kind, n.subject);
	list_for_each_safe (it, &a->watches) {
		struct watch *w = container_of(it, struct watch, node);
		enum verdict verdict;

		/* A restart often fixes a problem, so an alert of the previous process can recover too.
		 * A failing backend also recovers when its node dies, and another one serves the visitors. */
		if (!detect_assess(a, w->kind, w->subject, &w->finding) &&
			w->finding.verdict == VERDICT_ABSENT)
			w->is_listed = was_announced_here(a, w->key) ||
				       text_eq(w->kind, ALERTS_BACKEND_FAILING);
		verdict = w->finding.verdict;
		if (verdict != VERDICT_BAD && !read_announced(a, w->key).firing) {
			free_watch(a, w);
			continue;
		}
		w->was_present |= verdict != VERDICT_ABSENT;
		if (verdict != VERDICT_BAD)
			w->bad_since = (struct mono){0};
		else if (w->bad_since.us == 0)
			w->bad_since = a->now;
		if (verdict == VERDICT_BAD || verdict == VERDICT_UNKNOWN ||
			peers_report_fault(a, w->key))
			w->good_since = (struct mono){0};
		else if (w->good_since.us == 0)
			w->good_since = a->now;
	}
}

/* --- announcements --- */

static struct notice next_notice(struct alerts *a, const char *kind, const char *subject,
	const struct announced *last, enum notice_state state)
{
	struct notice n = {.state = state,
		.severity = last->notice.severity,
		.flaps = last->notice.flaps,
		.id = notice_hash(key_of(kind, subject) ^ last->stamp, notice_state_name(state)),
		.wall_ms = log_wall_us() / 1000};

	n.isolated = cluster_connectivity(a->deps.cluster).isolated;
	if (n.wall_ms <= last->notice.wall_ms)
		n.wall_ms = last->notice.wall_ms + 1;
	notice_copy_text(n.kind, sizeof(n.kind), span_str(kind));
	notice_copy_text(n.subject, sizeof(n.subject), span_str(subject));
	notice_copy_text(n.node, sizeof(n.node), span_str(a->deps.process->config->node));
	return n;
}

static bool store(struct alerts *a, const struct notice *n)
{
	uint8_t key[KEY_BYTES], value[NOTICE_BYTES_MAX];

	return cluster_item_set_until(a->deps.cluster, CLUSTER_ITEM_ALERT,
		item_key(key_of(n->kind, n->subject), key), notice_encode(n, value),
		n->state == NOTICE_RESOLVED ? mono_add_ms(a->now, SERIES_MS) : (struct mono){0});
}

/* If the item table is full, the next tick tries again. */
static void announce(
	struct alerts *a, struct notice *n, const char *text, const struct notice *alert)
{
	notice_copy_text(n->text, sizeof(n->text), span_str(text));
	if (!store(a, n))
		return;
	outbox_add(a, n, alert);
	log_notice("alerts", "%s: %s", notice_state_name(n->state), n->text);
	event_log_add(a->deps.event_log, "alerts: %s: %s", notice_state_name(n->state), n->text);
}

static uint8_t one_more(uint8_t flaps)
{
	return flaps < UINT8_MAX ? (uint8_t)(flaps + 1) : flaps;
}

static uint64_t damped_ms(const struct alerts *a, unsigned flaps)
{
	return a->policy.up_for_ms << (flaps < DOUBLINGS_MAX ? flaps : DOUBLINGS_MAX);
}

/* Ticks jitter, so a delay of whole seconds could otherwise take one tick longer. */
static bool has_lasted(const struct alerts *a, struct mono since, uint64_t ms)
{
	return since.us != 0 && mono_reached(mono_add_ms(a->now, 20), mono_add_ms(since, ms));
}

static void fire_if_due(struct alerts *a, const struct watch *w, const struct announced *last)
{
	struct notice n;

	if (!has_lasted(a, w->bad_since, w->finding.delay_ms))
		return;
	n = next_notice(a, w->kind, w->subject, last, NOTICE_FIRING);
	n.severity = w->finding.severity;
	if (!last->firing)
		n.flaps = last->exists ? one_more(n.flaps) : 0;
	announce(a, &n, w->finding.text, NULL);
}

/* A node that never had the subject leaves the alert to the node that raised it. */
static bool is_orphan(struct alerts *a, const struct watch *w, const struct announced *last)
{
	const struct cluster_member *origin = cluster_find(a->deps.cluster, last->origin);

	return (!origin || origin->self) && has_lasted(a, w->good_since, ORPHAN_MS);
}

static void resolve_if_due(struct alerts *a, const struct watch *w, const struct announced *last)
{
	const char *text = w->finding.text;
	char gone[NOTICE_TEXT_SIZE];
	struct notice n;

	if (!has_lasted(a, w->good_since, damped_ms(a, last->notice.flaps)))
		return;
	if (w->finding.verdict == VERDICT_ABSENT) {
		if (!w->was_present && !is_orphan(a, w, last))
			return;
		snprintf(gone, sizeof(gone), "%s is no longer monitored (%s)", w->subject, w->kind);
		text = gone;
	}
	n = next_notice(a, w->kind, w->subject, last, NOTICE_RESOLVED);
	announce(a, &n, text, &last->notice);
}

/* A higher severity fires again, because some targets have not heard of the lower one. */
static bool has_worsened(const struct watch *w, const struct announced *last)
{
	return w->finding.verdict == VERDICT_BAD && w->finding.severity > last->notice.severity;
}

/* --- daily reminders --- */

/* A time that is over a day ahead comes from a wrong clock, and must not delay a reminder. */
static bool is_recent(const struct notice *n)
{
	return llabs((long long)(log_wall_us() / 1000) - (long long)n->wall_ms) < DAY_MS;
}

/* The node that announced an alert repeats it, because nodes with different clocks would take turns without end.
 * Another node steps in if that one is gone, no longer sees the fault, or is an hour late with its reminder. */
static bool is_reminder_due(struct alerts *a, const struct watch *w, const struct announced *last)
{
	if (!last->firing || !w->finding.is_daily || is_recent(&last->notice) ||
		!has_lasted(a, w->bad_since, w->finding.delay_ms))
		return false;
	return was_announced_here(a, w->key) ||
	       !peers_member_reports_fault(a, last->origin, w->key) ||
	       has_lasted(a, w->last_seen, DAY_MS + HOUR_MS);
}

static void remind(
	struct alerts *a, const struct watch *w, const struct announced *last, size_t n_firing)
{
	struct notice n = next_notice(a, w->kind, w->subject, last, NOTICE_FIRING);
	char text[2 * NOTICE_TEXT_SIZE];

	n.wall_ms = log_wall_us() / 1000; /* even if that is before the last time */
	snprintf(text, sizeof(text), "1 of %zu certificate alerts: %s", n_firing, w->finding.text);
	announce(a, &n, n_firing > REMINDERS_MAX ? text : w->finding.text, &last->notice);
}

static void send_reminders(struct alerts *a)
{
	size_t n_recent[ALERT_SEVERITIES] = {0}, n_firing = 0;
	struct notice n;

	for (size_t cursor = 0; alerts_next_firing(a, &cursor, &n);) {
		if (!text_eq(n.kind, ALERTS_CERTIFICATE) &&
			!text_eq(n.kind, ALERTS_RENEWAL_FAILING))
			continue;
		n_firing++;
		n_recent[n.severity] += is_recent(&n);
	}
	list_for_each (it, &a->watches) {
		struct watch *w = container_of(it, struct watch, node);
		struct announced last = read_announced(a, w->key);

		if (w->last_id != last.notice.id)
			w->last_seen = a->now;
		w->last_id = last.notice.id;
		if (is_reminder_due(a, w, &last) &&
			n_recent[last.notice.severity]++ < REMINDERS_MAX)
			remind(a, w, &last, n_firing);
	}
}

void conditions_decide(struct alerts *a)
{
	list_for_each (it, &a->watches) {
		const struct watch *w = container_of(it, struct watch, node);
		struct announced last = read_announced(a, w->key);

		if (last.firing && !has_worsened(w, &last))
			resolve_if_due(a, w, &last);
		else
			fire_if_due(a, w, &last);
	}
	send_reminders(a);
}

/* The first owner is recorded silently. `flaps` counts the moves of the current series. */
void conditions_vip_owner(struct alerts *a, const char *vip, const char *owner)
{
	static const char kind[] = "vip_moved";
	struct announced last = read_announced(a, key_of(kind, vip));
	struct notice n = next_notice(a, kind, vip, &last, NOTICE_EVENT);
	/* Wraps to a large value if the last writer's clock is ahead. */
	uint64_t age_ms = log_wall_us() / 1000 - last.notice.wall_ms;
	char text[2 * NOTICE_TEXT_SIZE];

	notice_copy_text(n.node, sizeof(n.node), span_str(owner));
	n.severity = ALERT_WARNING;
	if (!last.exists) {
		store(a, &n);
		return;
	}
	if (strcmp(n.node, last.notice.node) == 0 || age_ms < MOVE_GAP_MS)
		return;
	if (age_ms >= SERIES_MS)
		n.flaps = 0;
	if (n.flaps > 0 && age_ms < damped_ms(a, n.flaps - 1U))
		return;
	n.flaps = one_more(n.flaps);
	snprintf(text, sizeof(text), "VIP %s moved from %s to %s", vip, last.notice.node, n.node);
	announce(a, &n, text, NULL);
}
