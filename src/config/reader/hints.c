#include "config/reader/hints.h"

#include <ctype.h>
#include <string.h>

/* The first matching row applies. */
static const struct {
	const char *section; /* NULL: any */
	const char *keys;    /* in lower case, without '-' and '_', each between spaces */
	const char *hint;
} hints[] = {
	{NULL, " certresolver certificatesresolvers ",
		"use the top-level group \"acme\", and acme = true in the listener's tls group"},
	{NULL, " alerts mailers ", "use the top-level group \"alerts\"; it cannot send email"},
	{NULL, " autoban ", "use \"auto_ban\" on a listener or an HTTP route"},
	{NULL, " clientca clientauth ", "use tls.client_ca on the listener"},
	{NULL, " forwardauth authrequest ", "use \"forward_auth\" on an HTTP route"},
	{NULL, " nontlsbackend ", "set non_tls_backend on a listener with mode = \"passthrough\""},
	{NULL, " quic http3 ", "set quic = true on the listener"},
	{NULL, " resolver resolvers ", "use dns.nameservers at the top level"},
	{NULL, " rewrite stripprefix addprefix ",
		"use rewrite = { strip_prefix = \"/api\"; } on an HTTP route"},
	{"cluster", " tlskeys ", "use \"tls_keys\""},
	{"backends", " ssl ", "use \"tls\""},
	{"routes",
		" root alias documentroot docroot webroot fileserver tryfiles index autoindex "
		"static staticfiles spa ",
		"aegislb serves no files; for static files or a single-page application, put a web "
		"server behind it: see doc/migration.md#static-files"},
	{"routes", " phpfastcgi fastcgipass dir files directory ",
		"aegislb serves no files and no FastCGI; put a web server behind it: see "
		"doc/migration.md#static-files"},
	{"routes",
		" certificates certificate certs cert crt certfile key keyfile ssl sslcertificate "
		"sslcertificatekey ",
		"set \"certificates\" on the site itself, outside its paths, or tls.certificates "
		"on the listener"},
	{"routes", " tls ",
		"set it on the backend, or give this route its own \"servers\"; a site's "
		"certificate for its visitors belongs in \"certificates\""},
	{"routes",
		" protocol health sticky queue retries retryon reuse backups source members "
		"proxyprotocol tcpkeepalive ondown onremoved onalldown onprimaryup routebyhost ",
		"set it on the backend, or give this route its own \"servers\""},
	{"tls", " certificates acme ",
		"this group is for TLS to the servers; set the key on the site itself, or in the "
		"listener's tls group"},
	{"certificates", " chain ca cabundle bundle intermediate intermediates fullchain ",
		"append the intermediate certificates to the certificate's file"},
	{"servers", " tls ssl ", "set tls on the backend"},

	{"", " frontend frontends entrypoints listen ", "use \"listeners\""},
	{"", " upstream upstreams services ", "use \"backends\""},
	{"listeners", " listen address port ", "use bind = [\"*:443\"]"},
	{"listeners", " backend ", "set it on a route, or use default_backend for passthrough"},
	{"routes", " rule acl location servername pathprefix ",
		"match with host and path, or with sni for passthrough"},
	{"routes", " service proxypass usebackend ", "use \"backend\""},
	{"servers", " url host ip port ", "use address = \"HOST:PORT\""},
	{"servers", " maxconn maxconns ", "use \"max_connections\""},
	{NULL, " maxconn workerconnections ", "use limits.connections"},
	{NULL, " nbthread workerprocesses ", "use \"workers\" at the top level"},
	{NULL, " check httpchk healthcheck inter ",
		"use health = { type = \"http\"; interval = \"5s\"; } on the backend"},
	{NULL, " sendproxy sendproxyv2 ", "use proxy_protocol on the backend"},
	{NULL, " httpreuse ", "use \"reuse\" on the backend"},
	{NULL, " forwardfor ", "HTTP listeners send X-Forwarded-For by default"},
	{NULL, " ssl crt certfile sslcertificate ", "use tls.certificates on the listener"},
	{NULL, " middlewares ", "use \"middleware\""},
	{NULL, " basicauth authbasic ", "use \"auth\" on the route"},
	{NULL, " addheader proxysetheader ", "use \"headers\" on the route"},
	{NULL, " clientmaxbodysize ", "use \"max_body\" on the route"},
	{NULL, " gzip compression ", "use \"compress\" on the route"},
	{NULL, " vrrpinstance virtualipaddress ", "use cluster.vips"},
};

const char *config_hint(const char *section, const char *key)
{
	char word[64] = " ";
	size_t n = 1;

	for (; *key && n < sizeof(word) - 2; key++)
		if (*key != '-' && *key != '_')
			word[n++] = (char)tolower((unsigned char)*key);
	word[n] = ' ';
	for (size_t i = 0; i < sizeof(hints) / sizeof(hints[0]); i++)
		if ((!hints[i].section || strcmp(hints[i].section, section) == 0) &&
			strstr(hints[i].keys, word))
			return hints[i].hint;
	return NULL;
}
