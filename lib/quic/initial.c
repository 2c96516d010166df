#include "quic/initial.h"

#include <openssl/evp.h>
#include <sodium.h>

enum { SECRET = 32, SALT = 20, SAMPLE = 16, TAG = 16, NUMBER_MAX = 4, HANDSHAKE_HEADER = 4 };

enum frame_type {
	FRAME_PADDING = 0x00,
	FRAME_PING = 0x01,
	FRAME_ACK = 0x02,
	FRAME_ACK_ECN = 0x03,
	FRAME_CRYPTO = 0x06,
};

static void hmac(struct span key, struct span text, uint8_t ret[SECRET])
{
	crypto_auth_hmacsha256_state state;

	crypto_auth_hmacsha256_init(&state, key.p, key.n);
	crypto_auth_hmacsha256_update(&state, text.p, text.n);
	crypto_auth_hmacsha256_final(&state, ret);
}

/* HKDF-Expand-Label of RFC 8446 7.1, for at most one block and an empty context. */
static void expand(const uint8_t secret[SECRET], const char *label, uint8_t *ret, uint8_t n)
{
	uint8_t info[32], block[SECRET];
	struct wire_writer w = wire_write(info, sizeof(info));

	wire_put_u16(&w, n);
	wire_put_u8(&w, (uint8_t)(strlen("tls13 ") + strlen(label)));
	wire_put_bytes(&w, span_str("tls13 "));
	wire_put_bytes(&w, span_str(label));
	wire_put_u8(&w, 0);
	wire_put_u8(&w, 1);
	hmac(span_of(secret, SECRET), span_of(info, wire_written(&w)), block);
	memcpy(ret, block, n);
}

void quic_initial_keys(uint32_t version, struct span dcid, struct quic_initial_keys *ret)
{
	static const uint8_t salt_v1[SALT] = {0x38, 0x76, 0x2c, 0xf7, 0xf5, 0x59, 0x34, 0xb3, 0x4d,
		0x17, 0x9a, 0xe6, 0xa4, 0xc8, 0x0c, 0xad, 0xcc, 0xbb, 0x7f, 0x0a};
	static const uint8_t salt_v2[SALT] = {0x0d, 0xed, 0xe3, 0xde, 0xf7, 0x00, 0xa6, 0xdb, 0x81,
		0x93, 0x81, 0xbe, 0x6e, 0x26, 0x9d, 0xcb, 0xf9, 0xbd, 0x2e, 0xd9};
	bool v2 = version == QUIC_V2;
	uint8_t initial[SECRET], client[SECRET];

	hmac(span_of(v2 ? salt_v2 : salt_v1, SALT), dcid, initial);
	expand(initial, "client in", client, SECRET);
	expand(client, v2 ? "quicv2 key" : "quic key", ret->key, sizeof(ret->key));
	expand(client, v2 ? "quicv2 iv" : "quic iv", ret->iv, sizeof(ret->iv));
	expand(client, v2 ? "quicv2 hp" : "quic hp", ret->hp, sizeof(ret->hp));
}

/* Unmasks the header in `buf`, folds the packet number into keys->iv, and returns the header's
 * length or 0. The first packets carry their whole number. */
static size_t unprotect_header(
	EVP_CIPHER_CTX *ctx, struct quic_initial_keys *keys, uint8_t *buf, size_t number_at)
{
	uint8_t mask[2 * SAMPLE];
	size_t length;
	int n;

	if (EVP_EncryptInit_ex(ctx, EVP_aes_128_ecb(), NULL, keys->hp, NULL) != 1 ||
		EVP_EncryptUpdate(ctx, mask, &n, buf + number_at + NUMBER_MAX, SAMPLE) != 1)
		return 0;
	buf[0] ^= mask[0] & 0x0f;
	length = (buf[0] & 3u) + 1;
	for (size_t i = 0; i < length; i++) {
		buf[number_at + i] ^= mask[1 + i];
		keys->iv[sizeof(keys->iv) - length + i] ^= buf[number_at + i];
	}
	return number_at + length;
}

static bool decrypt(EVP_CIPHER_CTX *ctx, const struct quic_initial_keys *keys, uint8_t *buf,
	size_t header, size_t payload)
{
	uint8_t *tag = buf + header + payload;
	int n;

	return EVP_DecryptInit_ex(ctx, EVP_aes_128_gcm(), NULL, keys->key, keys->iv) == 1 &&
	       EVP_DecryptUpdate(ctx, NULL, &n, buf, (int)header) == 1 &&
	       EVP_DecryptUpdate(ctx, buf + header, &n, buf + header, (int)payload) == 1 &&
	       EVP_CIPHER_CTX_ctrl(ctx, EVP_CTRL_GCM_SET_TAG, TAG, tag) == 1 &&
	       EVP_DecryptFinal_ex(ctx, tag, &n) == 1;
}

bool quic_initial_open(
	const struct quic_packet *packet, uint8_t buf[QUIC_INITIAL_MAX], struct span *ret_frames)
{
	size_t size = packet->bytes.n, header;
	struct quic_initial_keys keys;
	EVP_CIPHER_CTX *ctx;
	bool ok;

	if (packet->type != QUIC_PACKET_INITIAL || size > QUIC_INITIAL_MAX ||
		size < packet->number_at + NUMBER_MAX + SAMPLE)
		return false;
	ctx = EVP_CIPHER_CTX_new();
	if (!ctx)
		return false;
	quic_initial_keys(packet->version, packet->dcid, &keys);
	memcpy(buf, packet->bytes.p, size);
	header = unprotect_header(ctx, &keys, buf, packet->number_at);
	*ret_frames = span_of(buf + header, size - header - TAG);
	ok = header > 0 && decrypt(ctx, &keys, buf, header, ret_frames->n);
	EVP_CIPHER_CTX_free(ctx);
	return ok;
}

void quic_hello_init(struct quic_hello *h)
{
	h->contiguous = 0;
	memset(h->received, 0, sizeof(h->received));
}

static bool has_byte(const struct quic_hello *h, size_t at)
{
	return h->received[at / 8] >> at % 8 & 1;
}

static enum quic_hello_status add_crypto(struct quic_hello *h, struct wire_reader *r)
{
	uint64_t offset = quic_read_varint(r), length = quic_read_varint(r);
	uint8_t *message = h->record + QUIC_RECORD_HEADER;

	if (r->failed || length > wire_left(r))
		return QUIC_HELLO_MALFORMED;
	if (offset + length > QUIC_HELLO_MAX)
		return QUIC_HELLO_TOO_LARGE;
	for (size_t at = (size_t)offset; at < offset + length; at++) {
		uint8_t byte = wire_u8(r);

		if (has_byte(h, at) && message[at] != byte)
			return QUIC_HELLO_MALFORMED;
		message[at] = byte;
		h->received[at / 8] |= (uint8_t)(1u << at % 8);
	}
	return QUIC_HELLO_MORE;
}

static void skip_ack(struct wire_reader *r, bool has_ecn)
{
	uint64_t fields;

	quic_read_varint(r); /* largest acknowledged */
	quic_read_varint(r); /* delay */
	fields = 2 * quic_read_varint(r) + (has_ecn ? 4 : 1);
	while (fields-- > 0 && !r->failed)
		quic_read_varint(r);
}

static enum quic_hello_status finish(struct quic_hello *h, struct span *ret_record)
{
	const uint8_t *message = h->record + QUIC_RECORD_HEADER;
	struct wire_writer w = wire_write(h->record, QUIC_RECORD_HEADER);
	size_t size;

	while (h->contiguous < QUIC_HELLO_MAX && has_byte(h, h->contiguous))
		h->contiguous++;
	if (h->contiguous < HANDSHAKE_HEADER)
		return QUIC_HELLO_MORE;
	size = HANDSHAKE_HEADER + (size_t)(message[1] << 16 | message[2] << 8 | message[3]);
	if (size > QUIC_HELLO_MAX)
		return QUIC_HELLO_TOO_LARGE;
	if (h->contiguous < size)
		return QUIC_HELLO_MORE;
	wire_put_u8(&w, 22); /* a handshake record */
	wire_put_u16(&w, 0x0303);
	wire_put_u16(&w, (uint16_t)size);
	*ret_record = span_of(h->record, QUIC_RECORD_HEADER + size);
	return QUIC_HELLO_DONE;
}

enum quic_hello_status quic_hello_add(
	struct quic_hello *h, struct span frames, struct span *ret_record)
{
	struct wire_reader r = wire_read(frames);
	enum quic_hello_status status = QUIC_HELLO_MORE;

	while (status == QUIC_HELLO_MORE && !r.failed && wire_left(&r) > 0) {
		uint8_t type = wire_u8(&r);

		if (type == FRAME_CRYPTO)
			status = add_crypto(h, &r);
		else if (type == FRAME_ACK || type == FRAME_ACK_ECN)
			skip_ack(&r, type == FRAME_ACK_ECN);
		else if (type != FRAME_PADDING && type != FRAME_PING)
			status = QUIC_HELLO_MALFORMED;
	}
	if (r.failed)
		return QUIC_HELLO_MALFORMED;
	return status == QUIC_HELLO_MORE ? finish(h, ret_record) : status;
}
