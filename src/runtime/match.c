#include "runtime/match.h"

#include "config/config.h"
#include "config/routing/condition.h"
#include "http/bytes.h"
#include "http/cookie.h"
#include "http/path.h"
#include "http/query.h"
#include "runtime/snapshot.h"

static enum match_result result_of(bool matches)
{
	return matches ? MATCH_YES : MATCH_NO;
}

static enum match_result match_text(
	const struct config_condition *c, struct match_input *in, struct span text)
{
	struct span wanted;

	if (c->test == CONDITION_EXISTS)
		return MATCH_YES;
	if (c->test == CONDITION_REGEX) {
		enum regex_result found = regex_match_shared(c->regex, text, &in->regex_spent);

		return found == REGEX_LIMIT ? MATCH_LIMIT : result_of(found == REGEX_MATCH);
	}
	wanted = span_str(c->value);
	if (c->test == CONDITION_STARTS && text.n > wanted.n)
		text.n = wanted.n;
	return result_of(span_eq(text, wanted));
}

static enum match_result match_client(const struct config_condition *c, struct match_input *in)
{
	if (!in->client || !addr_in_prefix(in->client, &c->network))
		return MATCH_NO;
	if (c->network.bits == 0)
		return MATCH_YES;
	in->is_in_network = true;
	return result_of(!in->is_outsider);
}

static enum match_result match_host(const struct config_condition *c, struct match_input *in)
{
	struct span suffix;

	if (c->test != CONDITION_UNDER)
		return match_text(c, in, in->host);
	suffix = span_str(c->value + 1);
	return result_of(in->host.n > suffix.n &&
			 span_eq(span_of(span_end(in->host) - suffix.n, suffix.n), suffix));
}

static enum match_result match_path(
	const struct config_condition *c, struct match_input *in, struct span path)
{
	switch (c->test) {
	case CONDITION_EQUALS:
		return result_of(http_path_is(path, span_str(c->value)));
	case CONDITION_STARTS:
		return result_of(http_path_begins(path, span_str(c->value)));
	case CONDITION_UNDER:
		return result_of(http_path_is_under(path, span_str(c->value)));
	default:
		return match_text(c, in, path);
	}
}

/* --- headers, cookies and parameters, which may be repeated or respelled --- */

/* The results of one test over all occurrences of a name. */
struct occurrences {
	bool matches; /* an occurrence with the exact name */
	bool respelled_matches, one_fails, exceeds_limit;
	bool is_hop_by_hop; /* Connection names the header, so the server will not get it */
};

static void test_occurrence(struct occurrences *all, enum match_result result, bool is_exact)
{
	all->matches |= result == MATCH_YES && is_exact;
	all->respelled_matches |= result == MATCH_YES && !is_exact;
	all->one_fails |= result == MATCH_NO;
	all->exceeds_limit |= result == MATCH_LIMIT;
}

static enum match_result conclude(const struct occurrences *all, struct match_input *in)
{
	bool is_ambiguous =
		all->matches ? all->one_fails || all->is_hop_by_hop : all->respelled_matches;

	if (all->exceeds_limit)
		return MATCH_LIMIT;
	in->is_ambiguous |= is_ambiguous;
	return is_ambiguous && in->chosen ? MATCH_MAYBE : result_of(all->matches);
}

static enum match_result match_cookies(const struct config_condition *c, struct match_input *in)
{
	struct span wanted = span_str(c->name), name, value;
	struct occurrences all = {0};

	for (size_t i = 0; in->head && i < in->head->n_fields; i++) {
		const struct http_field *f = &in->head->fields[i];
		struct span list = http_part(in->bytes, f->value);

		if (!http_is(http_part(in->bytes, f->name), "cookie"))
			continue;
		while (http_next_cookie(&list, &name, &value))
			if (http_field_same(name, wanted))
				test_occurrence(
					&all, match_text(c, in, value), span_eq(name, wanted));
	}
	return conclude(&all, in);
}

/* Tests for a forwarding header from a peer that is not in the listener's trusted_proxies. */
static bool is_forged(const struct match_input *in, struct span name)
{
	const struct config_listener *l = in->listener;

	return in->peer && l->n_trusted_proxies > 0 && http_field_is_forwarding(name) &&
	       !addr_in_any(in->peer, l->trusted_proxies, l->n_trusted_proxies);
}

static enum match_result match_headers(const struct config_condition *c, struct match_input *in)
{
	struct span wanted = span_str(c->name), option;
	struct occurrences all = {0};

	for (size_t i = 0; in->head && i < in->head->n_fields; i++) {
		const struct http_field *f = &in->head->fields[i];
		struct span name = http_part(in->bytes, f->name);
		struct span value = http_part(in->bytes, f->value);

		if (name.n == wanted.n && http_field_same(name, wanted) && !is_forged(in, name))
			test_occurrence(&all, match_text(c, in, value), http_same(name, wanted));
		while (f->id == HTTP_CONNECTION && http_next_word(&value, &option))
			all.is_hop_by_hop |=
				http_same(option, wanted) && http_field_id(wanted) == HTTP_OTHER;
	}
	return conclude(&all, in);
}

/* Tests the query parameters. Not inlined, so that its large buffer stays out of the recursive
 * frames. */
static __attribute__((noinline)) enum match_result match_query(
	const struct config_condition *c, struct match_input *in)
{
	struct span query = in->request->query, wanted = span_str(c->name), name, value;
	struct occurrences all = {0};
	uint8_t decoded[HTTP_HEAD_MAX];

	if (query.n == 0)
		return MATCH_NO;
	if (query.n > sizeof(decoded))
		return MATCH_LIMIT;
	query = span_of(query.p + 1, query.n - 1);
	while (http_next_parameter(&query, &name, &value)) {
		bool is_exact;

		if (name.n < wanted.n)
			continue;
		name = http_query_decode(name, decoded);
		is_exact = span_eq(name, wanted);
		if (http_field_same(name, wanted))
			test_occurrence(&all, match_text(c, in, http_query_decode(value, decoded)),
				is_exact);
	}
	return conclude(&all, in);
}

/* Counts the servers that take new clients. A named server counts whenever it is up. */
static enum match_result match_up(const struct config_condition *c, const struct match_input *in)
{
	const struct snapshot_backend *b;
	size_t n = 0;

	if (!in->snapshot)
		return MATCH_YES;
	b = &in->snapshot->backends[generation_backend_slot(in->generation, c->backend)];
	for (size_t i = 0; c->value && i < b->n_servers; i++)
		n += text_eq(b->servers[i].name, c->value);
	return result_of(!b->failing_open && (c->value ? n : b->backups_begin) >= c->at_least);
}

/* --- trees --- */

static enum match_result match_group(
	const struct config_condition *c, struct match_input *in, struct span path)
{
	enum match_result undecided = result_of(c->kind == CONDITION_ALL), result = undecided;

	for (size_t i = 0; i < c->n_children && (result == undecided || result == MATCH_MAYBE);
		i++) {
		enum match_result child = match_condition(&c->children[i], in, path);

		if (child != undecided)
			result = child;
	}
	if (c->kind == CONDITION_NONE && (result == MATCH_YES || result == MATCH_NO))
		return result_of(result == MATCH_NO);
	return result;
}

enum match_result match_condition(
	const struct config_condition *c, struct match_input *in, struct span path)
{
	switch (c->kind) {
	case CONDITION_CLIENT:
		return match_client(c, in);
	case CONDITION_METHOD: /* many frameworks treat "delete" as "DELETE" */
		return result_of(http_same(in->request->method_text, span_str(c->value)));
	case CONDITION_HOST:
		return match_host(c, in);
	case CONDITION_PATH:
		return match_path(c, in, path);
	case CONDITION_HEADER:
		return match_headers(c, in);
	case CONDITION_COOKIE:
		return match_cookies(c, in);
	case CONDITION_QUERY:
		return match_query(c, in);
	case CONDITION_UP:
		return match_up(c, in);
	case CONDITION_ALL:
	case CONDITION_ANY:
	case CONDITION_NONE:
		break;
	}
	return match_group(c, in, path);
}
