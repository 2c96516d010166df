/* `diagnose NAME[/PATH]`: checks each step from the VIP to the servers and reports its findings. */
#include "control/admin/diagnose/internal.h"

#include "config/discovered/discovery.h"
#include "config/middleware/type.h"
#include "control/backends/servers/servers.h"
#include "control/cluster/vip_remote.h"
#include "control/core/problems/output.h"
#include "control/core/process.h"
#include "control/core/workers/query.h"
#include "control/core/workers/workers.h"
#include "control/failover/mirror/mirror.h"
#include "control/failover/vip/vip.h"
#include "control/monitoring/stats/responses.h"
#include "control/monitoring/stats/sampler.h"
#include "control/monitoring/stats/status.h"
#include "control/routing/announcements/announcements.h"
#include "control/security/certs/certificates.h"
#include "explain/explain.h"
#include "explain/forwarding.h"
#include "log/log.h"
#include "runtime/local_hosts.h"
#include "wording/replies.h"

#include <stdlib.h>
#include <string.h>

enum { ERRORS_ASKED = 64, ERRORS_SHOWN = 5 };

static void diagnosis_free(void *state)
{
	struct diagnosis *d = state;

	diagnose_trials_release(d);
	diagnose_file_free(d->file);
	diagnose_resolve_free(d->resolution);
	worker_query_free(d->worker_query);
	json_decref(d->subjects);
	json_decref(d->unrelated);
	textbuf_release(&d->first_findings);
	textbuf_release(&d->findings);
	textbuf_release(&d->others);
	free(d);
}

/* aegisctl takes its exit status from this line. */
static void write_verdict(struct command *cmd, long faults)
{
	textbuf_fmt(cmd->out, REPLY_FAULTS "%ld\n", faults);
	if (cmd->json)
		command_json(cmd, json_pack("{s:I,s:o}", "faults", (json_int_t)faults, "report",
					  command_take_report(cmd)));
}

/* Shows the recent responses of a backend, or of its server `s`. */
static void write_responses(struct command *cmd, const struct backend *b, const struct server *s)
{
	const struct recent *recent = sampler_recent(cmd->deps->sampler);
	struct recent_counts c;

	if (s)
		recent_server(recent, s, &c);
	else
		recent_backend(recent, b, &c);
	if (c.finished == 0)
		return;
	textbuf_fmt(cmd->out, "%s    last 5 minutes: ", s ? "  " : "");
	responses_summary(&c, cmd->out);
	textbuf_char(cmd->out, '\n');
}

/* --- servers --- */

static void write_server(struct command *cmd, const struct server *s)
{
	char text[CHECK_CAUSE_MAX];
	uint32_t active =
		atomic_load_explicit(&cmd->deps->load->active[s->id], memory_order_relaxed);
	char addr[ADDR_TEXT_MAX], status[32], since[LOG_TIME_MAX];

	textbuf_fmt(cmd->out, "    %s %s %s", s->name, addr_format(&s->addr, addr),
		server_status(s, status));
	if (s->last_change_wall_us)
		textbuf_fmt(cmd->out, " since %s", log_time(s->last_change_wall_us, since));
	if (s->checks_enabled)
		textbuf_fmt(cmd->out, ", last check %s %s",
			check_statuses[s->last_check.status].haproxy, last_check_text(s, text));
	textbuf_fmt(cmd->out, ", %u sessions%s\n", active,
		server_is_ejected(s) ? ", ejected"
		: server_is_hung(s)  ? ", hung"
				     : "");
}

/* --- a backend --- */

static void check_counters(struct command *cmd, struct diagnosis *d, const struct backend *b)
{
	const struct sampler *s = cmd->deps->sampler;
	uint64_t failed = sampler_count_backend(
		s, b->index, offsetof(struct counters_backend, connect_errors));
	uint64_t full = sampler_count_backend(s, b->index, offsetof(struct counters_backend, full));
	uint64_t refused =
		sampler_count_backend(s, b->index, offsetof(struct counters_backend, queue_full));

	/* The counter does not tell a restart from an overload. */
	if (b->conf->restart_wait_ms == 0)
		full += refused;
	else if (refused > 0)
		textbuf_fmt(remark(d), "requests that found the queue of %s full: %llu\n",
			b->conf->name, (unsigned long long)refused);
	if (failed > 0)
		textbuf_fmt(remark(d),
			"connections that no server of %s accepted since the counters were "
			"cleared: %llu\n",
			b->conf->name, (unsigned long long)failed);
	if (full > 0)
		textbuf_fmt(remark(d),
			"connections that found every server of %s full: %llu; raise "
			"max_connections\n",
			b->conf->name, (unsigned long long)full);
}

/* PostgreSQL closes a connection that starts with a ClientHello. */
static void check_postgres(struct diagnosis *d, const struct backend *b)
{
	const char *type = b->conf->health.type;
	bool fails = false;

	for (size_t i = 0; i < b->n_servers; i++)
		fails |= b->servers[i]->last_check.status == CHECK_L6RESPONSE ||
			 b->servers[i]->last_check.status == CHECK_L6RESET;
	if (fails && (text_eq(type, "tcp") || text_eq(type, "tls")))
		textbuf_fmt(remark(d),
			"if the servers of %s are PostgreSQL, set health = { type = \"postgres\"; "
			"}\n",
			b->conf->name);
}

static void diagnose_backend(struct command *cmd, struct diagnosis *d, unsigned index)
{
	const struct backend *b = servers_backend(cmd->deps->servers, index);

	depends_on(d, b->conf->name);
	d->needs_engine |= text_starts(b->conf->name, CONFIG_DISCOVERED_PREFIX);
	if (b->conf->elsewhere)
		return textbuf_fmt(
			cmd->out, "  backend %s: its servers are on other nodes\n", b->conf->name);
	textbuf_fmt(cmd->out, "  backend %s: %zu of %zu servers usable\n", b->conf->name,
		backend_usable(b, false) + backend_usable(b, true), b->n_servers);
	write_responses(cmd, b, NULL);
	for (size_t i = 0; i < b->n_servers; i++) {
		write_server(cmd, b->servers[i]);
		write_responses(cmd, b, b->servers[i]);
	}
	if (backend_usable(b, false) == 0 && backend_usable(b, true) > 0)
		textbuf_str(
			cmd->out, "    only backup servers are usable, so they get all clients\n");
	check_counters(cmd, d, b);
}

/* --- listeners --- */

static void write_listener(struct command *cmd, const struct config_listener *l)
{
	textbuf_fmt(cmd->out, "listener %s:", l->name);
	for (size_t i = 0; i < l->n_binds; i++)
		textbuf_fmt(cmd->out, " %s", l->binds[i].text);
	textbuf_str(cmd->out, cmd->deps->workers->paused ? " (accepting paused)\n" : "\n");
}

/* Returns true if the route serves the name. A scheme redirect does not count. */
static bool diagnose_action(
	struct command *cmd, struct diagnosis *d, const struct config_route *route)
{
	switch (route->action) {
	case ACTION_BACKEND:
	case ACTION_FILES:
		for (size_t i = 0; i < config_route_n_backends(route); i++)
			diagnose_backend(cmd, d, (unsigned)config_route_backend(route, i));
		return true;
	case ACTION_HEALTH:
		for (size_t i = 0; i < route->respond.n_healthy_if; i++)
			diagnose_backend(cmd, d, (unsigned)route->respond.healthy_if[i]);
		return true;
	case ACTION_REDIRECT:
		textbuf_str(cmd->out, "  a redirect\n");
		return !route->redirect.scheme || route->redirect.host;
	case ACTION_RESPOND:
	case ACTION_STATUS:
		break;
	}
	return true;
}

static void write_middleware(
	struct command *cmd, const struct config_listener *l, const struct config_route *route)
{
	char *text = NULL;
	size_t size;
	FILE *out = open_memstream(&text, &size);

	if (!out)
		return;
	explain_middleware(cmd->deps->process->config, l, route, out);
	if (fclose(out) == 0 && text)
		textbuf_str(cmd->out, text);
	free(text);
}

/* Lists a route's middleware and checks the backends that it calls. */
static void diagnose_middleware(struct command *cmd, struct diagnosis *d,
	const struct config_listener *l, const struct config_route *route)
{
	const struct config_middleware *groups[CONFIG_CHAIN_MAX];
	size_t n = config_middleware_chain(l, route, groups);

	write_middleware(cmd, l, route);
	d->has_http_route = true;
	for (size_t i = 0; i < n; i++) {
		const struct config_middleware *m = groups[i];

		for (size_t k = 0; k < config_n_types; k++)
			d->uses_type[k] |= config_middleware_has_key(m, k);
		if (m->forward_auth.url)
			diagnose_backend(cmd, d, (unsigned)m->forward_auth.backend);
		for (size_t k = 0; k < m->n_error_pages; k++)
			if (m->error_pages[k].path)
				diagnose_backend(cmd, d, (unsigned)m->error_pages[k].backend);
	}
}

/* Checks the routes that depend on more than the host and path. Returns true if one serves the name. */
static bool diagnose_conditional(struct command *cmd, struct diagnosis *d,
	const struct config_listener *l, const bool *skipped)
{
	bool served = false;

	for (size_t i = 0; i < l->n_routes; i++) {
		if (!skipped[i])
			continue;
		d->needs_engine |= route_is_discovered(l, (int)i) && l->routes[i].n_names > 0;
		textbuf_fmt(cmd->out, "  route at line %d, if %s\n", l->routes[i].line,
			l->routes[i].match_text);
		diagnose_middleware(cmd, d, l, &l->routes[i]);
		served |= diagnose_action(cmd, d, &l->routes[i]);
	}
	return served;
}

/* Returns whether the request's route is only on other nodes. */
static bool diagnose_forwarding(struct command *cmd, struct diagnosis *d,
	const struct config_listener *l, int route, const struct match_input *in)
{
	char *text = NULL;
	size_t size;
	FILE *out = open_memstream(&text, &size);
	struct forwarding_outlook o =
		explain_forwarding(servers_snapshot(cmd->deps->servers), l, route, in, out);

	if (out && fclose(out) == 0 && text)
		textbuf_str(cmd->out, text);
	free(text);
	if (o.node)
		textbuf_fmt(remark(d), "%s forwards the requests to %s\n", l->name, o.node);
	else if (o.is_foreign)
		textbuf_fmt(finding(d),
			"no node with the route is available: clients of %s get 503\n", l->name);
	else if (o.is_refused && route == ROUTE_NONE && !diagnose_is_passed_through(cmd, d))
		textbuf_fmt(remark(d), "another node has the route, but %s cannot forward to it\n",
			l->name);
	return o.is_foreign;
}

static bool is_awaited(const struct command *cmd, const struct config_route *r)
{
	return r->awaited_backend > 0 &&
	       servers_backend(cmd->deps->servers, r->awaited_backend - 1)->restart.state ==
		       RESTART_WAITING;
}

static void note_containers(struct diagnosis *d, const struct config_listener *l, int route)
{
	const struct config_route *r = &l->routes[route];
	bool is_discovered = route_is_discovered(l, route);

	if (r->n_names > 0)
		d->needs_engine |= is_discovered;
	else
		d->is_unknown |=
			is_discovered || (config_route_refuses(r) && !r->path[0] && !r->match);
}

static bool diagnose_http(
	struct command *cmd, struct diagnosis *d, const struct config_listener *l, size_t index)
{
	const struct http_request get = {
		.method_text = span_str("GET"), .path = span_of(d->path, d->path_size)};
	const struct certs *certs = certificates_of(cmd->deps->certificates, index);
	bool skipped[INT16_MAX] = {0}, served;
	struct match_input in = {.host = span_str(d->normal), .request = &get, .skipped = skipped};
	int route = route_find(l, &in, &(size_t){0});

	if (route == ROUTE_MATCH_LIMIT) {
		textbuf_fmt(finding(d),
			"%s: the path exceeds a regular expression's match limit: clients get "
			"400\n",
			l->name);
		return true;
	}
	if (route == ROUTE_BAD_PATH) {
		textbuf_fmt(
			finding(d), "%s rejects the path as ambiguous: clients get 400\n", l->name);
		return true;
	}
	diagnose_cookies(cmd, d, l);
	served = diagnose_conditional(cmd, d, l, skipped);
	if (diagnose_forwarding(cmd, d, l, route, &in)) {
		diagnose_certificates(cmd, d, l, index);
		return true;
	}
	if (in.closed_by) {
		textbuf_fmt(finding(d),
			"the site and a container's router lack each other's access rules: clients "
			"of %s get 503\n",
			l->name);
		return true;
	}
	if (route == ROUTE_NONE && !served && certs &&
		certs_refuse_name(certs, span_str(d->sent))) {
		textbuf_str(cmd->out, "  no route or certificate: with strict_sni, clients get the "
				      "TLS alert unrecognized_name (112)\n");
		return false;
	}
	if (route == ROUTE_NONE) {
		textbuf_fmt(cmd->out, "  no route for \"%.*s\": clients get 404\n",
			(int)d->path_size, (const char *)d->path);
		if (served)
			diagnose_certificates(cmd, d, l, index);
		return served;
	}
	note_containers(d, l, route);
	if (route_is_discovered(l, route))
		textbuf_str(cmd->out, "  route from containers: see `show discovery`\n");
	else
		textbuf_fmt(cmd->out, "  route at line %d\n", l->routes[route].line);
	if (is_awaited(cmd, &l->routes[route]))
		diagnose_backend(cmd, d, l->routes[route].awaited_backend - 1);
	else if (config_route_lacks_container(&l->routes[route]) && l->routes[route].container)
		textbuf_fmt(finding(d),
			"the router of container %s responds with 503 on %s%s: %s\n",
			l->routes[route].container, l->name,
			access_restricts(access_of_request(l, &l->routes[route]), ACCESS_LOGIN) ==
					ACCESS_YES
				? " after its login"
				: "",
			l->routes[route].closed);
	diagnose_certificates(cmd, d, l, index);
	diagnose_shadowed_route(d, l, &l->routes[route]);
	diagnose_middleware(cmd, d, l, &l->routes[route]);
	return diagnose_action(cmd, d, &l->routes[route]) || served;
}

static bool diagnose_tcp(struct command *cmd, struct diagnosis *d, const struct config_listener *l)
{
	if (l->default_backend < 0) {
		d->needs_engine = true;
		textbuf_fmt(finding(d), "%s has no backend: see `show discovery`\n", l->name);
	} else {
		textbuf_str(cmd->out, "  default_backend: TCP mode forwards every connection\n");
		diagnose_backend(cmd, d, (unsigned)l->default_backend);
	}
	return true;
}

/* Returns whether a route with `alpn` matches the name. */
static bool diagnose_alpn(struct command *cmd, struct diagnosis *d, const struct config_listener *l)
{
	char normal[HOSTNAME_SIZE];
	int n = hostname_normalize(span_str(d->sent), normal);
	bool found = false;

	for (const struct config_alpn_routes *a = l->by_alpn; a; a = a->next) {
		int i = hostmatch_find(a->match, span_of(normal, n > 0 ? (size_t)n : 0));

		if (i < 0)
			continue;
		textbuf_fmt(cmd->out, "  route at line %d, for ALPN %s\n", l->routes[i].line,
			a->protocol);
		diagnose_backend(cmd, d, (unsigned)l->routes[i].backend);
		found = true;
	}
	return found;
}

static void diagnose_mirroring(struct command *cmd, struct diagnosis *d)
{
	const char *failed = mirror_diagnose(cmd->deps->mirror, cmd->out);

	for (const char *const *kind = mirror_problem_kinds; *kind; kind++)
		depends_on(d, *kind);
	if (failed)
		textbuf_fmt(finding(d),
			"a test frame on %s did not reach the packet path: see `tc filter show dev "
			"%s egress`\n",
			failed, failed);
}

/* Returns whether the listener serves the name. */
static bool diagnose_listener(struct command *cmd, struct diagnosis *d, size_t index)
{
	const struct config_listener *l = &cmd->deps->process->config->listeners[index];
	const struct snapshot *v = servers_snapshot(cmd->deps->servers);
	const struct config_listener *front = diagnose_bypassed_by(cmd, d, l);
	int route, backend;

	write_listener(cmd, l);
	if (front) {
		textbuf_fmt(cmd->out, "  not used: listener %s passes this name through\n",
			front->name);
		return false;
	}
	if (l->n_allow + l->n_deny > 0)
		textbuf_fmt(cmd->out, "  clients restricted: %zu networks in allow, %zu in deny\n",
			l->n_allow, l->n_deny);
	if (l->mirror)
		diagnose_mirroring(cmd, d);
	if (l->mode == MODE_HTTP)
		return diagnose_http(cmd, d, l, index);
	if (diagnose_is_plain_tcp(l))
		return diagnose_tcp(cmd, d, l);
	if (l->non_tls_backend >= 0) {
		textbuf_str(cmd->out, "  non_tls_backend: for clients that do not start TLS\n");
		diagnose_backend(cmd, d, (unsigned)l->non_tls_backend);
	}
	backend = local_hosts_route(v, l, span_str(d->normal), span_str(""), &route);
	if (diagnose_alpn(cmd, d, l) && backend < 0)
		return true;
	if (backend >= 0 && l->tls)
		diagnose_certificates(cmd, d, l, index);
	if (backend < 0) {
		textbuf_str(cmd->out,
			"  no route: clients get the TLS alert unrecognized_name (112)\n");
		return false;
	}
	if (route >= 0)
		textbuf_fmt(cmd->out, "  route at line %d\n", l->routes[route].line);
	else if (local_hosts_take(v, l, route, span_str(d->normal)))
		textbuf_fmt(cmd->out, "  default_backend: the listener %s has this host\n",
			l->inner->name);
	else
		textbuf_str(cmd->out, "  default_backend: no route matches the name\n");
	diagnose_backend(cmd, d, (unsigned)backend);
	check_postgres(d, servers_backend(cmd->deps->servers, (unsigned)backend));
	return true;
}

/* --- the VIPs --- */

/* Shows the VIP owners, because only the owner records client errors. */
static void diagnose_vips(struct command *cmd, struct diagnosis *d)
{
	struct vip *vip = cmd->deps->vip;
	struct vip_remote remote[VIP_REMOTE_MAX];
	size_t n = vip ? vip_count(vip) : vip_remote_list(cmd->deps->cluster, remote);

	for (size_t i = 0; i < n; i++) {
		struct vip_status v;

		if (vip)
			vip_status(vip, i, &v);
		else
			v = remote[i].status;
		textbuf_fmt(cmd->out, "address %s: %s%s\n", v.address,
			v.owner ? "on " : "on no node", v.owner ? v.owner : "");
		depends_on(d, v.address);
		if (!v.owner)
			depends_on(d, "no_quorum");
	}
}

/* --- the cluster --- */

/* Returns whether any node has a route for the name. */
static bool diagnose_nodes(struct command *cmd, struct diagnosis *d)
{
	struct announcements_verdict v =
		announcements_explain(cmd->deps->announcements, d->normal, cmd->out);

	if (v.failing > 0 && v.failing == v.failing_here)
		textbuf_fmt(v.serving > 0 ? remark(d) : finding(d),
			"%u of %u nodes with a route cannot serve the name: only this node is "
			"affected\n",
			v.failing, v.failing + v.serving);
	else if (v.failing > 0)
		textbuf_fmt(v.serving > 0 ? remark(d) : finding(d),
			"%u of %u nodes with a route cannot serve the name: run `diagnose %s` "
			"there\n",
			v.failing, v.failing + v.serving, d->normal);
	return v.serving + v.failing > 0;
}

/* --- errors recorded by workers --- */

/* PROXY header errors occur before the host name is known. */
static void check_headers(struct command *cmd, struct diagnosis *d)
{
	uint64_t missing = workers_sum(cmd->deps->workers,
		offsetof(struct counters, ended) + END_PROXY_MISSING * sizeof(counter_t));
	uint64_t refused = workers_sum(cmd->deps->workers,
		offsetof(struct counters, ended) + END_PROXY_REFUSED * sizeof(counter_t));

	if (refused > 0)
		textbuf_fmt(remark(d),
			"%llu PROXY headers were refused: list your own proxy in accept_proxy if "
			"it is not a cluster member (any program there can then claim any client "
			"address); a member's header needs a valid signature, and "
			"cluster.advertise behind NAT\n",
			(unsigned long long)refused);
	if (missing > 0)
		textbuf_fmt(remark(d),
			"the PROXY header that accept_proxy requires was missing %llu times: set "
			"proxy_protocol in the balancers' backend\n",
			(unsigned long long)missing);
}

static bool is_about(const struct diagnosis *d, const struct refusal_info *e)
{
	char normal[HOSTNAME_SIZE];
	int n = hostname_normalize(span_of(e->name, strnlen(e->name, sizeof(e->name))), normal);

	return n > 0 ? strcmp(normal, d->normal) == 0 : d->normal[0] == '\0';
}

static void write_refusals(struct command *cmd, struct diagnosis *d)
{
	char when[LOG_TIME_MAX], client[ADDR_TEXT_MAX];
	unsigned found = 0;
	bool declined = false;

	for (size_t i = 0; d->worker_query && i < worker_query_replies(d->worker_query); i++) {
		const struct worker_event *r = worker_query_reply(d->worker_query, i);

		for (size_t k = 0; k < r->n; k++) {
			const struct refusal_info *e = &r->items.errors[k];

			declined |= is_about(d, e) && e->reason == END_SERVER_TLS;
			if (!is_about(d, e) || found++ >= ERRORS_SHOWN)
				continue;
			textbuf_fmt(cmd->out, "refused %s %s on %s: %s\n",
				log_time(log_wall_us() - e->age_ms * 1000, when),
				addr_format_ip(&e->client, client),
				generations_listener_name(
					cmd->deps->process->generations, e->listener),
				end_reasons[e->reason].text);
		}
	}
	if (declined)
		textbuf_str(remark(d), "a PostgreSQL server answered the SSLRequest with \"N\": "
				       "set ssl = on, or mode = \"tcp\" on the listener\n");
	if (found > ERRORS_SHOWN)
		textbuf_fmt(
			cmd->out, "refused: %u more (see `show errors`)\n", found - ERRORS_SHOWN);
}

/* --- the report --- */

static void write_findings(struct command *cmd, const struct diagnosis *d)
{
	if (d->n_findings == 0)
		textbuf_fmt(cmd->out,
			"no problem found %s: if clients fail, check DNS, the network path and the "
			"service's log\n",
			d->n_others > 0 ? "for this name" : "on this node");
	else
		textbuf_str(cmd->out, "found:\n");
	textbuf_span(cmd->out, span_of(d->first_findings.buf, d->first_findings.len));
	textbuf_span(cmd->out, span_of(d->findings.buf, d->findings.len));
	if (d->n_findings == 0 && !d->check)
		diagnose_write_unchecked(cmd, d);
	if (d->n_others > 0)
		textbuf_fmt(cmd->out, "other problems of this node:\n%.*s", (int)d->others.len,
			d->others.buf);
	if (d->n_others > OTHERS_SHOWN)
		textbuf_fmt(cmd->out, "  and %u more (see `show problems`)\n",
			d->n_others - OTHERS_SHOWN);
}

/* Returns whether anything serves the name. */
static bool diagnose_name(struct command *cmd, struct diagnosis *d)
{
	const struct config *c = cmd->deps->process->config;
	bool served = false, shows_tcp = diagnose_has_only_plain_tcp(c);
	bool has_any_visitor =
		c->cluster.n_vips + c->cluster.n_public_addresses + c->anycast.n_addresses > 0;

	for (size_t i = 0; i < c->n_listeners; i++) {
		const struct config_listener *l = &c->listeners[i];
		bool is_shown = diagnose_shows_listener(cmd, d, i);
		bool serves = is_shown && diagnose_listener(cmd, d, i);
		char name[sizeof(((struct failure *)0)->listener)];

		served |= serves;
		snprintf(name, sizeof(name), "%s", l->name);
		if (!is_shown || (!serves && l->mode != MODE_HTTP))
			json_object_set_new_nocheck(d->unrelated, name, json_true());
	}
	if (diagnose_named_tcp_listener(d, c) || !diagnose_nodes(cmd, d))
		return served || shows_tcp;
	/* Balancers may send a backend node only the hosts that it serves. */
	if (!served && !shows_tcp && c->n_listeners > 0)
		textbuf_fmt(has_any_visitor ? finding(d) : remark(d),
			"only other nodes have a route for it, so clients that reach %s fail: add "
			"it to %s too, then `reload`\n",
			c->node, c->file);
	return true;
}

static bool diagnose_more(struct command *cmd)
{
	struct diagnosis *d = cmd->state;
	const struct config *conf = cmd->deps->process->config;
	bool served, has_changed = diagnose_file_has_changed(d->file);

	if (diagnose_file_wait(d->file) || diagnose_resolve_wait(d->resolution))
		return true;
	textbuf_str(cmd->out, "name ");
	textbuf_log_word(cmd->out, span_str(d->sent));
	textbuf_char(cmd->out, '\n');
	diagnose_vips(cmd, d);
	served = diagnose_name(cmd, d);
	d->needs_engine |= (!served || d->is_unknown) && !diagnose_file_has_host(d, conf);
	if (has_changed)
		textbuf_fmt(served ? remark(d) : finding(d),
			"%s has changed since it was loaded: run `reload`\n", conf->file);
	diagnose_failures(cmd, d);
	diagnose_resolution(cmd, d, served);
	diagnose_arrivals(cmd, d);
	diagnose_problems(cmd, d);
	/* A member without listeners may be there only to vote. */
	if (!served && !has_changed && conf->n_listeners == 0)
		textbuf_fmt(cluster_members(cmd->deps->cluster) > 1 ? remark(d) : finding(d),
			"this node has no listener, so it serves no clients: add the name to sites "
			"in %s, then `reload`\n",
			conf->file);
	else if (!served && !d->is_named && !has_changed && !diagnose_other_paths(d, conf))
		textbuf_fmt(finding(d),
			"no listener has a route for it: add it to a route in %s, then "
			"`reload`%s\n",
			conf->file,
			conf->discovery.socket ? "; for a container, see `show discovery`" : "");
	check_headers(cmd, d);
	write_refusals(cmd, d);
	diagnose_labels(cmd, d, served);
	write_findings(cmd, d);
	if (d->check)
		write_verdict(cmd, d->n_faults);
	else if (cmd->json)
		command_json(cmd, command_take_report(cmd));
	return false;
}

/* "" is the path "/". Returns false if it is too long. */
static bool take_path(struct diagnosis *d, const char *path)
{
	struct span bare = span_of(path[0] ? path : "/", path[0] ? strcspn(path, "?") : 1);

	if (bare.n > sizeof(d->path))
		return false;
	memcpy(d->path, bare.p, bare.n);
	d->path_size = bare.n;
	d->has_path = bare.n > 1;
	return true;
}

static void check_node(struct command *cmd)
{
	long faults = problems_text(&cmd->deps->problems, cmd->out);

	if (faults < 0)
		return command_error(cmd, "Out of memory.");
	write_verdict(cmd, faults);
}

static void run_diagnose(struct command *cmd)
{
	bool check_first = strcmp(cmd->args[1], "--check") == 0;
	const char *wrong, *word = explain_name_in(cmd->args[check_first ? 2 : 1]);
	struct diagnosis *d;

	if (check_first && cmd->n_args == 2)
		return check_node(cmd);
	if (!word[0])
		return command_error(cmd, "Expects a name: 'diagnose NAME[/PATH]'.");
	d = calloc(1, sizeof(*d));
	if (!d)
		return command_error(cmd, "Out of memory.");
	d->failures = cmd->deps->failures;
	list_init(&d->waiter.link);
	cmd->state = d;
	cmd->state_free = diagnosis_free;
	d->check = check_first || strcmp(cmd->args[2], "--check") == 0;
	d->subjects = json_object();
	d->unrelated = json_object();
	if (!d->subjects || !d->unrelated)
		return command_error(cmd, "Out of memory.");
	if (idna_to_ascii(span_of(word, strcspn(word, "/")), d->sent, &wrong) != IDNA_OK ||
		hostname_normalize(span_str(d->sent), d->normal) < 0)
		return command_error(cmd, "'%.64s' is not a host name.", word);
	if (!take_path(d, word + strcspn(word, "/")))
		return command_error(cmd, "'%.64s' has an invalid path.", word);
	d->worker_query = worker_query_start(cmd->deps->worker_queries,
		(struct worker_command){.kind = WORKER_LIST_ERRORS, .max = ERRORS_ASKED},
		diagnose_trials_start, cmd);
	/* A monitor checks many hosts at once, and the verdict does not need the workers' refusals. */
	if (!d->worker_query && d->check)
		diagnose_trials_start(cmd);
	else if (!d->worker_query)
		return command_error(cmd, "Too many listings in progress, try again.");
	d->file = diagnose_file_start(cmd);
	d->resolution = diagnose_resolve_start(cmd, d);
	cmd->more = diagnose_more;
	cmd->waiting = true;
}

const struct command_def diagnose_commands[] = {
	{.name = "diagnose",
		.usage = " [--check] <name>[/<path>]",
		.run = run_diagnose,
		.flags = COMMAND_JSON,
		.level = LEVEL_OPERATOR,
		.help = "try a request, find out why clients of a name fail, and suggest fixes"},
	{0},
};
