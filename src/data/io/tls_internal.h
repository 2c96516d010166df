/* The state of a TLS connection, shared by tls.c and tls_connect.c. */
#ifndef DATA_IO_TLS_INTERNAL_H
#define DATA_IO_TLS_INTERNAL_H

#include "data/io/tls.h"
#include "tls/certs.h"

struct tls {
	SSL *ssl;	       /* uses the BIO of tls.c */
	const SSL_CTX *origin; /* the context that created `ssl`, which keeps it alive */
	struct tls *next;      /* in the list of reusable objects */
	struct loop *loop;
	struct certs_now now;
	uint16_t listener; /* listener slot */
	pin_t pin;	   /* the newest generation in which the listener has TLS */
	int fd;
	int error;	     /* errno of the last socket call; 0: success */
	unsigned records;    /* records seen by the current read */
	uint8_t begins;	     /* the first byte received; 0: none yet */
	uint16_t first_sent; /* bytes of data, counted until they fill the initial window */
	/* The last read was short, and no poll event came since (doc/internals/decisions/005). */
	bool drained;
	bool is_ready;	     /* the handshake is done */
	bool is_broken;	     /* an error occurred after the handshake */
	bool is_ending;	     /* a FIN or reset is pending, which only a read reports */
	bool has_replied;    /* see tls_has_replied() */
	bool has_more;	     /* another record follows at once */
	bool write_pending;  /* OpenSSL holds a record that the next tls_send() must finish */
	bool peer_rekeys;    /* the peer has requested a TLS 1.3 key update */
	bool is_client;	     /* made by tls_connect_new(); has no listener or pin */
	bool is_quic;	     /* made by tls_quic_new(); has no SSL or socket */
	bool corks_finished; /* data follows the client's Finished message at once */
	bool has_deferred;   /* the end of input or an error followed the data just returned */
	uint8_t *first;	     /* input that OpenSSL has not read yet, from `used` on; NULL: none */
	size_t n_first, used;
	uint64_t hop_key; /* between members: the id of the pre-shared key */
};

/* Returns the listener's certificates, which are valid until the iteration ends. */
const struct certs *tls_current_certs(struct tls *t);

/* Returns the value for certs_now.is_down, which is valid until the iteration ends. */
const struct hostmatch *tls_down_hosts(const struct tls *t);

/* Attaches t->ssl to t->fd. Returns false if out of memory. */
bool tls_set_bio(struct tls *t);

/* Reads from at most one record. */
ssize_t tls_read_record(struct tls *t, void *buf, size_t n, bool peek);

/* Implements tls_recv() for connections to servers. */
ssize_t tls_recv_from_server(struct tls *t, uint8_t *buf, size_t n);

/* Frees the worker's session cache. Accepts NULL. */
void tls_sessions_free(struct tls_session *sessions);

#endif
