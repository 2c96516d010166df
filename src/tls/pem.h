/* Reads PEM files as people assemble them. Any thread. */
#ifndef TLS_PEM_H
#define TLS_PEM_H

#include "base/span.h"
#include "base/textfile.h"

#include <openssl/x509_vfy.h>

/* Reads and normalizes a file as textfile_read() does. Also ends each END line, which has no newline
 * if `cat` has joined files that lack their last one. */
int pem_read(const char *path, size_t max, struct textfile *ret);

/* Adds the certificates and CRLs of a file to `store`. Returns NULL, or the reason for failure. */
const char *pem_load_store(X509_STORE *store, const char *path);

/* Its two steps, for a caller that keeps the text. */
const char *pem_read_store(const char *path, struct textfile *ret);
const char *pem_parse_store(X509_STORE *store, struct span text);

/* Moves a chain that does not start with its server certificate into the order that TLS requires. */
void pem_order_chain(STACK_OF(X509) * chain);

#endif
