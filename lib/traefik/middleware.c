/* Translates a middleware. Each type's function reads its own section and returns keys. */
#include "traefik/internal.h"

static const char *required(struct traefik_object *o, const char *key, const char *keys)
{
	if (!keys[0])
		traefik_reject(o, key, "a value");
	return keys;
}

/* --- paths and redirects --- */

static const char *rewrite(struct traefik_object *o, const char *key, const char *keys)
{
	return arena_printf(o->arena, "rewrite = { %s}; ", required(o, key, keys));
}

static const char *strip_prefix(struct traefik_object *o)
{
	traefik_note(o, "forceslash", NULL); /* a forwarded path starts with a slash either way */
	return rewrite(o, "prefixes", copy_list(o, "prefixes", "strip_prefix"));
}

static const char *strip_prefix_regex(struct traefik_object *o)
{
	const char *regex =
		required(o, "regex", traefik_join(o->arena, traefik_list(o, "regex"), "|"));

	return arena_printf(o->arena, "rewrite = { strip_prefix_regex = %s; }; ",
		traefik_quote(o->arena, regex));
}

/* Traefik adds a missing leading slash. */
static const char *copy_path(struct traefik_object *o, const char *key, const char *name)
{
	const char *path = traefik_string(o, key);

	if (!path[0] || path[0] == '/')
		return copy_string(o, key, name);
	return arena_printf(o->arena, "%s = %s; ", name,
		traefik_quote(o->arena, arena_printf(o->arena, "/%s", path)));
}

static const char *add_prefix(struct traefik_object *o)
{
	return rewrite(o, "prefix", copy_path(o, "prefix", "add_prefix"));
}

static const char *replace_path(struct traefik_object *o)
{
	return rewrite(o, "path", copy_path(o, "path", "path"));
}

static const char *substitution(struct traefik_object *o)
{
	return arena_printf(o->arena, "%sreplacement = %s; ",
		required(o, "regex", copy_string(o, "regex", "regex")),
		traefik_quote(o->arena, traefik_string(o, "replacement")));
}

static const char *replace_path_regex(struct traefik_object *o)
{
	return rewrite(o, "regex", substitution(o));
}

static const char *redirect(struct arena *a, const char *keys, bool is_permanent)
{
	return arena_printf(
		a, "redirect_regex = { %s%s}; ", keys, is_permanent ? "status = 301; " : "");
}

static const char *redirect_regex(struct traefik_object *o)
{
	return redirect(o->arena, substitution(o), traefik_flag(o, "permanent", false));
}

const char *traefik_redirect_scheme(struct arena *a, bool is_https, int port, bool is_permanent)
{
	const char *keys = arena_printf(a,
		"regex = \"^https?://([^/]*?)(:[0-9]+)?/\"; replacement = \"http%s://$1%s/\"; ",
		is_https ? "s" : "",
		port == (is_https ? 443 : 80) ? "" : arena_printf(a, ":%d", port));

	return redirect(a, keys, is_permanent);
}

static const char *redirect_scheme(struct traefik_object *o)
{
	bool is_https = strcasecmp(traefik_string(o, "scheme"), "https") == 0;

	if (!is_https && strcasecmp(traefik_string(o, "scheme"), "http") != 0)
		traefik_reject(o, "scheme", "https or http");
	return traefik_redirect_scheme(o->arena, is_https, count_of(o, "port", is_https ? 443 : 80),
		traefik_flag(o, "permanent", false));
}

/* --- access --- */

static const char *basic_auth(struct traefik_object *o, const struct traefik_context *context)
{
	const char *file = copy_string(o, "usersfile", "users"),
		   *users = copy_list(o, "users", "entries");
	const char *realm = copy_string(o, "realm", "realm");

	if (strstr(users, ":{SHA}") || strstr(users, ":$1$"))
		traefik_fail(o, "users",
			"SHA-1 and MD5-crypt hashes are not supported; use bcrypt, as `aegisctl "
			"users add` writes it");
	if (strstr(users, ":$\\x24") || strstr(users, ":\\x24$"))
		traefik_fail(o, "users", "a hash starts with $$, which only Compose turns into $");
	if (file[0] && (users[0] || !context->allows_files))
		traefik_reject(
			o, "usersfile", "users alone, or a named middleware with auth.users");
	return arena_printf(o->arena, "auth = { %s%s%s%s}; ",
		required(o, "users", file[0] ? file : users),
		realm[0] ? realm : "realm = \"traefik\"; ",
		copy_string(o, "headerfield", "user_header"),
		traefik_flag(o, "removeheader", false) ? "" : "forward = true; ");
}

const char *traefik_client_tls(struct traefik_object *o, bool allows_files)
{
	bool is_insecure = traefik_flag(o, "tls.insecureskipverify", false);
	const char *ca = copy_string(o, "tls.ca", "ca");
	const char *files = arena_printf(o->arena, "%s%s%s", is_insecure ? "" : ca,
		copy_string(o, "tls.cert", "certificate"), copy_string(o, "tls.key", "key"));

	traefik_note(o, "tls.caoptional", NULL); /* Traefik ignores it too */
	if (files[0] && !allows_files)
		traefik_fail(o, "tls",
			"ca, cert and key are not supported in labels; use a named middleware with "
			"forward_auth.tls");
	else if (strstr(files, "-----BEGIN"))
		traefik_fail(o, "tls", "expected the names of files, not their contents");
	return arena_printf(
		o->arena, "%s%s", is_insecure ? "verify = false; " : "", o->why ? "" : files);
}

/* Returns an error page for a middleware's own refusal. A server's response with that status stays. */
static const char *refusal_page(struct arena *a, int status, const char *keys)
{
	return arena_printf(
		a, "error_pages = ( { statuses = [%d]; local_only = true; %s} ); ", status, keys);
}

static const char *sign_in_page(struct traefik_object *o)
{
	const char *url = traefik_string(o, "authsigninurl");

	if (strchr(url, '{')) /* it would start a variable */
		traefik_reject(o, "authsigninurl", "a URL with %7B in place of {");
	return url[0] ? refusal_page(o->arena, 401, copy_string(o, "authsigninurl", "redirect"))
		      : "";
}

static const char *forward_auth(struct traefik_object *o, const struct traefik_context *context)
{
	bool is_https = strncasecmp(traefik_string(o, "address"), "https:", strlen("https:")) == 0;
	const char *tls = traefik_client_tls(o, context->allows_files), *backend = NULL;
	const char *transport =
		is_https && tls[0] ? arena_printf(o->arena, "tls = { %s}; ", tls) : "";

	if (context->backend_for_url)
		backend =
			context->backend_for_url(context->arg, o, "address", is_https ? tls : NULL);
	if (backend)
		transport = arena_printf(o->arena, "backend = \"%s\"; ", backend);
	/* As with Traefik's entry points, only trusted proxies can supply forwarding headers. */
	traefik_note(o, "trustforwardheader", NULL);
	if (traefik_number(o, "maxresponsebodysize", 1 << 20) != 1 << 20)
		traefik_differs(o, "maxresponsebodysize", "the limit is 1 MiB");
	if (!traefik_flag(o, "preservelocationheader", true))
		traefik_note(o, "preservelocationheader", "Location is passed on unchanged");
	if (traefik_flag(o, "forwardbody", false))
		traefik_fail(o, "forwardBody", "not supported");
	if (traefik_flag(o, "preserverequestmethod", false))
		traefik_fail(o, "preserveRequestMethod",
			"not supported; the service gets GET, with X-Forwarded-Method");
	traefik_note(o, "maxbodysize", NULL); /* only for forwardBody */
	traefik_unnecessary(o, "headerfield", "it only names the user in Traefik's access log");
	return arena_printf(o->arena, "forward_auth = { %s%s%s%s%s}; %s",
		required(o, "address", copy_string(o, "address", "url")),
		copy_list(o, "authresponseheaders", "copy_headers"),
		copy_list(o, "authrequestheaders", "request_headers"),
		copy_list(o, "addauthcookiestoresponse", "copy_cookies"), transport,
		sign_in_page(o));
}

static void check_depth(struct traefik_object *o, const char *key)
{
	if (count_of(o, key, 0) != 0)
		traefik_fail(o, key, "not supported; set client_address on the listener instead");
}

static const char *reject_page(struct traefik_object *o)
{
	int status = traefik_below(o->prefix, "tcp") ? 0 : traefik_status(o, "rejectstatuscode");

	if (status == 0 || status == 403)
		return "";
	return refusal_page(
		o->arena, 403, arena_printf(o->arena, "status = %d; body = \"\"; ", status));
}

static const char *allow_list(struct traefik_object *o)
{
	struct traefik_list networks = traefik_list(o, "sourcerange");

	check_depth(o, "ipstrategy.depth");
	if (networks.n == 0)
		traefik_reject(o, "sourcerange", "a list of networks");
	for (size_t i = 0; i < networks.n; i++)
		networks.items[i] = traefik_network(o->arena, networks.items[i]);
	return arena_printf(
		o->arena, "allow = %s; %s", traefik_quote_list(o->arena, networks), reject_page(o));
}

/* --- limits --- */

static const char *counted_by(struct traefik_object *o, bool host)
{
	const char *header = traefik_string(o, "sourcecriterion.requestheadername");

	check_depth(o, "sourcecriterion.ipstrategy.depth");
	if (traefik_number(o, "sourcecriterion.ipstrategy.ipv6subnet", 64) != 64)
		traefik_fail(o, "sourceCriterion.ipStrategy.ipv6Subnet",
			"a length other than 64 is not supported");
	host = !traefik_section(o, "sourcecriterion.ipstrategy") && host;
	if (header[0])
		return arena_printf(o->arena, "by = %s; ",
			traefik_quote(o->arena, arena_printf(o->arena, "header:%s", header)));
	return traefik_flag(o, "sourcecriterion.requesthost", false) || host ? "by = \"host\"; "
									     : "";
}

static const char *rate_limit(struct traefik_object *o)
{
	int average = count_of(o, "average", 0), burst = count_of(o, "burst", 1);
	int64_t period = traefik_ms(o, "period", 0);
	const char *keys =
		arena_printf(o->arena, "rate_limit = { requests = %d; per = %s; burst = %d; %s}; ",
			average, duration(o->arena, period ? period : 1000), burst ? burst : 1,
			counted_by(o, false));

	return average > 0 ? keys : "";
}

static const char *in_flight(struct traefik_object *o)
{
	return arena_printf(o->arena, "in_flight = { requests = %d; %s}; ",
		count_of(o, "amount", 0), counted_by(o, true));
}

static const char *buffering(struct traefik_object *o)
{
	int64_t max = traefik_number(o, "maxrequestbodybytes", 0);

	traefik_note(o, "memrequestbodybytes", NULL); /* bodies are streamed */
	traefik_note(o, "memresponsebodybytes", NULL);
	traefik_note(o, "disableresponsebuffer", NULL);
	if (traefik_flag(o, "disablerequestbuffer", false) && max > 0)
		traefik_note(o, "disablerequestbuffer", "maxRequestBodyBytes still applies");
	traefik_differs(o, "retryexpression", "the backend's retries apply");
	if (traefik_number(o, "maxresponsebodybytes", 0) > 0)
		traefik_differs(
			o, "maxresponsebodybytes", "responses are streamed without a limit");
	return max > 0 ? arena_printf(o->arena, "max_body = %" PRId64 "%s; ", max,
				 max > INT32_MAX ? "L" : "")
		       : "";
}

/* --- responses --- */

/* There is no list of exclusions, so this lists the usual types without the excluded ones. */
static const char *compressed_types(struct traefik_object *o)
{
	static const char *const usual[] = {"text/html", "text/plain", "text/css", "text/csv",
		"text/javascript", "text/xml", "application/javascript", "application/json",
		"application/xml", "application/wasm", "image/svg+xml"};
	struct traefik_list excluded = traefik_list(o, "excludedcontenttypes"), types = {0};

	if (excluded.n == 0)
		return copy_list(o, "includedcontenttypes", "types");
	for (size_t i = 0; i < COUNT(usual); i++) {
		size_t k = 0;

		while (k < excluded.n && strcasecmp(excluded.items[k], usual[i]) != 0)
			k++;
		if (k == excluded.n)
			traefik_append(o->arena, &types, usual[i]);
	}
	return arena_printf(o->arena, "types = %s; ", traefik_quote_list(o->arena, types));
}

static const char *content_type(struct traefik_object *o)
{
	if (traefik_flag(o, "autodetect", false))
		traefik_differs(o, "autodetect", "a missing Content-Type is never guessed");
	return "";
}

static const char *compress(struct traefik_object *o)
{
	const char *encodings = traefik_join(o->arena, traefik_list(o, "encodings"), ",");
	int min = count_of(o, "minresponsebodybytes", 0);
	const char *keys = arena_printf(o->arena, "%s%s", compressed_types(o),
		min ? arena_printf(o->arena, "min_length = %d; ", min) : "");

	if (encodings[0] && !strstr(encodings, "gzip"))
		traefik_differs(o, "encodings", "only gzip is offered");
	else if (encodings[0] && strcmp(encodings, "gzip") != 0)
		traefik_note(o, "encodings", "only gzip is offered");
	traefik_differs(o, "defaultencoding", "the client must ask for gzip");
	return keys[0] ? arena_printf(o->arena, "compress = { %s}; ", keys) : "compress = true; ";
}

/* --- recording --- */

/* A tap only records, unless it must refuse the requests that it cannot record. */
static const char *tap(struct traefik_object *o)
{
	static const char *const sides[] = {"request", "response"};
	static const char *const recording[] = {
		"service", "path", "timeout", "recordbody", "maxrecordbodysize", "requestheaders"};

	for (size_t i = 0; i < COUNT(sides); i++) {
		const char *reject = arena_printf(o->arena, "%s.rejectOnRecordError", sides[i]);

		if (traefik_flag(o, reject, false))
			traefik_fail(o, reject, "not supported, because nothing is recorded");
		for (size_t k = 0; k < COUNT(recording); k++)
			traefik_differs(o, arena_printf(o->arena, "%s.%s", sides[i], recording[k]),
				"nothing is recorded");
	}
	return "";
}

/* --- types --- */

static const struct {
	const char *name;
	const char *(*simple)(struct traefik_object *o);
	const char *(*in_context)(struct traefik_object *o, const struct traefik_context *context);
} types[] = {
	{"ipallowlist", allow_list, NULL},
	{"ipwhitelist", allow_list, NULL},
	{"addprefix", add_prefix, NULL},
	{"basicauth", NULL, basic_auth},
	{"buffering", buffering, NULL},
	{"compress", compress, NULL},
	{"contenttype", content_type, NULL},
	{"errors", NULL, traefik_errors},
	{"forwardauth", NULL, forward_auth},
	{"headers", NULL, traefik_headers},
	{"inflightreq", in_flight, NULL},
	{"ratelimit", rate_limit, NULL},
	{"redirectregex", redirect_regex, NULL},
	{"redirectscheme", redirect_scheme, NULL},
	{"replacepath", replace_path, NULL},
	{"replacepathregex", replace_path_regex, NULL},
	{"stripprefix", strip_prefix, NULL},
	{"stripprefixregex", strip_prefix_regex, NULL},
	{"tap", tap, NULL},
};

enum { TCP_TYPES = 2 }; /* the first rows also apply to TCP */

static void describe_refusals(struct traefik_object *o, struct traefik_middleware *m)
{
	bool is_forward = traefik_section(o, "forwardauth");
	int status = traefik_status(o, "ipallowlist.rejectstatuscode");

	if (traefik_string(o, "forwardauth.authsigninurl")[0])
		m->replaces = TRAEFIK_401;
	else if (is_forward || traefik_section(o, "basicauth"))
		m->refuses_with = TRAEFIK_401;
	if (status != 0 && status != 403)
		m->replaces = TRAEFIK_403;
	else if (is_forward || traefik_section(o, "ipallowlist") ||
		 traefik_section(o, "ipwhitelist"))
		m->refuses_with |= TRAEFIK_403;
}

/* Users choose a plugin's name, so this also looks at the names of the middleware and its options,
 * as in crowdsec.plugin.bouncer.enabled or ban.plugin.bouncer.crowdsecLapiKey. */
static bool is_crowdsec_bouncer(const struct traefik_object *o)
{
	for (size_t i = 0; i < o->n; i++) {
		if (!traefik_below(o->pairs[i].key, o->prefix))
			continue;
		for (const char *p = o->pairs[i].key; *p; p++)
			if (strncasecmp(p, "crowdsec", strlen("crowdsec")) == 0)
				return true;
	}
	return false;
}

void traefik_middleware(struct traefik_object *o, const struct traefik_context *context,
	struct traefik_middleware *ret)
{
	size_t n = traefik_below(o->prefix, "tcp") ? TCP_TYPES : COUNT(types);
	const char *prefix = o->prefix;
	int found;

	*ret = (struct traefik_middleware){
		.keys = "", .chain = traefik_list(o, "chain.middlewares")};
	if (traefik_section(o, "plugin"))
		traefik_fail(o, "plugin",
			is_crowdsec_bouncer(o)
				? "plugins are not supported; for CrowdSec, see doc/crowdsec.md"
				: "plugins are not supported");
	ret->retry = traefik_retry(o);
	found = (ret->chain.n > 0) + (ret->retry.attempts > 0);
	for (size_t i = 0; i < n; i++) {
		if (!traefik_section(o, types[i].name))
			continue;
		found++;
		o->prefix = arena_printf(o->arena, "%s.%s", prefix, types[i].name);
		ret->keys = types[i].simple ? types[i].simple(o) : types[i].in_context(o, context);
		o->prefix = prefix;
	}
	/* An empty section in a file, such as `grpcWeb: {}`, counts as read from the start. */
	for (size_t i = 0; found == 0 && i < o->n; i++) {
		const char *type = traefik_below(o->pairs[i].key, prefix);

		if (type && !strchr(type, '.') && strcmp(o->pairs[i].value, "true") == 0)
			o->pairs[i].used = false;
	}
	if (traefik_finish(o) && found != 1)
		traefik_reject(o, "TYPE", "exactly one type of middleware");
	describe_refusals(o, ret);
	if (traefik_section(o, "redirectscheme"))
		ret->redirect = TRAEFIK_REDIRECT_SCHEME;
	if (traefik_section(o, "redirectregex"))
		ret->redirect = TRAEFIK_REDIRECT_REGEX;
}
