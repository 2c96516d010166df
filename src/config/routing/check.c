#include "config/routing/check.h"

#include "config/middleware/settings.h"
#include "config/reader/keys.h"
#include "config/routing/condition.h"
#include "http/field.h"

static bool tests_header(const struct config_condition *c, const char *name)
{
	for (size_t i = 0; i < c->n_children; i++)
		if (tests_header(&c->children[i], name))
			return true;
	return c->kind == CONDITION_HEADER && http_field_same(span_str(c->name), span_str(name));
}

/* Conditions see the headers as received, so only a forged identity could match. */
static void check_identity(
	struct config_reader *r, const config_setting_t *s, const struct config_condition *match)
{
	for (size_t i = 0; i < r->config->n_identity_headers; i++)
		if (tests_header(match, r->config->identity_headers[i]))
			config_error(r, config_setting_get_member(s, "match"),
				"cannot test %s, which is set from the client certificate after "
				"routing; use a host that requires a certificate",
				r->config->identity_headers[i]);
}

static const char *tested_identity(
	const struct config_condition *c, const struct config_middleware *m)
{
	const char *name = NULL;

	for (size_t i = 0; i < c->n_children && !name; i++)
		name = tested_identity(&c->children[i], m);
	return c->kind == CONDITION_HEADER && config_is_identity_header(m, c->name) ? c->name
										    : name;
}

static void warn_identity(struct config_reader *r, const config_setting_t *s,
	const struct config_listener *l, const struct config_route *route)
{
	const struct config_middleware *groups[CONFIG_CHAIN_MAX];
	const char *name = NULL;

	for (size_t i = config_middleware_chain(l, route, groups); i-- > 0 && !name;)
		name = tested_identity(route->match, groups[i]);
	if (name)
		config_warning(r, config_setting_get_member(s, "match"),
			"tests the %s header that the client sent and can forge, because "
			"authentication sets it only after routing",
			name);
}

static void check_listener(
	struct config_reader *r, const config_setting_t *routes, const struct config_listener *l)
{
	for (size_t i = 0; i < l->n_routes; i++) {
		if (l->routes[i].match) {
			check_identity(r, config_element(routes, i), l->routes[i].match);
			warn_identity(r, config_element(routes, i), l, &l->routes[i]);
		}
	}
}

void config_check_conditions(struct config_reader *r, const config_setting_t *root)
{
	const config_setting_t *listeners = config_setting_get_member(root, "listeners");

	for (size_t i = 0; i < r->config->n_listeners; i++)
		check_listener(r, config_setting_get_member(config_element(listeners, i), "routes"),
			&r->config->listeners[i]);
}
