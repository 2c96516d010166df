#include "config-build.h"

#include "ctl/shared/mask.h"

#include "base/redact.h"
#include "ctl/conf_tokens.h"
#include "keydoc/secret_keys.h"

#include <stdlib.h>

/* These rules hide at least what --print-config hides. A value whose name follows it is unknown. So is
 * the key or the section of a value at the top of an included file. */
static bool is_secret(const struct conf_token *t, bool is_comment)
{
	unsigned flags = secret_key_flags(t->key, t->section);

	if (t->key.n == 0)
		return t->kind == CONF_STRING && !is_comment;
	if (t->section.n == 0 && secret_key_group_flags(t->key) & ~(unsigned)SECRET_NOT_BY_NAME)
		return !is_comment;
	if (flags &
		(SECRET_ALWAYS | SECRET_ARGUMENTS | SECRET_HASH | SECRET_URL_PATH | SECRET_IS_HEX))
		return true;
	if (flags & SECRET_NAMED)
		return t->name.n > 0 ? redact_is_secret_name(t->name)
				     : (flags & SECRET_NAMED_VALUE) != 0;
	if (flags & SECRET_BY_CONTENT)
		return redact_is_secret_name(t->text);
	/* No row has this key, but users write it in place of token_file. */
	return span_eq(t->key, span_str("token"));
}

static void append_redacted(struct span value, struct textbuf *out)
{
	size_t size = 4 * value.n + 16;
	char *text = strndup((const char *)value.p, value.n), *redacted = malloc(size);

	if (text && redacted)
		textbuf_str(out, redact(text, redacted, size));
	else
		out->failed = true;
	free(text);
	free(redacted);
}

static void mask(struct span text, bool is_comment, struct textbuf *out)
{
	struct conf_tokens tokens = {.rest = text};
	const uint8_t *done = text.p;
	bool follows_include = false;
	struct conf_token t;

	while (conf_next_token(&tokens, &t)) {
		bool is_value = t.kind == CONF_STRING || t.kind == CONF_WORD;
		const uint8_t *colon = memchr(t.text.p, ':', t.text.n);
		bool is_included = follows_include;

		follows_include = t.kind == CONF_WORD && span_eq(t.text, span_str("include")) &&
				  t.text.p > text.p && t.text.p[-1] == '@';
		textbuf_span(out, span_of(done, (size_t)(t.text.p - done)));
		done = span_end(t.text);
		if (t.kind == CONF_COMMENT && !is_comment) {
			mask(t.text, true, out);
		} else if (t.kind == CONF_COMMENT) {
			/* The tokens of a comment within a comment, as in "## password = ...". */
			tokens.rest = span_of(t.text.p, (size_t)(span_end(text) - t.text.p));
			done = t.text.p;
		} else if (is_value && !is_included && is_secret(&t, is_comment)) {
			if (colon && secret_key_flags(t.key, t.section) & SECRET_HASH)
				textbuf_span(
					out, span_of(t.text.p, (size_t)(colon + 1 - t.text.p)));
			textbuf_str(out, REDACTED);
		} else if (t.kind == CONF_STRING) {
			append_redacted(t.text, out);
		} else {
			textbuf_span(out, t.text);
		}
	}
	textbuf_span(out, span_of(done, (size_t)(span_end(text) - done)));
}

void mask_configuration(struct span text, struct textbuf *out)
{
	if (text.n > 0)
		mask(text, false, out);
}
