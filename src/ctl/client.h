/* Client for the status socket: one connection per command line. */
#ifndef CTL_CLIENT_H
#define CTL_CLIENT_H

enum client_status {
	CLIENT_OK,
	CLIENT_REFUSED = -1,	 /* the response is the daemon's error message */
	CLIENT_UNREACHABLE = -2, /* no response; advice was printed to stderr */
};

enum { CLIENT_WAIT_S = 10 };

/* Streams the response to stdout. An error reply goes to *ret_refusal instead, which the caller
 * frees; it is NULL otherwise. */
enum client_status client_stream(const char *socket, const char *command, char **ret_refusal);

/* Runs one command. The caller frees *ret_answer, which omits the final empty line and is NULL
 * if the daemon is unreachable. */
enum client_status client_run(const char *socket, const char *command, char **ret_answer);

/* Does the same for a command that may take longer than CLIENT_WAIT_S. */
enum client_status client_run_slow(const char *socket, const char *command, char **ret_answer);

/* Returns the line that asks for the JSON form of `command`, from malloc(), or NULL. */
char *client_json_command(const char *command);

/* Prints the versions of the daemon and of this program to stderr if they differ. */
void client_compare_versions(const char *socket);

/* Prints the daemon's error message to stderr, and compares the versions if the command is unknown. */
void client_print_refusal(const char *socket, const char *refusal);

#endif
