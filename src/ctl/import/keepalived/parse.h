/* Parses keepalived.conf into a tree of statements. */
#ifndef CTL_IMPORT_KEEPALIVED_PARSE_H
#define CTL_IMPORT_KEEPALIVED_PARSE_H

#include "ctl/import/import.h"

enum { KEEPALIVED_WORDS_MAX = 32 };

struct keepalived_node {
	struct import_place at;
	const char **w; /* n words, followed by three empty ones */
	size_t n;
	uint32_t used; /* bit N: a translation used word N */
	struct keepalived_node *parent, *first, *last, *next;
};

/* Appends the file's statements to `root`, with includes and $NAME=value definitions resolved.
 * Reports syntax errors. */
void keepalived_parse(
	struct import *im, const struct import_file *file, struct keepalived_node *root);

#endif
