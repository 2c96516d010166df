#include "config-build.h"

#include "control/cluster/epoch_internal.h"

#include "base/textfile.h"
#include "control/core/store/store.h"
#include "gossip/records.h"
#include "log/log.h"

#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static const char file_name[] = "epoch";

uint64_t cluster_epoch_read(const char *state_dir, bool *ret_is_damaged)
{
	char path[PATH_MAX], text[32] = "", *end;
	unsigned long long v;

	*ret_is_damaged = false;
	if (snprintf(path, sizeof(path), "%s/%s", state_dir, file_name) >= (int)sizeof(path))
		return 0;
	if (textfile_read_start(path, 0, text, sizeof(text)) != 0)
		return 0;
	v = strtoull(text, &end, 10);
	if (text[0] >= '0' && text[0] <= '9' && *end == '\n' && v < RECORDS_NUMBER_MAX)
		return v;
	*ret_is_damaged = true;
	return 0;
}

uint64_t cluster_epoch_stored(const char *state_dir)
{
	bool is_damaged;
	uint64_t epoch = cluster_epoch_read(state_dir, &is_damaged);

	if (is_damaged)
		log_warning("cluster", "%s/%s contains no valid epoch; using the system clock",
			state_dir, file_name);
	return epoch;
}

uint64_t cluster_epoch_next(uint64_t kept, const char *state_dir, uint64_t wall_ms)
{
	uint64_t epoch = kept >= wall_ms ? kept + 1 : wall_ms;
	char text[32];
	int error;

	if (epoch >= RECORDS_NUMBER_MAX)
		epoch = RECORDS_NUMBER_MAX - 1;
	snprintf(text, sizeof(text), "%" PRIu64 "\n", epoch);
	error = store_write_now(state_dir, file_name, text);
	if (error)
		log_warning("cluster",
			"%s/%s: %s: cannot save the epoch; if the clock is set back, this node "
			"will need its peers to correct the epoch after a restart",
			state_dir, file_name, strerror(error));
	return epoch;
}

void cluster_epoch_save(struct store *store, uint64_t epoch)
{
	char *text;

	if (asprintf(&text, "%" PRIu64 "\n", epoch) >= 0)
		store_write(store, file_name, text);
}
