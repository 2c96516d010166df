#include "config/middleware/path_rewrite.h"

/* Makes the path prefix + rest, with one slash between them. `rest` may be part of `buf`. */
static enum regex_result set_path(
	struct path_rewrite *w, uint8_t buf[HTTP_HEAD_MAX], struct span prefix, struct span rest)
{
	w->is_empty = rest.n == 0;
	if (prefix.n > 0 && prefix.p[prefix.n - 1] == '/')
		prefix.n--;
	if (rest.n > 0 && rest.p[0] == '/')
		rest = span_of(rest.p + 1, rest.n - 1);
	if (prefix.n + 1 + rest.n > HTTP_HEAD_MAX)
		return REGEX_TOO_LONG;
	memmove(buf + prefix.n + 1, rest.p, rest.n);
	memcpy(buf, prefix.p, prefix.n);
	buf[prefix.n] = '/';
	w->path = span_of(buf, prefix.n + 1 + rest.n);
	return REGEX_MATCH;
}

static enum regex_result strip(struct path_rewrite *w, size_t n)
{
	w->stripped_prefix = span_of(w->path.p, n);
	return set_path(w, w->_stripped, span_str(""), span_of(w->path.p + n, w->path.n - n));
}

static enum regex_result strip_prefix(struct path_rewrite *w, const struct config_rewrite *conf)
{
	enum regex_result result;
	size_t left;

	for (size_t i = 0; i < conf->strip_prefixes.n; i++) {
		struct span prefix = span_str(conf->strip_prefixes.items[i]);

		if (w->path.n >= prefix.n && memcmp(w->path.p, prefix.p, prefix.n) == 0)
			return strip(w, prefix.n);
	}
	if (!conf->strip_regex)
		return REGEX_NO_MATCH;
	result = regex_replace(conf->strip_regex, w->path, "", w->_result, HTTP_HEAD_MAX, &left);
	if (result != REGEX_MATCH)
		return result;
	return left < w->path.n ? strip(w, w->path.n - left) : REGEX_NO_MATCH;
}

static enum regex_result replace_path(struct path_rewrite *w, const struct config_rewrite *conf)
{
	const struct config_substitution *sub = &conf->substitution;
	struct span path = span_of(w->_result, 0);

	if (sub->pattern) {
		enum regex_result result = regex_replace(sub->pattern, w->path, sub->replacement,
			w->_result, HTTP_HEAD_MAX, &path.n);

		if (result != REGEX_MATCH)
			return result;
		w->has_regex_matched = true;
	} else if (conf->path) {
		path = span_str(conf->path);
	} else {
		return REGEX_NO_MATCH;
	}
	if (!conf->verbatim)
		w->replaced_path = w->path;
	return set_path(w, w->_result, span_str(""), path);
}

enum regex_result path_rewrite_apply(const struct config_rewrite *conf, struct span path,
	bool is_empty, struct path_rewrite *ret)
{
	enum regex_result stripped, replaced;

	ret->path = path;
	ret->is_empty = is_empty;
	ret->has_regex_matched = false;
	ret->stripped_prefix = ret->replaced_path = span_str("");
	stripped = strip_prefix(ret, conf);
	replaced = stripped < REGEX_NO_MATCH ? stripped : replace_path(ret, conf);
	if (replaced < REGEX_NO_MATCH || !conf->add_prefix)
		return replaced == REGEX_NO_MATCH ? stripped : replaced;
	return ret->is_empty ? set_path(ret, ret->_result, span_str(""), span_str(conf->add_prefix))
			     : set_path(ret, ret->_result, span_str(conf->add_prefix), ret->path);
}
