/* A valid announcement survives a round trip, and a directory finds each host that it can serve. */
#include "base/bug.h"
#include "hostmatch/directory.h"

#include <stdlib.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_listener(const struct announced_listener *l, size_t n_hosts)
{
	struct arena *arena = arena_new();
	struct directory *d = directory_new(arena, n_hosts);
	struct wire_writer w = wire_write(arena_alloc(arena, l->hosts.n), l->hosts.n);
	struct wire_reader r = wire_read(l->hosts);
	struct announced_host h;
	char name[HOSTNAME_SIZE];

	BUG_ON(directory_add(d, l) != 1);
	directory_finish(d, 0);
	while (announcement_next_host(&r, &h)) {
		announcement_put_host(&w, &h);
		if (announced_can_serve(&h) && !strchr(h.pattern, ':') &&
			hostname_normalize(span_str(h.pattern), name) > 0)
			BUG_ON(directory_search(d, span_str(name), UINT64_MAX).serving != 2);
	}
	BUG_ON(w.failed || !span_eq(span_of(w.start, wire_written(&w)), l->hosts));
	arena_free(arena);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	long n_hosts = announcement_count_hosts(span_of(data, size));
	struct wire_reader r = announcement_open(span_of(data, size));
	struct announced_listener l;
	struct wire_writer w;

	if (n_hosts < 0)
		return 0;
	w = wire_write(malloc(size), size);
	wire_put_u8(&w, ANNOUNCEMENT_VERSION);
	while (announcement_next_listener(&r, &l)) {
		announcement_put_listener(&w, &l);
		check_listener(&l, (size_t)n_hosts);
	}
	BUG_ON(w.failed || !span_eq(span_of(w.start, wire_written(&w)), span_of(data, size)));
	free(w.start);
	return 0;
}
