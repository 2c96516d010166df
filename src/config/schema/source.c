/* Checks a backend's `source` addresses. */
#include "config/schema/groups.h"

#include "config/schema/address.h"
#include "net/local_addr.h"

static void check_address(
	struct config_reader *r, const config_setting_t *at, const struct source_list *l, size_t i)
{
	char text[ADDR_TEXT_MAX];

	if (l->all[i].family == AF_UNSPEC)
		return;
	for (size_t j = 0; j < i; j++)
		if (config_same_ip(&l->all[i], &l->all[j]))
			return config_error_why(r, at, "it is listed twice", "unique addresses");
	if (!addr_is_local(&l->all[i]))
		config_warning_unlisted(r, at,
			"found \"%s\", which is not an address of this machine; it is skipped "
			"until "
			"it is added",
			addr_format_ip(&l->all[i], text));
}

void config_check_sources(
	struct config_reader *r, const config_setting_t *backend, const struct config_backend *b)
{
	const config_setting_t *s = config_setting_get_member(backend, "source");

	if (b->source.n == 0)
		return;
	for (size_t i = 0; i < b->source.n; i++)
		check_address(r, config_element(s, i), &b->source, i);
	for (size_t i = 0; i < b->n_servers; i++) {
		const struct config_server *server = &b->servers[i];

		if (server->name && !server->host.lookup && server->addr.family != AF_UNSPEC &&
			!source_has_family(&b->source, server->addr.family))
			return config_warning(r, s,
				"does not apply to server %s, which has another address family",
				server->name);
	}
}
