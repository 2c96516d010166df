#include "explain/forwarding.h"

#include "outlier/page.h"
#include "runtime/forwarding/choice.h"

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
	struct forwarding_request r = {.own = {v, l, route >= 0 ? &l->routes[route] : NULL, &in},
		.on_refusal = on_refusal,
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
