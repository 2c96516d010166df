#include "health/mysql.h"

#include "base/wire.h"

#include <stdio.h>

enum { HEADER = 4, PACKETS_MAX = 6, PROTOCOL_VERSION = 10, COM_QUIT = 1, UTF8 = 33 };
enum { PACKET_OK = 0x00, PACKET_AUTH_SWITCH = 0xfe, PACKET_ERROR = 0xff };
enum {
	ED25519_SIGNATURE = 64,
	TLS_REQUIRED = 3159,
	CAPABILITY_SSL = 0x08 /* in the second byte */
};

static const uint8_t zeros[ED25519_SIGNATURE];

static const struct {
	unsigned code;
	const char *text;
	bool is_login; /* concerns the account, not the server's health */
} errors[] = {
	{1040, "too many connections", false},
	{1045, "access denied", true},
	{1053, "the server is shutting down", false},
	{1129, "this node is blocked; run FLUSH HOSTS", false},
	{1130, "no account may connect from this node", false},
	{1251, "unsupported authentication method", true},
	{1524, "the account's authentication plugin is not loaded", true},
	{1698, "access denied", true},
	{3118, "the account is locked", true},
	{TLS_REQUIRED, "the server requires TLS", true},
	{4151, "the account is locked", true},
};

static enum mysql_status finish(struct mysql_step *ret, enum mysql_status status, const char *cause)
{
	snprintf(ret->cause, sizeof(ret->cause), "%s", cause);
	return status;
}

static struct wire_writer begin_reply(struct mysql_step *ret)
{
	return wire_write(ret->reply + HEADER, sizeof(ret->reply) - HEADER);
}

static void end_reply(struct mysql_step *ret, const struct wire_writer *w, unsigned sequence)
{
	memcpy(ret->reply, (uint8_t[]){(uint8_t)wire_written(w), 0, 0, (uint8_t)sequence}, HEADER);
	ret->reply_n = HEADER + wire_written(w);
}

static void put_string(struct wire_writer *w, const char *text)
{
	wire_put_bytes(w, span_of(text, strlen(text) + 1));
}

static void put_capabilities(struct wire_writer *w, bool tls)
{
	/* Little-endian: LONG_PASSWORD, PROTOCOL_41, SECURE_CONNECTION and PLUGIN_AUTH, and then a
	 * packet limit of 16 MiB. */
	const uint8_t start[] = {
		0x01, tls ? 0x82 | CAPABILITY_SSL : 0x82, 0x08, 0x00, 0, 0, 0, 1, UTF8};

	wire_put_bytes(w, span_of(start, sizeof(start)));
	wire_put_bytes(w, span_of(zeros, 23));
}

static void put_login(struct wire_writer *w, const char *user, bool tls)
{
	put_capabilities(w, tls);
	put_string(w, user ? user : "aegislb");
	wire_put_u8(w, 0); /* the length of the password */
	put_string(w, "mysql_native_password");
}

/* Writes an empty password for the method that the server has asked for. A reply of the wrong
 * length would count as a broken handshake. For an unknown user, the server picks any method. */
static void put_password(struct wire_writer *w, struct span request)
{
	const uint8_t *end = memchr(request.p, 0, request.n);
	struct span method = span_of(request.p, end ? (size_t)(end - request.p) : request.n);

	if (span_eq(method, span_str("client_ed25519")))
		wire_put_bytes(w, span_of(zeros, ED25519_SIGNATURE));
	else if (!span_eq(method, span_str("mysql_native_password")))
		wire_put_u8(w, 0);
}

/* The capabilities follow the version string, the connection ID and 9 further bytes. */
static bool offers_tls(struct span greeting)
{
	size_t at = strnlen((const char *)greeting.p, greeting.n) + 1 + 4 + 9 + 1;

	return at < greeting.n && (greeting.p[at] & CAPABILITY_SSL);
}

static enum mysql_status read_error(struct mysql_login *l, struct span body, struct mysql_step *ret)
{
	unsigned code = body.n >= 2 ? body.p[0] | (unsigned)body.p[1] << 8 : 0;

	l->needs_tls |= code == TLS_REQUIRED;
	for (size_t i = 0; i < sizeof(errors) / sizeof(errors[0]); i++) {
		if (errors[i].code != code)
			continue;
		if (errors[i].is_login && !l->user && l->packets > 1)
			return finish(ret, MYSQL_PASSED, "MySQL handshake done");
		snprintf(
			ret->cause, sizeof(ret->cause), "MySQL error %u: %s", code, errors[i].text);
		return MYSQL_REFUSED;
	}
	snprintf(ret->cause, sizeof(ret->cause), "MySQL error %u", code);
	return MYSQL_REFUSED;
}

enum mysql_status mysql_login_read(struct mysql_login *l, struct span in, struct mysql_step *ret)
{
	struct wire_writer w;
	struct span body;
	size_t n;

	*ret = (struct mysql_step){0};
	if (in.n < HEADER)
		return MYSQL_MORE;
	n = in.p[0] | (size_t)in.p[1] << 8 | (size_t)in.p[2] << 16;
	if (n == 0 || n > MYSQL_PACKET_MAX - HEADER)
		return finish(ret, MYSQL_MALFORMED, "not a MySQL packet");
	if (in.n < HEADER + n)
		return MYSQL_MORE;
	ret->consumed = HEADER + n;
	body = span_of(in.p + HEADER + 1, n - 1);
	w = begin_reply(ret);
	l->packets++;
	if (in.p[HEADER] == PACKET_ERROR)
		return read_error(l, body, ret);
	if (l->packets == 1 && in.p[HEADER] != PROTOCOL_VERSION)
		return finish(ret, MYSQL_MALFORMED, "not a MySQL greeting");
	if (in.p[HEADER] == PACKET_OK) {
		wire_put_u8(&w, COM_QUIT);
		end_reply(ret, &w, 0);
		return finish(ret, MYSQL_PASSED, "MySQL login done");
	}
	if (l->packets >= PACKETS_MAX)
		return finish(ret, MYSQL_MALFORMED, "the MySQL login does not end");
	if (l->packets == 1 && l->needs_tls && offers_tls(body)) {
		put_capabilities(&w, true);
		end_reply(ret, &w, 1);
		return MYSQL_START_TLS;
	}
	if (l->packets == 1)
		put_login(&w, l->user, false);
	else if (in.p[HEADER] == PACKET_AUTH_SWITCH)
		put_password(&w, body);
	else
		wire_put_u8(&w, 0); /* a further prompt, as from PAM */
	end_reply(ret, &w, in.p[3] + 1U);
	return MYSQL_CONTINUE;
}

void mysql_login_resume(const struct mysql_login *l, struct mysql_step *ret)
{
	struct wire_writer w = begin_reply(ret);

	put_login(&w, l->user, true);
	end_reply(ret, &w, 2);
}
