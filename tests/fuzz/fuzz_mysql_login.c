/* A MySQL login ends after a few packets, with a cause, and each reply is one whole packet. */
#include "base/bug.h"
#include "health/mysql.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void run(const char *user, bool needs_tls, struct span in)
{
	struct mysql_login login = {.user = user, .needs_tls = needs_tls};
	struct mysql_step step;
	enum mysql_status status;

	do {
		status = mysql_login_read(&login, in, &step);
		if (status == MYSQL_START_TLS) {
			mysql_login_resume(&login, &step);
			status = MYSQL_CONTINUE;
		}
		BUG_ON(step.consumed > in.n || login.packets > 6);
		BUG_ON(step.reply_n > 0 && step.reply_n != step.reply[0] + 4U);
		BUG_ON(status == MYSQL_CONTINUE && (step.reply_n == 0 || step.consumed == 0));
		in = span_of(in.p + step.consumed, in.n - step.consumed);
	} while (status == MYSQL_CONTINUE);
	BUG_ON(status == MYSQL_MORE ? in.n >= MYSQL_PACKET_MAX : !step.cause[0]);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	char longest[MYSQL_USER_MAX + 1] = "";

	memset(longest, 'u', MYSQL_USER_MAX);
	run(NULL, false, span_of(data, size));
	run(longest, true, span_of(data, size));
	return 0;
}
