#include "log/log.h"

#include "base/escape.h"
#include "log/target.h"
#include "paths/paths.h"
#include "sandbox/syslog_relay.h"

#include <errno.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <syslog.h>
#include <time.h>
#include <unistd.h>

enum { LINE_MAX_BYTES = 2048, ACCESS_BUFFER_BYTES = 65536, ACCESS_REPORT_MS = 60000 };
enum { CLOSE_MS = 10000 };

/* The program's only mutable global. Control thread only. */
static struct {
	struct log_target event, access;
	struct log_target *replaced;	/* a list; their threads still have lines to write */
	struct log_sink standard_error; /* as examined at the start */
	bool has_threads;
	enum config_log_level level;
	enum config_log_format format;
	enum config_access_format access_format;
	uint64_t access_lost;	  /* dropped since the last successful write */
	struct mono access_again; /* time of the next report */
	uint64_t access_lost_ever;
	size_t access_used;
	char access_buffer[ACCESS_BUFFER_BYTES];
} sinks = {.event.sink = {.kind = LOG_SINK_FD, .fd = STDERR_FILENO}, .level = LOG_LEVEL_INFO};

static const struct {
	const char *name;
	int syslog;
} levels[] = {
	[LOG_LEVEL_DEBUG] = {"debug", LOG_DEBUG},
	[LOG_LEVEL_INFO] = {"info", LOG_INFO},
	[LOG_LEVEL_NOTICE] = {"notice", LOG_NOTICE},
	[LOG_LEVEL_WARNING] = {"warning", LOG_WARNING},
	[LOG_LEVEL_ERROR] = {"error", LOG_ERR},
};

/* A NULL target is unchanged, and keeps its queue. */
struct log_next {
	struct log_target *event, *access;
	enum config_log_level level;
	enum config_log_format format;
	enum config_access_format access_format;
};

static void report_access_lost(void);

/* --- opening and closing --- */

int log_open(const struct config_log *conf, const char **ret_what)
{
	struct log_target event = {0}, access = {0};
	int err = log_sink_open(&event.sink, conf->target);

	if (err) {
		*ret_what = conf->target;
		return err;
	}
	err = log_sink_open(&access.sink, conf->access);
	if (err) {
		log_sink_close(&event.sink);
		*ret_what = conf->access;
		return err;
	}
	log_sink_open(&sinks.standard_error, "stderr");
	sinks.event = event;
	sinks.access = access;
	sinks.level = conf->level;
	sinks.format = conf->format;
	sinks.access_format = conf->access_format;
	return 0;
}

int log_use_keeper(void)
{
	int err = log_sink_use_keeper(&sinks.event.sink);

	return err ? err : log_sink_use_keeper(&sinks.access.sink);
}

int log_start(void)
{
	int err = log_target_start(&sinks.event, false);

	sinks.has_threads = true;
	tzset(); /* syslog's first time stamp would read /etc/localtime */
	return err ? err : log_target_start(&sinks.access, true);
}

/* Frees the replaced targets that have written their lines. */
static void close_replaced(unsigned wait_ms)
{
	for (struct log_target **at = &sinks.replaced, *t; (t = *at);) {
		if (!log_target_close(t, wait_ms)) {
			at = &t->next;
			continue;
		}
		*at = t->next;
		if (t->lost > 0)
			log_warning("log", "%llu lines of a replaced log were dropped",
				(unsigned long long)t->lost);
		free(t);
	}
}

void log_close(void)
{
	log_access_flush();
	close_replaced(CLOSE_MS);
	syslog_relay_flush();
	log_target_collect(&sinks.access);
	if (!log_target_close(&sinks.access, CLOSE_MS))
		log_error(
			"log", "the last lines of the access log are lost: its storage is stalled");
	if (sinks.access.lost > 0)
		report_access_lost();
	sinks.access.sink.kind = LOG_SINK_OFF;
	log_target_close(&sinks.event, CLOSE_MS);
	syslog_relay_flush();
	sinks.has_threads = false;
}

/* --- reloading --- */

static bool refuse(const char *target, int err, char *why, size_t why_size)
{
	snprintf(why, why_size, "log %s: %s%s", target, strerror(err), paths_write_hint(err));
	return false;
}

bool log_check(const struct config_log *conf, char *why, size_t why_size)
{
	int err = log_sink_check(conf->target);

	if (err)
		return refuse(conf->target, err, why, why_size);
	err = log_sink_check(conf->access);
	return !err || refuse(conf->access, err, why, why_size);
}

static bool is_same_file(const struct log_target *t, const char *target)
{
	return t->sink.is_file && strcmp(t->sink.path ? t->sink.path : "stderr", target) == 0;
}

/* Sets *ret unless the target is unchanged. Returns 0 or an errno. */
static int prepare_target(const char *target, bool is_access, struct log_target **ret)
{
	struct log_target *t;
	int err;

	if (is_same_file(is_access ? &sinks.access : &sinks.event, target))
		return 0;
	*ret = t = calloc(1, sizeof(*t));
	err = t ? log_sink_init(&t->sink, target) : ENOMEM;
	if (err)
		return err;
	if (t->sink.fd == STDERR_FILENO)
		t->sink = sinks.standard_error;
	return sinks.has_threads ? log_target_start(t, is_access) : 0;
}

struct log_next *log_prepare(const struct config_log *conf, char *why, size_t why_size)
{
	struct log_next *n = calloc(1, sizeof(*n));
	const char *what = conf->target;
	int err = n ? prepare_target(what, false, &n->event) : ENOMEM;

	if (!err) {
		what = conf->access;
		err = prepare_target(what, true, &n->access);
	}
	if (err) {
		refuse(what, err, why, why_size);
		log_roll_back(n);
		return NULL;
	}
	n->level = conf->level;
	n->format = conf->format;
	n->access_format = conf->access_format;
	return n;
}

/* Takes ownership of `t`, which may be NULL. */
static void retire(struct log_target *t)
{
	if (!t)
		return;
	t->next = sinks.replaced;
	sinks.replaced = t;
}

static void switch_target(struct log_target *current, struct log_target *next)
{
	struct log_target old = *current;

	if (next) {
		*current = *next;
		*next = old;
		retire(next);
	}
	log_target_request(current, LOG_OPEN);
}

void log_commit(struct log_next *next)
{
	log_access_flush();
	if (next->access) {
		sinks.access_lost = 0;
		sinks.access_again = (struct mono){0};
	}
	switch_target(&sinks.event, next->event);
	switch_target(&sinks.access, next->access);
	sinks.level = next->level;
	sinks.format = next->format;
	sinks.access_format = next->access_format;
	free(next);
	close_replaced(0);
}

void log_roll_back(struct log_next *next)
{
	if (!next)
		return;
	retire(next->event);
	retire(next->access);
	free(next);
	close_replaced(0);
}

/* --- rotation --- */

static void report_open_failure(struct log_target *t)
{
	if (!t->has_failed_to_open)
		return;
	t->has_failed_to_open = sinks.event.has_reopened = sinks.access.has_reopened = false;
	log_error("log", "%s cannot be reopened, the old file stays in use: %s", t->sink.path,
		strerror(t->sink.reopen_error));
}

static void report_reopening(void)
{
	report_open_failure(&sinks.event);
	report_open_failure(&sinks.access);
	if (!sinks.event.has_reopened || !sinks.access.has_reopened)
		return;
	sinks.event.has_reopened = sinks.access.has_reopened = false;
	log_notice("log", "log files were reopened");
}

void log_reopen(void)
{
	log_access_flush();
	log_target_request(&sinks.event, LOG_REOPEN);
	log_target_request(&sinks.access, LOG_REOPEN);
	report_reopening();
}

void log_follow(void)
{
	log_target_request(&sinks.event, LOG_FOLLOW);
	log_target_request(&sinks.access, LOG_FOLLOW);
}

void log_tick(void)
{
	log_target_collect(&sinks.event);
	log_target_collect(&sinks.access);
	report_reopening();
	report_access_lost();
	close_replaced(0);
}

struct mono log_busy_since(bool access)
{
	const struct log_writer *w = access ? sinks.access.writer : sinks.event.writer;

	return w ? log_writer_busy_since(w) : (struct mono){0};
}

/* --- the event log --- */

bool log_enabled(enum config_log_level level)
{
	return level >= sinks.level;
}

enum config_access_format log_access_format(void)
{
	if (sinks.access_format != ACCESS_FORMAT_UNSET)
		return sinks.access_format;
	return sinks.format == LOG_FORMAT_JSON ? ACCESS_FORMAT_JSON : ACCESS_FORMAT_TEXT;
}

uint64_t log_wall_us(void)
{
	struct timespec ts;

	clock_gettime(CLOCK_REALTIME, &ts);
	return (uint64_t)ts.tv_sec * 1000000 + (uint64_t)ts.tv_nsec / 1000;
}

const char *log_time(uint64_t wall_us, char buf[LOG_TIME_MAX])
{
	time_t seconds = (time_t)(wall_us / 1000000);
	char date[24];
	struct tm tm;

	gmtime_r(&seconds, &tm);
	strftime(date, sizeof(date), "%Y-%m-%dT%H:%M:%S", &tm);
	snprintf(buf, LOG_TIME_MAX, "%s.%03uZ", date, (unsigned)(wall_us / 1000 % 1000));
	return buf;
}

/* Writes an event line. For journald it prefixes the priority, as in sd-daemon(3). If the line is
 * dropped, it counts as `weight` lines. */
static void write_event(const char *line, size_t n, uint64_t weight)
{
	char marked[LINE_MAX_BYTES + sizeof("<7>")];

	if (sinks.event.sink.journal && n <= LINE_MAX_BYTES) {
		n = (size_t)snprintf(marked, sizeof(marked), "<%d>%.*s", sinks.event.sink.priority,
			(int)n, line);
		line = marked;
	}
	log_target_write(&sinks.event, line, n, weight);
}

/* Formats a text line. It omits the time where the reader adds its own, and for syslog the level too. */
static int format_text(char line[LINE_MAX_BYTES], enum config_log_level level, const char *area,
	const char *message)
{
	char when[LOG_TIME_MAX];

	if (sinks.event.sink.kind == LOG_SINK_SYSLOG)
		return snprintf(line, LINE_MAX_BYTES, "%s: %s\n", area, message);
	if (sinks.event.sink.journal)
		return snprintf(
			line, LINE_MAX_BYTES, "%s %s: %s\n", levels[level].name, area, message);
	return snprintf(line, LINE_MAX_BYTES, "%s %s %s: %s\n", log_time(log_wall_us(), when),
		levels[level].name, area, message);
}

static void write_text(
	enum config_log_level level, const char *area, const char *message, uint64_t weight)
{
	char line[LINE_MAX_BYTES];
	size_t length = (size_t)format_text(line, level, area, message);

	if (length >= sizeof(line)) {
		length = sizeof(line) - 1;
		line[length - 1] = '\n';
	}
	write_event(line, length, weight);
}

static json_t *json_line(enum config_log_level level, const char *area, const char *message)
{
	char when[LOG_TIME_MAX];

	return json_pack("{s:s, s:s, s:s, s:s}", "time", log_time(log_wall_us(), when), "level",
		levels[level].name, "area", area, "message", message);
}

static void write_json(
	enum config_log_level level, const char *area, const char *message, uint64_t weight)
{
	json_t *o = json_line(level, area, message);
	char *text = o ? json_dumps(o, JSON_COMPACT | JSON_PRESERVE_ORDER) : NULL;

	if (text) {
		size_t n = strlen(text);

		text[n] = '\n'; /* replaces the NUL, so that the line takes one write */
		write_event(text, n + 1, weight);
	}
	free(text);
	json_decref(o);
}

static void write_line(
	enum config_log_level level, const char *area, const char *message, uint64_t weight)
{
	sinks.event.sink.priority = levels[level].syslog;
	if (sinks.format == LOG_FORMAT_JSON)
		write_json(level, area, message, weight);
	else
		write_text(level, area, message, weight);
}

/* Reports the dropped lines as soon as the target accepts output again. */
static void report_lost(void)
{
	char message[128];
	uint64_t lost = sinks.event.lost;

	if (lost == 0)
		return;
	sinks.event.lost = 0;
	snprintf(message, sizeof(message), "%llu log lines were dropped: %s",
		(unsigned long long)lost,
		log_target_cause(&sinks.event, "the log reader was too slow"));
	write_line(LOG_LEVEL_WARNING, "log", message, lost);
}

static void log_line(enum config_log_level level, const char *area, const char *fmt, va_list ap)
	__attribute__((format(printf, 3, 0)));

static void log_line(enum config_log_level level, const char *area, const char *fmt, va_list ap)
{
	char raw[LINE_MAX_BYTES - 128], message[LINE_MAX_BYTES - 96];

	if (!log_enabled(level))
		return;
	vsnprintf(raw, sizeof(raw), fmt, ap);
	escape_copy(message, sizeof(message), raw);
	if (sinks.event.sink.kind == LOG_SINK_SYSLOG)
		log_target_collect(&sinks.event);
	report_lost();
	write_line(level, area, message, 1);
}

#define LOG_AT(name, level)                                                                        \
	void log_##name(const char *area, const char *fmt, ...)                                    \
	{                                                                                          \
		va_list ap;                                                                        \
		va_start(ap, fmt);                                                                 \
		log_line(level, area, fmt, ap);                                                    \
		va_end(ap);                                                                        \
	}

LOG_AT(error, LOG_LEVEL_ERROR)
LOG_AT(warning, LOG_LEVEL_WARNING)
LOG_AT(notice, LOG_LEVEL_NOTICE)
LOG_AT(info, LOG_LEVEL_INFO)
LOG_AT(debug, LOG_LEVEL_DEBUG)

const char *log_error_mark(void)
{
	return log_sink_is_journal(STDERR_FILENO) ? "<3>" : "";
}

/* --- the access log --- */

bool log_access_enabled(void)
{
	return sinks.access.sink.kind != LOG_SINK_OFF;
}

/* Reports dropped lines immediately, then once a minute, and on recovery. */
static void report_access_lost(void)
{
	uint64_t lost = sinks.access.lost;
	struct mono now = mono_now();

	sinks.access.lost = 0;
	if (lost == 0 && sinks.access_lost > 0 && !sinks.access.is_failing) {
		log_notice("log", "the access log is writable again; %llu lines were dropped",
			(unsigned long long)sinks.access_lost);
		sinks.access_lost = 0;
		sinks.access_again = (struct mono){0};
		return;
	}
	sinks.access_lost += lost;
	sinks.access_lost_ever += lost;
	if (lost == 0 || !mono_reached(now, sinks.access_again))
		return;
	log_error("log",
		"the access log cannot be written, %llu lines dropped so far: %s; check the disk "
		"or the log reader",
		(unsigned long long)sinks.access_lost,
		log_target_cause(&sinks.access, "the reader is too slow"));
	sinks.access_again = mono_add_ms(now, ACCESS_REPORT_MS);
}

const char *log_write_error(bool access)
{
	struct log_target *t = access ? &sinks.access : &sinks.event;

	log_target_collect(t);
	if (t->is_failing)
		return log_target_cause(t, "the reader is too slow");
	return t->sink.reopen_error ? strerror(t->sink.reopen_error) : NULL;
}

uint64_t log_access_lost(void)
{
	log_target_collect(&sinks.access);
	return sinks.access_lost_ever + sinks.access.lost;
}

void log_access_flush(void)
{
	size_t n = sinks.access_used;

	sinks.access_used = 0;
	if (n == 0)
		return;
	log_target_write(&sinks.access, sinks.access_buffer, n, 0);
	report_access_lost();
}

void log_access(const char *line, size_t n)
{
	if (n + 1 > ACCESS_BUFFER_BYTES)
		return;
	if (sinks.access_used + n + 1 > ACCESS_BUFFER_BYTES)
		log_access_flush();
	memcpy(sinks.access_buffer + sinks.access_used, line, n);
	sinks.access_used += n;
	sinks.access_buffer[sinks.access_used++] = '\n';
}
