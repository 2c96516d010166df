#include "cause/advice.h"

#include <stddef.h>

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

const struct cause_advice cause_advice[END_REASONS] = {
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
		"start Redis, or correct redis.address; without on_failure, each node counts for "
		"itself while Redis is down"},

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
	[END_KEEPER_BUSY] = {BLAME_NODE, NULL,
		"the process aegislb-keeper, which connects to UNIX sockets, did not respond in "
		"time",
		"give the service more CPU time, and check that aegislb-keeper is not stopped; "
		"connections over TCP do not need it"},

	/* Routes and access rules */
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
		"request that path through its own route, or add that route's access rules to this "
		"one"},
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
		"\"passthrough\", where all clients bypass auth and the other HTTP access rules"},
	[END_CLIENT_FLOOD] = {BLAME_CLIENT, NULL,
		"<client> exceeded an HTTP/2 or HTTP/3 flood limit",
		"make the client send fewer pings, resets and empty frames, or use HTTP/1.1"},

	/* TLS */
	[END_HELLO_TIMEOUT] = {BLAME_CLIENT, NULL,
		"the client did not send its ClientHello within <setting>",
		"if the server speaks first, as MySQL and SMTP do, set mode = \"tcp\" on "
		"<listener>; otherwise check the MTU on the way, and raise <key> if the client is "
		"slow; any client can "
		"then hold a connection that long"},
	[END_HELLO_CLOSED] = {BLAME_CLIENT, NULL,
		"the client closed before its ClientHello was complete",
		"check the client, and the MTU on the way"},
	[END_HELLO_NOT_TLS] = {BLAME_CLIENT, NULL, "the client did not start TLS on <listener>",
		"for a database or another protocol without TLS, set mode = \"tcp\" on <listener>, "
		"or non_tls_backend, which takes any client without TLS; a web client must use "
		"https:// for this port; if <client> is your own proxy and sends a PROXY header, "
		"set "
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
