/* aegisctl: inspects and controls a running aegislb over its status socket. */
#include "config-build.h"

#include "ctl/bans.h"
#include "ctl/check.h"
#include "ctl/client.h"
#include "ctl/import/command.h"
#include "ctl/status.h"
#include "paths/paths.h"

#include <errno.h>
#include <fcntl.h>
#include <getopt.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sysexits.h>
#include <unistd.h>

enum { PAGE_BYTES = 1 << 18 };

struct call {
	const char *socket;
	char *const *words;
	int n;
	const char *shape; /* usage string of a built-in command */
	bool coloured;
};

static const char usage[] =
	"usage: aegisctl [-s SOCKET] [COMMAND…] | --version\n"
	"\n"
	"  status [all]         show problems, listeners and servers (default)\n"
	"  watch [SECONDS]      refresh the status continuously\n"
	"  events [N]           list recent state changes\n"
	"  drain B/S            send no new connections to server S of backend B\n"
	"  maint B/S            drain the server and stop its health checks\n"
	"  ready B/S            return the server to service\n"
	"  reload               load the configuration file again\n"
	"  upgrade              replace the running program by the one on disk\n"
	"  bans export          print all bans as a plain list\n"
	"  bans import FILE     ban the networks in a list; - is standard input\n"
	"  explain NAME[/PATH]  show how a host and path are routed\n"
	"  diagnose NAME        find out why a host fails and suggest fixes\n"
	"  diagnose --check     list all problems, or those of a NAME; exit 2 on a fault\n"
	"  import FORMAT FILE…  convert haproxy, traefik or keepalived files\n"
	"\n"
	"Other commands are sent to the daemon unchanged; `aegisctl help [WORD]` lists "
	"them.\n"
	"SOCKET defaults to $AEGISLB_SOCKET, then to the socket of a daemon that you\n"
	"started without root, then to /run/aegislb/aegislb.sock.\n"
	"Exit status: 0 success, 64 usage error, 1 command refused or daemon unreachable.\n";

static int help(void)
{
	fputs(usage, stdout);
	return EXIT_SUCCESS;
}

/* Prints a usage error. */
static int misused(const struct call *c)
{
	fputs("aegisctl: found \"", stderr);
	for (int i = 0; i < c->n; i++)
		fprintf(stderr, "%s%s", i ? " " : "", c->words[i]);
	fprintf(stderr, "\"; expected \"%s\"\n", c->shape);
	return EX_USAGE;
}

static int exit_status(enum client_status status)
{
	return status == CLIENT_OK ? EXIT_SUCCESS : EXIT_FAILURE;
}

/* --- raw commands --- */

/* Replaces the daemon's long command list with one line for an unknown command. */
static int refused(const char *command, const char *answer)
{
	if (strncmp(answer, "Unknown command", strlen("Unknown command")) != 0) {
		fprintf(stderr, "aegisctl: %s", answer);
		return EXIT_FAILURE;
	}
	fprintf(stderr, "aegisctl: unknown command \"%s\"; see `aegisctl help`\n", command);
	return EX_USAGE;
}

/* Sends a command. The response goes to stdout, an error to stderr. */
static int pass_on(const char *socket, const char *command)
{
	char *refusal;
	enum client_status status = client_stream(socket, command, &refusal);
	int result = status == CLIENT_REFUSED ? refused(command, refusal) : exit_status(status);

	free(refusal);
	return result;
}

/* Escapes and joins the arguments; a single argument is sent as is. Returns NULL if out of
 * memory or if an argument contains a newline. */
static char *join(char *const *words, int n)
{
	size_t room = 1;
	char *line, *p;

	for (int i = 0; i < n; i++) {
		if (strchr(words[i], '\n'))
			return NULL;
		room += 2 * strlen(words[i]) + 1;
	}
	line = p = calloc(1, room);
	if (!line)
		return NULL;
	for (int i = 0; i < n; i++) {
		for (const char *w = words[i]; *w; w++) {
			if (n > 1 && strchr(" \t;\\", *w))
				*p++ = '\\';
			*p++ = *w;
		}
		if (i + 1 < n)
			*p++ = ' ';
	}
	return line;
}

static int run_raw(const struct call *c)
{
	char *line = join(c->words, c->n);
	int status;

	if (!line) {
		fputs("aegisctl: a command must be one line\n", stderr);
		return EX_USAGE;
	}
	status = pass_on(c->socket, line);
	free(line);
	return status;
}

/* --- built-in commands --- */

static int run_status(const struct call *c)
{
	if (c->n > 1 && strcmp(c->words[1], "all") != 0)
		return misused(c);
	return exit_status(status_show(c->socket, c->n > 1, c->coloured));
}

static int run_diagnose(const struct call *c)
{
	int checks = 0, status;
	char *line;

	for (int i = 1; i < c->n; i++) {
		if (strcmp(c->words[i], "--check") == 0)
			checks++;
		else if (strncmp(c->words[i], "--", 2) == 0)
			return misused(c);
	}
	if (c->n > 2 && checks != 1)
		return misused(c);
	line = checks ? join(c->words, c->n) : NULL;
	if (!line)
		return run_raw(c);
	status = check_run(c->socket, line);
	free(line);
	return status;
}

static int run_events(const struct call *c)
{
	const char *n = c->n > 1 ? c->words[1] : "20";

	if (n[0] == '\0' || n[strspn(n, "0123456789")] != '\0' || strlen(n) > 6)
		return misused(c);
	return exit_status(events_show(c->socket, n, c->coloured));
}

/* Scrolls only the bottom of the window, so the problems at the top stay visible. */
static void begin_page(void)
{
	struct winsize window = {0};

	fputs("\033[H\033[2J", stdout);
	fflush(stdout); /* before any error output */
	if (ioctl(STDOUT_FILENO, TIOCGWINSZ, &window) == 0 && window.ws_row > 2)
		printf("\033[%d;%dr\033[H", window.ws_row - 1, window.ws_row);
}

static void end_page(void)
{
	fputs("\0337\033[r\0338", stdout);
}

/* Runs until interrupted, also while the daemon is restarting. */
static int run_watch(const struct call *c)
{
	char *end = NULL;
	unsigned long seconds = c->n > 1 ? strtoul(c->words[1], &end, 10) : 2;

	if ((end && *end) || seconds == 0 || seconds > 3600)
		return misused(c);
	/* Write each page at once, so that an interrupt leaves the terminal intact. */
	setvbuf(stdout, NULL, _IOFBF, PAGE_BYTES);
	for (;;) {
		if (isatty(STDOUT_FILENO))
			begin_page();
		status_show(c->socket, false, c->coloured);
		if (isatty(STDOUT_FILENO))
			end_page();
		if (fflush(stdout) != 0)
			return EXIT_FAILURE;
		sleep((unsigned)seconds);
	}
}

static int run_state(const struct call *c)
{
	char *words[] = {(char[]){"set"}, (char[]){"server"}, c->words[1], (char[]){"state"},
		c->words[0], (char[]){"local"}};
	struct call set = {.socket = c->socket, .words = words, .n = c->n > 2 ? 6 : 5};

	if (c->n > 2 && strcmp(c->words[2], "local") != 0)
		return misused(c);
	return run_raw(&set);
}

static int run_bans(const struct call *c)
{
	int status = bans_run(c->socket, c->words + 1, c->n - 1);

	return status == EX_USAGE ? misused(c) : status;
}

static const struct {
	const char *word;
	int min, max; /* argument count */
	int (*run)(const struct call *c);
	const char *shape;
} forms[] = {
	{"status", 0, 1, run_status, "status [all]"},
	{"watch", 0, 1, run_watch, "watch [SECONDS]"},
	{"events", 0, 1, run_events, "events [NUMBER]"},
	{"drain", 1, 2, run_state, "drain BACKEND/SERVER [local]"},
	{"maint", 1, 2, run_state, "maint BACKEND/SERVER [local]"},
	{"ready", 1, 2, run_state, "ready BACKEND/SERVER [local]"},
	{"bans", 1, 4, run_bans, BANS_USAGE},
	{"explain", 1, 1, run_raw, "explain NAME[/PATH]"},
	{"diagnose", 1, 2, run_diagnose, "diagnose NAME[/PATH] | --check [NAME[/PATH]]"},
};

/* A single argument may hold a whole command line. */
static bool asks_for_help(const struct call *c)
{
	for (int i = 0; i < c->n; i++)
		for (const char *p = c->words[i]; *p; p += *p != '\0') {
			size_t n = strcspn(p, c->n == 1 ? " \t;" : "");

			if ((n == 2 && strncmp(p, "-h", n) == 0) ||
				(n == 6 && strncmp(p, "--help", n) == 0))
				return true;
			p += n;
		}
	return false;
}

/* Prints the shape of a built-in command, and its lines of the general usage. */
static int own_help(const char *word, const char *shape)
{
	char start[32];

	printf("usage: aegisctl %s\n", shape);
	snprintf(start, sizeof(start), "\n  %s ", word);
	for (const char *p = usage; (p = strstr(p, start)); p++)
		printf("%.*s\n", (int)strcspn(p + 1, "\n"), p + 1);
	return EXIT_SUCCESS;
}

/* Explains the command in `words`. The daemon gets only its leading plain words, after "help",
 * because an older daemon would ignore --help and run the command. */
static int command_help(const char *socket, char *const *words, int n)
{
	char *line = join(words, n), *answer = NULL, *option, word[32] = "", request[128],
	     start[40];
	bool is_known;

	if (line) {
		line[strspn(line, "abcdefghijklmnopqrstuvwxyz- ")] = '\0';
		if ((option = strstr(line, " -")))
			*option = '\0';
		sscanf(line, " %31[a-z]", word);
		snprintf(request, sizeof(request), "help %.100s", line);
		free(line);
	}
	if (strcmp(word, "import") == 0)
		return import_command((char *[]){(char[]){"--help"}}, 1);
	for (size_t i = 0; i < sizeof(forms) / sizeof(forms[0]); i++)
		if (strcmp(word, forms[i].word) == 0)
			return own_help(word, forms[i].shape);
	/* For an unknown word, the daemon lists all its commands. */
	snprintf(start, sizeof(start), "\n  %s ", word);
	is_known = word[0] && client_run(socket, request, &answer) == CLIENT_OK &&
		   strstr(answer, start);
	fputs(is_known ? answer : usage, stdout);
	free(answer);
	return EXIT_SUCCESS;
}

static int run(struct call *c)
{
	if (c->n == 0)
		return run_status(c);
	if (c->n > 1 && strcmp(c->words[0], "help") == 0)
		return command_help(c->socket, c->words + 1, c->n - 1);
	if (asks_for_help(c))
		return command_help(c->socket, c->words, c->n);
	if (strcmp(c->words[0], "import") == 0)
		return import_command(c->words + 1, c->n - 1);
	for (size_t i = 0; i < sizeof(forms) / sizeof(forms[0]); i++) {
		if (strcmp(c->words[0], forms[i].word) != 0)
			continue;
		c->shape = forms[i].shape;
		if (c->n - 1 < forms[i].min || c->n - 1 > forms[i].max)
			return misused(c);
		return forms[i].run(c);
	}
	return run_raw(c);
}

/* Uses colour on terminals unless NO_COLOR is set (https://no-color.org). */
static bool wants_colour(void)
{
	const char *no = getenv("NO_COLOR"), *term = getenv("TERM");

	return isatty(STDOUT_FILENO) && !(no && *no) && term && strcmp(term, "dumb") != 0;
}

static int unwritten(int error)
{
	fprintf(stderr, "aegisctl: cannot write the output: %s\n", strerror(error));
	return EXIT_FAILURE;
}

int main(int argc, char **argv)
{
	static const struct option options[] = {{"socket", required_argument, NULL, 's'},
		{"help", no_argument, NULL, 'h'}, {"version", no_argument, NULL, 'v'}, {0}};
	const char *from_environment = getenv("AEGISLB_SOCKET");
	struct call c = {.socket = from_environment && *from_environment ? from_environment : NULL};
	int option, status;

	while ((option = getopt_long(argc, argv, "+s:h", options, NULL)) != -1) {
		if (option == 'h')
			return help();
		if (option == 'v') {
			printf("aegisctl %s\n", PACKAGE_VERSION);
			return EXIT_SUCCESS;
		}
		if (option != 's')
			return EX_USAGE; /* getopt_long printed the error */
		c.socket = optarg;
	}
	if (fcntl(STDOUT_FILENO, F_GETFD) < 0)
		return unwritten(errno); /* the socket would become stdout */
	if (!c.socket)
		c.socket = paths_find_socket();
	c.words = argv + optind;
	c.n = argc - optind;
	c.coloured = wants_colour();
	status = run(&c);
	return fflush(stdout) == 0 && !ferror(stdout) ? status : unwritten(errno);
}
