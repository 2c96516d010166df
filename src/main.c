/* Parses the command line and runs the requested action. */
#include "config-build.h"

#include "base/escape.h"
#include "config/load.h"
#include "config/shared.h"
#include "daemon/bird.h"
#include "daemon/daemon.h"
#include "daemon/firewall.h"
#include "daemon/genkey.h"
#include "daemon/nft.h"
#include "daemon/preflight.h"
#include "daemon/privilege.h"
#include "daemon/start_failure.h"
#include "daemon/version.h"
#include "explain/access/audit.h"
#include "explain/explain.h"
#include "log/log.h"
#include "paths/paths.h"

#include <fcntl.h>
#include <getopt.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sysexits.h>
#include <unistd.h>

enum action {
	SERVE,
	CHECK,
	EXPLAIN,
	PRINT_BIRD,
	PRINT_CONFIG,
	PRINT_FIREWALL,
	PRINT_NFT,
	GENKEY,
	SHOW_VERSION,
	SHOW_HELP
};

struct call {
	enum action action;
	const char *file;
	const char *name; /* EXPLAIN */
	char *const *argv;
};

static const char help[] =
	"aegislb is a load balancer for TLS passthrough and HTTP.\n"
	"\n"
	"Usage:\n"
	"  aegislb -f FILE                        run in the foreground\n"
	"  aegislb -c -f FILE                     check FILE and print every error\n"
	"  aegislb -f FILE --explain NAME[/PATH]  show how a host and path are routed\n"
	"    (the same argument may go on with method=M, client=IP and header=NAME:VALUE)\n"
	"  aegislb -f FILE --print-bird           print the BIRD 2 configuration for anycast\n"
	"  aegislb -f FILE --print-config         print FILE with its defaults and without "
	"secrets\n"
	"  aegislb -f FILE --print-firewall       print a complete nftables firewall\n"
	"  aegislb -f FILE --print-nft            print nftables rules against SYN floods\n"
	"  aegislb --genkey                       print a new cluster key\n"
	"  aegislb --version                      print program and library versions\n"
	"  aegislb --help                         print this help\n"
	"\n"
	"Signals:\n"
	"  TERM, INT  stop gracefully; a second signal stops immediately\n"
	"  HUP        reload the configuration\n"
	"  USR1       reopen the log files\n"
	"  USR2       upgrade to the binary on disk without dropping connections\n"
	"\n"
	"Exit status: 0 success, 64 usage error, 71 system error (such as a port in use),\n"
	"78 invalid configuration, 1 any other error.\n"
	"\n"
	"Use aegisctl to inspect and control the running daemon.\n"
	"See aegislb(8), aegislb.conf(5) and aegisctl(1).\n";

static bool usage_error(const char *what, const char *which)
{
	fprintf(stderr, "aegislb: %s%s; see aegislb --help\n", what, which);
	return false;
}

/* The option that getopt_long() stopped at, as it was written. */
static const char *bad_option(char **argv, char buf[3])
{
	if (optopt > ' ' && optopt <= '~') {
		snprintf(buf, 3, "-%c", optopt);
		return buf;
	}
	return argv[optind - 1];
}

static bool take_option(struct call *call, int option, char **argv)
{
	char buf[3];

	switch (option) {
	case 'f':
		call->file = optarg;
		return true;
	case 'h':
		call->action = SHOW_HELP;
		return true;
	case 'c':
		call->action = CHECK;
		return true;
	case EXPLAIN:
		call->name = optarg;
		call->action = EXPLAIN;
		return true;
	case PRINT_BIRD:
	case PRINT_CONFIG:
	case PRINT_FIREWALL:
	case PRINT_NFT:
	case GENKEY:
	case SHOW_VERSION:
	case SHOW_HELP:
		call->action = (enum action)option;
		return true;
	case ':':
		return usage_error("missing argument for ", argv[optind - 1]);
	default:
		return usage_error("unknown option ", bad_option(argv, buf));
	}
}

static bool parse_call(int argc, char **argv, struct call *ret)
{
	static const struct option options[] = {
		{"explain", required_argument, NULL, EXPLAIN},
		{"print-bird", no_argument, NULL, PRINT_BIRD},
		{"print-config", no_argument, NULL, PRINT_CONFIG},
		{"print-firewall", no_argument, NULL, PRINT_FIREWALL},
		{"print-nft", no_argument, NULL, PRINT_NFT},
		{"genkey", no_argument, NULL, GENKEY},
		{"version", no_argument, NULL, SHOW_VERSION},
		{"help", no_argument, NULL, SHOW_HELP},
		{0},
	};
	struct call call = {.action = SERVE};
	int option;

	opterr = 0;
	while ((option = getopt_long(argc, argv, ":f:ch", options, NULL)) != -1)
		if (!take_option(&call, option, argv))
			return false;
	if (optind < argc)
		return usage_error("unexpected argument ", argv[optind]);
	if (call.action <= PRINT_NFT && !call.file)
		return usage_error("-f FILE is required", "");
	call.argv = argv;
	*ret = call;
	return true;
}

static void print_all(const char *mark, const char *prefix, char **texts, size_t n)
{
	for (size_t i = 0; i < n; i++)
		fprintf(stderr, "%saegislb: %s%s\n", mark, prefix, texts[i]);
}

/* As with other errors, a node starts without a stored revision that has one, so that it can receive another. */
static struct config *load_for_start(const char *file, struct config_report *report)
{
	struct config *c = config_load_for_start(file, report);
	bool has_revision = c && c->shared && c->shared->bytes.n > 0;

	c = audit_check(c, report);
	if (c || !has_revision)
		return c;
	return audit_check(config_load_without_revision(file, report->errors[0], report), report);
}

/* Prints the errors and returns NULL if the configuration is invalid. `channel` is NULL for a check. */
static struct config *load(
	const char *file, const struct handoff_channel *channel, struct config_report *report)
{
	struct config *c;

	if (channel && channel->fd < 0)
		c = load_for_start(file, report);
	else if (channel && channel->unusable_alerts[0])
		c = audit_check(config_load_for_upgrade(file, report), report);
	else
		c = audit_check(config_load(file, report), report);
	print_all(log_error_mark(), "", report->errors, report->n_errors);
	return c;
}

/* Call this at startup: once the binary has been replaced, the link ends in "(deleted)". */
static const char *own_path(char buf[PATH_MAX], const char *called)
{
	ssize_t n = readlink("/proc/self/exe", buf, PATH_MAX - 1);

	if (n <= 0)
		return called;
	buf[n] = '\0';
	return buf;
}

/* Blocks the signals that would kill the process before the control thread handles them. */
static void hold_signals(void)
{
	sigset_t set;

	sigemptyset(&set);
	sigaddset(&set, SIGHUP);
	sigaddset(&set, SIGUSR1);
	sigaddset(&set, SIGUSR2);
	sigprocmask(SIG_BLOCK, &set, NULL);
}

/* Replaces a configuration whose log cannot be opened, if the stored revision is the cause. */
static struct config *check_revision(struct config *c, struct config_report *report)
{
	struct config *without;
	char why[512];

	if (!c || !c->shared || c->shared->bytes.n == 0 || log_check(&c->log, why, sizeof(why)))
		return c;
	without = config_load_without_revision(c->file, why, report);
	if (!without)
		return c;
	config_free(c);
	without = audit_check(without, report);
	print_all(log_error_mark(), "", report->errors, report->n_errors);
	return without;
}

static int serve(const struct call *call)
{
	struct config_report report = {0};
	struct handoff_channel channel;
	char path[PATH_MAX];
	struct daemon_call how = {own_path(path, call->argv[0]), call->argv, &channel};
	struct config *c;
	int status = EX_CONFIG;

	hold_signals();
	privilege_forbid_dumps();
	handoff_channel_open(&channel);
	c = load(call->file, &channel, &report);
	if (channel.fd < 0)
		c = check_revision(c, &report);
	/* The file's own socket is unknown, but a service normally has the default one. */
	if (!c && report.n_errors > 0 && channel.fd < 0 && getenv("NOTIFY_SOCKET"))
		start_failure_report(PATHS_SYSTEM_SOCKET, report.errors[0], false);
	if (c)
		status = daemon_run(c, &how, report.warnings, report.n_warnings);
	else
		handoff_channel_fail(&channel, report.n_errors > 0 ? report.errors[0] : "?");
	handoff_channel_release(&channel);
	config_report_release(&report);
	return status;
}

/* Loads the configuration and prints its warnings to standard error as well. */
static struct config *load_and_warn(const char *file)
{
	struct config_report report = {0};
	struct config *c = load(file, NULL, &report);

	print_all("", "warning: ", report.warnings, report.n_warnings);
	config_report_release(&report);
	return c;
}

static int check(const struct call *call)
{
	struct config *c = load_and_warn(call->file);
	bool ok = c && preflight_check(c);

	for (const struct audit_finding *d = ok ? c->findings : NULL; d; d = d->next)
		if (d->kind == FINDING_INHERITED)
			fprintf(stderr, "aegislb: note: %s: %s\n", d->place, d->text);
	if (ok)
		printf("%s is valid: listeners %zu, backends %zu\n", c->file, c->n_listeners,
			c->n_backends);
	if (ok && c->shared && c->shared->bytes.n > 0)
		printf("It includes revision %u of the shared configuration \"%s\".\n",
			c->shared->header.number, c->shared->name);
	else if (ok && c->shared)
		printf("This node has no revision of the shared configuration \"%s\" yet.\n",
			c->shared->name);
	config_free(c);
	return ok ? EXIT_SUCCESS : EX_CONFIG;
}

static void print_piece(void *out, struct span piece)
{
	fwrite(piece.p, 1, piece.n, out);
}

/* The explanation quotes routes from containers' labels, so it is escaped. */
static const char *print_explanation(const struct config *c, const char *name)
{
	char *text = NULL;
	size_t n = 0;
	FILE *out = open_memstream(&text, &n);
	const char *error = out ? explain_name(c, name, out) : "out of memory";

	if (out && fclose(out) == 0)
		escape_lines(span_of(text, n), print_piece, stdout);
	free(text);
	return error;
}

static int explain(const struct call *call)
{
	struct config *c = load_and_warn(call->file);
	const char *error;

	if (!c)
		return EX_CONFIG;
	error = print_explanation(c, call->name);
	config_free(c);
	if (error)
		usage_error("--explain: ", error);
	return error ? EX_USAGE : EXIT_SUCCESS;
}

static int print_with(const struct call *call, bool (*print)(const struct config *c, FILE *out))
{
	struct config *c = load_and_warn(call->file);
	bool ok = c && print(c, stdout);

	config_free(c);
	return ok ? EXIT_SUCCESS : EX_CONFIG;
}

static int print_nft(const struct call *call)
{
	struct config *c = load_and_warn(call->file);

	if (!c)
		return EX_CONFIG;
	nft_print(c, nft_window_scale(), stdout);
	config_free(c);
	return EXIT_SUCCESS;
}

static int run(const struct call *call)
{
	switch (call->action) {
	case SERVE:
		return serve(call);
	case CHECK:
		return check(call);
	case EXPLAIN:
		return explain(call);
	case PRINT_BIRD:
		return print_with(call, bird_print);
	case PRINT_CONFIG:
		return print_with(call, config_print);
	case PRINT_FIREWALL:
		return print_with(call, firewall_print);
	case PRINT_NFT:
		return print_nft(call);
	case GENKEY:
		if (genkey_print(stdout))
			return EXIT_SUCCESS;
		fprintf(stderr, "aegislb: cannot generate or write the key\n");
		return EXIT_FAILURE;
	case SHOW_VERSION:
		version_print(stdout);
		return EXIT_SUCCESS;
	case SHOW_HELP:
		fputs(help, stdout);
		return EXIT_SUCCESS;
	}
	return EXIT_FAILURE;
}

/* Opens /dev/null on any closed standard descriptor, so that messages never go to a socket by
 * accident. */
static void fill_standard_files(void)
{
	int fd;

	do
		fd = open("/dev/null", O_RDWR);
	while (fd >= 0 && fd <= STDERR_FILENO);
	if (fd >= 0)
		close(fd);
}

int main(int argc, char **argv)
{
	struct call call;
	int status;

	fill_standard_files();
	if (!parse_call(argc, argv, &call))
		return EX_USAGE;
	status = run(&call);
	if (fflush(stdout) != 0 || ferror(stdout))
		return EXIT_FAILURE;
	return status;
}
