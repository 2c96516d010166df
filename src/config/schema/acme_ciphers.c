#include "config/schema/acme_ciphers.h"

#include "tls/certs.h"
#include "tls/ciphers.h"

/* Tests whether a file of that kind is served beside the automatic certificate for `name`. A
 * wildcard is not, because the exact name hides it. */
static bool has_file(const struct config_tls *tls, const char *name, enum cert_kind kind)
{
	const struct cert *cert = certs_for(tls->certs, span_str(name), kind);

	for (size_t i = 0; cert && i < cert->n_names; i++)
		if (text_eq(cert->names[i], name))
			return true;
	return false;
}

static bool all_have_files(const struct config_tls *tls, const struct config_acme_request *requests,
	size_t n, enum cert_kind kind)
{
	for (size_t i = 0; i < n; i++)
		for (size_t k = 0; k < requests[i].names.n; k++)
			if (!has_file(tls, requests[i].names.names[k], kind))
				return false;
	return true;
}

void config_check_acme_ciphers(struct config_reader *r, const config_setting_t *s,
	const struct config_tls *tls, const struct config_acme_request *requests, size_t n)
{
	const config_setting_t *at = config_member(config_member(s, "tls"), "ciphers");
	enum config_acme_key_type type = r->config->acme.key_type;
	bool is_rsa = type != ACME_EC256 && type != ACME_EC384, usable[CERT_KINDS];
	enum cert_kind kind = is_rsa ? CERT_RSA : CERT_ECDSA,
		       other = is_rsa ? CERT_ECDSA : CERT_RSA;
	const char *new_type = "";

	if (!at || tls->min_version == TLS_1_3 || !ciphers_check(tls->ciphers, usable) ||
		usable[kind])
		return;
	/* A container can add a host at any time. */
	if (!r->config->discovery.socket && all_have_files(tls, requests, n, other))
		return;
	if (usable[other])
		new_type =
			arena_printf(r->scratch, "write key_type = \"%s\"; in the acme group, or ",
				config_acme_key_type_name(is_rsa ? ACME_EC256 : ACME_RSA2048));
	config_warning(r, at,
		"no cipher works with the %s keys of automatic certificates (acme.key_type is "
		"\"%s\"), so TLS 1.2 clients cannot connect after an order; %sadd a cipher such as "
		"ECDHE-%s-AES128-GCM-SHA256",
		is_rsa ? "RSA" : "ECDSA", config_acme_key_type_name(type), new_type,
		is_rsa ? "RSA" : "ECDSA");
}
