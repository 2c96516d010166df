#include "config-build.h"

#include "base/build.h"
#include "config/quic.h"
#include "daemon/version.h"

#include <event2/event.h>
#include <idn2.h>
#include <jansson.h>
#include <libconfig.h>
#include <nghttp2/nghttp2.h>
#include <openssl/crypto.h>
#include <sodium.h>

#ifdef HAVE_HTTP3
#define HTTP3 (config_outdated_gnutls() ? "no" : "yes")
#else
#define HTTP3 "no"
#endif
#ifdef HAVE_MIRROR
#define MIRROR "yes"
#else
#define MIRROR "no"
#endif
#ifdef HAVE_ISAL
#define ISAL "yes"
#else
#define ISAL "no"
#endif

void version_print(FILE *out)
{
	const char *outdated = config_outdated_gnutls();

	fprintf(out, "aegislb %s\n", build_version);
	fprintf(out, "features: HTTP/3 %s, connection mirroring %s, ISA-L %s\n", HTTP3, MIRROR,
		ISAL);
	fprintf(out, "libevent %s\n", event_get_version());
	fprintf(out, "%s\n", OpenSSL_version(OPENSSL_VERSION));
	/* libconfig has no runtime version function. */
	fprintf(out, "libconfig %d.%d\n", LIBCONFIG_VER_MAJOR, LIBCONFIG_VER_MINOR);
	fprintf(out, "libsodium %s\n", sodium_version_string());
	fprintf(out, "jansson %s\n", jansson_version_str());
	fprintf(out, "libnghttp2 %s\n", nghttp2_version(0)->version_str);
	fprintf(out, "libidn2 %s\n", idn2_check_version(NULL));
	if (outdated)
		fprintf(out, CONFIG_OUTDATED_GNUTLS ".\n", outdated);
}
