#include "control/backends/health/record_internal.h"

#include <sodium.h>
#include <string.h>

enum { VERSION = 1, AGE_UNIT_MS = 10 };

/* Rounds up, so that a check never appears more recent than it is. */
static uint16_t age_of(const struct health_entry *e)
{
	if (e->age_ms > HEALTH_AGE_MAX_MS)
		return UINT16_MAX;
	return (uint16_t)((e->age_ms + AGE_UNIT_MS - 1) / AGE_UNIT_MS);
}

void health_page_add(struct wire_writer *w, const struct health_entry *e)
{
	if (wire_written(w) == 0) {
		wire_put_u8(w, VERSION);
		wire_put_u8(w, HEALTH_ENTRY_BYTES);
	}
	wire_put_u64(w, e->server);
	wire_put_u8(w, (uint8_t)e->state);
	wire_put_u8(w, e->status);
	wire_put_u16(w, e->code);
	wire_put_u32(w, e->checked_s);
	wire_put_u16(w, age_of(e));
}

static struct health_entry read_entry(struct span bytes, unsigned statuses)
{
	struct wire_reader r = wire_read(bytes);
	struct health_entry e = {.server = wire_u64(&r)};
	uint8_t state = wire_u8(&r);

	e.state = state <= HEALTH_DOWN ? (enum health_view)state : HEALTH_UNKNOWN;
	e.status = wire_u8(&r);
	e.code = wire_u16(&r);
	e.checked_s = wire_u32(&r);
	e.age_ms = (uint32_t)wire_u16(&r) * AGE_UNIT_MS;
	if (e.status >= statuses)
		e.status = 0;
	return e;
}

bool health_page_read(struct span page, unsigned statuses, health_entry_cb *each, void *arg)
{
	struct wire_reader r = wire_read(page);
	uint8_t version = wire_u8(&r), size = wire_u8(&r);

	if (version != VERSION || size < HEALTH_ENTRY_BYTES || wire_left(&r) % size != 0)
		return page.n == 0;
	while (wire_left(&r) > 0) {
		struct health_entry e = read_entry(wire_bytes(&r, size), statuses);

		each(arg, &e);
	}
	return true;
}

uint64_t health_key(const char *backend, const char *server)
{
	uint8_t hash[crypto_generichash_BYTES_MIN];
	crypto_generichash_state state;
	struct wire_reader r;

	crypto_generichash_init(&state, NULL, 0, sizeof(hash));
	crypto_generichash_update(&state, (const uint8_t *)backend, strlen(backend));
	crypto_generichash_update(&state, (const uint8_t *)"/", 1);
	crypto_generichash_update(&state, (const uint8_t *)server, strlen(server));
	crypto_generichash_final(&state, hash, sizeof(hash));
	r = wire_read(span_of(hash, sizeof(hash)));
	return wire_u64(&r);
}
