#include "keeper/helper_path.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

#ifndef PKGLIBEXECDIR /* the makefile defines it, and linters do not */
#define PKGLIBEXECDIR "/usr/libexec/aegislb"
#endif

const char *helper_path(const char *daemon_path, const char *name, char buf[PATH_MAX])
{
	const char *slash = daemon_path ? strrchr(daemon_path, '/') : NULL;

	if (slash) {
		snprintf(buf, PATH_MAX, "%.*s/%s", (int)(slash - daemon_path), daemon_path, name);
		if (access(buf, X_OK) == 0)
			return buf;
	}
	snprintf(buf, PATH_MAX, "%s/%s", PKGLIBEXECDIR, name);
	return buf;
}
