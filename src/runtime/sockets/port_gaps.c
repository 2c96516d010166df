#include "runtime/sockets/port_gaps.h"

#include "base/shorten.h"
#include "net/listener_fd.h"
#include "net/udp.h"

#include <stdlib.h>
#include <unistd.h>

void port_gaps_prepare(struct port_gaps *g)
{
	for (size_t i = 0; i < g->n + g->n_former; i++)
		g->all[i].is_left_out = false;
}

void port_gaps_commit(struct port_gaps *g)
{
	size_t total = g->n + g->n_former;

	g->n = 0;
	for (size_t i = 0; i < total; i++) {
		struct port_gap gap = g->all[i];

		if (gap.is_left_out) {
			g->all[i] = g->all[g->n];
			g->all[g->n++] = gap;
		}
	}
	g->n_former = total - g->n;
}

void port_gaps_settle(struct port_gaps *g)
{
	g->n_former = 0;
}

static struct port_gap *find_or_add(struct port_gaps *g, const struct addr *addr, enum port_use use)
{
	struct port_gap *all;

	for (size_t i = 0; i < g->n + g->n_former; i++)
		if (g->all[i].use == use && addr_eq(&g->all[i].addr, addr))
			return &g->all[i];
	all = g->accepts_new ? realloc(g->all, (g->n + 1) * sizeof(*all)) : NULL;
	if (!all)
		return NULL;
	g->all = all;
	all[g->n] = (struct port_gap){.addr = *addr, .use = use};
	return &all[g->n++];
}

bool port_gaps_leave_out(
	struct port_gaps *g, const struct addr *addr, enum port_use use, const char *why)
{
	struct port_gap *gap = find_or_add(g, addr, use);

	if (!gap)
		return false;
	gap->is_left_out = true;
	shorten_copy(gap->why, sizeof(gap->why), span_str(why));
	return true;
}

bool port_gaps_has(const struct port_gaps *g, const struct addr *addr, enum port_use use)
{
	for (size_t i = 0; i < g->n; i++)
		if (g->all[i].use == use && addr_eq(&g->all[i].addr, addr))
			return true;
	return false;
}

bool port_gaps_can_fill(const struct port_gaps *g)
{
	struct listener_fd_error error = {0};
	int fd = -1;

	for (size_t i = 0; i < g->n; i++) {
		if ((g->all[i].use == PORT_QUIC ? udp_listen : listener_fd_open)(
			    &g->all[i].addr, &fd, 1, &error)) {
			close(fd);
			return true;
		}
	}
	return false;
}

void port_gaps_release(struct port_gaps *g)
{
	free(g->all);
	*g = (struct port_gaps){0};
}
