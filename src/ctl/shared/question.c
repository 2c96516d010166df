#include "config-build.h"

#include "ctl/shared/question.h"

#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <termios.h>
#include <unistd.h>

enum { TIMEOUT_S = 20 };

/* A background job would be stopped when it reads the terminal. */
bool question_can_ask(void)
{
	pid_t foreground = tcgetpgrp(STDIN_FILENO);

	return isatty(STDIN_FILENO) && isatty(STDERR_FILENO) &&
	       (foreground < 0 || foreground == getpgrp());
}

static void on_continue(int number)
{
	(void)number;
}

/* Ctrl-Z is input too. The handler makes poll() fail after `fg`, where it would time out. */
static bool stays_silent(int timeout_ms)
{
	struct pollfd input = {.fd = STDIN_FILENO, .events = POLLIN};
	void (*previous)(int) = signal(SIGCONT, on_continue);
	int ready = poll(&input, 1, timeout_ms);

	signal(SIGCONT, previous);
	return ready == 0;
}

/* Returns whether anything was typed without Enter. A terminal shows that only outside line mode. */
static bool discard_unfinished_line(void)
{
	struct termios saved, raw;
	bool has_input;

	if (tcgetattr(STDIN_FILENO, &saved) < 0)
		return true;
	raw = saved;
	raw.c_lflag &= ~(tcflag_t)ICANON;
	raw.c_cc[VMIN] = 1;
	tcsetattr(STDIN_FILENO, TCSANOW, &raw);
	has_input = !stays_silent(0);
	tcflush(STDIN_FILENO, TCIFLUSH);
	tcsetattr(STDIN_FILENO, TCSANOW, &saved);
	return has_input;
}

static bool reads_yes(void)
{
	char *line = NULL;
	size_t size = 0;
	bool is_yes;

	clearerr(stdin);
	is_yes = getline(&line, &size, stdin) > 0 && (line[0] == 'y' || line[0] == 'Y');
	free(line);
	return is_yes;
}

bool question_is_agreed(bool may_widen_access)
{
	bool is_yes = false;

	fprintf(stderr, "The apply will %s after %d s without any input.\nApply anyway? [y/N] ",
		may_widen_access ? "be canceled" : "continue", TIMEOUT_S);
	if (!stays_silent(TIMEOUT_S * 1000)) {
		is_yes = reads_yes();
	} else if (discard_unfinished_line()) {
		fputs("\nThe answer is unfinished.\n", stderr);
	} else if (may_widen_access) {
		fputs("\nNo input: canceled. To apply it, answer y or use --yes.\n", stderr);
	} else {
		fputs("\nNo input: continuing.\n", stderr);
		is_yes = true;
	}
	if (!is_yes)
		fputs("Nothing changed.\n", stderr);
	return is_yes;
}
