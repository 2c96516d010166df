#include "control/monitoring/failures/advice.h"

#include "config/discovered/discovery.h"
#include "files/causes.h"
#include "net/unix_addr.h"
#include "outlier/counts.h"
#include "paths/folder.h"

#include <stdlib.h>

/* A clue replaces the fix. <fix> stands for the replaced one. */
static const struct {
	const char *name, *fix;
} clues[] = {
	{CLUE_NEAR_PROXY,
		"if <client> is your own proxy or tunnel, all its visitors share that address: on "
		"<listener>, set trusted_proxies = [\"<client>\"] and client_address = "
		"\"header:<header>\". The proxy must set that header itself, or anyone can forge "
		"it. Any program at <client> can then claim any address. Without a proxy: <fix>"},
	{CLUE_FAR_PROXY,
		"<fix>. Only if you know that address to be your own proxy or CDN, list its "
		"networks in trusted_proxies and set client_address instead; anyone can forge a "
		"forwarding header, and a trusted address can claim to be any client"},
	{CLUE_TRUSTED_PROXY,
		"<client> is in trusted_proxies, but all its visitors still share that address: on "
		"<listener>, set client_address = \"header:<header>\". The proxy must set that "
		"header itself, or anyone can forge it"},
	{CLUE_NO_VISITOR, "<client> is in trusted_proxies, but named no visitor in the header of "
			  "client_address: make the proxy send that header, or name one that it "
			  "sets itself, as in client_address = \"header:<header>\". Admitting the "
			  "proxy's address would admit everyone behind it"},
	{CLUE_LISTENER_LIST,
		"if <client> is your own proxy or tunnel, move <key> to every route of <listener>, "
		"and set trusted_proxies and client_address; any program at a trusted address can "
		"claim any client address. Without a proxy: <fix>"},
	{CLUE_CONNECTION, "if <client> is your own proxy or tunnel, make it send a PROXY header, "
			  "and add it to accept_proxy on <listener>; any program there can then "
			  "claim any client address. Without a proxy: <fix>"},

	{CLUE_CORS_LINE, "if your pages need that, write this in the route's cors: <clue>"},
	{CLUE_CORS_LABEL, "if your pages need that, add <names> to the container's label "
			  "traefik.http.middlewares.NAME.headers.<clue>, or to <key> if the "
			  "middleware is in the file"},

	{CLUE_LOOPBACK, "the port is open only on loopback: if that is the service, write <clue> "
			"in servers; otherwise start the service"},
	{CLUE_OTHER_ADDRESS, "the port is open only on another address of this machine: if that is "
			     "the service, write <clue> in servers; otherwise start the service"},
	{CLUE_REMOTE, "start the service, or correct its address in servers; if it listens only on "
		      "loopback (127.0.0.1), bind it to <clue>, which admits anyone who can reach "
		      "that address"},
	{CLUE_OWN_CONTAINER, "aegislb runs in a container, where <clue> is the container's own "
			     "loopback: in servers, name the other container or the host's "
			     "address; on a shared or host network, start the service"},

	{CLUE_PUBLISHED_PORT, "the label has the published port, but needs the container's own: "
			      "set <labels>.port=<clue>, and create the container again"},
	{CLUE_OLD_PORT_LABEL, "the label traefik.port is from Traefik 1, and is not applied: "
			      "if the application listens on <clue>, set <labels>.port=<clue>; "
			      "otherwise check the container's log"},
	{CLUE_UNEXPOSED_PORT,
		"the container exposes only <clue>: correct the label <labels>.port; if that is "
		"right, the application has not started or listens only on loopback"},
	{CLUE_SEVERAL_PORTS,
		"the container exposes <clue>, and the lowest is used: name the application's port "
		"in the label <labels>.port; if the lowest is right, check the container's log, "
		"and whether it listens only on loopback"},
	{CLUE_CONTAINER,
		"check the container's log, and the label <labels>.port; if the application "
		"listens only on loopback (127.0.0.1), make it listen on 0.0.0.0, which admits "
		"anyone on the container's networks or published ports"},
	{CLUE_LABEL_URL, "start the service, or correct the URL in the container's label; also "
			 "check whether the service listens only on loopback"},
};

enum end_reason failure_reason(const struct failure *f)
{
	enum end_reason reason = 0;

	while (reason < END_REASONS && strcmp(end_reasons[reason].name, f->cause) != 0)
		reason++;
	return reason;
}

static bool has_clue(const struct failure *f, const char *name)
{
	return strcmp(f->clue.name, name) == 0;
}

static const struct cause_advice *auth_advice(const struct failure *f)
{
	static const char responded[] =
		"the forward_auth service at <detail> responded with <clue>";
	static const struct cause_advice silent = {BLAME_SERVER, "forward_auth",
		"the forward_auth service at <detail> sent no valid response",
		"start that service, correct forward_auth.url, or raise forward_auth.timeout"};
	static const struct cause_advice failed = {BLAME_SERVER, "forward_auth", responded,
		"check that service's log, and forward_auth.url"};
	static const struct cause_advice refused = {BLAME_CLIENT, "forward_auth", responded,
		"if the client should get in, check that service's log, and forward_auth.url"};
	static const struct cause_advice wants_login = {BLAME_CLIENT, "forward_auth", responded,
		"that is normal before a login; if browsers get no login page, let error_pages "
		"redirect 401 to it (see \"Forward authentication\" in the manual)"};

	if (failure_reason(f) != END_UNAUTHORIZED)
		return f->clue.text[0] ? &failed : &silent;
	return text_starts(f->clue.text, "401") ? &wants_login : &refused;
}

static enum files_cause file_cause(const struct failure *f)
{
	return has_clue(f, CLUE_FILE) ? files_cause_named(span_str(f->clue.text))
				      : FILES_CAUSE_NONE;
}

/* Returns what <cause> and <cure> stand for. */
static struct paths_folder_fault folder_fault(const struct failure *f)
{
	const struct files_cause_text *c = &files_causes[file_cause(f)];

	return c->name ? (struct paths_folder_fault){c->text, c->cure}
		       : paths_folder_fault((int)strtol(f->clue.text, NULL, 10));
}

/* Returns NULL if the usual advice fits. */
static const struct cause_advice *folder_advice(const struct failure *f)
{
	static const struct cause_advice of_node = {
		BLAME_SERVER, NULL, "<server>: <cause>", "<cure>"};
	static const struct cause_advice of_path = {BLAME_CLIENT, NULL, "<server>: <cause>",
		"if visitors should get that path: <cure>"};
	static const struct cause_advice absent = {BLAME_SERVER, NULL, "cannot open <server>",
		"`show problems` on that node has the cause"};
	static const struct cause_advice slow = {BLAME_SERVER, NULL,
		"<server> did not respond in time",
		"check the folder's disk or mount, and that the node has CPU time to spare"};
	static const struct cause_advice unreadable = {BLAME_SERVER, NULL,
		"a file of <server> could not be read",
		"check the folder's disk or mount, and LimitNOFILE="};
	static const struct cause_advice ended = {BLAME_SERVER, NULL,
		"a file of <server> was overwritten during its download, or the process "
		"aegislb-files has ended",
		"deploy by renaming files instead of overwriting them; if every request fails, "
		"see `show problems`"};
	enum end_reason reason = failure_reason(f);
	enum files_cause cause = file_cause(f);

	if (cause && files_causes[cause].status < 500 && cause != FILES_CAUSE_DENIED)
		return &of_path;
	if (cause || has_clue(f, CLUE_FOLDER))
		return &of_node;
	if (reason == END_KEEPER_BUSY || reason == END_ANSWER_TIMEOUT)
		return &slow;
	if (reason == END_SERVER_RESET || reason == END_SERVER_CLOSED)
		return &ended;
	return reason == END_CONNECT_FAILED ? &absent : reason == END_ANSWERED ? &unreadable : NULL;
}

/* Explains an access rule that the request's own route does not set, or returns NULL. */
static const struct cause_advice *access_advice(const struct failure *f)
{
	static const struct cause_advice spelling = {BLAME_CLIENT, NULL,
		"<path> is another spelling of a protected path, whose access rule refused the "
		"request",
		"if everyone should get it, add { path = \"<path>\"; public = true; } to the "
		"site's paths, or give it a router of its own"};
	static const struct cause_advice private_status = {BLAME_CLIENT, NULL,
		"the route leads to this node's status server, and <client> is not a visitor with "
		"a private address",
		"add auth or allow to the route, or public = true; to show the dashboard to "
		"everyone. Behind your own proxy or tunnel, set trusted_proxies and "
		"client_address. "
		"If you meant an application, move it or status.http to another port"};
	static const struct cause_advice kept_rule = {BLAME_CLIENT, NULL,
		"the site keeps the access rule of container <detail>, which refused the request",
		"if the client should get in, correct that container's labels, or give the site a "
		"rule of the same kind or public = true;"};
	static const struct cause_advice inherited = {BLAME_CLIENT, NULL,
		"the route inherits the access rule at <detail>, which refused the request",
		"if everyone should get in, add public = true; to the route"};
	static const struct cause_advice of_labels = {BLAME_CLIENT, NULL,
		"the router for the whole host keeps the access rule of another router of "
		"<detail>, "
		"which refused the request",
		"if everyone should get in, give the router for the host a priority label"};
	static const struct cause_advice rewritten = {BLAME_CLIENT, NULL,
		"the rewritten path has the access rule of <detail>, which refused the request",
		"if everyone should get one such path, give it a route with exact = true; and the "
		"same rewrite"};
	static const struct cause_advice closed_router = {BLAME_NODE, NULL,
		"the site keeps the access rule of container <detail>, which cannot be applied",
		"see `show discovery`; start or remove that container, or give the site a rule of "
		"its own or public = true"};

	if (strcmp(f->key, FAILURE_KEY_ROUTER) == 0)
		return failure_reason(f) == END_ANSWERED ? &closed_router : &kept_rule;
	if (strcmp(f->key, FAILURE_KEY_INHERITED) == 0)
		return &inherited;
	if (strcmp(f->key, FAILURE_KEY_LABELS) == 0)
		return &of_labels;
	if (strcmp(f->key, FAILURE_KEY_REWRITE) == 0)
		return &rewritten;
	if (strcmp(f->key, FAILURE_KEY_SPELLING) == 0)
		return &spelling;
	return strcmp(f->key, FAILURE_KEY_STATUS) == 0 ? &private_status : NULL;
}

static const struct cause_advice *advice_of(const struct failure *f)
{
	static const struct cause_advice unknown = {BLAME_NODE, NULL,
		"this release does not know the cause", "run the command on that node"};
	static const struct cause_advice unhealthy = {BLAME_SERVER, "respond.healthy_if",
		"a backend in respond.healthy_if has no server up", "see `show problems`"};
	static const struct cause_advice unix_socket = {BLAME_SERVER, NULL,
		"cannot connect to <server>",
		"start the service, correct its address in servers, or give aegislb's user write "
		"permission on the socket"};
	static const struct cause_advice container = {BLAME_SERVER, NULL,
		"cannot connect to <server>",
		"check the container's log, the port in its labels, and that aegislb shares a "
		"network with it"};
	static const struct cause_advice slow_container = {BLAME_SERVER, NULL,
		"connecting to <server> took longer than <setting>",
		"check that aegislb shares a network with the container, and the label "
		"traefik.docker.network"};
	static const struct cause_advice not_implemented = {BLAME_CLIENT, NULL,
		"<server> does not implement the request's method or version",
		"scanners cause this; if your own clients get it, check the application's log"};
	static const struct cause_advice broken_body = {BLAME_SERVER, NULL,
		"the response body of <server> is not valid HTTP",
		"correct the application's response"};
	static const struct cause_advice too_many_waiting = {BLAME_NODE, NULL,
		"too many requests were waiting for a restart",
		"make the application start faster, or raise queue.length and limits.connections"};
	static const struct cause_advice left_restart = {BLAME_CLIENT, NULL,
		"the client gave up waiting for a restart",
		"make the application start faster, or run a second copy"};
	static const struct cause_advice preflight = {BLAME_CLIENT, NULL,
		"a page asked for <names>, which <key> does not allow, so the browser blocks its "
		"request",
		"if your pages need that, add <names> to <key>"};
	static const struct cause_advice lost_member = {BLAME_NODE, NULL,
		"the request had to be forwarded to <member>, which was down or did not respond",
		"see `show cluster`; check that the member runs, the network between the two "
		"nodes, and that firewalls admit the cluster port for TCP and UDP"};
	enum end_reason reason = failure_reason(f);

	if (strcmp(f->key, FAILURE_KEY_MEMBER) == 0)
		return &lost_member;
	if (access_advice(f))
		return access_advice(f);
	if (failure_is_preflight(f))
		return &preflight;
	if (strcmp(f->key, "restart_wait") == 0)
		return reason == END_QUEUE_FULL ? &too_many_waiting : &left_restart;
	if (has_clue(f, CLUE_AUTH_RESPONSE))
		return auth_advice(f);
	if (reason == END_ANSWERED && f->status >= 500 && !outlier_is_failure(f->status))
		return &not_implemented;
	if (has_clue(f, CLUE_BROKEN_BODY))
		return &broken_body;
	if ((reason == END_CONNECT_FAILED || reason == END_CONNECT_TIMEOUT) &&
		text_starts(f->backend, CONFIG_DISCOVERED_PREFIX))
		return reason == END_CONNECT_FAILED ? &container : &slow_container;
	if (reason == END_ANSWERED && !f->backend[0] && f->status == 503)
		return &unhealthy;
	if (text_starts(f->server, UNIX_ADDR_FOLDER_PREFIX) && folder_advice(f))
		return folder_advice(f);
	if (reason == END_CONNECT_FAILED && strncmp(f->server, "unix:", strlen("unix:")) == 0)
		return &unix_socket;
	return reason < END_REASONS && cause_advice[reason].text ? &cause_advice[reason] : &unknown;
}

enum failure_blame failure_blame(const struct failure *f)
{
	enum end_reason reason = failure_reason(f);

	/* An abandoned connection or upload ends in the same way as one that was still wanted. */
	if ((reason == END_IDLE_TIMEOUT || reason == END_SILENCE_TIMEOUT) &&
		(f->status < 200 || f->status == 408))
		return BLAME_CLIENT;
	return advice_of(f)->blame;
}

const char *failure_blame_name(enum failure_blame blame)
{
	return blame == BLAME_CLIENT ? "client" : blame == BLAME_SERVER ? "server" : "node";
}

const char *failure_key(const struct failure *f)
{
	return f->key[0] ? f->key : advice_of(f)->key;
}

/* Writes the common start of the labels that locate a discovered backend's server. */
static void write_labels(const char *backend, struct textbuf *out)
{
	const char *colon = strchr(backend, ':'), *service = colon ? colon + 1 : backend;
	bool is_tcp = text_starts(service, "tcp.");

	textbuf_fmt(out, "traefik.%s.services.%s.loadbalancer.server", is_tcp ? "tcp" : "http",
		is_tcp ? service + strlen("tcp.") : service);
}

static void expand(const struct failure *f, const char *text, struct textbuf *out);

static void write_member(const struct failure *f, struct span name, struct textbuf *out)
{
	char ip[ADDR_TEXT_MAX];

	if (span_eq(name, span_str("server")))
		textbuf_str(out, f->server[0] ? f->server : "the server");
	else if (span_eq(name, span_str("host")))
		textbuf_str(out, f->host[0] ? f->host : "HOST");
	else if (span_eq(name, span_str("listener")))
		textbuf_fmt(out, "listener %s", f->listener);
	else if (span_eq(name, span_str("client")))
		textbuf_str(out, f->client.family == AF_UNSPEC ? "the client"
							       : addr_format_ip(&f->client, ip));
	else if (span_eq(name, span_str("clue")))
		textbuf_str(out, f->clue.text);
	else if (span_eq(name, span_str("detail")))
		textbuf_str(out, f->detail);
	else if (span_eq(name, span_str("names"))) /* a long row arrives without its detail */
		textbuf_str(out, f->detail[0] ? f->detail : "a name");
	else if (span_eq(name, span_str("member")))
		textbuf_fmt(out, f->detail[0] ? "member %s" : "another member%s", f->detail);
	else if (span_eq(name, span_str("path")))
		textbuf_str(out, f->detail[0] ? f->detail : "/...");
	else if (span_eq(name, span_str("header")))
		textbuf_str(out, f->clue.text[0] ? f->clue.text : "NAME");
	else if (span_eq(name, span_str("cause")))
		textbuf_str(out, folder_fault(f).cause);
	else if (span_eq(name, span_str("cure")))
		textbuf_str(out, folder_fault(f).cure);
	else if (span_eq(name, span_str("labels")))
		write_labels(f->backend, out);
	else if (span_eq(name, span_str("fix")))
		expand(f, advice_of(f)->fix, out);
	else if (span_eq(name, span_str("setting")) && f->value[0])
		textbuf_fmt(out, "%s = \"%s\"", f->key, f->value);
	else
		textbuf_str(out, f->key[0] ? f->key : "the limit");
}

static void expand(const struct failure *f, const char *text, struct textbuf *out)
{
	while (*text) {
		size_t n = strcspn(text, "<");

		textbuf_span(out, span_of(text, n));
		text += n;
		if (!*text)
			break;
		n = strcspn(++text, ">");
		write_member(f, span_of(text, n), out);
		text += n + 1;
	}
}

void failure_describe(const struct failure *f, struct textbuf *out)
{
	expand(f, advice_of(f)->text, out);
	if (f->detail[0] && !failure_key(f))
		textbuf_fmt(out, " (%s)", f->detail);
}

static bool is_of_other_route(const struct failure *f)
{
	return access_advice(f) && strcmp(f->key, FAILURE_KEY_STATUS) != 0;
}

void failure_advise(const struct failure *f, struct textbuf *out)
{
	for (size_t i = 0; i < sizeof(clues) / sizeof(clues[0]); i++)
		if (strcmp(f->clue.name, clues[i].name) == 0 && !is_of_other_route(f))
			return expand(f, clues[i].fix, out);
	expand(f, advice_of(f)->fix, out);
}

enum certainty failure_certainty(const struct failure *f)
{
	if (has_clue(f, CLUE_PUBLISHED_PORT))
		return FIX_CONFIRMED;
	switch (failure_reason(f)) {
	case END_CONNECT_FAILED: /* the other clues and variants name several possibilities */
		return !f->clue.name[0] && !f->detail[0] &&
				       advice_of(f) == &cause_advice[END_CONNECT_FAILED]
			       ? FIX_CONFIRMED
			       : CAUSE_OBSERVED;
	case END_LIMIT_UNKNOWN:
	case END_LIMIT_MEMORY:
	case END_NO_MEMORY:
	case END_NO_DESCRIPTORS:
	case END_CLIENT_CERT_NO_CRL:
		return FIX_CONFIRMED;
	default:
		return CAUSE_OBSERVED;
	}
}
