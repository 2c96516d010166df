#include "control/monitoring/failures/advice.h"

#include "config/discovery.h"
#include "outlier/counts.h"

/* In `text` and `fix`, a name in angle brackets stands for that member of the failure. */
struct advice {
	enum failure_blame blame;
	const char *key; /* unless the failure has its own */
	const char *text, *fix;
};

#define GAVE_UP                                                                                    \
	{                                                                                          \
		BLAME_CLIENT, NULL, "the client gave up waiting for a response from <server>",     \
			"unless this is a long poll, check the load and the log of <server>"       \
	}
#define TRUST_FIX                                                                                  \
	"check that clients trust the certificate; `diagnose <host>` checks its names, dates and " \
	"chain, and `show ca` prints the root of an internal one"
#define LEFT_HANDSHAKE                                                                             \
	{                                                                                          \
		BLAME_CLIENT, NULL, "the client left during the TLS handshake", TRUST_FIX          \
	}

static const struct advice table[END_REASONS] = {
	/* Servers */
	[END_ANSWERED] = {BLAME_SERVER, NULL, "<server> itself responded with this status",
		"check the log of the application at <server>; if other servers work, `drain` this "
		"one, or let health = { type = \"http\"; } take it out"},
	[END_SERVER_CLOSED] = {BLAME_SERVER, NULL, "<server> closed the connection without a reply",
		"check the server's log, and that proxy_protocol matches what it expects"},
	[END_SERVER_RESET] = {BLAME_SERVER, NULL,
		"<server> closed the connection before its response was complete",
		"check the application's log for a crash, and that it speaks the configured "
		"protocol on that port"},
	[END_ANSWER_MALFORMED] = {BLAME_SERVER, NULL, "the response of <server> is not valid HTTP",
		"check that the port and protocol are right, or correct the application's "
		"response"},
	[END_ANSWER_TIMEOUT] = {BLAME_SERVER, NULL, "<server> did not respond within <setting>",
		"raise <key> for the route, or find out why the application is slow"},
	[END_NO_SERVER] = {BLAME_SERVER, NULL, "no server was available",
		"`show problems` tells why each server is unusable, and how to start it, correct "
		"its address or weight, or make it `ready`"},
	[END_CONNECT_FAILED] = {BLAME_SERVER, NULL, "cannot connect to <server>",
		"start the service, or correct its address in servers"},
	[END_CONNECT_TIMEOUT] = {BLAME_SERVER, NULL,
		"connecting to <server> took longer than <setting>",
		"check the address in servers and any firewall on the way, or raise <key>"},
	[END_SERVER_TLS] = {BLAME_SERVER, NULL, "the TLS handshake with <server> failed",
		"check that the server speaks TLS, and the backend's tls.ca, tls.server_name and "
		"tls.certificate; tls.ca also takes a self-signed certificate, whereas tls = { "
		"verify = false; } lets anyone on the network pose as the server"},
	[END_AUTH_UNAVAILABLE] = {BLAME_SERVER, "forward_auth",
		"the forward_auth service failed or did not respond",
		"start that service, correct forward_auth.url, or raise forward_auth.timeout"},
	[END_LIMIT_UNKNOWN] = {BLAME_SERVER, "on_failure",
		"Redis is unavailable, and on_failure is \"deny\"",
		"start Redis, or correct redis.address; on_failure = \"allow\" lifts the limit for "
		"all clients while Redis is down"},

	/* This node */
	[END_SERVERS_FULL] = {BLAME_NODE, "max_connections",
		"all servers stayed at max_connections for <setting>",
		"raise max_connections or queue.timeout, or add servers"},
	[END_QUEUE_FULL] = {BLAME_NODE, "queue.length",
		"all servers were at max_connections, and the queue was at queue.length",
		"raise max_connections or queue.length, or add servers"},
	[END_IDLE_TIMEOUT] = {BLAME_NODE, NULL, "no data moved for <setting>",
		"raise <key>, or let the application send keep-alive messages"},
	[END_SILENCE_TIMEOUT] = {BLAME_NODE, NULL, "no data moved for <setting>",
		"raise <key>, or let the application send keep-alive messages"},
	[END_SERVER_SHUTDOWN] = {BLAME_NODE, NULL,
		"a `shutdown` command, a reload, on_down or on_removed closed the connection",
		"`show events` has the change; on_down = \"keep\" and on_removed = \"keep\" let "
		"connections finish"},
	[END_STOPPING] = {BLAME_NODE, "limits.graceful_stop",
		"aegislb stopped or was upgraded, and limits.graceful_stop expired",
		"raise limits.graceful_stop, and prefer `reload` to a restart"},
	[END_VIP_MOVED] = {BLAME_NODE, NULL, "the VIP left the node, which reset the connection",
		"`show events` has the reason; with mirror = true, passthrough and TCP "
		"connections move with the VIP"},
	[END_MIRROR_STALLED] = {BLAME_NODE, "mirror",
		"the data of a mirrored connection no longer reached its peer",
		"`show problems` names the peer and the cause; or set mirror = false"},
	[END_LIMIT_MEMORY] = {BLAME_NODE, "limits.memory", "the node was at limits.memory",
		"raise limits.memory, or repair the application that holds requests: see `show "
		"usage`"},
	[END_NO_MEMORY] = {BLAME_NODE, NULL, "the node ran out of memory",
		"give the service more memory, or set limits.memory below what it has"},
	[END_NO_DESCRIPTORS] = {BLAME_NODE, NULL, "the node ran out of file descriptors",
		"raise LimitNOFILE= in the service, or lower limits.connections"},

	/* Routes and guards */
	[END_NO_ROUTE] = {BLAME_CLIENT, NULL, "<listener> has no route for the host or the path",
		"add it to sites or routes on that node, then `reload`"},
	[END_MAINTENANCE] = {BLAME_CLIENT, NULL, "an operator has put the host into maintenance",
		"run `ready <host>`, or `ready` for the wildcard that `show problems` names"},
	[END_NO_NAME] = {BLAME_CLIENT, NULL, "the client sent no server name (SNI)",
		"connect by name, or set default_backend on <listener>, which then serves any "
		"client, without the routes' allow and deny"},
	[END_MISDIRECTED] = {BLAME_CLIENT, NULL, "the host does not fit the TLS connection",
		"browsers retry by themselves; a proxy in front must send the host as its SNI "
		"name, and a certificate in tls.certificates must cover it"},
	[END_SOURCE_REFUSED] = {BLAME_CLIENT, NULL, "<key> refused <client>",
		"if you know the client, change <key> in the route or on <listener>, which admits "
		"everyone who uses that address"},
	[END_BANNED] = {BLAME_CLIENT, NULL, "<client> is banned",
		"`show bans` has the reason; to admit everyone who uses that address, run `unban "
		"<client>`"},
	[END_UNAUTHORIZED] = {BLAME_CLIENT, NULL, "the client sent no valid login",
		"a browser's first request is always refused; otherwise correct the password, or "
		"add the user to auth"},
	[END_CHALLENGED] = {BLAME_CLIENT, "challenge", "challenge demanded a proof of work",
		"only browsers can solve it: list other clients in challenge.exempt, which admits "
		"everyone who uses their addresses"},
	[END_REWRITE_REFUSED] = {BLAME_CLIENT, "rewrite",
		"rewrite led to a path that another route protects",
		"request that path through its own route, or add that route's guards to this one"},
	[END_LIMIT_REQUESTS] = {BLAME_CLIENT, NULL, "<client> exceeded <key>",
		"if this traffic is wanted, raise <key>.requests, which applies to all clients"},
	[END_LIMIT_RATE] = {BLAME_CLIENT, "rate_limit.connections",
		"<client> exceeded rate_limit.connections of <listener>",
		"if this traffic is wanted, raise rate_limit.connections, which applies to all "
		"clients"},
	[END_LIMIT_PER_SOURCE] = {BLAME_CLIENT, "limits.connections_per_source",
		"<client> exceeded limits.connections_per_source",
		"if this traffic is wanted, raise limits.connections_per_source, which applies to "
		"all clients"},
	[END_LIMIT_PASSWORDS] = {BLAME_CLIENT, "auth", "auth had too many passwords to verify",
		"correct the password that <client> sends, or stop it with auto_ban"},

	/* PROXY protocol */
	[END_PROXY_MISSING] = {BLAME_NODE, "accept_proxy",
		"<client> is in accept_proxy, but sent no PROXY header",
		"set proxy_protocol in the sender's backend; if it is no proxy, remove it from "
		"accept_proxy (for a proxy, all clients would then share its address in allow and "
		"the limits)"},
	[END_PROXY_REFUSED] = {BLAME_CLIENT, "accept_proxy",
		"<client> sent a PROXY header that accept_proxy does not admit",
		"only if it is your own proxy outside the cluster, add it to accept_proxy on "
		"<listener>, which lets any program there claim any client address; a member needs "
		"accept_proxy = [\"cluster\"] and the signature that aegislb adds with "
		"proxy_protocol = \"v2\": do not list its address"},
	[END_PROXY_MALFORMED] = {BLAME_CLIENT, "accept_proxy",
		"<client> is in accept_proxy, but sent a malformed PROXY header",
		"make the sender use version 1 or 2 of the PROXY protocol"},

	/* Requests */
	[END_CLIENT_CLOSED] = GAVE_UP,
	[END_CLIENT_RESET] = GAVE_UP,
	[END_HALF_CLOSE_TIMEOUT] = {BLAME_CLIENT, NULL,
		"one side had closed, and the other was silent for <setting>", "raise <key>"},
	[END_REQUEST_TIMEOUT] = {BLAME_CLIENT, NULL,
		"the client did not send its request within <setting>",
		"raise <key> if the client is slow; any client can then hold a connection that "
		"long"},
	[END_CLIENT_STALLED] = {BLAME_CLIENT, NULL,
		"<client> stopped sending or reading for 30 s while other clients waited",
		"if such pauses are normal, raise the limit that was reached: max_connections, "
		"in_flight, limits.connections or limits.connections_per_source"},
	[END_REQUEST_CLOSED] = {BLAME_CLIENT, NULL,
		"the client closed before its request was complete",
		"check the client, which must end the request with an empty line"},
	[END_REQUEST_MALFORMED] = {BLAME_CLIENT, NULL, "the request is not valid HTTP",
		"correct the client's request, and check that it does not use https:// on a port "
		"without tls"},
	[END_REQUEST_TOO_LARGE] = {BLAME_CLIENT, NULL, "the request exceeds the limit of <key>",
		"send a smaller request, or raise or change <key>, which applies to all clients"},
	[END_REQUEST_UNSUPPORTED] = {BLAME_CLIENT, NULL, "the request uses an unsupported feature",
		"change the request, or pass it through unread with mode = \"tcp\" or "
		"\"passthrough\", where all clients bypass auth and the other HTTP guards"},
	[END_CLIENT_FLOOD] = {BLAME_CLIENT, NULL,
		"<client> exceeded an HTTP/2 or HTTP/3 flood limit",
		"make the client send fewer pings, resets and empty frames, or use HTTP/1.1"},

	/* TLS */
	[END_HELLO_TIMEOUT] = {BLAME_CLIENT, NULL,
		"the client did not send its ClientHello within <setting>",
		"check the MTU on the way, and raise <key> if the client is slow; any client can "
		"then hold a connection that long"},
	[END_HELLO_CLOSED] = {BLAME_CLIENT, NULL,
		"the client closed before its ClientHello was complete",
		"check the client, and the MTU on the way"},
	[END_HELLO_NOT_TLS] = {BLAME_CLIENT, NULL, "the client did not start TLS on <listener>",
		"use https:// for this port; in passthrough, non_tls_backend takes any client "
		"without TLS; if <client> is your own proxy and sends a PROXY header, set "
		"accept_proxy to [\"cluster\"] for a member, or else to its address, where any "
		"program can then claim any client address"},
	[END_HELLO_MALFORMED] = {BLAME_CLIENT, NULL, "the ClientHello is malformed",
		"update the client, or pass it through unread with mode = \"tcp\", where all "
		"clients bypass the routes' allow and deny"},
	[END_HELLO_TOO_LARGE] = {BLAME_CLIENT, NULL, "the ClientHello is too large",
		"make the client offer less, or pass it through unread with mode = \"tcp\", where "
		"all clients bypass the routes' allow and deny"},
	[END_TLS_TIMEOUT] = {BLAME_CLIENT, NULL, "the TLS handshake took longer than <setting>",
		"check the MTU on the way, and raise <key> if the client is slow; any client can "
		"then hold a connection that long"},
	[END_TLS_CLOSED] = LEFT_HANDSHAKE,
	[END_TLS_RESET] = LEFT_HANDSHAKE,
	[END_TLS_CLIENT_ALERT] = {BLAME_CLIENT, NULL, "the client aborted the TLS handshake",
		TRUST_FIX},
	[END_TLS_VERSION] = {BLAME_CLIENT, "tls.min_version",
		"the client's TLS version is below tls.min_version",
		"update the client, or lower tls.min_version, which lets all clients use the older "
		"version"},
	[END_TLS_NOTHING_SHARED] = {BLAME_CLIENT, "tls.ciphers",
		"the client offered no usable cipher, group or signature algorithm",
		"add a certificate with an RSA key to tls.certificates, or extend tls.ciphers, "
		"which lets all clients use the added ciphers"},
	[END_TLS_FAILED] = {BLAME_CLIENT, NULL, "the TLS handshake failed",
		"with tls.strict_sni, add a route and a certificate for the name; otherwise update "
		"the client"},
	[END_CLIENT_CERT_MISSING] = {BLAME_CLIENT, "tls.client_auth",
		"the client sent no certificate, which tls.client_auth requires",
		"give the client a certificate; client_auth = \"optional\" would admit anyone "
		"without one"},
	[END_CLIENT_CERT_INVALID] = {BLAME_CLIENT, "tls.client_ca",
		"tls.client_ca does not accept the client's certificate",
		"issue a new certificate, or add its issuer to tls.client_ca, which admits "
		"everyone with a certificate from that issuer"},
	[END_CLIENT_CERT_EXPIRED] = {BLAME_CLIENT, NULL,
		"the client's certificate has expired or is not valid yet",
		"issue a new certificate, and check this node's clock"},
	[END_CLIENT_CERT_REVOKED] = {BLAME_CLIENT, "tls.client_crl",
		"tls.client_crl lists the client's certificate as revoked",
		"issue a new certificate"},
	[END_CLIENT_CERT_NO_CRL] = {BLAME_NODE, "tls.client_crl",
		"tls.client_crl has no current CRL from the issuer of the client's certificate",
		"put a current CRL of that issuer in tls.client_crl"},
};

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

static const struct advice *auth_advice(const struct failure *f)
{
	static const char responded[] =
		"the forward_auth service at <detail> responded with <clue>";
	static const struct advice silent = {BLAME_SERVER, "forward_auth",
		"the forward_auth service at <detail> sent no valid response",
		"start that service, correct forward_auth.url, or raise forward_auth.timeout"};
	static const struct advice failed = {BLAME_SERVER, "forward_auth", responded,
		"check that service's log, and forward_auth.url"};
	static const struct advice refused = {BLAME_CLIENT, "forward_auth", responded,
		"if the client should get in, check that service's log, and forward_auth.url"};
	static const struct advice wants_login = {BLAME_CLIENT, "forward_auth", responded,
		"that is normal before a login; if browsers get no login page, let error_pages "
		"redirect 401 to it (see \"Forward authentication\" in the manual)"};

	if (failure_reason(f) != END_UNAUTHORIZED)
		return f->clue.text[0] ? &failed : &silent;
	return text_starts(f->clue.text, "401") ? &wants_login : &refused;
}

static const struct advice *advice_of(const struct failure *f)
{
	static const struct advice unknown = {BLAME_NODE, NULL,
		"this release does not know the cause", "run the command on that node"};
	static const struct advice unhealthy = {BLAME_SERVER, "respond.healthy_if",
		"a backend in respond.healthy_if has no server up", "see `show problems`"};
	static const struct advice unix_socket = {BLAME_SERVER, NULL, "cannot connect to <server>",
		"start the service, correct its address in servers, or give aegislb's user write "
		"permission on the socket"};
	static const struct advice container = {BLAME_SERVER, NULL, "cannot connect to <server>",
		"check the container's log, the port in its labels, and that aegislb shares a "
		"network with it"};
	static const struct advice slow_container = {BLAME_SERVER, NULL,
		"connecting to <server> took longer than <setting>",
		"check that aegislb shares a network with the container, and the label "
		"traefik.docker.network"};
	static const struct advice not_implemented = {BLAME_CLIENT, NULL,
		"<server> does not implement the request's method or version",
		"scanners cause this; if your own clients get it, check the application's log"};
	static const struct advice broken_body = {BLAME_SERVER, NULL,
		"the response body of <server> is not valid HTTP",
		"correct the application's response"};
	static const struct advice too_many_waiting = {BLAME_NODE, NULL,
		"too many requests were waiting for a restart",
		"make the application start faster, or raise queue.length and limits.connections"};
	static const struct advice left_restart = {BLAME_CLIENT, NULL,
		"the client gave up waiting for a restart",
		"make the application start faster, or run a second copy"};
	static const struct advice preflight = {BLAME_CLIENT, NULL,
		"a page asked for <names>, which <key> does not allow, so the browser blocks its "
		"request",
		"if your pages need that, add <names> to <key>"};
	enum end_reason reason = failure_reason(f);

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
	if (reason == END_CONNECT_FAILED && strncmp(f->server, "unix:", strlen("unix:")) == 0)
		return &unix_socket;
	return reason < END_REASONS && table[reason].text ? &table[reason] : &unknown;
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
	else if (span_eq(name, span_str("header")))
		textbuf_str(out, f->clue.text[0] ? f->clue.text : "NAME");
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

void failure_advise(const struct failure *f, struct textbuf *out)
{
	for (size_t i = 0; i < sizeof(clues) / sizeof(clues[0]); i++)
		if (text_eq(f->clue.name, clues[i].name))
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
				       advice_of(f) == &table[END_CONNECT_FAILED]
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
