#include "hostmatch/announced_route.h"

#include "hostmatch/announcement.h"

/* A normalized path may have any byte but NUL, so it is not encoded as a string. */
void announcement_put_route(struct wire_writer *w, const struct announced_route *route)
{
	announcement_put_string(w, route->pattern);
	wire_put_u16(w, (uint16_t)strlen(route->path));
	wire_put_bytes(w, span_str(route->path));
	wire_put_u16(w, route->flags);
	wire_put_u32(w, (uint32_t)route->priority);
	wire_put_u64(w, route->condition);
	wire_put_u16(w, (uint16_t)(route->rules.n / ANNOUNCED_RULE_BYTES));
	wire_put_bytes(w, route->rules);
	wire_put_u8(w, (uint8_t)route->extra.n);
	wire_put_bytes(w, route->extra);
}

bool announcement_next_route(
	struct wire_reader *r, struct announced_route *ret, char path[ANNOUNCED_PATH_MAX + 1])
{
	struct span bytes;

	if (wire_left(r) == 0)
		return false;
	ret->pattern = announcement_string(r);
	bytes = wire_bytes(r, wire_u16(r));
	ret->flags = wire_u16(r);
	ret->priority = (int32_t)wire_u32(r);
	ret->condition = wire_u64(r);
	ret->rules = wire_bytes(r, (size_t)wire_u16(r) * ANNOUNCED_RULE_BYTES);
	ret->extra = wire_bytes(r, wire_u8(r));
	r->failed |= bytes.n > ANNOUNCED_PATH_MAX;
	if (r->failed)
		return false;
	if (bytes.n > 0)
		memcpy(path, bytes.p, bytes.n);
	path[bytes.n] = '\0';
	ret->path = path;
	r->failed |= strlen(path) != bytes.n;
	return !r->failed;
}
