/* Finds the protected paths of which a request's path is another spelling
 * (doc/internals/access-rules.md#other-spellings-of-a-path). Thread-safe. */
#ifndef RUNTIME_ACCESS_SPELLINGS_H
#define RUNTIME_ACCESS_SPELLINGS_H

#include "runtime/access/added.h"

struct spelling_search {
	struct added_rules *to;
	const struct config_route *own;
	struct match_input *in;
	struct span path; /* normalized */
	void (*visit)(const struct spelling_search *s, struct span spelling);
	const void *arg;
};

/* Calls s->visit with each protected path of the host that s->path may be another spelling of. For a folder, the
 * other names of the same file are among them. */
void spellings_search(const struct spelling_search *s);

/* Routes a path among the routes to the request's own servers, and unless `skips_blocks` the blocks. Sets
 * *ret_closed_by as route_find() sets match_input.closed_by. */
const struct config_route *spellings_route(const struct spelling_search *s, struct span path,
	bool skips_blocks, const struct config_route **ret_closed_by);

/* A `visit` that routes the spelling, and adds the rules that it meets to s->to. */
void spellings_add_rules(const struct spelling_search *s, struct span spelling);

/* Tests whether the rules of `other`, which gets `spelling`, leave out s->path on purpose. `taker` is the route
 * that gets s->path, or NULL. */
bool spellings_is_exception(const struct spelling_search *s, const struct config_route *taker,
	const struct config_route *other, struct span spelling);

/* Returns a normalized path as the route `r` spells it, in `buf`. It is empty if there is no such spelling. */
struct span spellings_as_protected(const struct config_route *r, struct match_input *in,
	struct span path, uint8_t buf[HTTP_HEAD_MAX]);

#endif
