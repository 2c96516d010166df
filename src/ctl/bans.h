/* `aegisctl bans export` and `aegisctl bans import`. */
#ifndef CTL_BANS_H
#define CTL_BANS_H

/* Runs the command whose words follow "bans", and returns the exit status. Returns EX_USAGE
 * without a message if the words are not "export" or "import FILE [for TIME]". */
int bans_run(const char *socket, char *const *words, int n);

#endif
