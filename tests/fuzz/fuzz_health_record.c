/* Each entry of a decoded health page is within its limits and survives a round trip. */
#include "base/bug.h"
#include "control/backends/health/record_internal.h"

enum { STATUSES = 19 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static bool is_known(const struct health_entry *e)
{
	return e->age_ms <= HEALTH_AGE_MAX_MS;
}

static void copy_entry(void *ret, const struct health_entry *e)
{
	*(struct health_entry *)ret = *e;
}

static void check_entry(void *count, const struct health_entry *e)
{
	uint8_t buf[HEALTH_HEADER_BYTES + HEALTH_ENTRY_BYTES];
	struct wire_writer w = wire_write(buf, sizeof(buf));
	struct health_entry again = {.server = ~e->server};

	++*(size_t *)count;
	BUG_ON(e->state > HEALTH_DOWN || e->status >= STATUSES);
	health_page_add(&w, e);
	BUG_ON(!health_page_read(span_of(buf, wire_written(&w)), STATUSES, copy_entry, &again));
	BUG_ON(e->server != again.server || e->state != again.state || e->status != again.status ||
		e->code != again.code || e->checked_s != again.checked_s ||
		is_known(e) != is_known(&again));
	BUG_ON(is_known(e) && e->age_ms != again.age_ms);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	size_t n = 0;
	bool ok = health_page_read(span_of(data, size), STATUSES, check_entry, &n);

	BUG_ON(n * HEALTH_ENTRY_BYTES > size || (!ok && n > 0));
	return 0;
}
