/* Every part of a template lies in the input, and the parser always advances or stops. */
#include "base/bug.h"
#include "http/template.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* Checks that a URL made entirely of client input ends up with no host, or the site's own. */
static void confine(struct span url)
{
	uint8_t text[256];
	struct wire_writer w = wire_write(text, sizeof(text));
	size_t n;

	wire_put_bytes(&w, url);
	http_location_confine(&w, 0, span_str("1"));
	n = w.failed ? 0 : http_origin_length(span_of(text, wire_written(&w)));
	BUG_ON(n > 0 && (n < 4 || memcmp(text + n - 4, "://1", 4) != 0));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct span rest = span_of(data, size);
	struct http_template_part part;
	const uint8_t *at = data;

	while (rest.n > 0 && http_template_next(&rest, &part)) {
		BUG_ON(rest.p <= at || span_end(rest) != data + size);
		BUG_ON(part.text.n > 0 && (part.text.p < at || span_end(part.text) > rest.p));
		at = rest.p;
	}
	BUG_ON(rest.p != at || (rest.n > 0 && rest.p[0] != '{'));
	confine(span_of(data, size));
	return 0;
}
