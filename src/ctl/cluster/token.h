/* Join tokens: everything that a machine needs to join a cluster, as one word. A token contains
 * keys, and is not encrypted.
 *
 * A token is "aegislb3-" and then, in unpadded URL-safe base64, the fields below, each after its
 * 16-bit length, and the first 4 bytes of their BLAKE2b-128 hash. One without TOKEN_LAYOUT has format 2,
 * which starts with "aegislb2-" and ends before that field. A saved token may have format 1, which is
 * only read. It starts with "aegislb1-" and ends with TOKEN_PROFILE, or before it if that is empty.
 *
 * Call sodium_init() first. */
#ifndef CTL_CLUSTER_TOKEN_H
#define CTL_CLUSTER_TOKEN_H

#include "seal/ring.h"

enum token_field {
	TOKEN_PEERS,	     /* IP addresses, separated by spaces */
	TOKEN_VIPS,	     /* likewise, with prefix lengths; "" for a backend node */
	TOKEN_KEYS,	     /* the text of cluster.key, and the admin keys: admin_list.h */
	TOKEN_TLS_KEYS,	     /* the text of tls.key; "" for a balancer */
	TOKEN_PROFILE,	     /* cluster.profile, or "" */
	TOKEN_SHARED,	     /* the name of the node's shared configuration, or "" */
	TOKEN_ADMIN_KEY,     /* the text of admin.key, or "" */
	TOKEN_LAYOUT,	     /* TOKEN_PLACES, or "" */
	TOKEN_HOSTS,	     /* the cluster's host names, only for display; "..." stands for more */
	TOKEN_PRIVATE_HOSTS, /* those that a public machine must not get, in the same form */
	TOKEN_FIELDS,
	/* This node's own settings, which are never encoded. */
	TOKEN_PUBLIC = TOKEN_FIELDS, /* cluster.public_addresses */
	TOKEN_ADVERTISE,	     /* cluster.advertise */
	TOKEN_ALL_FIELDS
};

#define TOKEN_PLACES "places" /* the machines are in different places: places.h */
#define TOKEN_HOST_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.*:_-"

enum { TOKEN_FIELD_SIZE = SEAL_FILE_MAX + 1, TOKEN_TEXT_SIZE = 14 * TOKEN_FIELD_SIZE };

enum { TOKEN_PORT = 7946 }; /* of every peer */

struct token {
	char fields[TOKEN_ALL_FIELDS][TOKEN_FIELD_SIZE];
};

/* Tests for an address that TOKEN_PEERS or TOKEN_VIPS may have. */
bool token_is_address(enum token_field field, const char *text);

/* Encodes a token. Returns `buf`. */
const char *token_encode(const struct token *t, char buf[TOKEN_TEXT_SIZE]);

/* Decodes and validates a token, ignoring white space. Returns NULL, or an error message that
 * quotes no part of it. */
const char *token_decode(const char *text, struct token *ret);

/* Decodes the only token in text that was pasted from a terminal or a chat. Ignores a prompt, a
 * command, quotes and a comment around the token. */
const char *token_decode_pasted(const char *text, struct token *ret);

#endif
