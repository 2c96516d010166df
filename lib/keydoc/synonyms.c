#include "keydoc/synonyms.h"

#include "base/span.h"

#include <ctype.h>
#include <string.h>

#define ROUTE "listeners.routes."
#define CERTIFICATES "listeners.tls.certificates"
#define CERTIFICATE_NAMES                                                                          \
	" certs cert crt certfile certificatefile keyfile privatekey privkey sslcertificate "      \
	"sslcertificatekey "
/* The listener's own client_ca would lock the visitors of all other sites out. */
#define CLIENT_HOSTS "listeners.tls.client_hosts"
#define CLIENT_CA_NAMES " clientca clientauth sslclientcertificate sslverifyclient mtls "

const struct keydoc_synonym keydoc_synonyms[] = {
	/* Sites and routes */
	{"routes", " hosts hostname domain domains servername rule acl ", ROUTE "host", NULL},
	{"routes", " name ", NULL, "remove it, because a site or route is named after its host"},
	{"routes",
		" proxypass reverseproxy proxy upstream upstreams target targets to url "
		"address backends service loadbalancer grpcpass ",
		ROUTE "servers", NULL},
	{"routes", " port ", ROUTE "servers",
		"that takes the application's port, and `aegisctl help sites` shows how to listen "
		"on "
		"another one"},
	{"sites", " mode tcp ", "listeners", "a site always serves HTTP"},
	{"sites", " passthrough tlspassthrough snipassthrough sslpreread ", ROUTE "sni",
		"a site always terminates TLS"},
	{"routes", CLIENT_CA_NAMES, CLIENT_HOSTS, NULL},
	{"routes", " websockettimeout wstimeout ", ROUTE "timeouts.tunnel", NULL},
	{"routes", " usebackend ", ROUTE "backend", NULL},
	{"routes", " location locations handle handlepath route routes ", ROUTE "paths", NULL},
	{"routes", " pathprefix prefix ", ROUTE "path", NULL},
	{"routes", " redir redirectto return ", ROUTE "redirect", NULL},
	{"routes", " password passwd user username users htpasswd login ", ROUTE "auth", NULL},
	{"routes", " rate ", ROUTE "rate_limit", NULL},
	{"routes", " timeout ", ROUTE "timeouts", NULL},
	{"routes", " interval checkinterval ", "backends.health.interval", NULL},
	{"routes", " weight weights ", "backends.servers.weight", NULL},
	{"routes", " backup ", "backends.servers.backup", NULL},
	{"routes", " fallback ", "backends.servers.backup",
		"for a page of a folder, use \"files.fallback\""},
	{"routes", " status code ", ROUTE "respond.status", NULL},
	{"routes", " minversion ", "listeners.tls.min_version", NULL},
	{"routes", " log ", "log.access", "all sites share that file"},
	{"routes", " alpn ", "listeners.tls.alpn", NULL},
	{"routes", " maintenance ", NULL, "remove it, and run `aegisctl maint HOST` instead"},
	{"routes", " certificates ", CERTIFICATES, NULL},
	{"routes", " certificate key " CERTIFICATE_NAMES, CERTIFICATES ".key", NULL},
	{"routes", " ssl https forcehttps forcessl sslredirect redirecthttps httpsredirect ", NULL,
		"remove it, because a site has HTTPS and a redirect to it, unless its host starts "
		"with "
		"http://"},
	{"routes",
		" root alias documentroot docroot webroot fileserver static staticfiles dir "
		"directory folder ",
		ROUTE "files", NULL},
	{"routes", " tryfiles spa ", ROUTE "files.fallback", NULL},
	{"routes", " autoindex browse listing ", ROUTE "files.listing", NULL},
	{"files", " tryfiles spa ", ROUTE "files.fallback", NULL},
	{"files", " autoindex browse ", ROUTE "files.listing", NULL},
	{"files", " expires cachecontrol ", ROUTE "files.max_age", NULL},
	{"files", " path alias dir directory folder ", ROUTE "files.root", NULL},
	{"routes", " index ", ROUTE "files", "it always serves index.html, so remove this key"},
	{"files", " index ", NULL, "remove it, because the index is always index.html"},
	{"routes", " phpfastcgi fastcgipass fastcgi ", NULL,
		"aegislb has no FastCGI; put a web server behind it: see doc/migration.md"},

	/* Other groups */
	{"", " frontend frontends entrypoints listen tcp stream layer4 ", "listeners", NULL},
	{"", " upstream upstreams services ", "backends", NULL},
	{"", " server routers hosts domains http vhosts ", "sites", NULL},
	{"", " tls ", "listeners.tls.min_version",
		"certificate files go in a site's \"certificates\""},
	{"", " docker providers ", "discovery.docker", NULL},
	{"", " metrics prometheus stats dashboard api admin ", "status.http", NULL},
	{"listeners", " listen address port ", "listeners.bind", NULL},
	{"listeners", " backend ", "listeners.servers",
		"a named backend goes in the \"backend\" of a route, or without HTTP in "
		"\"default_backend\""},
	{"backends", " ssl ", "backends.tls", NULL},
	{"servers", " url host ip port ", "backends.servers.address", NULL},
	{"servers", " maxconn maxconns ", "backends.servers.max_connections", NULL},
	{"servers", " tls ssl ", "backends.tls", NULL},
	{"backends.tls", " certificates ", CERTIFICATES, NULL},
	{"backends.tls", CLIENT_CA_NAMES, CLIENT_HOSTS, NULL},
	{"tls", " certificate key " CERTIFICATE_NAMES, CERTIFICATES ".key", NULL},
	{"tls", " cert crt certfile ", "backends.tls.certificate", NULL},
	{"tls", " keyfile ", "backends.tls.key", NULL},
	{"tls", " insecure insecureskipverify skipverify tlsinsecureskipverify ",
		"backends.tls.verify", NULL},
	{"tls", " internal selfsigned ", NULL,
		"for certificates from the internal CA, remove this group and write acme = { "
		"directory = \"internal\"; }; at the top level"},
	{"certificates", CERTIFICATE_NAMES, CERTIFICATES ".key", NULL},
	{"certificates", " chain ca cabundle bundle intermediate intermediates fullchain ", NULL,
		"append the intermediate certificates to the certificate's file"},
	{"auth", " username password ", ROUTE "auth.entries",
		"`aegisctl users add NAME FILE` writes an entry to FILE"},
	{"auth", " url address copyheaders ", ROUTE "forward_auth", "\"auth\" is for passwords"},
	{"match", " useragent referer headers ", ROUTE "match.header.regex",
		"\"value\" in place of \"regex\" compares the whole text"},
	{"respond", " contenttype ", ROUTE "respond.type", NULL},
	{"auth", " file passwd htpasswd usersfile ", ROUTE "auth.users", NULL},
	{"headers", " request requestheaders customrequestheaders up ", ROUTE "headers.request_set",
		NULL},
	{"headers", " response responseheaders customresponseheaders down set add ",
		ROUTE "headers.response_set", NULL},
	{"headers", " remove delete hide ", ROUTE "headers.response_remove", NULL},
	{"health", " uri url ", "backends.health.path", NULL},
	{"rate_limit", " rate average limit ", ROUTE "rate_limit.requests", NULL},
	{"rate_limit", " period window ", ROUTE "rate_limit.per", NULL},
	{"auto_ban", " within ", ROUTE "auto_ban.per", NULL},
	{"acme.dns", " resolvers ", "acme.dns.nameservers", NULL},
	{"firewall.ports", " from ", "firewall.ports.allow", NULL},
	{"timeouts", " read server ", ROUTE "timeouts.response", NULL},
	{"log", " file path output ", "log.access",
		"that is for requests, and \"target\" for events"},
	{"cluster", " tlskeys ", "cluster.tls_keys", NULL},

	/* Everywhere */
	{NULL, " certresolver certificatesresolvers letsencrypt email ", "acme", NULL},
	{NULL, " mailers ", "alerts", "it cannot send email"},
	{NULL, " accesslog ", "log.access", NULL},
	{NULL, " errorlog ", "log.target", NULL},
	{NULL, " resolver resolvers ", "dns.nameservers", NULL},
	{NULL, " maxconn workerconnections ", "limits.connections", NULL},
	{NULL, " nbthread workerprocesses ", "workers", NULL},
	{NULL, " vrrpinstance virtualipaddress ", "cluster.vips", NULL},
	{NULL, " listen ", "listeners.bind", NULL},
	{NULL, " http3 ", "listeners.quic", NULL},
	{NULL, " setrealipfrom trustedips realip ", "listeners.trusted_proxies", NULL},
	{NULL, " sslclientcertificate mtls ", "listeners.tls.client_ca", NULL},
	{NULL, " realipheader clientipheader clientipheaders ", "listeners.client_address", NULL},
	{NULL, " sslprotocols ", "listeners.tls.min_version", NULL},
	{NULL, " ssl certificate cert crt certfile sslcertificate ", CERTIFICATES, NULL},
	{NULL, " middlewares ", ROUTE "middleware", NULL},
	{NULL, " basicauth authbasic authbasicuserfile ", ROUTE "auth", NULL},
	{NULL, " authrequest ", ROUTE "forward_auth", NULL},
	{NULL, " ipallowlist ipwhitelist allowlist whitelist allowips ", ROUTE "allow", NULL},
	{NULL, " denylist blacklist blocklist block ", ROUTE "deny", NULL},
	{NULL, " limitreq ratelimit ", ROUTE "rate_limit", NULL},
	{NULL, " clientmaxbodysize maxbodysize requestbody ", ROUTE "max_body", NULL},
	{NULL, " gzip encode compression ", ROUTE "compress", NULL},
	{NULL, " stripprefix ", ROUTE "rewrite.strip_prefix", NULL},
	{NULL, " addheader header headerdown responseheaders ", ROUTE "headers.response_set", NULL},
	{NULL, " proxysetheader headerup requestheader requestheaders ",
		ROUTE "headers.request_set", NULL},
	{NULL, " proxyhideheader ", ROUTE "headers.response_remove", NULL},
	{NULL, " errors handleerrors ", ROUTE "error_pages", NULL},
	{NULL, " proxyreadtimeout readtimeout ", ROUTE "timeouts.response", NULL},
	{NULL, " check httpchk healthcheck healthchecks healthuri healthpath ", "backends.health",
		NULL},
	{NULL, " inter healthinterval ", "backends.health.interval", NULL},
	{NULL, " lbpolicy algorithm leastconn iphash ", ROUTE "balance", NULL},
	{NULL, " sendproxy sendproxyv2 ", "backends.proxy_protocol", NULL},
	{NULL, " httpreuse ", "backends.reuse", NULL},
	{NULL, " insecureskipverify proxysslverify ", "backends.tls.verify", NULL},
	{NULL, " include ", NULL, "remove it, and write @include \"FILE\" on a line of its own"},
	{NULL, " forwardfor ", NULL, "remove it, because X-Forwarded-For is sent by default"},
	{NULL, " websocket websockets ", NULL, "remove it, because WebSockets work by default"},
	{NULL, " http2 ", NULL, "remove it, because HTTP/2 is on by default"},
	{0},
};

static bool is_in_scope(const struct keydoc *group, const char *scope)
{
	const char *name = group ? keydoc_name(group) : "";

	if (!scope || text_eq(scope, name) || (group && text_eq(scope, group->path)))
		return true;
	return text_eq(scope, "routes") && (text_eq(name, "sites") || text_eq(name, "paths"));
}

const struct keydoc_synonym *keydoc_next_synonym(
	const struct keydoc_synonym *after, const struct keydoc *group, const char *name)
{
	char word[64] = " ";
	size_t n = 1;

	for (; *name && n < sizeof(word) - 2; name++)
		if (*name != '-' && *name != '_')
			word[n++] = (char)tolower((unsigned char)*name);
	word[n] = ' ';
	for (const struct keydoc_synonym *row = after ? after + 1 : keydoc_synonyms;
		n > 1 && row->names; row++)
		if (is_in_scope(group, row->scope) && strstr(row->names, word))
			return row;
	return NULL;
}
