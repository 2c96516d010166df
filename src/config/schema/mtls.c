#include "config/schema/mtls.h"

#include "config/schema/listener.h"
#include "http/bytes.h"
#include "http/field.h"
#include "tls/mtls_trust.h"

enum { HEADER_NAME_MAX = 64 };

#define CA_EXPECTED "a PEM file of the CAs that issue client certificates"
#define CRL_EXPECTED "a PEM or DER file of certificate revocation lists"
#define HOST_EXPECTED "a host name such as \"admin.example.com\" or \"*.example.com\""
#define HEADER_EXPECTED "a header name"

const struct config_word config_client_auths[] = {
	{"off", CLIENT_AUTH_OFF},
	{"optional", CLIENT_AUTH_OPTIONAL},
	{"required", CLIENT_AUTH_REQUIRED},
	{0},
};

void config_read_mtls_header(struct config_reader *r, const config_setting_t *s, void *to)
{
	const char *text = config_read_text(r, s, HEADER_NAME_MAX, HEADER_EXPECTED);
	struct span name;

	if (!text)
		return;
	name = span_str(text);
	if (name.n == 0 || !http_is_all(name, HTTP_BYTE_TOKEN))
		config_error_found(r, s, HEADER_EXPECTED);
	else if (http_field_id(name) != HTTP_OTHER || http_field_is_disguised(name) ||
		 http_field_same(name, span_str(MTLS_FINGERPRINT_HEADER)))
		config_error_why(r, s, "this header has another meaning", HEADER_EXPECTED);
	else
		memcpy(to, &text, sizeof(text));
}

static void read_name(struct config_reader *r, const config_setting_t *s, void *to)
{
	config_read_host_name(r, s, HOST_EXPECTED, to);
}

static const struct config_key host_keys[] = {
	{.name = "host",
		.type = CONFIG_LIST,
		.read = read_name,
		.required = true,
		.min = 1,
		.max = CONFIG_HOST_NAMES_MAX,
		.expected = "a list of host names",
		CONFIG_ELEMENTS(config_mtls, hosts, n_hosts)},
	CONFIG_KEY_PATH("client_ca", config_mtls, ca, CONFIG_PEM_EXPECTED),
	CONFIG_KEY_PATH("client_crl", config_mtls, crl, CONFIG_PEM_EXPECTED),
	CONFIG_KEY_CHOICE("client_auth", config_mtls, mode, config_client_auths),
	{0},
};

void config_read_mtls_host(struct config_reader *r, const config_setting_t *s, void *to)
{
	struct config_mtls *policy = to;

	*policy = (struct config_mtls){.mode = CLIENT_AUTH_REQUIRED};
	config_read_group(r, s, host_keys, policy);
}

/* Checks the files that the group `s` itself names. */
static void check_files(
	struct config_reader *r, const config_setting_t *s, const struct config_mtls *policy)
{
	const config_setting_t *ca = config_setting_get_member(s, "client_ca");
	const config_setting_t *crl = config_setting_get_member(s, "client_crl");
	const char *path, *warning;
	struct mtls_trust *trust;
	char why[CERT_WHY_MAX];

	if (!policy->ca && (crl || policy->mode != CLIENT_AUTH_OFF))
		config_error_missing(r, s, "client_ca", CA_EXPECTED);
	if (!policy->ca || (!ca && !crl) || r->certs)
		return;
	trust = mtls_trust_load(policy->ca, policy->crl, &path, why);
	warning = trust ? mtls_trust_crl_warning(trust) : NULL;
	if (!trust && ca && path == policy->ca)
		config_error_why(r, ca, why, CA_EXPECTED);
	else if (!trust && crl && path == policy->crl)
		config_error_why(r, crl, why, CRL_EXPECTED);
	else if (warning && crl)
		config_warning_unlisted(r, crl, "the file %s", warning);
	mtls_trust_drop(trust);
}

static void check_names(struct config_reader *r, const config_setting_t *s,
	const struct config_mtls *policy, struct hostmatch *seen)
{
	for (size_t i = 0; i < policy->n_hosts; i++) {
		int other;
		enum hostmatch_status status =
			hostmatch_add(seen, span_str(policy->hosts[i]), 0, &other);

		if (status != HOSTMATCH_ADDED)
			config_error_why(r, config_element(config_setting_get_member(s, "host"), i),
				status == HOSTMATCH_DUPLICATE ? "client_hosts already lists it"
							      : hostmatch_strerror(status),
				HOST_EXPECTED);
	}
}

static void reserve_header(struct config_reader *r, const char *name)
{
	struct config *c = r->config;
	const char **names = arena_array(r->arena, c->n_identity_headers + 1, sizeof(*names));

	for (size_t i = 0; i < c->n_identity_headers; i++) {
		names[i] = c->identity_headers[i];
		if (http_field_same(span_str(names[i]), span_str(name)))
			return;
	}
	names[c->n_identity_headers++] = name;
	c->identity_headers = names;
}

/* An entry that uses the listener's CA also uses its CRL, unless it names one. */
static struct config_mtls inherit(struct config_mtls entry, const struct config_mtls *base)
{
	if (!entry.ca)
		entry.ca = base->ca;
	if (!entry.crl && text_eq(entry.ca, base->ca))
		entry.crl = base->crl;
	return entry;
}

void config_finish_mtls(struct config_reader *r, const config_setting_t *s,
	const struct config_mtls *base, struct config_tls *tls)
{
	const config_setting_t *hosts = config_setting_get_member(s, "client_hosts");
	struct config_mtls *all = arena_array(r->arena, tls->n_mtls + 1, sizeof(*all));
	struct hostmatch *seen = hostmatch_new(r->scratch);

	all[0] = *base;
	if (base->ca && !config_setting_get_member(s, "client_auth"))
		all[0].mode = CLIENT_AUTH_REQUIRED;
	check_files(r, s, &all[0]);
	if (!base->ca && tls->n_mtls == 0) {
		if (tls->client_header)
			config_error_missing(r, s, "client_ca", CA_EXPECTED);
		return;
	}
	for (size_t i = 0; i < tls->n_mtls; i++) {
		all[i + 1] = inherit(tls->mtls[i], base);
		check_files(r, config_element(hosts, i), &all[i + 1]);
		check_names(r, config_element(hosts, i), &all[i + 1], seen);
	}
	tls->mtls = all;
	tls->n_mtls++;
	if (!tls->client_header)
		tls->client_header = MTLS_SUBJECT_HEADER;
	reserve_header(r, tls->client_header);
	reserve_header(r, MTLS_FINGERPRINT_HEADER);
}
