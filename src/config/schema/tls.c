/* Reads a listener's `tls` group. */
#include "config/schema/groups.h"

#include "config/schema/acme.h"
#include "config/schema/certificates.h"
#include "config/schema/hsts.h"
#include "config/schema/mtls.h"
#include "config/value.h"
#include "tls/certs.h"
#include "tls/ciphers.h"

#include <string.h>
#include <strings.h>

enum { CERTIFICATES_MAX = 10000, TLS13_SUITES = 3, ALPN_MAX = 16 };

/* The default: forward secrecy and authenticated encryption (RFC 9325 4.2). */
static const char modern_ciphers[] =
	"ECDHE-ECDSA-AES128-GCM-SHA256:ECDHE-RSA-AES128-GCM-SHA256:ECDHE-ECDSA-AES256-GCM-SHA384:"
	"ECDHE-RSA-AES256-GCM-SHA384:ECDHE-ECDSA-CHACHA20-POLY1305:ECDHE-RSA-CHACHA20-POLY1305";
static const uint8_t default_alpn[] = "\x02h2\x08http/1.1";

const struct config_word config_tls_versions[] = {
	{"1.2", TLS_1_2},
	{"1.3", TLS_1_3},
	{0},
};

static const struct config_word ticket_words[] = {
	{"off", TICKETS_OFF},
	{"local", TICKETS_LOCAL},
	{"cluster", TICKETS_CLUSTER},
	{0},
};

/* --- single keys --- */

#define CIPHERS_EXPECTED                                                                           \
	"OpenSSL or IANA names of TLS 1.2 ciphers, as `openssl ciphers -stdname` lists them"

/* The setting that a callback reports on. */
struct location {
	struct config_reader *reader;
	const config_setting_t *setting;
};

static void on_cipher_warning(void *arg, const char *name, const char *why)
{
	const struct location *at = arg;
	char quoted[CONFIG_QUOTED_MAX];

	config_warning(at->reader, at->setting, "%s %s", config_quoted(name, quoted), why);
}

static bool add_ciphers(struct config_reader *r, const config_setting_t *s, struct ciphers *ciphers)
{
	const char *text = config_read_text(r, s, CIPHERS_MAX, CIPHERS_EXPECTED);
	struct location at = {r, s};

	if (!text)
		return false;
	if (ciphers_add(ciphers, text, on_cipher_warning, &at))
		return true;
	config_error(r, s, "the cipher list must be shorter than %d bytes", CIPHERS_MAX);
	return false;
}

/* Reads a string or a list of strings. Stores NULL if they name only TLS 1.3 suites. */
static void read_ciphers(struct config_reader *r, const config_setting_t *s, void *to)
{
	bool is_list = config_setting_is_array(s) || config_setting_is_list(s), usable[CERT_KINDS];
	unsigned n = is_list ? (unsigned)config_setting_length(s) : 1;
	struct ciphers ciphers = {0};
	const char **list = to;

	for (unsigned i = 0; i < n; i++)
		if (!add_ciphers(r, is_list ? config_setting_get_elem(s, i) : s, &ciphers))
			return;
	if (ciphers.n_tls13 > 0 && ciphers.n_tls13 < TLS13_SUITES)
		config_warning(
			r, s, "TLS 1.3 suites cannot be selected: all three are always enabled");
	if (ciphers.n_tls13 > 0 && !ciphers.list[0])
		*list = NULL;
	else if (ciphers_check(ciphers.list, usable))
		*list = arena_strdup(r->config->arena, ciphers.list);
	else
		config_error_found(r, s, CIPHERS_EXPECTED);
}

/* Tests the mode of the listener that contains `s`. */
static bool is_tcp_mode(const config_setting_t *s)
{
	const char *mode = "";

	while (s && !config_setting_lookup_string(s, "mode", &mode))
		s = config_setting_parent(s);
	return strcasecmp(mode, "tcp") == 0;
}

/* Refuses the keys that need HTTP. In TCP mode, a client could bypass client_hosts with another SNI. */
static void refuse_http_keys(struct config_reader *r, const config_setting_t *s)
{
	static const char *const keys[] = {"hsts", "client_header", "client_hosts", NULL};

	for (const char *const *key = keys; *key; key++)
		if (config_setting_get_member(s, *key))
			config_error(r, config_setting_get_member(s, *key),
				"needs mode = \"http\"; change the listener's mode, or remove this "
				"key");
}

/* Reads one ALPN protocol name. */
static void read_protocol(struct config_reader *r, const config_setting_t *s, void *to)
{
	const char *text = config_setting_get_string(s);
	bool is_http = text_eq(text, "http/1.1") || text_eq(text, "h2");

	if (is_http || (is_tcp_mode(s) && text && text[0] && strlen(text) <= UINT8_MAX))
		memcpy(to, &text, sizeof(text));
	else if (is_tcp_mode(s))
		config_error_found(r, s, "a protocol name of 1 to 255 bytes");
	else
		config_error_found(r, s, "\"h2\" or \"http/1.1\"");
}

/* The group as written, before its lists are converted. */
struct tls_text {
	struct config_tls tls;
	struct config_mtls client;
	struct config_certificate *entries;
	size_t n_entries;
	const char **protocols;
	size_t n_protocols;
};

static const struct config_key tls_keys[] = {
	{.name = "certificates",
		.type = CONFIG_LIST,
		.read = config_read_certificate,
		.min = 1,
		.max = CERTIFICATES_MAX,
		.counted = "entries of `certificates` in all sites and their listener; list the "
			   "hosts that share a certificate in one site",
		.expected = CONFIG_CERTIFICATES_EXPECTED,
		CONFIG_ELEMENTS(tls_text, entries, n_entries)},
	CONFIG_KEY_OWN("acme", tls_text, tls.acme, config_read_acme_use),
	CONFIG_KEY_CHOICE("min_version", tls_text, tls.min_version, config_tls_versions),
	CONFIG_KEY_OWN("ciphers", tls_text, tls.ciphers, read_ciphers, .print = config_show_string),
	{.name = "alpn",
		.type = CONFIG_LIST,
		.read = read_protocol,
		.max = ALPN_MAX,
		.expected = "a list of protocols",
		CONFIG_ELEMENTS(tls_text, protocols, n_protocols)},
	CONFIG_KEY("strict_sni", CONFIG_FLAG, tls_text, tls.strict_sni),
	CONFIG_KEY_OWN("hsts", tls_text, tls.hsts, config_read_hsts, .print = config_show_no_hsts),
	CONFIG_KEY_CHOICE("session_tickets", tls_text, tls.session_tickets, ticket_words),
	CONFIG_KEY_PATH("client_ca", tls_text, client.ca, CONFIG_PEM_EXPECTED),
	CONFIG_KEY_PATH("client_crl", tls_text, client.crl, CONFIG_PEM_EXPECTED),
	CONFIG_KEY_CHOICE(
		"client_auth", tls_text, client.mode, config_client_auths, .hides_default = true),
	CONFIG_KEY_OWN("client_header", tls_text, tls.client_header, config_read_mtls_header),
	{.name = "client_hosts",
		.type = CONFIG_LIST,
		.read = config_read_mtls_host,
		.max = CONFIG_CLIENT_HOSTS_MAX,
		.expected = "a list of groups",
		CONFIG_ELEMENTS(tls_text, tls.mtls, tls.n_mtls)},
	{0},
};

/* Encodes the ALPN list, with a length byte before each name (RFC 7301 3.1). */
static void join_protocols(struct config_reader *r, struct tls_text *text)
{
	uint8_t *wire = arena_alloc(r->config->arena, ALPN_MAX * 256);
	size_t n = 0;

	for (size_t i = 0; i < text->n_protocols; i++) {
		size_t length = strlen(text->protocols[i]);

		wire[n++] = (uint8_t)length;
		memcpy(wire + n, text->protocols[i], length);
		n += length;
	}
	text->tls.alpn = wire;
	text->tls.alpn_size = n;
}

/* --- the certificates --- */

/* Returns whether each name of `cert` also has a certificate of the given kind. */
static bool has_alternative(const struct certs *certs, const struct cert *cert, enum cert_kind kind)
{
	for (size_t i = 0; i < cert->n_names; i++)
		if (!certs_for(certs, span_str(cert->names[i]), kind))
			return false;
	return cert->n_names > 0;
}

static void check_ciphers(
	struct config_reader *r, const config_setting_t *s, struct config_tls *tls)
{
	bool usable[CERT_KINDS];

	if (tls->min_version == TLS_1_3) {
		config_warning(r, s,
			"has no effect with min_version = \"1.3\": it selects TLS 1.2 ciphers");
		return;
	}
	if (!tls->ciphers) {
		config_error(r, s,
			"names only TLS 1.3 suites; add a TLS 1.2 cipher, or set min_version = "
			"\"1.3\"");
		return;
	}
	ciphers_check(tls->ciphers, usable);
	for (size_t i = 0; tls->certs && i < certs_count(tls->certs); i++) {
		const struct cert *cert = certs_at(tls->certs, i);
		enum cert_kind other = cert->kind == CERT_RSA ? CERT_ECDSA : CERT_RSA;

		if (!usable[cert->kind] &&
			!(usable[other] && has_alternative(tls->certs, cert, other)))
			config_warning_of_key_type(r, s,
				"no cipher works with the %s certificate %s, so TLS 1.2 clients "
				"cannot connect; add one such as ECDHE-%s-AES128-GCM-SHA256",
				cert->key_type, cert->path,
				cert->kind == CERT_RSA ? "RSA" : "ECDSA");
	}
}

void config_read_tls(struct config_reader *r, const config_setting_t *s, void *to)
{
	struct config_tls *tls = arena_alloc(r->config->arena, sizeof(*tls));
	struct tls_text text = {
		.tls = {.min_version = TLS_1_2,
			.ciphers = modern_ciphers,
			.session_tickets = TICKETS_LOCAL},
	};
	size_t errors = r->errors->n_errors;
	const struct config_tls *made = tls;

	config_read_group(r, s, tls_keys, &text);
	if (config_setting_is_group(s) && !config_setting_get_member(s, "certificates") &&
		!config_acme_is_on(&text.tls.acme))
		config_error_missing(
			r, s, "certificates", CONFIG_CERTIFICATES_EXPECTED ", or acme = true");
	if (is_tcp_mode(s))
		refuse_http_keys(r, s);
	if (r->errors->n_errors == errors)
		config_finish_mtls(r, s, &text.client, &text.tls);
	if (r->errors->n_errors > errors)
		return; /* a list may have holes where an element was refused */
	if (config_setting_get_member(s, "alpn")) {
		join_protocols(r, &text);
	} else if (!is_tcp_mode(s)) {
		text.tls.alpn = default_alpn;
		text.tls.alpn_size = sizeof(default_alpn) - 1;
	}
	*tls = text.tls;
	memcpy(to, &made, sizeof(made));
	config_load_certificates(r, s, text.entries, text.n_entries, tls);
	if (config_setting_get_member(s, "ciphers"))
		check_ciphers(r, config_setting_get_member(s, "ciphers"), tls);
}
