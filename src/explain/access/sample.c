#include "explain/access/sample.h"

#include "config/routing/condition.h"
#include "http/bytes.h"
#include "http/field.h"
#include "http/path.h"
#include "regex/example.h"
#include "runtime/route.h"

#include <ctype.h>
#include <stdio.h>
#include <sys/socket.h>

const struct addr sample_other_stranger = {.family = AF_INET, .ip = {198, 18, 0, 7}};
const struct addr sample_stranger = {.family = AF_INET, .ip = {203, 0, 113, 7}};

const struct addr sample_ipv6_stranger = {
	.family = AF_INET6, .ip = {0x20, 0x01, 0x0d, 0xb8, [15] = 7}};

static void append(char *buf, size_t size, const char *text)
{
	size_t n = strlen(buf), more = strnlen(text, size - n - 1);

	memcpy(buf + n, text, more);
	buf[n + more] = '\0';
}

static void assign(char *buf, size_t size, const char *text)
{
	buf[0] = '\0';
	append(buf, size, text);
}

static void append_encoded(char *buf, size_t size, const char *text)
{
	for (; *text; text++) {
		char spelled[4] = {*text};

		if (!isalnum((unsigned char)*text) && !strchr("/-._~:@,", *text))
			snprintf(spelled, sizeof(spelled), "%%%02X", (unsigned char)*text);
		append(buf, size, spelled);
	}
}

const char *sample_host(const char *pattern, char buf[HOSTNAME_SIZE])
{
	pattern = pattern ? pattern : "*.example";
	assign(buf, HOSTNAME_SIZE, pattern[0] == '*' ? "any" : "");
	append(buf, HOSTNAME_SIZE, pattern + (pattern[0] == '*'));
	return buf;
}

/* --- collecting what the conditions need --- */

static void need_path(struct audit_sample *v, const char *path)
{
	if (strlen(path) > strlen(v->path))
		assign(v->path, sizeof(v->path), path);
}

static void need_host(struct audit_sample *v, const struct config_condition *c)
{
	struct match_input in = {.host = span_str(v->host)};

	if (match_condition(c, &in, span_str("/")) == MATCH_YES)
		return;
	if (c->regex)
		regex_example(c->value, "", &v->prng, v->host, sizeof(v->host));
	else
		sample_host(c->value, v->host);
}

/* A second line with the same name would make the request ambiguous. */
static void need_field(struct audit_sample *v, const struct config_condition *c)
{
	size_t i = 0;

	while (i < v->n_fields &&
		(v->fields[i]->kind != c->kind || strcasecmp(v->fields[i]->name, c->name) != 0))
		i++;
	if (condition_is_secret(c) || i == SAMPLE_TESTS_MAX || (i < v->n_fields && !c->value))
		return;
	v->fields[i] = c;
	v->n_fields += i == v->n_fields;
}

static void need_leaf(struct audit_sample *v, const struct config_condition *c)
{
	if (c->kind == CONDITION_CLIENT && !addr_in_prefix(&v->client, &c->network))
		v->client = c->network.addr;
	else if (c->kind == CONDITION_METHOD)
		v->request.method_text = span_str(c->value);
	else if (c->kind == CONDITION_HOST)
		need_host(v, c);
	else if (c->kind == CONDITION_PATH && !c->regex)
		need_path(v, c->value);
	else if (c->kind == CONDITION_PATH && v->n_regexes < SAMPLE_TESTS_MAX)
		v->regexes[v->n_regexes++] = c;
	else if (c->name && c->kind != CONDITION_UP)
		need_field(v, c);
}

/* A plain request fails most tests, so only a method needs a change to make one fail. */
static void need(struct audit_sample *v, const struct config_condition *c, bool result)
{
	static const char *const methods[] = {"POST", "PUT", "DELETE", "PATCH"};
	bool of_children = result != (c->kind == CONDITION_NONE);
	bool needs_all = of_children == (c->kind == CONDITION_ALL);

	if (c->n_children > 0 && !needs_all)
		return need(v, &c->children[prng_below(&v->prng, c->n_children)], of_children);
	for (size_t i = 0; i < c->n_children; i++)
		need(v, &c->children[i], of_children);
	if (c->n_children == 0 && result)
		need_leaf(v, c);
	else if (c->kind == CONDITION_METHOD &&
		 http_same(v->request.method_text, span_str(c->value)))
		v->request.method_text = span_str(methods[prng_below(&v->prng, 4)]);
}

/* --- writing the request --- */

enum anchor { ANCHOR_START, ANCHOR_NONE, ANCHOR_END };

static enum anchor anchor_of(const char *pattern)
{
	if (text_starts(pattern, "^") || text_starts(pattern, "(?i)^"))
		return ANCHOR_START;
	return strchr(pattern, '$') ? ANCHOR_END : ANCHOR_NONE;
}

static void fit_regexes(struct audit_sample *v, enum anchor anchor)
{
	char text[SAMPLE_TEXT_SIZE];

	for (size_t i = 0; i < v->n_regexes; i++) {
		const struct config_condition *c = v->regexes[i];

		if (anchor_of(c->value) != anchor ||
			regex_match(c->regex, span_str(v->path)) == REGEX_MATCH)
			continue;
		regex_example(c->value, anchor == ANCHOR_START ? v->path : "", &v->prng, text,
			sizeof(text));
		if (anchor == ANCHOR_START)
			v->path[0] = '\0';
		append(v->path, sizeof(v->path), text);
		if (text_ends(text, "/.")) /* a rule for all hidden files */
			append(v->path, sizeof(v->path), "x");
	}
}

void sample_set_path(struct audit_sample *v, const char *path)
{
	char encoded[sizeof(v->target)] = "/", normal[sizeof(v->target)];
	int n;

	append_encoded(encoded, sizeof(encoded), path);
	n = http_path_normalize(span_str(encoded), (uint8_t *)normal);
	normal[n > 0 ? n : 0] = '\0';
	assign(v->path, sizeof(v->path), n > 0 ? normal : "/");
	v->target[0] = '\0';
	append_encoded(v->target, sizeof(v->target), v->path);
	v->request.path = span_str(v->target);
}

static struct http_part store(struct audit_sample *v, const char *text)
{
	size_t at = strlen(v->bytes);

	append(v->bytes, sizeof(v->bytes), text);
	return (struct http_part){(uint16_t)at, (uint16_t)(strlen(v->bytes) - at)};
}

void sample_add_header(struct audit_sample *v, const char *name, const char *value)
{
	struct http_field *f = &v->head.fields[v->head.n_fields++];

	*f = (struct http_field){.id = http_field_id(span_str(name)), .name = store(v, name)};
	f->value = store(v, value);
}

static void write_field(struct audit_sample *v, const struct config_condition *c)
{
	char value[SAMPLE_TEXT_SIZE], cookie[SAMPLE_TEXT_SIZE];

	assign(value, sizeof(value), c->value ? c->value : "x");
	if (c->regex)
		regex_example(c->value, "", &v->prng, value, sizeof(value));
	if (text_ends(value, " ")) /* HTTP would drop the space */
		append(value, sizeof(value), "x");
	if (c->kind == CONDITION_HEADER) {
		sample_add_header(v, c->name, value);
	} else if (c->kind == CONDITION_COOKIE) {
		assign(cookie, sizeof(cookie), c->name);
		append(cookie, sizeof(cookie), "=");
		append(cookie, sizeof(cookie), value);
		sample_add_header(v, "Cookie", cookie);
	} else {
		append(v->query, sizeof(v->query), v->query[0] ? "&" : "?");
		append_encoded(v->query, sizeof(v->query), c->name);
		append(v->query, sizeof(v->query), "=");
		append_encoded(v->query, sizeof(v->query), value);
	}
}

/* Tests whether chance has a part in meeting a condition, which may be NULL. */
static bool varies(const struct config_condition *c)
{
	for (size_t i = 0; c && i < c->n_children; i++)
		if (c->kind != CONDITION_ALL || varies(&c->children[i]))
			return true;
	return c && c->regex;
}

bool sample_make(struct audit_sample *v, const struct sample_plan *plan, unsigned attempt)
{
	static const char *const endings[SAMPLE_ENDINGS] = {"", "/x", "x"};
	const struct config_route *const *routes = plan->routes;
	bool has_choices = plan->n_avoided > 0 || varies(routes[0]->match) ||
			   (routes[1] && varies(routes[1]->match));

	if (attempt >= (has_choices ? SAMPLE_ATTEMPTS : SAMPLE_ENDINGS))
		return false;
	prng_init(&v->prng, attempt);
	sample_host(plan->host, v->host);
	v->client = plan->client;
	v->path[0] = v->query[0] = v->bytes[0] = '\0';
	v->n_regexes = v->n_fields = v->head.n_fields = 0;
	v->request.method_text = span_str("GET");
	for (size_t i = 0; i < 2 && routes[i]; i++) {
		if (!routes[i]->private_path && (i == 0 || !plan->keeps_path))
			need_path(v, routes[i]->path);
		if (routes[i]->match)
			need(v, routes[i]->match, true);
	}
	for (size_t i = 0; i < plan->n_avoided; i++)
		if (prng_below(&v->prng, 4) > 0) /* another ending may avoid that route too */
			need(v, plan->avoided[i], false);
	if (attempt / SAMPLE_ENDINGS % 2 == 0)
		fit_regexes(v, ANCHOR_START);
	append(v->path, sizeof(v->path), endings[attempt % SAMPLE_ENDINGS]);
	for (enum anchor anchor = ANCHOR_START; anchor <= ANCHOR_END; anchor++)
		fit_regexes(v, anchor);
	sample_set_path(v, v->path);
	for (size_t i = 0; i < v->n_fields; i++)
		write_field(v, v->fields[i]);
	v->request.query = span_str(v->query);
	return true;
}

/* --- trying it --- */

struct config_listener sample_listener(
	const struct audit_sample *v, const struct config_listener *l)
{
	struct config_listener own = *l;

	if (v->sees_containers)
		return own;
	own.n_routes -= own.n_discovered;
	own.n_discovered = 0;
	return own;
}

struct match_input sample_input(const struct audit_sample *v, const struct config_listener *l)
{
	return (struct match_input){.host = span_str(v->host),
		.request = &v->request,
		.head = &v->head,
		.bytes = span_str(v->bytes),
		.client = &v->client,
		.peer = &v->client,
		.listener = l};
}

const struct config_route *sample_route(
	const struct audit_sample *v, const struct config_listener *l, struct sample_plan *plan)
{
	struct match_input in = sample_input(v, l);
	struct config_listener own = sample_listener(v, l);
	int found = route_find(&own, &in, &(size_t){0});
	const struct config_route *r = found >= 0 && !in.closed_by ? &l->routes[found] : NULL;
	bool is_new = r && r->match && r != plan->routes[0] && r != plan->routes[1];

	for (size_t i = 0; is_new && i < plan->n_avoided; i++)
		is_new = plan->avoided[i] != r->match;
	if (is_new && plan->n_avoided < SAMPLE_TESTS_MAX)
		plan->avoided[plan->n_avoided++] = r->match;
	return r;
}

const struct config_route *sample_router(
	const struct audit_sample *v, const struct config_listener *l)
{
	struct match_input in = sample_input(v, l);
	int found = route_by_labels(l, &in, span_str(v->path));

	return found >= 0 ? &l->routes[found] : NULL;
}

bool sample_matches(
	const struct audit_sample *v, const struct config_listener *l, const struct config_route *r)
{
	struct match_input in = sample_input(v, l);

	return route_matches(r, &in, span_str(v->path));
}

const char *sample_describe(
	const struct audit_sample *v, const struct config_listener *l, struct arena *arena)
{
	unsigned port = l->binds[0].addr.port;
	const char *text = arena_printf(arena, "%.*s %s://%s%s%s%s", (int)v->request.method_text.n,
		(const char *)v->request.method_text.p, l->tls ? "https" : "http", v->host,
		port == (l->tls ? 443 : 80) ? "" : arena_printf(arena, ":%u", port), v->target,
		v->query);
	char ip[ADDR_TEXT_MAX];

	for (size_t i = 0; i < v->head.n_fields; i++) {
		const struct http_field *f = &v->head.fields[i];
		struct span name = http_part(span_str(v->bytes), f->name),
			    value = http_part(span_str(v->bytes), f->value);

		text = arena_printf(arena, "%s %s \"%.*s: %.*s\"", text, i == 0 ? "with" : "and",
			(int)name.n, (const char *)name.p, (int)value.n, (const char *)value.p);
	}
	if (addr_ip_eq(&v->client, &sample_stranger))
		return text;
	return arena_printf(arena, "%s from %s", text, addr_format_ip(&v->client, ip));
}
