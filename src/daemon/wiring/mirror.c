/* Connects connection mirroring, and writes its metrics. */
#include "control/failover/mirror/mirror.h"
#include "control/core/metrics_writer.h"
#include "control/lifecycle/handoff_channel.h"
#include "daemon/wiring/subsystem.h"
#include "runtime/mirror/stalls.h"

static void tick(struct subsystems *s)
{
	mirror_tick(s->mirror, mono_now());
}

SUBSYSTEM_PROBLEMS(report, mirror_report_problems, mirror);

static int each_socket(const struct subsystems *s, sockets_give *give, void *arg)
{
	return mirror_each_socket(s->mirror, give, arg);
}

static void join(struct subsystems *s)
{
	mirror_join(s->mirror, &s->setup.handoff->inherited);
}

static void write_metrics(struct metrics_writer *w)
{
	static const struct textbuf_family
		mirrored = GAUGE("mirror_connections", "Connections on the packet path."),
		confirmed = GAUGE("mirror_confirmed_connections",
			"Mirrored connections that a live peer can take over."),
		copies = GAUGE("mirror_copies", "Connections that this node can take over."),
		capacity = GAUGE("mirror_capacity",
			"Size of the table of mirrored connections and copies; 0 without one."),
		sockets = GAUGE("mirror_socket_connections",
			"Connections of mirroring listeners that are not mirrored."),
		dropped = COUNTER(
			"mirror_dropped_packets", "Packets that the packet path has dropped.");
	const struct load *load = w->deps->load;
	struct replica_counts n;

	if (!mirror_is_in_use(w->deps->mirror))
		return;
	n = mirror_counts(w->deps->mirror);
	plain(w, &mirrored, n.owned);
	plain(w, &confirmed, n.confirmed);
	plain(w, &copies, n.copies);
	plain(w, &capacity, load->mirror ? load->mirror->capacity : 0);
	family(w, &sockets);
	for (unsigned i = MIRROR_PENDING; i < MIRROR_OBSTACLES; i++)
		sample(w, &sockets, "reason", mirror_obstacles[i].name,
			atomic_load(&load->mirroring[i]));
	family(w, &dropped);
	for (enum mirror_drop i = MIRROR_DROP_NONE + 1; i < MIRROR_DROPS; i++)
		sample(w, &dropped, "reason", mirror_drop_names[i],
			load->mirror ? mirror_drops(load->mirror, i) : 0);
}

SUBSYSTEM_FREE(mirror);
SUBSYSTEM_OPEN(mirror, s->base, s->process, s->load, s->workers, s->servers, s->cluster,
	s->setup.why_no_mirror, s->setup.handoff != NULL, s->checks);
const struct subsystem mirror_subsystem = {.open = open_mirror,
	.tick = tick,
	.problems = report,
	.metrics = write_metrics,
	.each_socket = each_socket,
	.join = join,
	.free = free_mirror};
