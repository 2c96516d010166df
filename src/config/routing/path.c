/* Reads the paths that routes match. */
#include "config/routing/internal.h"

#include "http/bytes.h"
#include "http/path.h"

enum { TEXT_MAX = 1024 };

const char *config_read_url_path(
	struct config_reader *r, const config_setting_t *s, bool raw_prefix)
{
	static const char expected[] = "a path, without query, \"..\" and \"//\"";
	const char *text = config_read_text(r, s, TEXT_MAX, expected);
	char normal[TEXT_MAX + 2];
	int n = HTTP_PATH_BAD;

	if (!text)
		return NULL;
	if (!http_is_all(span_str(text), HTTP_BYTE_TARGET)) {
		config_error_why(
			r, s, "spaces and special characters must be encoded as %XX", expected);
		return NULL;
	}
	if (raw_prefix)
		text = arena_printf(r->scratch, "%sx", text);
	if (!strchr(text, '?'))
		n = http_path_normalize(span_str(text), (uint8_t *)normal);
	if (n < 0) {
		config_error_found(r, s, expected);
		return NULL;
	}
	normal[n - raw_prefix] = '\0';
	return arena_strdup(r->arena, normal);
}
