/* Reports replicated state that stays different between live members.
 *
 * Digests are sums over their entries. A write that reaches both nodes therefore leaves the difference
 * of their digests unchanged, whereas writes in flight change it all the time. A disagreement lasts
 * once one nonzero difference has persisted, and ends when the digests are equal. */
#include "control/cluster/internal.h"
#include "control/core/problems/problems.h"
#include "gossip/symptoms.h"
#include "textbuf/textbuf.h"

#include <stdio.h>
#include <stdlib.h>

enum {
	DAY_MS = 24 * 3600 * 1000,
	LASTING_MS = 8000,
	LASTING_TIMEOUTS = 4, /* in addition; the admission of a voter takes that long */
	NAMES_MAX = 4,
};

static uint64_t lasting_ms(const struct cluster *cl)
{
	return LASTING_MS + (uint64_t)LASTING_TIMEOUTS * cl->conf->silent_ms;
}

static bool is_live_peer(const struct cluster_member *m)
{
	return cluster_is_live(m) && !m->self;
}

static bool digests_of(const struct cluster *cl, uint64_t id, struct cluster_digests *ret)
{
	return cluster_digests_decode(cluster_record(cl, id, CLUSTER_RECORD_DIGESTS), ret);
}

/* Returns the lead of the member's clock in days, if it makes one of the nodes refuse items. */
static long clock_lead(const struct cluster *cl, uint64_t id)
{
	struct cluster_digests theirs;
	long lead = digests_of(cl, id, &theirs) ? (long)theirs.day - (long)cl->faults.own.day : 0;

	return labs(lead) >= (long)(ITEMS_AHEAD_MAX_MS / DAY_MS) ? lead : 0;
}

/* --- comparing --- */

static bool lacks_records(const struct cluster *cl, uint64_t id, struct mono now)
{
	return gossip_symptoms(cl->gossip, now, id).stalled_ms >= lasting_ms(cl);
}

static bool lacks_announcements(const struct cluster *cl, uint64_t id, struct mono now)
{
	for (size_t i = 0; i < cl->n_documents; i++) {
		const struct document_status *s = document_status(cl->documents[i], id);

		if (s && s->is_readable && !s->is_current &&
			mono_reached(now, mono_add_ms(s->progressed, lasting_ms(cl))))
			return true;
	}
	return lacks_records(cl, id, now);
}

static void publish(struct cluster *cl, struct gossip_time t)
{
	struct cluster_digests *own = &cl->faults.own;
	uint8_t value[CLUSTER_DIGESTS_BYTES];

	own->day = (uint32_t)(t.wall_ms / DAY_MS);
	own->all[CLUSTER_DIGEST_OVERRIDES] = gossip_items_hash(cl->gossip, CLUSTER_ITEM_SERVER);
	own->all[CLUSTER_DIGEST_BANS] = gossip_items_hash(cl->gossip, CLUSTER_ITEM_BAN);
	own->all[CLUSTER_DIGEST_VOTER_ITEMS] = gossip_items_hash(cl->gossip, CLUSTER_ITEM_VOTER);
	own->missed = 0;
	for (size_t i = 0; i < cluster_members(cl) && own->missed == 0; i++) {
		const struct cluster_member *m = cluster_member_at(cl, i);

		if (is_live_peer(m) && lacks_announcements(cl, m->id, t.now))
			own->missed = m->id;
	}
	cluster_digests_encode(own, value);
	cluster_publish(cl, CLUSTER_RECORD_DIGESTS, span_of(value, sizeof(value)));
}

static struct cluster_comparison comparison_with(const struct cluster *cl, uint64_t id)
{
	for (size_t i = 0; i < cl->faults.n_comparisons; i++)
		if (cl->faults.comparisons[i].id == id)
			return cl->faults.comparisons[i];
	return (struct cluster_comparison){.id = id};
}

/* The member's digests are outdated while its records do not arrive. */
static void subtract(
	const struct cluster *cl, uint64_t id, struct mono now, uint64_t ret[CLUSTER_DIGESTS])
{
	const struct cluster_digests *own = &cl->faults.own;
	struct cluster_digests theirs;

	if (lacks_records(cl, id, now) || !digests_of(cl, id, &theirs))
		return;
	for (size_t i = 0; i < CLUSTER_DIGESTS; i++)
		ret[i] = own->all[i] - theirs.all[i];
	if (own->n_voters == 0 || theirs.n_voters == 0)
		ret[CLUSTER_DIGEST_VOTERS] = 0;
}

/* Returns whether any digest differs. */
static bool compare(const struct cluster *cl, struct cluster_comparison *c, struct mono now)
{
	uint64_t values[CLUSTER_DIGESTS] = {0};
	bool differs = false;

	subtract(cl, c->id, now, values);
	for (size_t i = 0; i < CLUSTER_DIGESTS; i++) {
		struct cluster_difference *d = &c->differences[i];

		d->seconds = values[i] == d->value ? d->seconds + 1 : 0;
		d->value = values[i];
		d->lasts = d->value != 0 && (d->lasts || d->seconds >= lasting_ms(cl) / 1000);
		differs = differs || d->value != 0;
	}
	return differs;
}

/* Items that were written while a clock was years ahead stay refused after it has been corrected. They
 * only seem to be ahead if this node's clock is the wrong one. */
static void rewind_items(struct cluster *cl)
{
	struct gossip_time t;
	size_t n;

	for (size_t i = 0; i < cl->faults.n_comparisons; i++)
		if (clock_lead(cl, cl->faults.comparisons[i].id) > 0)
			return;
	t = cluster_enter(cl);
	n = gossip_items_rewind(cl->gossip, t);
	cluster_done(cl, t);
	if (n > 0)
		log_warning("cluster",
			"dated back %zu replicated entries that were written with a clock more "
			"than a year ahead",
			n);
}

void cluster_compare_digests(struct cluster *cl)
{
	struct cluster_comparison *next = calloc(cluster_members(cl), sizeof(*next));
	struct gossip_time t = cluster_now();
	bool persists = false;
	size_t n = 0;

	publish(cl, t);
	for (size_t i = 0; next && i < cluster_members(cl); i++) {
		const struct cluster_member *m = cluster_member_at(cl, i);

		next[n] = comparison_with(cl, m->id);
		if (!is_live_peer(m) || !compare(cl, &next[n], t.now))
			continue;
		for (size_t k = 0; k < CLUSTER_DIGESTS; k++)
			persists |=
				next[n].differences[k].value && next[n].differences[k].seconds > 1;
		n++;
	}
	free(cl->faults.comparisons);
	cl->faults.comparisons = next;
	cl->faults.n_comparisons = n;
	if (persists)
		rewind_items(cl);
}

void cluster_set_voters(struct cluster *cl, unsigned n, uint64_t digest, const char *unseen)
{
	cl->faults.own.n_voters = (uint16_t)n;
	cl->faults.own.all[CLUSTER_DIGEST_VOTERS] = digest;
	snprintf(cl->faults.unseen_voter, sizeof(cl->faults.unseen_voter), "%s", unseen);
}

/* --- reporting --- */

/* A list for a problem's text, which names only the first few entries. */
struct names {
	struct textbuf text;
	unsigned n;
};

/* Counts an entry. Returns whether the caller should append it. */
static bool names_add(struct names *names)
{
	if (++names->n > 1 && names->n <= NAMES_MAX + 1)
		textbuf_fmt(&names->text, names->n <= NAMES_MAX ? ", " : " and others");
	return names->n <= NAMES_MAX;
}

PROBLEM_KIND(cluster_disagreement, PROBLEM_WARNING,
	"Announcements, overrides, bans or voters [stay "
	"different](internals/membership.md#disagreements) between live members.",
	"Check the network between them.");

static void names_report(struct names *names, struct problems *list, const char *subject)
{
	if (names->n > 0 && names->text.len > 0)
		problems_add(list, &problem_cluster_disagreement, subject, "%.*s",
			(int)names->text.len, names->text.buf);
	textbuf_release(&names->text);
}

static const char *name_of(struct cluster *cl, uint64_t id)
{
	const struct cluster_member *m = cluster_find(cl, id);

	return m ? m->name : "a forgotten node";
}

static void report_announcements(struct cluster *cl, struct problems *list)
{
	struct names names = {0};

	for (size_t i = 0; i < cluster_members(cl); i++) {
		const struct cluster_member *m = cluster_member_at(cl, i);
		struct cluster_digests d;

		if (cluster_is_live(m) && digests_of(cl, m->id, &d) && d.missed != 0 &&
			names_add(&names))
			textbuf_fmt(&names.text, "%s does not receive those of %s", m->name,
				name_of(cl, d.missed));
	}
	textbuf_fmt(&names.text,
		", so clients may go to the wrong node: allow packets of 1280 bytes between them");
	names_report(&names, list, "announcements");
}

static void add_voter_advice(struct cluster *cl, struct textbuf *text, uint64_t id, unsigned theirs)
{
	textbuf_fmt(text, ": %s counts %u and %s counts %u; ", name_of(cl, cl->id),
		cl->faults.own.n_voters, name_of(cl, id), theirs);
	if (cl->faults.unseen_voter[0])
		textbuf_fmt(text, "%s has never seen its peer %s; ", name_of(cl, cl->id),
			cl->faults.unseen_voter);
	textbuf_str(text, "make cluster.peers agree, or `forget` a peer that will not return");
}

static void add_advice(struct cluster *cl, struct textbuf *text, size_t which, uint64_t id)
{
	long lead = clock_lead(cl, id);
	struct cluster_digests theirs;

	if (lead != 0)
		textbuf_fmt(text,
			": the clock of %s is %ld days ahead of that of %s; correct the wrong one",
			name_of(cl, lead > 0 ? id : cl->id), labs(lead),
			name_of(cl, lead > 0 ? cl->id : id));
	else if (which == CLUSTER_DIGEST_VOTERS && digests_of(cl, id, &theirs))
		add_voter_advice(cl, text, id, theirs.n_voters);
	else
		textbuf_str(
			text, ": check their clocks, and allow packets of 1280 bytes between them");
}

/* Returns whether there was a disagreement. */
static bool report_digest(
	struct cluster *cl, struct problems *list, size_t which, const char *subject)
{
	struct names names = {0};
	uint64_t first = 0;

	for (size_t i = 0; i < cl->faults.n_comparisons; i++) {
		const struct cluster_comparison *c = &cl->faults.comparisons[i];

		if (!c->differences[which].lasts)
			continue;
		if (first == 0)
			textbuf_fmt(&names.text, "%s disagrees with ", name_of(cl, cl->id));
		if (first == 0 || clock_lead(cl, c->id) != 0)
			first = c->id;
		if (names_add(&names))
			textbuf_fmt(&names.text, "%s", name_of(cl, c->id));
	}
	if (first != 0)
		add_advice(cl, &names.text, which, first);
	names_report(&names, list, subject);
	return first != 0;
}

void cluster_report_disagreements(struct cluster *cl, struct problems *list)
{
	report_announcements(cl, list);
	report_digest(cl, list, CLUSTER_DIGEST_OVERRIDES, "overrides");
	report_digest(cl, list, CLUSTER_DIGEST_BANS, "bans");
	if (!report_digest(cl, list, CLUSTER_DIGEST_VOTERS, "voters"))
		report_digest(cl, list, CLUSTER_DIGEST_VOTER_ITEMS, "voters");
}
