#include "data/middleware/preflight.h"

#include "data/io/failure_report.h"
#include "data/middleware/variables.h"
#include "http/bytes.h"

enum { NAME_MAX_BYTES = 64, NAMES_EXAMINED_MAX = 64 };

/* One of the two things that a preflight asks for. */
struct question {
	const char *key, *short_key, *label, *response_header;
	bool (*is_same)(struct span a, struct span b);
};

static const struct question methods = {FAILURE_KEY_CORS_METHODS, "methods",
	"accesscontrolallowmethods", "Access-Control-Allow-Methods", span_eq};
static const struct question headers = {FAILURE_KEY_CORS_HEADERS, "headers",
	"accesscontrolallowheaders", "Access-Control-Allow-Headers", http_same};

/* Operators copy the names into their file, so a client must not get "*" or other punctuation there. */
static bool is_ordinary_name(struct span name)
{
	for (size_t i = 0; i < name.n; i++) {
		uint8_t c = http_lower(name.p[i]);

		if (!(c >= 'a' && c <= 'z') && !(c >= '0' && c <= '9') && c != '-' && c != '_')
			return false;
	}
	return name.n <= NAME_MAX_BYTES;
}

/* "*" does not count for a request with credentials, but a preflight does not announce those. */
static bool is_allowed(const struct question *q, struct span allowed, struct span name)
{
	struct span word;

	while (http_next_word(&allowed, &word))
		if (q->is_same(word, name) || http_is(word, "*"))
			return true;
	return false;
}

static void put_name(struct wire_writer *w, bool is_first, struct span name)
{
	wire_put_text(w, is_first ? "\"" : ", \"");
	wire_put_bytes(w, name);
	wire_put_text(w, "\"");
}

/* Writes the wanted names that are not allowed. Returns false if some did not fit. */
static bool put_missing(
	struct wire_writer *w, const struct question *q, struct span allowed, struct span wanted)
{
	struct span name;

	for (unsigned i = 0; i < NAMES_EXAMINED_MAX && http_next_word(&wanted, &name); i++) {
		if (!is_ordinary_name(name) || is_allowed(q, allowed, name))
			continue;
		if (wire_room(w) < name.n + strlen(", \"\""))
			return false;
		put_name(w, wire_written(w) == 0, name);
	}
	return true;
}

/* Returns the key's line with the missing names added, or no clue if that is too long. */
static struct failure_clue line_of(
	const struct question *q, struct span allowed, const char *missing)
{
	struct failure_clue clue = failure_clue(CLUE_CORS_LINE, "");
	struct wire_writer w = wire_write(clue.text, sizeof(clue.text) - 1);
	struct span name;

	wire_put_text(&w, q->short_key);
	wire_put_text(&w, " = [");
	while (http_next_word(&allowed, &name)) {
		put_name(&w, true, name);
		wire_put_text(&w, ", ");
	}
	wire_put_text(&w, missing);
	wire_put_text(&w, "];");
	if (w.failed)
		return (struct failure_clue){0};
	return clue;
}

/* Tests whether the route's own header edits decide what the browser sees. */
static bool sets_header(const struct failure_facts *facts, const char *name)
{
	const struct config_middleware *groups[CONFIG_CHAIN_MAX];
	size_t n = config_middleware_chain(facts->listener, facts->route, groups);

	for (size_t i = 0; i < n; i++)
		for (size_t k = 0; k < groups[i]->headers.n_response_set; k++)
			if (http_same(span_str(groups[i]->headers.response_set[k].name),
				    span_str(name)))
				return true;
	return false;
}

static void report(
	struct http_exchange *x, const struct question *q, const char *list, struct span wanted)
{
	const struct config_listener *l = http_exchange_listener(x);
	struct span allowed = span_str(list ? list : "");
	char missing[sizeof(((struct failure *)0)->detail)] = "";
	struct wire_writer w = wire_write(missing, sizeof(missing) - 1);
	bool is_complete = put_missing(&w, q, allowed, wanted);
	struct failure_facts facts = {.reason = END_ANSWERED,
		.status = 200,
		.host = span_of(x->log.bytes, x->log.host_len),
		.client = &x->client,
		.listener = l,
		.route = x->route >= 0 ? &l->routes[x->route] : NULL,
		.key = q->key,
		.detail = missing};

	if (!missing[0] || sets_header(&facts, q->response_header))
		return;
	if (facts.route && facts.route->container)
		facts.clue = failure_clue(CLUE_CORS_LABEL, q->label);
	else if (is_complete)
		facts.clue = line_of(q, allowed, missing);
	failure_report_add(x->conn->loop, &facts);
}

static bool is_always_allowed(struct span method)
{
	return span_eq(method, span_str("GET")) || span_eq(method, span_str("HEAD")) ||
	       span_eq(method, span_str("POST"));
}

void preflight_report_refusals(
	struct http_exchange *x, struct span head, const struct config_cors *conf)
{
	struct span method = request_header(x, head, span_str("Access-Control-Request-Method"));
	struct span names = request_header(x, head, span_str("Access-Control-Request-Headers"));

	if (!is_always_allowed(method))
		report(x, &methods, conf->methods, method);
	if (names.n > 0)
		report(x, &headers, conf->headers, names);
}
