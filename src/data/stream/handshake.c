#include "data/stream/handshake.h"

#include "data/stream/streams.h"
#include "net/stream.h"
#include "runtime/access_record.h"
#include "runtime/route.h"
#include "tls/mtls.h"

static bool start(struct conn *c)
{
	const struct tls_listener at = {c->listener, c->pin};
	struct loop *loop = c->streams->loop;
	struct side *client = &c->side[CLIENT];

	client->tls = tls_new(
		loop, &at, conn_fd(c, CLIENT), span_of(hello_bytes(c->hello), c->hello->len));
	if (!client->tls)
		return false;
	if (c->hello->has_local)
		tls_set_local(client->tls, &c->hello->local);
	tls_readable(client->tls, client->ended || client->failed);
	c->hello->len = c->hello->raw_len = 0;
	c->opaque = true;
	counter_add(&loop->counters->listeners[c->listener].secured, 1);
	return true;
}

/* Replaces the offered protocol with the negotiated one. If there is none, an offer that a route
 * lists stays. */
static bool record_alpn(struct conn *c)
{
	struct span alpn = tls_alpn(c->side[CLIENT].tls);
	struct name_pair *offered = c->names;

	if (!offered || (alpn.n == 0 && route_by_alpn(conn_config(c), name_pair_sni(offered),
						name_pair_alpn(offered)) >= 0))
		return true;
	if (alpn.n > ACCESS_ALPN_MAX)
		alpn.n = 0;
	c->names = name_table_get(&c->streams->names, name_pair_sni(offered), alpn);
	name_table_put(&c->streams->names, offered);
	return c->names != NULL;
}

enum tls_state handshake_client(struct conn *c, enum end_reason *ret_reason)
{
	struct side *client = &c->side[CLIENT];
	enum tls_state state;

	*ret_reason = END_NO_MEMORY;
	if (!client->tls && !start(c))
		return TLS_FAILED;
	state = tls_handshake(client->tls, ret_reason);
	if (state != TLS_DONE)
		return state;
	client->readable = true; /* OpenSSL reads ahead */
	client->ready_us = conn_age_us(c);
	stream_set_nodelay(conn_fd(c, CLIENT)); /* flushes the corked session ticket */
	*ret_reason = END_NO_MEMORY;
	return record_alpn(c) ? TLS_DONE : TLS_FAILED;
}

struct span handshake_subject(const struct conn *c)
{
	const struct mtls_identity *identity = NULL;

	tls_check_host(c->side[CLIENT].tls, name_pair_sni(c->names), &identity);
	return span_str(identity ? identity->subject : "");
}
