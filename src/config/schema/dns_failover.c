/* Reads the `dns_failover` group. */
#include "config/schema/acme.h"
#include "config/schema/groups.h"

#include <limits.h>
#include <string.h>

static void read_names(struct config_reader *r, const config_setting_t *s, void *to)
{
	struct config_cert_names list = config_read_dns_names(r, s, CONFIG_DNS_FAILOVER_NAMES_MAX);
	struct config_dns_failover *f = to;

	f->names = list.names;
	f->n_names = list.n;
	if (config_setting_is_aggregate(s) && config_setting_length(s) == 0)
		config_error_found(r, s, "at least one DNS name");
	for (size_t i = 0; i < list.n; i++) {
		const char *name = list.names[i];

		if (!strchr(name[0] == '*' ? name + 2 : name, '.') ||
			addr_parse_ip(name, &(struct addr){0}))
			config_error(r, s,
				"found \"%s\"; expected a DNS name such as \"example.org\"", name);
	}
}

/* A member without a public address, such as one at home, need not have the token. */
static void read_token_file(struct config_reader *r, const config_setting_t *s, void *to)
{
	if (r->config->cluster.n_public_addresses > 0)
		return config_read_secret_path(r, s, to);
	config_read_path(r, s, PATH_MAX - 1, "a file", to);
	config_need(r->errors, NEED_SECRET, *(const char **)to);
}

static const struct config_key keys[] = {
	{.name = "names",
		.type = CONFIG_OWN,
		.read = read_names,
		.required = true,
		.expected = "a list of DNS names"},
	CONFIG_KEY_OWN("token_file", config_dns_failover, token_file, read_token_file),
	CONFIG_KEY_TEXT("api_url", config_dns_failover, api_url, CONFIG_API_URL_MAX,
		config_is_api_url, "a URL", .secret = SECRET_URL_TOKENS),
	{0},
};

/* A shared configuration also runs on members without a public address, such as one at home. */
static void check_addresses(struct config_reader *r, const config_setting_t *s)
{
	if (r->config->cluster.n_public_addresses > 0 || r->config->shared)
		return;
	config_error(r, s,
		"needs cluster.public_addresses, which has the addresses at which visitors reach "
		"this node");
}

void config_read_dns_failover(struct config_reader *r, const config_setting_t *s, void *to)
{
	const struct config_acme_dns *dns = &r->config->acme.dns;
	struct config_dns_failover *f = to;
	size_t errors = r->errors->n_errors;

	config_read_group(r, s, keys, f);
	if (r->errors->n_errors > errors)
		return;
	f->token_file = f->token_file ? f->token_file : dns->token_file;
	f->api_url = f->api_url ? f->api_url : dns->api_url;
	if (!f->token_file)
		config_error_missing(r, s, "token_file",
			"a file with a Cloudflare API token, because acme.dns has none");
	check_addresses(r, s);
}
