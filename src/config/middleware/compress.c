/* Describes `compress`, which is a boolean or a group. */
#include "config/middleware/internal.h"
#include "http/bytes.h"

#include <string.h>

enum { TYPES_MAX = 64, TYPE_LEN_MAX = 127, MIN_LENGTH_MAX = 1 << 30 };

#define TYPE_EXPECTED "a media type such as \"application/json\" or \"text/*\""

static const char *const default_types[] = {"text/*", "application/json", "application/*+json",
	"application/javascript", "application/xml", "application/*+xml", "application/wasm",
	"application/manifest+json", "image/svg+xml", "font/ttf", "font/otf"};

static const enum http_encoding default_encodings[] = {HTTP_ENCODING_GZIP};

static void read_encoding(struct config_reader *r, const config_setting_t *s, void *to)
{
	static const struct config_word words[] = {
		{"zstd", HTTP_ENCODING_ZSTD}, {"gzip", HTTP_ENCODING_GZIP}, {0}};
	const struct config_word *word = config_find_word(words, config_setting_get_string(s));

	if (word)
		*(enum http_encoding *)to = (enum http_encoding)word->value;
	else
		config_error_found(r, s, "\"zstd\" or \"gzip\"");
}

static const char *show_encoding(const void *member, char buf[CONFIG_SHOW_MAX])
{
	(void)buf;
	return http_coding_name(*(const enum http_encoding *)member);
}

static void read_type(struct config_reader *r, const config_setting_t *s, void *to)
{
	const char *type = config_read_text(r, s, TYPE_LEN_MAX, TYPE_EXPECTED);
	const char *slash = type ? strchr(type, '/') : NULL;

	if (!type)
		return;
	if (slash && slash > type && slash[1] && !strchr(slash + 1, '/') &&
		http_is_all(span_of(type, (size_t)(slash - type)), HTTP_BYTE_TOKEN) &&
		http_is_all(span_str(slash + 1), HTTP_BYTE_TOKEN))
		memcpy(to, &type, sizeof(type));
	else
		config_error_found(r, s, TYPE_EXPECTED);
}

static const struct config_key compress_keys[] = {
	{.name = "encodings",
		.type = CONFIG_LIST,
		.read = read_encoding,
		.print = show_encoding,
		.min = 1,
		.max = 8, /* so that an error names "br", and not the length */
		.expected = "a list of encodings",
		CONFIG_ELEMENTS(config_compress, encodings, n_encodings)},
	{.name = "types",
		.type = CONFIG_LIST,
		.read = read_type,
		.print = config_show_string,
		.min = 1,
		.max = TYPES_MAX,
		.expected = "a list of media types",
		CONFIG_ELEMENTS(config_compress, types, n_types)},
	CONFIG_KEY_SIZE("min_length", config_compress, min_length, 0, MIN_LENGTH_MAX),
	CONFIG_KEY_NUMBER("level", config_compress, level, 1, 9, .hides_default = true),
	{0},
};

static void check_repeats(
	struct config_reader *r, const config_setting_t *s, const struct config_compress *c)
{
	unsigned seen = 0;

	for (size_t i = 0; i < c->n_encodings; i++) {
		enum http_encoding e = c->encodings[i]; /* identity after an error */

		if (e != HTTP_ENCODING_IDENTITY && (seen & 1U << e))
			config_error(r, config_member(s, "encodings"),
				"\"%s\" is listed twice; remove one", http_coding_name(e));
		seen |= 1U << e;
	}
}

static void read_compress(struct config_reader *r, const config_setting_t *s, void *to)
{
	struct config_compress *c = to;

	c->encodings = default_encodings;
	c->n_encodings = 1;
	c->types = (const char **)(uintptr_t)default_types;
	c->n_types = sizeof(default_types) / sizeof(default_types[0]);
	c->min_length = 1024;
	if (config_boolean(s) >= 0) {
		c->on = config_boolean(s);
		return;
	}
	if (!config_setting_is_group(s)) {
		config_error_found(
			r, s, "true, false, or a group of encodings, types, min_length and level");
		return;
	}
	c->on = true;
	config_read_group(r, s, compress_keys, c);
	check_repeats(r, s, c);
}

static bool is_on(const struct config_middleware *m)
{
	return m->compress.on;
}

static void explain(const struct config_middleware *m, const struct config_explanation *out)
{
	const enum http_encoding *e = m->compress.encodings;

	if (m->compress.n_encodings == 1)
		config_explain(out, "compress %s", http_coding_name(e[0]));
	else
		config_explain(
			out, "compress %s, %s", http_coding_name(e[0]), http_coding_name(e[1]));
}

const struct config_middleware_type config_compress_type = {
	.order = 420,
	.key = CONFIG_KEY_OWN("compress", config_middleware, compress, read_compress),
	.is_on = is_on,
	.explain = explain,
};
