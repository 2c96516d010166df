#include "http/rewrite.h"

#include "http/bytes.h"
#include "http/path.h"

size_t http_encode_byte(uint8_t byte, uint8_t out[3])
{
	static const uint8_t hex[] = "0123456789ABCDEF";
	uint8_t lower = http_lower(byte);

	if ((lower >= 'a' && lower <= 'z') || (byte != 0 && strchr("0123456789-._~", byte))) {
		out[0] = byte;
		return 1;
	}
	out[0] = '%';
	out[1] = hex[byte >> 4];
	out[2] = hex[byte & 15];
	return 3;
}

/* Resolves a final "." or ".." segment and returns the new length. */
static size_t resolve_dots(const uint8_t *path, size_t n)
{
	if (n >= 2 && memcmp(path + n - 2, "/.", 2) == 0)
		return n - 1;
	if (n < 3 || memcmp(path + n - 3, "/..", 3) != 0)
		return n;
	n -= 3;
	while (n > 0 && path[n - 1] != '/')
		n--;
	return n > 0 ? n : 1;
}

/* Decoding must not turn a stray '%' into an escape, as it would in "%%36%31". */
static bool follows_percent(const uint8_t *path, size_t n)
{
	return path[n - 1] == '%' || (n >= 2 && path[n - 2] == '%');
}

size_t http_path_clean(struct span path, uint8_t *out)
{
	size_t n = 0;

	out[n++] = '/';
	for (size_t i = 1; i < path.n; i++) {
		int byte = http_path_escape(path, i);

		if (byte != HTTP_PATH_BAD && !follows_percent(out, n)) {
			n += http_encode_byte((uint8_t)byte, out + n);
			i += 2;
			continue;
		}
		if (path.p[i] == '/')
			n = resolve_dots(out, n);
		if (path.p[i] != '/' || out[n - 1] != '/')
			out[n++] = path.p[i];
	}
	return resolve_dots(out, n);
}

bool http_path_climbs(struct span path)
{
	size_t length = 0, dots = 0; /* of the current segment */

	if (http_path_is_plain(path) && (path.n == 0 || path.p[0] != '.'))
		return false;
	for (size_t i = 0; i < path.n; i++) {
		int byte = http_path_escape(path, i);
		bool separates;

		if (byte == HTTP_PATH_BAD)
			byte = path.p[i];
		else
			i += 2;
		separates = byte == '/' || byte == '\\';
		if ((separates || byte == ';') && length == 2 && dots == 2)
			return true;
		length = separates ? 0 : length + 1;
		dots = separates ? 0 : dots + (byte == '.');
	}
	return length == 2 && dots == 2;
}
