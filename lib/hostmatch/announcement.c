#include "hostmatch/announcement.h"

/* The parts of a listener travel as the bind addresses of a following listener that has no name, no
 * hosts and only this flag. */
enum { CARRIES_PARTS = 128 };

static bool is_printable(uint8_t c)
{
	return c >= ' ' && c <= '~' && c != '"' && c != '\\';
}

void announcement_put_string(struct wire_writer *w, const char *s)
{
	uint8_t *at = w->p;

	wire_put_bytes(w, span_str(s));
	for (; at < w->p; at++)
		*at = is_printable(*at) ? *at : '?';
	wire_put_u8(w, 0);
}

const char *announcement_string(struct wire_reader *r)
{
	const uint8_t *start = r->p, *p = start, *end = r->end;

	while (p < end && is_printable(*p))
		p++;
	r->p = p;
	r->failed |= wire_u8(r) != 0;
	return (const char *)start;
}

static void put_parts(struct wire_writer *w, struct span parts)
{
	size_t units = (parts.n + ANNOUNCED_BIND_BYTES - 1) / ANNOUNCED_BIND_BYTES;

	w->failed |= parts.n > ANNOUNCED_PARTS_MAX;
	announcement_put_string(w, "");
	wire_put_u8(w, CARRIES_PARTS);
	wire_put_u16(w, (uint16_t)units);
	wire_put_bytes(w, parts);
	for (size_t i = parts.n; i < units * ANNOUNCED_BIND_BYTES; i++)
		wire_put_u8(w, 0);
	wire_put_u32(w, 0);
}

static struct span read_parts(struct wire_reader *r)
{
	struct wire_reader ahead = *r;
	struct span parts;

	if (wire_u16(&ahead) != CARRIES_PARTS) /* the empty name, and the flags */
		return span_of(NULL, 0);
	parts = wire_bytes(&ahead, (size_t)wire_u16(&ahead) * ANNOUNCED_BIND_BYTES);
	if (wire_u32(&ahead) != 0 || ahead.failed || parts.n == 0)
		return span_of(NULL, 0);
	*r = ahead;
	return parts;
}

void announcement_put_listener(struct wire_writer *w, const struct announced_listener *l)
{
	announcement_put_string(w, l->name);
	wire_put_u8(w, l->flags);
	wire_put_u16(w, (uint16_t)(l->binds.n / ANNOUNCED_BIND_BYTES));
	wire_put_bytes(w, l->binds);
	wire_put_u32(w, (uint32_t)l->hosts.n);
	wire_put_bytes(w, l->hosts);
	if (l->parts.n > 0)
		put_parts(w, l->parts);
}

void announcement_put_part(struct wire_writer *w, enum announced_part kind, struct span value)
{
	wire_put_u8(w, (uint8_t)kind);
	wire_put_u32(w, (uint32_t)value.n);
	wire_put_bytes(w, value);
}

struct span announcement_part(const struct announced_listener *l, enum announced_part kind)
{
	struct wire_reader r = wire_read(l->parts);

	for (unsigned found; (found = wire_u8(&r)) != 0;) {
		struct span value = wire_bytes(&r, wire_u32(&r));

		if (found == kind)
			return value;
	}
	return span_of(NULL, 0);
}

void announcement_put_host(struct wire_writer *w, const struct announced_host *h)
{
	announcement_put_string(w, h->pattern);
	wire_put_u8(w, h->flags);
	announcement_put_string(w, h->target);
	announcement_put_string(w, h->reason);
}

struct wire_reader announcement_open(struct span announcement)
{
	struct wire_reader r = wire_read(announcement);

	r.failed |= wire_u8(&r) != ANNOUNCEMENT_VERSION;
	return r;
}

bool announcement_next_listener(struct wire_reader *r, struct announced_listener *ret)
{
	if (wire_left(r) == 0)
		return false;
	ret->name = announcement_string(r);
	ret->flags = wire_u8(r);
	ret->binds = wire_bytes(r, (size_t)wire_u16(r) * ANNOUNCED_BIND_BYTES);
	ret->hosts = wire_bytes(r, wire_u32(r));
	ret->parts = read_parts(r);
	return !r->failed;
}

bool announcement_next_host(struct wire_reader *r, struct announced_host *ret)
{
	if (wire_left(r) == 0)
		return false;
	ret->pattern = announcement_string(r);
	ret->flags = wire_u8(r);
	ret->target = announcement_string(r);
	ret->reason = announcement_string(r);
	return !r->failed;
}

long announcement_count_hosts(struct span announcement)
{
	struct wire_reader r = announcement_open(announcement);
	struct announced_listener l;
	struct announced_host h;
	long n = 0;

	while (announcement_next_listener(&r, &l)) {
		struct wire_reader hosts = wire_read(l.hosts);

		while (announcement_next_host(&hosts, &h))
			n++;
		r.failed |= hosts.failed;
	}
	return r.failed ? -1 : n;
}
