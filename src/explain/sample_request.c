#include "explain/sample_request.h"

#include "http/bytes.h"

#include <stdio.h>

/* Each setter returns NULL or an error message. */
static const char *set_method(struct sample_request *s, struct span value)
{
	s->request.method_text = value;
	return value.n > 0 && http_is_all(value, HTTP_BYTE_TOKEN)
		       ? NULL
		       : "expected a method, as in method=POST";
}

static const char *set_client(struct sample_request *s, struct span value)
{
	char text[ADDR_TEXT_MAX];

	s->has_client = snprintf(text, sizeof(text), "%.*s", (int)value.n, (const char *)value.p) <
				ADDR_TEXT_MAX &&
			addr_parse_ip(text, &s->client);
	return s->has_client ? NULL : "expected an IP address, as in client=192.0.2.1";
}

static struct http_part store(struct sample_request *s, struct span text)
{
	struct http_part part = {(uint16_t)s->head.len, (uint16_t)text.n};

	memcpy(s->bytes + part.at, text.p, text.n);
	s->head.len += text.n;
	return part;
}

static const char *add_header(struct sample_request *s, struct span line)
{
	struct span name, value;
	struct http_field *f;

	if (line.n == 0 || http_field_line(line, &name, &value))
		return "expected a header, as in header=X-Version:2";
	if (s->head.n_fields == HTTP_FIELDS_MAX || line.n > sizeof(s->bytes) - s->head.len)
		return "the headers are too large";
	f = &s->head.fields[s->head.n_fields++];
	f->name = store(s, name);
	f->value = store(s, value);
	return NULL;
}

static const struct option {
	const char *start;
	const char *(*set)(struct sample_request *s, struct span value);
} options[] = {{" method=", set_method}, {" client=", set_client}, {" header=", add_header}};

static const struct option *option_at(const char *text)
{
	for (size_t i = 0; i < sizeof(options) / sizeof(options[0]); i++)
		if (strncmp(text, options[i].start, strlen(options[i].start)) == 0)
			return &options[i];
	return NULL;
}

/* Consumes the text up to the next option, so a header's value may contain spaces. */
static struct span take_value(const char **text)
{
	const char *start = *text;

	while (**text && !option_at(*text))
		++*text;
	return http_trim(span_of(start, (size_t)(*text - start)));
}

/* Returns the offset of the first byte of `text` that occurs in `bytes`, or text.n. */
static size_t offset_of_any(struct span text, const char *bytes)
{
	size_t n = 0;

	while (n < text.n && !strchr(bytes, text.p[n]))
		n++;
	return n;
}

const char *sample_request_parse(const char *text, struct sample_request *ret)
{
	struct span url = take_value(&text);
	size_t path = offset_of_any(url, "/?"), query = offset_of_any(url, "?"),
	       space = offset_of_any(url, " ");
	const struct option *option;
	const char *error = NULL;

	*ret = (struct sample_request){
		.name = span_of(url.p, path),
		.target = span_of(url.p + path, url.n - path),
		.request.method_text = span_str("GET"),
		.request.path = span_of(url.p + path, query - path),
		.request.query = span_of(url.p + query, url.n - query),
	};
	if (memchr(url.p + space, '=', url.n - space))
		return "unknown option; expected method=, client= or header=";
	while (!error && (option = option_at(text))) {
		text += strlen(option->start);
		error = option->set(ret, take_value(&text));
	}
	return error;
}

struct match_input sample_request_input(const struct sample_request *s, struct span host)
{
	return (struct match_input){
		.host = host,
		.request = &s->request,
		.head = &s->head,
		.bytes = span_of(s->bytes, s->head.len),
		.client = s->has_client ? &s->client : NULL,
	};
}
