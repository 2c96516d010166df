#include "acme/pki.h"

#include "acme/text.h"
#include "net/addr.h"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/sha.h>
#include <openssl/x509v3.h>
#include <string.h>

#define ACME_IDENTIFIER_OID "1.3.6.1.5.5.7.1.31"

enum { CHAIN_MAX = 64 * 1024, COMMON_NAME_MAX = 64, DAY = 86400 };

static const struct key_type {
	const char *name, *curve;
	size_t rsa_bits;
} key_types[] = {
	{"ec256", "P-256", 0},
	{"ec384", "P-384", 0},
	{"rsa2048", NULL, 2048},
	{"rsa3072", NULL, 3072},
	{"rsa4096", NULL, 4096},
};

static const struct key_type *find_key_type(const char *name)
{
	for (size_t i = 0; i < sizeof(key_types) / sizeof(key_types[0]); i++) {
		if (strcmp(key_types[i].name, name) == 0)
			return &key_types[i];
	}
	return NULL;
}

bool pki_is_key_type(const char *type)
{
	return find_key_type(type) != NULL;
}

EVP_PKEY *pki_new_key(const char *type)
{
	const struct key_type *t = find_key_type(type);

	return must(t->curve ? EVP_PKEY_Q_keygen(NULL, NULL, "EC", t->curve)
			     : EVP_PKEY_Q_keygen(NULL, NULL, "RSA", t->rsa_bits));
}

void pki_free_key(EVP_PKEY **key)
{
	EVP_PKEY_free(*key);
}

/* Passed to the PEM readers, which would otherwise ask for a password on the terminal. */
static char no_password[] = "";

EVP_PKEY *pki_parse_key(const char *pem)
{
	BIO *in = must(BIO_new_mem_buf(pem, -1));
	EVP_PKEY *key = PEM_read_bio_PrivateKey(in, NULL, NULL, no_password);

	BIO_free(in);
	return key;
}

char *pki_take_text(BIO *out, bool ok)
{
	char *data, *text = NULL;
	long size = BIO_get_mem_data(out, &data);

	if (ok)
		text = text_format("%.*s", (int)size, data);
	BIO_free(out);
	return text;
}

char *pki_key_pem(const EVP_PKEY *key)
{
	BIO *out = must(BIO_new(BIO_s_mem()));

	return must(
		pki_take_text(out, PEM_write_bio_PrivateKey(out, key, NULL, NULL, 0, NULL, NULL)));
}

static bool is_address(const char *name)
{
	struct addr ip;

	return addr_parse_ip(name, &ip);
}

X509_EXTENSION *pki_alternative_names(const char *const *names, size_t n, bool critical)
{
	GENERAL_NAMES *list = must(GENERAL_NAMES_new());
	X509_EXTENSION *extension;

	for (size_t i = 0; i < n; i++)
		sk_GENERAL_NAME_push(
			list, must(a2i_GENERAL_NAME(NULL, NULL, NULL,
				      is_address(names[i]) ? GEN_IPADD : GEN_DNS, names[i], 0)));
	extension = X509V3_EXT_i2d(NID_subject_alt_name, critical, list);
	GENERAL_NAMES_free(list);
	return must(extension);
}

X509_NAME *pki_subject(const char *name)
{
	X509_NAME *subject = must(X509_NAME_new());

	if (name)
		X509_NAME_add_entry_by_NID(
			subject, NID_commonName, MBSTRING_ASC, (const uint8_t *)name, -1, -1, 0);
	return subject;
}

char *pki_request(EVP_PKEY *key, const char *const *names, size_t n)
{
	STACK_OF(X509_EXTENSION) *extensions = must(sk_X509_EXTENSION_new_null());
	X509_REQ *request = must(X509_REQ_new());
	const char *common = NULL;
	X509_NAME *subject;
	uint8_t *der = NULL;
	char *text = NULL;
	int size = 0;

	/* Some CAs require a common name. It is the first name that fits. */
	for (size_t i = 0; i < n && !common; i++)
		common = strlen(names[i]) <= COMMON_NAME_MAX ? names[i] : NULL;
	subject = pki_subject(common);
	if (sk_X509_EXTENSION_push(extensions,
		    pki_alternative_names(names, n, X509_NAME_entry_count(subject) == 0)) &&
		X509_REQ_set_subject_name(request, subject) &&
		X509_REQ_add_extensions(request, extensions) && X509_REQ_set_pubkey(request, key) &&
		X509_REQ_sign(request, key, EVP_sha256()))
		size = i2d_X509_REQ(request, &der);
	if (size > 0)
		text = text_base64url(der, (size_t)size);
	OPENSSL_free(der);
	sk_X509_EXTENSION_pop_free(extensions, X509_EXTENSION_free);
	X509_NAME_free(subject);
	X509_REQ_free(request);
	return text;
}

static X509_EXTENSION *acme_identifier(const char *key_authorization)
{
	uint8_t der[2 + SHA256_DIGEST_LENGTH] = {V_ASN1_OCTET_STRING, SHA256_DIGEST_LENGTH};
	ASN1_OBJECT *oid = must(OBJ_txt2obj(ACME_IDENTIFIER_OID, 1));
	ASN1_OCTET_STRING *value = must(ASN1_OCTET_STRING_new());
	X509_EXTENSION *extension = NULL;

	if (SHA256((const uint8_t *)key_authorization, strlen(key_authorization), der + 2) &&
		ASN1_OCTET_STRING_set(value, der, sizeof(der)))
		extension = X509_EXTENSION_create_by_OBJ(NULL, oid, 1, value);
	ASN1_OCTET_STRING_free(value);
	ASN1_OBJECT_free(oid);
	return must(extension);
}

char *pki_challenge_certificate(EVP_PKEY *key, const char *name, const char *key_authorization)
{
	X509_EXTENSION *names = pki_alternative_names(&name, 1, false);
	X509_EXTENSION *identifier = acme_identifier(key_authorization);
	BIO *out = must(BIO_new(BIO_s_mem()));
	X509 *cert = must(X509_new());
	X509_NAME *subject = pki_subject("ACME challenge");
	bool ok = X509_set_version(cert, X509_VERSION_3) &&
		  ASN1_INTEGER_set(X509_get_serialNumber(cert), 1) &&
		  X509_set_subject_name(cert, subject) && X509_set_issuer_name(cert, subject) &&
		  X509_gmtime_adj(X509_getm_notBefore(cert), -DAY) &&
		  X509_gmtime_adj(X509_getm_notAfter(cert), 2L * DAY) &&
		  X509_set_pubkey(cert, key) && X509_add_ext(cert, names, -1) &&
		  X509_add_ext(cert, identifier, -1) && X509_sign(cert, key, EVP_sha256()) &&
		  PEM_write_bio_X509(out, cert);

	X509_NAME_free(subject);
	X509_EXTENSION_free(names);
	X509_EXTENSION_free(identifier);
	X509_free(cert);
	return pki_take_text(out, ok);
}

X509 *pki_parse_certificate(const char *pem)
{
	BIO *in = must(BIO_new_mem_buf(pem, -1));
	X509 *leaf = PEM_read_bio_X509(in, NULL, NULL, no_password);

	BIO_free(in);
	return leaf;
}

char *pki_renewal_id(const char *pem)
{
	X509 *leaf = pki_parse_certificate(pem);
	const ASN1_OCTET_STRING *authority = leaf ? X509_get0_authority_key_id(leaf) : NULL;
	uint8_t *der = NULL;
	int size = authority ? i2d_ASN1_INTEGER(X509_get0_serialNumber(leaf), &der) : 0;
	char *id = NULL;

	/* The serial number is its DER content, after the tag and a one-byte length. */
	if (size > 2 && der[1] == size - 2) {
		AUTO_STRING issuer = text_base64url(
			ASN1_STRING_get0_data(authority), (size_t)ASN1_STRING_length(authority));
		AUTO_STRING serial = text_base64url(der + 2, (size_t)size - 2);

		id = text_format("%s.%s", issuer, serial);
	}
	OPENSSL_free(der);
	X509_free(leaf);
	return id;
}

/* Returns only the certificates of `pem`, or NULL if there is none or one is damaged. */
static char *clean_chain(const char *pem)
{
	BIO *in = must(BIO_new_mem_buf(pem, -1)), *out = must(BIO_new(BIO_s_mem()));
	bool ok = true;
	X509 *cert;

	ERR_clear_error();
	while (ok && (cert = PEM_read_bio_X509(in, NULL, NULL, no_password))) {
		ok = PEM_write_bio_X509(out, cert);
		X509_free(cert);
	}
	ok = ok && ERR_GET_REASON(ERR_peek_last_error()) == PEM_R_NO_START_LINE;
	ERR_clear_error();
	BIO_free(in);
	return pki_take_text(out, ok && BIO_pending(out) > 0);
}

static bool unix_time(const ASN1_TIME *time, json_int_t *ret)
{
	struct tm tm;

	if (!ASN1_TIME_to_tm(time, &tm))
		return false;
	*ret = timegm(&tm);
	return true;
}

static bool check_leaf(
	X509 *leaf, const EVP_PKEY *key, const char *const *names, size_t n, struct failure *f)
{
	if (!X509_check_private_key(leaf, key))
		return fail(f, FAILURE_CA, "the CA issued a certificate for another key");
	for (size_t i = 0; i < n; i++) {
		if (X509_check_host(leaf, names[i], 0, X509_CHECK_FLAG_NEVER_CHECK_SUBJECT, NULL) !=
				1 &&
			X509_check_ip_asc(leaf, names[i], 0) != 1)
			return fail(
				f, FAILURE_CA, "the CA issued a certificate without %s", names[i]);
	}
	return true;
}

json_t *pki_certificate_event(
	const char *pem, const EVP_PKEY *key, const char *const *names, size_t n, struct failure *f)
{
	AUTO_STRING chain = strlen(pem) <= CHAIN_MAX ? clean_chain(pem) : NULL;
	AUTO_STRING key_pem = pki_key_pem(key);
	X509 *leaf = chain ? pki_parse_certificate(chain) : NULL;
	json_int_t not_before, not_after;
	json_t *event = NULL;

	if (!leaf || !unix_time(X509_get0_notBefore(leaf), &not_before) ||
		!unix_time(X509_get0_notAfter(leaf), &not_after))
		fail(f, FAILURE_CA, "the CA did not send a valid PEM chain of at most 64 KiB");
	else if (check_leaf(leaf, key, names, n, f))
		event = must(json_pack("{ss ss ss sI sI}", "event", "certificate", "chain", chain,
			"key", key_pem, "not_before", not_before, "not_after", not_after));
	X509_free(leaf);
	return event;
}
