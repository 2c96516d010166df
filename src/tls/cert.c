#include "tls/cert.h"

#include "base/fnv.h"
#include "base/hostname.h"
#include "base/textfile.h"
#include "tls/cert_paths.h"
#include "tls/pem.h"

#include <arpa/inet.h>
#include <errno.h>
#include <limits.h>
#include <openssl/err.h>
#include <openssl/ocsp.h>
#include <openssl/pem.h>
#include <openssl/provider.h>
#include <openssl/x509v3.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { TROUBLE_S = 14 * 24 * 60 * 60 };

/* These errors are temporary and not the file's fault. */
static bool is_shortage(int error)
{
	return error == EMFILE || error == ENFILE || error == ENOMEM;
}

static const char *file_error(int error)
{
	return error == EINVAL ? "not a regular file" : textfile_error(error, strerror(EFBIG));
}

static bool refuse(char why[CERT_WHY_MAX], const char *text)
{
	snprintf(why, CERT_WHY_MAX, "%s", text);
	return false;
}

static bool refuse_openssl(char why[CERT_WHY_MAX], const char *what)
{
	unsigned long error = ERR_peek_last_error();
	const char *reason = ERR_reason_error_string(error);

	/* OpenSSL also reads over a key while it looks for certificates, so `what` may be wrong. */
	if (ERR_GET_LIB(error) == ERR_LIB_PEM && ERR_GET_REASON(error) == PEM_R_BAD_END_LINE)
		return refuse(why, "a PEM block has no valid END line (is the file truncated?)");
	snprintf(why, CERT_WHY_MAX, "%s: %s", what, reason ? reason : "unknown OpenSSL error");
	return false;
}

static OSSL_LIB_CTX *bare_library;

static void make_bare_library(void)
{
	bare_library = OSSL_LIB_CTX_new();
	if (bare_library)
		OSSL_PROVIDER_load(bare_library, "null");
}

/* Returns the library context to parse in; NULL is the default one. A context without algorithms
 * has no decoders. OpenSSL then leaves a certificate's public key encoded, and reads RSA and EC
 * private keys with its much faster built-in parsers. Such objects cannot sign or verify. */
static OSSL_LIB_CTX *library_for(const struct cert *c)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;

	if (!c->is_deferred)
		return NULL;
	pthread_once(&once, make_bare_library);
	return bare_library;
}

static X509 *read_x509(const struct cert *c, BIO *in)
{
	X509 *x = X509_new_ex(library_for(c), NULL);

	if (x && (c->leaf ? PEM_read_bio_X509 : PEM_read_bio_X509_AUX)(in, &x, NULL, NULL))
		return x;
	X509_free(x);
	return NULL;
}

/* Self-signed server certificates often have the CA flag too, but they have alternative names. */
static bool is_authority(X509 *x)
{
	return X509_check_ca(x) && X509_get_ext_by_NID(x, NID_subject_alt_name, -1) < 0;
}

static bool read_chain(struct cert *c, BIO *in, char why[CERT_WHY_MAX])
{
	X509 *x;

	c->leaf = read_x509(c, in);
	if (!c->leaf)
		return ERR_GET_REASON(ERR_peek_last_error()) == PEM_R_NO_START_LINE
			       ? refuse(why, "no PEM certificate found")
			       : refuse_openssl(why, "cannot parse the certificate");
	c->chain = sk_X509_new_null();
	if (!c->chain)
		return refuse(why, "out of memory");
	while ((x = read_x509(c, in))) {
		if (sk_X509_push(c->chain, x) == 0) {
			X509_free(x);
			return refuse(why, "out of memory");
		}
	}
	if (ERR_GET_REASON(ERR_peek_last_error()) != PEM_R_NO_START_LINE)
		return refuse_openssl(why, "cannot parse the certificate chain");
	ERR_clear_error();
	if (is_authority(c->leaf) && sk_X509_unshift(c->chain, c->leaf) > 0) {
		pem_order_chain(c->chain);
		c->leaf = sk_X509_shift(c->chain);
	}
	return true;
}

/* A daemon cannot prompt for a passphrase. */
static int no_passphrase(char *buf, int size, int writing, void *asked)
{
	(void)buf;
	(void)size;
	(void)writing;
	*(bool *)asked = true;
	return -1;
}

enum key_result { KEY_LOADED, KEY_ABSENT, KEY_ENCRYPTED, KEY_MISMATCH };

static const char *const key_problems[] = {
	[KEY_ABSENT] = "no private key found",
	[KEY_ENCRYPTED] = "the private key is encrypted; remove its passphrase with `openssl "
			  "pkey`; anyone who can read the file can then use the key",
	[KEY_MISMATCH] = "the private key does not match the certificate",
};

/* Compares the encoded public keys. Equal keys may differ in encoding, but not the reverse. */
static bool has_public_key(const X509 *leaf, const EVP_PKEY *key)
{
	uint8_t *ours = NULL, *theirs = NULL;
	int n = i2d_PUBKEY(key, &ours);
	bool same = n > 0 && i2d_X509_PUBKEY(X509_get_X509_PUBKEY(leaf), &theirs) == n &&
		    memcmp(ours, theirs, (size_t)n) == 0;

	OPENSSL_free(ours);
	OPENSSL_free(theirs);
	return same;
}

static enum key_result parse_key(struct cert *c, struct span text)
{
	BIO *in = BIO_new_mem_buf(text.p, (int)text.n);
	bool encrypted = false;
	EVP_PKEY *key = in ? PEM_read_bio_PrivateKey_ex(
				     in, NULL, no_passphrase, &encrypted, library_for(c), NULL)
			   : NULL;

	BIO_free(in);
	if (!key)
		return encrypted ? KEY_ENCRYPTED : KEY_ABSENT;
	if (c->is_deferred ? !has_public_key(c->leaf, key)
			   : X509_check_private_key(c->leaf, key) != 1) {
		EVP_PKEY_free(key);
		return KEY_MISMATCH;
	}
	c->key = key;
	return KEY_LOADED;
}

/* Returns a copy for cert_open(), or NULL if memory is short or the file contains a NUL. */
static char *copy_pem(const struct textfile *file)
{
	return strlen(file->text) == file->size ? strdup(file->text) : NULL;
}

static bool read_key_file(
	struct cert *c, const char *path, char why[CERT_WHY_MAX], enum cert_failure *failure)
{
	struct textfile file;
	int error = pem_read(path, CERT_FILE_MAX, &file);
	const char *problem = error ? file_error(error)
				    : key_problems[parse_key(c, span_of(file.text, file.size))];

	if (!problem && c->is_deferred)
		c->key_pem = copy_pem(&file);
	textfile_release(&file);
	*failure = is_shortage(error) ? CERT_NO_RESOURCES : CERT_INVALID;
	if (problem) {
		snprintf(why, CERT_WHY_MAX, "%s (key file %s)", problem, path);
		return false;
	}
	c->key_path = strdup(path);
	if (!c->key_path)
		*failure = CERT_NO_RESOURCES;
	return c->key_path != NULL;
}

/* Looks for the key in the certificate's own file, then in the files next to it. */
static bool find_key(
	struct cert *c, struct span text, char why[CERT_WHY_MAX], enum cert_failure *failure)
{
	enum key_result result = parse_key(c, text);
	struct cert_paths_companions files;

	if (result != KEY_ABSENT)
		return result == KEY_LOADED || refuse(why, key_problems[result]);
	refuse(why, "no private key found in the file or next to it (NAME.key, privkey.pem)");
	if (is_authority(c->leaf))
		*failure = CERT_AUXILIARY;
	cert_paths_companions(c->path, NULL, &files);
	for (unsigned i = 0; i < files.n_keys && *failure != CERT_NO_RESOURCES; i++)
		if ((access(files.keys[i], F_OK) == 0 || errno == EACCES) &&
			read_key_file(c, files.keys[i], why, failure))
			return true;
	return false;
}

/* Normalizes a DNS name. A "*" is accepted only as the whole first label. */
static char *normal_name(const unsigned char *text, int n)
{
	bool wild = n > 2 && text[0] == '*' && text[1] == '.';
	char normal[HOSTNAME_SIZE + 2] = "*.";

	if (wild) {
		text += 2;
		n -= 2;
	}
	if (n <= 0 || memchr(text, ':', (size_t)n) ||
		hostname_normalize(span_of(text, (size_t)n), normal + 2) < 0)
		return NULL;
	return strdup(wild ? normal : normal + 2);
}

static void add_name(struct cert *c, const ASN1_STRING *s)
{
	char *name = normal_name(ASN1_STRING_get0_data(s), ASN1_STRING_length(s));

	if (name)
		c->names[c->n_names++] = name;
}

static void add_address(struct cert *c, const ASN1_STRING *s)
{
	char text[INET_ADDRSTRLEN];

	if (ASN1_STRING_length(s) != sizeof(struct in_addr) ||
		!inet_ntop(AF_INET, ASN1_STRING_get0_data(s), text, sizeof(text)) ||
		!(c->names[c->n_names] = strdup(text)))
		return;
	c->n_names++;
	c->has_addresses = true;
}

static const ASN1_STRING *common_name(const X509_NAME *name)
{
	int at = X509_NAME_get_index_by_NID(name, NID_commonName, -1);

	return at >= 0 ? X509_NAME_ENTRY_get_data(X509_NAME_get_entry(name, at)) : NULL;
}

/* Reads the subject alternative names, or the common name if there are none (RFC 6125 6.4.4). */
static bool read_names(struct cert *c, char why[CERT_WHY_MAX])
{
	GENERAL_NAMES *all = X509_get_ext_d2i(c->leaf, NID_subject_alt_name, NULL, NULL);
	int n = all ? sk_GENERAL_NAME_num(all) : 0;
	const ASN1_STRING *common = common_name(X509_get_subject_name(c->leaf));

	if (n > CERT_NAMES_MAX)
		n = CERT_NAMES_MAX;
	c->names = calloc((size_t)n + 1, sizeof(*c->names));
	for (int i = 0; c->names && i < n; i++) {
		const GENERAL_NAME *name = sk_GENERAL_NAME_value(all, i);

		if (name->type == GEN_DNS)
			add_name(c, name->d.dNSName);
		else if (name->type == GEN_IPADD && c->origin == CERT_ACME)
			add_address(c, name->d.iPAddress);
	}
	if (c->names && !all && common)
		add_name(c, common);
	GENERAL_NAMES_free(all);
	return c->names || refuse(why, "out of memory");
}

static char *name_text(const X509_NAME *name)
{
	const ASN1_STRING *common = common_name(name);
	unsigned long flags = ASN1_STRFLGS_ESC_CTRL | ASN1_STRFLGS_UTF8_CONVERT;
	BIO *out = BIO_new(BIO_s_mem());
	char *bytes, *text = NULL;
	long n;

	if (!out)
		return NULL;
	if (common)
		ASN1_STRING_print_ex(out, common, flags);
	else
		X509_NAME_print_ex(out, name, 0, (XN_FLAG_ONELINE & ~ASN1_STRFLGS_ESC_MSB) | flags);
	n = BIO_get_mem_data(out, &bytes);
	if (n >= 0)
		text = strndup(bytes ? bytes : "", (size_t)n);
	BIO_free(out);
	return text;
}

static int64_t seconds_of(const ASN1_TIME *t)
{
	struct tm tm;

	return ASN1_TIME_to_tm(t, &tm) == 1 ? (int64_t)timegm(&tm) : 0;
}

static void describe_key(struct cert *c)
{
	char group[16] = "";
	const char *curve = group;

	switch (EVP_PKEY_get_base_id(c->key)) {
	case EVP_PKEY_RSA:
	case EVP_PKEY_RSA_PSS:
		c->kind = CERT_RSA;
		snprintf(c->key_type, sizeof(c->key_type), "RSA %d", EVP_PKEY_get_bits(c->key));
		return;
	case EVP_PKEY_EC:
		EVP_PKEY_get_group_name(c->key, group, sizeof(group), NULL);
		if (strcmp(group, "prime256v1") == 0)
			curve = "P-256";
		else if (strcmp(group, "secp384r1") == 0)
			curve = "P-384";
		snprintf(c->key_type, sizeof(c->key_type), "ECDSA %s", curve);
		break;
	default:
		snprintf(c->key_type, sizeof(c->key_type), "%s",
			OBJ_nid2sn(EVP_PKEY_get_base_id(c->key)));
	}
	c->kind = CERT_ECDSA;
}

/* Hashes the key's type and size, how the leaf is signed, and the chain. */
static uint64_t profile_of(const struct cert *c)
{
	bool is_self_issued =
		X509_NAME_cmp(X509_get_subject_name(c->leaf), X509_get_issuer_name(c->leaf)) == 0;
	uint64_t hash = fnv64(is_self_issued, span_of(c->key_type, sizeof(c->key_type)));

	for (int i = 0; i <= sk_X509_num(c->chain); i++) {
		uint8_t *der = NULL;
		int n = i == 0 ? i2d_X509_ALGOR(X509_get0_tbs_sigalg(c->leaf), &der)
			       : i2d_X509(sk_X509_value(c->chain, i - 1), &der);

		hash = fnv64(hash, span_of(der, n > 0 ? (size_t)n : 0));
		OPENSSL_free(der);
	}
	return hash;
}

static bool describe(struct cert *c, char why[CERT_WHY_MAX])
{
	c->subject = name_text(X509_get_subject_name(c->leaf));
	c->issuer = name_text(X509_get_issuer_name(c->leaf));
	c->not_before = seconds_of(X509_get0_notBefore(c->leaf));
	c->not_after = seconds_of(X509_get0_notAfter(c->leaf));
	describe_key(c);
	c->profile = profile_of(c);
	ERR_clear_error();
	return (c->subject && c->issuer) || refuse(why, "out of memory");
}

static int64_t end_of(OCSP_SINGLERESP *answer)
{
	ASN1_GENERALIZEDTIME *next = NULL;

	OCSP_single_get0_status(answer, NULL, NULL, NULL, &next);
	/* without nextUpdate, the response does not expire */
	return next ? seconds_of(next) : INT64_MAX;
}

/* Returns when the OCSP response expires, or 0 if it is for another certificate. */
static int64_t find_ocsp_end(const struct cert *c)
{
	const unsigned char *at = c->ocsp;
	OCSP_RESPONSE *response = d2i_OCSP_RESPONSE(NULL, &at, (long)c->ocsp_size);
	OCSP_BASICRESP *basic = response ? OCSP_response_get1_basic(response) : NULL;
	int64_t end = 0;

	for (int i = 0; basic && i < OCSP_resp_count(basic) && end == 0; i++) {
		OCSP_SINGLERESP *answer = OCSP_resp_get0(basic, i);
		ASN1_INTEGER *serial;

		OCSP_id_get0_info(NULL, NULL, NULL, &serial,
			(OCSP_CERTID *)(uintptr_t)OCSP_SINGLERESP_get0_id(answer));
		if (ASN1_INTEGER_cmp(serial, X509_get0_serialNumber(c->leaf)) == 0)
			end = end_of(answer);
	}
	OCSP_BASICRESP_free(basic);
	OCSP_RESPONSE_free(response);
	ERR_clear_error();
	return end;
}

/* Loads the OCSP response. If its file is missing or unreadable, nothing is stapled. */
static void read_ocsp(struct cert *c, enum cert_failure *failure)
{
	struct cert_paths_companions files;
	struct textfile file;

	cert_paths_companions(c->path, NULL, &files);
	if (is_shortage(textfile_read(files.ocsp, UINT16_MAX, 0, &file)))
		*failure = CERT_NO_RESOURCES;
	if (file.size == 0)
		textfile_release(&file);
	c->ocsp = (uint8_t *)file.text;
	c->ocsp_size = file.size;
	if (c->ocsp)
		c->ocsp_until = find_ocsp_end(c);
}

static bool parse_chain(struct cert *c, const char *text, size_t size, char why[CERT_WHY_MAX],
	enum cert_failure *failure)
{
	BIO *in = BIO_new_mem_buf(text, (int)size);
	bool ok = in ? read_chain(c, in, why) : refuse(why, "out of memory");

	BIO_free(in);
	if (!ok && strstr(text, "-----END ") && !strstr(text, "CERTIFICATE-----"))
		*failure = CERT_AUXILIARY;
	return ok;
}

static bool read_all(
	struct cert *c, const char *key_path, char why[CERT_WHY_MAX], enum cert_failure *failure)
{
	struct textfile file;
	int error = pem_read(c->path, CERT_FILE_MAX, &file);
	bool ok;

	if (error) {
		*failure = is_shortage(error) ? CERT_NO_RESOURCES : CERT_INVALID;
		return refuse(why, file_error(error));
	}
	ok = parse_chain(c, file.text, file.size, why, failure) &&
	     (key_path ? read_key_file(c, key_path, why, failure)
		       : find_key(c, span_of(file.text, file.size), why, failure)) &&
	     read_names(c, why) && describe(c, why);
	ERR_clear_error();
	if (ok && c->is_deferred) {
		c->pem = copy_pem(&file);
		ok = c->pem && (c->key_pem || !c->key_path);
	}
	textfile_release(&file);
	if (ok)
		read_ocsp(c, failure);
	return ok && *failure != CERT_NO_RESOURCES;
}

static struct cert *new_cert(const char *path, enum cert_origin origin)
{
	struct cert *c = calloc(1, sizeof(*c));

	if (!c)
		return NULL;
	c->users = 1;
	c->origin = origin;
	c->path = strdup(path);
	if (c->path && pthread_mutex_init(&c->opening, NULL) == 0)
		return c;
	free(c->path);
	free(c);
	return NULL;
}

static void free_objects(struct cert *c)
{
	X509_free(c->leaf);
	sk_X509_pop_free(c->chain, X509_free);
	EVP_PKEY_free(c->key);
	c->leaf = NULL;
	c->chain = NULL;
	c->key = NULL;
}

static void wipe_pem(char **pem)
{
	if (*pem)
		OPENSSL_cleanse(*pem, strlen(*pem));
	free(*pem);
	*pem = NULL;
}

static struct cert *try_read(const char *path, const char *key_path, bool defers,
	char why[CERT_WHY_MAX], enum cert_failure *ret_failure)
{
	struct cert *c = new_cert(path, CERT_FILE);

	*ret_failure = c ? CERT_INVALID : CERT_NO_RESOURCES;
	refuse(why, "out of memory");
	if (!c)
		return NULL;
	c->is_deferred = defers;
	if (!read_all(c, key_path, why, ret_failure)) {
		cert_drop(c);
		return NULL;
	}
	if (defers)
		free_objects(c);
	return c;
}

/* The quick check only accepts files. OpenSSL's decoders judge the rest, such as Ed25519 keys. */
struct cert *cert_read(const char *path, const char *key_path, char why[CERT_WHY_MAX],
	enum cert_failure *ret_failure)
{
	struct cert *c = try_read(path, key_path, true, why, ret_failure);

	return c ? c : try_read(path, key_path, false, why, ret_failure);
}

static bool decode(struct cert *c)
{
	struct cert full = {0};
	char why[CERT_WHY_MAX];
	enum cert_failure failure;

	if (!parse_chain(&full, c->pem, strlen(c->pem), why, &failure) ||
		parse_key(&full, span_str(c->key_pem ? c->key_pem : c->pem)) != KEY_LOADED) {
		free_objects(&full);
		return false;
	}
	c->leaf = full.leaf;
	c->chain = full.chain;
	c->key = full.key;
	wipe_pem(&c->pem);
	wipe_pem(&c->key_pem);
	return true;
}

/* A thread waits for the lock no longer than it would take to decode the certificate itself. */
bool cert_open(const struct cert *c)
{
	struct cert *writable = (struct cert *)(uintptr_t)c;

	if (!c->is_deferred)
		return true;
	pthread_mutex_lock(&writable->opening);
	if (c->is_deferred && decode(writable))
		writable->is_deferred = false;
	pthread_mutex_unlock(&writable->opening);
	ERR_clear_error();
	return !c->is_deferred;
}

struct cert *cert_parse(const char *label, const char *pem, char why[CERT_WHY_MAX])
{
	struct cert *c = new_cert(label, CERT_ACME);
	size_t size = strlen(pem);
	enum cert_failure failure;
	bool ok;

	refuse(why, size > CERT_FILE_MAX ? "the certificate is too large" : "out of memory");
	ok = c && size <= CERT_FILE_MAX && parse_chain(c, pem, size, why, &failure);
	if (ok) {
		enum key_result result = parse_key(c, span_of(pem, size));

		ok = result == KEY_LOADED || refuse(why, key_problems[result]);
	}
	ok = ok && read_names(c, why) && describe(c, why);
	ERR_clear_error();
	if (ok)
		return c;
	cert_drop(c);
	return NULL;
}

struct cert *cert_wrap(const char *label, X509 *leaf, STACK_OF(X509) * chain, EVP_PKEY *key)
{
	struct cert *c = new_cert(label, CERT_ACME);
	char why[CERT_WHY_MAX];

	if (!c)
		return NULL;
	c->leaf = X509_up_ref(leaf) == 1 ? leaf : NULL;
	c->key = EVP_PKEY_up_ref(key) == 1 ? key : NULL;
	c->chain = chain ? X509_chain_up_ref(chain) : sk_X509_new_null();
	if (c->leaf && c->key && c->chain && read_names(c, why) && describe(c, why))
		return c;
	cert_drop(c);
	return NULL;
}

char *cert_pem(const struct cert *c, bool with_key)
{
	BIO *out = BIO_new(BIO_s_mem());
	bool ok = out && cert_open(c) && PEM_write_bio_X509(out, c->leaf) == 1;
	char *bytes, *pem = NULL;

	for (int i = 0; ok && i < sk_X509_num(c->chain); i++)
		ok = PEM_write_bio_X509(out, sk_X509_value(c->chain, i)) == 1;
	if (ok && with_key)
		ok = PEM_write_bio_PrivateKey(out, c->key, NULL, NULL, 0, NULL, NULL) == 1;
	if (ok) {
		long n = BIO_get_mem_data(out, &bytes);

		pem = strndup(bytes, (size_t)n);
	}
	BIO_free(out);
	ERR_clear_error();
	return pem;
}

bool cert_name_covers(const char *pattern, const char *name)
{
	return strcmp(pattern, name) == 0 ||
	       (pattern[0] == '*' && text_eq(pattern + 1, strchr(name, '.')));
}

bool cert_covers(const struct cert *c, const char *name)
{
	for (size_t i = 0; i < c->n_names; i++)
		if (cert_name_covers(c->names[i], name))
			return true;
	return false;
}

struct cert *cert_use(struct cert *c)
{
	c->users++;
	return c;
}

void cert_drop(struct cert *c)
{
	if (!c || --c->users > 0)
		return;
	for (size_t i = 0; i < c->n_names; i++)
		free(c->names[i]);
	free(c->names);
	free(c->subject);
	free(c->issuer);
	free(c->ocsp);
	free_objects(c);
	wipe_pem(&c->pem);
	wipe_pem(&c->key_pem);
	pthread_mutex_destroy(&c->opening);
	free(c->key_path);
	free(c->path);
	free(c);
}

bool cert_staples(const struct cert *c, int64_t now_s)
{
	return c->ocsp && now_s < c->ocsp_until;
}

/* ACME clients renew when a third of the lifetime is left, so at a fifth they have failed
 * repeatedly. Two weeks' notice is enough for long-lived certificates. */
const char *cert_trouble(const struct cert *c, int64_t now_s)
{
	int64_t left_s = c->not_after - now_s, life_s = c->not_after - c->not_before;

	if (c->origin == CERT_PLACEHOLDER)
		return "is a temporary certificate, and clients reject it: `show certs` has the "
		       "state of the ACME order";
	if (strncmp(c->key_type, "ECDSA ", 6) == 0 &&
		!strstr(" P-256 P-384 secp521r1", c->key_type + 5))
		return "has an elliptic curve that most clients reject: use P-256 or P-384";
	if (now_s < c->not_before)
		return "is not valid yet: check the system clock";
	if (left_s < 0 && c->origin == CERT_ACME)
		return "has expired, and clients reject it: `show certs` has the last error";
	if (left_s < 0)
		return "has expired, and clients reject it: renew it; the new file is loaded "
		       "automatically";
	if (left_s < TROUBLE_S && left_s < life_s / 5)
		return c->origin == CERT_ACME ? "expires soon and has not been renewed: `show "
						"certs` has the last error"
					      : "expires soon and has not been renewed: check the "
						"ACME client's log";
	if (c->ocsp && !cert_staples(c, now_s))
		return "is served without OCSP stapling: its .ocsp file has expired or is for "
		       "another certificate";
	return NULL;
}
