/* The event loop of aegislb-files (doc/internals/static-files.md). It has one thread. A read from storage
 * may block it, but a connection that does not read never does. */
#ifndef FILES_SERVER_H
#define FILES_SERVER_H

#include <sys/types.h>

struct files_folder {
	int root;
	dev_t plain_device; /* files_plain_device() of `root` */
	const char *path;   /* as configured; it led to `root` when the process started */
	int keeper;	    /* a message on it brings a connection, or is a health check */
	int poller;	    /* a new epoll instance */
};

/* Serves connections until there is none, and no more can arrive. */
void files_serve(const struct files_folder *folder);

#endif
