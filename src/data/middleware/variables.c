#include "data/middleware/variables.h"

#include "data/http/origin.h"
#include "data/io/loop.h"
#include "data/upstream/balancer.h"
#include "http/bytes.h"
#include "http/cookie.h"
#include "http/query.h"

struct span request_header(const struct http_exchange *x, struct span head, struct span name)
{
	if (http_edits_has(&x->request_edits, HTTP_EDIT_REMOVE | HTTP_EDIT_ADD, name))
		return http_edits_added(&x->request_edits, name);
	for (unsigned i = 0; i < x->head.n_fields; i++) {
		const struct http_field *f = &x->head.fields[i];
		struct http_edited_line line = {.name = name};

		if (f->name.n == name.n && http_same(http_part(head, f->name), name) &&
			http_edits_apply(&x->request_edits, f, &line))
			return line.replaced ? line.prefix : http_part(head, f->value);
	}
	return span_of(NULL, 0);
}

/* --- limits --- */

/* Returns the first received header of that name, or else the first in another spelling. */
static const struct http_field *find_received(
	const struct http_exchange *x, struct span head, struct span wanted)
{
	const struct http_field *found = NULL;

	for (unsigned i = 0; i < x->head.n_fields; i++) {
		const struct http_field *field = &x->head.fields[i];
		struct span name = http_part(head, field->name);

		if (!http_field_same(name, wanted) ||
			!http_edits_apply(
				&x->request_edits, field, &(struct http_edited_line){.name = name}))
			continue;
		if (http_same(name, wanted))
			return field;
		if (!found && !http_field_is_disguised(name))
			found = field;
	}
	return found;
}

/* Tests whether the proxy replaces the client's value of this header. */
static bool is_replaced(const struct http_exchange *x, struct span name)
{
	enum http_field_id id = http_field_id(name);

	if (id == HTTP_X_REAL_IP && http_exchange_listener(x)->client_address_header)
		return true;
	return (id == HTTP_X_REQUEST_ID || http_field_is_forwarding(name)) &&
	       !http_origin_is_trusted(x);
}

/* Returns the header value that a limit counts, and drops all other lines of that header. Otherwise
 * a client could be counted as one user and served as another. */
static struct span counted_header(struct http_exchange *x, struct span head, struct span name)
{
	const struct http_field *field;

	if (http_edits_has(&x->request_edits, HTTP_EDIT_REMOVE | HTTP_EDIT_ADD, name))
		return http_edits_added(&x->request_edits, name);
	field = is_replaced(x, name) ? NULL : find_received(x, head, name);
	http_edits_drop_received(&x->request_edits, name);
	if (!field)
		return span_of(NULL, 0);
	http_edits_rewrite(&x->request_edits, field, name, span_str(""));
	return http_part(head, field->value);
}

struct span request_limit_key(struct http_exchange *x, struct span head,
	const struct config_request_limit *limit, char host[HOSTNAME_SIZE])
{
	int n;

	if (limit->by == LIMIT_BY_SOURCE)
		return span_of(NULL, 0);
	if (limit->by == LIMIT_BY_HEADER)
		return counted_header(x, head, span_str(limit->header));
	n = hostname_normalize(x->request.host.host, host);
	return n > 0 ? span_of(host, (size_t)n) : x->request.host.host;
}

uint64_t request_limit_scope(const struct http_exchange *x, const struct config_middleware *m,
	const struct config_rate_limit *limit)
{
	const char *name = m->limit.name; /* a public entry's copy of a named group keeps this */
	const struct config_listener *l = http_exchange_listener(x);
	const struct config_route *r =
		name || m == l->middleware
			? NULL
			: config_route_counting(&l->routes[middleware_route(x)], limit);
	const char *parts[] = {name, name ? NULL : l->name,
		r && r->n_names > 0 ? r->names[0] : NULL, r ? r->path : NULL,
		r ? r->selector : NULL};
	uint64_t scope = r && r->exact;

	for (size_t i = 0; i < sizeof(parts) / sizeof(parts[0]); i++)
		scope = 3 *
			(scope + (parts[i] ? load_hash_text(x->conn->loop->load, span_str(parts[i]))
					   : 0));
	return scope;
}

/* --- templates --- */

/* Returns the last element of a header, over all its received lines. */
static struct span last_element(const struct http_exchange *x, struct span head, struct span name)
{
	struct span list = request_header(x, head, name), last = span_of(NULL, 0);
	bool is_edited = http_edits_has(
		&x->request_edits, HTTP_EDIT_REMOVE | HTTP_EDIT_ADD | HTTP_EDIT_DROP, name);

	for (unsigned i = 0; !is_edited && i < x->head.n_fields; i++)
		if (http_same(http_part(head, x->head.fields[i].name), name))
			list = http_part(head, x->head.fields[i].value);
	while (list.n > 0)
		last = http_trim(http_take_until(&list, ','));
	return last;
}

static struct span cookie(const struct http_exchange *x, struct span head, struct span wanted)
{
	struct span list = request_header(x, head, span_str("Cookie")), name, value;

	while (list.n > 0 && http_next_cookie(&list, &name, &value))
		if (span_eq(name, wanted))
			return value;
	return span_of(NULL, 0);
}

static struct span parameter(struct span query, struct span wanted)
{
	struct span name, value;

	while (query.n > 0 && http_next_parameter(&query, &name, &value))
		if (span_eq(name, wanted))
			return value;
	return span_of(NULL, 0);
}

static struct span decimal(unsigned n, char buf[ADDR_TEXT_MAX])
{
	size_t at = ADDR_TEXT_MAX;

	do
		buf[--at] = (char)('0' + n % 10);
	while ((n /= 10) > 0);
	return span_of(buf + at, ADDR_TEXT_MAX - at);
}

/* Returns a new random UUID (version 4). */
static struct span uuid(struct prng *prng, char buf[ADDR_TEXT_MAX])
{
	static const char form[] = "xxxxxxxx-xxxx-4xxx-axxx-xxxxxxxxxxxx";

	for (size_t i = 0; form[i]; i++)
		buf[i] =
			(char)(form[i] == 'x' ? "0123456789abcdef"[prng_next(prng) & 15] : form[i]);
	return span_of(buf, sizeof(form) - 1);
}

static struct span host(struct http_exchange *x, struct span head, char buf[ADDR_TEXT_MAX])
{
	struct span authority = http_origin_of(x, head).authority;

	return authority.n > 0 ? authority : http_origin_default_host(x->conn, buf);
}

static struct span hostname(struct span authority)
{
	struct http_authority parsed;

	return http_authority_parse(authority, &parsed) ? parsed.host : authority;
}

static struct span scheme(struct http_exchange *x, struct span head)
{
	return span_str(http_origin_of(x, head).is_https ? "https" : "http");
}

/* Formats the client's IP address, using the connection's cached text where possible. */
static struct span client_ip(const struct http_exchange *x, char buf[ADDR_TEXT_MAX])
{
	if (x->conn->client_text[0] && !http_exchange_listener(x)->client_address_header)
		return span_str(x->conn->client_text);
	return span_str(addr_format_ip(&x->client, buf));
}

/* Returns a variable's value. For {uri} and {url}, returns only the path. */
static struct span value_of(struct http_exchange *x, struct span head,
	const struct http_template_part *part, unsigned status, char buf[ADDR_TEXT_MAX])
{
	struct span query = x->request.query;

	if (query.n > 0)
		query = span_of(query.p + 1, query.n - 1); /* without the '?' */
	switch (part->variable) {
	case HTTP_VAR_LITERAL:
		break;
	case HTTP_VAR_CLIENT_IP:
		return client_ip(x, buf);
	case HTTP_VAR_CLIENT_PORT:
		return decimal(x->client.port, buf);
	case HTTP_VAR_METHOD:
		return x->request.method_text;
	case HTTP_VAR_SCHEME:
		return scheme(x, head);
	case HTTP_VAR_HOST:
		return host(x, head, buf);
	case HTTP_VAR_HOSTNAME:
		return hostname(host(x, head, buf));
	case HTTP_VAR_PORT:
		return decimal(http_origin_of(x, head).port, buf);
	case HTTP_VAR_PATH:
	case HTTP_VAR_URI:
	case HTTP_VAR_URL:
		return middleware_received_path(x);
	case HTTP_VAR_QUERY:
		return query;
	case HTTP_VAR_NODE:
		return span_str(http_exchange_generation(x)->config->node);
	case HTTP_VAR_UUID:
		return uuid(&x->conn->loop->prng, buf);
	case HTTP_VAR_STATUS:
		return decimal(status, buf);
	case HTTP_VAR_HEADER:
		return (part->last ? last_element : request_header)(x, head, part->text);
	case HTTP_VAR_COOKIE:
		return cookie(x, head, part->text);
	case HTTP_VAR_PARAMETER:
		return parameter(query, part->text);
	}
	return part->text;
}

static void put(struct wire_writer *w, struct span text, bool urlencode)
{
	if (urlencode)
		http_urlencode(w, text);
	else
		wire_put_bytes(w, text);
}

static void put_origin(
	struct wire_writer *w, struct http_exchange *x, struct span head, bool urlencode)
{
	char buf[ADDR_TEXT_MAX];

	put(w, scheme(x, head), urlencode);
	put(w, span_str("://"), urlencode);
	put(w, host(x, head, buf), urlencode);
}

void request_write_url(
	struct wire_writer *w, struct http_exchange *x, struct span head, struct span path)
{
	put_origin(w, x, head, false);
	wire_put_bytes(w, path);
	wire_put_bytes(w, x->request.query);
}

/* Tests whether the client can put any text into the variable. */
static bool is_free_text(const struct http_exchange *x, const struct http_template_part *part)
{
	if (part->variable == HTTP_VAR_HEADER)
		return !http_edits_has(&x->request_edits, HTTP_EDIT_ADD, part->text);
	return part->variable > HTTP_VAR_HEADER || part->variable == HTTP_VAR_PATH ||
	       part->variable == HTTP_VAR_URI || part->variable == HTTP_VAR_QUERY;
}

static void put_part(struct wire_writer *w, struct http_exchange *x, struct span head,
	const struct http_template_part *part, unsigned status)
{
	char buf[ADDR_TEXT_MAX];

	if (part->variable == HTTP_VAR_URL)
		put_origin(w, x, head, part->urlencode);
	put(w, value_of(x, head, part, status, buf), part->urlencode);
	if (part->variable == HTTP_VAR_URL || part->variable == HTTP_VAR_URI)
		put(w, x->request.query, part->urlencode);
}

static struct span result_of(const struct wire_writer *w)
{
	return w->failed ? span_of(NULL, 0) : http_trim(span_of(w->start, wire_written(w)));
}

struct span request_expand(struct http_exchange *x, struct span head,
	const struct config_template *template, unsigned status)
{
	struct wire_writer w = wire_write(x->conn->loop->scratch, LOOP_SCRATCH_BYTES);

	for (size_t i = 0; i < template->n_parts; i++)
		put_part(&w, x, head, &template->parts[i], status);
	return result_of(&w);
}

uint64_t request_hash_key(
	struct http_exchange *x, struct span head, const struct config_template *key)
{
	struct wire_writer w = wire_write(x->conn->loop->scratch, LOOP_SCRATCH_BYTES);
	bool has_value = false;

	for (size_t i = 0; i < key->n_parts; i++) {
		size_t before = wire_written(&w);

		put_part(&w, x, head, &key->parts[i], 0);
		has_value |=
			key->parts[i].variable != HTTP_VAR_LITERAL && wire_written(&w) > before;
	}
	return has_value ? balancer_hash(span_of(w.start, wire_written(&w))) : 0;
}

struct span request_expand_location(struct http_exchange *x, struct span head,
	const struct config_template *template, unsigned status)
{
	struct wire_writer w = wire_write(x->conn->loop->scratch, LOOP_SCRATCH_BYTES);
	size_t n_fixed = SIZE_MAX;
	char buf[ADDR_TEXT_MAX];

	for (size_t i = 0; i < template->n_parts; i++) {
		struct http_template_part part = template->parts[i];
		struct span next =
			i + 1 < template->n_parts ? template->parts[i + 1].text : span_of(NULL, 0);
		bool is_free = is_free_text(x, &part);

		if (is_free && n_fixed == SIZE_MAX)
			n_fixed = wire_written(&w);
		/* In "https://{query:team}.example.com", the value must not end the host. */
		if (is_free && part.variable >= HTTP_VAR_HEADER && next.n > 0 && next.p[0] == '.' &&
			w.p > w.start &&
			http_origin_length(span_of(w.start, wire_written(&w))) == wire_written(&w))
			part.urlencode = true;
		put_part(&w, x, head, &part, status);
	}
	http_location_confine(&w, n_fixed, host(x, head, buf));
	return result_of(&w);
}
