#include "tls/pem.h"

#include <errno.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <stdlib.h>
#include <string.h>

#define DASHES "-----"

enum { STORE_MAX = 64 << 20, ORDERED_MAX = 16 };

/* Returns where the next END line lacks its newline, or NULL. */
static const char *next_joint(const char *text)
{
	while ((text = strstr(text, DASHES "END "))) {
		text += strlen(DASHES);
		text += strcspn(text, "-\n");
		if (strncmp(text, DASHES, strlen(DASHES)) == 0 &&
			!strchr("\n", text[strlen(DASHES)]))
			return text + strlen(DASHES);
	}
	return NULL;
}

int pem_read(const char *path, size_t max, struct textfile *ret)
{
	int error = textfile_read(path, max, TEXTFILE_NORMALIZE, ret);
	const char *from = ret->text, *joint;
	size_t size = ret->size;
	char *text, *to;

	if (error || !next_joint(from))
		return error;
	for (joint = from; (joint = next_joint(joint));)
		size++;
	to = text = malloc(size + 1);
	for (; text && (joint = next_joint(from)); from = joint) {
		memcpy(to, from, (size_t)(joint - from));
		to += joint - from;
		*to++ = '\n';
		for (; *joint == ' '; joint++)
			*to++ = '\n';
	}
	if (text)
		memcpy(to, from, size + 1 - (size_t)(to - text));
	textfile_release(ret);
	ret->text = text;
	ret->size = text ? size : 0;
	return text ? 0 : ENOMEM;
}

/* The empty password keeps OpenSSL from prompting on the terminal. */
static const char *add_all(X509_STORE *store, BIO *in)
{
	STACK_OF(X509_INFO) *all = PEM_X509_INFO_read_bio(in, NULL, NULL, (char[]){""});
	const char *why = all ? "it contains no PEM certificate" : "a PEM block in it is damaged";

	for (int i = 0; i < sk_X509_INFO_num(all); i++) {
		const X509_INFO *info = sk_X509_INFO_value(all, i);

		if (info->x509 && X509_STORE_add_cert(store, info->x509) == 1)
			why = NULL;
		if (info->crl)
			X509_STORE_add_crl(store, info->crl);
	}
	sk_X509_INFO_pop_free(all, X509_INFO_free);
	ERR_clear_error();
	return why;
}

const char *pem_read_store(const char *path, struct textfile *ret)
{
	int error = pem_read(path, STORE_MAX, ret);

	if (error == EINVAL)
		return "it is not a regular file";
	return error ? textfile_error(error, "it is larger than 64 MiB") : NULL;
}

const char *pem_parse_store(X509_STORE *store, struct span text)
{
	BIO *in = BIO_new_mem_buf(text.p, (int)text.n);
	const char *why = in ? add_all(store, in) : strerror(ENOMEM);

	BIO_free(in);
	return why;
}

const char *pem_load_store(X509_STORE *store, const char *path)
{
	struct textfile file;
	const char *why = pem_read_store(path, &file);

	if (why)
		return why;
	why = pem_parse_store(store, span_of(file.text, file.size));
	textfile_release(&file);
	return why;
}

/* Compares only names, so that it works on certificates whose keys are not decoded. */
static bool has_issued(const X509 *issuer, const X509 *x)
{
	const X509_NAME *name = X509_get_subject_name(issuer);

	return X509_NAME_cmp(name, X509_get_issuer_name(x)) == 0 &&
	       X509_NAME_cmp(name, X509_get_subject_name(x)) != 0;
}

static bool is_an_issuer(STACK_OF(X509) * chain, int at)
{
	for (int i = 0; i < sk_X509_num(chain); i++)
		if (has_issued(sk_X509_value(chain, at), sk_X509_value(chain, i)))
			return true;
	return false;
}

void pem_order_chain(STACK_OF(X509) * chain)
{
	int n = sk_X509_num(chain);

	if (n > ORDERED_MAX || !is_an_issuer(chain, 0))
		return;
	for (int to = 0; to < n; to++) {
		for (int i = to; i < n; i++) {
			X509 *x = sk_X509_value(chain, i);

			if (to == 0 ? is_an_issuer(chain, i)
				    : !has_issued(x, sk_X509_value(chain, to - 1)))
				continue;
			(void)sk_X509_set(chain, i, sk_X509_value(chain, to));
			(void)sk_X509_set(chain, to, x);
			break;
		}
	}
}
