#define _GNU_SOURCE /* memrchr */
#include "log/sink.h"

#include "paths/guarded.h"
#include "paths/paths.h"
#include "sandbox/broker.h"
#include "sandbox/syslog_relay.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <syslog.h>
#include <time.h>
#include <unistd.h>

/* Opens the file for appending. A FIFO is opened read-write, or open() would wait for a reader. */
static int open_file(const char *path, int create)
{
	struct stat there;
	int mode = stat(path, &there) == 0 && S_ISFIFO(there.st_mode) ? O_RDWR : O_WRONLY;
	int fd = guarded_open(path, mode | create | O_APPEND | O_CLOEXEC | O_NOCTTY, (uid_t)-1);
	/* /dev/stdout cannot be opened if it is a socket, or another user's pipe or terminal. */
	int stream = fd < 0 ? paths_standard_stream(path) : -1;

	return stream < 0 ? fd : fcntl(stream, F_DUPFD_CLOEXEC, STDERR_FILENO + 1);
}

/* Returns whether the file ends in a partial line, as after a full disk or a power failure. */
static bool ends_torn(const char *path, off_t size)
{
	char last = '\n';
	int from;

	if (size == 0)
		return false;
	from = guarded_open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK, (uid_t)-1);
	if (from < 0)
		return false;
	if (pread(from, &last, 1, size - 1) != 1)
		last = '\n';
	close(from);
	return last != '\n';
}

/* Opens the syslog socket with the largest allowed send buffer, because lines come in bursts. */
static int open_syslog(void)
{
	int fd, bytes = 8 << 20;

	fd = broker_is_on() ? syslog_relay_open() : socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
	if (fd >= 0)
		setsockopt(fd, SOL_SOCKET, SO_SNDBUF, &bytes, sizeof(bytes));
	return fd;
}

int log_sink_use_keeper(struct log_sink *s)
{
	if (s->kind != LOG_SINK_SYSLOG)
		return 0;
	close(s->fd);
	s->fd = open_syslog();
	return s->fd < 0 ? errno : 0;
}

bool log_sink_is_journal(int fd)
{
	const char *text = getenv("JOURNAL_STREAM");
	unsigned long long device, inode;
	struct stat st;

	return text && sscanf(text, "%llu:%llu", &device, &inode) == 2 && fstat(fd, &st) == 0 &&
	       st.st_dev == device && st.st_ino == inode;
}

static bool is_path(const char *target)
{
	return strcmp(target, "off") != 0 && strcmp(target, "syslog") != 0 &&
	       strcmp(target, "stderr") != 0;
}

int log_sink_init(struct log_sink *s, const char *target)
{
	*s = (struct log_sink){.kind = LOG_SINK_FD, .fd = -1};
	if (is_path(target)) {
		s->is_file = true;
		s->path = strdup(target);
		return s->path ? 0 : ENOMEM;
	}
	if (strcmp(target, "syslog") == 0) {
		s->kind = LOG_SINK_SYSLOG;
		s->priority = LOG_INFO;
		s->fd = open_syslog();
		return s->fd >= 0 ? 0 : errno;
	}
	if (strcmp(target, "stderr") == 0)
		s->fd = STDERR_FILENO;
	else
		s->kind = LOG_SINK_OFF;
	return 0;
}

int log_sink_open(struct log_sink *s, const char *target)
{
	int error = log_sink_init(s, target);
	struct stat st;

	if (!error && s->fd == STDERR_FILENO) {
		s->journal = log_sink_is_journal(s->fd);
		s->is_file = fstat(s->fd, &st) == 0 && S_ISREG(st.st_mode);
	}
	if (!error)
		error = log_sink_reopen(s);
	if (error)
		log_sink_close(s);
	return error;
}

int log_sink_check(const char *target)
{
	char dir[PATH_MAX];
	int fd;

	if (!is_path(target))
		return 0;
	fd = open_file(target, 0);
	if (fd >= 0) {
		close(fd);
		return 0;
	}
	if (errno != ENOENT)
		return errno;
	snprintf(dir, sizeof(dir), "%s", target);
	return access(dirname(dir), W_OK | X_OK) < 0 ? errno : 0;
}

void log_sink_close(struct log_sink *s)
{
	if ((s->path || s->kind == LOG_SINK_SYSLOG) && s->fd >= 0)
		close(s->fd);
	free(s->path);
	*s = (struct log_sink){.kind = LOG_SINK_FD, .fd = STDERR_FILENO};
}

int log_sink_reopen(struct log_sink *s)
{
	struct stat file;
	int fd;

	if (!s->path)
		return 0;
	fd = open_file(s->path, O_CREAT);
	if (fd < 0)
		return errno;
	if (s->fd >= 0)
		close(s->fd);
	s->fd = fd;
	s->is_regular = fstat(fd, &file) == 0 && S_ISREG(file.st_mode);
	s->torn = s->is_regular && ends_torn(s->path, file.st_size);
	return 0;
}

bool log_sink_is_replaced(const struct log_sink *s)
{
	struct stat here, there;

	if (!s->path || fstat(s->fd, &here) < 0 || stat(s->path, &there) < 0)
		return false;
	return (here.st_ino != there.st_ino || here.st_dev != there.st_dev) &&
	       access(s->path, W_OK) == 0;
}

/*
 * Writes without blocking. O_NONBLOCK cannot be used, because other processes share stderr. A
 * writable pipe accepts PIPE_BUF bytes at once, and a socket gets MSG_DONTWAIT.
 */
static ssize_t write_once(int fd, const char *p, size_t n)
{
	struct pollfd ready = {.fd = fd, .events = POLLOUT};
	ssize_t done;

	if (poll(&ready, 1, 0) <= 0)
		return 0;
	done = send(fd, p, n, MSG_DONTWAIT | MSG_NOSIGNAL);
	if (done < 0 && errno == ENOTSOCK)
		done = write(fd, p, n);
	if (done < 0 && (errno == EAGAIN || errno == EINTR))
		return 0;
	return done;
}

/*
 * Sends a line in the format of syslog(3), which itself would block. The socket is unconnected, so
 * a restarted syslog daemon is found again. The relay's queue ignores the address.
 */
static ssize_t send_once(const struct log_sink *s, const char *line, size_t n)
{
	static const struct sockaddr_un to = {.sun_family = AF_UNIX, .sun_path = "/dev/log"};
	time_t now = time(NULL);
	char head[64], when[32];
	struct syslog_header header = {s->weight, s->is_access};
	/* without the newline */
	struct iovec parts[] = {{&header, broker_is_on() ? sizeof(header) : 0}, {head, 0},
		{(char *)(uintptr_t)line, n - 1}};
	struct msghdr message = {
		.msg_name = (void *)(uintptr_t)&to,
		.msg_namelen = sizeof(to),
		.msg_iov = parts,
		.msg_iovlen = 3,
	};
	struct tm tm;

	localtime_r(&now, &tm);
	strftime(when, sizeof(when), "%b %e %T", &tm);
	parts[1].iov_len = (size_t)snprintf(head, sizeof(head),
		"<%d>%s aegislb[%d]: ", LOG_DAEMON | s->priority, when, (int)getpid());
	if (sendmsg(s->fd, &message, MSG_DONTWAIT | MSG_NOSIGNAL) < 0)
		return errno == EAGAIN || errno == EINTR ? 0 : -1;
	return (ssize_t)n;
}

/* Writes once and returns the bytes written. If that is 0, s->error has the reason. */
static size_t take(struct log_sink *s, const char *p, size_t n)
{
	ssize_t done;

	if (s->kind == LOG_SINK_SYSLOG)
		done = send_once(s, p, n);
	else
		done = s->is_regular ? write(s->fd, p, n) : write_once(s->fd, p, n);
	if (done > 0)
		return (size_t)done;
	s->error = done < 0 ? errno : 0;
	return 0;
}

/* Returns the length of the whole lines that fit into one atomic pipe write (PIPE_BUF). */
static size_t whole_lines(const char *p, size_t n)
{
	size_t most = n < PIPE_BUF ? n : PIPE_BUF;
	const char *end = memrchr(p, '\n', most);

	return end ? (size_t)(end - p) + 1 : most; /* a longer line is written in pieces */
}

static size_t first_line(const char *p, size_t n)
{
	const char *end = memchr(p, '\n', n);

	return end ? (size_t)(end - p) + 1 : n;
}

/* Returns how much of the text goes into one write. Appending to a local file is atomic at any size. */
static size_t next_piece(const struct log_sink *s, const char *p, size_t n)
{
	if (s->kind == LOG_SINK_SYSLOG)
		return first_line(p, n);
	return s->is_regular ? n : whole_lines(p, n);
}

size_t log_count_lines(const char *p, size_t n)
{
	size_t lines = 0;

	for (size_t i = 0; i < n; i++)
		lines += p[i] == '\n';
	return lines;
}

/* Terminates a partly written line, so that the next line is not appended to it. */
static bool end_torn_line(struct log_sink *s)
{
	if (s->torn && take(s, "\n", 1) == 1)
		s->torn = false;
	return !s->torn;
}

size_t log_sink_write(struct log_sink *s, const char *lines, size_t n)
{
	if (!end_torn_line(s))
		return log_count_lines(lines, n);
	while (n > 0) {
		size_t done = take(s, lines, next_piece(s, lines, n));

		if (done == 0)
			break;
		lines += done;
		n -= done;
		s->torn = lines[-1] != '\n';
	}
	return log_count_lines(lines, n);
}
