/* Exchanges the lists of config/sections.h, by which a warning names the sections in which two
 * nodes differ. A node offers its list only while it differs from another node of its role. */
#ifndef CONTROL_CLUSTER_SECTIONS_INTERNAL_H
#define CONTROL_CLUSTER_SECTIONS_INTERNAL_H

#include "control/cluster/cluster.h"
#include "textbuf/textbuf.h"

enum { SECTIONS_KEY_BYTES = 32 };

struct cluster_sections {
	struct document *document;
	uint8_t *own; /* this node's list; NULL: none */
	size_t own_size;
	bool is_secret; /* the node runs an encrypted revision, so it offers the list encrypted */
	bool has_key;
	uint8_t key[SECTIONS_KEY_BYTES];
};

/* Returns false if memory runs out. */
bool cluster_sections_open(struct cluster *cl);

/* Starts or stops offering this node's list. */
void cluster_sections_offer(struct cluster *cl, bool is_offered);

enum sections_result { SECTIONS_FOUND, SECTIONS_AWAITED, SECTIONS_UNREADABLE };

/* Copies a member's list to `ret`, which is empty, if the list has arrived and has this digest. */
enum sections_result cluster_sections_of(
	struct cluster *cl, uint64_t id, uint64_t digest, struct textbuf *ret);

#endif
