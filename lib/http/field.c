#include "http/field.h"

#include "http/bytes.h"

enum { NAME_MAX_LEN = 25 };

/* The known header names, indexed by length, so that a lookup compares at most four. */
static const struct known {
	const char *name; /* NULL in unused entries */
	enum http_field_id id;
} known[NAME_MAX_LEN + 1][4] = {
	[2] = {{"te", HTTP_TE}},
	[4] = {{"date", HTTP_DATE}, {"host", HTTP_HOST}},
	[6] = {{"cookie", HTTP_COOKIE}, {"expect", HTTP_EXPECT}},
	[7] = {{"trailer", HTTP_TRAILER}, {"upgrade", HTTP_UPGRADE}},
	[9] = {{"forwarded", HTTP_FORWARDED}, {"x-real-ip", HTTP_X_REAL_IP}},
	[10] = {{"connection", HTTP_CONNECTION}, {"keep-alive", HTTP_KEEP_ALIVE},
		{"user-agent", HTTP_USER_AGENT}},
	[12] = {{"content-type", HTTP_CONTENT_TYPE}, {"x-request-id", HTTP_X_REQUEST_ID}},
	[13] = {{"authorization", HTTP_AUTHORIZATION}},
	[14] = {{"content-length", HTTP_CONTENT_LENGTH}, {"http2-settings", HTTP_HTTP2_SETTINGS}},
	[15] = {{"accept-encoding", HTTP_ACCEPT_ENCODING},
		{"x-forwarded-for", HTTP_X_FORWARDED_FOR}},
	[16] = {{"content-encoding", HTTP_CONTENT_ENCODING},
		{"proxy-connection", HTTP_PROXY_CONNECTION},
		{"x-forwarded-host", HTTP_X_FORWARDED_HOST},
		{"x-forwarded-port", HTTP_X_FORWARDED_PORT}},
	[17] = {{"transfer-encoding", HTTP_TRANSFER_ENCODING},
		{"x-forwarded-proto", HTTP_X_FORWARDED_PROTO}},
	[25] = {{"strict-transport-security", HTTP_STRICT_TRANSPORT_SECURITY}},
};

/* Compares eight bytes with lowercase letters, digits and '-'. Only letters have bit 0x40. */
static inline bool is_same_word(const uint8_t *p, const char *lowercase)
{
	uint64_t bytes, wanted;

	memcpy(&bytes, p, sizeof(bytes));
	memcpy(&wanted, lowercase, sizeof(wanted));
	return (bytes | (wanted & UINT64_C(0x4040404040404040)) >> 1) == wanted;
}

static inline bool is_known(struct span name, const char *known_name)
{
	size_t last = name.n - sizeof(uint64_t);

	if (name.n < sizeof(uint64_t))
		return http_same(name, span_of(known_name, name.n));
	for (size_t at = 0; at < last; at += sizeof(uint64_t))
		if (!is_same_word(name.p + at, known_name + at))
			return false;
	return is_same_word(name.p + last, known_name + last);
}

enum http_field_id http_field_id(struct span name)
{
	const struct known *k;

	if (name.n == 0 || name.n > NAME_MAX_LEN)
		return HTTP_OTHER;
	k = known[name.n];
	for (unsigned i = 0; i < 4 && k[i].name; i++)
		if ((name.p[0] | 0x20) == k[i].name[0] && is_known(name, k[i].name))
			return k[i].id;
	return HTTP_OTHER;
}

bool http_field_is_of_connection(enum http_field_id id)
{
	return id == HTTP_CONNECTION || id == HTTP_KEEP_ALIVE || id == HTTP_PROXY_CONNECTION ||
	       id == HTTP_TRANSFER_ENCODING || id == HTTP_UPGRADE;
}

/*
 * Folds a header name's byte as CGI servers do. PHP turns '-' and '.' into '_', and lighttpd does
 * so with every byte that is not a letter or digit.
 */
static uint8_t plain(uint8_t c)
{
	uint8_t lower = http_lower(c);

	return (lower >= 'a' && lower <= 'z') || (c >= '0' && c <= '9') ? lower : '-';
}

bool http_field_is_disguised(struct span name)
{
	const struct known *k = known[name.n <= NAME_MAX_LEN ? name.n : 0];

	/* Every known name starts and ends with a letter. */
	for (unsigned i = 0; i < 4 && k[i].name; i++)
		if ((name.p[0] | 0x20) == k[i].name[0] &&
			(name.p[name.n - 1] | 0x20) == k[i].name[name.n - 1] &&
			http_field_same(name, span_of(k[i].name, name.n)))
			return !is_known(name, k[i].name);
	return false;
}

bool http_field_is_forwarding(struct span name)
{
	const struct span prefix = span_str("x-forwarded-");

	return (name.n > prefix.n && http_field_same(span_of(name.p, prefix.n), prefix)) ||
	       http_field_same(name, span_str("forwarded")) ||
	       http_field_same(name, span_str("x-real-ip"));
}

bool http_field_same(struct span a, struct span b)
{
	if (a.n != b.n)
		return false;
	for (size_t i = 0; i < a.n; i++)
		if (plain(a.p[i]) != plain(b.p[i]))
			return false;
	return true;
}

static inline void respell_prefix(uint8_t *name, size_t n, const char *from, const char *to)
{
	struct span usual = span_str(to);

	if (n >= usual.n && memcmp(name, from, usual.n) == 0)
		memcpy(name, usual.p, usual.n);
}

void http_field_capitalize(uint8_t *name, size_t n)
{
	for (size_t i = 0; i < n; i++) {
		if (name[i] >= 'a' && name[i] <= 'z')
			name[i] -= 'a' - 'A';
		while (i < n && name[i] != '-')
			i++;
	}
	respell_prefix(name, n, "Sec-Websocket-", "Sec-WebSocket-");
	respell_prefix(name, n, "Content-Md5", "Content-MD5");
	respell_prefix(name, n, "Soapaction", "SOAPAction");
}
