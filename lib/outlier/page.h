/* A page is what a test request asks for. The workers remember how each server has responded to its
 * pages, so that a test's result can be compared with the server's healthy past. */
#ifndef OUTLIER_PAGE_H
#define OUTLIER_PAGE_H

#include "base/fnv.h"

#include <endian.h>
#include <stdbool.h>
#include <string.h>

enum { OUTLIER_HOST_SIZE = 160, OUTLIER_PATH_SIZE = 96 };

struct outlier_page {
	char host[OUTLIER_HOST_SIZE]; /* the Host that the server gets; may be empty */
	char path[OUTLIER_PATH_SIZE]; /* without a query; empty: "/" */
	bool is_secure;		      /* the visitor used HTTPS */
	uint8_t history;	      /* enum outlier_history of "/" on that host */
	uint32_t host_id;	      /* of the host that the visitor asked for */
};

/* What a server has done with the GET requests for a page. */
enum outlier_history {
	/* The kinds of status that requests without cookies, credentials and query have got. */
	OUTLIER_GAVE_PAGE = 1,
	OUTLIER_GAVE_REDIRECT = 2,
	OUTLIER_GAVE_REFUSAL = 4,
	OUTLIER_GAVE_NOTHING = 8,
	OUTLIER_KINDS = 15,

	OUTLIER_HAS_WORKED = 16, /* for any request */
	OUTLIER_TAKES_LONG = 32, /* a response has come after OUTLIER_LONG_MS, as in a long poll */
};

enum { OUTLIER_LONG_MS = 10000 };

/* Returns the kind of a status, or 0 if it says more about the request than about the page. */
static inline unsigned outlier_kind_of(unsigned status)
{
	if (status / 100 == 2 || status == 304)
		return OUTLIER_GAVE_PAGE;
	if (status / 100 == 3)
		return OUTLIER_GAVE_REDIRECT;
	if (status == 401 || status == 403)
		return OUTLIER_GAVE_REFUSAL;
	return status == 404 || status == 410 ? OUTLIER_GAVE_NOTHING : 0;
}

/* Hashes a text with the bits of `mask` set. This runs for every request, so it takes eight bytes at a time. */
static inline uint32_t outlier_hash(uint32_t id, struct span text, uint64_t mask)
{
	uint64_t word;

	for (size_t at = 0; text.n < sizeof(word) && at < text.n; at++)
		id = fnv32_byte(id, (uint8_t)(text.p[at] | mask));
	for (size_t end = sizeof(word); text.n >= sizeof(word) && end < text.n + sizeof(word);
		end += sizeof(word)) {
		/* The last word may overlap the one before it. */
		memcpy(&word, text.p + (end < text.n ? end : text.n) - sizeof(word), sizeof(word));
		word = ((id + text.n) ^ (le64toh(word) | mask)) * UINT64_C(0x9e3779b97f4a7c15);
		id = (uint32_t)(word >> 32 ^ word);
	}
	return id;
}

/* Identifies a host name, whatever its letter case. Never returns 0. */
static inline uint32_t outlier_host_id(struct span name)
{
	uint32_t id = outlier_hash(FNV32_START, name, UINT64_C(0x2020202020202020));

	return id ? id : 1;
}

/* Identifies a page, also to other nodes. Never returns 0. */
static inline uint32_t outlier_page_id(struct span host, struct span path, bool is_secure)
{
	uint32_t id =
		outlier_hash(fnv32_byte(outlier_hash(FNV32_START, host, 0), is_secure), path, 0);

	return id ? id : 1;
}

/* What a worker tells the control thread about a request. */
struct outlier_sighting {
	enum outlier_sighting_kind {
		OUTLIER_SAW_LATE,
		OUTLIER_SAW_FAILURE,
		OUTLIER_SAW_GIVING_UP, /* the client has left a late request, or a timeout has ended it */
		OUTLIER_SAW_SUCCESS,
	} kind;
	struct outlier_page page; /* it has a path only for a failure of a page that has worked */
	uint32_t weight;	  /* it stands for so many requests of its kind */
	uint32_t client;	  /* a hash of the address */
	uint32_t late_ms; /* for how long it was late; 0 for a page that takes long anyway */
};

#endif
