/* Asks all other live members a question, and collects their answers, which may take many messages
 * (doc/internals/protocol.md#inquiries). The asking node requests one page at a time, and repeats a request
 * that gets no reply. It gives up on a member after 1.5 s without one. */
#ifndef CONTROL_CLUSTER_INQUIRY_H
#define CONTROL_CLUSTER_INQUIRY_H

#include "control/cluster/cluster.h"
#include "textbuf/textbuf.h"

/* The largest page, and the largest question. */
enum { INQUIRY_PAGE_BYTES = CLUSTER_VALUE_MAX - 10 };

struct inquiry_request {
	uint64_t from;
	uint32_t query; /* the same for all pages of one answer */
	uint16_t page;	/* 0 for the first; the member that answers numbers the others */
};

struct inquiry_type {
	enum cluster_message message;
	size_t answer_max; /* a longer answer counts as missing */
	/* A member wants a page. Call inquiry_reply() now or later, or wait for the request to be repeated. */
	void (*asked)(void *arg, const struct inquiry_request *q, struct span question);
	/* All members have answered or were given up. It runs from the loop, and may start the next inquiry. */
	void (*done)(void *arg);
};

struct inquiry_answer {
	uint64_t member;
	struct textbuf bytes; /* all pages; empty if it is missing */
	struct mono heard;
	bool is_missing;
};

struct inquiry;

/* Borrows `type`. Returns NULL if out of memory. Free it only once the cluster's hooks can no longer run. */
struct inquiry *inquiry_new(struct event_base *base, struct cluster *cluster,
	const struct inquiry_type *type, void *arg);
void inquiry_free(struct inquiry *s);

/* Discards the previous answers, and asks. Do not call it again before `done`. */
void inquiry_start(struct inquiry *s, struct span question);

/* Returns a member's answer, or NULL if it was not asked. It is valid from `done` until the next start. */
const struct inquiry_answer *inquiry_answer(const struct inquiry *s, uint64_t member);

/* Tests whether a report that covers the last `window_s` seconds lacks this member. Returns the reason, such as "is dead",
 * or NULL. */
const char *inquiry_lacks(
	const struct inquiry *s, const struct cluster_member *m, unsigned window_s);

/* Sends a page. `next_page` is above q->page, or 0 at the end. */
void inquiry_reply(
	struct inquiry *s, const struct inquiry_request *q, uint16_t next_page, struct span page);

#endif
