/* The client side of a MySQL or MariaDB login without a password, for health checks. A server blocks a
 * host whose connections keep ending during the handshake, but does not count a refused login. The
 * check therefore replies to every packet until the server has accepted or refused it. */
#ifndef HEALTH_MYSQL_H
#define HEALTH_MYSQL_H

#include "base/span.h"

enum { MYSQL_USER_MAX = 128, MYSQL_REPLY_MAX = 256, MYSQL_PACKET_MAX = 4096 };

/* Set the first two members, and zero the rest before the first packet. */
struct mysql_login {
	const char *user; /* must be admitted; NULL: any name, and a refused login passes */
	bool needs_tls;	  /* set when the server says so; keep it for the next login */
	unsigned packets; /* received so far */
};

enum mysql_status {
	MYSQL_MORE, /* the packet is incomplete */
	MYSQL_CONTINUE,
	MYSQL_START_TLS, /* after the reply; then call mysql_login_resume() */
	MYSQL_PASSED,
	MYSQL_REFUSED, /* the server sent an error */
	MYSQL_MALFORMED,
};

struct mysql_step {
	size_t consumed;
	uint8_t reply[MYSQL_REPLY_MAX]; /* to send, whatever the status */
	size_t reply_n;
	char cause[96]; /* describes a final status, without the server's text */
};

/* Reads the packet at the start of `in`. Never needs more than MYSQL_PACKET_MAX bytes. */
enum mysql_status mysql_login_read(struct mysql_login *l, struct span in, struct mysql_step *ret);

/* Writes the reply that follows the TLS handshake. */
void mysql_login_resume(const struct mysql_login *l, struct mysql_step *ret);

#endif
