#include "config-build.h"

#include "sandbox/sandbox.h"

#include "base/span.h"
#include "sandbox/broker.h"
#include "sandbox/filter.h"
#include "sandbox/relay.h"
#include "sandbox/trap.h"

#include <openssl/ssl.h>
#include <time.h>
#include <unistd.h>

/* The daemon and its libraries read these later. The configuration's variables come from the keeper. */
static bool is_needed(const char *entry)
{
	static const char *const names[] = {"container=", "GNUTLS_SYSTEM_PRIORITY_FILE=",
		"HOSTALIASES=", "INVOCATION_ID=", "JOURNAL_STREAM=", "LOCALDOMAIN=", "RES_OPTIONS=",
		"SSL_CERT_DIR=", "SSL_CERT_FILE=", "TZ=", "TZDIR="};

	for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++)
		if (text_starts(entry, names[i]))
			return true;
	return false;
}

/* Any other variable may be a hook's token. */
static void erase_environment(void)
{
	char **kept = environ;

	for (char **entry = environ; *entry; entry++) {
		if (is_needed(*entry))
			*kept++ = *entry;
		else
			explicit_bzero(*entry, strlen(*entry));
	}
	*kept = NULL;
}

int sandbox_enter(int notify_socket)
{
	int error = notify_socket < 0 ? 0 : relay_start(notify_socket);

	/* At their first use, these would load files that only their own settings name. */
	OPENSSL_init_ssl(OPENSSL_INIT_LOAD_CONFIG, NULL);
	tzset();
	if (!error)
		error = trap_install();
	if (!error)
		error = filter_install();
	if (error)
		return error;
	broker_turn_on();
	erase_environment();
	return 0;
}
