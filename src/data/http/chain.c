#include "data/http/chain.h"

#include "base/asan.h"
#include "base/bug.h"
#include "config/middleware/type.h"
#include "data/http/respond.h"
#include "http/bytes.h"
#include "runtime/access/added.h"

#include <stdalign.h>
#include <stdlib.h>

/* A step of another route, which runs between those of the request's own chain. Lives in a pooled buffer. */
struct borrowed_step {
	struct borrowed_step *next; /* by position */
	size_t position;
	struct http_chain_step step;
	size_t size;
	int route;
	enum added_reason reason;
	alignas(max_align_t) uint8_t state[];
};

/* A request's own copy of its chain, without the settings. */
struct detached_chain {
	struct http_chain chain;
	struct http_chain_step steps[];
};

/* One request's progress through a chain. Lives in a pooled buffer. */
struct http_chain_run {
	const struct http_chain *chain;
	struct detached_chain *detached; /* holds `chain` after http_chain_detach() */
	struct borrowed_step *borrowed;
	size_t n_steps, n_to_login; /* including the borrowed ones */
	size_t size;		    /* of the pooled buffer that holds this struct */
	size_t entered;		    /* steps that have seen the request */
	size_t passed;		    /* steps that let it continue, and therefore see the response */
	bool suspended, has_error_page, lacks_login;
	unsigned missed_regexes;
	int lender; /* the route of the latest borrowed step */
	struct span received_path;
	struct http_buffer *head;	 /* saved while suspended */
	struct http_buffer *path, *host; /* rewritten */
	struct http_buffer *first_path;	 /* rewritten by on_start */
	/* After a rewrite: a copy of received_path, if it fits. */
	uint8_t n_client_path, client_path[127];
	alignas(max_align_t) uint8_t state[];
};

void http_chain_append(struct arena *arena, struct http_chain *chain, struct http_chain_step step)
{
	struct http_chain_step *steps = arena_array(arena, chain->n_steps + 1, sizeof(*steps));
	const size_t align = alignof(max_align_t);

	for (size_t i = 0; i < chain->n_steps; i++)
		steps[i] = chain->steps[i];
	step.state_offset = (uint32_t)chain->state_size;
	steps[chain->n_steps++] = step;
	chain->steps = steps;
	if (step.hooks->on_start)
		chain->n_to_login = chain->n_steps;
	chain->asks_service |= step.hooks->asks_service;
	chain->state_size += (step.hooks->state_size + ASAN_RED_ZONE + align - 1) / align * align;
}

/* Returns NULL for a step of the request's own chain. */
static struct borrowed_step *borrowed_at(const struct http_chain_run *run, size_t i)
{
	struct borrowed_step *b = run->borrowed;

	while (b && b->position < i)
		b = b->next;
	return b && b->position == i ? b : NULL;
}

static const struct http_chain_step *step_at(const struct http_chain_run *run, size_t i)
{
	size_t own = i;

	for (const struct borrowed_step *b = run->borrowed; b && b->position <= i;
		b = b->next, own--)
		if (b->position == i)
			return &b->step;
	return &run->chain->steps[own];
}

static const struct middleware_hooks *hooks_at(const struct http_exchange *x, size_t i)
{
	return step_at(x->chain, i)->hooks;
}

static struct middleware_call call_at(struct http_exchange *x, size_t i)
{
	const struct http_chain_step *step = step_at(x->chain, i);
	struct borrowed_step *borrowed = borrowed_at(x->chain, i);

	return (struct middleware_call){
		.x = x,
		.settings = step->settings,
		.state = borrowed ? borrowed->state : x->chain->state + step->state_offset,
		.shared = x->conn->http->middleware_shared[step->shared_index],
	};
}

/* Replaces *b with a copy of `text`, which may point into it. */
static bool save(struct http_exchange *x, struct http_buffer **b, struct span text)
{
	struct http_buffer *copy = NULL;

	if (!http_buffer_reserve(http_conn_pool(x->conn), &copy, text.n))
		return false;
	http_buffer_put(copy, text);
	http_buffer_drop(http_conn_pool(x->conn), b);
	*b = copy;
	return true;
}

/* --- the request --- */

/* Copies the request head of a suspended request, because the input buffer is reused for the body. */
static bool save_head(struct http_exchange *x, struct span head)
{
	struct http_request *r = &x->request;
	struct span *parts[] = {&r->method_text, &r->authority, &r->host.host, &r->path, &r->query,
		&r->upgrade, &x->chain->received_path, NULL};

	if (!save(x, &x->chain->head, head))
		return false;
	for (struct span **part = parts; *part; part++) {
		uintptr_t offset = (uintptr_t)(*part)->p - (uintptr_t)head.p;

		if (offset < head.n)
			(*part)->p = x->chain->head->bytes + offset;
	}
	return true;
}

enum middleware_result middleware_refuse(
	struct http_exchange *x, unsigned status, enum end_reason reason, const char *why)
{
	http_exchange_refuse(x, status, reason, why);
	return MIDDLEWARE_RESPONDED;
}

static enum middleware_result out_of_memory(struct http_exchange *x)
{
	return middleware_refuse(x, 503, END_NO_MEMORY, NULL);
}

static enum middleware_result suspend(struct http_exchange *x, struct span head)
{
	x->chain->suspended = true;
	if (x->chain->head || save_head(x, head))
		return MIDDLEWARE_SUSPEND;
	http_chain_cancel(x);
	return out_of_memory(x);
}

static enum middleware_result run_step(struct http_exchange *x, size_t i, struct span head)
{
	const struct middleware_hooks *hooks = hooks_at(x, i);
	struct middleware_call call = call_at(x, i);

	call.head = head;
	if (x->chain->borrowed) {
		const struct borrowed_step *b = borrowed_at(x->chain, i);

		x->added_for = (uint8_t)(b ? b->reason : ADDED_NEVER);
		x->chain->lender = b ? b->route : x->chain->lender;
	}
	if (i < x->chain->entered)
		return hooks->on_resume(&call);
	x->chain->entered++;
	return hooks->on_request ? hooks->on_request(&call) : MIDDLEWARE_CONTINUE;
}

static enum middleware_result run_steps(struct http_exchange *x, struct span head)
{
	for (struct http_chain_run *run = x->chain; run->passed < run->n_steps; run->passed++) {
		enum middleware_result result = run_step(x, run->passed, head);

		if (result != MIDDLEWARE_CONTINUE)
			return result == MIDDLEWARE_SUSPEND ? suspend(x, head) : result;
		run->lacks_login = run->passed + 1 < run->n_to_login;
	}
	x->added_for = ADDED_NEVER;
	if (!x->request_edits.failed)
		return MIDDLEWARE_CONTINUE;
	http_exchange_refuse_edited(x);
	return MIDDLEWARE_RESPONDED;
}

/* Poisons the bytes between and after the states of the steps. */
static void poison_red_zones(struct http_chain_run *run)
{
	const struct http_chain_step *steps = run->chain->steps;

	asan_poison(run->state, run->size - sizeof(*run));
	for (size_t i = 0; i < run->chain->n_steps; i++)
		asan_unpoison(run->state + steps[i].state_offset, steps[i].hooks->state_size);
}

enum middleware_result http_chain_start(struct http_exchange *x, const struct http_chain *chain,
	const struct added_rules *added, struct span head)
{
	size_t need = sizeof(*x->chain) + chain->state_size, size;
	struct http_chain_run *run =
		need <= BUFFERS_LARGEST ? buffers_get(http_conn_pool(x->conn), need, &size) : NULL;

	if (!run)
		return out_of_memory(x);
	memset(run, 0, need);
	run->chain = chain;
	run->n_steps = chain->n_steps;
	run->n_to_login = chain->n_to_login;
	run->size = size;
	if (ASAN_ENABLED)
		poison_red_zones(run);
	run->lacks_login = chain->n_to_login > 0;
	x->chain = run;
	x->request_edits.pool = http_conn_pool(x->conn);
	if (added && middleware_borrow(x, added) != MIDDLEWARE_CONTINUE)
		return MIDDLEWARE_RESPONDED;
	for (size_t i = 0; i < run->n_to_login; i++) {
		const struct middleware_call call = call_at(x, i);

		if (hooks_at(x, i)->on_start && !borrowed_at(run, i) &&
			hooks_at(x, i)->on_start(&call) != MIDDLEWARE_CONTINUE)
			return MIDDLEWARE_RESPONDED;
	}
	if (x->request_edits.failed)
		return out_of_memory(x);
	run->received_path = x->request.path;
	if (run->path) { /* a later rewrite must not free it */
		run->first_path = run->path;
		run->path = NULL;
	}
	return run_steps(x, span_of(head.p, x->head.len));
}

enum middleware_result http_chain_resume(struct http_exchange *x, struct span *ret_head)
{
	BUG_ON(!x->chain->suspended);
	x->chain->suspended = false;
	*ret_head = http_buffer_held(x->chain->head);
	return run_steps(x, *ret_head);
}

void http_chain_drop_head(struct http_exchange *x)
{
	http_buffer_drop(http_conn_pool(x->conn), &x->chain->head);
}

const struct middleware_hooks *http_chain_suspended_by(const struct http_exchange *x)
{
	return hooks_at(x, x->chain->entered - 1);
}

void http_chain_cancel(struct http_exchange *x)
{
	const struct middleware_hooks *hooks;
	struct middleware_call call;

	if (!x->chain->suspended) /* if on_start refused the request, no step was entered */
		return;
	hooks = http_chain_suspended_by(x);
	call = call_at(x, x->chain->entered - 1);
	if (hooks->on_cancel)
		hooks->on_cancel(&call);
	x->chain->suspended = false;
}

struct span middleware_received_path(const struct http_exchange *x)
{
	return x->chain ? x->chain->received_path : x->request.path;
}

static void keep_client_path(struct http_chain_run *run, struct span path)
{
	if (path.n == 0 || path.n > sizeof(run->client_path))
		return;
	run->n_client_path = (uint8_t)path.n;
	memcpy(run->client_path, path.p, path.n);
}

bool middleware_set_path(struct http_exchange *x, struct span path)
{
	if (path.n == 0 || path.p[0] != '/' || memchr(path.p, '?', path.n) ||
		!http_is_all(path, HTTP_BYTE_TARGET | HTTP_BYTE_HIGH) ||
		!save(x, &x->chain->path, path))
		return false;
	keep_client_path(x->chain, x->chain->received_path);
	if (path.n > x->request.path.n)
		x->request_edits.added_bytes += (uint32_t)(path.n - x->request.path.n);
	x->request.path = http_buffer_held(x->chain->path);
	x->extra_slashes = 0;
	return true;
}

bool http_chain_client_path(const struct http_exchange *x, struct span *ret)
{
	if (!x->chain || !x->chain->path)
		return false;
	*ret = span_of(x->chain->client_path, x->chain->n_client_path);
	return true;
}

void middleware_count_regex(struct http_exchange *x, bool has_matched)
{
	x->chain->missed_regexes = has_matched ? 0 : x->chain->missed_regexes + 1;
}

unsigned middleware_missed_regexes(const struct http_exchange *x)
{
	return x->chain->missed_regexes;
}

bool middleware_set_host(struct http_exchange *x, struct span authority)
{
	struct http_authority parsed;

	if (!http_authority_parse(authority, &parsed) || !save(x, &x->chain->host, authority))
		return false;
	x->request_edits.added_bytes += (uint32_t)authority.n;
	x->server_host = http_buffer_held(x->chain->host);
	return true;
}

/* --- rules of other routes --- */

/* The ClientIP() of a router has no response of its own. */
static enum middleware_result block(const struct middleware_call *call)
{
	if (!call->settings)
		return middleware_refuse(call->x, 403, END_SOURCE_REFUSED, NULL);
	http_respond_fixed(call->x, call->settings);
	return MIDDLEWARE_RESPONDED;
}

static struct http_chain_step step_of(
	const struct http_exchange *x, const struct added_rule *added, int route)
{
	static const struct middleware_hooks block_hooks = {.on_request = block};
	const struct http_chain_step *step =
		http_chain_of(http_exchange_generation(x), x->listener, route)->steps;
	bool is_block = added->rule.kind == ANNOUNCED_RULE_REFUSAL;

	if (!added->rule.group)
		return (struct http_chain_step){
			.hooks = &block_hooks, .settings = is_block ? &added->from->respond : NULL};
	while (step->group != added->rule.group || step->shared_index != added->rule.type)
		step++;
	return *step;
}

/* A borrowed step runs before the steps that change the request, so that a login service sees what the client has
 * sent. An inherited address list also runs before any login, so that nobody outside it can try passwords. */
static size_t position_of(const struct http_chain_run *run, const struct added_rule *added)
{
	bool precedes_login =
		added->reason == ADDED_FOR_ROUTE && added->rule.rule_class == ACCESS_ADDRESS_LIST;
	size_t at = run->n_steps;

	while (at > run->entered &&
		config_middleware_types[step_at(run, at - 1)->shared_index]->order >=
			CONFIG_ORDER_OF_CHANGES)
		at--;
	for (size_t i = run->entered; precedes_login && i < at; i++)
		if (step_at(run, i)->hooks->on_start)
			return i;
	return at;
}

static enum middleware_result borrow(struct http_exchange *x, const struct added_rule *added)
{
	int route = (int)(added->from - http_exchange_listener(x)->routes);
	struct http_chain_step step = step_of(x, added, route);
	struct http_chain_run *run = x->chain;
	struct borrowed_step **link = &run->borrowed, *b;
	size_t at = position_of(run, added), size;
	struct middleware_call call;

	for (size_t i = 0; i < run->n_steps; i++)
		if (hooks_at(x, i) == step.hooks && step_at(run, i)->group == step.group)
			return MIDDLEWARE_CONTINUE;
	b = buffers_get(http_conn_pool(x->conn), sizeof(*b) + step.hooks->state_size, &size);
	if (!b)
		return out_of_memory(x);
	while (*link && (*link)->position < at)
		link = &(*link)->next;
	*b = (struct borrowed_step){*link, at, step, size, route, added->reason};
	memset(b->state, 0, step.hooks->state_size);
	*link = b;
	for (b = b->next; b; b = b->next)
		b->position++;
	run->n_steps++;
	run->n_to_login += at < run->n_to_login;
	if (!step.hooks->on_start)
		return MIDDLEWARE_CONTINUE;
	call = call_at(x, at);
	run->n_to_login = at < run->n_to_login ? run->n_to_login : at + 1;
	run->lacks_login = true;
	return step.hooks->on_start(&call);
}

enum middleware_result middleware_borrow(struct http_exchange *x, const struct added_rules *added)
{
	enum middleware_result result = MIDDLEWARE_CONTINUE;

	if (added->n > 0 && x->chain->received_path.n == 0)
		keep_client_path(x->chain, x->request.path);
	for (size_t i = 0; i < added->n && result == MIDDLEWARE_CONTINUE; i++)
		result = borrow(x, &added->all[i]);
	return result;
}

const struct config_route *http_chain_lender(const struct http_exchange *x)
{
	return x->chain && !x->chain->detached
		       ? &http_exchange_listener(x)->routes[x->chain->lender]
		       : NULL;
}

struct span http_chain_spelling(const struct http_exchange *x)
{
	return span_of(x->chain->client_path, x->chain->n_client_path);
}

int middleware_route(const struct http_exchange *x)
{
	const struct borrowed_step *b = borrowed_at(x->chain, x->chain->passed);

	return b ? b->route : x->route;
}

bool http_chain_accepts_body(struct http_exchange *x, size_t n)
{
	for (size_t i = 0; i < x->chain->passed; i++) {
		const struct middleware_call call = call_at(x, i);

		if (hooks_at(x, i)->accepts_body && !hooks_at(x, i)->accepts_body(&call, n))
			return false;
	}
	return true;
}

bool http_chain_is_contended(struct http_exchange *x)
{
	for (size_t i = 0; i < x->chain->passed; i++) {
		const struct middleware_call call = call_at(x, i);

		if (hooks_at(x, i)->is_contended && hooks_at(x, i)->is_contended(&call))
			return true;
	}
	return false;
}

/* --- the response --- */

bool middleware_has_login(const struct http_exchange *x)
{
	return x->chain->n_to_login > 0;
}

bool middleware_lacks_login(const struct http_exchange *x)
{
	return x->chain->lacks_login;
}

bool http_chain_has_verified(const struct http_exchange *x, const char *header)
{
	for (size_t i = 0; header && i < x->chain->passed; i++) {
		const struct http_chain_step *step = step_at(x->chain, i);
		const struct config_middleware_type *t =
			config_middleware_types[step->shared_index];

		if (t->sets_header && t->sets_header(step->group, span_str(header)))
			return true;
	}
	return false;
}

bool http_chain_has_passed_rule(const struct http_exchange *x, unsigned classes)
{
	for (size_t i = 0; i < x->chain->passed; i++) {
		const struct http_chain_step *step = step_at(x->chain, i);
		struct access_rule rule = {
			.type = (uint8_t)step->shared_index, .group = step->group};

		if (config_middleware_types[rule.type]->rule_class & classes &&
			access_rule_restricts(&rule) != ACCESS_NO)
			return true;
	}
	return false;
}

bool http_chain_has_passed(const struct http_exchange *x, const struct access_rule *rule)
{
	for (size_t i = 0; rule->group && i < x->chain->passed; i++)
		if (step_at(x->chain, i)->group == rule->group &&
			step_at(x->chain, i)->shared_index == rule->type)
			return true;
	return false;
}

bool middleware_claim_error_page(struct http_exchange *x)
{
	bool is_first = !x->chain->has_error_page;

	x->chain->has_error_page = true;
	return is_first;
}

bool middleware_has_error_page(const struct http_exchange *x)
{
	return x->chain->has_error_page;
}

/* While a hook runs, `passed` covers only the steps before it, so only those steps see a response
 * that it substitutes. */
bool http_chain_filter_response(struct http_exchange *x, struct http_response *response)
{
	struct http_chain_run *run = x->chain;
	size_t passed = run->passed;
	bool is_filtered = x->spread.is_sent && response->upstream; /* by the member */

	response->edits.pool = http_conn_pool(x->conn);
	while (run->passed > 0) {
		const struct middleware_hooks *hooks = hooks_at(x, --run->passed);
		const struct middleware_call call = call_at(x, run->passed);

		if (hooks->on_response && (hooks->only_watches || !is_filtered) &&
			hooks->on_response(&call, response) != MIDDLEWARE_CONTINUE)
			return false;
	}
	run->passed = passed;
	return true;
}

/* --- reloads and release --- */

static struct http_chain_step without_settings(struct http_chain_step step)
{
	step.group = NULL;
	step.settings = NULL;
	return step;
}

bool http_chain_detach(struct http_exchange *x)
{
	struct http_chain_run *run = x->chain;
	const struct http_chain *chain = run->chain;
	struct detached_chain *copy;

	if (run->detached)
		return true;
	copy = malloc(sizeof(*copy) + chain->n_steps * sizeof(copy->steps[0]));
	if (!copy)
		return false;
	copy->chain = *chain;
	copy->chain.steps = copy->steps;
	for (size_t i = 0; i < chain->n_steps; i++)
		copy->steps[i] = without_settings(chain->steps[i]);
	for (struct borrowed_step *b = run->borrowed; b; b = b->next)
		b->step = without_settings(b->step);
	run->detached = copy;
	run->chain = &copy->chain;
	return true;
}

void http_chain_end(struct http_exchange *x)
{
	struct http_chain_run *run = x->chain;

	http_chain_cancel(x);
	for (size_t i = run->entered; i-- > 0;) {
		const struct middleware_call call = call_at(x, i);

		if (hooks_at(x, i)->on_end)
			hooks_at(x, i)->on_end(&call);
	}
	while (run->borrowed) {
		struct borrowed_step *b = run->borrowed;

		run->borrowed = b->next;
		buffers_put(http_conn_pool(x->conn), b, b->size);
	}
	http_edits_release(&x->request_edits);
	http_buffer_drop(http_conn_pool(x->conn), &run->head);
	http_buffer_drop(http_conn_pool(x->conn), &run->path);
	http_buffer_drop(http_conn_pool(x->conn), &run->first_path);
	http_buffer_drop(http_conn_pool(x->conn), &run->host);
	free(run->detached);
	buffers_put(http_conn_pool(x->conn), run, run->size);
	x->chain = NULL;
}
