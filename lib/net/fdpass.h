/*
 * Passes messages with file descriptors between local processes (SOCK_SEQPACKET, SCM_RIGHTS).
 * Messages are atomic, and received descriptors are close-on-exec. Functions return 0 or a negative
 * errno. Any thread.
 */
#ifndef NET_FDPASS_H
#define NET_FDPASS_H

#include <stddef.h>
#include <sys/types.h>

enum {
	FDPASS_FDS_MAX = 250, /* the kernel's limit is 253 */
	FDPASS_BYTES_MAX = 32768,
};

struct fdpass_message {
	size_t n_bytes, n_fds;
	int fds[FDPASS_FDS_MAX];	  /* the receiver must close them */
	char bytes[FDPASS_BYTES_MAX + 1]; /* ends with NUL */
};

/* Creates a close-on-exec socket pair. */
int fdpass_pair(int ret[2]);

/* Sends one message. The sender keeps its descriptors open. */
int fdpass_send(int fd, const void *bytes, size_t n_bytes, const int *fds, size_t n_fds);

/*
 * Receives one message. Returns -EAGAIN after a signal or timeout_ms (0: do not wait; -1: no limit),
 * and -EPIPE if the peer has closed.
 * For too many bytes or descriptors, it closes those received and returns -EMSGSIZE.
 */
int fdpass_receive(int fd, struct fdpass_message *ret, int timeout_ms);
void fdpass_close(struct fdpass_message *m); /* closes every descriptor that is not -1 */

#endif
