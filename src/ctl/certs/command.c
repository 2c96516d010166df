#include "config-build.h"

#include "ctl/certs/command.h"

#include "base/hostname.h"
#include "ctl/certs/folder.h"
#include "ctl/help.h"
#include "ctl/shared/session.h"

#include <getopt.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <sysexits.h>
#include <unistd.h>

static const char usage[] =
	"usage: aegisctl certs export [OPTION]... HOST DIRECTORY\n"
	"\n"
	"Writes the certificate that this node serves for HOST to fullchain.pem and privkey.pem\n"
	"in DIRECTORY, if it has changed. The first export gives the files to the owner of\n"
	"DIRECTORY. If you change their owner or mode, later exports keep your change.\n"
	"Run it as root or as the daemon's user.\n"
	"`aegisctl show certs` lists the certificates.\n"
	"\n"
	"  --then COMMAND   run this shell command after a change, and again with each export\n"
	"                   until it succeeds\n"
	"  --key-type TYPE  rsa or ecdsa; if HOST has both, the default is rsa\n"
	"\n"
	"example: aegisctl certs export mail.example.org /etc/postfix/tls --then 'postfix "
	"reload'\n";

struct request {
	struct arena *arena;
	const char *socket, *host, *key_type;
	char *then; /* may be NULL */
};

static bool run_then(char *command)
{
	char *argv[] = {(char[]){"sh"}, (char[]){"-c"}, command, NULL};
	int status = -1;
	pid_t pid;

	fflush(stdout);
	if (posix_spawn(&pid, "/bin/sh", NULL, NULL, argv, environ) == 0)
		waitpid(pid, &status, 0);
	if (status != 0)
		fprintf(stderr,
			"aegisctl: \"%s\" failed with status %d; the next export runs it again\n",
			command, WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status));
	return status == 0;
}

/* The pair is fetched again under the lock, so that a slow export cannot put back an older one. */
static bool export_to(const struct request *q, const struct certs_folder *folder)
{
	struct certs_pair pair;

	if (!certs_pair_find(q->arena, q->socket, q->host, q->key_type, &pair))
		return false;
	if (pair.trouble[0])
		session_print(span_str(arena_printf(
				      q->arena, "warning: the certificate %s\n", pair.trouble)),
			true);
	if (!certs_folder_has(folder, &pair)) {
		if (!certs_folder_write(folder, &pair))
			return false;
		printf("Wrote the certificate of %s to %s.\n", q->host, folder->path);
	} else if (isatty(STDOUT_FILENO)) { /* cron would mail this line every day */
		printf("%s already has the certificate of %s.\n", folder->path, q->host);
	}
	if (!q->then || !certs_folder_is_pending(folder))
		return true;
	if (!run_then(q->then))
		return false;
	certs_folder_end_pending(folder);
	return true;
}

int certs_command(const char *socket, char *const *words, int n)
{
	static const struct option options[] = {{"then", required_argument, NULL, 't'},
		{"key-type", required_argument, NULL, 'k'}, {"help", no_argument, NULL, 'h'}, {0}};
	char host[HOSTNAME_SIZE + 2] = "*.";
	struct request q = {.socket = socket, .host = host, .key_type = ""};
	struct certs_folder folder;
	size_t star;
	int option;
	bool ok;

	optind = opterr = 0;
	while ((option = getopt_long(n, words, "h", options, NULL)) == 't' || option == 'k') {
		if (option == 't')
			q.then = optarg;
		else if (text_eq(optarg, "rsa") || text_eq(optarg, "ecdsa"))
			q.key_type = optarg;
		else
			return help_misuse(usage, "expected rsa or ecdsa", optarg);
	}
	if (option == 'h')
		return fputs(usage, stdout) < 0;
	if (option != -1)
		return help_bad_option(usage, words);
	if (n - optind < 3 || !text_eq(words[optind], "export") || !words[optind + 2][0])
		return help_misuse(usage, "expected export, a HOST and a DIRECTORY", "");
	if (n - optind > 3)
		return help_misuse(usage,
			q.then ? "put the whole command of --then in quotes"
			       : "expected nothing after DIRECTORY",
			words[optind + 3]);
	star = text_starts(words[optind + 1], "*.") ? 2 : 0;
	if (hostname_normalize(span_str(words[optind + 1] + star), host + star) <= 0) {
		fprintf(stderr,
			"aegisctl: found \"%s\"; expected a host such as mail.example.org\n",
			words[optind + 1]);
		return EX_USAGE;
	}
	q.arena = arena_new();
	/* Without a certificate, no folder is created. */
	ok = certs_pair_find(q.arena, socket, host, q.key_type, &(struct certs_pair){0});
	if (ok) {
		ok = certs_folder_open(q.arena, words[optind + 2], &folder) &&
		     export_to(&q, &folder);
		certs_folder_close(&folder);
	}
	arena_free(q.arena);
	return ok ? EXIT_SUCCESS : EXIT_FAILURE;
}
