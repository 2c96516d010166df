#include "control/web/dashboard.h"

#include "base/bug.h"

#include <sodium.h>
#include <stdio.h>
#include <string.h>

enum {
	HASH_SIZE =
		sodium_base64_ENCODED_LEN(crypto_hash_sha256_BYTES, sodium_base64_VARIANT_ORIGINAL)
};

/* Hashes the text between two tags of the page. */
static const char *hash_of(const char *open, const char *close, char ret[HASH_SIZE])
{
	const char *begin = strstr((const char *)dashboard_html, open);
	const char *end = begin ? strstr(begin, close) : NULL;
	uint8_t hash[crypto_hash_sha256_BYTES];

	BUG_ON(!end);
	begin += strlen(open);
	crypto_hash_sha256(hash, (const uint8_t *)begin, (size_t)(end - begin));
	return sodium_bin2base64(
		ret, HASH_SIZE, hash, sizeof(hash), sodium_base64_VARIANT_ORIGINAL);
}

/* Trusted Types make the browser refuse innerHTML and similar ways of turning text into markup. */
static const char *security_headers(void)
{
	static char headers[512]; /* only the control thread gets here */
	char script[HASH_SIZE], style[HASH_SIZE];

	if (!headers[0])
		snprintf(headers, sizeof(headers),
			"Content-Security-Policy: default-src 'none'; script-src 'sha256-%s'; "
			"style-src 'sha256-%s'; connect-src 'self'; img-src data:; "
			"frame-ancestors 'none'; base-uri 'none'; form-action 'none'; "
			"require-trusted-types-for 'script'; trusted-types 'none'\r\n"
			"X-Frame-Options: DENY\r\n",
			hash_of("<script type=\"module\">", "</script>", script),
			hash_of("<style>", "</style>", style));
	return headers;
}

void dashboard_respond(struct web_response *a)
{
	a->type = "text/html; charset=utf-8";
	a->fields = security_headers();
	textbuf_str(&a->body, (const char *)dashboard_html);
}
