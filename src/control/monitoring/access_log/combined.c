#include "control/monitoring/access_log/combined.h"

#include "base/hostname.h"
#include "http/authority.h"
#include "http/query.h"

#include <time.h>

/* Limits on a field after escaping. GoAccess reads the rest of a line of over 4,096 bytes as another line. */
enum { PATH_BYTES = 1536, FIELD_BYTES = 512 };

/* Readers reject a status outside 100 to 599. nginx too logs 499 if there was no response, and higher codes count
 * as 5xx (RFC 9110 15). */
static unsigned valid_status(unsigned status)
{
	if (status == 0)
		return 499;
	return status < 600 ? status : 500;
}

/* Writes a client's text, or "-". Like the other formats, it escapes quotes, backslashes and bytes outside printable
 * ASCII. `also` has the further bytes to escape. */
static void put_escaped(struct textbuf *out, struct span text, const char *also, size_t max)
{
	size_t end = out->len + max;

	if (text.n == 0)
		textbuf_char(out, '-');
	for (const uint8_t *c = text.p; c != span_end(text) && out->len < end; c++) {
		if (*c < ' ' || *c > '~' || *c == '"' || *c == '\\' || strchr(also, *c))
			textbuf_fmt(out, "\\x%02x", *c);
		else
			textbuf_char(out, (char)*c);
	}
}

/* Readers end the host at its first colon, so an IPv6 address is left out like an invalid name. */
static void put_host(struct textbuf *out, const struct access_record *r, struct span authority)
{
	struct http_authority a;
	char host[HOSTNAME_SIZE];
	bool is_valid = http_authority_parse(authority, &a);

	textbuf_str(out, is_valid && hostname_normalize(a.host, host) > 0 ? host : "-");
	textbuf_char(out, ':');
	textbuf_u64(out, is_valid && a.port ? a.port : r->is_secure ? 443 : 80);
}

static void put_time(struct textbuf *out, uint64_t wall_us)
{
	time_t seconds = (time_t)(wall_us / 1000000);
	char text[64];
	struct tm tm;

	gmtime_r(&seconds, &tm);
	textbuf_span(
		out, span_of(text, strftime(text, sizeof(text), "[%d/%b/%Y:%H:%M:%S +0000]", &tm)));
}

static void put_request(
	struct textbuf *out, const struct access_record *r, const struct access_texts *t)
{
	uint8_t masked[HTTP_MASKED_SIZE(ACCESS_PATH_MAX)];

	if (r->version == ACCESS_HTTP_NONE) {
		textbuf_char(out, '-');
		return;
	}
	put_escaped(out, t->method, " ", FIELD_BYTES);
	textbuf_char(out, ' ');
	put_escaped(out, http_query_mask(t->path, ACCESS_PATH_MAX, masked), " ", PATH_BYTES);
	textbuf_str(out, " HTTP/");
	textbuf_str(out, access_version_name(r));
}

/* The format cannot mark a forwarded request, which would therefore count twice in the logs of a cluster. */
static bool is_visitors_request(const struct access_record *r)
{
	return r->version != ACCESS_PASSTHROUGH && !r->is_from_peer &&
	       (r->version != ACCESS_HTTP_NONE || r->status != 0);
}

bool access_combined_format(struct textbuf *out, const struct access_record *r)
{
	struct access_texts t = access_texts_of(r);
	uint8_t masked[HTTP_MASKED_SIZE(ACCESS_REFERER_MAX)];
	char client[ADDR_TEXT_MAX];

	if (!is_visitors_request(r))
		return false;
	textbuf_clear(out);
	put_host(out, r, t.name);
	textbuf_char(out, ' ');
	textbuf_str(out, addr_format_ip(&r->client, client));
	textbuf_str(out, " - ");
	put_escaped(
		out, t.user, " [", FIELD_BYTES); /* readers take the first bracket for the time */
	textbuf_char(out, ' ');
	put_time(out, r->end_wall_us);
	textbuf_str(out, " \"");
	put_request(out, r, &t);
	textbuf_str(out, "\" ");
	textbuf_u64(out, valid_status(r->status));
	textbuf_char(out, ' ');
	textbuf_u64(out, r->bytes_out);
	textbuf_str(out, " \"");
	put_escaped(out, http_query_mask(t.referer, ACCESS_REFERER_MAX, masked), " ", FIELD_BYTES);
	textbuf_str(out, "\" \"");
	/* Only this field keeps its spaces. With "=" too, it could imitate the event by which fail2ban bans an address,
	 * in a journal that has both logs. */
	put_escaped(out, t.agent, "=", FIELD_BYTES);
	textbuf_char(out, '"');
	return !out->failed;
}
