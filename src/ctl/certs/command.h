/* `aegisctl certs export`: writes a host's certificate and key for another program. */
#ifndef CTL_CERTS_COMMAND_H
#define CTL_CERTS_COMMAND_H

/* Runs the command, or with --help explains it. words[0] is "certs". Returns the exit status. */
int certs_command(const char *socket, char *const *words, int n);

#endif
