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

/* Returns the number of errors. Also reports the rewritten requests that meet an access rule, which the original would
 * serve without it. A line is "aegislb: FILE:LINE: KEY: MESSAGE". */
static size_t report_errors(struct import *im, FILE *messages)
{
	char *line = NULL;
	size_t size = 0, n = 0;

	rewind(messages);
	while (getline(&line, &size, messages) > 0) {
		char *text = strstr(line, INPUT), *relative, *rewritten;

		line[strcspn(line, "\n")] = '\0';
		/* The line numbers are left out, because the comments about the differences will shift the output. */
		if (text && (rewritten = strstr(text, " " CHECK_OUTPUT_REWRITTEN)))
			import_report(im, IMPORT_DIFFERS, result,
				"%.*s is rewritten to a path that another route protects, and must "
				"pass that "
				"route's access rules; `aegislb -c` shows the lines of both routes",
				(int)(rewritten - strchr(text, ' ') - 1), strchr(text, ' ') + 1);
		if (strstr(line, ": warning: ") || strstr(line, ": note: ") || !text ||
			!(text = strchr(text, ' ')))
			continue;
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
