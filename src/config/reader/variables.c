#include "config/reader/variables.h"

#include "config/reader/needs.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>

#define UPPER_CASE "ABCDEFGHIJKLMNOPQRSTUVWXYZ_0123456789"

/* These keys accept a literal "${NAME}", so expanding it would change the meaning of a valid file. */
static const char literal_keys[] =
	" access add_prefix alpn api_url ciphers default_rule directory email entries expect_body"
	" expect_reply host_regex key_id network origin_regex password path path_exact path_prefix"
	" path_regex prefix profile realm redirect regex send socket state_dir strip_prefix"
	" strip_prefix_regex target template type user value ";

/* Scripts and regex replacements have their own "${NAME}". */
static const char script_keys[] = " body command notify_command replacement ";

static bool is_listed(const char *keys, const char *key)
{
	char word[80];

	snprintf(word, sizeof(word), " %s ", key);
	return strstr(keys, word) != NULL;
}

/* Parses the "}" or ":-default}" at v->end. */
static bool parse_closing(struct config_variable *v)
{
	if (strncmp(v->end, ":-", 2) == 0) {
		struct span fallback = span_of(v->end + 2, strcspn(v->end + 2, "}\"$\\"));

		v->is_default = v->value.n == 0;
		if (v->is_default)
			v->value = fallback;
		v->end += 2 + fallback.n;
	}
	return *v->end++ == '}';
}

bool config_variable_parse(const char *p, struct config_errors *e, struct config_variable *ret)
{
	bool braces = p[1] == '{';
	const char *name = p + 1 + braces, *value;
	size_t n = strspn(name, UPPER_CASE "abcdefghijklmnopqrstuvwxyz");

	if (n == 0 || n > CONFIG_VARIABLE_NAME_MAX || isdigit((unsigned char)name[0]))
		return false;
	*ret = (struct config_variable){.end = name + n};
	memcpy(ret->name, name, n);
	value = e ? config_need_variable(e, ret->name) : NULL;
	if (value)
		ret->value = span_str(value);
	return !braces || parse_closing(ret);
}

enum config_dollar config_quoted_dollar(const char *key, const char *p)
{
	struct config_variable v;

	if (p[1] != '{' || !config_variable_parse(p, NULL, &v) ||
		v.name[strspn(v.name, UPPER_CASE)] || is_listed(script_keys, key))
		return CONFIG_DOLLAR_LITERAL;
	return is_listed(literal_keys, key) ? CONFIG_DOLLAR_DOUBTFUL : CONFIG_DOLLAR_VARIABLE;
}
