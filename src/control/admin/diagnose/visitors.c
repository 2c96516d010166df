/* The part of `diagnose` that judges the exchanges which no test request may repeat: those with other paths,
 * methods or credentials. Visitors choose what they send, so these findings have no confirmed fix, and never fail --check. */
#include "control/admin/diagnose/internal.h"

#include "control/monitoring/broken_hosts/broken_hosts.h"
#include "control/monitoring/site_test/changes.h"

#include <inttypes.h>

enum { RECONNECTS_MIN = 5 };
enum { LOST_LINKS = 1 << SYMPTOM_OUTSIDE | 1 << SYMPTOM_NO_SLASH | 1 << SYMPTOM_EXACT };

/* One exchange, with its route. */
struct evidence {
	struct diagnosis *d;
	const struct sample *sample;
	struct change_subject subject;
};

/* `cause` and `fix` may have the names of change_expand(). A cause is reported once. */
static void report(
	const struct evidence *v, enum certainty certainty, const char *cause, const char *fix)
{
	struct textbuf *out;

	if (json_object_get(v->d->subjects, cause))
		return;
	depends_on(v->d, cause);
	out = remark(v->d);
	textbuf_str(out, "for a visitor, ");
	diagnose_write_request(v->sample, out);
	if (v->sample->cookie_flaw)
		textbuf_fmt(
			out, ", and a cookie with a wrong %s attribute", v->sample->cookie_flaw);
	if (v->sample->has_wrong_type)
		textbuf_fmt(out, ", with Content-Type \"%s\"", v->sample->content_type);
	textbuf_fmt(out, "%s%s", v->sample->location[0] ? ", to " : "", v->sample->location);
	change_expand(cause, &v->subject, begin_cause(certainty, out));
	change_expand(fix, &v->subject, begin_remedy(certainty, out));
	textbuf_char(out, '\n');
}

static void report_symptom(struct evidence *v, enum symptom_kind kind)
{
	v->subject.symptom.kind = kind;
	if (kind != SYMPTOM_NONE && !(v->d->explained & 1u << kind))
		report(v, CAUSE_GUESSED, change_fallback(&v->subject)->cause,
			change_fallback(&v->subject)->fix);
	v->d->explained |= 1u << kind;
}

static bool has_rewritten_host(const struct evidence *v)
{
	const char *authority = strrchr(v->sample->origin, '/');

	return authority && v->sample->is_same_origin && v->subject.page->rewritten_host &&
	       !text_eq(authority + 1, v->sample->server_host);
}

/* Checks against cross-site requests compare Origin with the scheme and the Host that the application got. */
static bool report_origin_mismatch(const struct evidence *v)
{
	const struct sample *s = v->sample;

	if (!s->is_same_origin)
		return false;
	if (has_rewritten_host(v))
		report(v, CAUSE_GUESSED,
			"Origin differs from the Host that rewrite.host sends, so the application "
			"takes the request for a cross-site one (CSRF)",
			"remove rewrite.host, or add <origin> to the application's trusted "
			"origins");
	else if (text_starts(s->origin, "https:") && !text_eq(s->forwarded_proto, "https"))
		report(v, CAUSE_GUESSED,
			"Origin has https://, but the application did not get X-Forwarded-Proto: "
			"https, so it takes the request for a cross-site one (CSRF)",
			"do not remove or replace X-Forwarded-Proto; list your own proxy in front "
			"in trusted_proxies, which lets anyone at that address claim any scheme "
			"and client address");
	else
		return false;
	return true;
}

static void judge_websocket(struct evidence *v)
{
	unsigned status = v->sample->status;

	if (v->d->explained & 1u << SYMPTOM_NO_WEBSOCKET)
		return;
	if (status < 400 || status == 404 || status == 426)
		report(v, CAUSE_OBSERVED,
			"the server treats the WebSocket handshake as an ordinary request",
			"route that path to the port that serves WebSockets, and check the route's "
			"rewrite; a web server in between must pass on Upgrade and Connection");
	else if (!report_origin_mismatch(v))
		report_symptom(v, SYMPTOM_NO_WEBSOCKET);
	v->d->explained |= 1u << SYMPTOM_NO_WEBSOCKET;
}

static void judge_cross_origin(const struct evidence *v)
{
	const struct sample *s = v->sample;

	if (text_eq(s->allow_origin, "(repeated)"))
		report(v, CAUSE_OBSERVED,
			"the response has several Access-Control-Allow-Origin headers, which "
			"browsers reject",
			"set that header in one place only: the application, or the route's cors");
	else if (s->kind == SAMPLE_OPTIONS && s->status >= 300)
		report(v, CAUSE_OBSERVED,
			"the CORS preflight of another origin fails; it has no credentials, and "
			"must not be redirected",
			"if that origin is yours, list it in the route's cors.origins, which "
			"answers preflights before any login and lets that origin's pages read the "
			"responses");
	else if (status_is_success(s->status) && !text_eq(s->allow_origin, "*") &&
		 !text_eq(s->allow_origin, s->origin) && s->use != SAMPLE_FOR_PAGE)
		report(v, CAUSE_OBSERVED,
			"Access-Control-Allow-Origin does not name the request's Origin, so "
			"browsers hide the response (CORS)",
			"if that origin is yours, list it in the route's cors.origins, which lets "
			"that origin's pages read the responses");
}

static void judge_refusal(const struct evidence *v)
{
	const struct sample *s = v->sample;
	const struct page *p = v->subject.page;

	if (s->status == 413 || s->status == 414 || s->status == 431)
		report(v, CAUSE_OBSERVED,
			"the request exceeds a size limit of the application or its web server, "
			"and not of aegislb",
			"raise that limit there (nginx: client_max_body_size or "
			"large_client_header_buffers)");
	else if (s->status == 401 && p->takes_authorization)
		report(v, CAUSE_GUESSED,
			"the application has a login of its own, but the route's auth or headers "
			"also use the Authorization header",
			"stop removing that header, and with auth either pass the user on in "
			"auth.user_header, or give both the same users and set auth.forward = "
			"true; without the route's auth, anyone reaches the application's login");
	else if (s->is_replaced && text_ends(s->content_type, "json"))
		report(v, CAUSE_OBSERVED,
			"error_pages replaced a JSON response, which the application's clients "
			"need to read",
			"set local_only = true in error_pages, or list fewer statuses");
	else if (s->kind == SAMPLE_WRITE && s->is_from_page && s->status >= 400 &&
		 text_eq(s->origin, "null"))
		report(v, CAUSE_GUESSED,
			"the site's own form has Origin: null, which fails the CSRF check; "
			"browsers send that under Referrer-Policy: no-referrer",
			"change that response header to Referrer-Policy: same-origin");
	else if (s->kind == SAMPLE_WRITE && s->is_same_origin &&
		 (s->status == 400 || s->status == 403 || s->status == 419 || s->status == 422) &&
		 !report_origin_mismatch(v) && s->status != 400)
		report(v, CAUSE_GUESSED,
			"if every form fails, the application does not recognize <origin> as its "
			"own Origin (CSRF check)",
			"add <origin> to the application's trusted origins, and make it trust "
			"X-Forwarded-Proto from this node");
}

/* Judges a request that one of the site's own pages has made. Scanners do not make those. A missing file
 * in a folder that is served is the application's own affair. */
static void judge_page_part(struct evidence *v, const struct site *site, const struct exchange *e)
{
	const struct sample *s = v->sample;
	const struct page *p = v->subject.page;

	if (s->has_wrong_type && text_eq(s->content_type, "text/html"))
		report(v, CAUSE_GUESSED,
			"a script or style sheet got a page in its place, so the application does "
			"not know that path",
			"make the application's base path agree with the route's path and "
			"strip_prefix");
	else if (s->has_wrong_type)
		report(v, CAUSE_OBSERVED,
			"browsers block a style sheet with a wrong Content-Type, and with "
			"X-Content-Type-Options: nosniff also a script",
			"make the server send the right types (nginx: include mime.types), and do "
			"not set Content-Type in the route's headers");
	else if (p->route && config_route_refuses(p->route))
		report_symptom(v, SYMPTOM_BLOCKED);
	else if (s->status == 404 && s->use != SAMPLE_FOR_PAGE && e->count > 1 &&
		 !site_serves_folder(site, s->path) && !(v->d->explained & LOST_LINKS))
		report(v, CAUSE_GUESSED,
			p->route ? "the site's pages need that path, but the server of <route> "
				   "does not have it"
				 : "the site's pages need that path, but no route has it",
			"if another service has it, add a route for its prefix; if the page is "
			"below a route's path, set that application's base path, and run "
			"`diagnose` with the page's path");
	else if ((s->status == 400 || s->status == 401 || s->status == 403) && e->count > 1 &&
		 s->backend[0] && p->backend && p->backend->n_servers > 1 &&
		 !p->backend->conf->sticky.cookie)
		report(v, CAUSE_GUESSED,
			"if only some such requests fail, a visitor's session is on one server, "
			"and the requests reach several",
			"set sticky on the backend");
}

static void judge_exchange(
	struct command *cmd, struct diagnosis *d, const struct site *site, const struct exchange *e)
{
	const struct sample *s = &e->last;
	struct page page;
	struct evidence v = {d, s, {.page = &page}};
	struct url to;

	if (!diagnose_exchange_stands(cmd, site, e) ||
		!page_of_sample(cmd->deps->servers, s, &page))
		return;
	if (s->port != 0)
		page.url.port = s->port;
	if (e == diagnose_refused_websocket(cmd, site))
		return judge_websocket(&v);
	if (s->status == 101 && e->count >= RECONNECTS_MIN && has_rewritten_host(&v))
		report(&v, CAUSE_GUESSED,
			"if WebSockets close at once, the application has noticed that Origin "
			"differs from the Host that rewrite.host sends",
			"remove rewrite.host, or add <origin> to the application's allowed "
			"origins");
	if (s->kind == SAMPLE_LOST_UPGRADE && s->backend[0] && site->upgraded.ms < e->last_ms)
		report(&v, CAUSE_OBSERVED,
			"the request has Sec-WebSocket-Key, but no Upgrade header reached the "
			"server, so no WebSocket can open",
			"a proxy or CDN in front must use HTTP/1.1, and pass on Upgrade and "
			"Connection");
	if (s->kind == SAMPLE_WEBSOCKET || s->kind == SAMPLE_LOST_UPGRADE)
		return;
	if (s->origin[0] && !s->is_same_origin && !text_eq(s->origin, "null"))
		judge_cross_origin(&v);
	if (s->is_from_page)
		judge_page_part(&v, site, e);
	if (!s->backend[0])
		return;
	if (s->cookie_flaw)
		report_symptom(&v, SYMPTOM_COOKIE);
	judge_refusal(&v);
	v.subject.symptom.is_redirect = true;
	if (!(d->explained & 1u << SYMPTOM_LOOP) && url_resolve(NULL, span_str(s->location), &to))
		report_symptom(&v, symptom_of_url(&page, &to));
}

static void judge_loops(struct command *cmd, struct diagnosis *d, const struct site *site)
{
	const struct sample *s = &site->loops.last;
	bool is_tested = span_eq(span_str(s->path), span_of(d->path, d->path_size));
	struct textbuf *out;

	if (site->loops.count == 0 ||
		!diagnose_is_current(cmd, site->loops.last_ms, s->generation) ||
		d->explained & 1u << SYMPTOM_LOOP)
		return;
	d->explained |= 1u << SYMPTOM_LOOP;
	out = remark(d);
	textbuf_fmt(out,
		"a visitor got a redirect loop at %s, %" PRIu64 " s ago\n    possible cause: ",
		s->location, (mono_now().us / 1000 - site->loops.last_ms) / 1000);
	if (s->claims_https)
		broken_hosts_explain_offload(s, true, out);
	else if (is_tested && diagnose_has_sound_page(d, s))
		textbuf_str(out, "the test request works, so unless this has been repaired, the "
				 "loop depends on the visitor's login or cookies\n    possible "
				 "remedy: check "
				 "the application's public URL and cookie settings; with several "
				 "servers, set sticky");
	else
		textbuf_fmt(out,
			"usually the application takes the request for plain HTTP, or has another "
			"public URL\n    possible remedy: make it trust X-Forwarded-Proto from "
			"this node; "
			"`diagnose %s%s` tests that page",
			s->host, s->path);
	textbuf_char(out, '\n');
}

/* Reports a proxy in front whose HTTPS visitors count as HTTP ones, even if no loop is certain. */
static void judge_offload(struct command *cmd, struct diagnosis *d, const struct site *site)
{
	for (const struct exchange *e = site->exchanges; e < site->exchanges + EXCHANGES_PER_SITE;
		e++) {
		const struct sample *s = &e->last;
		bool keeps_coming = !s->is_https && text_starts(s->location, "https:") &&
				    e->repeats >= LOOP_REDIRECTS;
		struct textbuf *out;

		if (!(keeps_coming ||
			    (s->claims_https &&
				    (s->location[0] || !text_eq(s->forwarded_proto, "https")))) ||
			!diagnose_exchange_stands(cmd, site, e) ||
			d->explained & 1u << SYMPTOM_LOOP)
			continue;
		d->explained |= 1u << SYMPTOM_LOOP;
		out = remark(d);
		textbuf_fmt(out,
			"%s, which can cause a redirect loop or http:// links\n    possible "
			"cause: ",
			keeps_coming
				? "a client keeps coming back by HTTP after its redirect to HTTPS"
				: "an HTTP request had X-Forwarded-Proto: https from an address "
				  "that is not trusted");
		broken_hosts_explain_offload(s, true, out);
		textbuf_char(out, '\n');
	}
}

void diagnose_exchanges(struct command *cmd, struct diagnosis *d)
{
	const struct site *site;

	for (size_t at = 0; (site = diagnose_next_site(cmd, d, &at));) {
		judge_loops(cmd, d, site);
		judge_offload(cmd, d, site);
		for (size_t i = 0; i < EXCHANGES_PER_SITE; i++)
			judge_exchange(cmd, d, site, &site->exchanges[i]);
	}
}
