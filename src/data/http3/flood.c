/* Limits frames that do no useful work, which ngtcp2 1.11 and nghttp3 1.8 accept without end. Later
 * versions have limits of their own, but transport.c lifts ngtcp2's, and fields.c does not enable nghttp3's.
 *
 * HTTP/3 frames use the frame bucket of HTTP/2. QUIC frames need a larger allowance: on a lossy path
 * they arrive twice, or long before their data can be delivered. */
#include "config-build.h"

#ifdef HAVE_HTTP3
#include "data/http3/internal.h"
#include "quic/frames.h"

#include <sys/param.h>

enum {
	FREE_FRAMES = 16, /* per datagram */
	DEBT_MAX = 100000,
	FRAMES_PER_BYTE = 4, /* a frame may carry one byte, and be sent several times */
};

void http3_charge_frame(struct http3 *h3)
{
	h3->mux.guard.frames--;
}

void http3_charge_datagram(struct http3 *h3, size_t n_frames)
{
	if (n_frames > FREE_FRAMES)
		h3->frame_debt += n_frames - FREE_FRAMES;
}

/* ngtcp2 decrypts a packet before it drops a duplicate. The last 8 bytes of the nonce identify the
 * packet number (RFC 9001 5.3). The AEAD tag would not do: a client has the key, and can give
 * different packets the same tag. */
size_t http3_count_new_frames(struct http3 *h3, struct span payload, struct span nonce)
{
	size_t n_frames = quic_count_frames(payload);
	uint64_t id;

	if (n_frames <= FREE_FRAMES)
		return n_frames;
	memcpy(&id, nonce.p + nonce.n - sizeof(id), sizeof(id));
	for (size_t i = 0; i < HTTP3_CHARGED_PACKETS; i++)
		if (h3->charged[i] == id)
			return 0;
	h3->charged[h3->next_charged] = id;
	h3->next_charged = (h3->next_charged + 1) % HTTP3_CHARGED_PACKETS;
	return n_frames;
}

void http3_credit_bytes(struct http3 *h3, size_t n)
{
	h3->frame_debt -= MIN(h3->frame_debt, n * FRAMES_PER_BYTE);
}

bool http3_is_flooded(const struct http3 *h3)
{
	return h3->frame_debt > DEBT_MAX || mux_guard_tripped(&h3->mux.guard);
}
#endif
