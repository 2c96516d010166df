/* Connects the anycast addresses, and reports their state. */
#include "control/failover/anycast/anycast.h"
#include "control/admin/commands/commands.h"
#include "control/core/metrics_writer.h"
#include "daemon/wiring/subsystem.h"

static bool open_anycast(struct subsystems *s)
{
	if (s->process->config->anycast.n_addresses == 0)
		return true;
	s->anycast = anycast_new(&(struct anycast_deps){s->base, s->process, s->event_log,
					 s->workers, s->store, s->announcements, s->shared_health},
		*s->setup.anycast_device, s->why, sizeof(s->why));
	*s->setup.anycast_device = -1;
	return s->anycast != NULL;
}

SUBSYSTEM_HOOK(serve, anycast_start, anycast);

static int each_socket(const struct subsystems *s, sockets_give *give, void *arg)
{
	return anycast_each_socket(s->anycast, give, arg);
}

PROBLEM_KIND(anycast_drained, PROBLEM_NOTICE,
	"An operator has withdrawn this node's anycast addresses.", "Run `set anycast ready`.");
PROBLEM_KIND(anycast_withdrawn, PROBLEM_CRITICAL,
	"A fault has withdrawn this node's [anycast addresses](scaling.md#anycast).",
	"See `show anycast`.");

static void report_anycast(const struct subsystems *s, struct problems *list)
{
	struct anycast_status a = anycast_status(s->anycast);

	if (a.state == ANYCAST_DRAINED)
		problems_add(list, &problem_anycast_drained, NULL, "anycast: %s", a.reason);
	else if (a.state >= ANYCAST_STALLED)
		problems_add(list, &problem_anycast_withdrawn, NULL, "anycast: %s", a.reason);
}

static void write_metrics(struct metrics_writer *w)
{
	static const struct textbuf_family
		announced = GAUGE("anycast_announced",
			"Whether this node offers its anycast addresses to BIRD."),
		drained = GAUGE("anycast_drained",
			"Whether an operator has withdrawn the anycast addresses."),
		withdrawals = COUNTER("anycast_withdrawals",
			"Times that this process withdrew the anycast addresses.");
	struct anycast_status s = anycast_status(w->deps->anycast);

	plain(w, &announced, s.state == ANYCAST_ANNOUNCED);
	plain(w, &drained, s.state == ANYCAST_DRAINED);
	plain(w, &withdrawals, s.withdrawals);
}

SUBSYSTEM_FREE(anycast);
const struct subsystem anycast_subsystem = {.open = open_anycast,
	.serve = serve,
	.problems = report_anycast,
	.commands = anycast_commands,
	.metrics = write_metrics,
	.each_socket = each_socket,
	.free = free_anycast};
