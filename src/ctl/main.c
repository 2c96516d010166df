/* aegisctl: inspects and controls a running aegislb over its status socket. */
#include "config-build.h"

#include "base/build.h"
#include "base/nearest.h"
#include "ctl/bans.h"
#include "ctl/certs/command.h"
#include "ctl/check.h"
#include "ctl/client.h"
#include "ctl/cluster/command.h"
#include "ctl/help.h"
#include "ctl/import/command.h"
#include "ctl/shared/command.h"
#include "ctl/shared/unapplied.h"
#include "ctl/status.h"
#include "ctl/status_data.h"
#include "ctl/terminal.h"
#include "ctl/topics/topics.h"
#include "ctl/users/command.h"
#include "paths/paths.h"
#include "wording/replies.h"

#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <getopt.h>
#include <limits.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sysexits.h>
#include <unistd.h>

enum { PAGE_BYTES = 1 << 18, COMMAND_WORDS_MAX = 63 };

struct call {
	const char *socket;
	char *const *words;
	int n;
	bool coloured, json;
};

/* Prints a usage error. */
static int misused(const struct call *c)
{
	fputs("aegisctl: found \"", stderr);
	for (int i = 0; i < c->n; i++)
		fprintf(stderr, "%s%s", i ? " " : "", c->words[i]);
	fputs("\"; expected ", stderr);
	help_forms(c->words[0]);
	fputc('\n', stderr);
	return EX_USAGE;
}

static int exit_status(enum client_status status)
{
	return status == CLIENT_OK ? EXIT_SUCCESS : EXIT_FAILURE;
}

/* --- raw commands --- */

/* Lists the servers of a backend. Returns false if there are none. */
static bool list_servers(const struct status_data *f, const char *backend)
{
	int n = 0;

	for (size_t i = 0; i < json_array_size(f->rows); i++) {
		const json_t *row = json_array_get(f->rows, i);

		if (row_is(row, SERVER) && strcmp(field_string(row, "pxname"), backend) == 0)
			fprintf(stderr, "%s  %s/%s\n",
				n++ ? "" : "aegisctl: that is a backend; its servers are:\n",
				backend, field_string(row, "svname"));
	}
	return n > 0;
}

/* Suggests the BACKEND/SERVER, backend or listener that is most similar to a word of `command`. */
static void suggest_name(const char *socket, const char *command)
{
	struct nearest best = {.distance = NEAREST_WORD_MAX};
	char words[256], name[256], found[sizeof(name)] = "", *rest = words, *word;
	bool is_server = !strstr(command, "show ");
	struct status_data f;

	if (status_data_fetch(socket, COLUMNS_SUMMARY, &f) != CLIENT_OK)
		return;
	snprintf(words, sizeof(words), "%s", command);
	while ((word = strsep(&rest, " ")) && !(is_server && list_servers(&f, word)))
		for (size_t i = 0; i < json_array_size(f.rows); i++) {
			const json_t *row = json_array_get(f.rows, i);
			struct nearest near = nearest_to(word);

			snprintf(name, sizeof(name), is_server ? "%s/%s" : "%s",
				field_string(row, "pxname"), field_string(row, "svname"));
			nearest_try(&near, name);
			if (is_server) /* the backend may be missing or wrong */
				nearest_try(&near, field_string(row, "svname"));
			if (near.best && near.distance < best.distance &&
				row_is(row, SERVER) == is_server) {
				best = near;
				memcpy(found, name, sizeof(found));
			}
		}
	if (found[0] && !word)
		fprintf(stderr, "aegisctl: did you mean \"%s\"?\n", found);
	status_data_release(&f);
}

/* Tests whether `word` is the address, with or without its port. */
static bool is_address(const char *address, const char *word)
{
	return text_starts(address, word) && strchr(":", address[strlen(word)]);
}

/* Prints the command that sets `state` for each server with this address, and counts them in `*ret`. */
static enum client_status suggest_servers_at(
	const char *socket, const char *state, const char *word, bool is_local, int *ret)
{
	struct status_data f;
	enum client_status status = status_data_fetch(socket, COLUMNS_SUMMARY, &f);

	*ret = 0;
	if (status != CLIENT_OK)
		return status;
	for (size_t i = 0; i < json_array_size(f.rows); i++) {
		const json_t *row = json_array_get(f.rows, i);
		const char *name = field_string(row, "svname");

		if (!row_is(row, SERVER) ||
			!(is_address(field_string(row, "addr"), word) || is_address(name, word)))
			continue;
		if ((*ret)++ == 0)
			fprintf(stderr, "aegisctl: for a server at %s, name its backend too:\n",
				word);
		fprintf(stderr, "  aegisctl %s %s/%s%s\n", state, field_string(row, "pxname"), name,
			is_local ? " local" : "");
	}
	status_data_release(&f);
	return CLIENT_OK;
}

/* Does so after a refused "ready 192.0.2.1". Returns false if no server has the address. */
static bool suggest_address(const char *socket, const char *command)
{
	char word[256], state[8];
	int n = 0;

	if (sscanf(command, "set %*s %255[^/ ] state %7s", word, state) == 2 && strchr(word, '.'))
		suggest_servers_at(socket, state, word, text_ends(command, " local"), &n);
	return n > 0;
}

/* "maint a.example/api" is read as BACKEND/SERVER. */
static void suggest_host(const char *command)
{
	char backend[256], state[8];

	if (sscanf(command, "set server %255[^/ ]/%*s state %7s", backend, state) == 2 &&
		strchr(backend, '.') && strcmp(state, "drain") != 0)
		fprintf(stderr, "aegisctl: for the whole host, leave out the path: `%s %s`\n",
			state, backend);
}

static bool is_about_unknown_name(const char *answer)
{
	static const char *const errors[] = {REPLY_NO_SUCH_SERVER, REPLY_NO_SUCH_BACKEND,
		REPLY_NO_SUCH_PROXY, REPLY_CANNOT_FIND_BACKEND, REPLY_REQUIRE_SERVER};

	for (size_t i = 0; i < sizeof(errors) / sizeof(errors[0]); i++)
		if (text_starts(answer, errors[i]))
			return true;
	return false;
}

/* Prints the daemon's error, with a suggestion for a near miss. Returns the exit status. */
static int refused(const char *socket, const char *command, const char *answer)
{
	if (text_starts(answer, REPLY_UNKNOWN_COMMAND)) {
		help_unknown(command);
		client_compare_versions(socket);
		return EX_USAGE;
	}
	fprintf(stderr, "aegisctl: %s", answer);
	if (!suggest_address(socket, command) && is_about_unknown_name(answer)) {
		suggest_name(socket, command);
		suggest_host(command);
	}
	return EXIT_FAILURE;
}

/* Tests whether the response is prose for a terminal, whose long lines are wrapped. */
static bool is_wrapped(const char *command)
{
	static const char *const reports[] = {"diagnose", "explain", "show alerts", "show bans",
		"show certs", "show cluster", "show discovery", "show dns", "show events",
		"show failures", "show health", "show problems", "show responses", "show routes",
		"show services"};

	if (terminal_width() == INT_MAX || strchr(command, ';') || strstr(command, " json") ||
		strstr(command, " --json"))
		return false;
	for (size_t i = 0; i < sizeof(reports) / sizeof(reports[0]); i++)
		if (strncmp(command, reports[i], strlen(reports[i])) == 0)
			return true;
	return false;
}

/* Sends a command. The response goes to stdout, an error to stderr. */
static int pass_on(const char *socket, const char *command)
{
	bool wraps = is_wrapped(command),
	     may_have_note = fnmatch("show sess*json", command, 0) == 0;
	char *text;
	enum client_status status = wraps || may_have_note ? client_run(socket, command, &text)
							   : client_stream(socket, command, &text);
	int result =
		status == CLIENT_REFUSED ? refused(socket, command, text) : exit_status(status);

	if (wraps && status == CLIENT_OK)
		terminal_print(text);
	if (may_have_note && status == CLIENT_OK) {
		char *note = strstr(text, "\n" REPLY_INCOMPLETE); /* must not spoil the JSON */

		fwrite(text, 1, note ? (size_t)(note + 1 - text) : strlen(text), stdout);
		if (note)
			fprintf(stderr, "aegisctl: %s", note + 3);
	}
	free(text);
	return result;
}

/* Prints the response to a reading command as JSON, and refuses other commands. */
static int pass_on_json(const char *socket, const char *command)
{
	static const char *const readers[] = {"show ", "get ", "explain", "diagnose"};
	bool reads = false;
	char *line;
	int result;

	for (size_t i = 0; i < sizeof(readers) / sizeof(readers[0]); i++)
		reads |= strncmp(command, readers[i], strlen(readers[i])) == 0;
	if (!reads || strchr(command, ';')) {
		fprintf(stderr,
			"aegisctl: --json needs one command that only reads; found \"%s\"\n",
			command);
		return EX_USAGE;
	}
	line = client_json_command(command);
	result = line ? pass_on(socket, line) : EXIT_FAILURE;
	free(line);
	return result;
}

/* The warnings about the file go to stderr, as those of `aegislb -c` do. */
static int reload(const char *socket)
{
	char *text;
	enum client_status status = client_run_slow(socket, "reload", &text);
	int result =
		status == CLIENT_REFUSED ? refused(socket, "reload", text) : exit_status(status);

	if (status == CLIENT_OK) {
		for (const char *line = text; *line;) {
			size_t n = strcspn(line, "\n");

			fprintf(text_starts(line, REPLY_WARNING) ? stderr : stdout, "%.*s\n",
				(int)n, line);
			line += n + (line[n] != '\0');
		}
		unapplied_warn(socket);
	}
	free(text);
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
	if (c->json)
		status = pass_on_json(c->socket, line);
	else if (strcmp(line, "reload") == 0)
		status = reload(c->socket);
	else
		status = pass_on(c->socket, line);
	free(line);
	return status;
}

/* --- built-in commands --- */

static enum client_status show_status(const struct call *c, bool all)
{
	return c->json ? status_show_json(c->socket) : status_show(c->socket, all, c->coloured);
}

static int run_status(const struct call *c)
{
	if (c->n > 1 && strcmp(c->words[1], "all") != 0)
		return misused(c);
	return exit_status(show_status(c, c->n > 1));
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
	status = check_run(c->socket, line, c->json);
	free(line);
	return status;
}

static int run_events(const struct call *c)
{
	char *n = c->n > 1 ? c->words[1] : (char[]){"20"};

	if (n[0] == '\0' || n[strspn(n, "0123456789")] != '\0' || strlen(n) > 6)
		return misused(c);
	if (c->json)
		return run_raw(&(struct call){.socket = c->socket,
			.words = (char *[]){(char[]){"show"}, (char[]){"events"}, n},
			.n = 3,
			.json = true});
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
	bool is_paged = isatty(STDOUT_FILENO) && !c->json;
	char *end = NULL;
	unsigned long seconds = c->n > 1 ? strtoul(c->words[1], &end, 10) : 2;

	if ((end && *end) || seconds == 0 || seconds > 3600)
		return misused(c);
	/* Write each page at once, so that an interrupt leaves the terminal intact. */
	setvbuf(stdout, NULL, _IOFBF, PAGE_BYTES);
	for (;;) {
		if (is_paged)
			begin_page();
		show_status(c, false);
		if (is_paged)
			end_page();
		if (fflush(stdout) != 0)
			return EXIT_FAILURE;
		sleep((unsigned)seconds);
	}
}

/* Tells a host or its URL from BACKEND/SERVER. */
static bool is_host(const char *word)
{
	const char *slash = strchr(word, '/');

	return !slash || !slash[1] || strstr(word, "://");
}

/* Returns -1 if the word is no host and may be a backend or a server. */
static int run_host_state(const struct call *c)
{
	char *words[] = {(char[]){"set"}, (char[]){"host"}, c->words[1], (char[]){"state"},
		c->words[0], (char[]){"local"}};
	char *line = join(words, c->n > 2 ? 6 : 5), *refusal = NULL;
	enum client_status status =
		line ? client_stream(c->socket, line, &refusal) : CLIENT_REFUSED;
	int result = exit_status(status);

	if (status == CLIENT_REFUSED)
		result = line && strchr(c->words[1], '.') ? refused(c->socket, line, refusal) : -1;
	free(refusal);
	free(line);
	return result;
}

/* Only a member with public addresses can be drained. One that is off may not show them. */
static bool is_node(const struct call *c, enum client_status *ret_status)
{
	const json_t *members;
	bool is_found = false;
	char *answer;
	json_t *cluster;

	*ret_status = client_run(c->socket, "show cluster json", &answer);
	cluster = *ret_status == CLIENT_OK ? json_loads(answer, 0, NULL) : NULL;
	members = json_object_get(cluster, "members");
	for (size_t i = 0; i < json_array_size(members); i++) {
		const json_t *m = json_array_get(members, i);

		is_found |= text_eq(field_string(m, "name"), c->words[1]) &&
			    (json_object_get(m, "public_addresses") ||
				    json_object_get(cluster, "dns_failover"));
	}
	json_decref(cluster);
	free(answer);
	return is_found;
}

/* A machine may be named like one of its sites, so `ready` applies to both. */
static int run_node_state(const struct call *c)
{
	char *words[] = {
		(char[]){"set"}, (char[]){"host"}, c->words[1], (char[]){"state"}, c->words[0]};
	char *line = strcmp(c->words[0], "ready") == 0 ? join(words, 5) : NULL, *answer = NULL;

	if (line && strchr(c->words[1], '.'))
		client_run(c->socket, line, &answer);
	free(answer);
	free(line);
	words[1] = (char[]){"node"};
	return run_raw(&(struct call){.socket = c->socket, .words = words, .n = 5});
}

static int run_state(const struct call *c)
{
	char *words[] = {(char[]){"set"}, (char[]){"server"}, c->words[1], (char[]){"state"},
		c->words[0], (char[]){"local"}};
	struct call set = {.socket = c->socket, .words = words, .n = c->n > 2 ? 6 : 5};
	enum client_status asked = CLIENT_OK;
	int status = -1, n = 0;

	if (c->n > 2 && strcmp(c->words[2], "local") != 0)
		return misused(c);
	if (c->n == 2 && !strchr(c->words[1], '/') && strcmp(c->words[0], "maint") != 0 &&
		is_node(c, &asked))
		return run_node_state(c);
	if (asked == CLIENT_UNREACHABLE)
		return exit_status(asked);
	/* As a host, ADDRESS:PORT would lose its port, and a site for any host would accept it. */
	if (strchr(c->words[1], ':') && !strchr(c->words[1], '/') &&
		(suggest_servers_at(c->socket, c->words[0], c->words[1], c->n > 2, &n) !=
				CLIENT_OK ||
			n > 0))
		return EXIT_FAILURE;
	if (strcmp(c->words[0], "drain") != 0 && is_host(c->words[1]))
		status = run_host_state(c);
	return status >= 0 ? status : run_raw(&set);
}

static int run_bans(const struct call *c)
{
	int status;

	if (c->json && c->n == 2 && strcmp(c->words[1], "export") == 0)
		return pass_on_json(c->socket, "show bans");
	status = c->json ? EX_USAGE : bans_run(c->socket, c->words + 1, c->n - 1);
	return status == EX_USAGE ? misused(c) : status;
}

static const struct {
	const char *word;
	int min, max; /* argument count */
	int (*run)(const struct call *c);
	bool reads; /* accepts --json */
} forms[] = {
	{"status", 0, 1, run_status, true},
	{"watch", 0, 1, run_watch, true},
	{"events", 0, 1, run_events, true},
	{"drain", 1, 2, run_state, false},
	{"maint", 1, 2, run_state, false},
	{"ready", 1, 2, run_state, false},
	{"bans", 1, 4, run_bans, true},
	{"explain", 1, COMMAND_WORDS_MAX, run_raw, true},
	{"diagnose", 1, 2, run_diagnose, true},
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

/* Explains the command in `words` without running it. Lists the commands if it is unknown. */
static int command_help(char *const *words, int n)
{
	char *line = join(words, n);

	if (line && strncmp(line, "import", 6) == 0)
		import_command((char *[]){(char[]){"--help"}}, 1);
	else if (line && strncmp(line, "cluster", 7) == 0)
		cluster_command((char *[]){(char[]){"cluster"}, (char[]){"--help"}}, 2);
	else if (text_eq(words[0], "users"))
		users_command(NULL, (char *[]){words[0], (char[]){"--help"}}, 2, false);
	else if (text_eq(words[0], "certs"))
		certs_command(NULL, (char *[]){words[0], (char[]){"--help"}}, 2);
	else if (shared_is_command(words[0]))
		shared_command(NULL, (char *[]){words[0], (char[]){"--help"}}, 2);
	else if (!line || !help_command(line + strspn(line, " "))) {
		help_list(false);
		if (line && line[0] != '-')
			help_unknown(line);
	}
	free(line);
	return EXIT_SUCCESS;
}

/* A word such as "status" or "cluster" is both a command and a key. */
static int run_help(char *const *words, int n)
{
	bool is_command = n > 1 || help_is_command(words[0]);

	if (is_command)
		command_help(words, n);
	else if (text_eq(words[0], "password") || text_eq(words[0], "passwd"))
		is_command = help_command("users add");
	if (n > 1 || topics_print(words[0], is_command) || is_command ||
		help_show_command(words[0]))
		return EXIT_SUCCESS;
	if (!topics_nearest(words[0]))
		return command_help(words, n);
	fprintf(stderr,
		"aegisctl: no command, key, problem or cause is named \"%s\"; did you mean "
		"`aegisctl help %s`?\n",
		words[0], topics_nearest(words[0]));
	return EXIT_SUCCESS;
}

static int run(const struct call *c)
{
	if (c->n == 0)
		return run_status(c);
	if (c->n == 1 && strcmp(c->words[0], "help") == 0) {
		help_list(true);
		return EXIT_SUCCESS;
	}
	if (strcmp(c->words[0], "help") == 0)
		return run_help(c->words + 1, c->n - 1);
	if (asks_for_help(c))
		return command_help(c->words, c->n);
	if (strcmp(c->words[0], "import") == 0 && !c->json)
		return import_command(c->words + 1, c->n - 1);
	if (strcmp(c->words[0], "cluster") == 0 && !c->json)
		return cluster_command(c->words, c->n);
	if (strcmp(c->words[0], "users") == 0)
		return users_command(c->socket, c->words, c->n, c->json);
	if (strcmp(c->words[0], "certs") == 0 && c->n > 1 && !c->json)
		return certs_command(c->socket, c->words, c->n);
	if (shared_is_command(c->words[0]) && !c->json)
		return shared_command(c->socket, c->words, c->n);
	for (size_t i = 0; i < sizeof(forms) / sizeof(forms[0]); i++) {
		if (strcmp(c->words[0], forms[i].word) != 0 || (c->json && !forms[i].reads))
			continue;
		if (c->n - 1 < forms[i].min || c->n - 1 > forms[i].max)
			return misused(c);
		return forms[i].run(c);
	}
	return run_raw(c);
}

/* Takes the command's words from `words`, without --json, which may also end a quoted command. */
static void take_words(struct call *c, char **words)
{
	c->words = words;
	for (char **word = words; *word; word++) {
		char *last = strrchr(*word, ' ');

		if (last && !words[1] && strcmp(last, " --json") == 0) {
			*last = '\0';
			c->json = true;
		}
		if (strcmp(*word, "--json") == 0)
			c->json = true;
		else
			words[c->n++] = *word;
	}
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
		{"help", no_argument, NULL, 'h'}, {"version", no_argument, NULL, 'v'},
		{"json", no_argument, NULL, 'j'}, {0}};
	const char *from_environment = getenv("AEGISLB_SOCKET");
	struct call c = {.socket = from_environment && *from_environment ? from_environment : NULL};
	int option, status;

	while ((option = getopt_long(argc, argv, "+s:h", options, NULL)) != -1) {
		if (option == 'h') {
			help_list(false);
			return EXIT_SUCCESS;
		}
		if (option == 'v') {
			printf("aegisctl %s\n", build_version);
			return EXIT_SUCCESS;
		}
		if (option == 'j')
			c.json = true;
		else if (option == 's')
			c.socket = optarg;
		else
			return EX_USAGE; /* getopt_long printed the error */
	}
	if (fcntl(STDOUT_FILENO, F_GETFD) < 0)
		return unwritten(errno); /* the socket would become stdout */
	if (!c.socket)
		c.socket = paths_find_socket();
	take_words(&c, argv + optind);
	c.coloured = wants_colour();
	status = run(&c);
	return fflush(stdout) == 0 && !ferror(stdout) ? status : unwritten(errno);
}
