#include "log/target.h"

#include "sandbox/broker.h"
#include "sandbox/syslog_relay.h"

#include <errno.h>
#include <string.h>

/* 8 MiB are about 40,000 lines of the access log. */
enum { EVENT_QUEUE_BYTES = 1 << 20, ACCESS_QUEUE_BYTES = 8 << 20 };

int log_target_start(struct log_target *t, bool is_access)
{
	t->sink.is_access = is_access;
	if (!t->sink.is_file)
		return 0;
	t->writer = log_writer_new(&t->sink, is_access ? "access log" : "log",
		is_access ? ACCESS_QUEUE_BYTES : EVENT_QUEUE_BYTES);
	if (!t->writer)
		return errno;
	t->sink.fd = -1;
	return 0;
}

static void collect_from_relay(struct log_target *t)
{
	struct syslog_losses losses = syslog_relay_collect(t->sink.is_access);

	t->lost += losses.lines;
	t->is_failing = losses.is_failing || t->sink.is_queue_full;
	if (losses.lines > 0 || losses.is_failing)
		t->sink.error = losses.error;
}

void log_target_collect(struct log_target *t)
{
	struct log_writer_news news;

	if (t->sink.kind == LOG_SINK_SYSLOG && broker_is_on())
		collect_from_relay(t);
	if (!t->writer)
		return;
	news = log_writer_collect(t->writer);
	t->lost += news.lost;
	t->is_failing = news.is_failing;
	t->sink.error = news.error;
	if (!news.has_opened)
		return;
	t->sink.reopen_error = news.open_error;
	t->has_failed_to_open |= news.open_error != 0;
	t->has_reopened |= news.open_error == 0 && news.is_reported;
}

void log_target_write(struct log_target *t, const char *lines, size_t n, uint64_t weight)
{
	size_t lost;

	if (t->writer) {
		log_writer_add(t->writer, lines, n, weight);
		log_target_collect(t);
		return;
	}
	t->sink.weight = weight > 0 ? weight : 1;
	lost = log_sink_write(&t->sink, lines, n);
	t->is_failing = t->sink.is_queue_full = lost > 0;
	t->lost += lost > 0 && weight > 0 ? weight : lost;
	log_target_collect(t);
}

void log_target_request(struct log_target *t, enum log_request request)
{
	if (t->writer && t->sink.path) {
		log_writer_request(t->writer, request);
	} else if (request != LOG_FOLLOW || log_sink_is_replaced(&t->sink)) {
		t->sink.reopen_error = log_sink_reopen(&t->sink);
		t->has_failed_to_open |= t->sink.reopen_error != 0;
		t->has_reopened |= t->sink.reopen_error == 0 && request == LOG_REOPEN;
	}
}

const char *log_target_cause(const struct log_target *t, const char *slow_reader)
{
	if (t->sink.error == LOG_QUEUE_FULL)
		return "the storage is stalled or too slow";
	return t->sink.error ? strerror(t->sink.error) : slow_reader;
}

bool log_target_close(struct log_target *t, unsigned wait_ms)
{
	if (t->writer) {
		if (!log_writer_finish(t->writer, wait_ms))
			return false;
		log_target_collect(t);
		log_writer_free(t->writer);
		t->writer = NULL;
	}
	log_sink_close(&t->sink);
	return true;
}
