#include "runtime/hsts.h"

#include "hostmatch/hostmatch.h"
#include "http/authority.h"

const char *hsts_of_site(const struct config_listener *l, int route, struct span host)
{
	int at;

	if (route >= 0 && l->routes[route].hsts)
		return l->routes[route].hsts;
	at = hostmatch_find(l->match, host);
	return at == HOSTMATCH_NONE ? NULL : l->hosts[at].hsts;
}

static struct span normal_host(struct span authority, char buf[HOSTNAME_SIZE])
{
	struct http_authority a;
	int n = http_authority_parse(authority, &a) ? hostname_normalize(a.host, buf) : 0;

	return span_of(buf, n > 0 ? (size_t)n : 0);
}

const char *hsts_value(const struct config_listener *l, int route, struct span authority)
{
	const char *value = NULL;
	char normal[HOSTNAME_SIZE];

	if (!l->tls)
		return NULL;
	if (l->has_route_hsts)
		value = hsts_of_site(l, route, normal_host(authority, normal));
	if (!value)
		value = l->tls->hsts;
	return value && value[0] ? value : NULL;
}
