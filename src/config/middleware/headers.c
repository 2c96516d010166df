/* Describes `headers`. Responses and requests have a type each, because their edits belong at
 * opposite ends of a group. */
#include "config/middleware/internal.h"
#include "config/schema/address.h"
#include "http/bytes.h"
#include "http/field.h"

enum { HEADERS_MAX = 32 };
/* Bytes that response_set may add to a response head. */
enum { RESPONSE_SET_MAX = 16384 };

/* Tests for framing and hop-by-hop headers, which cannot be edited. */
static bool is_managed_header(const char *name)
{
	switch (http_field_id(span_str(name))) {
	case HTTP_CONNECTION:
	case HTTP_CONTENT_LENGTH:
	case HTTP_EXPECT:
	case HTTP_HOST:
	case HTTP_HTTP2_SETTINGS:
	case HTTP_KEEP_ALIVE:
	case HTTP_PROXY_CONNECTION:
	case HTTP_TE:
	case HTTP_TRAILER:
	case HTTP_TRANSFER_ENCODING:
	case HTTP_UPGRADE:
		return true;
	default:
		return false;
	}
}

#define FIELD_EXPECTED "a header name"

void config_read_editable_header(struct config_reader *r, const config_setting_t *s, void *to)
{
	const char *name = config_read_text(r, s, MIDDLEWARE_TEXT_MAX, FIELD_EXPECTED);

	if (!name)
		return;
	if (!name[0] || !http_is_all(span_str(name), HTTP_BYTE_TOKEN))
		config_error_found(r, s, FIELD_EXPECTED);
	else if (strcasecmp(name, "Host") == 0)
		config_error_why(r, s, "the proxy manages this header itself (see rewrite.host)",
			FIELD_EXPECTED);
	else if (is_managed_header(name))
		config_error_why(r, s, "the proxy manages this header itself", FIELD_EXPECTED);
	else
		memcpy(to, &name, sizeof(name));
}

static void read_field_value(struct config_reader *r, const config_setting_t *s, void *to)
{
	config_read_valid(r, s, http_is_text, "a header value without line breaks", to);
}

/* Reads `template` into the struct config_header at `to`. */
static void read_template(struct config_reader *r, const config_setting_t *s, void *to)
{
	struct config_header *header = to;

	if (header->value)
		config_error(r, s, "cannot be combined with value; keep one of them");
	header->value = "";
	header->template = config_read_template(r, s, false);
}

static const struct config_key header_keys[] = {
	{.name = "name",
		.type = CONFIG_OWN,
		.read = config_read_editable_header,
		.required = true,
		.expected = FIELD_EXPECTED,
		CONFIG_MEMBER(config_header, name)},
	CONFIG_KEY_OWN(
		"value", config_header, value, read_field_value, .secret = SECRET_NAMED_VALUE),
	{.name = "template",
		.type = CONFIG_OWN,
		.read = read_template,
		.secret = SECRET_NAMED_VALUE},
	CONFIG_KEY_OWN("regex", config_header, regex, config_read_pattern,
		.secret = SECRET_BY_NAME | SECRET_IS_REGEX),
	CONFIG_KEY_OWN("replacement", config_header, replacement, read_field_value,
		.secret = SECRET_BY_NAME),
	CONFIG_KEY("each", CONFIG_FLAG, config_header, each),
	CONFIG_KEY("add", CONFIG_FLAG, config_header, add),
	CONFIG_KEY_NETWORKS("except", config_header, except),
	{0},
};

bool config_is_header_key(const char *name)
{
	for (const struct config_key *k = header_keys; k->name; k++)
		if (strcasecmp(k->name, name) == 0)
			return true;
	return false;
}

/* Reads one header to set into a struct config_header. */
static void read_set(struct config_reader *r, const config_setting_t *s, void *to)
{
	struct config_header *h = to;
	size_t errors = r->errors->n_errors;
	char error[REGEX_ERROR_SIZE];

	config_read_group(r, s, header_keys, to);
	if (r->errors->n_errors > errors)
		return;
	if (h->regex ? !h->replacement || h->value || h->add || h->n_except
		     : h->each || h->replacement)
		config_error_as(r, CONFIG_ERROR, s, config_example(r, s, "regex"),
			"expected regex,replacement and optionally each, or none of them");
	else if (h->regex && !regex_check_replacement(h->regex, h->replacement, error))
		config_error_why(r, s, error, "a replacement");
	else if (h->regex)
		h->value = "";
	else if (!h->value)
		config_error_missing(r, s, "value", "the header's value");
}

void config_read_fixed_header(struct config_reader *r, const config_setting_t *s, void *to)
{
	const struct config_key keys[] = {header_keys[0],
		CONFIG_KEY_OWN("value", config_header, value, read_field_value, .required = true,
			.expected = "the header's value"),
		{0}};

	config_read_group(r, s, keys, to);
}

static void read_remove(struct config_reader *r, const config_setting_t *s, void *to)
{
	struct config_header *header = to;

	config_read_editable_header(r, s, &header->name);
}

#define HEADERS_KEY(key, by, array, count, text)                                                   \
	{                                                                                          \
		.name = (key), .type = CONFIG_LIST, .read = (by), .max = HEADERS_MAX,              \
		.expected = (text), CONFIG_ELEMENTS(config_headers, array, count)                  \
	}
#define SET_EXPECTED "a list of headers"
#define REMOVE_EXPECTED "a list of names"

static const struct config_key headers_keys[] = {
	HEADERS_KEY("request_set", read_set, request_set, n_request_set, SET_EXPECTED),
	HEADERS_KEY(
		"request_remove", read_remove, request_remove, n_request_remove, REMOVE_EXPECTED),
	HEADERS_KEY("response_set", read_set, response_set, n_response_set, SET_EXPECTED),
	HEADERS_KEY("response_remove", read_remove, response_remove, n_response_remove,
		REMOVE_EXPECTED),
	{0},
};

static void read_headers(struct config_reader *r, const config_setting_t *s, void *to)
{
	const struct config_headers *h = to;
	size_t errors = r->errors->n_errors, n = 0;

	config_read_group(r, s, headers_keys, to);
	for (size_t i = 0; r->errors->n_errors == errors && i < h->n_response_set; i++)
		n += strlen(h->response_set[i].name) + strlen(h->response_set[i].value) + 4;
	if (n > RESPONSE_SET_MAX)
		config_error(r, config_setting_get_member(s, "response_set"),
			"adds %zu bytes of headers; the limit is %d", n, RESPONSE_SET_MAX);
}

/* Prints only the names, because values may be secrets. */
static void explain_names(const struct config_explanation *out, const char *key,
	const struct config_header *all, size_t n)
{
	for (size_t i = 0; i < n; i++)
		config_explain(out, "headers  %s %s", key, all[i].name);
}

static bool edits_response(const struct config_middleware *m)
{
	return m->headers.n_response_set + m->headers.n_response_remove > 0;
}

static void explain_response(
	const struct config_middleware *m, const struct config_explanation *out)
{
	const struct config_headers *h = &m->headers;

	explain_names(out, "response_remove", h->response_remove, h->n_response_remove);
	explain_names(out, "response_set", h->response_set, h->n_response_set);
}

const struct config_middleware_type config_response_headers_type = {
	.order = 110,
	.key = CONFIG_KEY_OWN("headers", config_middleware, headers, read_headers),
	.second = &config_request_headers_type,
	.is_on = edits_response,
	.explain = explain_response,
};

static bool edits_request(const struct config_middleware *m)
{
	return m->headers.n_request_set + m->headers.n_request_remove > 0;
}

static void explain_request(const struct config_middleware *m, const struct config_explanation *out)
{
	const struct config_headers *h = &m->headers;

	explain_names(out, "request_remove", h->request_remove, h->n_request_remove);
	explain_names(out, "request_set", h->request_set, h->n_request_set);
}

const struct config_middleware_type config_request_headers_type = {
	.order = 430,
	.is_on = edits_request,
	.explain = explain_request,
};
