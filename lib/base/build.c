#define _GNU_SOURCE /* strverscmp */

#include "base/build.h"

#include <ctype.h>
#include <string.h>

bool build_is_too_old(const char *version)
{
	return isdigit((unsigned char)version[0]) && strverscmp(version, BUILD_OLDEST_PARTNER) < 0;
}
