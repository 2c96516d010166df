#include "acme/internal_ca.h"

#include "acme/pki.h"
#include "acme/text.h"

#include <openssl/pem.h>
#include <openssl/rand.h>
#include <openssl/x509v3.h>
#include <time.h>

#define AUTO_X509 __attribute__((cleanup(free_x509))) X509 *

enum {
	LIFETIME_S = 90 * 24 * 60 * 60,
	LIFETIME_MAX_DAYS = 824, /* Apple's clients reject a longer one */
	BACKDATED_S = 60 * 60,	 /* for clients whose clock is behind */
	SERIAL_BITS = 127,
};

static void free_x509(X509 **x)
{
	X509_free(*x);
}

static bool add_extension(X509 *x, X509 *issuer, int nid, const char *value)
{
	X509_EXTENSION *extension;
	X509V3_CTX context;
	bool ok;

	X509V3_set_ctx(&context, issuer, x, NULL, NULL, 0);
	extension = X509V3_EXT_conf_nid(NULL, &context, nid, value);
	ok = extension && X509_add_ext(x, extension, -1);
	X509_EXTENSION_free(extension);
	return ok;
}

/* Completes a certificate that has its subject. `issuer` is `x` itself for a root. The serial
 * number is random, because Firefox refuses two certificates of one issuer with the same one. */
static bool sign(X509 *x, EVP_PKEY *key, X509 *issuer, EVP_PKEY *issuer_key)
{
	BIGNUM *serial = must(BN_new());
	bool ok = BN_rand(serial, SERIAL_BITS, BN_RAND_TOP_ONE, BN_RAND_BOTTOM_ANY) &&
		  BN_to_ASN1_INTEGER(serial, X509_get_serialNumber(x));

	BN_free(serial);
	return ok && X509_set_version(x, X509_VERSION_3) && X509_set_pubkey(x, key) &&
	       X509_set_issuer_name(x, X509_get_subject_name(issuer)) &&
	       add_extension(x, issuer, NID_subject_key_identifier, "hash") &&
	       (x == issuer ||
		       add_extension(x, issuer, NID_authority_key_identifier, "keyid:always")) &&
	       X509_sign(x, issuer_key, EVP_sha256()) > 0;
}

/* A root never expires (RFC 5280 4.1.2.5), so no client ever has to trust a new one. Its dates are
 * fixed, so a wrong clock at its creation cannot spoil it. */
static bool describe_authority(X509 *x, const X509_NAME *subject)
{
	return X509_set_subject_name(x, subject) &&
	       ASN1_TIME_set_string_X509(X509_getm_notBefore(x), "20200101000000Z") &&
	       ASN1_TIME_set_string_X509(X509_getm_notAfter(x), "99991231235959Z") &&
	       add_extension(x, NULL, NID_basic_constraints, "critical,CA:TRUE") &&
	       add_extension(x, NULL, NID_key_usage, "critical,keyCertSign,cRLSign");
}

/* Returns the certificate and the key of a new root as PEM, or NULL. Its name is unique, because
 * trust stores find a root by its name. */
static char *new_root(void)
{
	AUTO_KEY key = pki_new_key("ec256");
	AUTO_X509 x = must(X509_new());
	BIO *out = must(BIO_new(BIO_s_mem()));
	uint32_t id = 0;
	bool ok = RAND_bytes((uint8_t *)&id, sizeof(id)) == 1;
	AUTO_STRING name = text_format("aegislb internal CA %08x", id);
	X509_NAME *subject = pki_subject(name);

	ok = ok && describe_authority(x, subject) && sign(x, key, x, key) &&
	     PEM_write_bio_X509(out, x) &&
	     PEM_write_bio_PrivateKey(out, key, NULL, NULL, 0, NULL, NULL);
	X509_NAME_free(subject);
	return pki_take_text(out, ok);
}

/* If the previous certificate is not valid yet, the clock is behind now or was ahead then. A certificate that
 * lasts from now until the previous expiry is valid in both cases. */
static bool set_expiry(X509 *x, const struct job *job)
{
	AUTO_X509 before = job->certificate ? pki_parse_certificate(job->certificate) : NULL;
	int days, seconds;

	if (before && ASN1_TIME_cmp_time_t(X509_get0_notBefore(before), time(NULL)) > 0 &&
		ASN1_TIME_diff(&days, &seconds, NULL, X509_get0_notAfter(before)) &&
		days < LIFETIME_MAX_DAYS)
		return X509_set1_notAfter(x, X509_get0_notAfter(before));
	return X509_gmtime_adj(X509_getm_notAfter(x), LIFETIME_S) != NULL;
}

static bool describe_server(X509 *x, const struct job *job)
{
	X509_NAME *subject = pki_subject(job->names[0]);
	X509_EXTENSION *names = pki_alternative_names(
		job->names, job->n_names, X509_NAME_entry_count(subject) == 0);
	bool is_rsa = job->key_type[0] == 'r';
	bool ok = X509_set_subject_name(x, subject) && X509_add_ext(x, names, -1) &&
		  X509_gmtime_adj(X509_getm_notBefore(x), -BACKDATED_S) && set_expiry(x, job) &&
		  add_extension(x, NULL, NID_basic_constraints, "critical,CA:FALSE") &&
		  add_extension(x, NULL, NID_key_usage,
			  is_rsa ? "critical,digitalSignature,keyEncipherment"
				 : "critical,digitalSignature") &&
		  add_extension(x, NULL, NID_ext_key_usage, "serverAuth");

	X509_NAME_free(subject);
	X509_EXTENSION_free(names);
	return ok;
}

/* Signs `x` with the root in `pem`, and appends it to the chain. */
static bool append_signed(BIO *chain, X509 *x, EVP_PKEY *key, const char *pem)
{
	AUTO_X509 root = pem ? pki_parse_certificate(pem) : NULL;
	AUTO_KEY root_key = pem ? pki_parse_key(pem) : NULL;

	return root && root_key && sign(x, key, root, root_key) && PEM_write_bio_X509(chain, x);
}

/* The first root signs the server's certificate, and each further root cross-signs the one before
 * it. A client that trusts any of them then accepts the chain. */
static char *new_chain(const struct job *job, const json_t *roots, EVP_PKEY *key)
{
	BIO *chain = must(BIO_new(BIO_s_mem()));
	AUTO_X509 leaf = must(X509_new());
	bool ok = describe_server(leaf, job) &&
		  append_signed(chain, leaf, key, json_string_value(json_array_get(roots, 0)));

	for (size_t i = 1; ok && i < json_array_size(roots); i++) {
		AUTO_X509 before = must(
			pki_parse_certificate(json_string_value(json_array_get(roots, i - 1))));
		AUTO_X509 cross = must(X509_new());

		ok = describe_authority(cross, X509_get_subject_name(before)) &&
		     append_signed(chain, cross, X509_get0_pubkey(before),
			     json_string_value(json_array_get(roots, i)));
	}
	return pki_take_text(chain, ok);
}

json_t *internal_ca_issue(struct channel *ch, const struct job *job)
{
	json_auto_t *created = NULL;
	AUTO_STRING chain = NULL;
	AUTO_KEY key = NULL;

	channel_step(ch, "signing", "signing a certificate for %s", job->names[0]);
	if (json_array_size(job->roots) == 0) {
		AUTO_STRING root = new_root();

		if (!root) {
			fail(&ch->failure, FAILURE_INTERNAL, "cannot create a root certificate");
			return NULL;
		}
		created = must(json_pack("[s]", root));
		if (!channel_ask(ch, must(json_pack("{ss ss}", "event", "root", "pem", root))))
			return NULL;
	}
	key = pki_new_key(job->key_type);
	chain = new_chain(job, created ? created : job->roots, key);
	if (chain)
		return pki_certificate_event(chain, key, job->names, job->n_names, &ch->failure);
	fail(&ch->failure, FAILURE_INTERNAL, "cannot sign with the root of the internal CA");
	return NULL;
}
