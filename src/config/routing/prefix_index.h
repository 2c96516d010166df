/* Narrows a host's routes to those that can match a request. Most routes require a literal prefix
 * of the path, the host name or a header, and each is listed under its rarest one. */
#ifndef CONFIG_ROUTING_PREFIX_INDEX_H
#define CONFIG_ROUTING_PREFIX_INDEX_H

#include "config/reader/index.h"
#include "config/route.h"
#include "config/routing/condition.h"

enum {
	PREFIX_INDEX_MIN_ROUTES = 24, /* a scan of fewer is faster */
	PREFIX_INDEX_SUBJECTS = 16,
	PREFIX_INDEX_BYTES = 128, /* a longer prefix is cut */
	PREFIX_INDEX_WORDS = (UINT16_MAX + 1) / 64,
};

/* The path, the host name or one header. */
struct prefix_subject {
	enum condition_kind kind;
	struct span name;
	bool any_case;				   /* its prefixes are in lower case */
	uint64_t lengths[PREFIX_INDEX_BYTES / 64]; /* bit N: a prefix has N + 1 bytes */
};

struct prefix_index {
	struct prefix_subject subjects[PREFIX_INDEX_SUBJECTS];
	size_t n_subjects, n_words;
	uint64_t *always;	  /* bit N: position N has no prefix */
	struct config_index keys; /* (subject, prefix) -> struct prefix_key * */
};

/* Indexes `all[routes[i]]` by position i. Returns NULL if the list is too short to need that. */
const struct prefix_index *prefix_index_new(
	struct arena *arena, const struct config_route *all, const uint16_t *routes, size_t n);

/* Sets the bits of the positions that are listed under a prefix of a subject's value. */
void prefix_index_mark(
	const struct prefix_index *index, size_t subject, struct span value, uint64_t *positions);

#endif
