/* Members share only the text of an error, so the advice is derived from that. */
#include "config-build.h"

#include "control/security/acme/advice.h"

#include "config/advice/advice.h"
#include "control/cluster/cluster.h"
#include "net/local_addr.h"
#include "wording/acme_errors.h"

#include <stdio.h>
#include <string.h>

/* The first rule with a matching phrase applies. Most phrases are those of Boulder, Let's Encrypt's
 * server. Each has a space, so that it cannot match a part of a host name. */
struct rule {
	const char *phrases[6]; /* ends with NULL */
	const char *advice;
};

/* These errors can end a validation or any other step. */
static const struct rule general_rules[] = {
	{{ACME_ADVICE_CA_FAULT, (ACME_ERROR_STATUS "5"), "networking error looking up",
		 "server failure at resolver"},
		"the fault is at the CA, and the order is retried automatically: if it persists, "
		"see the CA's status page"},
	{{"prevents issuance"},
		"a CAA record of the name or a parent domain excludes this CA, account or "
		"challenge: add one that allows it, such as 0 issue \"letsencrypt.org\" for any "
		"account at Let's Encrypt (a wildcard may need issuewild)"},
	{{": DNSSEC"}, "the domain's DNSSEC signatures are invalid: sign the zone again, or "
		       "correct its DS record at the registrar"},
	{{"secondary validation: DNS problem", "secondary validation: no valid A",
		 "secondary validation: While processing CAA"},
		"only some of the CA's locations got the DNS records: check that all nameservers "
		"of the domain have the same records, and block no country"},
	{{"looking up CAA"}, "the domain's nameservers fail on CAA queries: ask the DNS provider "
			     "to answer them; an empty response is enough"},
	{{NULL}, NULL},
};

static const struct rule order_rules[] = {
	{{"temporarily prevented"}, "the CA has paused the name after many failed validations: fix "
				    "their cause, open the link in the error, and run `renew`"},
	{{"too many failed authorizations"},
		"earlier validations failed too often: find their cause in the log, and fix it "
		"before the next attempt"},
	{{"exact set of", "too many new registrations"},
		"the CA limits repeated certificates and accounts: wait for the next attempt, keep "
		"state_dir across restarts, and let the nodes of a cluster share cluster.tls_keys"},
	{{"too many certificates", "too many new orders"},
		"the CA limits the number of certificates: wait for the next attempt, and list "
		"several names in one certificate, or use a wildcard"},
	{{"with status 429"}, "the CA limits the request rate: wait for the next attempt"},
	{{"Order cannot contain more than"},
		"the certificate has too many names: split its acme list, or change acme.profile"},
	{{"profile name", "certificate profile"},
		"the CA does not offer this profile to the account: change or remove acme.profile"},
	{{"contact email", "validating contact"},
		"the CA refuses the contact address: correct acme.email"},
	{{"Cannot issue for", "forbidden by policy"},
		"the CA refuses a name: correct its spelling, or remove it from the certificate"},
	{{NULL}, NULL},
};

static const struct rule dns_rules[] = {
	{{"No TXT record", "Incorrect TXT record", "NXDOMAIN looking up TXT"},
		"the CA did not see the new TXT record: check that the domain's public nameservers "
		"are those of acme.dns.provider, and raise acme.dns.propagation_delay"},
	{{"SERVFAIL looking up", "REFUSED looking up", "query timed out", "DNS problem: looking up",
		 "response was truncated"},
		"the domain's nameservers gave the CA no usable response: check the NS and DS "
		"records at the registrar, and that each nameserver answers on port 53, by UDP and "
		"TCP"},
	{{NULL}, NULL},
};

/* The CA has connected, so a closed port is not the cause. */
static const struct rule response_rules[] = {
	{{"redirect target", "Redirect loop", "Too many redirects", "disallowed redirect",
		 "was redirected to"},
		"another server or a CDN redirects the CA's request: correct the name's DNS "
		"records, or pass /.well-known/acme-challenge/ from there to this node"},
	{{"Cannot negotiate ALPN", "Incorrect validation certificate", "no application protocol"},
		"another server or a CDN terminates TLS for the name: correct its DNS records, "
		"pass port 443 through to this node, or set acme.challenge = \"http-01\""},
	{{"only speaks HTTP"},
		"port 443 leads to a plain HTTP port: forward it to a listener with tls"},
	{{"key authorization file"},
		"another server or ACME client responded to the challenge: correct the name's DNS "
		"records, or pass /.well-known/acme-challenge/ from there to this node"},
	{{NULL}, NULL},
};

static bool mentions(const char *text, const char *const *phrases)
{
	while (*phrases && !strcasestr(text, *phrases))
		phrases++;
	return *phrases != NULL;
}

static bool apply_rules(const struct rule *rule, const char *text, char ret[ACME_ADVICE_SIZE])
{
	while (rule->advice && !mentions(text, rule->phrases))
		rule++;
	if (rule->advice)
		snprintf(ret, ACME_ADVICE_SIZE, "%s", rule->advice);
	return rule->advice != NULL;
}

/* Finds the first IP address, which is the one that the CA has tried. Let's Encrypt writes "ADDRESS: ",
 * and other CAs "ADDRESS:PORT". */
static bool find_address(const char *text, struct addr *ret)
{
	char word[ADDR_TEXT_MAX];

	for (size_t n; *text; text += n + (text[n] != '\0')) {
		n = strcspn(text, " ");
		if (n < 7 || n >= sizeof(word))
			continue;
		snprintf(word, sizeof(word), "%.*s", (int)n - (text[n - 1] == ':'), text);
		if (addr_parse_ip(word, ret) || addr_parse(word, false, ret))
			return true;
	}
	return false;
}

/* Returns the CA's part of "CHALLENGE validation of NAME failed: DETAIL" and sets *ret_name, or returns NULL. */
static const char *validation_detail(const struct acme_status *s, const char **ret_name)
{
	char prefix[HOSTNAME_SIZE + 32];

	for (size_t i = 0; i < s->n_names; i++) {
		snprintf(prefix, sizeof(prefix), ACME_ERROR_VALIDATION_FORMAT ": ", s->names[i]);
		*ret_name = s->names[i];
		if (strstr(s->error, prefix))
			return strstr(s->error, prefix) + strlen(prefix);
	}
	return NULL;
}

static unsigned challenge_port(const struct config *c)
{
	return c->acme.challenge == ACME_HTTP_01 ? 80 : 443;
}

/* Returns the member that has this public address, or NULL. */
static const struct cluster_member *member_at(struct cluster *cl, const struct addr *a)
{
	for (size_t i = 0; i < cluster_members(cl); i++) {
		const struct cluster_member *m = cluster_member_at(cl, i);

		if (addr_ip_among(a, m->public_addresses.all, m->public_addresses.n))
			return m;
	}
	return NULL;
}

static void advise_on_member(const struct config *c, const struct cluster_member *m,
	const char *address, char ret[ACME_ADVICE_SIZE])
{
	if (cluster_is_live(m))
		snprintf(ret, ACME_ADVICE_SIZE,
			"the CA's request to member %s (%s) failed: if that node was down, run "
			"`renew`; otherwise check that it has the acme group, listens on port %u, "
			"and opens it in its firewall, which admits everyone to that port",
			m->name, address, challenge_port(c));
	else
		snprintf(ret, ACME_ADVICE_SIZE,
			"DNS still leads to member %s (%s), which is down: start it or remove its "
			"DNS records, as dns_failover does, and run `renew`; or use "
			"acme.challenge = \"dns-01\"",
			m->name, address);
}

static void advise_on_address(const struct config *c, struct cluster *cl, const char *name,
	const char *detail, char ret[ACME_ADVICE_SIZE])
{
	static const char *const responded[] = {
		"Invalid response from", "HTTP/2 over HTTP", "remote error: tls", NULL};
	unsigned port = challenge_port(c);
	char text[ADDR_TEXT_MAX];
	struct addr tried;
	bool has_address = find_address(detail, &tried);
	const struct cluster_member *m = has_address ? member_at(cl, &tried) : NULL;

	if (m && !m->self)
		advise_on_member(c, m, addr_format_ip(&tried, text), ret);
	else if (!has_address)
		snprintf(ret, ACME_ADVICE_SIZE,
			"the CA did not reach this node: point the DNS records (A and AAAA) of %s "
			"to this node's public address, and open port %u to everyone",
			name, port);
	else if (!m && !addr_is_local(&tried) && !config_is_shared_ip(c, &tried))
		snprintf(ret, ACME_ADVICE_SIZE,
			"the DNS record of %s points to %s, which is not an address of this node: "
			"correct the %s record, or forward port %u from there",
			name, addr_format_ip(&tried, text), tried.family == AF_INET ? "A" : "AAAA",
			port);
	else if (mentions(detail, responded))
		snprintf(ret, ACME_ADVICE_SIZE,
			"DNS leads to this node (%s), but the response was not the challenge: "
			"check that no other program, NAT rule or TCP listener takes port %u (`ss "
			"-ltnp`)",
			addr_format_ip(&tried, text), port);
	else if (strstr(detail, "slow or overloaded"))
		snprintf(ret, ACME_ADVICE_SIZE,
			"the CA connected to this node (%s), but got no response in time: check "
			"the node's load, and any firewall that inspects traffic on port %u",
			addr_format_ip(&tried, text), port);
	else
		snprintf(ret, ACME_ADVICE_SIZE,
			"DNS leads to this node (%s), but the CA's request failed: listen on port "
			"%u there, and open it in the firewall, which admits everyone to that "
			"port; for a private site, use acme.challenge = \"dns-01\"",
			addr_format_ip(&tried, text), port);
}

/* Boulder reports a secondary validation only after the one from its main location has passed. */
static bool advise_on_validation(const struct config *c, struct cluster *cl, const char *name,
	const char *detail, char ret[ACME_ADVICE_SIZE])
{
	static const char *const unresolved[] = {
		"NXDOMAIN", "no valid A", "could not resolve", "no such host", NULL};
	static const char *const other_cause[] = {"CAA ", " CAA", "DNS problem", "DNSSEC ", NULL};

	if (apply_rules(dns_rules, detail, ret))
		return true;
	if (c->acme.challenge == ACME_DNS_01)
		return false;
	if (strstr(detail, "During secondary validation"))
		snprintf(ret, ACME_ADVICE_SIZE,
			"only some of the CA's locations reached this node, which suggests "
			"blocking by country or network in a firewall, a CDN or a listener's allow "
			"or deny: use acme.challenge = \"dns-01\", or lift the block for port %u, "
			"which admits everyone to that port. After a recent DNS change, wait "
			"instead",
			challenge_port(c));
	else if (mentions(detail, unresolved))
		snprintf(ret, ACME_ADVICE_SIZE,
			"%s has no public DNS record: create an A or AAAA record with this node's "
			"public address; a name with a private address needs acme.challenge = "
			"\"dns-01\"",
			name);
	else if (mentions(detail, other_cause))
		return false;
	else if (!apply_rules(response_rules, detail, ret))
		advise_on_address(c, cl, name, detail, ret);
	return true;
}

static bool advise_on_private_name(const struct acme_status *s, char ret[ACME_ADVICE_SIZE])
{
	static const char *const rejections[] = {"public suffix", "policy", "identifier", NULL};
	static const char *const limits[] = {"too many", "more than", NULL};

	if (!mentions(s->error, rejections) || mentions(s->error, limits))
		return false;
	for (size_t i = 0; i < s->n_names; i++) {
		if (!config_acme_is_private(s->names[i]))
			continue;
		snprintf(ret, ACME_ADVICE_SIZE,
			"%s: a public CA issues no certificate for a private name; use a name in a "
			"domain that you own, a certificate file in tls.certificates, or directory "
			"= \"internal\"",
			s->names[i]);
		return true;
	}
	return false;
}

bool acme_advise(const struct config *c, struct cluster *cl, const struct acme_status *s,
	char ret[ACME_ADVICE_SIZE])
{
	static const char *const from_ca[] = {ACME_ERROR_STATUS, ACME_ERROR_ORDER ": ", NULL};
	const char *name = NULL, *detail = validation_detail(s, &name);

	if (!detail && !mentions(s->error, from_ca))
		return false;
	if (apply_rules(general_rules, s->error, ret))
		return true;
	if (detail)
		return advise_on_validation(c, cl, name, detail, ret);
	return advise_on_private_name(s, ret) || apply_rules(order_rules, s->error, ret);
}
