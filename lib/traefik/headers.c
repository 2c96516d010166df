/* Translates the `headers` middleware: custom headers, security headers and CORS. */
#include "traefik/internal.h"

struct edits {
	struct traefik_list names, set, remove;
};

static bool is_hop_by_hop(const char *name)
{
	return strcasecmp(name, "Connection") == 0 || strcasecmp(name, "Upgrade") == 0;
}

/* The first edit of a header wins. An empty value removes it. */
static void edit(struct arena *a, struct edits *e, const char *name, const char *value)
{
	for (size_t i = 0; i < e->names.n; i++)
		if (strcasecmp(e->names.items[i], name) == 0)
			return;
	traefik_append(a, &e->names, name);
	if (value[0])
		traefik_append(a, &e->set, name_and_value(a, name, value));
	else
		traefik_append(a, &e->remove, name);
}

static const char *keys_of(struct arena *a, const char *side, const struct edits *e)
{
	return arena_printf(a, "%s%s",
		e->set.n ? arena_printf(a, "%s_set = ( %s ); ", side, traefik_join(a, e->set, ", "))
			 : "",
		e->remove.n ? arena_printf(
				      a, "%s_remove = %s; ", side, traefik_quote_list(a, e->remove))
			    : "");
}

static void add_security(struct traefik_object *o, struct edits *e)
{
	static const struct {
		const char *key, *header, *if_true;
	} options[] = {
		{"customframeoptionsvalue", "X-Frame-Options", NULL},
		{"framedeny", "X-Frame-Options", "DENY"},
		{"contenttypenosniff", "X-Content-Type-Options", "nosniff"},
		{"custombrowserxssvalue", "X-XSS-Protection", NULL},
		{"browserxssfilter", "X-XSS-Protection", "1; mode=block"},
		{"contentsecuritypolicy", "Content-Security-Policy", NULL},
		{"contentsecuritypolicyreportonly", "Content-Security-Policy-Report-Only", NULL},
		{"referrerpolicy", "Referrer-Policy", NULL},
		{"permissionspolicy", "Permissions-Policy", NULL},
		{"featurepolicy", "Feature-Policy", NULL},
	};

	for (size_t i = 0; i < COUNT(options); i++) {
		const char *value = traefik_string(o, options[i].key);

		if (options[i].if_true)
			value = traefik_flag(o, options[i].key, false) ? options[i].if_true : "";
		if (value[0])
			edit(o->arena, e, options[i].header, value);
	}
}

static void add_tls_headers(struct traefik_object *o, bool is_plain, struct edits *e)
{
	int64_t seconds = traefik_number(o, "stsseconds", -1);
	const char *value = arena_printf(o->arena, "max-age=%" PRId64 "%s%s", seconds,
		traefik_flag(o, "stsincludesubdomains", false) ? "; includeSubDomains" : "",
		traefik_flag(o, "stspreload", false) ? "; preload" : "");
	bool is_development = traefik_flag(o, "isdevelopment", false);
	const char *pins = traefik_string(o, "publickey");

	if (pins[0] && !is_plain && !is_development)
		edit(o->arena, e, "Public-Key-Pins", pins);
	if ((traefik_flag(o, "forcestsheader", false) || !is_plain) && seconds > 0 &&
		!is_development)
		edit(o->arena, e, "Strict-Transport-Security", value);
}

static const char *cors(struct traefik_object *o)
{
	struct traefik_list patterns = traefik_list(o, "accesscontrolalloworiginlistregex");
	const char *origins = copy_list(o, "accesscontrolalloworiginlist", "origins");
	int64_t max_age = traefik_number(o, "accesscontrolmaxage", 0);
	bool credentials = traefik_flag(o, "accesscontrolallowcredentials", false);
	struct arena *a = o->arena;
	const char *rest;

	traefik_note(o, "addvaryheader", NULL); /* Vary is sent whenever it matters */
	if (credentials && strstr(origins, "\"*\"")) {
		traefik_unnecessary(
			o, "accesscontrolallowcredentials", "browsers refuse it with the origin *");
		credentials = false;
	}
	if (patterns.n > 0)
		origins = arena_printf(a, "%sorigin_regex = %s; ", origins,
			traefik_quote(
				a, arena_printf(a, ".*(?:%s).*", traefik_join(a, patterns, "|"))));
	rest = arena_printf(a, "%s%s%s%s%s", copy_list(o, "accesscontrolallowmethods", "methods"),
		copy_list(o, "accesscontrolallowheaders", "headers"),
		copy_list(o, "accesscontrolexposeheaders", "expose_headers"),
		credentials ? "credentials = true; " : "",
		max_age > 0 ? arena_printf(a, "max_age = \"%" PRId64 "s\"; ", max_age) : "");
	if (!origins[0] && !rest[0])
		return "";
	/* Without origins, Traefik responds to preflight requests but allows no origin. */
	return arena_printf(
		a, "cors = { %s%s}; ", origins[0] ? origins : "origin_regex = \"(?!)\"; ", rest);
}

const char *traefik_headers(struct traefik_object *o, const struct traefik_context *context)
{
	static const char *const removed[] = {
		"sslredirect", "ssltemporaryredirect", "sslhost", "sslforcehost"};
	struct edits request = {0}, response = {0};
	const char *name, *value, *keys = cors(o);
	struct arena *a = o->arena;

	for (size_t i = 0; i < COUNT(removed); i++)
		if (strcasecmp(traefik_string(o, removed[i]), "false") != 0)
			traefik_differs(o, removed[i],
				"use redirectScheme or redirectRegex, as in Traefik 3");
	traefik_note(o, "sslproxyheaders", "HSTS is sent whatever these headers say");
	traefik_note(o, "hostsproxyheaders", NULL); /* only for allowedHosts, which is rejected */
	for (size_t at = 0; (name = traefik_entry(o, "customrequestheaders", &at, &value));) {
		if (is_hop_by_hop(name) && value[0])
			traefik_unnecessary(o, arena_printf(a, "customrequestheaders.%s", name),
				"WebSocket upgrades are forwarded without it");
		else if (strcasecmp(name, "Host") != 0)
			edit(a, &request, name, value);
	}
	value = copy_string(o, "customrequestheaders.host", "host");
	if (value[0])
		keys = arena_printf(a, "%srewrite = { %s}; ", keys, value);
	for (size_t at = 0; (name = traefik_entry(o, "customresponseheaders", &at, &value));)
		edit(a, &response, name, value);
	add_security(o, &response);
	add_tls_headers(o, context->is_plain && !traefik_section(o, "sslproxyheaders"), &response);
	if (request.names.n + response.names.n == 0)
		return keys;
	return arena_printf(a, "%sheaders = { %s%s}; ", keys, keys_of(a, "request", &request),
		keys_of(a, "response", &response));
}
