/* control/monitoring/broken_hosts/record: a member's entries are valid, and can be written again. */
#include "base/bug.h"
#include "control/monitoring/broken_hosts/record.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct wire_reader r = wire_read(span_of(data, size));
	struct broken_host b, again;

	while (broken_host_read(&r, &b)) {
		uint8_t bytes[HOSTNAME_SIZE + 3];
		struct wire_writer w = wire_write(bytes, sizeof(bytes));
		struct wire_reader back;

		broken_host_write(&w, &b);
		back = wire_read(span_of(bytes, wire_written(&w)));
		BUG_ON(b.breakage >= BREAKAGES || !broken_host_read(&back, &again));
		BUG_ON(again.breakage != b.breakage || again.is_fault != b.is_fault ||
			!text_eq(again.host, b.host));
	}
	return 0;
}
