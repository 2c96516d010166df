#include "config/schema/acme.h"

#include "base/hostname.h"
#include "config/reader/placement.h"
#include "config/schema/listener.h"
#include "revision/admin_key.h"
#include "seal/ring.h"
#include "tls/traefik_store.h"

#include <errno.h>
#include <limits.h>
#include <sodium.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>
#include <unistd.h>

enum { URL_MAX = 1024, WORD_MAX = 255, RESOLVERS_MAX = 8, PROPAGATION_MAX_MS = 60 * 60 * 1000 };

#define PRODUCTION "https://acme-v02.api.letsencrypt.org/directory"
#define STAGING "https://acme-staging-v02.api.letsencrypt.org/directory"
#define TOS_EXPECTED "true, to accept the certificate authority's terms of service"
#define NAMES_EXPECTED "true, or a list of names"

static const struct config_word challenge_words[] = {
	{"http-01", ACME_HTTP_01},
	{"tls-alpn-01", ACME_TLS_ALPN_01},
	{"dns-01", ACME_DNS_01},
	{0},
};

static const struct config_word provider_words[] = {
	{"cloudflare", ACME_CLOUDFLARE},
	{"exec", ACME_EXEC},
	{0},
};

static const struct config_word key_type_words[] = {
	{"ec256", ACME_EC256},
	{"ec384", ACME_EC384},
	{"rsa2048", ACME_RSA2048},
	{"rsa3072", ACME_RSA3072},
	{"rsa4096", ACME_RSA4096},
	{0},
};

const char *config_acme_challenge_name(enum config_acme_challenge challenge)
{
	return challenge_words[challenge].name;
}

const char *config_acme_key_type_name(enum config_acme_key_type type)
{
	return key_type_words[type].name;
}

/* A reload for discovery reads no files again. */
static bool is_same_file(const struct config_reader *r)
{
	return r->running && r->certs;
}

/* --- names --- */

static const char *read_name(struct config_reader *r, const config_setting_t *s)
{
	static const char expected[] = "a DNS name such as \"example.org\" or \"*.example.org\"";
	char normal[HOSTNAME_SIZE];
	const char *name = NULL, *host;

	config_read_host_name(r, s, expected, &name);
	if (!name)
		return NULL;
	host = strncmp(name, "*.", 2) == 0 ? name + 2 : name;
	if (hostname_normalize(span_str(host), normal) > 0 && strcmp(host, normal) == 0)
		return name;
	config_error_found(r, s, expected);
	return NULL;
}

static bool is_list(const config_setting_t *s)
{
	return config_setting_is_list(s) || config_setting_is_array(s);
}

struct config_cert_names config_read_dns_names(
	struct config_reader *r, const config_setting_t *s, size_t max)
{
	size_t n = is_list(s) ? (size_t)config_setting_length(s) : 1;
	struct config_cert_names list = {0};

	if (n > max) {
		config_error_too_many(r, s, max);
		return list;
	}
	list.names = arena_array(r->arena, n, sizeof(*list.names));
	for (size_t i = 0; i < n; i++) {
		const char *name = read_name(r, config_element(s, i));

		for (size_t k = 0; name && k < list.n; k++)
			if (strcmp(list.names[k], name) == 0)
				name = NULL;
		if (name)
			list.names[list.n++] = name;
	}
	return list;
}

static bool has_inner_list(const config_setting_t *s)
{
	for (int i = 0; i < config_setting_length(s); i++)
		if (is_list(config_setting_get_elem(s, (unsigned)i)))
			return true;
	return false;
}

void config_read_acme_use(struct config_reader *r, const config_setting_t *s, void *to)
{
	const char *text = config_setting_get_string(s);
	struct config_acme_use *use = to;
	struct config_cert_names *lists;
	bool is_on = false;

	if (config_setting_is_group(s)) {
		config_error_needs(r, CONFIG_ERROR, s, "acme",
			"takes true or a list of names here; the group belongs");
		return;
	}
	if (!is_list(s) && !(text && strchr(text, '.'))) {
		config_read_key(r, s,
			&(struct config_key){
				.name = "acme", .type = CONFIG_FLAG, .size = sizeof(is_on)},
			&is_on);
		use->mode = is_on ? ACME_HOSTS : ACME_OFF;
		return;
	}
	use->mode = ACME_LISTS;
	use->n_lists = has_inner_list(s) ? (size_t)config_setting_length(s) : 1;
	use->lists = lists = arena_array(r->arena, use->n_lists, sizeof(*lists));
	if (!has_inner_list(s))
		lists[0] = config_read_dns_names(r, s, CONFIG_ACME_NAMES_MAX);
	else
		for (size_t i = 0; i < use->n_lists; i++)
			lists[i] = config_read_dns_names(
				r, config_element(s, i), CONFIG_ACME_NAMES_MAX);
}

/* --- single keys --- */

static bool is_word(const char *text)
{
	for (const char *p = text; *p; p++)
		if (*p <= ' ' || *p > '~')
			return false;
	return text[0] != '\0';
}

static bool is_email(const char *text)
{
	return is_word(text) && strchr(text + 1, '@') && !strpbrk(text, ",:<>");
}

static void read_directory(struct config_reader *r, const config_setting_t *s, void *to)
{
	static const char expected[] =
		"\"production\", \"staging\", \"internal\" or an https:// URL";
	const char *text = config_read_text(r, s, URL_MAX, expected);

	if (!text || strcasecmp(text, "production") == 0)
		return;
	if (strcasecmp(text, "staging") == 0)
		*(const char **)to = STAGING;
	else if (strcasecmp(text, CONFIG_ACME_INTERNAL) == 0)
		*(const char **)to = CONFIG_ACME_INTERNAL;
	else if (is_word(text) && strncmp(text, "https://", 8) == 0 && text[8] && text[8] != '/')
		*(const char **)to = text;
	else
		config_error_found(r, s, expected);
}

bool config_is_api_url(const char *text)
{
	return is_word(text) &&
	       (strncmp(text, "https://", 8) == 0 || strncmp(text, "http://", 7) == 0);
}

static void read_resolver(struct config_reader *r, const config_setting_t *s, void *to)
{
	static const char expected[] = "an IP address with an optional port";
	const char *text = config_read_text(r, s, WORD_MAX, expected);
	struct addr a;

	if (text && !addr_parse_ip(text, &a) && !addr_parse(text, false, &a))
		config_error_found(r, s, expected);
	*(const char **)to = text;
}

static void read_path_for(struct config_reader *r, const config_setting_t *s, int mode, void *to)
{
	const char *expected = mode == X_OK ? "an executable file" : "a readable file";
	const char **path = to;
	struct stat st;

	config_read_path(r, s, PATH_MAX - 1, expected, path);
	if (!*path || is_same_file(r))
		return;
	if (stat(*path, &st) < 0 || access(*path, mode) < 0)
		config_error_why(r, s, strerror(errno), expected);
	else if (!S_ISREG(st.st_mode))
		config_error_why(r, s, "it is not a regular file", expected);
}

static void read_file(struct config_reader *r, const config_setting_t *s, void *to)
{
	read_path_for(r, s, R_OK, to);
}

static void read_program(struct config_reader *r, const config_setting_t *s, void *to)
{
	read_path_for(r, s, X_OK, to);
	config_need(r->errors, NEED_SECRET, *(const char **)to);
}

void config_read_secret_path(struct config_reader *r, const config_setting_t *s, void *to)
{
	read_file(r, s, to);
	config_need(r->errors, NEED_SECRET, *(const char **)to);
}

/* Only root can usually read the file, so a reload keeps what was read at startup. */
static void read_import(struct config_reader *r, const config_setting_t *s, void *to)
{
	static const char expected[] = "Traefik's acme.json";
	struct traefik_store **store = to, *before = r->running ? r->running->acme.imported : NULL;
	const char *path = NULL;
	char why[CERT_WHY_MAX];

	config_read_path(r, s, PATH_MAX - 1, expected, &path);
	if (!path || r->is_survey)
		return;
	if (before && strcmp(before->path, path) == 0 && (r->certs || access(path, R_OK) < 0)) {
		*store = traefik_store_use(before);
		return;
	}
	*store = traefik_store_read(path, why);
	if (!*store)
		config_error_why(r, s, why, expected);
	else if ((*store)->n_skipped > 0)
		config_warning_unlisted(r, s,
			"skipped %zu of its certificates and accounts; the first is %s",
			(*store)->n_skipped, why);
}

/* --- the keys of `acme` --- */

static const struct config_key dns_keys[] = {
	CONFIG_KEY("provider", CONFIG_CHOICE, config_acme_dns, provider, .words = provider_words,
		.required = true, .expected = "\"cloudflare\" or \"exec\""),
	CONFIG_KEY_OWN("token_file", config_acme_dns, token_file, config_read_secret_path),
	CONFIG_KEY_TEXT("api_url", config_acme_dns, api_url, CONFIG_API_URL_MAX, config_is_api_url,
		"a URL", .secret = SECRET_URL_TOKENS),
	CONFIG_KEY_OWN("program", config_acme_dns, program, read_program),
	{.name = "nameservers",
		.type = CONFIG_LIST,
		.read = read_resolver,
		.max = RESOLVERS_MAX,
		.expected = "a list of DNS servers",
		CONFIG_ELEMENTS(config_acme_dns, resolvers, n_resolvers)},
	CONFIG_KEY_DURATION("propagation_timeout", config_acme_dns, propagation_timeout_ms, 0,
		PROPAGATION_MAX_MS),
	CONFIG_KEY_DURATION(
		"propagation_delay", config_acme_dns, propagation_delay_ms, 0, PROPAGATION_MAX_MS),
	{0},
};

static const struct config_key eab_keys[] = {
	CONFIG_KEY_TEXT("key_id", config_acme_eab, key_id, WORD_MAX, is_word,
		"the key ID from the certificate authority, without spaces", .required = true),
	CONFIG_KEY("hmac_key_file", CONFIG_OWN, config_acme_eab, hmac_key_file,
		.read = config_read_secret_path, .required = true,
		.expected = "a file with the HMAC key in base64url"),
	{0},
};

static const struct config_key acme_keys[] = {
	CONFIG_KEY_TEXT("email", config_acme, email, WORD_MAX, is_email, "one address"),
	CONFIG_KEY("agree_tos", CONFIG_FLAG, config_acme, agree_tos, .expected = TOS_EXPECTED),
	CONFIG_KEY_OWN("directory", config_acme, directory, read_directory,
		.print = config_show_string, .secret = SECRET_URL_TOKENS),
	CONFIG_KEY_OWN("ca", config_acme, ca, read_file),
	CONFIG_KEY_CHOICE("challenge", config_acme, challenge, challenge_words),
	CONFIG_KEY_GROUP("dns", config_acme, dns, dns_keys),
	CONFIG_KEY_GROUP("eab", config_acme, eab, eab_keys),
	CONFIG_KEY_TEXT(
		"profile", config_acme, profile, WORD_MAX, is_word, "a string without spaces"),
	CONFIG_KEY_CHOICE("key_type", config_acme, key_type, key_type_words),
	CONFIG_KEY_OWN("import", config_acme, imported, read_import),
	{0},
};

static void check_provider(
	struct config_reader *r, const config_setting_t *s, const struct config_acme_dns *dns)
{
	static const char *const keys[] = {"token_file", "api_url", "program"};
	bool is_exec = dns->provider == ACME_EXEC;
	const char *needed = is_exec ? "program" : "token_file";

	if (!config_setting_get_member(s, needed))
		config_error_missing(r, s, needed,
			is_exec ? "the program that adds and removes TXT records"
				: "a file with a Cloudflare API token");
	for (size_t i = 0; i < sizeof(keys) / sizeof(keys[0]); i++)
		if (config_setting_get_member(s, keys[i]) &&
			is_exec != (strcmp(keys[i], "program") == 0))
			config_error(r, config_setting_get_member(s, keys[i]),
				"needs provider = \"%s\"", is_exec ? "cloudflare" : "exec");
}

bool config_acme_lends_token(const config_setting_t *acme)
{
	const config_setting_t *failover =
		config_member(config_setting_parent(acme), "dns_failover");

	return failover && !config_member(failover, "token_file") &&
	       config_member(config_member(acme, "dns"), "token_file");
}

static void warn_unused_by_internal_ca(struct config_reader *r, const config_setting_t *s)
{
	static const char *const keys[] = {"ca", "challenge", "dns", "eab", "profile"};

	for (size_t i = 0; i < sizeof(keys) / sizeof(keys[0]); i++)
		if (config_setting_get_member(s, keys[i]) &&
			!(text_eq(keys[i], "dns") && config_acme_lends_token(s)))
			config_warning(r, config_setting_get_member(s, keys[i]),
				"has no effect with directory = \"" CONFIG_ACME_INTERNAL "\"");
}

void config_read_acme(struct config_reader *r, const config_setting_t *s, void *to)
{
	const config_setting_t *dns = config_setting_get_member(s, "dns");
	struct config_acme *acme = to;
	size_t errors = r->errors->n_errors;

	*acme = (struct config_acme){.directory = PRODUCTION,
		.challenge = dns ? ACME_DNS_01 : ACME_HTTP_01,
		.dns = {.propagation_timeout_ms = 120000, .propagation_delay_ms = 5000}};
	config_read_group(r, s, acme_keys, acme);
	if (r->errors->n_errors > errors)
		return;
	if (text_eq(acme->directory, CONFIG_ACME_INTERNAL)) {
		if (config_acme_lends_token(s))
			check_provider(r, dns, &acme->dns);
		warn_unused_by_internal_ca(r, s);
		return;
	}
	if (!config_setting_get_member(s, "agree_tos"))
		config_error_missing(r, s, "agree_tos", TOS_EXPECTED);
	else if (!acme->agree_tos)
		config_error_found(r, config_setting_get_member(s, "agree_tos"),
			"true: the certificate authority requires agreement to its terms of "
			"service");
	if (dns && acme->challenge != ACME_DNS_01 && !config_acme_lends_token(s))
		config_warning(r, dns, "has no effect without challenge = \"dns-01\"");
	else if (dns)
		check_provider(r, dns, &acme->dns);
	else if (acme->challenge == ACME_DNS_01)
		config_error_missing(r, s, "dns", "a group");
}

/* --- cluster.tls_keys --- */

static bool have_common_key(const struct seal_ring *a, const struct seal_ring *b)
{
	for (size_t i = 0; i < seal_ring_count(a); i++)
		for (size_t k = 0; k < seal_ring_count(b); k++)
			if (sodium_memcmp(seal_ring_key(a, seal_ring_id(a, i)),
				    seal_ring_key(b, seal_ring_id(b, k)), SEAL_KEY_BYTES) == 0)
				return true;
	return false;
}

static size_t derive_keys(const struct seal_ring *ring, struct config_tls_key *keys)
{
	size_t next_standby = 1;

	for (size_t i = 0; i < seal_ring_count(ring); i++) {
		uint32_t id = seal_ring_id(ring, i);
		struct config_tls_key *key =
			&keys[id == seal_ring_active(ring) ? 0 : next_standby++];

		crypto_kdf_derive_from_key(
			key->tickets, sizeof(key->tickets), 1, "tickets.", seal_ring_key(ring, id));
		crypto_kdf_derive_from_key(
			key->sharing, sizeof(key->sharing), 1, "acme....", seal_ring_key(ring, id));
		memcpy(key->revision, revision_key_derive(seal_ring_key(ring, id)).bytes,
			sizeof(key->revision));
	}
	return seal_ring_count(ring);
}

void config_read_tls_keys(struct config_reader *r, const config_setting_t *s, void *to)
{
	struct config_tls_key *keys = arena_array(r->arena, SEAL_KEYS_MAX, sizeof(*keys));
	const char *cluster_keys = r->config->cluster.keys;
	char why[PATH_MAX + 256] = "cannot initialise libsodium";
	struct config_tls_keys *set = to;
	struct seal_ring *ring, *other;
	bool is_shared;

	set->keys = keys;
	config_read_path(r, s, PATH_MAX - 1, "a key file", &set->path);
	if (!set->path)
		return;
	if (is_same_file(r)) {
		set->n = r->running->cluster.tls_keys.n;
		memcpy(keys, r->running->cluster.tls_keys.keys, set->n * sizeof(*keys));
		return;
	}
	ring = sodium_init() >= 0 ? seal_ring_load(set->path, why, sizeof(why)) : NULL;
	other = ring && cluster_keys ? seal_ring_load(cluster_keys, why, sizeof(why)) : NULL;
	is_shared = other && have_common_key(ring, other);
	set->n = ring ? derive_keys(ring, keys) : 0;
	seal_ring_free(ring);
	seal_ring_free(other);
	if (is_shared)
		config_error_why(r, s, "it has a key of cluster.keys, which every balancer holds",
			"a separate key from aegislb --genkey");
	else if (set->n == 0)
		config_error(r, s,
			"%s; expected a file with mode 0600 that holds the output of aegislb "
			"--genkey",
			why);
}

/* Allows for two waits for DNS, because a hook gets a domain and its wildcard in turn. */
uint64_t config_acme_timeout_ms(const struct config_acme *acme)
{
	const uint64_t base_ms = 15ULL * 60 * 1000;

	if (acme->challenge != ACME_DNS_01)
		return base_ms;
	return base_ms + 2 * (acme->dns.propagation_timeout_ms + acme->dns.propagation_delay_ms);
}
