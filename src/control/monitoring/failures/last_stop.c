/* The file is one line of hexadecimal digits: u8 version, u48 wall-clock milliseconds, then rows. */
#include "control/monitoring/failures/last_stop.h"

#include "base/textfile.h"
#include "control/core/store/store.h"
#include "control/monitoring/failures/advice.h"
#include "log/log.h"

#include <fcntl.h>
#include <limits.h>
#include <sodium.h>
#include <stdio.h>
#include <unistd.h>

#define NAME "last-stop"

enum { VERSION = 1, BYTES_MAX = LAST_STOP_BYTES_MAX };

void last_stop_save(const struct failure_table *t, const struct process *process, uint64_t now_ms)
{
	uint8_t bytes[BYTES_MAX];
	char text[2 * BYTES_MAX + 1];
	struct wire_writer w = wire_write(bytes, sizeof(bytes));
	struct failure_row row;
	bool has_rows = false;

	wire_put_u8(&w, VERSION);
	wire_put_u48(&w, log_wall_us() / 1000);
	for (size_t i = 0; i < FAILURE_KINDS_MAX; i++)
		if (failure_table_row(t, i, now_ms, &row) && row.recent > 0 &&
			failure_reason(&row.failure) == END_STOPPING)
			has_rows |= failure_row_write(&w, &row);
	if (has_rows)
		store_write_now(process->config->state_dir, NAME,
			sodium_bin2hex(text, sizeof(text), bytes, wire_written(&w)));
}

static void add_rows(struct failure_table *t, struct span bytes, uint64_t now_ms)
{
	struct wire_reader r = wire_read(bytes);
	uint64_t wall_ms = log_wall_us() / 1000, saved_ms;
	struct failure_row row;

	if (wire_u8(&r) != VERSION)
		return;
	saved_ms = wire_u48(&r);
	while (failure_row_read(&r, &row)) {
		uint64_t age_ms = row.last_age_ms + (wall_ms > saved_ms ? wall_ms - saved_ms : 0);

		if (age_ms < FAILURE_KEPT_S * 1000)
			failure_table_add_old(t, &row.failure, now_ms, age_ms);
	}
}

void last_stop_init(struct last_stop *l, const char *state_dir)
{
	snprintf(l->path, sizeof(l->path), "%s/" NAME, state_dir);
}

void last_stop_read(struct last_stop *l)
{
	char text[2 * BYTES_MAX + 1];

	/* Unlike opening a file, access() does not wake the keeper. */
	if (access(l->path, F_OK) < 0 ||
		textfile_read_start(l->path, TEXTFILE_NO_LINK, text, sizeof(text)) != 0 ||
		unlink(l->path) < 0 ||
		sodium_hex2bin(l->bytes, sizeof(l->bytes), text, strlen(text), NULL, &l->n, NULL) !=
			0)
		l->n = 0;
}

void last_stop_load(const struct last_stop *l, struct failure_table *t, uint64_t now_ms)
{
	add_rows(t, span_of(l->bytes, l->n), now_ms);
}
