#include "tls/certs.h"

#include "base/arena.h"
#include "base/bug.h"
#include "base/hostname.h"
#include "base/wire.h"
#include "hostmatch/hostmatch.h"
#include "tls/cert_offers.h"
#include "tls/mtls.h"

#include <openssl/core_names.h>
#include <openssl/err.h>
#include <openssl/rand.h>
#include <openssl/x509v3.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

enum { READ_BUFFER = 17 * 1024 };

/* The certificates of one name, at most one of each kind. They are borrowed from the list. */
struct choice {
	const struct cert *cert[CERT_KINDS];
};

struct name {
	const char *text; /* borrowed from a certificate or from the settings */
	enum cert_rank rank;
	struct choice choice;
};

struct certs {
	_Atomic unsigned users;
	struct certs *base;  /* if set, it has the settings, files and policies */
	struct arena *arena; /* owns `conf` */
	const struct config_tls *conf;
	struct pem_files files;
	struct mtls_policies policies;
	struct cert **list; /* the loaded certificates, in file order */
	size_t n_list;
	size_t n_unused;	 /* these follow the first n_list */
	struct choice fallback;	 /* for unknown names */
	struct choice addresses; /* the managed certificate with IP addresses, or else `fallback` */
	SSL_CTX *first; /* has the certificates of `fallback`; every connection starts with it */
	SSL_CTX *empty; /* has no certificate; a connection for another name adds its own */
	struct name *names; /* sorted by text */
	size_t n_names;
};

static const struct certs *base_of(const struct certs *c)
{
	return c->base ? c->base : c;
}

/* --- names --- */

static int compare(const void *key, const void *entry)
{
	const struct span *a = key;
	const char *b = ((const struct name *)entry)->text;
	size_t n = strlen(b);
	int order = memcmp(a->p, b, a->n < n ? a->n : n);

	if (order != 0)
		return order;
	return a->n < n ? -1 : a->n > n;
}

static const struct name *find(const struct certs *c, struct span text)
{
	return bsearch(&text, c->names, c->n_names, sizeof(*c->names), compare);
}

/* Turns "a.example.com" into "*.example.com". Returns false for a single label. */
static bool wildcard_of(struct span name, char buf[HOSTNAME_SIZE + 2], struct span *ret)
{
	const uint8_t *dot = name.n > 0 ? memchr(name.p, '.', name.n) : NULL;
	size_t rest = dot ? (size_t)(span_end(name) - dot) : 0;

	if (rest < 2 || rest > HOSTNAME_MAX)
		return false;
	buf[0] = '*';
	memcpy(buf + 1, dot, rest);
	*ret = span_of(buf, rest + 1);
	return true;
}

static const struct name *best(const struct certs *c, struct span name)
{
	const struct name *found = find(c, name), *wider = NULL;
	char buf[HOSTNAME_SIZE + 2];
	struct span wildcard;

	if ((!found || found->rank >= CERT_RANK_SPARE) && wildcard_of(name, buf, &wildcard))
		wider = find(c, wildcard);
	return wider && (!found || wider->rank < found->rank) ? wider : found;
}

bool certs_cover(const struct certs *c, struct span name)
{
	const struct name *found = best(c, name);

	return found && found->rank != CERT_RANK_UNUSED;
}

bool certs_have_assigned(const struct certs *c, const char *host)
{
	const struct name *found = find(c, span_str(host));

	for (size_t i = 0; host[0] == '*' && i < c->n_names; i++)
		if (c->names[i].rank == CERT_RANK_ASSIGNED && text_ends(c->names[i].text, host + 1))
			return true;
	return found && found->rank == CERT_RANK_ASSIGNED;
}

bool certs_refuse_name(const struct certs *c, struct span sent)
{
	char normal[HOSTNAME_SIZE];
	int n;

	if (!c->conf->strict_sni)
		return false;
	n = hostname_normalize(sent, normal);
	return n <= 0 || !best(c, span_of(normal, (size_t)n));
}

bool certs_lack_known_name(const struct certs_now *now, struct span sent)
{
	char normal[HOSTNAME_SIZE];
	int n = now->is_down ? hostname_normalize(sent, normal) : 0;

	return n > 0 && hostmatch_find(now->is_down, span_of(normal, (size_t)n)) == 1 &&
	       !best(now->certs, span_of(normal, (size_t)n));
}

const struct cert *certs_for(const struct certs *c, struct span name, enum cert_kind kind)
{
	const struct name *found = best(c, name);

	return (found ? &found->choice : &c->fallback)->cert[kind];
}

/* A client that connects to an IP address sends no SNI name, but neither do some that want the default
 * file. Without a file for all hosts, the address does not matter, since NAT may have changed it. */
static const struct choice *choice_without_name(const struct certs_now *now)
{
	const struct certs *c = now->certs;
	char ip[ADDR_TEXT_MAX];

	if (!certs_need_address(c) || (now->local.family == AF_INET &&
					      find(c, span_str(addr_format_ip(&now->local, ip)))))
		return &c->addresses;
	return &c->fallback;
}

bool certs_need_address(const struct certs *c)
{
	return memcmp(&c->addresses, &c->fallback, sizeof(c->fallback)) != 0 &&
	       c->list[0]->origin == CERT_FILE && config_tls_hosts(c->conf, 0).n == 0;
}

const struct cert *certs_without_name(const struct certs_now *now, enum cert_kind kind)
{
	return choice_without_name(now)->cert[kind];
}

/* --- OpenSSL handshake callbacks --- */

static int now_index(void)
{
	static int index = -1; /* set by the first certs_load(), before any thread starts */

	if (index < 0)
		index = SSL_get_ex_new_index(0, NULL, NULL, NULL, NULL);
	return index;
}

static struct certs_now *now_of(SSL *ssl)
{
	return SSL_get_ex_data(ssl, now_index());
}

/* Returns the certificates for an SNI name. Unknown names get the default ones (RFC 6066 3). */
static const struct choice *choice_for(const struct certs_now *now, const char *asked)
{
	const struct certs *c = now->certs;
	char normal[HOSTNAME_SIZE];
	int n = asked ? hostname_normalize(span_str(asked), normal) : 0;
	const struct name *found = n > 0 ? best(c, span_of(normal, (size_t)n)) : NULL;

	if (!asked)
		return choice_without_name(now);
	return found ? &found->choice : &c->fallback;
}

static bool use_cert(SSL *ssl, const struct cert *cert)
{
	return cert_open(cert) &&
	       SSL_use_cert_and_key(ssl, cert->leaf, cert->key, cert->chain, 1) == 1;
}

/* Replaces the default certificates. A context per name would cost 0.2 ms and 10 KiB each. */
static bool use_choice(SSL *ssl, const struct certs *c, const struct choice *x)
{
	if (!SSL_set_SSL_CTX(ssl, c->empty))
		return false;
	SSL_certs_clear(ssl); /* a HelloRetryRequest leaves those of the first ClientHello */
	for (int i = 0; i < CERT_KINDS; i++)
		if (x->cert[i] && !use_cert(ssl, x->cert[i]))
			return false;
	return true;
}

void certs_hello_name(SSL *ssl, char ret[HOSTNAME_SIZE])
{
	const unsigned char *extension;
	struct wire_reader r;
	struct span name;
	size_t size;
	int n;

	ret[0] = '\0';
	if (SSL_client_hello_get0_ext(ssl, TLSEXT_TYPE_server_name, &extension, &size) != 1)
		return;
	r = wire_read(span_of(extension, size));
	wire_bytes(&r, 3); /* the list's length and the name's type, which OpenSSL checks */
	name = wire_bytes(&r, wire_u16(&r));
	n = r.failed ? 0 : hostname_normalize(name, ret);
	ret[n > 0 ? n : 0] = '\0';
}

static int on_hello(SSL *ssl, int *alert, void *arg)
{
	const struct challenges *challenges = now_of(ssl)->challenges;

	(void)arg;
	if (!challenges || !challenges_take_hello(challenges, ssl))
		return mtls_hello(ssl, alert);
	mtls_wipe(ssl); /* the certificate authority has no client certificate */
	return SSL_CLIENT_HELLO_SUCCESS;
}

static int on_name(SSL *ssl, int *alert, void *arg)
{
	const char *asked = SSL_get_servername(ssl, TLSEXT_NAMETYPE_host_name);
	const struct certs *certs = now_of(ssl)->certs;
	const struct choice *x = choice_for(now_of(ssl), asked);

	(void)arg;
	if ((certs_refuse_name(certs, span_str(asked ? asked : "")) ||
		    certs_lack_known_name(now_of(ssl), span_str(asked ? asked : ""))) &&
		!challenges_took(ssl)) {
		*alert = SSL_AD_UNRECOGNIZED_NAME;
		return SSL_TLSEXT_ERR_ALERT_FATAL;
	}
	if (memcmp(x, &certs->fallback, sizeof(*x)) == 0 || use_choice(ssl, certs, x))
		return asked ? SSL_TLSEXT_ERR_OK : SSL_TLSEXT_ERR_NOACK;
	*alert = SSL_AD_INTERNAL_ERROR;
	return SSL_TLSEXT_ERR_ALERT_FATAL;
}

/* Selects by the server's preference. Without a common protocol, the handshake omits ALPN. */
static int on_alpn(SSL *ssl, const unsigned char **ret, unsigned char *ret_n,
	const unsigned char *offered, unsigned int n_offered, void *arg)
{
	const struct config_tls *conf = now_of(ssl)->certs->conf;
	unsigned char *chosen;

	(void)arg;
	if (conf->alpn_size == 0 ||
		SSL_select_next_proto(&chosen, ret_n, conf->alpn, (unsigned)conf->alpn_size,
			offered, n_offered) != OPENSSL_NPN_NEGOTIATED)
		return SSL_TLSEXT_ERR_NOACK;
	*ret = chosen;
	return SSL_TLSEXT_ERR_OK;
}

/* Staples the OCSP response, unless the connection's certificate is from an earlier set. */
static int on_status(SSL *ssl, void *arg)
{
	const char *asked = SSL_get_servername(ssl, TLSEXT_NAMETYPE_host_name);
	const struct choice *x = choice_for(now_of(ssl), asked);
	X509 *leaf = SSL_get_certificate(ssl);
	uint8_t *copy;

	(void)arg;
	for (int i = 0; i < CERT_KINDS; i++) {
		const struct cert *cert = x->cert[i];

		if (!cert || !cert_staples(cert, time(NULL)) || !cert_open(cert) ||
			cert->leaf != leaf)
			continue;
		copy = OPENSSL_memdup(cert->ocsp, cert->ocsp_size);
		if (!copy)
			return SSL_TLSEXT_ERR_ALERT_FATAL;
		SSL_set_tlsext_status_ocsp_resp(ssl, copy, (long)cert->ocsp_size);
		return SSL_TLSEXT_ERR_OK;
	}
	return SSL_TLSEXT_ERR_NOACK;
}

static bool set_mac(EVP_MAC_CTX *mac, const struct ticket_key *key)
{
	OSSL_PARAM params[] = {
		OSSL_PARAM_construct_octet_string(
			OSSL_MAC_PARAM_KEY, (void *)(uintptr_t)key->mac, sizeof(key->mac)),
		OSSL_PARAM_construct_utf8_string(OSSL_MAC_PARAM_DIGEST, (char[]){"SHA256"}, 0),
		OSSL_PARAM_construct_end(),
	};

	return EVP_MAC_CTX_set_params(mac, params) == 1;
}

/* Returns 1 on success, 2 to also issue a new ticket, and 0 to fall back to a full handshake. */
static int on_ticket(SSL *ssl, unsigned char name[16], unsigned char *iv, EVP_CIPHER_CTX *cipher,
	EVP_MAC_CTX *mac, int seals)
{
	const struct tickets *tickets = now_of(ssl)->tickets;
	const struct ticket_key *key;

	if (!tickets)
		return 0;
	key = seals ? &tickets->keys[0] : tickets_find(tickets, name);
	if (!key)
		return 0;
	if (seals) {
		memcpy(name, key->name, sizeof(key->name));
		if (RAND_bytes(iv, EVP_CIPHER_get_iv_length(EVP_aes_256_cbc())) != 1)
			return -1;
	}
	if (EVP_CipherInit_ex(cipher, EVP_aes_256_cbc(), NULL, key->cipher, iv, seals) != 1 ||
		!set_mac(mac, key))
		return -1;
	if (seals)
		return 1;
	/* TLS 1.3 clients use a ticket only once (RFC 8446 C.4), so they always need a new one. */
	return key == &tickets->keys[0] && SSL_version(ssl) < TLS1_3_VERSION ? 1 : 2;
}

/* --- contexts --- */

/* TLS 1.3 suites. The first is the fastest on CPUs with AES instructions. */
static const char suites[] =
	"TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384:TLS_CHACHA20_POLY1305_SHA256";

/* Finite-field groups are left out: a client could choose them to cost the server a hundred
 * times more CPU. The hybrid group needs OpenSSL 3.5. */
static const char *const groups[] = {"X25519MLKEM768:X25519:P-256:P-384", "X25519:P-256:P-384"};

static bool set_groups(SSL_CTX *ssl)
{
	bool is_set = SSL_CTX_set1_groups_list(ssl, groups[0]) == 1 ||
		      SSL_CTX_set1_groups_list(ssl, groups[1]) == 1;

	ERR_clear_error();
	return is_set;
}

static const int versions[] = {[TLS_1_2] = TLS1_2_VERSION, [TLS_1_3] = TLS1_3_VERSION};

static bool set_options(SSL_CTX *ssl, const struct config_tls *conf)
{
	static const uint8_t id[] = "aegislb";
	uint64_t options = SSL_OP_NO_RENEGOTIATION | SSL_OP_CIPHER_SERVER_PREFERENCE |
			   SSL_OP_PRIORITIZE_CHACHA | SSL_OP_NO_COMPRESSION |
			   SSL_OP_IGNORE_UNEXPECTED_EOF;

	if (conf->session_tickets == TICKETS_OFF)
		options |= SSL_OP_NO_TICKET;
	SSL_CTX_set_options(ssl, options);
	SSL_CTX_set_mode(ssl, SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER |
				      SSL_MODE_RELEASE_BUFFERS);
	SSL_CTX_set_read_ahead(ssl, 1);
	SSL_CTX_set_default_read_buffer_len(ssl, READ_BUFFER);
	SSL_CTX_set_session_cache_mode(ssl, SSL_SESS_CACHE_OFF);
	SSL_CTX_set_num_tickets(ssl, conf->session_tickets == TICKETS_OFF ? 0 : 1);
	SSL_CTX_set_timeout(ssl, 2 * TICKETS_PERIOD_S);
	SSL_CTX_set_client_hello_cb(ssl, on_hello, NULL);
	SSL_CTX_set_tlsext_servername_callback(ssl, on_name);
	SSL_CTX_set_tlsext_status_cb(ssl, on_status);
	if (conf->alpn_size > 0)
		SSL_CTX_set_alpn_select_cb(ssl, on_alpn, NULL);
	return SSL_CTX_set_min_proto_version(ssl, versions[conf->min_version]) == 1 &&
	       set_groups(ssl) && mtls_prepare(ssl) &&
	       SSL_CTX_set_session_id_context(ssl, id, sizeof(id)) == 1 &&
	       SSL_CTX_set_tlsext_ticket_key_evp_cb(ssl, on_ticket) == 1 &&
	       SSL_CTX_set_ciphersuites(ssl, suites) == 1 &&
	       (!conf->ciphers || SSL_CTX_set_cipher_list(ssl, conf->ciphers) == 1);
}

static bool rejected(const char *what, char why[CERT_WHY_MAX])
{
	const char *reason = ERR_reason_error_string(ERR_peek_last_error());

	snprintf(why, CERT_WHY_MAX, "%s: rejected by OpenSSL: %s", what,
		reason ? reason : "cannot be decoded");
	ERR_clear_error();
	return false;
}

static bool open_contexts(struct certs *c, char why[CERT_WHY_MAX])
{
	c->first = SSL_CTX_new(TLS_server_method());
	c->empty = SSL_CTX_new(TLS_server_method());
	if (!c->first || !c->empty || !set_options(c->first, c->conf) ||
		!set_options(c->empty, c->conf))
		return rejected("the TLS settings", why);
	for (int i = 0; i < CERT_KINDS; i++) {
		const struct cert *cert = c->fallback.cert[i];

		if (cert && (!cert_open(cert) || SSL_CTX_use_cert_and_key(c->first, cert->leaf,
							 cert->key, cert->chain, 1) != 1))
			return rejected(cert->path, why);
	}
	return true;
}

/* Finds certificates that OpenSSL would reject in a handshake, for example for a short key. It
 * tries one of each profile. An unused certificate must not make the whole set fail. */
static bool check_profiles(const struct certs *c, char why[CERT_WHY_MAX])
{
	uint64_t *tried = calloc(c->n_list + 1, sizeof(*tried));
	SSL *ssl = SSL_new(c->empty);
	bool ok = tried && ssl;
	size_t n = 0;

	for (size_t i = 0; ok && i < c->n_names * CERT_KINDS; i++) {
		const struct cert *cert = c->names[i / CERT_KINDS].choice.cert[i % CERT_KINDS];
		size_t k = 0;

		while (cert && k < n && tried[k] != cert->profile)
			k++;
		if (!cert || k < n || c->names[i / CERT_KINDS].rank == CERT_RANK_UNUSED)
			continue;
		tried[n++] = cert->profile;
		ok = use_cert(ssl, cert) || rejected(cert->path, why);
	}
	SSL_free(ssl);
	free(tried);
	return ok;
}

/* --- indexing certificates by name --- */

/* Of two certificates with the same kind and name, the one that expires later wins, or else the
 * first. Fallback certificates must be offered last. */
static void offer(struct choice *x, const struct cert *cert)
{
	const struct cert **place = &x->cert[cert->kind];

	for (int i = 0; i < CERT_KINDS; i++)
		if (x->cert[i] &&
			((cert->is_fallback && !x->cert[i]->is_fallback) ||
				(cert->origin != CERT_FILE && x->cert[i]->origin != CERT_FILE)))
			return;
	if (!*place || (*place)->not_after < cert->not_after)
		*place = cert;
}

static void build_names(struct certs *c, const struct cert_offer *offers, size_t n)
{
	for (size_t i = 0; i < n;) {
		struct name *name = &c->names[c->n_names++];

		name->text = offers[i].name;
		name->rank = offers[i].rank;
		for (; i < n && strcmp(offers[i].name, name->text) == 0; i++)
			if (offers[i].rank == name->rank)
				offer(&name->choice, offers[i].cert);
	}
}

/* Chooses the default: the first certificate, and its RSA or ECDSA counterpart. */
static void build_fallback(struct certs *c)
{
	struct cert *first = c->list[0]; /* NULL in an empty set */

	BUG_ON(c->n_list > 0 && !first);
	for (size_t i = 0; i < c->n_list; i++)
		if (i == 0 || (first->n_names > 0 && c->list[i]->kind != first->kind &&
				      cert_covers(c->list[i], first->names[0])))
			offer(&c->fallback, c->list[i]);
}

static void build_addresses(struct certs *c)
{
	for (size_t i = 0; i < c->n_list; i++) {
		if (c->list[i]->has_addresses) {
			offer(&c->addresses, c->list[i]);
			return;
		}
	}
	c->addresses = c->fallback;
}

static bool build(struct certs *c, char why[CERT_WHY_MAX])
{
	const struct certs *base = base_of(c);
	size_t n = 0;
	struct cert_offer *offers = cert_offers_list(c->conf, &base->files, c->list + base->n_list,
		c->n_list - base->n_list, c->n_unused, &n);

	snprintf(why, CERT_WHY_MAX, "out of memory");
	c->names = calloc(n + 1, sizeof(*c->names));
	if (!offers || !c->names) {
		free(offers);
		return false;
	}
	build_names(c, offers, n);
	free(offers);
	build_fallback(c);
	build_addresses(c);
	if (!open_contexts(c, why) || !check_profiles(c, why))
		return false;
	why[0] = '\0';
	return true;
}

/* --- loading --- */

static struct config_cert_names copy_names(struct arena *a, struct config_cert_names from)
{
	const char **names = arena_array(a, from.n, sizeof(*names));

	for (size_t i = 0; i < from.n; i++)
		names[i] = arena_strdup(a, from.names[i]);
	return (struct config_cert_names){names, from.n};
}

/* Copies the settings, because the set can outlive its configuration. */
static void copy_conf(void *arg)
{
	struct certs *c = arg;
	struct arena *a = c->arena;
	const struct config_tls *conf = c->conf;
	struct config_tls *copy = arena_alloc(a, sizeof(*copy));
	const char **paths = arena_array(a, conf->n_certificates, sizeof(*paths));
	const char **keys = arena_array(a, conf->n_certificates, sizeof(*keys));
	struct config_cert_names *hosts = arena_array(a, conf->n_certificates, sizeof(*hosts));
	uint8_t *alpn = arena_alloc(a, conf->alpn_size);

	for (size_t i = 0; i < conf->n_certificates; i++) {
		paths[i] = arena_strdup(a, conf->certificates[i]);
		hosts[i] = copy_names(a, config_tls_hosts(conf, i));
		if (conf->keys && conf->keys[i])
			keys[i] = arena_strdup(a, conf->keys[i]);
	}
	if (conf->alpn_size > 0)
		memcpy(alpn, conf->alpn, conf->alpn_size);
	*copy = *conf;
	copy->certificates = paths;
	copy->keys = keys;
	copy->hosts = hosts;
	copy->alpn = alpn;
	copy->ciphers = conf->ciphers ? arena_strdup(a, conf->ciphers) : NULL;
	mtls_policies_init(&c->policies, a, conf->mtls, conf->n_mtls);
	copy->mtls = c->policies.conf;
	copy->client_header = NULL;
	copy->certs = NULL;
	copy->acme = (struct config_acme_use){.mode = conf->acme.mode};
	c->conf = copy;
}

/* A file can belong to several entries, through its directory. It is listed once. */
static bool share_listed(const struct certs *c, struct pem_file *f)
{
	for (size_t i = 0; i < c->n_list; i++) {
		BUG_ON(!c->list[i]);
		if (text_eq(c->list[i]->path, f->path)) {
			cert_drop(f->cert);
			f->cert = cert_use(c->list[i]);
			return true;
		}
	}
	return false;
}

static bool list_certs(struct certs *c)
{
	bool may_repeat = false;

	c->list = calloc(c->files.n + 1, sizeof(*c->list));
	for (size_t i = 0; c->list && i < c->files.n; i++) {
		struct pem_file *f = &c->files.all[i];

		may_repeat |= config_tls_hosts(c->conf, f->entry).n > 0;
		if (f->cert && !(may_repeat && share_listed(c, f)))
			c->list[c->n_list++] = f->cert;
	}
	return c->list != NULL;
}

static struct certs *load(const struct config_tls *conf, const struct certs *previous,
	const struct certs *known, pem_files_report_cb *report, void *arg, char why[CERT_WHY_MAX])
{
	struct certs *c = calloc(1, sizeof(*c));

	now_index();
	snprintf(why, CERT_WHY_MAX, "out of memory or file descriptors");
	if (!c)
		return NULL;
	c->users = 1;
	c->arena = arena_try_new();
	c->conf = conf;
	if (!c->arena || !arena_try(c->arena, copy_conf, c))
		goto failed;
	if (!pem_files_read(&c->files, c->conf, previous ? &previous->files : NULL,
		    known ? &known->files : NULL, report, arg) ||
		!list_certs(c))
		goto failed;
	why[0] = '\0';
	if ((c->n_list == 0 && !config_acme_is_on(&conf->acme)) || !build(c, why) ||
		!mtls_policies_load(
			&c->policies, previous ? &previous->policies : NULL, report, arg))
		goto failed;
	return c;
failed:
	certs_drop(c);
	return NULL;
}

struct certs *certs_load(const struct config_tls *conf, const struct certs *known,
	pem_files_report_cb *report, void *arg, char why[CERT_WHY_MAX])
{
	return load(conf, NULL, known ? base_of(known) : NULL, report, arg, why);
}

struct certs *certs_load_again(
	const struct certs *c, pem_files_report_cb *report, void *arg, char why[CERT_WHY_MAX])
{
	return load(c->conf, base_of(c), NULL, report, arg, why);
}

struct certs *certs_files(struct certs *c)
{
	return c && c->base ? c->base : c;
}

struct certs *certs_extend(struct certs *base, struct cert *const *managed, size_t n_managed,
	size_t n_unused, char why[CERT_WHY_MAX])
{
	struct certs *c = calloc(1, sizeof(*c));

	snprintf(why, CERT_WHY_MAX, "out of memory");
	if (!c)
		return NULL;
	c->users = 1;
	c->base = certs_use(certs_files(base));
	c->conf = c->base->conf;
	c->list = calloc(c->base->n_list + n_managed + n_unused + 1, sizeof(*c->list));
	for (size_t i = 0; c->list && i < c->base->n_list; i++)
		c->list[c->n_list++] = cert_use(c->base->list[i]);
	for (size_t i = 0; c->list && i < n_managed; i++)
		c->list[c->n_list++] = cert_use(managed[i]);
	for (size_t i = 0; c->list && i < n_unused; i++)
		c->list[c->n_list + c->n_unused++] = cert_use(managed[n_managed + i]);
	if (!c->list || !build(c, why)) {
		certs_drop(c);
		return NULL;
	}
	return c;
}

struct certs *certs_extend_like(struct certs *base, const struct certs *previous)
{
	size_t n_files = base_of(previous)->n_list;
	char why[CERT_WHY_MAX];

	return certs_extend(base, previous->list + n_files, previous->n_list - n_files,
		previous->n_unused, why);
}

struct certs *certs_append(struct certs *c, const struct cert *const *more, size_t n_more)
{
	size_t n_files = base_of(c)->n_list, n = c->n_list - n_files;
	struct cert **all = calloc(n + n_more + c->n_unused + 1, sizeof(*all));
	char why[CERT_WHY_MAX];
	struct certs *extended;

	if (!all)
		return NULL;
	memcpy(all, c->list + n_files, n * sizeof(*all));
	memcpy(all + n, more, n_more * sizeof(*all));
	memcpy(all + n + n_more, c->list + c->n_list, c->n_unused * sizeof(*all));
	extended = certs_extend(c, all, n + n_more, c->n_unused, why);
	free(all);
	return extended;
}

bool certs_use_acme(const struct certs *c)
{
	return config_acme_is_on(&c->conf->acme);
}

struct certs *certs_use(struct certs *c)
{
	if (c)
		c->users++;
	return c;
}

void certs_drop(struct certs *c)
{
	if (!c || --c->users > 0)
		return;
	SSL_CTX_free(c->first);
	SSL_CTX_free(c->empty);
	for (size_t i = 0; c->base && i < c->n_list + c->n_unused; i++)
		cert_drop(c->list[i]);
	certs_drop(c->base);
	mtls_policies_release(&c->policies);
	pem_files_release(&c->files);
	free(c->list);
	free(c->names);
	arena_free(c->arena);
	free(c);
}

bool certs_are_stale(const struct certs *c)
{
	c = base_of(c);
	return pem_files_are_stale(&c->files, c->conf) || mtls_policies_are_stale(&c->policies);
}

const struct mtls_policies *certs_policies(const struct certs *c)
{
	return &base_of(c)->policies;
}

size_t certs_count(const struct certs *c)
{
	return c->n_list;
}

const struct cert *certs_at(const struct certs *c, size_t i)
{
	return c->list[i];
}

const struct cert *certs_unused_at(const struct certs *c, size_t i)
{
	return i < c->n_unused ? c->list[c->n_list + i] : NULL;
}

/* --- one connection --- */

SSL *certs_ssl(const struct certs *c, struct certs_now *now)
{
	SSL *ssl = SSL_new(c->first);

	if (ssl && SSL_set_ex_data(ssl, now_index(), now) == 1) {
		SSL_set_accept_state(ssl);
		return ssl;
	}
	SSL_free(ssl);
	return NULL;
}

bool certs_ssl_again(const struct certs *c, SSL *ssl, const SSL_CTX *first, struct certs_now *now)
{
	return c->first == first && SSL_set_SSL_CTX(ssl, c->first) &&
	       SSL_set_ex_data(ssl, now_index(), now) == 1;
}

bool certs_ssl_wipe(SSL *ssl)
{
	mtls_wipe(ssl);
	return SSL_set_ex_data(ssl, now_index(), NULL) == 1 && SSL_clear(ssl) == 1 &&
	       SSL_set_session(ssl, NULL) == 1 && SSL_set_tlsext_host_name(ssl, NULL) == 1;
}

const struct mtls_policies *certs_connection_policies(SSL *ssl)
{
	return certs_policies(now_of(ssl)->certs);
}

/* OpenSSL's wildcards do not match a label with '_', although those of browsers and curl do. The
 * second check therefore asks for the wildcard itself. */
bool certs_leaf_covers(X509 *leaf, struct span name)
{
	const unsigned flags = X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS;
	char buf[HOSTNAME_SIZE + 2];
	struct span wildcard;

	if (leaf && X509_check_host(leaf, (const char *)name.p, name.n, flags, NULL) == 1)
		return true;
	return leaf && wildcard_of(name, buf, &wildcard) &&
	       X509_check_host(leaf, (const char *)wildcard.p, wildcard.n, flags, NULL) == 1;
}

bool certs_connection_covers(SSL *ssl, struct span name)
{
	return certs_leaf_covers(SSL_get_certificate(ssl), name);
}
