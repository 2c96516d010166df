#include "config-build.h"

#include "ctl/import/verify.h"

#include "ctl/checker.h"
#include "wording/check_output.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#define INPUT "/dev/stdin"

static const struct import_place result = {"result", 0};

/* Returns the wait status of the check, or -1 if it could not run. */
static int run_check(struct import *im, FILE *conf, FILE *messages)
{
	conf_print(im->conf, conf);
	if (fflush(conf) != 0)
		return -1;
	return checker_run("-c", INPUT, (int[]){fileno(conf), -1, fileno(messages)});
}

/* Reports a request that meets the rule of another route, which the original would serve without it. `text` is
 * "REQUEST WORDS the RULE at line N; ADVICE". The line number is left out, because the comments about the differences
 * will shift the output. */
static void report_note(struct import *im, const char *text)
{
	const char *rewritten = strstr(text, " " CHECK_OUTPUT_REWRITTEN " "),
		   *inherits = strstr(text, " " CHECK_OUTPUT_INHERITS " ");

	if (rewritten || inherits)
		import_report(im, IMPORT_DIFFERS, result,
			"%.*s %s; `aegislb -c` shows the lines of both routes and the fix",
			(int)((rewritten ? rewritten : inherits) - text), text,
			rewritten ? "is rewritten to a path that another route protects, and must "
				    "pass that route's access rules"
				  : "must also pass the access rules of another route");
}

/* Returns the number of errors. A line is "aegislb: FILE:LINE: KEY: MESSAGE". */
static size_t report_errors(struct import *im, FILE *messages)
{
	char *line = NULL;
	size_t size = 0, n = 0;

	rewind(messages);
	while (getline(&line, &size, messages) > 0) {
		char *text = strstr(line, INPUT), *relative;

		line[strcspn(line, "\n")] = '\0';
		if (strstr(line, ": warning: ") || !text || !(text = strchr(text, ' ')))
			continue;
		if (text_starts(line, "aegislb: note: ")) {
			report_note(im, text + 1);
			continue;
		}
		n++;
		relative = strstr(text, " /dev/"); /* the folder of INPUT */
		if (relative)
			memmove(relative + 1, relative + 6, strlen(relative + 6) + 1);
		if (strstr(text, strerror(ENOENT)) || strstr(text, strerror(EACCES)))
			import_report(im, IMPORT_NOTE, result,
				"before the switch, provide this file:%s", text);
		else
			import_report(im, IMPORT_DIFFERS, result, "fails `aegislb -c`:%s", text);
	}
	free(line);
	return n;
}

void import_verify(struct import *im)
{
	FILE *conf = checker_file(), *messages = checker_file();
	int status = conf && messages ? run_check(im, conf, messages) : -1;

	if (status < 0)
		import_report(im, IMPORT_NOTE, result,
			"before the switch, check it with `aegislb -c`, which could not run here");
	else if (report_errors(im, messages) == 0 && status != 0)
		import_report(im, IMPORT_DIFFERS, result, "fails `aegislb -c`");
	if (conf)
		fclose(conf);
	if (messages)
		fclose(messages);
}
