/* Lists the names for which each certificate of a set may be served. Internal to src/tls. */
#ifndef TLS_CERT_OFFERS_H
#define TLS_CERT_OFFERS_H

#include "tls/pem_files.h"

/* A name gets only the certificates of the first rank that has any. */
enum cert_rank {
	CERT_RANK_ASSIGNED, /* a host of the file's entry */
	CERT_RANK_NORMAL,
	CERT_RANK_SPARE,  /* another name of a file whose entry has hosts */
	CERT_RANK_UNUSED, /* see certs_extend() */
};

struct cert_offer {
	const char *name;
	struct cert *cert;
	enum cert_rank rank;
	size_t order;
};

/* Returns a malloc'd array, sorted by name and then by preference, or NULL if out of memory. The
 * offers borrow from the arguments. `managed` has n_managed + n_unused elements. */
struct cert_offer *cert_offers_list(const struct config_tls *conf, const struct pem_files *files,
	struct cert *const *managed, size_t n_managed, size_t n_unused, size_t *ret_n);

#endif
