/* Client for the status socket: one connection per command line. */
#ifndef CTL_CLIENT_H
#define CTL_CLIENT_H

#include <stdbool.h>
#include <sys/types.h>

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

/* Runs a command with a JSON response. Returns NULL after printing the error. */
struct json_t *client_run_json(const char *socket, const char *command);

/* Returns 0 if the socket accepts a connection, or an errno. Prints nothing. */
int client_probe(const char *socket);

/* Finds the daemon's user and group, which own the socket. Returns false if there is no socket. */
bool client_find_owner(const char *socket, uid_t *ret_user, gid_t *ret_group);

/* Returns the line that asks for the JSON form of `command`, from malloc(), or NULL. */
char *client_json_command(const char *command);

/* Prints the versions of the daemon and of this program to stderr if they differ. */
void client_compare_versions(const char *socket);

/* Prints the daemon's error message to stderr, and compares the versions if the command is unknown. */
void client_print_refusal(const char *socket, const char *refusal);

#endif
