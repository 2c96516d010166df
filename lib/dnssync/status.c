#include "dnssync/status.h"

#include "base/wire.h"

enum { VERSION = 1, FLAG_CLOSED = 1, FLAG_LACKS_CERTIFICATE = 2, FLAG_TLS = 1 };

struct span dnssync_status_encode(
	const struct dnssync_status *s, uint8_t buf[DNSSYNC_STATUS_BYTES_MAX])
{
	struct wire_writer w = wire_write(buf, DNSSYNC_STATUS_BYTES_MAX);

	wire_put_u8(&w, VERSION);
	wire_put_u8(&w, (uint8_t)((s->is_closed ? FLAG_CLOSED : 0) |
				  (s->lacks_certificate ? FLAG_LACKS_CERTIFICATE : 0)));
	wire_put_u8(&w, s->stopping_s);
	wire_put_u64(&w, s->names_digest);
	wire_put_u64(&w, s->records_digest);
	wire_put_u32(&w, s->pass);
	wire_put_u32(&w, s->heartbeat);
	wire_put_u8(&w, (uint8_t)s->n_addresses);
	for (const struct dnssync_public *a = s->addresses; a < s->addresses + s->n_addresses;
		a++) {
		wire_put_bytes(&w, span_of(a->ip.bytes, sizeof(a->ip.bytes)));
		wire_put_u16(&w, a->port);
		wire_put_u8(&w, a->has_tls ? FLAG_TLS : 0);
	}
	return span_of(buf, wire_written(&w));
}

bool dnssync_status_decode(struct span value, struct dnssync_status *ret)
{
	struct wire_reader r = wire_read(value);
	uint8_t version = wire_u8(&r), flags = wire_u8(&r);
	struct dnssync_status s = {.is_closed = flags & FLAG_CLOSED,
		.lacks_certificate = flags & FLAG_LACKS_CERTIFICATE};

	s.stopping_s = wire_u8(&r);
	s.names_digest = wire_u64(&r);
	s.records_digest = wire_u64(&r);
	s.pass = wire_u32(&r);
	s.heartbeat = wire_u32(&r);
	s.n_addresses = wire_u8(&r);
	if (version != VERSION || s.n_addresses > DNSSYNC_PUBLIC_MAX)
		return false;
	for (struct dnssync_public *a = s.addresses; a < s.addresses + s.n_addresses; a++) {
		struct span ip = wire_bytes(&r, sizeof(a->ip.bytes));

		if (!r.failed)
			memcpy(a->ip.bytes, ip.p, ip.n);
		a->port = wire_u16(&r);
		a->has_tls = wire_u8(&r) & FLAG_TLS;
	}
	if (!r.failed)
		*ret = s;
	return !r.failed;
}
