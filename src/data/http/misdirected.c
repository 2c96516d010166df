#include "config-build.h"

#include "data/http/misdirected.h"

#include "http/bytes.h"

/* Other browsers say "like Gecko", without a version. */
static bool is_firefox(const struct http_exchange *x, struct span head)
{
	static const char engine[] = " Gecko/";

	for (unsigned i = 0; i < x->head.n_fields; i++) {
		struct span value = http_part(head, x->head.fields[i].value);

		if (http_is(http_part(head, x->head.fields[i].name), "user-agent"))
			return memmem(value.p, value.n, engine, strlen(engine)) != NULL;
	}
	return false;
}

/* Firefox retries a 421 only once, perhaps on the connection of a third host, and parallel retries
 * close each other's connections. It does not retry a POST whose stream is rejected. Over HTTP/2 and
 * HTTP/3, it retries a 408 several times, and never on the same connection (nsHttpTransaction.cpp). */
void http_refuse_misdirected(struct http_exchange *x, struct span head, const char *why)
{
	unsigned status = !x->protocol->is_http1 && is_firefox(x, head) ? 408 : 421;

	http_exchange_refuse(x, status, END_MISDIRECTED, why);
}

/* --- retiring a connection --- */

/* A browser also cancels requests when its user moves on, but those have rarely waited this long. */
enum { ABANDONED_AFTER_MS = 2000 };

/* HTTP/3 waits for a pause unless `is_urgent`, because Firefox can fail a request that it starts as a
 * GOAWAY arrives. */
static void retire(struct http_exchange *x, bool is_urgent)
{
	struct http_conn *c = x->conn;
	bool is_http3 = http_conn_is_http3(c);

	x->closes |= x->protocol->is_http1;
	if (x->protocol->is_http1 || c->loop->draining ||
		(c->is_retired && !(is_http3 && is_urgent)))
		return;
	c->is_retired = true;
	c->wants_goaway = !is_http3 || is_urgent;
	http_conn_schedule(c);
}

void http_retire(struct http_exchange *x)
{
	retire(x, false);
}

void http_retire_if_failed(struct http_exchange *x, unsigned status)
{
	/* A client that fails again has made no pause, and may never make one. */
	if (status >= 500)
		retire(x, x->conn->is_retired);
}

void http_retire_if_abandoned(struct http_exchange *x)
{
	if (x->status == 0 &&
		mono_reached(loop_now(x->conn->loop), mono_add_ms(x->started, ABANDONED_AFTER_MS)))
		retire(x, true);
}
