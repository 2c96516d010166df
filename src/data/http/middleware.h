/* The hooks of a middleware type (config/middleware/type.h). doc/internals/extending.md has an example.
 *
 * Request hooks run in chain order. Response hooks run in reverse, and only for the middleware that
 * let the request pass. Every hook is optional, and runs in the worker. */
#ifndef DATA_HTTP_MIDDLEWARE_H
#define DATA_HTTP_MIDDLEWARE_H

#include "base/arena.h"
#include "config/middleware/settings.h"
#include "data/http/exchange.h"
#include "http/reply.h"

struct added_rules;
struct copies;
struct verifier;

/* A request that stays suspended this long gets 503. */
enum { MIDDLEWARE_SUSPEND_MS = 15000 };

enum middleware_result {
	MIDDLEWARE_CONTINUE,
	MIDDLEWARE_RESPONDED, /* the hook has responded: http/respond.h */
	MIDDLEWARE_SUSPEND,   /* the middleware will call middleware_resume() */
};

/* The argument of the per-request hooks. */
struct middleware_call {
	struct http_exchange *x;
	/* The settings, valid until the response hooks have run. A long response can outlive them, so
	 * accepts_body, is_contended, on_end and a body filter must use only the state. */
	union {
		const void *settings; /* the type's own struct, if it has a settings_size */
		const struct config_middleware *group; /* otherwise */
	};
	void *state;  /* state_size bytes for this instance and request, zeroed at first */
	void *shared; /* the result of worker_new */
	/* The received request head, which x->head indexes. It and the spans in x->request are valid
	 * only during on_request and on_resume. */
	struct span head;
};

/* A response head that is about to be written: interim or final, from a server or local. */
struct http_response {
	unsigned status;
	const struct http_reply *upstream;	 /* NULL: a local response */
	const struct http_local_response *local; /* NULL: from a server */
	struct span head; /* the server's head, which x->head indexes; empty if local */
	struct http_edits edits;
	bool omits_length; /* of a server's response that has no body */
};

enum http_filter_result {
	HTTP_FILTER_OUT,  /* x->out has bytes to send */
	HTTP_FILTER_MORE, /* more input is needed */
	HTTP_FILTER_DONE,
	HTTP_FILTER_BAD, /* the server's framing is invalid */
	HTTP_FILTER_NO_MEMORY,
};

/* Transforms the body of a server's response. on_response may set x->body_filter if it is NULL. The
 * filter writes chunks for HTTP/1.1 and bare data for HTTP/2, and clears the pointer when done. */
struct http_body_filter {
	/* Consumes bytes of *in through x->response_body, and appends to x->out. */
	enum http_filter_result (*run)(struct http_body_filter *f, struct http_buffer **in);
	/* Called when the server pauses. Returns true if `run` now has buffered output. */
	bool (*flush)(struct http_body_filter *f);
};

/* The worker's services. A middleware may keep these pointers for the life of the worker. */
struct middleware_deps {
	struct loop *loop;
	struct copies *copies;	 /* of compressed bodies; may be NULL */
	struct mailbox *mailbox; /* commands sent here reach worker_command */
	struct verifier *verifier;
};

struct middleware_hooks {
	const char *name; /* required in order to suspend: the request's state in `show sess` */
	size_t state_size;
	enum end_reason timeout_reason; /* logged if a suspended request times out */
	bool asks_service; /* it needs a service that this node may be unable to reach */
	bool only_watches; /* on_response changes nothing, and so also runs on the sender with `spread` */

	/* Authentication only. Runs before the first request hook of the chain, and cannot suspend. */
	enum middleware_result (*on_start)(const struct middleware_call *call);
	/* Handles a request. May edit x->request_edits and rewrite the path or host. */
	enum middleware_result (*on_request)(const struct middleware_call *call);
	/* Runs instead of on_request after middleware_resume(). Required in order to suspend. */
	enum middleware_result (*on_resume)(const struct middleware_call *call);
	/* Called when a suspended request times out or loses its client. It must not be resumed. */
	void (*on_cancel)(const struct middleware_call *call);
	/* Checks n more bytes of a request body that has no Content-Length. False causes a 413. */
	bool (*accepts_body)(const struct middleware_call *call, size_t n);
	/* Tests whether a slot that the request holds was denied to another within HTTP_CONTENTION_MS. */
	bool (*is_contended)(const struct middleware_call *call);
	/* May edit the response, or replace it by responding if its status is at least 200. To respond
	 * later, it calls http_exchange_suspend() and returns MIDDLEWARE_RESPONDED. */
	enum middleware_result (*on_response)(
		const struct middleware_call *call, struct http_response *response);
	/* Releases the state. Runs once for every request that reached this instance. */
	void (*on_end)(const struct middleware_call *call);

	/* Creates the state that all instances share in one worker. NULL means out of memory. */
	void *(*worker_new)(const struct middleware_deps *deps);
	void (*worker_free)(void *shared);
	/* Runs at the end of every loop iteration, to send batched work. */
	void (*worker_flush)(void *shared);
	/* Receives results from other threads, and ignores those meant for other types. */
	void (*worker_command)(void *shared, const struct worker_command *command);
};

/* Calls http_exchange_refuse(), and returns the result for a hook that has responded. */
enum middleware_result middleware_refuse(
	struct http_exchange *x, unsigned status, enum end_reason reason, const char *why);

/* Continues a suspended request. Must not be called from one of its hooks. May free the exchange,
 * its middleware state, and other exchanges of the same connection. */
void middleware_resume(struct http_exchange *x);

/* Replace x->request.path, or the Host that the server gets. The route and X-Forwarded-Host stay the
 * same. The text is copied. Return false if it is invalid or memory is short. */
bool middleware_set_path(struct http_exchange *x, struct span path);
bool middleware_set_host(struct http_exchange *x, struct span authority);

/* Records whether the `regex` of a rewrite has matched. */
void middleware_count_regex(struct http_exchange *x, bool has_matched);

/* Returns the number of misses since the last match. */
unsigned middleware_missed_regexes(const struct http_exchange *x);

/* Appends rules of other routes to this request's chain, unless it has them. Call it from on_request, and return
 * its result. */
enum middleware_result middleware_borrow(struct http_exchange *x, const struct added_rules *added);

/* Returns the route that the running request hook belongs to: x->route, unless it is borrowed. */
int middleware_route(const struct http_exchange *x);

/* Returns the path before any rewriting. */
struct span middleware_received_path(const struct http_exchange *x);

/* Tests whether the chain has a login, including one that another route has added. */
bool middleware_has_login(const struct http_exchange *x);

/* Tests whether the request was refused before it had passed all authentication of its chain. */
bool middleware_lacks_login(const struct http_exchange *x);

/* Reserves the right to replace the response. Returns true only once per request, so that one error
 * page does not replace another. */
bool middleware_claim_error_page(struct http_exchange *x);
bool middleware_has_error_page(const struct http_exchange *x);

#endif
