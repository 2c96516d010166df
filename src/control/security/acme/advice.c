/* Members share only the text of an error, so the advice is derived from that. */
#include "config-build.h"

#include "control/security/acme/advice.h"

#include "config/advice.h"
#include "net/local_addr.h"

#include <stdio.h>
#include <string.h>

static bool mentions(const char *text, const char *const *phrases)
{
	while (*phrases && !strcasestr(text, *phrases))
		phrases++;
	return *phrases != NULL;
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
		snprintf(prefix, sizeof(prefix), "validation of %s failed: ", s->names[i]);
		*ret_name = s->names[i];
		if (strstr(s->error, prefix))
			return strstr(s->error, prefix) + strlen(prefix);
	}
	return NULL;
}

static bool advise_on_validation(
	const struct config *c, const char *name, const char *detail, char ret[ACME_ADVICE_SIZE])
{
	static const char *const unresolved[] = {
		"NXDOMAIN", "no valid A", "could not resolve", "no such host", NULL};
	static const char *const other_cause[] = {"CAA", "DNS problem", "DNSSEC", NULL};
	unsigned port = c->acme.challenge == ACME_HTTP_01 ? 80 : 443;
	char text[ADDR_TEXT_MAX];
	struct addr tried;

	if (mentions(detail, unresolved))
		snprintf(ret, ACME_ADVICE_SIZE,
			"%s has no public DNS record: create an A or AAAA record with this node's "
			"public address",
			name);
	else if (mentions(detail, other_cause))
		return false;
	else if (!find_address(detail, &tried))
		snprintf(ret, ACME_ADVICE_SIZE,
			"the CA did not reach this node: point the DNS records (A and AAAA) of %s "
			"to "
			"this node's public address, and open port %u",
			name, port);
	else if (addr_is_local(&tried) || config_is_shared_ip(c, &tried))
		snprintf(ret, ACME_ADVICE_SIZE,
			"DNS leads to this node (%s), but the CA's request failed: listen on port "
			"%u "
			"there, and open it in the firewall",
			addr_format_ip(&tried, text), port);
	else
		snprintf(ret, ACME_ADVICE_SIZE,
			"the DNS record of %s points to %s, which is not an address of this node: "
			"correct the %s record, or forward port %u from there",
			name, addr_format_ip(&tried, text), tried.family == AF_INET ? "A" : "AAAA",
			port);
	return true;
}

bool acme_advise(const struct config *c, const struct acme_status *s, char ret[ACME_ADVICE_SIZE])
{
	static const char *const rejections[] = {"public suffix", "policy", "identifier", NULL};
	const char *name = NULL, *detail = validation_detail(s, &name);

	for (size_t i = 0; i < s->n_names; i++) {
		if (!config_acme_is_private(s->names[i]) || !mentions(s->error, rejections))
			continue;
		snprintf(ret, ACME_ADVICE_SIZE,
			"%s: a public CA issues no certificate for a private name; use a name in a "
			"domain "
			"that you own, a certificate file in tls.certificates, or directory = "
			"\"internal\"",
			s->names[i]);
		return true;
	}
	return detail && c->acme.challenge != ACME_DNS_01 &&
	       advise_on_validation(c, name, detail, ret);
}
