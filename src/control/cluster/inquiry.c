#include "control/cluster/inquiry.h"

#include "base/wire.h"
#include "control/cluster/identity.h"
#include "control/core/timer.h"

#include <sodium.h>
#include <stdlib.h>

enum { VERSION = 1, QUERY = 1, REPLY = 2, RESEND_MS = 250, GIVE_UP_MS = 1500 };

struct peer {
	struct inquiry_answer answer;
	uint16_t page; /* the first one that has not arrived */
	bool is_asked;
};

struct inquiry {
	struct cluster *cluster;
	const struct inquiry_type *type;
	void *arg;
	struct cluster_subscriber subscriber;
	struct event *timer;
	uint32_t query;
	struct textbuf question;
	struct peer *peers;
	size_t n_peers;
};

static void send_to(struct inquiry *s, uint8_t type, const struct inquiry_request *q,
	uint16_t next_page, struct span payload)
{
	uint8_t bytes[CLUSTER_VALUE_MAX];
	struct wire_writer w = wire_write(bytes, sizeof(bytes));

	wire_put_u8(&w, VERSION);
	wire_put_u8(&w, type);
	wire_put_u32(&w, q->query);
	wire_put_u16(&w, q->page);
	wire_put_u16(&w, next_page);
	wire_put_bytes(&w, payload);
	cluster_send(s->cluster, q->from, s->type->message, span_of(bytes, wire_written(&w)));
}

void inquiry_reply(
	struct inquiry *s, const struct inquiry_request *q, uint16_t next_page, struct span page)
{
	send_to(s, REPLY, q, next_page, page);
}

static void ask(struct inquiry *s, const struct peer *p)
{
	send_to(s, QUERY, &(struct inquiry_request){p->answer.member, s->query, p->page}, 0,
		span_of(s->question.buf, s->question.len));
}

static struct peer *find_peer(const struct inquiry *s, uint64_t member)
{
	for (size_t i = 0; i < s->n_peers; i++)
		if (s->peers[i].answer.member == member)
			return &s->peers[i];
	return NULL;
}

static void give_up(struct peer *p)
{
	textbuf_release(&p->answer.bytes);
	p->answer.is_missing = true;
	p->is_asked = false;
}

static bool is_waiting(const struct inquiry *s)
{
	for (size_t i = 0; i < s->n_peers; i++)
		if (s->peers[i].is_asked)
			return true;
	return false;
}

static void take_page(struct inquiry *s, struct peer *p, uint16_t next_page, struct span page)
{
	textbuf_span(&p->answer.bytes, page);
	p->answer.heard = mono_now();
	p->is_asked = next_page > p->page;
	p->answer.is_missing &= p->is_asked;
	p->page = next_page;
	if (p->answer.bytes.failed || p->answer.bytes.len > s->type->answer_max)
		give_up(p);
	if (p->is_asked)
		ask(s, p);
	else if (!is_waiting(s))
		timer_add_ms(s->timer, 0);
}

static void on_message(void *arg, uint64_t from, uint8_t kind, struct span value)
{
	struct inquiry *s = arg;
	struct wire_reader r = wire_read(value);
	struct inquiry_request q = {.from = from};
	struct peer *p;
	uint16_t next_page;
	uint8_t type;

	if (kind != s->type->message || wire_u8(&r) != VERSION)
		return;
	type = wire_u8(&r);
	q.query = wire_u32(&r);
	q.page = wire_u16(&r);
	next_page = wire_u16(&r);
	value = wire_bytes(&r, wire_left(&r));
	if (!r.failed && type == QUERY)
		s->type->asked(s->arg, &q, value);
	p = find_peer(s, from);
	if (!r.failed && type == REPLY && q.query == s->query && p && p->is_asked &&
		p->page == q.page)
		take_page(s, p, next_page, value);
}

static void on_timer(evutil_socket_t fd, short what, void *arg)
{
	struct inquiry *s = arg;

	(void)fd;
	(void)what;
	for (size_t i = 0; i < s->n_peers; i++) {
		struct peer *p = &s->peers[i];

		if (p->is_asked &&
			mono_reached(mono_now(), mono_add_ms(p->answer.heard, GIVE_UP_MS)))
			give_up(p);
		else if (p->is_asked)
			ask(s, p);
	}
	if (is_waiting(s))
		timer_add_ms(s->timer, RESEND_MS);
	else
		s->type->done(s->arg);
}

static void drop_answers(struct inquiry *s)
{
	while (s->n_peers > 0)
		textbuf_release(&s->peers[--s->n_peers].answer.bytes);
	free(s->peers);
	textbuf_release(&s->question);
}

void inquiry_start(struct inquiry *s, struct span question)
{
	size_t n = 0, n_members = cluster_members(s->cluster);
	struct peer *peers = calloc(n_members, sizeof(*peers));

	/* A silent member stays missing until it has answered. */
	for (size_t i = 1; peers && i < n_members; i++) {
		const struct cluster_member *m = cluster_member_at(s->cluster, i);
		const struct peer *old = find_peer(s, m->id);

		if (cluster_is_live(m))
			peers[n++] = (struct peer){.is_asked = true,
				.answer = {m->id, .heard = mono_now(),
					.is_missing = old && old->answer.is_missing}};
	}
	drop_answers(s);
	s->peers = peers;
	s->n_peers = n;
	s->query++;
	textbuf_span(&s->question, question);
	for (size_t i = 0; i < n; i++)
		ask(s, &peers[i]);
	timer_add_ms(s->timer, n > 0 ? RESEND_MS : 0);
}

const struct inquiry_answer *inquiry_answer(const struct inquiry *s, uint64_t member)
{
	const struct peer *p = find_peer(s, member);

	return p ? &p->answer : NULL;
}

const char *inquiry_lacks(
	const struct inquiry *s, const struct cluster_member *m, unsigned window_s)
{
	const struct inquiry_answer *a = inquiry_answer(s, m->id);

	if (cluster_is_absent(s->cluster, m, window_s))
		return m->state == CLUSTER_DEAD ? "is dead" : "has stopped";
	return a && a->is_missing && cluster_is_live(m) ? "did not reply in time" : NULL;
}

struct inquiry *inquiry_new(struct event_base *base, struct cluster *cluster,
	const struct inquiry_type *type, void *arg)
{
	static const struct cluster_hooks hooks = {.message = on_message};
	struct inquiry *s = malloc(sizeof(*s));

	if (!s)
		return NULL;
	*s = (struct inquiry){cluster, type, arg, .timer = evtimer_new(base, on_timer, s),
		.query = randombytes_random()};
	if (!s->timer) {
		free(s);
		return NULL;
	}
	cluster_subscribe(cluster, &s->subscriber, &hooks, s);
	return s;
}

void inquiry_free(struct inquiry *s)
{
	if (!s)
		return;
	drop_answers(s);
	event_free(s->timer);
	free(s);
}
