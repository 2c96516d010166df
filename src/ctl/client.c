#include "config-build.h"

#include "ctl/client.h"

#include "base/array.h"
#include "base/build.h"
#include "base/escape.h"
#include "base/textfile.h"
#include "ctl/amount.h"
#include "paths/paths.h"
#include "wording/replies.h"

#include <errno.h>
#include <jansson.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/time.h>
#include <sys/un.h>
#include <time.h>
#include <unistd.h>

/* --- errors --- */

static const char *advice(int error)
{
	switch (error) {
	case ENOENT:
		return "is aegislb running (systemctl status aegislb)? Use -s if it has another "
		       "status.socket";
	case ECONNREFUSED:
		return "aegislb is not running (the socket is stale): start it";
	case EACCES:
	case EPERM:
		return "run aegisctl as root or as a member of the socket's group";
	case EAGAIN:
	case ETIMEDOUT:
		return "aegislb does not respond: check its log";
	case ECONNRESET:
		return "aegislb is stopping or has too many status connections: try again";
	default:
		return "is it aegislb's status.socket?";
	}
}

/* Prints the cause that the daemon has left behind. Returns false if there is none. */
static bool print_start_failure(const char *socket_path)
{
	char path[PATH_MAX], text[2048], escaped[sizeof(text)], age[AMOUNT_MAX];
	time_t now = time(NULL);
	struct stat st = {0};
	snprintf(path, sizeof(path), "%s" PATHS_START_FAILURE_SUFFIX, socket_path);
	if (textfile_read_start(path, TEXTFILE_NO_LINK, text, sizeof(text)) != 0 || !text[0] ||
		lstat(path, &st) < 0)
		return false;
	text[strcspn(text, "\n")] = '\0';
	escape_copy(escaped, sizeof(escaped), text);
	fprintf(stderr, "aegisctl: aegislb is not running; its last start failed %s ago:\n%s\n",
		amount_duration(now > st.st_mtime ? (uint64_t)(now - st.st_mtime) : 0, age),
		escaped);
	return true;
}

static enum client_status unreachable(const char *path, int error)
{
	const char *what = error == EAGAIN ? "timed out" : strerror(error);

	if ((error == ENOENT || error == ECONNREFUSED) && print_start_failure(path))
		return CLIENT_UNREACHABLE;
	fprintf(stderr, "aegisctl: %s: %s; %s\n", path, what, advice(error));
	return CLIENT_UNREACHABLE;
}

/* --- the connection --- */

/* Sets the socket timeouts; 0 disables them. */
static void wait_at_most(int fd, time_t seconds)
{
	struct timeval wait = {seconds, 0};

	setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &wait, sizeof(wait));
	setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &wait, sizeof(wait));
}

/* Returns the descriptor or a negative errno. */
static int connect_to(const char *path)
{
	struct sockaddr_un sun = {.sun_family = AF_UNIX};
	int fd;

	if (strlen(path) >= sizeof(sun.sun_path))
		return -ENAMETOOLONG;
	memcpy(sun.sun_path, path, strlen(path) + 1);
	fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
	if (fd < 0)
		return -errno;
	wait_at_most(fd, CLIENT_WAIT_S);
	if (connect(fd, (struct sockaddr *)&sun, sizeof(sun)) < 0) {
		int error = errno;

		close(fd);
		return -error;
	}
	return fd;
}

static int send_all(int fd, const char *text)
{
	size_t n = strlen(text);

	while (n > 0) {
		ssize_t done = send(fd, text, n, MSG_NOSIGNAL);

		if (done < 0 && errno != EINTR)
			return errno;
		if (done > 0) {
			text += done;
			n -= (size_t)done;
		}
	}
	return 0;
}

/* The response so far, NUL-terminated. */
struct answer {
	char *text;
	size_t n, room;
	size_t printed; /* bytes printed so far */
};

/* The daemon escapes control characters, but a compromised one must not control root's terminal either. */
static void replace_controls(char *text, size_t from, size_t to)
{
	for (size_t i = from; i < to; i++) {
		uint8_t c = (uint8_t)text[i];
		bool is_c1 = i > 0 && (uint8_t)text[i - 1] == 0xc2 && c >= 0x80 && c < 0xa0;

		if ((c < ' ' && c != '\n' && c != '\t') || c == 0x7f)
			text[i] = '?';
		else if (is_c1)
			text[i] = (char)0xbf; /* completes an inverted question mark */
	}
}

/* Like recv(), but grows the buffer. */
static ssize_t receive(int fd, struct answer *a)
{
	ssize_t got;

	if (!ARRAY_RESERVE(a->text, a->room, a->room > 0 ? a->n + 2 : 65536))
		return -1;
	do
		got = recv(fd, a->text + a->n, a->room - a->n - 1, 0);
	while (got < 0 && errno == EINTR);
	if (got > 0) {
		replace_controls(a->text, a->n, a->n + (size_t)got);
		a->n += (size_t)got;
	}
	a->text[a->n] = '\0';
	return got;
}

/* Reads to EOF. Returns an errno on failure or for an empty response. */
static int receive_all(int fd, struct answer *a)
{
	ssize_t got;

	while ((got = receive(fd, a)) > 0)
		;
	if (got < 0)
		return errno;
	return a->n > 0 ? 0 : ECONNRESET;
}

static int send_command(int fd, const char *command)
{
	int error = send_all(fd, "set severity-output number;");

	if (!error)
		error = send_all(fd, command);
	return error ? error : send_all(fd, "\n");
}

/* `set severity-output` replies with an empty line. The command's response follows, starts with
 * "[3]: " if it is an error, and ends with an empty line. */
enum { PREFIX = 6 };

static enum client_status take_prefix(struct answer *a)
{
	enum client_status status = CLIENT_OK;
	char *from = a->text + (*a->text == '\n');

	if (from[0] == '[' && from[1] && strncmp(from + 2, "]: ", 3) == 0) {
		status = from[1] == '3' ? CLIENT_REFUSED : CLIENT_OK;
		from += 5;
	}
	a->n -= (size_t)(from - a->text);
	memmove(a->text, from, a->n + 1);
	return status;
}

static void drop_empty_line(struct answer *a)
{
	if (a->n > 0 && a->text[a->n - 1] == '\n')
		a->text[--a->n] = '\0';
}

/* Waits for the reply to `set severity-output`, which shows that the daemon is alive, and lifts the timeout. */
static int await_daemon(int fd)
{
	char first;

	while (recv(fd, &first, 1, MSG_PEEK) < 0)
		if (errno != EINTR)
			return errno;
	wait_at_most(fd, 0);
	return 0;
}

static enum client_status run(
	const char *socket_path, const char *command, bool is_slow, char **ret_answer)
{
	struct answer a = {0};
	enum client_status status;
	int fd = connect_to(socket_path), error;

	*ret_answer = NULL;
	if (fd < 0)
		return unreachable(socket_path, -fd);
	error = send_command(fd, command);
	if (!error && is_slow)
		error = await_daemon(fd);
	if (!error)
		error = receive_all(fd, &a);
	close(fd);
	if (error) {
		free(a.text);
		return unreachable(socket_path, error);
	}
	/* Without a second empty line, the daemon ended before it had run the command. */
	if (is_slow && !text_ends(a.text, "\n\n")) {
		free(a.text);
		return unreachable(socket_path, ECONNRESET);
	}
	status = take_prefix(&a);
	drop_empty_line(&a);
	*ret_answer = a.text;
	return status;
}

enum client_status client_run(const char *socket_path, const char *command, char **ret_answer)
{
	return run(socket_path, command, false, ret_answer);
}

enum client_status client_run_slow(const char *socket_path, const char *command, char **ret_answer)
{
	return run(socket_path, command, true, ret_answer);
}

json_t *client_run_json(const char *socket_path, const char *command)
{
	char *text;
	enum client_status status = client_run(socket_path, command, &text);
	json_t *json = status == CLIENT_OK ? json_loads(text, 0, NULL) : NULL;

	if (status == CLIENT_REFUSED && text_starts(text, REPLY_UNKNOWN_COMMAND))
		fputs("aegisctl: the running daemon is too old for this command; run \"aegisctl "
		      "upgrade\"\n",
			stderr);
	else if (status == CLIENT_REFUSED)
		client_print_refusal(socket_path, text);
	else if (status == CLIENT_OK && !json)
		fputs("aegisctl: the daemon's response is incomplete\n", stderr);
	free(text);
	return json;
}

int client_probe(const char *socket_path)
{
	int fd = connect_to(socket_path);

	if (fd < 0)
		return -fd;
	close(fd);
	return 0;
}

/* A link counts as its target only if root made it. Otherwise the daemon could pose as root. */
bool client_find_owner(const char *socket_path, uid_t *ret_user, gid_t *ret_group)
{
	struct stat st;

	if (lstat(socket_path, &st) < 0 || (st.st_uid == 0 && stat(socket_path, &st) < 0))
		return false;
	*ret_user = st.st_uid;
	*ret_group = st.st_gid;
	return true;
}

char *client_json_command(const char *command)
{
	char *line;

	return asprintf(&line, "%s --json", command) < 0 ? NULL : line;
}

void client_compare_versions(const char *socket_path)
{
	char *version;

	if (client_run(socket_path, "show version", &version) == CLIENT_OK) {
		version[strcspn(version, "\n")] = '\0';
		if (strcmp(version, build_version) != 0)
			fprintf(stderr,
				"aegisctl: the running daemon has version %s, and aegisctl has "
				"%s\n",
				version, build_version);
	}
	free(version);
}

void client_print_refusal(const char *socket_path, const char *refusal)
{
	fprintf(stderr, "aegisctl: %s", refusal);
	if (text_starts(refusal, REPLY_UNKNOWN_COMMAND))
		client_compare_versions(socket_path);
}

/* --- streamed responses --- */

/* Returns the end of the text, excluding a possible terminating empty line. */
static size_t end_of_lines(const struct answer *a)
{
	bool is_after_line = a->n > 1 ? a->text[a->n - 2] == '\n' : a->printed == 0;

	return a->n - (a->n > 0 && a->text[a->n - 1] == '\n' && is_after_line);
}

/* Prints as much as a pipe takes without blocking. Keeps one printed byte for end_of_lines(). */
static int print_some(struct answer *a)
{
	size_t end = end_of_lines(a), n = end - a->printed;
	ssize_t done = write(STDOUT_FILENO, a->text + a->printed, n < PIPE_BUF ? n : PIPE_BUF);

	if (done < 0)
		return errno == EINTR || errno == EAGAIN ? 0 : errno;
	a->printed += (size_t)done;
	if (a->printed == end) {
		a->n -= end - 1;
		memmove(a->text, a->text + end - 1, a->n + 1);
		a->printed = 1;
	}
	return 0;
}

static enum client_status unwritable(int error)
{
	fprintf(stderr, "aegisctl: cannot write the output: %s\n", strerror(error));
	return CLIENT_UNREACHABLE;
}

/* Keeps reading while stdout is blocked, because the daemon drops slow readers. A closed stdout
 * ends the program as a failed write would. */
static enum client_status pass_on(const char *path, int fd, struct answer *a)
{
	struct pollfd p[] = {{.fd = fd, .events = POLLIN}, {.fd = STDOUT_FILENO}};
	int error = 0;

	while (!error) {
		p[1].events = end_of_lines(a) > a->printed ? POLLOUT : 0;
		if (p[0].fd < 0 && !p[1].events)
			return a->n == 0 || end_of_lines(a) < a->n ? CLIENT_OK
								   : unreachable(path, ECONNRESET);
		if (poll(p, 2, -1) < 0)
			continue;
		if (p[1].revents & (POLLERR | POLLHUP | POLLNVAL)) {
			raise(SIGPIPE);
			return unwritable(EPIPE);
		}
		if (p[1].revents)
			error = print_some(a);
		if (p[0].revents && receive(fd, a) <= 0)
			p[0].fd = -1;
	}
	return unwritable(error);
}

static enum client_status receive_streaming(const char *path, int fd, struct answer *a)
{
	ssize_t got = 1;
	int error = 0;

	while (got > 0 && a->n < PREFIX) {
		got = receive(fd, a);
		if (got > 0)
			wait_at_most(fd, 0); /* the daemon is alive, and an upgrade can be slow */
	}
	if (got < 0 || a->n == 0)
		return unreachable(path, got < 0 ? errno : ECONNRESET);
	if (take_prefix(a) == CLIENT_OK)
		return pass_on(path, fd, a);
	error = got > 0 ? receive_all(fd, a) : 0;
	return error ? unreachable(path, error) : CLIENT_REFUSED;
}

enum client_status client_stream(const char *socket_path, const char *command, char **ret_refusal)
{
	enum client_status status;
	struct answer a = {0};
	int fd = connect_to(socket_path), error;

	*ret_refusal = NULL;
	if (fd < 0)
		return unreachable(socket_path, -fd);
	error = send_command(fd, command);
	status = error ? unreachable(socket_path, error) : receive_streaming(socket_path, fd, &a);
	close(fd);
	if (status == CLIENT_REFUSED) {
		drop_empty_line(&a);
		*ret_refusal = a.text;
	} else {
		free(a.text);
	}
	return status;
}
