#include "ctl/cluster/token.h"

#include "base/wire.h"
#include "net/addr.h"
#include "revision/revision.h"

#include <ctype.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>

#define NAME "aegislb"
#define PREFIX_LENGTH (sizeof(NAME "1-") - 1)
#define BLANKS " \t\r\n"
#define VARIANT sodium_base64_VARIANT_URLSAFE_NO_PADDING

enum { CHECK_BYTES = 4, BYTES_MAX = TOKEN_FIELDS * (2 + TOKEN_FIELD_SIZE) + CHECK_BYTES };

bool token_is_address(enum token_field field, const char *text)
{
	size_t n = strcspn(text, "/");
	char ip[ADDR_TEXT_MAX], *end;
	unsigned long bits;
	struct addr a;

	snprintf(ip, sizeof(ip), "%.*s", (int)n, text);
	if (text[strspn(text, "0123456789abcdefABCDEF.:/")] || n >= sizeof(ip) ||
		!addr_parse_ip(ip, &a) || addr_is_any(&a))
		return false;
	if (field == TOKEN_PEERS || !text[n])
		return field == TOKEN_PEERS && !text[n];
	bits = strtoul(text + n + 1, &end, 10);
	return !*end && bits > 0 && bits <= (a.family == AF_INET ? 32 : 128);
}

static struct span check_of(
	const uint8_t *bytes, size_t n, uint8_t hash[crypto_generichash_BYTES_MIN])
{
	crypto_generichash(hash, crypto_generichash_BYTES_MIN, bytes, n, NULL, 0);
	return span_of(hash, CHECK_BYTES);
}

/* Returns the format that the start of the text names, or 0. */
static int format_of(const char *text)
{
	const char *p = text_starts(text, NAME) ? text + strlen(NAME) : "";

	return p[0] >= '1' && p[0] <= '3' && p[1] == '-' ? p[0] - '0' : 0;
}

static int count_fields(int format)
{
	return format == 1 ? TOKEN_SHARED : format == 2 ? TOKEN_LAYOUT : TOKEN_FIELDS;
}

const char *token_encode(const struct token *t, char buf[TOKEN_TEXT_SIZE])
{
	uint8_t bytes[BYTES_MAX], hash[crypto_generichash_BYTES_MIN];
	struct wire_writer w = wire_write(bytes, sizeof(bytes));
	int format = t->fields[TOKEN_LAYOUT][0] ? 3 : 2;

	for (int i = 0; i < count_fields(format); i++) {
		wire_put_u16(&w, (uint16_t)strlen(t->fields[i]));
		wire_put_bytes(&w, span_str(t->fields[i]));
	}
	wire_put_bytes(&w, check_of(bytes, wire_written(&w), hash));
	sodium_bin2base64(buf + sprintf(buf, NAME "%d-", format), TOKEN_TEXT_SIZE - PREFIX_LENGTH,
		bytes, wire_written(&w), VARIANT);
	return buf;
}

static bool is_admin_key(const char *text)
{
	struct admin_key key;
	bool is_valid = !admin_key_parse(span_str(text), &key);

	sodium_memzero(&key, sizeof(key));
	return is_valid;
}

static bool is_valid_field(enum token_field field, const char *text)
{
	char copy[TOKEN_FIELD_SIZE], *rest = copy;
	struct seal_ring *ring;
	bool is_valid;

	if (field == TOKEN_PROFILE)
		return strlen(text) < 16 && !text[strspn(text, "abcdefghijklmnopqrstuvwxyz")];
	if (field == TOKEN_HOSTS || field == TOKEN_PRIVATE_HOSTS)
		return !text[strspn(text, TOKEN_HOST_CHARACTERS " ")];
	if (!text[0])
		return field != TOKEN_PEERS && field != TOKEN_KEYS;
	if (field == TOKEN_SHARED)
		return revision_is_name(text);
	if (field == TOKEN_ADMIN_KEY)
		return is_admin_key(text);
	if (field == TOKEN_KEYS || field == TOKEN_TLS_KEYS) {
		ring = seal_ring_parse(span_str(text), "", copy, sizeof(copy));
		is_valid = ring != NULL;
		seal_ring_free(ring);
		return is_valid;
	}
	snprintf(copy, sizeof(copy), "%s", text);
	while (rest)
		if (!token_is_address(field, strsep(&rest, " ")))
			return false;
	return true;
}

const char *token_decode(const char *text, struct token *ret)
{
	static const char damaged[] = "the token is incomplete or mistyped; copy all of it again";
	static const char newer[] =
		"the token is mistyped, or needs a newer aegislb on this machine";
	uint8_t bytes[BYTES_MAX], hash[crypto_generichash_BYTES_MIN];
	struct wire_reader r;
	int format;
	size_t n;

	text += strspn(text, BLANKS);
	format = format_of(text);
	if (format == 0)
		return strncmp(text, NAME, strlen(NAME)) == 0 &&
				       strspn(text + strlen(NAME), "23456789") > 0
			       ? newer
			       : "this is not a whole token, which starts with " NAME "1-, " NAME
				 "2- or " NAME "3-";
	text += PREFIX_LENGTH;
	if (sodium_base642bin(bytes, sizeof(bytes), text, strlen(text), BLANKS, &n, NULL, VARIANT) <
			0 ||
		n < CHECK_BYTES)
		return damaged;
	n -= CHECK_BYTES;
	if (!span_eq(check_of(bytes, n, hash), span_of(bytes + n, CHECK_BYTES)))
		return damaged;
	r = wire_read(span_of(bytes, n));
	for (int i = 0; i < TOKEN_ALL_FIELDS; i++) {
		bool is_absent = i >= count_fields(format) ||
				 (format == 1 && i == TOKEN_PROFILE && wire_left(&r) == 0);
		struct span field = wire_bytes(&r, is_absent ? 0 : wire_u16(&r));

		if (r.failed || field.n >= TOKEN_FIELD_SIZE)
			return newer; /* the checksum is right, but the layout is unknown */
		snprintf(ret->fields[i], TOKEN_FIELD_SIZE, "%.*s", (int)field.n,
			(const char *)field.p);
		if (i == TOKEN_LAYOUT && format == 3 && strcmp(ret->fields[i], TOKEN_PLACES) != 0)
			return newer;
		if (i != TOKEN_LAYOUT && !is_valid_field(i, ret->fields[i]))
			return "the token has an invalid address or key; make a new one with "
			       "\"aegisctl cluster token\"";
	}
	return wire_left(&r) > 0 ? newer : NULL;
}

static const char *find_prefix(const char *text)
{
	while ((text = strstr(text, NAME)) && format_of(text) == 0)
		text++;
	return text;
}

const char *token_decode_pasted(const char *text, struct token *ret)
{
	const char *start = find_prefix(text), *error;
	char words[TOKEN_TEXT_SIZE], *blank;
	size_t n = 0;

	if (!start)
		return token_decode(text, ret);
	if (find_prefix(start + 1))
		return "found more than one token; give only the one for this machine's role";
	/* A wrapped token may have a backslash, or the ">" of a quotation, between its parts. */
	for (; *start && *start != '#' && n + 1 < sizeof(words); start++)
		words[n++] = (char)(isalnum((unsigned char)*start) || strchr("-_", *start) ? *start
											   : ' ');
	words[n] = '\0';
	/* The checksum tells where the token ends. */
	error = token_decode(words, ret);
	while (error && (blank = strrchr(words, ' '))) {
		*blank = '\0';
		if (!token_decode(words, ret))
			error = NULL;
	}
	sodium_memzero(words, sizeof(words));
	return error;
}
