#include "config-build.h"

#include "data/proxy/unread/misread.h"

#include "data/proxy/pool.h"

#include <string.h>

/* How much of a response is held back for the search. */
enum { SEARCHED_MAX = 16384 };

static bool may_reject_request_line(unsigned status)
{
	return status == 400 || status == 405 || status == 414 || status == 501 || status == 505;
}

static bool is_harmless_twice(const struct http_exchange *x)
{
	return x->proxy->replayable && http_method_is_safe(x->request.method);
}

bool misread_explains_bad_head(const struct http_exchange *x)
{
	return x->proxy->upstream->last_body.has_bytes && is_harmless_twice(x);
}

/* Tests whether the server's parser has rejected the request, so that no application has seen it. Its status line
 * then quotes an unknown method or the whole request line. Anywhere else, an application may have written the quote. */
static bool proves_rejection(struct span response, unsigned status, const uint8_t *quote)
{
	static const char version[] = " HTTP/1.";
	const uint8_t *end = response.p ? memchr(response.p, '\n', response.n) : NULL;

	return end && quote < end &&
	       (status == 501 || memmem(quote, (size_t)(end - quote), version, strlen(version)));
}

/* A chunked page comes from an application, which may take long to finish it. */
static bool lacks_page(const struct http_exchange *x, const struct http_reply *reply)
{
	size_t held = http_buffer_held(x->proxy->upstream->in).n;

	return held < SEARCHED_MAX && (reply->body.kind == HTTP_BODY_CLOSE ||
					      (reply->body.kind == HTTP_BODY_LENGTH &&
						      held - x->head.len < reply->body.length));
}

enum misread misread_judge(const struct http_exchange *x, const struct http_reply *reply)
{
	const struct http_upstream *u = x->proxy->upstream;
	struct span response = http_buffer_held(u->in);
	const uint8_t *quote;

	if (!u->last_body.has_bytes || !may_reject_request_line(reply->status))
		return MISREAD_NO;
	/* A server closes after a bad request line. An error that keeps a shared connection must not cost it. */
	if ((u->may_hold_body || !reply->keeps_alive) && is_harmless_twice(x))
		return MISREAD_REPEAT;
	quote = unread_body_find(&u->last_body, span_of(u->method, u->n_method), response);
	if (!quote)
		return u->last_body.n_tail > 0 && lacks_page(x, reply) ? MISREAD_UNKNOWN
								       : MISREAD_NO;
	return is_harmless_twice(x) || (x->proxy->replayable &&
					       proves_rejection(response, reply->status, quote))
		       ? MISREAD_REPEAT
		       : MISREAD_WITHHOLD;
}
