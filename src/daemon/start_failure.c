#include "daemon/start_failure.h"

#include "base/escape.h"
#include "control/lifecycle/systemd.h"
#include "keeper/status_socket.h"
#include "paths/paths.h"

#include <limits.h>
#include <stdio.h>
#include <unistd.h>

enum { TEXT_SIZE = 1024 };

void start_failure_report(const char *socket_path, const char *why, bool is_port_taken)
{
	char escaped[TEXT_SIZE], text[TEXT_SIZE + 64];

	escape_copy(escaped, sizeof(escaped), why);
	snprintf(text, sizeof(text), "%s%s", escaped,
		is_port_taken ? "; stop that program, or bind to another port" : "");
	notify_status(text);
	status_socket_save_failure(socket_path, text);
}

void start_failure_clear(const char *socket_path)
{
	char path[PATH_MAX];

	snprintf(path, sizeof(path), "%s" PATHS_START_FAILURE_SUFFIX, socket_path);
	unlink(path);
}
