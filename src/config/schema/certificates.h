/* Reads the entries of a listener's tls.certificates, and loads their files. */
#ifndef CONFIG_SCHEMA_CERTIFICATES_H
#define CONFIG_SCHEMA_CERTIFICATES_H

#include "config/reader/keys.h"
#include "tls/settings.h"

#define CONFIG_CERTIFICATE_EXPECTED                                                                \
	"the path of a PEM file or directory, or { certificate = \"FILE\"; key = \"FILE\"; }"
#define CONFIG_CERTIFICATES_EXPECTED "a list of PEM files and folders"

/* One entry as written. */
struct config_certificate {
	const config_setting_t *setting;
	const char *certificate, *key;
	struct config_cert_names hosts;
};

/* Fills a struct config_certificate. */
config_read_fn config_read_certificate;

/* Completes `tls`, which was read from the group `s` without errors. */
void config_load_certificates(struct config_reader *r, const config_setting_t *s,
	const struct config_certificate *entries, size_t n, struct config_tls *tls);

/* Tests whether an entry names this host. It then gets no automatic certificate, and
 * config_load_certificates() has warned if its files do not cover it. */
bool config_has_own_certificate(const struct config_tls *tls, const char *host);

#endif
