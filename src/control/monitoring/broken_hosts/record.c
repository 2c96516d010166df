#include "control/monitoring/broken_hosts/record.h"

void broken_host_write(struct wire_writer *w, const struct broken_host *b)
{
	struct wire_writer entry = *w;

	wire_put_u8(&entry, (uint8_t)b->breakage);
	wire_put_u8(&entry, b->is_fault);
	wire_put_u8(&entry, (uint8_t)strlen(b->host));
	wire_put_text(&entry, b->host);
	if (!entry.failed)
		*w = entry;
}

bool broken_host_read(struct wire_reader *r, struct broken_host *ret)
{
	while (!r->failed) {
		uint8_t breakage = wire_u8(r), flags = wire_u8(r);
		struct span host = wire_bytes(r, wire_u8(r));

		if (!r->failed && breakage < BREAKAGES && hostname_normalize(host, ret->host) > 0) {
			ret->breakage = (enum breakage)breakage;
			ret->is_fault = flags & 1;
			return true;
		}
	}
	return false;
}
