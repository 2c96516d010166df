#include "outlier/message.h"

#include <string.h>

enum { VERSION = 1 };
enum { WANTS_LEASE = 1, WANTS_TEST = 2, IS_CONFIRMED = 4, IS_SECURE = 8 };
enum { GRANTS_LEASE = 1, IS_BROKEN = 2 };

static void put_name(struct wire_writer *w, const char *name)
{
	wire_put_u8(w, (uint8_t)strlen(name));
	wire_put_bytes(w, span_str(name));
}

/* The host and the path go into a request, so they must have no space or control character. */
static void read_name(struct wire_reader *r, char *ret, size_t size)
{
	struct span name = wire_bytes(r, wire_u8(r));
	size_t n = 0;

	for (; n < name.n && n + 1 < size && name.p[n] > ' ' && name.p[n] <= '~'; n++)
		ret[n] = (char)name.p[n];
	ret[n] = '\0';
	r->failed |= n < name.n;
}

void outlier_query_write(struct wire_writer *w, const struct outlier_query *q)
{
	wire_put_u8(w, VERSION);
	wire_put_u8(w, (q->wants_lease ? WANTS_LEASE : 0) | (q->wants_test ? WANTS_TEST : 0) |
			       (q->is_confirmed ? IS_CONFIRMED : 0) |
			       (q->page.is_secure ? IS_SECURE : 0));
	wire_put_u64(w, q->stamp);
	wire_put_u16(w, q->backend);
	wire_put_u32(w, q->max_age_ms);
	wire_put_u64(w, q->route);
	wire_put_u64(w, q->servers);
	put_name(w, q->pattern);
	put_name(w, q->page.host);
	put_name(w, q->page.path);
}

bool outlier_query_read(struct span message, struct outlier_query *ret)
{
	struct wire_reader r = wire_read(message);
	unsigned version = wire_u8(&r), flags = wire_u8(&r);

	ret->wants_lease = flags & WANTS_LEASE;
	ret->wants_test = flags & WANTS_TEST;
	ret->is_confirmed = flags & IS_CONFIRMED;
	ret->stamp = wire_u64(&r);
	ret->backend = wire_u16(&r);
	ret->max_age_ms = wire_u32(&r);
	ret->route = wire_u64(&r);
	ret->servers = wire_u64(&r);
	read_name(&r, ret->pattern, sizeof(ret->pattern));
	ret->page = (struct outlier_page){.is_secure = flags & IS_SECURE};
	read_name(&r, ret->page.host, sizeof(ret->page.host));
	read_name(&r, ret->page.path, sizeof(ret->page.path));
	return version == VERSION && !r.failed && (!ret->page.path[0] || ret->page.path[0] == '/');
}

void outlier_reply_write(struct wire_writer *w, const struct outlier_reply *r)
{
	unsigned flags = (r->grants_lease ? GRANTS_LEASE : 0) | (r->is_broken ? IS_BROKEN : 0);

	wire_put_u8(w, VERSION);
	wire_put_u8(w, (uint8_t)flags);
	wire_put_u64(w, r->stamp);
	wire_put_u16(w, r->backend);
	wire_put_u8(w, (uint8_t)r->result);
	wire_put_u32(w, r->age_ms);
	wire_put_u32(w, r->took_ms);
	wire_put_u16(w, r->in_service);
	wire_put_u16(w, r->status);
	wire_put_u32(w, r->page);
	wire_put_u8(w, 0); /* reserved, as are the flags 4, 8 and 16 */
	for (size_t i = 0; i < OUTLIER_SHARED_COUNTS; i++)
		wire_put_u32(w, r->totals[i]);
}

bool outlier_reply_read(struct span message, struct outlier_reply *ret)
{
	struct wire_reader r = wire_read(message);
	unsigned version = wire_u8(&r), flags = wire_u8(&r);

	ret->grants_lease = flags & GRANTS_LEASE;
	ret->is_broken = flags & IS_BROKEN;
	ret->stamp = wire_u64(&r);
	ret->backend = wire_u16(&r);
	ret->result = wire_u8(&r);
	ret->age_ms = wire_u32(&r);
	ret->took_ms = wire_u32(&r);
	ret->in_service = wire_u16(&r);
	ret->status = wire_u16(&r);
	ret->page = wire_u32(&r);
	wire_u8(&r);
	for (size_t i = 0; i < OUTLIER_SHARED_COUNTS; i++)
		ret->totals[i] = wire_u32(&r);
	return version == VERSION && !r.failed && ret->result <= OUTLIER_TEST_TIMED_OUT;
}
