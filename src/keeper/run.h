/* Starts a program for a call, and supervises it until it exits (see enum keeper_run_command). */
#ifndef KEEPER_RUN_H
#define KEEPER_RUN_H

#include "keeper/requests.h"

struct run {
	const char *const *argv;
	const char *const *variables; /* added to the keeper's environment; may be NULL */
	const json_t *input;	      /* the first line of standard input; may be NULL */
	bool keeps_input_open;
	bool has_output, with_stderr; /* they go to the request's last descriptor */
	/* That descriptor becomes RUN_HANDOFF_FD instead. The program gets the daemon's standard streams,
	 * process group and capabilities. */
	bool is_successor;
};

enum { RUN_HANDOFF_FD = 3 };

/* Returns the status from waitpid(), or a negative errno. */
int run_program(struct keeper_call *call, const struct run *run);

#endif
