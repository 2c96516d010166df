#include "ctl/check.h"

#include "ctl/status_data.h"
#include "ctl/text_json.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Reads the last line, "faults: N". */
static int verdict_of(const char *response, bool json)
{
	static const char key[] = "\nfaults: ";
	const char *last = NULL;

	for (const char *p = response; (p = strstr(p, key)); p++)
		last = p + strlen(key);
	if (!last) {
		fputs("aegisctl: the daemon does not support --check; upgrade it\n", stderr);
		return EXIT_FAILURE;
	}
	if (json)
		status_data_print(json_pack("{s:i,s:o}", "faults", (int)strtol(last, NULL, 10),
			"report", text_json("diagnose", response)));
	else
		fputs(response, stdout);
	return last[0] == '0' ? EXIT_SUCCESS : CHECK_EXIT_FAULT;
}

int check_run(const char *socket, const char *command, bool json)
{
	char *response;
	enum client_status status = client_run(socket, command, &response);
	int result = status == CLIENT_OK ? verdict_of(response, json) : EXIT_FAILURE;

	if (status == CLIENT_REFUSED)
		fprintf(stderr, "aegisctl: %s", response);
	free(response);
	return result;
}
