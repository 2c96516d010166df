#include "config/middleware/response.h"

#include "http/bytes.h"

enum { TEXT_MAX = 1024 };

void config_read_redirect_status(struct config_reader *r, const config_setting_t *s, void *to)
{
	long long n = config_integer(s);
	uint16_t status = (uint16_t)n;

	if (n == 301 || n == 302 || n == 303 || n == 307 || n == 308)
		memcpy(to, &status, sizeof(status));
	else
		config_error_found(r, s, "301, 302, 303, 307 or 308");
}

void config_read_respond_status(struct config_reader *r, const config_setting_t *s, void *to)
{
	long long n = config_integer(s);
	uint16_t status = (uint16_t)n;

	if (n >= 200 && n <= 599 && n != 204 && n != 304)
		memcpy(to, &status, sizeof(status));
	else
		config_error_found(r, s, "an integer from 200 to 599, except 204 and 304");
}

void config_read_media_type(struct config_reader *r, const config_setting_t *s, void *to)
{
	static const char expected[] = "a media type such as \"text/plain\"";
	const char *text = config_read_text(r, s, TEXT_MAX, expected);

	if (text && text[0] && http_is_text(span_str(text)))
		memcpy(to, &text, sizeof(text));
	else if (text)
		config_error_found(r, s, expected);
}
