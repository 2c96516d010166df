#include "config-build.h"

#include "sandbox/sandbox.h"

#include "base/span.h"
#include "base/spawn.h"
#include "sandbox/broker.h"
#include "sandbox/filter.h"
#include "sandbox/relay.h"
#include "sandbox/sanitizer.h"
#include "sandbox/syslog_relay.h"
#include "sandbox/trap.h"

#include <dirent.h>
#include <errno.h>
#include <iconv.h>
#include <openssl/ssl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/stat.h>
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

/* A filter cannot see the address of a bind(), which creates a file for a UNIX socket. Landlock can, from
 * Linux 5.13. An outer filter may kill for trying it, but a unit or container limits the paths anyway. */
static void forbid_socket_files(void)
{
	enum { MAKE_SOCKET = 1 << 9 };
	const uint64_t forbidden = MAKE_SOCKET;
	int rules = (int)syscall(CALL_LANDLOCK_CREATE, &forbidden, sizeof(forbidden), 0);

	if (rules < 0)
		return;
	syscall(CALL_LANDLOCK_RESTRICT, rules, 0);
	close(rules);
}

/* At their first use, these load files or modules that the keeper would deny. */
static void initialize_libraries(void)
{
	/* An open converter keeps its module loaded, for config_migrate_users(). */
	static iconv_t volatile utf16;

	OPENSSL_init_ssl(OPENSSL_INIT_LOAD_CONFIG, NULL);
	tzset();
	if (!utf16)
		utf16 = iconv_open("UTF-8", "UTF-16");
}

enum { EARLY_THREADS_MAX = 16 };

static pid_t early_threads[EARLY_THREADS_MAX];
static size_t n_early_threads;

/* Records the threads that will not inherit the filter. Extending it to them needs seccomp(2), for which a unit's
 * filter may kill. A denied call would also end the process if such a thread blocks SIGSYS. */
static void find_early_threads(void)
{
	DIR *dir = SANITIZER_HAS_THREAD ? NULL : opendir("/proc/self/task");
	char self[16] = ""; /* differs from getpid() if /proc belongs to another PID namespace */
	const struct dirent *task;

	if (!dir)
		return;
	if (readlink("/proc/self", self, sizeof(self) - 1) > 0)
		while (n_early_threads < EARLY_THREADS_MAX && (task = readdir(dir)))
			if (task->d_name[0] != '.' && !text_eq(task->d_name, self))
				early_threads[n_early_threads++] =
					(pid_t)strtol(task->d_name, NULL, 10);
	closedir(dir);
}

pid_t sandbox_unconfined_thread(void)
{
	for (size_t i = 0; i < n_early_threads; i++) {
		char path[32];
		struct stat st;

		snprintf(path, sizeof(path), "/proc/self/task/%d", (int)early_threads[i]);
		if (stat(path, &st) == 0)
			return early_threads[i];
	}
	return 0;
}

int sandbox_enter(int notify_socket)
{
	bool has_outer_filter = prctl(PR_GET_SECCOMP, 0, 0, 0, 0) != 0;
	int error;

	spawn_close_with_flags(0, -1); /* what the daemon's parent has left open */
	initialize_libraries();
	find_early_threads();
	error = notify_socket < 0 ? 0 : relay_start(notify_socket);
	if (!error) /* also without syslog, because a reload could not start it */
		error = syslog_relay_start();
	if (!error)
		error = trap_install();
	if (!error)
		error = filter_install();
	if (error)
		return error;
	if (!has_outer_filter)
		forbid_socket_files();
	broker_turn_on();
	erase_environment();
	return 0;
}
