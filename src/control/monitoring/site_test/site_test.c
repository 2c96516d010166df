#include "control/monitoring/site_test/internal.h"

#include "control/core/timer.h"

#include <errno.h>
#include <stdlib.h>

enum { REQUEST_MS = 3000, TEST_MS = 4000 }; /* no request starts after TEST_MS */

/* Each step runs from a timer, because a request must not be freed in its own callback. */
static void on_done(void *arg)
{
	timer_add_ms(((struct site_test *)arg)->wake, 0);
}

static void finish(struct site_test *t)
{
	site_report_end(t);
	t->setup.done(t->setup.arg);
}

static bool is_late(const struct site_test *t)
{
	return mono_reached(mono_now(), t->deadline);
}

static struct test_request_setup request_setup(struct site_test *t)
{
	return (struct test_request_setup){.base = t->setup.base,
		.servers = t->setup.servers,
		.kind = TEST_PAGE,
		.timeout_ms = REQUEST_MS,
		.done = on_done,
		.arg = t};
}

static struct test_request *send_direct(struct site_test *t)
{
	struct test_request_setup setup = request_setup(t);

	direct_request_describe(&t->direct, &setup);
	return test_request_new(&setup);
}

/* Builds the unchanged direct request for a page. Returns false if it has no server of its own. */
static bool prepare_direct(struct site_test *t, const struct page *p)
{
	char address[ADDR_TEXT_MAX] = "";
	const struct server *s;

	if (t->setup.server.family != AF_UNSPEC)
		addr_format(&t->setup.server, address);
	s = p->backend ? test_request_server(p->backend, address) : NULL;
	if (!s || p->backend->conf->members || p->backend->conf->files)
		return false;
	t->subject.target = test_target_of_server(s, false);
	direct_request_init(&t->direct, p, &t->subject.target, t->setup.is_websocket, OMIT_NOTHING);
	return true;
}

/* --- changing one thing at a time --- */

static bool is_cure(const struct site_test *t, const struct probe_record *r)
{
	const struct page *p = t->subject.page;
	enum symptom_kind before = t->subject.symptom.kind;
	enum symptom_kind now = symptom_of(p, r, t->setup.is_websocket).kind;
	struct url to, old;

	/* A password prompt shows that the application has accepted the request so far. */
	if (r->status == 0 || (r->status >= 400 && r->status != 401) || now == before ||
		now == SYMPTOM_DEFAULT_SITE)
		return false;
	if (before < SYMPTOM_LOOP) /* the page for another Host has the links for that Host */
		return true;
	if (now != SYMPTOM_NONE)
		return before == SYMPTOM_LOOP && r->status / 100 == 2;
	if (r->status / 100 != 3)
		return true;
	return symptom_redirect_target(p, r, &to) && !url_eq(&to, &p->url) &&
	       !(t->loop && symptom_redirect_target(p, t->culprit->response, &old) &&
		       span_eq(url_path(&to), url_path(&old)));
}

static void attempt(struct site_test *t, void (*step)(struct site_test *t))
{
	test_request_free(t->attempt);
	t->attempt = is_late(t) ? NULL : send_direct(t);
	t->step = step;
	if (!t->attempt)
		finish(t);
}

static void try_next_change(struct site_test *t)
{
	t->n_changes += t->change != NULL;
	if (t->change && is_cure(t, test_request_result(t->attempt))) {
		t->result.is_cured = true;
		site_report_attempt(t, t->change);
		return finish(t);
	}
	t->change = change_next(t->change, &t->subject, &t->direct);
	if (!t->change)
		return finish(t);
	attempt(t, try_next_change);
}

static void judge_protocols(struct site_test *t)
{
	t->result.is_cured = detection_explain(t->detection, &t->result.fix);
	if (t->result.is_cured)
		return finish(t);
	try_next_change(t);
}

/* A change proves something only if the unchanged request fails at the server as it did before. */
static void judge_baseline(struct site_test *t)
{
	const struct probe_record *r =
		t->attempt ? test_request_result(t->attempt) : t->culprit->response;
	struct test_request_setup setup = request_setup(t);

	t->is_reproduced = r->status == t->culprit->response->status &&
			   (t->loop || symptom_of(t->subject.page, r, t->setup.is_websocket).kind ==
					       t->subject.symptom.kind);
	t->is_cleared = r->status != 0 && r->status != t->culprit->response->status;
	if (!t->is_reproduced) {
		site_report_attempt(t, NULL);
		return finish(t);
	}
	if (r->status == 400 && t->setup.tries_protocols) {
		direct_request_describe(&t->direct, &setup);
		setup.kind = TEST_REPLY;
		setup.path.n = 0;
		t->detection = detection_start(&setup);
	}
	t->step = judge_protocols;
	if (!t->detection)
		try_next_change(t);
}

/* Direct requests pass no access rule. They must not let an operator reach a path that the route refuses. */
static bool may_go_direct(const struct visit *v)
{
	return v->is_direct || text_eq(v->page.url.target, "/") ||
	       page_has_admitted(&v->page, v->response->status);
}

static void examine(struct site_test *t)
{
	const struct visit *v = t->culprit;

	if (!v || !(t->setup.examines & 1u << t->subject.symptom.kind) || !may_go_direct(v) ||
		!prepare_direct(t, &v->page))
		return finish(t);
	if (t->setup.expected != 0 && v->response->status != t->setup.expected)
		return finish(t);
	if (v->is_direct)
		return judge_baseline(t);
	attempt(t, judge_baseline);
}

/* --- following redirects --- */

static void blame(struct site_test *t, const struct visit *v, struct symptom symptom)
{
	t->culprit = v;
	t->subject.page = &v->page;
	t->subject.symptom = symptom;
}

/* Blames the application in a loop, and preferably its response that already had a symptom. */
static void examine_loop(struct site_test *t, const struct visit *first)
{
	const struct visit *last = &t->visits[t->n_visits - 1], *v = first;

	t->loop = first;
	while (v < last && !v->page.backend)
		v++;
	if (!t->culprit || t->culprit < first)
		blame(t, v, (struct symptom){0});
	if (t->subject.symptom.kind == SYMPTOM_COOKIE || t->subject.symptom.kind == SYMPTOM_OUTSIDE)
		return examine(t); /* that explains the loop */
	t->subject.symptom.kind = SYMPTOM_LOOP;
	examine(t);
}

struct test_request *site_test_request(struct test_request_setup *setup,
	const struct config_listener *l, bool is_remote, struct failures *failures,
	struct failure_trap *trap)
{
	struct test_target *to = &setup->target;
	struct test_request *request;

	to->is_passthrough = l->mode == MODE_PASSTHROUGH;
	to->tls = l->tls || to->is_passthrough;
	if (!is_remote && addr_in_any(&to->addr, l->accept_proxy, l->n_accept_proxy))
		to->proxy = PROXY_V1;
	request = test_request_new(setup);
	if (request) {
		trap->client = test_request_source(request);
		failures_set_trap(failures, trap, is_remote ? NULL : l->name);
	}
	return request;
}

static struct test_request *send_to_listener(struct site_test *t, struct visit *v)
{
	const struct config_listener *l = v->page.listener;
	const struct url *url = &v->page.url;
	const struct config_health_header cookie = {"Cookie", t->cookies.buf};
	struct test_request_setup setup = request_setup(t);

	if (v->page.is_forwarded || !test_request_listener_address(l, &setup.target.addr)) {
		setup.target.addr = t->setup.vip;
		setup.target.addr.port = l->n_binds > 0 ? l->binds[0].addr.port : 0;
	}
	if (setup.target.addr.family == AF_UNSPEC)
		return NULL;
	setup.host = url->host;
	setup.port = url->port == (url->is_https ? 443 : 80) ? 0 : url->port;
	setup.path = span_str(url->target);
	setup.headers = &cookie;
	setup.n_headers = t->cookies.len > 0;
	return site_test_request(&setup, l, false, t->setup.failures, &v->trap);
}

/* Returns false if the request cannot be sent. */
static bool send_visit(struct site_test *t, struct visit *v)
{
	textbuf_clear(&t->cookies);
	cookie_jar_write(&t->jar, &v->page.url, &t->cookies);
	textbuf_terminated(&t->cookies, span_str(""));
	test_request_free(v->request);
	v->request = NULL;
	v->response = NULL;
	v->cookie_changes = t->jar.changes;
	/* Behind a proxy that ends TLS, only that proxy can request an https:// page from the listener. */
	v->is_direct |= v->page.url.is_https && v->page.listener->mode == MODE_HTTP &&
			!v->page.listener->tls;
	if (t->cookies.failed || is_late(t) || (v->is_direct && !prepare_direct(t, &v->page)))
		return false;
	if (v->is_direct && t->cookies.len > 0)
		direct_request_set(&t->direct, "Cookie", t->cookies.buf);
	v->request = v->is_direct ? send_direct(t) : send_to_listener(t, v);
	return v->request != NULL;
}

static void follow(struct site_test *t, const struct visit *from, const struct url *to)
{
	struct visit *next = &t->visits[t->n_visits];
	bool is_same_host = text_eq(to->host, from->page.url.host);

	for (const struct visit *v = t->visits; v <= from; v++)
		if (url_eq(&v->page.url, to) && v->cookie_changes == t->jar.changes)
			return examine_loop(t, v);
	if (t->n_visits == VISITS_MAX)
		return examine_loop(t, t->visits + VISITS_MAX / 4);
	page_find(t->setup.servers, to, NULL, &next->page);
	/* A route for any host does not make every name on the internet ours. */
	if (!next->page.is_served ||
		!(is_same_host || next->page.is_named ||
			page_host_is_named(servers_snapshot(t->setup.servers)->config, to->host)))
		return examine(t);
	/* Without a usable server, a request would only repeat what the health checks report. */
	if (next->page.backend && backend_usable(next->page.backend, false) +
						  backend_usable(next->page.backend, true) ==
					  0)
		return examine(t);
	t->n_visits++;
	if (!send_visit(t, next))
		examine(t);
}

/* Tests whether the response may be an access rule's, which says nothing about the application. */
static bool is_kept_out(const struct visit *v)
{
	unsigned status = v->response->status;

	return !v->is_direct && v->response->error != ETIMEDOUT &&
	       (v->response->got_alert || v->page.is_blocked ||
		       (v->page.rewrites_path && status == 403) ||
		       (v->page.is_guarded && (status == 0 || status == 401 || status == 403)));
}

static void judge_visit(struct site_test *t)
{
	struct visit *v = &t->visits[t->n_visits - 1];
	struct symptom symptom;
	struct url to;

	if (v->request) {
		v->response = test_request_result(v->request);
		site_report_visit(t, v);
	}
	if (!v->response)
		return finish(t);
	if (is_kept_out(v)) {
		v->is_direct = true;
		if (!text_eq(v->page.url.target, "/") || !send_visit(t, v))
			examine(t);
		return;
	}
	t->result.status = v->response->status;
	symptom = symptom_of(&v->page, v->response, t->setup.is_websocket);
	if (v > t->visits && v->page.route && config_route_refuses(v->page.route) &&
		v->response->status >= 400)
		symptom.kind = SYMPTOM_BLOCKED;
	if (symptom.kind != SYMPTOM_NONE && !t->culprit)
		blame(t, v, symptom);
	cookie_jar_store(&t->jar, &v->page.url, v->response);
	if (t->setup.is_direct)
		return examine(t);
	if (symptom_redirect_target(&v->page, v->response, &to))
		return follow(t, v, &to);
	/* A login page that redirects to itself makes its return URL grow with each round. */
	if (t->n_visits > 3 &&
		probe_record_header(v->response, "location").n > URL_TARGET_SIZE / 2 &&
		span_eq(url_path(&v->page.url), url_path(&v[-2].page.url)))
		return examine_loop(t, v - 1);
	examine(t);
}

/* --- lifecycle --- */

static void on_wake(evutil_socket_t fd, short what, void *arg)
{
	struct site_test *t = arg;

	(void)fd;
	(void)what;
	if (t->generation == servers_snapshot(t->setup.servers)->generation->number)
		return t->step(t);
	t->culprit = NULL; /* its page points into the old configuration */
	t->result.status = 0;
	finish(t);
}

bool site_test_aim(struct site_test_setup *setup, const struct sample *s)
{
	if (!page_of_sample(setup->servers, s, &setup->page) || !setup->page.route)
		return false;
	setup->server = s->server;
	setup->is_direct = true;
	return true;
}

struct site_test *site_test_start(const struct site_test_setup *setup)
{
	struct site_test *t = calloc(1, sizeof(*t));

	if (t)
		t->wake = evtimer_new(setup->base, on_wake, t);
	if (!t || !t->wake) {
		free(t);
		return NULL;
	}
	t->setup = *setup;
	t->generation = servers_snapshot(setup->servers)->generation->number;
	t->deadline = mono_add_ms(mono_now(), TEST_MS);
	t->subject.is_websocket = setup->is_websocket;
	t->step = judge_visit;
	t->visits[t->n_visits++] = (struct visit){
		.page = setup->page, .response = setup->response, .is_direct = setup->is_direct};
	if (setup->response || !send_visit(t, t->visits))
		on_done(t);
	return t;
}

void site_test_free(struct site_test *t)
{
	if (!t)
		return;
	for (struct visit *v = t->visits; v < t->visits + t->n_visits; v++) {
		failures_clear_trap(t->setup.failures, &v->trap);
		test_request_free(v->request);
	}
	test_request_free(t->attempt);
	detection_free(t->detection);
	event_free(t->wake);
	textbuf_release(&t->cookies);
	textbuf_release(&t->result.tried);
	textbuf_release(&t->result.what);
	textbuf_release(&t->result.cause);
	textbuf_release(&t->result.fix);
	free(t);
}

const struct site_result *site_test_result(const struct site_test *t)
{
	return &t->result;
}
