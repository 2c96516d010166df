#include "keeper/helper_input.h"

#include "config/schema/acme.h"

#include <strings.h>

enum { RECORDS_SECONDS = 20 }; /* the timeout, to which each name adds a second */

static json_t *dns_json(const struct config_acme_dns *dns)
{
	json_t *resolvers = dns->n_resolvers > 0 ? json_array() : json_null();

	for (size_t i = 0; i < dns->n_resolvers; i++)
		json_array_append_new(resolvers, json_string(dns->resolvers[i]));
	return json_pack("{s:s,s:s?,s:s?,s:s?,s:o,s:I,s:I}", "provider",
		dns->provider == ACME_EXEC ? "exec" : "cloudflare", "token_file", dns->token_file,
		"api_url", dns->api_url, "program", dns->program, "resolvers", resolvers,
		"propagation_timeout", (json_int_t)(dns->propagation_timeout_ms + 999) / 1000,
		"propagation_delay", (json_int_t)(dns->propagation_delay_ms + 999) / 1000);
}

json_t *helper_input_acme_settings(const struct config_acme *conf)
{
	return json_pack("{s:I,s:s?,s:s?,s:s?,s:b,s:s,s:s?,s:o,s:o}", "timeout",
		(json_int_t)config_acme_timeout_ms(conf) / 1000, "directory", conf->directory,
		"ca_file", conf->ca, "email", conf->email, "agree_tos", conf->agree_tos,
		"challenge", config_acme_challenge_name(conf->challenge), "profile", conf->profile,
		"dns", conf->challenge == ACME_DNS_01 ? dns_json(&conf->dns) : json_null(), "eab",
		conf->eab.key_id ? json_pack("{s:s,s:s?}", "key_id", conf->eab.key_id,
					   "hmac_key_file", conf->eab.hmac_key_file)
				 : json_null());
}

json_t *helper_input_records_settings(const struct config_dns_failover *conf)
{
	json_t *names = conf->n_names > 0 ? json_array() : NULL;

	for (size_t i = 0; i < conf->n_names; i++)
		json_array_append_new(names, json_string(conf->names[i]));
	return names ? json_pack("{s:o,s:i,s:{s:s,s:s?,s:s?}}", "names", names, "timeout",
			       RECORDS_SECONDS + (int)conf->n_names, "dns", "provider",
			       "cloudflare", "token_file", conf->token_file, "api_url",
			       conf->api_url)
		     : NULL;
}

json_t *helper_input_pick(const json_t *from, const char *const *names)
{
	json_t *picked = json_object();

	for (; *names; names++)
		json_object_set(picked, *names, json_object_get(from, *names));
	return picked;
}

json_t *helper_input_acme(struct policy *p, int lease, const json_t *wanted)
{
	static const char *const chosen[] = {"version", "job", "names", "key_type", "certificate",
		"roots", "account_key", "account_url", NULL};
	static const char *const chosen_for_records[] = {
		"version", "job", "zones", "changes", NULL};
	const char *kind = json_string_value(json_object_get(wanted, "job"));
	bool is_records_job = text_eq(kind, "read_records") || text_eq(kind, "change_records");
	json_t *job = helper_input_pick(wanted, is_records_job ? chosen_for_records : chosen);

	if (json_object_update_new(job, policy_acme(p, lease, is_records_job)) == 0)
		return job;
	json_decref(job);
	return NULL;
}

/* The serving process can reach any HTTP server by itself. libcurl's other schemes include file://. */
json_t *helper_input_alert(struct policy *p, const json_t *wanted)
{
	static const char *const chosen[] = {"url", "body", "bearer", "ca", NULL};
	const char *url = json_string_value(json_object_get(wanted, "url"));
	const char *ca = json_string_value(json_object_get(wanted, "ca"));

	if (!url || (strncasecmp(url, "https://", 8) != 0 && strncasecmp(url, "http://", 7) != 0) ||
		!policy_has(p, NEED_ALERT, ca ? ca : ""))
		return NULL;
	return helper_input_pick(wanted, chosen);
}
