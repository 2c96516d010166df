#include "hostmatch/announcement.h"

static bool is_printable(uint8_t c)
{
	return c >= ' ' && c <= '~' && c != '"' && c != '\\';
}

static void put_string(struct wire_writer *w, const char *s)
{
	uint8_t *at = w->p;

	wire_put_bytes(w, span_str(s));
	for (; at < w->p; at++)
		*at = is_printable(*at) ? *at : '?';
	wire_put_u8(w, 0);
}

static const char *read_string(struct wire_reader *r)
{
	const uint8_t *start = r->p;

	while (r->p < r->end && is_printable(*r->p))
		r->p++;
	r->failed |= wire_u8(r) != 0;
	return (const char *)start;
}

void announcement_put_listener(struct wire_writer *w, const struct announced_listener *l)
{
	put_string(w, l->name);
	wire_put_u8(w, l->flags);
	wire_put_u16(w, (uint16_t)(l->binds.n / ANNOUNCED_BIND_BYTES));
	wire_put_bytes(w, l->binds);
	wire_put_u32(w, (uint32_t)l->hosts.n);
	wire_put_bytes(w, l->hosts);
}

void announcement_put_host(struct wire_writer *w, const struct announced_host *h)
{
	put_string(w, h->pattern);
	wire_put_u8(w, h->flags);
	put_string(w, h->target);
	put_string(w, h->reason);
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
	ret->name = read_string(r);
	ret->flags = wire_u8(r);
	ret->binds = wire_bytes(r, (size_t)wire_u16(r) * ANNOUNCED_BIND_BYTES);
	ret->hosts = wire_bytes(r, wire_u32(r));
	return !r->failed;
}

bool announcement_next_host(struct wire_reader *r, struct announced_host *ret)
{
	if (wire_left(r) == 0)
		return false;
	ret->pattern = read_string(r);
	ret->flags = wire_u8(r);
	ret->target = read_string(r);
	ret->reason = read_string(r);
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
