/* Drives lib/dnssync as src/control/failover/dns does, and makes the calls of aegislb-acme: a pass
 * reads each zone. To change a zone, it reads that again and sends up to two batches. */
#include "world.h"

#include "base/bug.h"

#include <stdio.h>

enum { CLUSTER = 0x1a2b3c4d, CALL_MIN_US = 100000, CALL_TIMEOUT_S = 10, JOB_TIMEOUT_S = 20 };
enum { CONFLICTS_MAX = 4 }; /* in a row, from members that make the same changes */

/* --- members --- */

static bool is_live(const struct gossip_member *member)
{
	return member->self || member->state <= GOSSIP_SUSPECT;
}

static void update(struct world *w, struct machine *m)
{
	struct dnssync_member members[MACHINES_MAX];
	struct gossip_member member;
	size_t n = 1;

	for (size_t i = 0; gossip_member_at(m->gossip, i, &member); i++) {
		const char *name = w->machines[member.id - 1].name;

		members[member.self ? 0 : n++] = (struct dnssync_member){.name = name,
			.is_live = is_live(&member) && (member.hears_us || !member.observed),
			.has_exited = member.state == GOSSIP_LEFT || member.has_exited,
			.is_drained = cluster_has_item(m, ITEM_DRAINED, name),
			.status = gossip_record(m->gossip, member.id, RECORD_DNS_FAILOVER)};
	}
	dnssync_update(m->sync, world_mono(w), CLUSTER, members, n);
}

/* A node knows that it lacks a certificate only while a live member has it. */
static bool lacks_certificate(const struct world *w, const struct machine *m)
{
	struct gossip_member member;

	if (!fault_has(w, m, FAULT_CERTIFICATE))
		return false;
	for (size_t i = 0; gossip_member_at(m->gossip, i, &member); i++)
		if (is_live(&member) &&
			!fault_has(w, &w->machines[member.id - 1], FAULT_CERTIFICATE))
			return true;
	return false;
}

static void publish(struct world *w, struct machine *m)
{
	struct dnssync_status s = {.lacks_certificate = lacks_certificate(w, m)};
	uint16_t port = fault_has(w, m, FAULT_CLOSED) ? 0 : 443;
	uint8_t buf[DNSSYNC_STATUS_BYTES_MAX];

	if (m->state == MACHINE_STOPPING)
		s.stopping_s = (uint8_t)((w->now - m->serving_at) / SECOND);
	for (size_t i = 0; i < 2 && m->addresses[i]; i++)
		s.addresses[s.n_addresses++] =
			(struct dnssync_public){address_ip(m->addresses[i]), port, true};
	if (m->sync)
		dnssync_fill_status(m->sync, &s);
	cluster_publish(w, m, dnssync_status_encode(&s, buf));
}

/* A stranger responds at an address that a machine has given up. */
static bool replies(const struct world *w, const struct machine *m, uint32_t address)
{
	const struct machine *to = w->owners[address];

	if (!to || to->is_forgotten || (to->addresses[0] != address && to->addresses[1] != address))
		return !fault_has(w, m, FAULT_OFFLINE);
	return machine_runs(to) && to->state == MACHINE_SERVING &&
	       !fault_has(w, to, FAULT_CLOSED) && fault_passes(w, m, to, true);
}

static void start_probes(struct world *w, struct machine *m)
{
	struct dnssync_probe probe;

	while (dnssync_next_probe(m->sync, world_mono(w), &probe))
		if (replies(w, m, probe.ip.bytes[15]))
			agenda_put(&w->agenda, w->now + world_between(w, 90000, SECOND),
				(enum event_kind)ON_REPLY, m->index, m->run, probe.ip.bytes[15]);
}

/* --- calls --- */

/* Short calls are more common: each factor of two is about as likely as the next. */
static uint64_t call_us(struct world *w)
{
	uint64_t max = 1000 * (uint64_t)w->plan.call_max_ms, us;

	do
		us = world_between(w, CALL_MIN_US, 2 * CALL_MIN_US) << world_between(w, 0, 4);
	while (us > max);
	return us;
}

static enum api_fault fault_of_call(struct world *w, const struct machine *m)
{
	static const enum api_fault flaky[] = {API_REFUSES, API_HANGS, API_LOSES};
	const struct fault *f = fault_of_api(w, m);

	if (fault_has(w, m, FAULT_OFFLINE))
		return API_HANGS;
	if (f && f->arg == API_FLAKY)
		return world_between(w, 0, 2) ? API_FAULTS : flaky[world_between(w, 0, 2)];
	return f ? f->arg : API_FAULTS;
}

static void start_call(struct world *w, struct machine *m)
{
	struct pass *p = &m->pass;
	struct call call = p->calls[p->at];
	enum api_fault fault = fault_of_call(w, m);
	uint64_t us;

	if ((fault == API_READ_ONLY || fault == API_LOSES) && call.kind < CALL_CHANGE)
		fault = API_FAULTS;
	if (fault == API_HIDES_ZONE && call.zone + 1 < w->plan.n_zones)
		fault = API_FAULTS;
	if (w->now < m->blocked_until)
		world_fail(w, "%s calls before the time that a 429 has asked for", m->name);
	us = fault == API_HANGS || fault == API_LOSES ? CALL_TIMEOUT_S * SECOND : call_us(w);
	w->has_api_failed |= fault != API_FAULTS;
	p->takes_effect = fault == API_FAULTS || fault == API_LOSES;
	p->outcome = fault == API_FAULTS       ? OUTCOME_DONE
		     : fault == API_LIMITS     ? OUTCOME_LIMITED
		     : fault == API_HIDES_ZONE ? OUTCOME_HIDDEN
					       : OUTCOME_FAILED;
	world_at(w, w->now + world_between(w, 0, us), ON_REQUEST, m->index, p->number);
	world_at(w, w->now + us, ON_RESPONSE, m->index, p->number);
}

void driver_on_request(struct world *w, struct machine *m)
{
	struct pass *p = &m->pass;
	struct call call = p->calls[p->at];

	if (fault_has(w, m, FAULT_OFFLINE)) {
		p->outcome = OUTCOME_FAILED;
		return;
	}
	provider_count_call(w);
	if (!p->takes_effect)
		return;
	if (call.kind < CALL_CHANGE)
		provider_read(w, call.zone, p->listings);
	else if (!provider_batch(w, m, call))
		p->outcome = OUTCOME_FAILED;
}

/* --- passes --- */

static void end_pass(struct world *w, struct machine *m, unsigned retry_after_s)
{
	world_trace(w, m, m->pass.has_failed ? "ends its pass with a failure" : "ends its pass");
	m->pass.number++;
	dnssync_end(m->sync, world_mono(w), m->pass.has_failed ? DNSSYNC_FAILED : DNSSYNC_DONE,
		retry_after_s);
	publish(w, m);
	if (dnssync_failures(m->sync) > CONFLICTS_MAX && !w->has_api_failed)
		world_fail(w, "%s keeps having conflicts", m->name);
}

static void begin_job(struct world *w, struct machine *m, bool is_changing)
{
	struct pass *p = &m->pass;

	p->is_changing = is_changing;
	p->has_failed = false;
	p->n_calls = p->at = 0;
	p->job_ends = w->now + (JOB_TIMEOUT_S + w->plan.n_names) * SECOND;
	for (uint32_t i = 0; i < w->plan.n_names; i++)
		p->listings[i].is_known = false;
}

static bool has_changes(const struct world *w, const struct pass *p, struct call call)
{
	for (size_t i = 0; i < p->n_changes; i++)
		if (provider_is_in_call(w, call, &p->changes[i]))
			return true;
	return false;
}

static void make_changes(struct world *w, struct machine *m)
{
	struct pass *p = &m->pass;

	update(w, m);
	for (uint32_t i = 0; i < w->plan.n_names; i++)
		if (p->listings[i].is_known)
			dnssync_set_records(m->sync, world_mono(w), i, p->listings[i].records,
				p->listings[i].n);
		else
			dnssync_skip_name(m->sync, i);
	update(w, m);
	p->n_changes = dnssync_plan(m->sync, world_mono(w), &p->changes);
	if (p->n_changes == 0)
		return end_pass(w, m, 0);
	publish(w, m);
	begin_job(w, m, true);
	for (uint32_t z = 0; z < w->plan.n_zones; z++)
		if (has_changes(w, p, (struct call){CALL_CHANGE, z}) ||
			has_changes(w, p, (struct call){CALL_ADD, z}))
			p->calls[p->n_calls++] = (struct call){CALL_REREAD, z};
	for (uint32_t z = 0; z < w->plan.n_zones; z++)
		for (enum call_kind kind = CALL_CHANGE; kind <= CALL_ADD; kind++)
			if (has_changes(w, p, (struct call){kind, z}))
				p->calls[p->n_calls++] = (struct call){kind, z};
	start_call(w, m);
}

static void end_limited_pass(struct world *w, struct machine *m)
{
	const struct fault *f = fault_of_api(w, m);
	uint64_t seconds = f ? (f->until - w->now) / SECOND : 0;

	seconds = seconds < 300 ? seconds : 300;
	m->blocked_until = w->now + seconds * SECOND;
	end_pass(w, m, (unsigned)seconds);
}

void driver_on_response(struct world *w, struct machine *m)
{
	struct pass *p = &m->pass;
	struct call call = p->calls[p->at++];

	for (size_t i = 0; p->is_changing && p->outcome == OUTCOME_DONE && i < p->n_changes; i++)
		if (provider_is_in_call(w, call, &p->changes[i]))
			dnssync_applied(m->sync, world_mono(w), i);
	p->has_failed |=
		p->outcome != OUTCOME_DONE && (p->is_changing || p->outcome != OUTCOME_HIDDEN);
	if (p->outcome == OUTCOME_LIMITED)
		return end_limited_pass(w, m);
	/* A zone that could not be read again gets no batch. Name i is in zone i. */
	while (p->at < p->n_calls && p->calls[p->at].kind >= CALL_CHANGE &&
		!p->listings[p->calls[p->at].zone].is_known)
		p->at++;
	if (p->at < p->n_calls && w->now >= p->job_ends) {
		p->has_failed = true;
		p->at = p->n_calls;
	}
	if (p->at < p->n_calls && (p->is_changing || !p->has_failed))
		start_call(w, m);
	else if (p->is_changing || p->has_failed)
		end_pass(w, m, 0);
	else
		make_changes(w, m);
}

/* --- life --- */

static void on_changed(void *arg, const struct dnssync_event *e)
{
	(void)arg;
	(void)e;
}

static bool is_removed(void *arg, const char *node)
{
	return cluster_has_item(arg, ITEM_REMOVED, node);
}

static void open_names(struct world *w, struct machine *m)
{
	char texts[NAMES_MAX][24];
	const char *names[NAMES_MAX];

	for (uint32_t i = 0; i < w->plan.n_names; i++) {
		snprintf(texts[i], sizeof(texts[i]), "name%u.test", i);
		names[i] = texts[i];
	}
	m->sync = dnssync_new(
		&(struct dnssync_config){names, w->plan.n_names, on_changed, is_removed, m});
	BUG_ON(!m->sync);
}

void driver_close(struct machine *m)
{
	dnssync_free(m->sync);
	m->sync = NULL;
	m->pass.number++;
}

void driver_tick(struct world *w, struct machine *m)
{
	if (m->state != MACHINE_SERVING) {
		driver_close(m);
		return publish(w, m);
	}
	if (!m->sync)
		open_names(w, m);
	m->serving_at = w->now;
	publish(w, m);
	update(w, m);
	start_probes(w, m);
	if (!dnssync_begin(m->sync, world_mono(w)))
		return;
	world_trace(w, m, "begins a pass");
	w->figures.reads += w->now >= w->plan.begin;
	begin_job(w, m, false);
	for (uint32_t z = 0; z < w->plan.n_zones; z++)
		m->pass.calls[m->pass.n_calls++] = (struct call){CALL_READ, z};
	start_call(w, m);
}
