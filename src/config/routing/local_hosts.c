#include "config/routing/local_hosts.h"

#include "config/check.h"

/* Returns the index of the HTTPS listener that is the backend's only server, or -1. */
static int find_inner(const struct config *c, int backend)
{
	const struct config_backend *b = backend >= 0 ? &c->backends[backend] : NULL;

	for (size_t i = 0; b && b->n_servers == 1 && !b->members && i < c->n_listeners; i++)
		if (c->listeners[i].mode == MODE_HTTP && c->listeners[i].tls &&
			config_listens_at(c, &c->listeners[i], &b->servers[0].addr))
			return (int)i;
	return -1;
}

/* Other members know the inner listener only by the outer one's addresses, so it must have no others. */
static const char *why_unfit(const struct config *c, const struct config_listener *outer,
	const struct config_listener *inner)
{
	if (outer->mode != MODE_PASSTHROUGH || outer->quic || outer->preserve_port)
		return "needs mode = \"passthrough\", without quic and preserve_port";
	if (!inner)
		return "needs a default_backend whose only server is an HTTP listener of this file "
		       "with tls";
	for (size_t i = 0; i < inner->n_binds; i++)
		if (!addr_is_loopback(&inner->binds[i].addr))
			return "the listener behind default_backend must bind only loopback "
			       "addresses";
	if (c->backends[outer->default_backend].proxy_protocol == PROXY_OFF ||
		inner->n_accept_proxy == 0)
		return "needs proxy_protocol in default_backend, and accept_proxy on the listener "
		       "behind it";
	return inner->outer ? "another listener with this key leads to the same HTTP listener"
			    : NULL;
}

void config_link_local_hosts(struct config_reader *r, const config_setting_t *root)
{
	const config_setting_t *listeners = config_member(root, "listeners");
	const struct config *c = r->config;
	struct config_listener *all = (struct config_listener *)(uintptr_t)c->listeners;

	for (size_t i = 0; i < c->n_listeners; i++) {
		int at = all[i].local_hosts ? find_inner(c, all[i].default_backend) : -1;
		const char *why;

		if (!all[i].local_hosts)
			continue;
		why = why_unfit(c, &all[i], at >= 0 ? &all[at] : NULL);
		if (why) {
			config_error(r,
				config_member(config_setting_get_elem(listeners, (unsigned)i),
					"local_hosts"),
				"%s", why);
			continue;
		}
		all[i].inner = &all[at];
		all[at].outer = &all[i];
	}
}
