/* aegislb-files: serves one folder over HTTP to the proxy (doc/internals/static-files.md).
 *
 * The keeper runs it as `aegislb-files PATH landlock|no-landlock`. Standard input is the socket on which
 * connections arrive, and standard output is the folder. */
#include "config-build.h"

#include "base/span.h"
#include "files/confine.h"
#include "files/lookup.h"
#include "files/server.h"

#include <signal.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sysexits.h>
#include <unistd.h>

/* systemd and pkill send the daemon's signals to this process too. It must finish the downloads of a
 * graceful stop, and ends when the daemon has closed its connections. */
static void ignore_signals(void)
{
	static const int numbers[] = {SIGHUP, SIGINT, SIGPIPE, SIGTERM, SIGUSR1, SIGUSR2};

	for (size_t i = 0; i < sizeof(numbers) / sizeof(numbers[0]); i++)
		signal(numbers[i], SIG_IGN);
}

/* Each download takes two descriptors. */
static void raise_file_limit(void)
{
	struct rlimit files;

	if (getrlimit(RLIMIT_NOFILE, &files) == 0)
		setrlimit(RLIMIT_NOFILE, &(struct rlimit){files.rlim_max, files.rlim_max});
}

int main(int argc, char **argv)
{
	struct files_folder folder = {.root = STDOUT_FILENO, .keeper = STDIN_FILENO};
	struct stat st;

	/* The daemon stops with its keeper, and would leave behind a helper whose storage hangs. */
	prctl(PR_SET_PDEATHSIG, SIGKILL, 0, 0, 0);
	if (argc != 3 || fstat(folder.root, &st) < 0 || !S_ISDIR(st.st_mode)) {
		fprintf(stderr, "%s: only aegislb runs this program; see `aegisctl help files`\n",
			argv[0]);
		return EX_USAGE;
	}
	/* The helper of another folder must not be able to read its memory. */
	prctl(PR_SET_DUMPABLE, 0, 0, 0, 0);
	ignore_signals();
	raise_file_limit();
	folder.path = argv[1];
	folder.plain_device = files_plain_device(folder.root);
	folder.poller = epoll_create1(0);
	if (folder.poller < 0 || sodium_init() < 0 ||
		files_confine(folder.root, !text_eq(argv[2], "no-landlock")) != 0)
		return EX_OSERR;
	files_serve(&folder);
	_exit(EXIT_SUCCESS); /* exit handlers, such as a sanitizer's, may need other system calls */
}
