/* Translates a service's loadBalancer to backend keys. */
#include "traefik/internal.h"

#define HEALTH "loadbalancer.healthcheck"
#define COOKIE "loadbalancer.sticky.cookie"

static const char *http_check(struct traefik_object *o, const char *scheme)
{
	const char *own = traefik_string(o, HEALTH ".scheme"),
		   *path = traefik_string(o, HEALTH ".path");
	int64_t status = traefik_number(o, HEALTH ".status", 0);
	struct traefik_list headers = {0};
	struct arena *a = o->arena;
	const char *name, *value;

	for (size_t at = 0; (name = traefik_entry(o, HEALTH ".headers", &at, &value));)
		traefik_append(a, &headers, name_and_value(a, name, value));
	if (traefik_flag(o, HEALTH ".followredirects", false))
		traefik_differs(o, HEALTH ".followredirects", "a redirect passes the check");
	return arena_printf(a, "type = \"%s\"; path = %s; %s%s%s%s",
		strcasecmp(own[0] ? own : scheme, "https") == 0 ? "https" : "http",
		traefik_quote(a, arena_printf(a, "/%s", path + (path[0] == '/'))),
		copy_string(o, HEALTH ".hostname", "host"),
		copy_string(o, HEALTH ".method", "method"),
		status ? arena_printf(a, "expect = [\"%" PRId64 "\"]; ", status) : "",
		headers.n ? arena_printf(a, "headers = ( %s ); ", traefik_join(a, headers, ", "))
			  : "");
}

static const char *tcp_check(struct traefik_object *o)
{
	const char *send = traefik_data(o, HEALTH ".send"),
		   *expect = traefik_data(o, HEALTH ".expect");
	struct arena *a = o->arena;

	return arena_printf(a, "%s%s",
		send[0] ? arena_printf(a, "send = %s; ", traefik_quote(a, send)) : "",
		expect[0] ? arena_printf(a, "expect_reply = %s; ", traefik_quote(a, expect)) : "");
}

static const char *health(struct traefik_object *o, const char *scheme, bool is_tcp)
{
	struct arena *a = o->arena;
	int64_t port, interval, timeout;
	const char *check;

	if (!traefik_section(o, HEALTH))
		return "";
	if (strcasecmp(traefik_string(o, HEALTH ".mode"), "grpc") == 0) {
		traefik_differs(o, HEALTH, "a TCP check replaces the gRPC check");
		return "";
	}
	check = is_tcp ? tcp_check(o) : http_check(o, scheme);
	port = traefik_number(o, HEALTH ".port", 0);
	if (port < 0 || port > UINT16_MAX)
		traefik_reject(o, HEALTH ".port", "a port");
	interval = traefik_ms(o, HEALTH ".interval", 30000);
	if (traefik_ms(o, HEALTH ".unhealthyinterval", interval) != interval)
		traefik_differs(
			o, HEALTH ".unhealthyinterval", "one interval applies to all servers");
	timeout = traefik_ms(o, HEALTH ".timeout", 5000);
	return arena_printf(a,
		"health = { %s%sinterval = %s; timeout = %s; fall = 1; rise = 1; }; on_all_down = "
		"\"refuse\"; ",
		check, port ? arena_printf(a, "port = %" PRId64 "; ", port) : "",
		duration(a, interval), duration(a, timeout));
}

/* Returns the attributes that Traefik sends. Unlike aegislb's, they do not depend on TLS. */
static const char *cookie_attributes(struct traefik_object *o, int64_t max_age)
{
	static const char *const same_sites[] = {"Lax", "Strict", "None"};
	const char *path = traefik_string(o, COOKIE ".path"),
		   *domain = traefik_string(o, COOKIE ".domain");
	struct traefik_list all = {0};
	struct arena *a = o->arena;

	if (strchr(path, ';') || strchr(domain, ';'))
		traefik_fail(o, COOKIE, "expected a path and a domain without a semicolon");
	traefik_append(a, &all, arena_printf(a, "Path=%s", path[0] ? path : "/"));
	if (domain[0])
		traefik_append(a, &all, arena_printf(a, "Domain=%s", domain + (domain[0] == '.')));
	if (max_age != 0)
		traefik_append(
			a, &all, arena_printf(a, "Max-Age=%" PRId64, max_age > 0 ? max_age : 0));
	if (traefik_flag(o, COOKIE ".httponly", false))
		traefik_append(a, &all, "HttpOnly");
	if (traefik_flag(o, COOKIE ".secure", false))
		traefik_append(a, &all, "Secure");
	for (size_t i = 0; i < COUNT(same_sites); i++)
		if (strcasecmp(traefik_string(o, COOKIE ".samesite"), same_sites[i]) == 0)
			traefik_append(a, &all, arena_printf(a, "SameSite=%s", same_sites[i]));
	return traefik_join(a, all, "; ");
}

static const char *sticky(struct traefik_object *o)
{
	struct arena *a = o->arena;
	const char *name;
	int64_t max_age;

	if (!traefik_section(o, "loadbalancer.sticky") || !traefik_section(o, COOKIE))
		return "";
	if (strcmp(traefik_string(o, "loadbalancer.strategy"), "hrw") == 0) {
		traefik_unnecessary(
			o, "loadbalancer.sticky", "Traefik sets no cookie with the strategy hrw");
		return "";
	}
	name = traefik_string(o, COOKIE ".name");
	if (!name[0])
		name = arena_printf(a, "_%.60s", strrchr(o->prefix, '.') + 1);
	max_age = traefik_number(o, COOKIE ".maxage", 0);
	return arena_printf(a, "sticky = { cookie = %s; attributes = %s; %s}; ",
		traefik_quote(a, name), traefik_quote(a, cookie_attributes(o, max_age)),
		max_age > 0 ? arena_printf(a, "max_age = \"%" PRId64 "s\"; ", max_age) : "");
}

static const char *strategy(struct traefik_object *o)
{
	const char *name = traefik_string(o, "loadbalancer.strategy");

	if (strcmp(name, "p2c") == 0)
		return "balance = \"random2\"; ";
	if (strcmp(name, "hrw") == 0)
		return "balance = \"source\"; ";
	if (name[0] && strcmp(name, "wrr") != 0)
		traefik_differs(o, "loadbalancer.strategy", "round robin is used");
	return "";
}

static const char *transport(struct traefik_object *o, const char *scheme, bool is_tcp)
{
	if (is_tcp && traefik_section(o, "loadbalancer.proxyprotocol"))
		return arena_printf(o->arena, "proxy_protocol = \"v%" PRId64 "\"; ",
			traefik_number(o, "loadbalancer.proxyprotocol.version", 2));
	if (strcasecmp(scheme, "h2c") == 0)
		return "protocol = \"h2c\"; ";
	if (scheme[0] && strcasecmp(scheme, "http") != 0 && strcasecmp(scheme, "https") != 0)
		traefik_reject(o, "loadbalancer.server.scheme", "http, https or h2c");
	return "";
}

bool traefik_url(struct traefik_object *o, const char *key, struct traefik_url *ret)
{
	static const char allowed[] =
		"abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_.:[]";
	const char *url = traefik_string(o, key), *host = strstr(url, "://"), *colon;
	struct arena *a = o->arena;
	int n;

	host = host ? host + strlen("://") : "";
	n = (int)strspn(host, allowed);
	if (n == 0 || (host[n] && host[n] != '/')) {
		if (url[0])
			traefik_fail(o, key,
				"expected a URL such as http://192.0.2.1:8080, without "
				"credentials");
		return false;
	}
	ret->scheme = arena_printf(a, "%.*s", (int)strcspn(url, ":"), url);
	ret->path = host + n;
	ret->address = ret->authority = arena_printf(a, "%.*s", n, host);
	colon = strrchr(ret->authority, ':');
	if (!colon || strchr(colon, ']'))
		ret->address = arena_printf(a, "%s:%d", ret->authority,
			strcasecmp(ret->scheme, "https") == 0 ? 443 : 80);
	return true;
}

void traefik_service(struct traefik_object *o, const char *scheme, struct traefik_service *ret)
{
	bool is_tcp = traefik_below(o->prefix, "tcp") != NULL;

	ret->keys = arena_printf(o->arena, "%s%s%s%s", transport(o, scheme, is_tcp), strategy(o),
		is_tcp ? "" : sticky(o), health(o, scheme, is_tcp));
	ret->pass_host = traefik_flag(o, "loadbalancer.passhostheader", true);
	traefik_note(
		o, "loadbalancer.responseforwarding", NULL); /* responses are never held back */
	traefik_differs(o, "loadbalancer.passivehealthcheck",
		"outlier detection compares the servers instead, and failed connects count as "
		"failed checks");
	traefik_differs(
		o, "loadbalancer.terminationdelay", "the listener's timeouts.half_close applies");
	traefik_finish(o);
}

const char *traefik_internal_service(const char *name)
{
	if (strcmp(name, "noop") == 0)
		return "respond = { status = 418; }; ";
	if (strcmp(name, "ping") == 0)
		return "respond = { body = \"OK\"; }; ";
	if (strcmp(name, "prometheus") == 0)
		return "respond = { status_page = true; }; rewrite = { path = \"/metrics\"; }; ";
	if (strcmp(name, "api") == 0 || strcmp(name, "dashboard") == 0)
		return "respond = { status_page = true; }; ";
	return NULL;
}
