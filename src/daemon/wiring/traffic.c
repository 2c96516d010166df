/* Connects the traffic totals. */
#include "control/monitoring/traffic/traffic.h"
#include "daemon/wiring/subsystem.h"

SUBSYSTEM_OPEN(traffic, s->base, s->process, s->workers, s->storage, s->cluster);

static void tick(struct subsystems *s)
{
	traffic_tick(s->traffic, mono_now());
}

PROBLEM_KIND(traffic_unsaved, PROBLEM_WARNING, "`traffic.json` cannot be written.",
	"Check the owner and free space of `state_dir`.");

static void report_traffic(const struct subsystems *s, struct problems *list)
{
	if (traffic_error(s->traffic)[0])
		problems_add(list, &problem_traffic_unsaved, NULL,
			"traffic totals cannot be saved: %s", traffic_error(s->traffic));
}

SUBSYSTEM_FREE(traffic);
const struct subsystem traffic_subsystem = {
	.open = open_traffic, .tick = tick, .problems = report_traffic, .free = free_traffic};
