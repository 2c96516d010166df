#include "tls/traefik_store.h"
#include "base/textfile.h"

#include <errno.h>
#include <jansson.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

/* Go matches member names in any case, and Traefik's versions differ in theirs. */
static json_t *member(json_t *object, const char *name)
{
	const char *key;
	json_t *value;

	json_object_foreach(object, key, value)
	{
		if (strcasecmp(key, name) == 0)
			return value;
	}
	return NULL;
}

/* Appends the bytes of a base64 string. `buf` has room for the string's length. */
static bool decode(const json_t *string, uint8_t *buf, size_t *n)
{
	size_t length = json_string_length(string), added;

	if (length == 0 || sodium_base642bin(buf + *n, length, json_string_value(string), length,
				   "\r\n", &added, NULL, sodium_base64_VARIANT_ORIGINAL) != 0)
		return false;
	*n += added;
	return true;
}

static void skip(struct traefik_store *s, char why[CERT_WHY_MAX], const char *what, size_t index,
	const char *reason)
{
	if (s->n_skipped++ == 0)
		snprintf(why, CERT_WHY_MAX, "%s %zu: %.200s", what, index + 1, reason);
}

/* Converts a DER key in base64 to PEM. */
static char *account_key_of(const json_t *string)
{
	size_t size = json_string_length(string) + 1, n = 0;
	uint8_t *der = malloc(size);
	const uint8_t *at = der;
	EVP_PKEY *key =
		der && decode(string, der, &n) ? d2i_AutoPrivateKey(NULL, &at, (long)n) : NULL;
	BIO *out = key ? BIO_new(BIO_s_mem()) : NULL;
	char *bytes, *pem = NULL;

	if (out && PEM_write_bio_PrivateKey(out, key, NULL, NULL, 0, NULL, NULL) == 1) {
		long length = BIO_get_mem_data(out, &bytes);

		pem = strndup(bytes, (size_t)length);
	}
	BIO_free(out);
	EVP_PKEY_free(key);
	if (der)
		sodium_memzero(der, size);
	free(der);
	ERR_clear_error();
	return pem;
}

static struct cert *cert_of(const char *path, json_t *entry, char why[CERT_WHY_MAX])
{
	const json_t *chain = member(entry, "certificate"), *key = member(entry, "key");
	size_t size = json_string_length(chain) + json_string_length(key) + 2, n = 0;
	uint8_t *pem = calloc(1, size);
	struct cert *cert = NULL;

	snprintf(why, CERT_WHY_MAX, "its certificate or key is missing, or is not base64");
	if (!pem)
		return NULL;
	if (decode(chain, pem, &n)) {
		pem[n++] = '\n';
		if (decode(key, pem, &n))
			cert = cert_parse(path, (const char *)pem, why);
	}
	sodium_memzero(pem, size);
	free(pem);
	return cert;
}

static bool is_resolver(json_t *object)
{
	json_t *account = member(object, "Account"), *certs = member(object, "Certificates");

	return json_is_null(account) || member(account, "PrivateKey") || json_is_null(certs) ||
	       json_is_array(certs);
}

/* Returns false if out of memory. */
static bool add_resolver(struct traefik_store *s, json_t *object, char why[CERT_WHY_MAX])
{
	json_t *account = member(object, "Account"), *certs = member(object, "Certificates");
	const char *url = json_string_value(member(member(account, "Registration"), "uri"));
	struct traefik_resolver *r = &s->resolvers[s->n_resolvers++];
	char reason[CERT_WHY_MAX];

	if (url && url[0]) {
		r->account_key = account_key_of(member(account, "PrivateKey"));
		r->account_url = r->account_key ? strdup(url) : NULL;
		if (!r->account_url)
			skip(s, why, "account", s->n_resolvers - 1, "its PrivateKey is invalid");
	}
	r->certs = calloc(json_array_size(certs) + 1, sizeof(struct cert *));
	for (size_t i = 0; r->certs && i < json_array_size(certs); i++) {
		struct cert *cert = cert_of(s->path, json_array_get(certs, i), reason);

		if (cert)
			r->certs[r->n_certs++] = cert;
		else
			skip(s, why, "certificate", i, reason);
	}
	return r->certs != NULL;
}

/* Version 1 has one resolver, at the top level. Returns the reason for a failure, or NULL. */
static const char *add_resolvers(struct traefik_store *s, json_t *root, char why[CERT_WHY_MAX])
{
	const char *name;
	json_t *value;

	if (!json_is_object(root))
		return "it is not a JSON object";
	s->resolvers = calloc(json_object_size(root) + 1, sizeof(*s->resolvers));
	if (!s->resolvers)
		return "out of memory";
	if (is_resolver(root))
		return add_resolver(s, root, why) ? NULL : "out of memory";
	json_object_foreach(root, name, value)
	{
		if (is_resolver(value) && !add_resolver(s, value, why))
			return "out of memory";
	}
	return s->n_resolvers > 0 ? NULL : "it has no resolver with Account or Certificates";
}

struct traefik_store *traefik_store_parse(
	const char *path, struct span text, char why[CERT_WHY_MAX])
{
	struct traefik_store *s = calloc(1, sizeof(*s));
	const char *failure = "out of memory";
	json_error_t error;
	json_t *root = json_loadb(text.n ? (const char *)text.p : "", text.n, 0, &error);

	if (s) {
		s->users = 1;
		s->path = strdup(path);
	}
	if (root && s && s->path)
		failure = add_resolvers(s, root, why);
	if (!root)
		snprintf(why, CERT_WHY_MAX, "invalid JSON at line %d, column %d", error.line,
			error.column);
	else if (failure)
		snprintf(why, CERT_WHY_MAX, "%s", failure);
	json_decref(root);
	if (!failure)
		return s;
	traefik_store_drop(s);
	return NULL;
}

struct traefik_store *traefik_store_read(const char *path, char why[CERT_WHY_MAX])
{
	struct textfile file;
	int error = textfile_read(path, TRAEFIK_STORE_FILE_MAX, TEXTFILE_NORMALIZE, &file);
	struct traefik_store *s;

	if (error) {
		snprintf(why, CERT_WHY_MAX, "%s", textfile_error(error, strerror(EFBIG)));
		return NULL;
	}
	s = traefik_store_parse(path, span_of(file.text, file.size), why);
	textfile_release(&file);
	return s;
}

struct traefik_store *traefik_store_use(struct traefik_store *s)
{
	s->users++;
	return s;
}

void traefik_store_drop(struct traefik_store *s)
{
	if (!s || --s->users > 0)
		return;
	for (size_t i = 0; i < s->n_resolvers; i++) {
		struct traefik_resolver *r = &s->resolvers[i];

		for (size_t k = 0; k < r->n_certs; k++)
			cert_drop(r->certs[k]);
		free(r->certs);
		free(r->account_url);
		if (r->account_key)
			sodium_memzero(r->account_key, strlen(r->account_key));
		free(r->account_key);
	}
	free(s->resolvers);
	free(s->path);
	free(s);
}
