#include "simulation.h"

#include <criterion/criterion.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>

static bool sometimes(struct sim *s)
{
	return prng_below(&s->random, 2) == 0;
}

static struct span bytes_of(const struct sim_apply *a)
{
	return span_of(&a->bytes, sizeof(a->bytes));
}

static struct sim_apply *apply_of(struct sim *s, const struct rollout_revision *revision)
{
	for (size_t i = 0; revision && i < s->n_applies; i++)
		if (span_eq(bytes_of(&s->applies[i]), revision->bytes))
			return &s->applies[i];
	return NULL;
}

/* --- the hooks --- */

static const char *read_revision(void *arg, struct span bytes, struct rollout_header *ret)
{
	const struct sim_apply *a =
		apply_of(((struct sim_node *)arg)->sim, &(struct rollout_revision){.bytes = bytes});

	if (!a)
		return "not signed";
	*ret = a->bytes.header;
	ret->ref = a->ref;
	return NULL;
}

static uint64_t random_ticket(void *arg)
{
	struct sim_node *n = arg;

	return n->ticket = prng_next(&n->sim->random) | 1;
}

static void publish(void *arg, enum rollout_page page, struct span value)
{
	struct sim_node *n = arg;
	struct sim_page *p = &n->pages[page];

	if (span_eq(value, span_of(p->bytes, p->size)))
		return;
	if (value.n > 0)
		memcpy(p->bytes, value.p, value.n);
	p->size = value.n;
	p->version = ++n->sim->versions;
}

static struct mono fetch(void *arg, uint64_t node, const uint8_t *id)
{
	struct sim_node *n = arg;

	n->fetch_from = id ? node : 0;
	if (id)
		memcpy(n->fetch_id, id, ROLLOUT_ID_BYTES);
	return (struct mono){0};
}

static void check(void *arg, const struct rollout_revision *revision, bool is_watched)
{
	struct sim_node *n = arg;

	(void)is_watched;
	cr_assert(!n->has_job);
	n->has_job = n->is_check = true;
	n->job = apply_of(n->sim, revision);
}

static bool has_permit(const struct sim_node *n, const struct sim_apply *a)
{
	for (size_t i = 0; i < a->n_tickets; i++)
		if (a->tickets[i] == n->ticket)
			return true;
	return false;
}

static void load(void *arg, const struct rollout_revision *revision)
{
	struct sim_node *n = arg;
	struct sim_apply *a = apply_of(n->sim, revision);
	bool is_trial = a && has_permit(n, a);

	cr_assert(!n->has_job);
	cr_assert(!a || is_trial || a->has_commit,
		"seed %lu: node %d loads revision %u without a permit", n->sim->seed, n->index,
		a->ref.number);
	cr_assert(!n->kept || (a && rollout_ref_compare(&a->ref, &n->kept->ref) >= 0),
		"seed %lu: node %d returns to an old revision", n->sim->seed, n->index);
	if (is_trial) {
		n->ticket = 0;
		a->tried_at_ms[n->index] = n->sim->now_ms;
	}
	n->has_job = true;
	n->is_check = false;
	n->job = a;
}

static void watch(void *arg, bool on)
{
	((struct sim_node *)arg)->watch = on ? ROLLOUT_TRYING : ROLLOUT_IDLE;
}

static void keep(void *arg)
{
	struct sim_node *n = arg;

	cr_assert(n->running && n->running->has_commit, "seed %lu", n->sim->seed);
	n->kept = n->running;
}

static void save(void *arg, const struct history *history)
{
	struct sim_node *n = arg;

	cr_assert(!n->unwritten);
	n->unwritten = history_encode(history, &n->unwritten_size);
}

static void log_line(void *arg, enum rollout_level level, const char *text)
{
	const struct sim_node *n = arg;

	(void)level;
	if (getenv("AEGISLB_TRACE"))
		fprintf(stderr, "%8lu n%d %s\n", n->sim->now_ms, n->index, text);
}

/* --- nodes --- */

static const char *node_name(int node)
{
	static char name[16];

	snprintf(name, sizeof(name), "n%d", node);
	return name;
}

void sim_set_keys(struct sim *s, int node)
{
	static const uint8_t secret[1][ROLLOUT_KEY_BYTES] = {{1}};
	static const uint8_t other[1][PERMIT_PUBLIC_KEY_BYTES] = {{2}};
	struct sim_node *n = &s->nodes[node];

	rollout_set_keys(n->rollout,
		(struct permit_keys){n->lacks_admin_key ? other : s->public_key, 1}, secret,
		n->name != NULL);
}

void sim_start(struct sim *s, int node)
{
	static const struct rollout_hooks hooks = {read_revision, random_ticket, publish, fetch,
		check, load, watch, keep, save, log_line};
	struct sim_node *n = &s->nodes[node];
	struct rollout_header header;
	struct rollout_setup setup = {.hooks = &hooks,
		.arg = n,
		.self = sim_id(node),
		.node = node_name(node),
		.name = n->name,
		.history = span_of(n->history, n->history_size)};

	if (n->rollout)
		return;
	n->running = n->kept = n->stored;
	if (n->stored) {
		setup.bytes = bytes_of(n->stored);
		read_revision(n, setup.bytes, &header);
		setup.header = &header;
	}
	for (unsigned page = 0; page < SIM_PAGES; page++)
		publish(n, page, span_of(NULL, 0));
	memset(n->seen, 0, sizeof(n->seen));
	memset(n->sees_live, 0, sizeof(n->sees_live));
	n->rollout = rollout_new(&setup);
	cr_assert(n->rollout);
	sim_set_keys(s, node);
}

void sim_crash(struct sim *s, int node)
{
	struct sim_node *n = &s->nodes[node];

	rollout_free(n->rollout);
	free(n->unwritten);
	n->rollout = NULL;
	n->unwritten = NULL;
	n->has_job = false;
	n->watch = ROLLOUT_IDLE;
	n->fetch_from = n->ticket = 0;
	for (size_t i = 0; i < s->n_applies; i++)
		s->applies[i].is_over |= s->applies[i].node == node;
}

static void receive(struct sim_node *n, const struct sim_node *from)
{
	bool is_reachable = from->rollout && from->side == n->side;
	const struct rollout_revision *revision;

	if (n->sees_live[from->index] != is_reachable && sometimes(n->sim)) {
		n->sees_live[from->index] = is_reachable;
		rollout_on_member(n->rollout, sim_id(from->index), node_name(from->index),
			is_reachable ? ROLLOUT_LIVE : ROLLOUT_SILENT);
	}
	if (!is_reachable || !n->sees_live[from->index])
		return;
	for (unsigned page = 0; page < SIM_PAGES; page++) {
		const struct sim_page *p = &from->pages[page];

		if (n->seen[from->index][page] == p->version || sometimes(n->sim))
			continue;
		n->seen[from->index][page] = p->version;
		rollout_on_page(n->rollout, sim_id(from->index), page, span_of(p->bytes, p->size));
	}
	revision = n->fetch_from == sim_id(from->index) ? rollout_find(from->rollout, n->fetch_id)
							: NULL;
	if (revision && sometimes(n->sim)) {
		n->fetch_from = 0;
		rollout_fetched(n->rollout, revision->bytes);
	}
}

static void finish_work(struct sim_node *n)
{
	uint32_t bit = 1U << n->index;

	if (n->has_job && sometimes(n->sim)) {
		bool ok = !n->job ||
			  !(n->job->bytes.content.refused_by & bit || n->job == n->cannot_load);

		n->has_job = false;
		if (ok && !n->is_check)
			n->running = n->job;
		rollout_done(n->rollout, ok,
			ok ? "" : "web.conf:3: secret mistake\nweb.conf:4: another");
	}
	if (n->watch != ROLLOUT_IDLE && n->watch < ROLLOUT_PASSED &&
		prng_below(&n->sim->random, 6) == 0) {
		n->watch =
			n->running->bytes.content.breaks_on & bit ? ROLLOUT_FAILED : n->watch + 1;
		rollout_watched(
			n->rollout, n->watch, n->watch == ROLLOUT_FAILED ? "host broke" : "");
	}
	if (n->unwritten && sometimes(n->sim)) {
		free(n->is_disk_full ? n->unwritten : n->history);
		if (!n->is_disk_full) {
			n->history = n->unwritten;
			n->history_size = n->unwritten_size;
			n->stored = n->kept;
		}
		n->unwritten = NULL;
		rollout_saved(n->rollout, !n->is_disk_full);
	}
}

/* --- the operator --- */

static void on_report(void *arg, enum rollout_level level, const char *text)
{
	struct sim_apply *a = arg;
	size_t used = strlen(a->messages);

	(void)level;
	snprintf(a->messages + used, sizeof(a->messages) - used, "%s\n", text);
}

static void on_finished(void *arg, enum rollout_result result)
{
	struct sim_apply *a = arg;

	cr_assert(!a->is_over && result != ROLLOUT_PENDING);
	a->result = result;
	a->is_over = true;
}

static void sign(struct sim *s, struct sim_apply *a)
{
	struct rollout *r = s->nodes[a->node].rollout;
	struct permit permit;

	if (a->permits_left == 0)
		return rollout_abandon(r);
	if (!rollout_wanted_permit(r) || sometimes(s))
		return;
	permit = *rollout_wanted_permit(r);
	cr_assert(!a->bytes.content.is_dry_run && rollout_ref_eq(&permit.ref, &a->ref));
	permit_sign(&permit, s->secret_key);
	for (size_t i = 0; i < permit.n_tickets; i++)
		a->tickets[a->n_tickets++] = permit.tickets[i];
	a->has_commit |= permit.kind == PERMIT_COMMIT;
	a->permits_left--;
	cr_assert(rollout_grant(r, &permit));
}

struct sim_apply *sim_apply(struct sim *s, int node, struct sim_content content)
{
	static const uint8_t secret[ROLLOUT_KEY_BYTES] = {1};
	struct rollout *r = s->nodes[node].rollout;
	const struct rollout_index *index = r ? rollout_history(r, "web") : NULL;
	struct sim_apply *a = &s->applies[s->n_applies];
	struct rollout_header *h = &a->bytes.header;
	uint8_t key[ROLLOUT_KEY_BYTES];

	if (!index || s->n_applies == SIM_APPLIES_MAX)
		return NULL;
	strcpy(h->name, "web");
	snprintf(h->author, sizeof(h->author), "root@%s", node_name(node));
	h->ref.number = rollout_newest(r, "web").number + 1;
	h->ref.time_ms = s->now_ms + prng_below(&s->random, 60000); /* the clocks differ */
	h->known = index->known;
	h->is_forced = content.is_forced;
	h->is_encrypted = content.is_encrypted;
	memcpy(h->parent, index->entries[0].commit.ref.id, ROLLOUT_ID_BYTES);
	a->bytes.content = content;
	a->bytes.index = s->n_applies++;
	a->ref = h->ref;
	crypto_generichash(a->ref.id, ROLLOUT_ID_BYTES, bytes_of(a).p, bytes_of(a).n, NULL, 0);
	a->node = node;
	a->permits_left = 1000;
	rollout_reason_key(secret, a->ref.id, key);
	rollout_apply(r, (struct mono){s->now_ms * 1000},
		&(struct rollout_apply){
			bytes_of(a), content.is_dry_run, key, {on_report, on_finished, a}});
	return a;
}

/* --- time --- */

static void step(struct sim *s)
{
	s->now_ms += SIM_STEP_MS;
	for (struct sim_node *n = s->nodes; n < s->nodes + s->n_nodes; n++) {
		if (!n->rollout)
			continue;
		for (const struct sim_node *from = s->nodes; from < s->nodes + s->n_nodes; from++)
			if (from != n)
				receive(n, from);
		finish_work(n);
		for (int i = 0; i < s->n_nodes; i++)
			rollout_set_role(n->rollout, sim_id(i),
				s->nodes[i].name ? ROLLOUT_ROLE_BALANCER : ROLLOUT_ROLE_OWN_FILE);
		rollout_set_has_listener(n->rollout, n->running != NULL);
		rollout_set_gaps(n->rollout, n->gaps, rollout_has_gaps(&n->gaps) ? "a gap" : "");
		rollout_set_holds_vip(n->rollout, n->holds_vip);
		rollout_run(n->rollout, (struct mono){s->now_ms * 1000});
	}
	for (size_t i = 0; i < s->n_applies; i++)
		if (!s->applies[i].is_over)
			sign(s, &s->applies[i]);
}

void sim_run(struct sim *s, unsigned ms)
{
	for (unsigned i = 0; i < ms / SIM_STEP_MS; i++)
		step(s);
}

enum rollout_result sim_finish(struct sim *s, const struct sim_apply *a)
{
	cr_assert(a, "seed %lu: no history", s->seed);
	for (unsigned ms = 0; !a->is_over; ms += SIM_STEP_MS) {
		cr_assert(ms < 300000, "seed %lu: the apply hangs:\n%s", s->seed, a->messages);
		step(s);
	}
	return a->result;
}

struct sim *sim_new(uint64_t seed, int n)
{
	static const uint8_t key_seed[crypto_sign_SEEDBYTES] = {7};
	struct sim *s = calloc(1, sizeof(*s));

	cr_assert(s && sodium_init() >= 0);
	crypto_sign_seed_keypair(s->public_key[0], s->secret_key, key_seed);
	prng_init(&s->random, seed);
	s->seed = seed;
	s->now_ms = 1000;
	s->n_nodes = n;
	for (int i = 0; i < n; i++) {
		s->nodes[i].sim = s;
		s->nodes[i].index = i;
		s->nodes[i].name = "web";
		sim_start(s, i);
	}
	sim_run(s, 2000);
	return s;
}

void sim_free(struct sim *s)
{
	for (int i = 0; i < s->n_nodes; i++) {
		sim_crash(s, i);
		free(s->nodes[i].history);
	}
	free(s);
}
