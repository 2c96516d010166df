/* Demands a proof of work from clients above a request rate. A browser gets a page whose script
 * solves a puzzle, sends the proof to the same URL in a header, receives it as a cookie and
 * reloads. The nodes keep no state about puzzles or cookies. */
#include "config-build.h"

#include "base/bug.h"
#include "data/http/origin.h"
#include "data/http/respond.h"
#include "data/io/loop.h"
#include "data/middleware/challenge_page.h"
#include "data/middleware/proof.h"
#include "data/middleware/variables.h"
#include "http/bytes.h"
#include "http/cookie.h"

#include <stdio.h>

#define COOKIE "aegislb_challenge"
#define PROOF_HEADER "Aegislb-Proof"
#define POLICY                                                                                     \
	"default-src 'none'; script-src 'unsafe-inline'; style-src 'unsafe-inline'; "              \
	"connect-src 'self'; img-src data:"

/* A request cannot make the worker verify more cookies than this. */
enum { COOKIES_MAX = 4 };

static bool has_valid_cookie(const struct middleware_call *call, const struct proof_terms *terms)
{
	const struct http_head *h = &call->x->head;
	unsigned tried = 0;

	for (unsigned i = 0; i < h->n_fields; i++) {
		struct span list = http_part(call->head, h->fields[i].value), name, value;

		if (!http_is(http_part(call->head, h->fields[i].name), "cookie"))
			continue;
		while (http_next_cookie(&list, &name, &value))
			if (span_eq(name, span_str(COOKIE)) && tried++ < COOKIES_MAX &&
				proof_is_valid(terms, value))
				return true;
	}
	return false;
}

static bool is_within_rate(const struct middleware_call *call, uint64_t *ret_wait_us)
{
	const struct config_middleware *m = call->group;
	const struct sources_limit rate = load_rate(&m->challenge.rate);
	struct loop *loop = call->x->conn->loop;
	uint64_t key;

	*ret_wait_us = 0;
	if (rate.count == 0)
		return false;
	key = request_limit_scope(call->x, m, &m->challenge.rate);
	if (m->challenge.by == CHALLENGE_BY_SOURCE)
		key += load_hash_source(loop->load, &call->x->client);
	return sources_take(load_sources_of(&loop->load->per_challenge), key ? key : 1,
		       loop_now(loop), &rate, ret_wait_us) != SOURCES_TOO_FAST;
}

/* --- responses --- */

static bool is_navigation(const struct middleware_call *call)
{
	struct span accept = request_header(call->x, call->head, span_str("Accept"));

	return call->x->request.method == HTTP_GET && accept.n > 0 &&
	       memmem(accept.p, accept.n, "text/html", strlen("text/html"));
}

static void send_page(struct http_exchange *x, const struct proof_terms *terms)
{
	struct http_local_response page = {.status = 429,
		.type = "text/html; charset=utf-8",
		.headers = {{"Cache-Control", "no-store"}, {"Content-Security-Policy", POLICY}}};
	struct wire_writer w = wire_write(x->conn->loop->scratch, LOOP_SCRATCH_BYTES);
	const char *html = (const char *)challenge_page;
	const char *mark = strstr(html, CHALLENGE_PUZZLE_MARK);
	char puzzle[PROOF_TEXT_MAX];

	BUG_ON(!mark);
	wire_put_bytes(&w, span_of(html, (size_t)(mark - html)));
	wire_put_bytes(&w, proof_puzzle(terms, puzzle));
	wire_put_bytes(&w, span_str(mark + strlen(CHALLENGE_PUZZLE_MARK)));
	BUG_ON(w.failed);
	page.body = span_of(w.start, wire_written(&w));
	middleware_claim_error_page(x); /* no error page may replace this one */
	http_respond(x, &page);
}

/* Responds with 200 and sets the valid `proof` as the cookie. An empty `proof` leaves the cookie
 * unchanged. */
static void confirm(const struct middleware_call *call, struct span proof, unsigned duration_s)
{
	char cookie[256];
	const struct http_local_response response = {.status = 200,
		.headers = {
			{"Cache-Control", "no-store"}, {"Set-Cookie", proof.p ? cookie : NULL}}};

	if (proof.p)
		snprintf(cookie, sizeof(cookie),
			COOKIE "=%.*s; Path=/; Max-Age=%u; HttpOnly; SameSite=Lax%s", (int)proof.n,
			(const char *)proof.p, duration_s,
			http_origin_is_secure(call->x, call->head) ? "; Secure" : "");
	http_respond_text(call->x, &response, NULL);
}

/* After its proof, the script sends "check" to learn whether the browser has kept the cookie. */
static void respond_to_script(
	const struct middleware_call *call, const struct proof_terms *terms, struct span proof)
{
	if (http_is(proof, "check") && has_valid_cookie(call, terms))
		confirm(call, span_of(NULL, 0), 0);
	else if (proof_is_valid(terms, proof))
		confirm(call, proof, terms->duration_s);
	else
		http_respond_too_many(call->x, END_CHALLENGED, 0);
}

static enum middleware_result on_request(const struct middleware_call *call)
{
	const struct config_middleware *m = call->group;
	const struct config_challenge *conf = &m->challenge;
	struct http_exchange *x = call->x;
	const struct proof_terms terms = {.keys = loop_snapshot(x->conn->loop)->sticky,
		.client = &x->client,
		.host = x->request.host.host,
		.now_s = (uint32_t)time(NULL),
		.duration_s = (uint32_t)(conf->duration_ms / 1000),
		.difficulty = conf->difficulty};
	struct span proof = request_header(x, call->head, span_str(PROOF_HEADER));
	uint64_t wait_us = 0;

	if (!proof.p && (addr_in_any(&x->client, conf->exempt, conf->n_exempt) ||
				(terms.keys && has_valid_cookie(call, &terms)) ||
				x->restart.is_challenge_passed || x->spread.is_counted ||
				is_within_rate(call, &wait_us)))
		return MIDDLEWARE_CONTINUE;
	x->reason = END_CHALLENGED;
	x->is_blameless =
		true; /* one page can have many refused images, so do not count them for auto_ban */
	if (terms.keys && proof.p)
		respond_to_script(call, &terms, proof);
	else if (terms.keys && is_navigation(call))
		send_page(x, &terms);
	else
		http_respond_too_many(x, END_CHALLENGED, wait_us);
	return MIDDLEWARE_RESPONDED;
}

const struct middleware_hooks challenge_hooks = {
	.on_request = on_request,
};
