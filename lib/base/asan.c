/* Makes ASan report the traps of -fsanitize-undefined-trap-on-error, whatever the environment says.
 * They are SIGILL on amd64 and SIGTRAP on arm64. */
#include "base/asan.h"

#if ASAN_ENABLED
/* configure.ac names this symbol, so that every program links this file. */
const char asan_options[] = "handle_sigill=1:handle_sigtrap=1";

const char *__asan_default_options(void)
{
	return asan_options;
}
#endif
