/* Rewrites the path and Host, and redirects by regular expression. */
#include "http/rewrite.h"
#include "config/middleware/path_rewrite.h"
#include "data/http/origin.h"
#include "data/http/respond.h"
#include "data/middleware/variables.h"
#include "http/path.h"
#include "runtime/access/rewritten.h"

static enum middleware_result refuse(struct http_exchange *x, enum regex_result result)
{
	if (result != REGEX_LIMIT)
		return middleware_refuse(x, 414, END_REQUEST_TOO_LARGE, NULL);
	return middleware_refuse(x, 400, END_REQUEST_MALFORMED,
		"the URL exceeds the match limit of a regular expression");
}

/* --- rewrite --- */

static enum middleware_result out_of_memory(struct http_exchange *x)
{
	return middleware_refuse(x, 503, END_NO_MEMORY, NULL);
}

/* Rewrites the cleaned path. Routes match the normalised path, so "/%61pi" must be rewritten like
 * "/api". With `verbatim`, the path is cleaned only if the rewrite does not apply to it as it is. */
static enum middleware_result rewrite_path(
	struct http_exchange *x, const struct config_rewrite *conf)
{
	struct span path = x->request.path;
	bool must_clean = !conf->verbatim && !http_path_is_plain(path);
	enum regex_result result = REGEX_NO_MATCH;
	uint8_t clean[HTTP_HEAD_MAX];
	struct path_rewrite w;

	if (!must_clean)
		result = path_rewrite_apply(conf, path, x->path_stripped, &w);
	if (must_clean || (conf->verbatim && result == REGEX_NO_MATCH && !http_path_is_plain(path)))
		result = path_rewrite_apply(
			conf, span_of(clean, http_path_clean(path, clean)), x->path_stripped, &w);
	if (result < REGEX_NO_MATCH)
		return refuse(x, result);
	/* The check of the result cannot infer this from the path, because a client can imitate a replacement. */
	if (conf->substitution.pattern)
		middleware_count_regex(x, w.has_regex_matched);
	if (result == REGEX_NO_MATCH)
		return MIDDLEWARE_CONTINUE;
	if (w.stripped_prefix.n > 0)
		http_edits_add(
			&x->request_edits, span_str("X-Forwarded-Prefix"), w.stripped_prefix);
	if (w.replaced_path.n > 0)
		http_edits_set(&x->request_edits, span_str("X-Replaced-Path"), w.replaced_path);
	x->path_stripped = w.is_empty;
	if (http_path_climbs(w.path))
		return middleware_refuse(
			x, 400, END_REQUEST_MALFORMED, "the rewritten path contains \"..\"");
	return middleware_set_path(x, w.path) ? MIDDLEWARE_CONTINUE : out_of_memory(x);
}

static bool has_path(const struct http_exchange *x)
{
	return x->request.path.p[0] == '/'; /* not OPTIONS * */
}

/* Applies the rules of the routes that the rewritten path belongs to. */
static enum middleware_result check_rules(struct http_exchange *x, struct span head)
{
	char normal[HOSTNAME_SIZE];
	struct match_input in = http_exchange_match_input(x, &x->request, normal);
	struct added_rules added;

	in.head = &x->head;
	in.bytes = head;
	rewritten_find_rules(
		http_exchange_listener(x), x->route, middleware_missed_regexes(x), &in, &added);
	if (added.has_failed)
		return middleware_refuse(x, 403, END_REWRITE_REFUSED,
			"the rewritten path may be one that another route protects");
	return middleware_borrow(x, &added);
}

static enum middleware_result rewrite(const struct middleware_call *call)
{
	const struct config_rewrite *conf = &call->group->rewrite;
	struct span host = conf->host && conf->host[0] != '{' ? span_str(conf->host)
							      : call->x->request.host.host;
	struct http_exchange *x = call->x;

	if (conf->host && host.n > 0 && !middleware_set_host(x, host))
		return out_of_memory(x);
	if (!has_path(x))
		return MIDDLEWARE_CONTINUE;
	if (rewrite_path(x, conf) != MIDDLEWARE_CONTINUE)
		return MIDDLEWARE_RESPONDED;
	if (rewritten_needs_check(http_exchange_listener(x), x->route, call->group) &&
		!span_eq(x->request.path, middleware_received_path(x)))
		return check_rules(x, call->head);
	return MIDDLEWARE_CONTINUE;
}

const struct middleware_hooks rewrite_hooks = {
	.on_request = rewrite,
};

/* --- redirect_regex --- */

static enum middleware_result redirect_path(const struct middleware_call *call, struct span path)
{
	const struct config_redirect_regex *conf = &call->group->redirect;
	uint8_t text[HTTP_HEAD_MAX], location[LOOP_SCRATCH_BYTES];
	struct wire_writer w = wire_write(text, sizeof(text));
	struct http_exchange *x = call->x;
	struct http_local_response response = {
		.status = http_redirect_status(&x->request, conf->status)};
	enum regex_result result;
	struct span url;
	size_t mark;

	request_write_url(&w, x, call->head, path);
	if (w.failed)
		return refuse(x, REGEX_TOO_LONG);
	url = span_of(text, wire_written(&w));
	mark = url.n - path.n - x->request.query.n;
	w = wire_write(location, sizeof(location));
	result = regex_replace_marked(
		conf->substitution.pattern, url, conf->substitution.replacement, &w, &mark);
	if (result == REGEX_MATCH)
		http_location_confine(&w, mark, x->request.authority);
	if (result < REGEX_NO_MATCH || w.failed)
		return refuse(x, result);
	if (result == REGEX_NO_MATCH || wire_written(&w) == 0 ||
		span_eq(url, span_of(location, wire_written(&w))))
		return MIDDLEWARE_CONTINUE;
	response.location[0] = span_of(location, wire_written(&w));
	http_respond_text(x, &response, NULL);
	return MIDDLEWARE_RESPONDED;
}

/* Tries the path as sent and then the cleaned path, because a redirect may serve to keep clients
 * away from a path. */
static enum middleware_result redirect(const struct middleware_call *call)
{
	struct span path = request_path(call->x);
	enum middleware_result result;
	uint8_t clean[HTTP_HEAD_MAX];

	if (!has_path(call->x))
		return MIDDLEWARE_CONTINUE;
	result = redirect_path(call, path);
	if (result != MIDDLEWARE_CONTINUE || http_path_is_plain(path))
		return result;
	return redirect_path(call, span_of(clean, http_path_clean(path, clean)));
}

const struct middleware_hooks redirect_regex_hooks = {
	.on_request = redirect,
};
