/* The metrics of connection mirroring. */
#include "control/stats/metrics_internal.h"

#include "control/mirror/mirror.h"

void metrics_write_mirror(struct metrics_writer *w)
{
	static const struct textbuf_family
		mirrored = GAUGE("mirror_connections", "Connections on the packet path."),
		confirmed = GAUGE("mirror_confirmed_connections",
			"Mirrored connections that a live peer can take over."),
		copies = GAUGE("mirror_copies", "Connections that this node can take over."),
		capacity = GAUGE("mirror_capacity",
			"Size of the table of mirrored connections and copies; 0 without one."),
		sockets = GAUGE("mirror_socket_connections",
			"Connections of mirroring listeners that are still on sockets.");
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
		sample(w, &sockets, "reason", mirror_obstacle_names[i],
			atomic_load(&load->mirroring[i]));
}
