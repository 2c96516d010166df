#define _GNU_SOURCE /* qsort_r */

#include "explain/forwarding.h"

#include "config/routing/nodes.h"
#include "outlier/page.h"
#include "runtime/forwarding/choice.h"

#include <stdlib.h>

struct report {
	FILE *out;
	bool is_refused;
};

static void on_refusal(void *arg, const struct forwarding_listener *l, const char *why)
{
	struct report *r = arg;

	r->is_refused |= l->node->is_live;
	if (r->out)
		fprintf(r->out, "  forward  not to %s (%s): %s\n", l->node->name, l->name, why);
}

static void on_no_copy(void *arg, const struct forwarding_listener *l, const char *why)
{
	struct report *r = arg;

	if (r->out)
		fprintf(r->out, "  spread   not to %s (%s): %s\n", l->node->name, l->name, why);
}

static int by_name(const void *a, const void *b, void *f)
{
	const struct forwarding_copy *one = a, *other = b;

	return strcmp(forwarding_node(f, one->node)->name, forwarding_node(f, other->node)->name);
}

/* Lists the copies that share a route's requests. Returns whether another node has one. */
static bool explain_spread(const struct forwarding *f, const struct forwarding_request *r,
	const struct forwarding_choice *choice, FILE *out)
{
	const struct snapshot *v = r->own.snapshot;
	struct forwarding_copy own = forwarding_own_copy(v, v->generation, r->own.route);
	const char *separator = "  spread   now over ";
	bool has_member = false;

	if (!config_route_hash_key(v->config, r->own.route) &&
		forwarding_is_behind_balancer(f, &r->arrival) &&
		forwarding_is_spread(f, r->arrival.listener, r->arrival.sni)) {
		fputs("  spread   not by this node, because the balancer spreads the clients\n",
			out);
		return false;
	}
	for (size_t i = 0; i < r->copies->n; i++)
		has_member |= r->copies->all[i].servers > 0 && r->copies->all[i].share > 0;
	if (!has_member) {
		fputs("  spread   not now, because no other node's copy takes part\n", out);
		return false;
	}
	own.node = f->self;
	if (!choice->is_left_out)
		forwarding_add_copy(r->copies, own);
	qsort_r(r->copies->all, r->copies->n, sizeof(own), by_name, (void *)(uintptr_t)f);
	for (const struct forwarding_copy *c = r->copies->all; c < r->copies->all + r->copies->n;
		c++) {
		if (c->servers == 0 || c->share == 0)
			continue;
		fprintf(out, "%s%s", separator, forwarding_node(f, c->node)->name);
		if (c->share < COPY_FULL_SHARE)
			fprintf(out, " (on trial, %u %% of its share)", c->share);
		separator = ", ";
	}
	fputc('\n', out);
	return true;
}

static const char *occasion(
	const struct forwarding_choice *choice, bool is_usable, bool has_ejected)
{
	if (choice->is_left_out)
		return "because nodes does not list this node";
	if (choice->is_foreign)
		return "because this node lacks the route";
	if (has_ejected && choice->is_usable)
		return "because this node's servers are ejected";
	return is_usable || !choice->is_usable ? "if this node's servers fail"
					       : "because this node has no usable server";
}

/* Tests whether an ejection takes a typical client to another node. */
static bool is_ejected(const struct forwarding *f, const struct forwarding_request *request)
{
	const struct snapshot *v = request->own.snapshot;
	const struct config_route *r = request->own.route;
	const struct snapshot_ejection *e;

	if (!r || !config_route_can_be_forwarded(r) || r->closed || r->split)
		return false;
	e = &v->backends[generation_backend_slot(v->generation, r->backend)].ejection;
	return outlier_leaves(&e->leavers, outlier_host_id(request->own.in->host)) ||
	       (e->state == OUTLIER_EJECTED &&
		       forwarding_is_spread(f, request->arrival.listener, request->arrival.sni));
}

struct forwarding_outlook explain_forwarding(const struct snapshot *v,
	const struct config_listener *l, int route, const struct match_input *request, FILE *out)
{
	const struct forwarding *f = v ? forwarding_of(v) : NULL;
	const struct forwarding_listener *own = f ? forwarding_own_listener(f, l->name) : NULL;
	struct match_input in = *request;
	struct report report = {.out = out};
	struct forwarding_copies copies = {0};
	struct forwarding_request r = {.own = {v, l, route >= 0 ? &l->routes[route] : NULL, &in},
		.copies = &copies,
		.on_refusal = on_refusal,
		.on_no_copy = on_no_copy,
		.arg = &report};
	struct forwarding_choice choice;
	bool is_usable, is_now;

	if (!own)
		return (struct forwarding_outlook){0};
	in.skipped = NULL;
	r.arrival = forwarding_typical_arrival(f, own, l->tls ? in.host : span_str(""));
	choice = forwarding_choose(f, &r);
	is_usable = r.own.route && forwarding_route_is_usable(v, v->generation, r.own.route) &&
		    !is_ejected(f, &r);
	is_now = choice.to &&
		 (choice.is_foreign || choice.is_left_out || (choice.is_usable && !is_usable));
	if (out && config_route_spreads(r.own.route) && explain_spread(f, &r, &choice, out))
		out = NULL; /* no single node gets the requests */
	if (out && choice.to)
		fprintf(out, "  forward  to %s (%s), %s%s\n", choice.to->node->name,
			choice.to->name, occasion(&choice, is_usable, is_ejected(f, &r)),
			choice.is_usable  ? ""
			: choice.may_wait ? "; its application restarts"
					  : "; it has no usable server");
	else if (out && (choice.is_foreign || choice.is_left_out))
		fprintf(out,
			"  forward  no node with the route is available: the client gets 503\n");
	return (struct forwarding_outlook){is_now ? choice.to->node->name : NULL, choice.is_foreign,
		report.is_refused && !choice.to};
}
