#include "ctl/import/traefik/section.h"

#include "base/bug.h"
#include "http/bytes.h"
#include "net/addr.h"
#include "regex/regex.h"
#include "traefik/spelling.h"

#include <libconfig.h>
#include <string.h>
#include <strings.h>

enum { PAIRS_MAX = 1024 };

/* --- from the tree to pairs --- */

static size_t count_leaves(const struct node *node)
{
	size_t n = !node->first;

	for (const struct node *child = node->first; child; child = child->next)
		n += count_leaves(child);
	return n;
}

static void flatten(struct section *s, const char *key, const struct node *node)
{
	struct traefik_object *o = &s->o;
	size_t index = 0;

	if (!node->first && node->type != NODE_LIST) {
		s->places[o->n] = node->at;
		o->pairs[o->n++] = (struct traefik_pair){.key = key,
			.value = node->type == NODE_MAP ? "true" : node->text,
			.used = node->type == NODE_MAP || key == o->prefix};
	}
	for (const struct node *n = node->first; n; n = n->next)
		if (!n->is_taken)
			flatten(s,
				n->key ? arena_printf(o->arena, "%s.%s", key, n->key)
				       : arena_printf(o->arena, "%s[%zu]", key, index++),
				n);
}

void section_open(struct import *im, const char *parent, struct node *node, struct section *ret)
{
	struct arena *a = im->arena;
	size_t n = node ? count_leaves(node) : 0;

	*ret = (struct section){.im = im, .o = {.arena = a, .prefix = parent}, .at = {"", 0}};
	if (!node)
		return;
	node->is_taken = true;
	ret->at = node->at;
	ret->o.prefix = arena_printf(
		a, "%s%s%s", parent, parent[0] && node->key ? "." : "", node->key ? node->key : "");
	if (n > PAIRS_MAX) {
		traefik_fail(&ret->o, "*", "more than 1024 values");
		return;
	}
	ret->o.pairs = arena_array(a, n, sizeof(*ret->o.pairs));
	ret->places = arena_array(a, n, sizeof(*ret->places));
	flatten(ret, ret->o.prefix, node);
}

static struct import_place place_of(const struct section *s, const char *key)
{
	size_t n = strlen(key);

	for (size_t i = 0; i < s->o.n; i++)
		if (strncasecmp(s->o.pairs[i].key, key, n) == 0 &&
			strchr(".[", s->o.pairs[i].key[n]))
			return s->places[i];
	return s->at;
}

struct import_place section_place(const struct section *s, const char *key)
{
	return place_of(s, arena_printf(s->o.arena, "%s.%s", s->o.prefix, key));
}

/* --- the report --- */

static enum import_verdict verdict_of(const struct traefik_pair *p)
{
	if (p->differs)
		return IMPORT_DIFFERS;
	return p->is_unnecessary ? IMPORT_UNNECESSARY : IMPORT_NOTE;
}

bool section_close(struct section *s, const char *consequence)
{
	if (s->o.why) {
		import_report(s->im, IMPORT_DIFFERS, place_of(s, s->o.why_key), "%s; %s", s->o.why,
			consequence);
		return false;
	}
	for (size_t i = 0; i < s->o.n; i++) {
		const struct traefik_pair *p = &s->o.pairs[i];

		if (!p->used)
			import_report(s->im, IMPORT_DIFFERS, s->places[i], "%s: %s", p->key,
				traefik_why_unread(p->key));
		else if (p->note)
			import_report(
				s->im, verdict_of(p), s->places[i], "%s: %s", p->key, p->note);
		else
			import_translated(s->im, s->places[i]);
	}
	return true;
}

static bool is_started(const struct node *node)
{
	for (const struct node *n = node->first; n; n = n->next)
		if (n->is_taken || is_started(n))
			return true;
	return false;
}

void section_report_rest(struct import *im, const char *parent, const struct node *node)
{
	for (const struct node *n = node->first; n; n = n->next) {
		const char *key = arena_printf(
			im->arena, "%s%s%s", parent, parent[0] ? "." : "", n->key ? n->key : "[]");
		/* An empty section is a setting only if it turns something on. */
		bool is_set = n->first || n->type == NODE_SCALAR;

		if (n->is_taken)
			continue;
		if (key[0] == '.' || strncmp(key, "x-", 2) == 0)
			import_report(
				im, IMPORT_UNNECESSARY, n->at, "%s: only holds YAML anchors", key);
		else if (n->first && (!parent[0] || is_started(n)))
			section_report_rest(im, key, n);
		else if (strcasecmp(parent, "providers") == 0)
			import_report(im, IMPORT_DIFFERS, n->at,
				"%s: only the providers docker and file are supported; Swarm and "
				"Kubernetes are out of scope",
				key);
		else if (is_set)
			import_report(
				im, IMPORT_DIFFERS, n->at, "%s: %s", key, traefik_why_unread(key));
	}
}

/* --- the output --- */

static void add_setting(struct conf *parent, const config_setting_t *s)
{
	const char *key = config_setting_name(s);
	struct conf *c;

	if (key)
		key = arena_strdup(parent->arena, key);
	if (config_setting_type(s) == CONFIG_TYPE_STRING) {
		conf_string(parent, key, config_setting_get_string(s));
	} else if (config_setting_type(s) == CONFIG_TYPE_BOOL) {
		conf_bool(parent, key, config_setting_get_bool(s));
	} else if (config_setting_is_number(s)) {
		conf_int(parent, key, config_setting_get_int64(s));
	} else {
		c = config_setting_is_group(s) ? conf_group(parent, key) : conf_list(parent, key);
		for (int i = 0; i < config_setting_length(s); i++)
			add_setting(c, config_setting_get_elem(s, (unsigned)i));
	}
}

void section_add_keys(struct conf *group, const char *keys)
{
	config_t parsed;

	config_init(&parsed);
	BUG_ON(!config_read_string(&parsed, keys)); /* lib/traefik escapes all values */
	for (int i = 0; i < config_setting_length(config_root_setting(&parsed)); i++)
		add_setting(
			group, config_setting_get_elem(config_root_setting(&parsed), (unsigned)i));
	config_destroy(&parsed);
}

void section_merge(struct conf *group, const struct conf *from)
{
	for (const struct conf *c = from->first; c; c = c->next)
		conf_copy(group, c->key, c);
}

void section_copy_list(struct section *s, const char *key, struct conf *group, const char *name)
{
	struct traefik_list list = traefik_list(&s->o, key);

	for (size_t i = 0; i < list.n; i++)
		conf_append(group, name, list.items[i]);
}

void section_copy_string(struct section *s, const char *key, struct conf *group, const char *name)
{
	const char *value = traefik_string(&s->o, key);

	if (value[0])
		conf_string(group, name, value);
}

/* Returns what is wrong with a value, or NULL. */
static const char *fault_of(struct arena *a, const char *key, const char *text)
{
	char error[REGEX_ERROR_SIZE];
	struct addr_prefix network;

	if (strstr(key, "regex"))
		return regex_compile(a, text, 0, error)
			       ? NULL
			       : arena_printf(a, "a valid expression (%s)", error);
	if (strcmp(key, "allow") == 0 || strcmp(key, "client") == 0 ||
		strcmp(key, "trusted_proxies") == 0)
		return addr_parse_prefix(text, &network) ? NULL : "a network such as 10.0.0.0/8";
	if (strstr(key, "_remove") || strstr(key, "_headers") || strcmp(key, "method") == 0)
		return http_is_all(span_str(text), HTTP_BYTE_TOKEN)
			       ? NULL
			       : "a name without spaces or separators";
	if (strstr(text, "{{"))
		return "no Go template";
	return strpbrk(text, "\r\n") && strcmp(key, "send") != 0 && strcmp(key, "expect_reply") != 0
		       ? "a single line"
		       : NULL;
}

static bool check(struct section *s, const char *culprit, const struct conf *c, const char *key)
{
	struct arena *a = s->o.arena;
	const char *fault;

	key = c->key ? c->key : key;
	for (const struct conf *child = c->first; child; child = child->next)
		if (!check(s, culprit, child, key))
			return false;
	fault = c->type == CONF_STRING ? fault_of(a, key, c->text) : NULL;
	if (fault)
		traefik_fail(&s->o, culprit,
			arena_printf(a, "found %s; expected %s",
				traefik_quote(a, arena_printf(a, "%.100s", c->text)), fault));
	return !fault;
}

bool section_check(struct section *s, const char *key, const struct conf *c)
{
	return check(s, key, c, "");
}

/* --- names --- */

const char *section_name_in(struct arena *a, const char *reference, const char *provider)
{
	int n = (int)strcspn(reference, "@");

	if (strcmp(reference[n] ? reference + n + 1 : "file", provider) != 0)
		return NULL;
	return arena_printf(a, "%.*s", n, reference);
}

static bool has_name(const struct conf *list, const char *name)
{
	for (const struct conf *c = list->first; c; c = c->next)
		if (conf_find(c, "name") && strcmp(conf_find(c, "name")->text, name) == 0)
			return true;
	return false;
}

const char *section_unique_name(struct import *im, const struct conf *list, const char *wanted)
{
	const char *base = import_name(im, wanted), *name = base;
	unsigned n = 1;

	if (strncmp(base, "docker:", strlen("docker:")) == 0) /* reserved for discovery */
		base = name = import_name(im, arena_printf(im->arena, "_%s", base));
	if (!has_name(list, name))
		return name;
	for (const struct conf *c = list->first; c; c = c->next)
		n++;
	do
		name = arena_printf(im->arena, "%.52s.%u", base, n++);
	while (has_name(list, name));
	return name;
}
