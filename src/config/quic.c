#include "config-build.h"

#include "config/quic.h"

#include "config/reader/placement.h"

#ifdef HAVE_HTTP3
#include <gnutls/gnutls.h>
#else
#define HAVE_HTTP3 0
#endif

const char *config_outdated_gnutls(void)
{
#if HAVE_HTTP3
	if (!gnutls_check_version(HTTP3_GNUTLS))
		return gnutls_check_version(NULL);
#endif
	return NULL;
}

void config_check_quic(
	struct config_reader *r, const config_setting_t *s, struct config_listener *l)
{
	const config_setting_t *quic = config_setting_get_member(s, "quic");
	const char *outdated = config_outdated_gnutls();

	if (!l->quic)
		return;
	if (l->mode == MODE_TCP)
		config_error(r, quic,
			"requires mode = \"passthrough\" or \"http\"; this listener has mode = "
			"\"tcp\"");
	else if (l->mode == MODE_HTTP && !config_setting_get_member(s, "tls"))
		config_error_needs(r, CONFIG_ERROR, quic, "listeners.tls",
			"requires tls on this listener, because HTTP/3 is encrypted");
	else if (l->mode == MODE_HTTP && !HAVE_HTTP3)
		config_error(r, quic,
			"this build cannot terminate HTTP/3: rebuild it with ngtcp2 1.x, nghttp3 "
			"and GnuTLS, or use mode = \"passthrough\"");
	else if (l->mode == MODE_HTTP && outdated) {
		/* An error would keep this node from loading a configuration that it shares. */
		config_warning_unlisted(r, quic, CONFIG_OUTDATED_GNUTLS, outdated);
		l->quic = false;
		l->lacks_http3 = true;
	}
}
