#include "ctl/check.h"

#include "ctl/client.h"
#include "ctl/terminal.h"
#include "wording/replies.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Reads the number of faults: the first member of the JSON, or the last line of the text. */
static int verdict_of(const char *response, bool json)
{
	const char *key = json ? "{\"faults\":" : "\n" REPLY_FAULTS, *last = NULL;

	for (const char *p = response; (p = strstr(p, key)); p++)
		last = p + strlen(key);
	if (!last) {
		fputs("aegisctl: the response does not state the number of faults\n", stderr);
		return EXIT_FAILURE;
	}
	if (json)
		fputs(response, stdout);
	else
		terminal_print(response);
	return last[0] == '0' ? EXIT_SUCCESS : CHECK_EXIT_FAULT;
}

int check_run(const char *socket, const char *command, bool json)
{
	char *line = json ? client_json_command(command) : strdup(command), *response = NULL;
	enum client_status status = line ? client_run(socket, line, &response) : CLIENT_UNREACHABLE;
	int result = status == CLIENT_OK ? verdict_of(response, json) : EXIT_FAILURE;

	if (status == CLIENT_REFUSED)
		client_print_refusal(socket, response);
	free(response);
	free(line);
	return result;
}
