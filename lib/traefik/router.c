/* Reads a router. */
#include "base/hostname.h"
#include "traefik/internal.h"

enum { CERTIFICATES_MAX = 64, NAMES_MAX = 100 };

/* Adds the valid certificate names. An invalid name is skipped, and must not disable the router. */
static void add_names(struct traefik_object *o, const char *key, struct traefik_list *names)
{
	struct traefik_list list = traefik_list(o, key);

	for (size_t i = 0; i < list.n; i++) {
		const char *name = list.items[i] + (strncmp(list.items[i], "*.", 2) == 0 ? 2 : 0);
		char normal[HOSTNAME_SIZE];

		if (names->n < NAMES_MAX && !strchr(name, ':') &&
			hostname_normalize(span_str(name), normal) > 0)
			traefik_append(o->arena, names, list.items[i]);
		else
			traefik_differs(o, key, "expected DNS names, at most 100 in a certificate");
	}
}

const char *traefik_certificate_names(struct traefik_object *o, const char *key)
{
	struct traefik_list names = {0};

	add_names(o, arena_printf(o->arena, "%s.main", key), &names);
	add_names(o, arena_printf(o->arena, "%s.sans", key), &names);
	return names.n > 0 ? traefik_quote_list(o->arena, names) : NULL;
}

void traefik_tls(struct traefik_object *o, const char *key, struct traefik_tls *ret)
{
	const char *prefix = o->prefix;

	*ret = (struct traefik_tls){.on = traefik_section(o, key), .resolver = "", .options = ""};
	if (!ret->on) {
		traefik_note(o, key, NULL);
		return;
	}
	o->prefix = arena_printf(o->arena, "%s.%s", prefix, key);
	ret->resolver = traefik_string(o, "certresolver");
	ret->options = traefik_string(o, "options");
	if (strcmp(ret->options, "default") == 0 || strcmp(ret->options, "default@file") == 0)
		ret->options = "";
	for (size_t i = 0; i < CERTIFICATES_MAX; i++) {
		const char *names =
			traefik_certificate_names(o, arena_printf(o->arena, "domains[%zu]", i));

		if (names)
			traefik_append(o->arena, &ret->domains, names);
		else if (i > 0)
			break;
	}
	if (!ret->resolver[0])
		traefik_unnecessary(
			o, "domains", "certificates are ordered only with a certResolver");
	o->prefix = prefix;
}

const char *traefik_acme_keys(struct arena *a, const struct traefik_tls *tls)
{
	if (!tls->resolver[0])
		return "";
	if (tls->domains.n == 0)
		return "acme = true; ";
	return arena_printf(a, "acme = ( %s ); ", traefik_join(a, tls->domains, ", "));
}

static enum traefik_syntax syntax_of(struct traefik_object *o, bool is_tcp)
{
	const char *name = traefik_string(o, "rulesyntax");

	if (is_tcp)
		return TRAEFIK_TCP;
	if (strcmp(name, "v2") == 0)
		return TRAEFIK_HTTP_V2;
	return strcmp(name, "v3") == 0 ? TRAEFIK_HTTP_V3 : TRAEFIK_HTTP;
}

void traefik_router(struct traefik_object *o, const char *default_rule, struct traefik_router *ret)
{
	const char *rule = traefik_string(o, "rule");

	*ret = (struct traefik_router){.is_tcp = traefik_below(o->prefix, "tcp") != NULL};
	if (!rule[0] && !ret->is_tcp && !o->why)
		rule = default_rule;
	traefik_rule_parse(o->arena, rule, syntax_of(o, ret->is_tcp), &ret->rule);
	if (ret->rule.expected)
		traefik_reject(o, "rule", ret->rule.expected);
	ret->priority = traefik_number(o, "priority", 0);
	ret->has_priority = ret->priority != 0;
	if (!ret->has_priority)
		ret->priority = strcmp(rule, "HostSNI(`*`)") == 0 ? -1 : ret->rule.length;
	ret->entrypoints = traefik_list(o, "entrypoints");
	ret->middlewares = traefik_list(o, "middlewares");
	ret->service = traefik_string(o, "service");
	traefik_tls(o, "tls", &ret->tls);
	ret->passthrough = ret->is_tcp && ret->tls.on && traefik_flag(o, "tls.passthrough", false);
	if (ret->is_tcp && !ret->tls.on && ret->rule.n > 0 && ret->rule.places[0].host[0])
		traefik_reject(o, "rule", "HostSNI(`*`) on a router without TLS");
	traefik_unnecessary(o, "observability", "logs and metrics cover all routes");
	traefik_differs(o, "respondingtimeouts", "the listener's timeouts apply");
	traefik_finish(o);
}

bool traefik_is_for_whole_hosts(const struct traefik_router *router)
{
	const struct traefik_rule *rule = &router->rule;

	for (size_t i = 0; i < rule->n; i++)
		if (!rule->places[i].host[0] || rule->places[i].path[0] || rule->places[i].exact)
			return false;
	return !rule->match && !router->has_priority && !router->is_tcp;
}
