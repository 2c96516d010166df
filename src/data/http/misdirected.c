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
