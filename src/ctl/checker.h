/* Runs the aegislb that was built or installed with this program, to have it load a configuration. */
#ifndef CTL_CHECKER_H
#define CTL_CHECKER_H

#include <stdio.h>

/* Runs `aegislb OPTION -f FILE` and waits for it. `streams` are those of spawn_program(). Returns the
 * wait status, or -1 if it could not run. */
int checker_run(const char *option, const char *file, const int streams[3]);

/* Opens a file in memory for one of the streams, or returns NULL. The daemon reads only regular files,
 * so a pipe would not do. */
FILE *checker_file(void);

#endif
