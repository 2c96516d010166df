#include "data/io/offenses.h"

#include "config/middleware/settings.h"
#include "data/io/loop.h"

#include <stdlib.h>
#include <string.h>

enum { REPORT_AFTER_MS = 10 };

static void on_timer(struct timer *t)
{
	struct loop *loop = container_of(t, struct loop, offenses.timer);
	struct offenses_batch *b = &loop->offenses;
	struct worker_event *r = worker_event_new(WORKER_EVENT_OFFENSES, loop->index);

	if (r)
		r->items.offenses = malloc(b->n * sizeof(*b->all));
	if (r && r->items.offenses) {
		memcpy(r->items.offenses, b->all, b->n * sizeof(*b->all));
		r->n = b->n;
	}
	b->n = 0;
	loop_send_event(loop, r);
}

void offenses_init(struct loop *loop)
{
	timer_init(&loop->offenses.timer, on_timer);
}

void offenses_add(struct loop *loop, const struct config_auto_ban *rule, const struct addr *client)
{
	struct offenses_batch *b = &loop->offenses;
	struct client_offenses added = {.rule = rule->id, .n = 1};

	if (client->family == AF_UNSPEC || addr_in_any(client, rule->exempt, rule->n_exempt))
		return;
	addr_to_ipv6(client, added.ip);
	for (struct client_offenses *f = b->all; f < b->all + b->n; f++) {
		if (f->rule == added.rule && memcmp(f->ip, added.ip, sizeof(f->ip)) == 0) {
			f->n++;
			return;
		}
	}
	if (b->n == 0)
		loop_set_timer(loop, &b->timer, mono_add_ms(loop_now(loop), REPORT_AFTER_MS));
	if (b->n < OFFENSES_BATCH)
		b->all[b->n++] = added;
}

void offenses_add_refusal(
	struct loop *loop, const struct config_listener *l, const struct addr *client)
{
	const struct config_middleware *groups[CONFIG_CHAIN_MAX];
	size_t n = l ? config_middleware_chain(l, NULL, groups) : 0;
	uint32_t counted = 0;

	for (size_t i = 0; i < n; i++) {
		const struct config_auto_ban *rule = &groups[i]->auto_ban;

		if (rule->id == counted || !config_auto_ban_counts(rule, 429))
			continue;
		counted = rule->id;
		offenses_add(loop, rule, client);
	}
}
