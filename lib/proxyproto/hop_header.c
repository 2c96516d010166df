#include "proxyproto/hop_header.h"

#include "base/wire.h"

bool hop_limits_has(const struct hop_limits *l, uint64_t id)
{
	for (size_t i = 0; i < l->n; i++)
		if (l->ids[i] == id)
			return true;
	return false;
}

void hop_limits_add(struct hop_limits *l, uint64_t id)
{
	if (l->n < HOP_LIMITS_MAX && !hop_limits_has(l, id))
		l->ids[l->n++] = id;
}

static void put_address(struct wire_writer *w, const struct hop_address *a)
{
	wire_put_bytes(w, span_of(a->ip, sizeof(a->ip)));
	wire_put_u16(w, a->port);
}

size_t hop_header_write(const struct hop_header *h, uint8_t ret[HOP_HEADER_MAX])
{
	struct wire_writer w = wire_write(ret, HOP_HEADER_MAX);
	struct span name = span_str(h->listener);

	wire_put_u8(&w, HOP_VERSION);
	wire_put_u8(&w, h->flags | HOP_HAS_TERMS);
	wire_put_u8(&w, h->major);
	wire_put_u8(&w, h->minor);
	wire_put_u64(&w, h->from);
	wire_put_u64(&w, h->to);
	wire_put_u64(&w, h->connection);
	put_address(&w, &h->client);
	put_address(&w, &h->local);
	wire_put_bytes(&w, span_of(h->visitor, sizeof(h->visitor)));
	wire_put_u8(&w, h->counted.n);
	wire_put_u8(&w, (uint8_t)name.n);
	for (size_t i = 0; i < h->counted.n; i++)
		wire_put_u64(&w, h->counted.ids[i]);
	wire_put_bytes(&w, name);
	wire_put_u32(&w, h->terms.rank);
	wire_put_u8(&w, h->terms.deliveries);
	wire_put_u8(&w, h->terms.retries);
	return wire_written(&w);
}

static void read_address(struct wire_reader *r, struct hop_address *ret)
{
	wire_copy(r, ret->ip, sizeof(ret->ip));
	ret->port = wire_u16(r);
}

int hop_header_parse(struct span bytes, struct hop_header *ret)
{
	struct wire_reader r = wire_read(bytes);
	size_t n, size;

	if (bytes.n > 0 && wire_u8(&r) != HOP_VERSION)
		return -1;
	if (bytes.n < HOP_FIXED_BYTES)
		return 0;
	/* The fixed part ends with the number of limits and the length of the name. */
	if (bytes.p[HOP_FIXED_BYTES - 2] > HOP_LIMITS_MAX)
		return -1;
	size = HOP_FIXED_BYTES + 8u * bytes.p[HOP_FIXED_BYTES - 2] + bytes.p[HOP_FIXED_BYTES - 1];
	size += HOP_TERMS_BYTES;
	if (bytes.n < size)
		return 0;
	ret->flags = wire_u8(&r);
	ret->major = wire_u8(&r);
	ret->minor = wire_u8(&r);
	ret->from = wire_u64(&r);
	ret->to = wire_u64(&r);
	ret->connection = wire_u64(&r);
	read_address(&r, &ret->client);
	read_address(&r, &ret->local);
	wire_copy(&r, ret->visitor, sizeof(ret->visitor));
	ret->counted.n = wire_u8(&r);
	n = wire_u8(&r);
	for (size_t i = 0; i < ret->counted.n; i++)
		ret->counted.ids[i] = wire_u64(&r);
	wire_copy(&r, ret->listener, n);
	ret->listener[n] = '\0';
	ret->terms.rank = wire_u32(&r);
	ret->terms.deliveries = wire_u8(&r);
	ret->terms.retries = wire_u8(&r);
	if (n == 0 || strlen(ret->listener) != n || ret->major < 1 || ret->major > 3)
		return -1;
	return (int)size;
}
