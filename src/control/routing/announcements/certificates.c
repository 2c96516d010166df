/* Compares the certificates that this node and a member announce. */
#include "control/routing/announcements/internal.h"

enum { LACKING_COMPARED_MAX = 16 }; /* each takes a search of all the member's hosts */

static bool has_certificate(struct span announcement, const char *pattern)
{
	struct wire_reader r = announcement_open(announcement);
	struct announced_listener l;
	struct announced_host h;

	while (announcement_next_listener(&r, &l))
		for (struct wire_reader hosts = wire_read(l.hosts);
			announcements_terminates(&l) && announcement_next_host(&hosts, &h);)
			if (h.flags & ANNOUNCED_CERTIFICATE && strcmp(h.pattern, pattern) == 0)
				return true;
	return false;
}

static bool lacks_any(struct span announcement, struct span other)
{
	struct wire_reader r = announcement_open(announcement);
	struct announced_listener l;
	struct announced_host h;
	unsigned n = 0;

	while (announcement_next_listener(&r, &l))
		for (struct wire_reader hosts = wire_read(l.hosts);
			announcement_next_host(&hosts, &h);)
			if (!(h.flags & ANNOUNCED_CERTIFICATE) && n++ < LACKING_COMPARED_MAX &&
				has_certificate(other, h.pattern))
				return true;
	return false;
}

bool announcements_lack_certificate_of(
	const struct announcements *s, const struct cluster_member *m)
{
	struct span own = span_of(s->own, s->own_bytes), other = announcements_of(s, m);

	return lacks_any(own, other) && !lacks_any(other, own);
}
