#include "control/security/bans/report.h"

#include "base/wire.h"

enum { VERSION = 1 };

struct span offense_report_encode(
	const struct client_offenses *entries, size_t n, uint8_t buf[REPORT_BYTES])
{
	struct wire_writer w = wire_write(buf, REPORT_BYTES);

	wire_put_u8(&w, VERSION);
	for (const struct client_offenses *f = entries; f < entries + n; f++) {
		wire_put_u32(&w, f->rule);
		wire_put_bytes(&w, span_of(f->ip, sizeof(f->ip)));
		wire_put_u16(&w, f->n < UINT16_MAX ? (uint16_t)f->n : UINT16_MAX);
	}
	return span_of(buf, wire_written(&w));
}

size_t offense_report_decode(struct span value, struct client_offenses ret[REPORT_ENTRIES])
{
	struct wire_reader r = wire_read(value);
	size_t n = 0;

	if (value.n > REPORT_BYTES || wire_u8(&r) != VERSION)
		return 0;
	while (wire_left(&r) > 0) {
		uint32_t rule = wire_u32(&r);
		struct span ip = wire_bytes(&r, sizeof(ret->ip));
		uint16_t count = wire_u16(&r);

		if (r.failed)
			return 0;
		ret[n] = (struct client_offenses){.rule = rule, .n = count};
		memcpy(ret[n++].ip, ip.p, ip.n);
	}
	return n;
}
