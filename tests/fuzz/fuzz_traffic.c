/* traffic.json and the TRAFFIC message: whatever is accepted can be saved and loaded unchanged. */
#include "base/bug.h"
#include "control/monitoring/traffic/padding.h"

#include <stdlib.h>
#include <string.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* A patch must give the same totals as a merge. */
static void check_patch(
	const char *text, const struct traffic_totals *changes, struct traffic_totals *merged)
{
	char why[TRAFFIC_WHY_SIZE], *padded = traffic_padding_add(text), *expected, *found;
	struct traffic_totals patched = {0};
	struct traffic_patch p;

	if (!traffic_padding_patch(span_str(padded), changes, &p))
		return free(padded);
	memcpy(padded + p.offset, p.bytes.buf, p.bytes.len);
	BUG_ON(traffic_file_parse(span_str(padded), &patched, why) != TRAFFIC_PARSED);
	traffic_totals_merge(merged, changes);
	expected = traffic_file_text(merged);
	found = traffic_file_text(&patched);
	BUG_ON(strcmp(expected, found) != 0);
	free(found);
	free(expected);
	free(padded);
	textbuf_release(&p.bytes);
	traffic_totals_release(&patched);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct traffic_totals l = {0}, again = {0};
	char why[TRAFFIC_WHY_SIZE], *text, *text_again;

	if (traffic_file_parse(span_of(data, size), &l, why) != TRAFFIC_PARSED &&
		traffic_padding_recover(span_of(data, size), &l) != TRAFFIC_PARSED &&
		!traffic_message_read(span_of(data, size), "peer", &l))
		BUG_ON(l.n != 0);
	text = traffic_file_text(&l);
	BUG_ON(!text || traffic_file_parse(span_str(text), &again, why) != TRAFFIC_PARSED);
	text_again = traffic_file_text(&again);
	BUG_ON(!text_again || strcmp(text, text_again) != 0);
	if (l.n > 0)
		check_patch(text, &l, &again);
	free(text);
	free(text_again);
	traffic_totals_release(&l);
	traffic_totals_release(&again);
	return 0;
}
