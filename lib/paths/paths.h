/* Default locations of the state directory and the status socket, shared by aegislb and aegisctl. */
#ifndef PATHS_PATHS_H
#define PATHS_PATHS_H

#include <stdbool.h>

#define PATHS_SYSTEM_STATE_DIR "/var/lib/aegislb"
#define PATHS_SYSTEM_RUNTIME_DIR "/run/aegislb"
#define PATHS_CLUSTER_DIR "/etc/aegislb" /* has the cluster's settings and keys */
#define PATHS_SOCKET_NAME "aegislb.sock"
#define PATHS_START_FAILURE_SUFFIX ".error" /* after the socket's path: why the last start failed */
#define PATHS_SYSTEM_SOCKET PATHS_SYSTEM_RUNTIME_DIR "/" PATHS_SOCKET_NAME

/* Return the per-user default, or NULL if the system path applies: for root, for a user who can
 * write a system directory, and when no location is safe. The XDG base directories come first,
 * then aegislb-UID in the temporary directory. The result is fixed by the first call, so a reload
 * sees the same defaults. Thread-safe; nothing is created. */
const char *paths_user_state_dir(void);
const char *paths_user_socket(void);

/* Returns true if `path` is one of the per-user defaults or the directory of that socket. */
bool paths_is_user_default(const char *path);

/* Creates a per-user directory and its parents with mode 0700. Returns false and sets errno on
 * failure, or if another user could control the directory. */
bool paths_create_user_dir(const char *dir);

/* Returns the socket of a daemon that runs with this user's defaults, or else the system socket. */
const char *paths_find_socket(void);

/* Returns advice if `text` has a path that systemd's sandbox hides from this process, or else "". */
const char *paths_sandbox_hint(const char *text);

/* Returns advice that follows the text of a write's errno, or "". */
const char *paths_write_hint(int error);

/* Returns the descriptor of standard output or standard error if `path` leads to it, as /dev/stdout
 * does, or else -1. Preserves errno. */
int paths_standard_stream(const char *path);

#endif
