/* Reads a route's `match` group. */
#include "config/routing/internal.h"

#include "config/routing/condition.h"
#include "config/schema/listener.h"
#include "http/bytes.h"

enum { TEXT_MAX = 4096, VALUES_MAX = 1024 };

#define METHOD_EXPECTED "a method"
#define HOST_EXPECTED "a host name such as \"example.com\" or \"*.example.com\""
#define PATH_EXPECTED "a path"
#define REGEX_EXPECTED "a regular expression"
#define FIELD_EXPECTED "a group"
#define GROUP_EXPECTED "a group of conditions"

/* Every read_* function with a `to` fills a struct config_condition, unless noted. */

static void set_leaf(struct config_condition *c, enum condition_kind kind, enum condition_test test,
	const char *value)
{
	*c = (struct config_condition){.kind = kind, .test = test, .value = value};
}

/* Replaces a group of one with its member. */
static struct config_condition simplify(struct config_condition c)
{
	return c.n_children == 1 && c.kind != CONDITION_NONE ? c.children[0] : c;
}

static bool is_token(const char *text)
{
	return text[0] && http_is_all(span_str(text), HTTP_BYTE_TOKEN);
}

static void read_regex(struct config_reader *r, const config_setting_t *s, enum condition_kind kind,
	struct config_condition *c)
{
	char error[REGEX_ERROR_SIZE];

	set_leaf(c, kind, CONDITION_REGEX, config_read_text(r, s, TEXT_MAX, REGEX_EXPECTED));
	if (!c->value)
		return;
	c->regex = regex_compile(
		r->arena, c->value, kind == CONDITION_HOST ? REGEX_CASELESS : 0, error);
	if (!c->regex)
		config_error_why(r, s, error, REGEX_EXPECTED);
}

/* --- client, method, host and path --- */

static void read_client(struct config_reader *r, const config_setting_t *s, void *to)
{
	struct config_condition *c = to;

	c->kind = CONDITION_CLIENT;
	config_read_prefix(r, s, &c->network);
}

static void read_method(struct config_reader *r, const config_setting_t *s, void *to)
{
	const char *text = config_read_text(r, s, TEXT_MAX, METHOD_EXPECTED);

	if (text && (!is_token(text) || strpbrk(text, "|*!")))
		config_error_found(r, s, METHOD_EXPECTED ", or a list of methods");
	set_leaf(to, CONDITION_METHOD, CONDITION_EQUALS, text);
}

static void read_host(struct config_reader *r, const config_setting_t *s, void *to)
{
	enum hostmatch_status status;
	const char *name = NULL;
	int other;

	config_read_host_name(r, s, HOST_EXPECTED, &name);
	if (!name)
		return;
	status = hostmatch_add(hostmatch_new(r->scratch), span_str(name), 0, &other);
	if (status != HOSTMATCH_ADDED)
		config_error_why(r, s, hostmatch_strerror(status), HOST_EXPECTED);
	set_leaf(to, CONDITION_HOST, name[0] == '*' ? CONDITION_UNDER : CONDITION_EQUALS, name);
}

static void read_host_regex(struct config_reader *r, const config_setting_t *s, void *to)
{
	read_regex(r, s, CONDITION_HOST, to);
}

static void read_path(struct config_reader *r, const config_setting_t *s, void *to)
{
	set_leaf(to, CONDITION_PATH, CONDITION_UNDER, config_read_url_path(r, s, false));
}

static void read_path_exact(struct config_reader *r, const config_setting_t *s, void *to)
{
	set_leaf(to, CONDITION_PATH, CONDITION_EQUALS, config_read_url_path(r, s, false));
}

static void read_path_prefix(struct config_reader *r, const config_setting_t *s, void *to)
{
	set_leaf(to, CONDITION_PATH, CONDITION_STARTS, config_read_url_path(r, s, true));
}

static void read_path_regex(struct config_reader *r, const config_setting_t *s, void *to)
{
	read_regex(r, s, CONDITION_PATH, to);
}

/* A table row for one value or a list of them, which become the children of `member`. */
#define LIST_KEY(key, struct_type, member, by, text, ...)                                          \
	{                                                                                          \
		.name = (key), .type = CONFIG_LIST, .read = (by), .min = 1, .max = VALUES_MAX,     \
		.expected = (text),                                                                \
		CONFIG_ELEMENTS(struct_type, member.children, member.n_children), __VA_ARGS__      \
	}

/* --- headers, cookies and query parameters --- */

struct field {
	const char *name;
	struct config_condition tests; /* read_field() sets their kind and name */
};

/* Fills a const char *. */
static void read_name(struct config_reader *r, const config_setting_t *s, void *to)
{
	*(const char **)to = config_read_text(r, s, TEXT_MAX, "a name");
}

static void read_value(struct config_reader *r, const config_setting_t *s, void *to)
{
	set_leaf(to, CONDITION_HEADER, CONDITION_EQUALS,
		config_read_text(r, s, TEXT_MAX, "a string"));
}

static void read_value_prefix(struct config_reader *r, const config_setting_t *s, void *to)
{
	set_leaf(to, CONDITION_HEADER, CONDITION_STARTS,
		config_read_text(r, s, TEXT_MAX, "a string"));
}

static void read_value_regex(struct config_reader *r, const config_setting_t *s, void *to)
{
	read_regex(r, s, CONDITION_HEADER, to);
}

static const struct config_key field_keys[] = {
	CONFIG_KEY("name", CONFIG_OWN, field, name, .read = read_name, .required = true,
		.expected = "the name of the header, cookie or query parameter"),
	LIST_KEY("value", field, tests, read_value, "a string", .secret = SECRET_NAMED_VALUE),
	LIST_KEY("prefix", field, tests, read_value_prefix, "a string", .secret = SECRET_BY_NAME),
	LIST_KEY("regex", field, tests, read_value_regex, REGEX_EXPECTED,
		.secret = SECRET_BY_NAME | SECRET_IS_REGEX),
	{0},
};

/* Returns the environment variable that supplied the field's value number i, or NULL. */
static const char *variable_of(struct config_reader *r, const config_setting_t *field, size_t i)
{
	for (const struct config_key *k = field_keys; k->name; k++) {
		const config_setting_t *list = config_setting_get_member(field, k->name);
		const char *name = list && k->type == CONFIG_LIST
					   ? config_variable_in(r, config_element(list, i))
					   : NULL;

		if (name)
			return arena_strdup(r->arena, name);
	}
	return NULL;
}

static void read_field(struct config_reader *r, const config_setting_t *s, enum condition_kind kind,
	struct config_condition *c)
{
	static const struct config_condition exists = {.test = CONDITION_EXISTS};
	struct field f = {.tests = {.kind = CONDITION_ANY, .children = &exists, .n_children = 1}};
	size_t errors = r->errors->n_errors;
	struct config_condition *tests;

	if (!config_setting_is_group(s)) {
		config_error_found(r, s, FIELD_EXPECTED);
		return;
	}
	config_read_group(r, s, field_keys, &f);
	if (r->errors->n_errors > errors || !f.name)
		return;
	if (config_setting_length(s) > 2) {
		config_error(
			r, s, "has more than one of value, prefix and regex; keep one of them");
		return;
	}
	if (kind == CONDITION_QUERY ? !f.name[0] : !is_token(f.name))
		config_error_found(r, config_setting_get_member(s, "name"), "a name");
	tests = arena_array(r->arena, f.tests.n_children, sizeof(*tests));
	for (size_t i = 0; i < f.tests.n_children; i++) {
		tests[i] = f.tests.children[i];
		tests[i].kind = kind;
		tests[i].name = f.name;
		tests[i].variable = variable_of(r, s, i);
	}
	f.tests.children = tests;
	*c = simplify(f.tests);
}

static void read_header(struct config_reader *r, const config_setting_t *s, void *to)
{
	read_field(r, s, CONDITION_HEADER, to);
}

static void read_cookie(struct config_reader *r, const config_setting_t *s, void *to)
{
	read_field(r, s, CONDITION_COOKIE, to);
}

static void read_query(struct config_reader *r, const config_setting_t *s, void *to)
{
	read_field(r, s, CONDITION_QUERY, to);
}

/* --- the state of servers --- */

#define UP_EXPECTED "a group"

static void read_up_backend(struct config_reader *r, const config_setting_t *s, void *to)
{
	struct config_condition *c = to;

	config_read_watched_backend(r, s, &c->backend);
	c->name = config_read_text(r, s, TEXT_MAX, "a backend's name");
}

static void read_up(struct config_reader *r, const config_setting_t *s, void *to)
{
	static const struct config_key keys[] = {
		{.name = "backend",
			.type = CONFIG_OWN,
			.read = read_up_backend,
			.required = true,
			.expected = "a backend's name"},
		CONFIG_KEY("server", CONFIG_NAME, config_condition, value),
		CONFIG_KEY_NUMBER("at_least", config_condition, at_least, 1, 4096),
		{0},
	};

	*(struct config_condition *)to =
		(struct config_condition){.kind = CONDITION_UP, .at_least = 1};
	config_read_group(r, s, keys, to);
}

/* --- groups --- */

/* In the order of evaluation, cheap tests first. */
enum key {
	CLIENT,
	METHOD,
	HOST,
	PATH,
	PATH_EXACT,
	PATH_PREFIX,
	HOST_REGEX,
	PATH_REGEX,
	HEADER,
	COOKIE,
	QUERY,
	UP,
	ALL,
	ANY,
	NOT,
	KEYS,
};

struct group {
	struct config_condition lists[KEYS];
};

static const struct config_key match_keys[] = {
	LIST_KEY("client", group, lists[CLIENT], read_client, "a network"),
	LIST_KEY("method", group, lists[METHOD], read_method, METHOD_EXPECTED),
	LIST_KEY("host", group, lists[HOST], read_host, HOST_EXPECTED),
	LIST_KEY("path", group, lists[PATH], read_path, PATH_EXPECTED),
	LIST_KEY("path_exact", group, lists[PATH_EXACT], read_path_exact, PATH_EXPECTED),
	LIST_KEY("path_prefix", group, lists[PATH_PREFIX], read_path_prefix, PATH_EXPECTED),
	LIST_KEY("host_regex", group, lists[HOST_REGEX], read_host_regex, REGEX_EXPECTED,
		.secret = SECRET_IS_REGEX),
	LIST_KEY("path_regex", group, lists[PATH_REGEX], read_path_regex, REGEX_EXPECTED,
		.secret = SECRET_IS_REGEX),
	LIST_KEY("header", group, lists[HEADER], read_header, FIELD_EXPECTED),
	LIST_KEY("cookie", group, lists[COOKIE], read_cookie, FIELD_EXPECTED),
	LIST_KEY("query", group, lists[QUERY], read_query, FIELD_EXPECTED),
	LIST_KEY("up", group, lists[UP], read_up, UP_EXPECTED),
	LIST_KEY("all", group, lists[ALL], config_read_condition, GROUP_EXPECTED),
	LIST_KEY("any", group, lists[ANY], config_read_condition, GROUP_EXPECTED),
	LIST_KEY("not", group, lists[NOT], config_read_condition, GROUP_EXPECTED),
	{0},
};

/* Returns how the elements of a key's list are combined. */
static enum condition_kind combination(enum key key)
{
	if (key == HEADER || key == COOKIE || key == QUERY || key == UP || key == ALL)
		return CONDITION_ALL;
	return key == NOT ? CONDITION_NONE : CONDITION_ANY;
}

void config_read_condition(struct config_reader *r, const config_setting_t *s, void *to)
{
	struct config_condition all = {.kind = CONDITION_ALL}, *children;
	struct group group = {0};

	if (!config_setting_is_group(s) || config_setting_length(s) == 0) {
		config_error_found(r, s, GROUP_EXPECTED);
		return;
	}
	config_read_group(r, s, match_keys, &group);
	children = arena_array(r->arena, (size_t)config_setting_length(s), sizeof(*children));
	for (enum key key = 0; key < KEYS; key++) {
		group.lists[key].kind = combination(key);
		if (group.lists[key].n_children > 0)
			children[all.n_children++] = simplify(group.lists[key]);
	}
	all.children = children;
	*(struct config_condition *)to = simplify(all);
}
