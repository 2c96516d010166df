#include "control/core/workers/unlisted_proxies.h"

#include "log/log.h"
#include "runtime/generation.h"

#include <stdio.h>

/* It is no fault, because the list may mean "only through our proxy", and any machine on the LAN can send such a header. */
PROBLEM_KIND(proxy_unlisted, PROBLEM_NOTICE,
	"In the last hour, an `allow` list or a `client` condition admitted a private address that "
	"[forwards visitors from the internet](listeners.md#behind-a-cdn-or-another-http-proxy).",
	"If that is your proxy or tunnel, set `trusted_proxies` and `client_address`. Any program "
	"at that address can then claim any client address.");

enum { LISTED_FOR_MS = 3600 * 1000 };

/* Returns false if a reload has removed the listener, or has listed the proxy. */
static bool describe(
	const struct unlisted_proxy *p, const struct process *process, char text[PROBLEM_TEXT_SIZE])
{
	const struct config_listener *l = generation_listener(process->generation, p->listener);
	char ip[ADDR_TEXT_MAX];

	if (!l || addr_in_any(&p->address, l->trusted_proxies, l->n_trusted_proxies))
		return false;
	addr_format_ip(&p->address, ip);
	snprintf(text, PROBLEM_TEXT_SIZE,
		"%s forwards visitors from the internet, and an allow list or a client condition "
		"admits them all by its address: if it is your proxy or tunnel, add it to "
		"trusted_proxies on listener %s, and set client_address; any program at that "
		"address "
		"can then claim any client address",
		ip, l->name);
	return true;
}

void unlisted_proxies_on_event(
	struct unlisted_proxies *list, const struct process *process, const struct worker_event *r)
{
	struct unlisted_proxy seen, *unused = NULL;
	char text[PROBLEM_TEXT_SIZE];
	struct mono now = mono_now();

	if (r->n == 0)
		return;
	seen = (struct unlisted_proxy){r->items.errors->client, r->items.errors->listener,
		mono_add_ms(now, LISTED_FOR_MS)};
	for (struct unlisted_proxy *p = list->all; p < list->all + UNLISTED_PROXIES_MAX; p++) {
		if (mono_reached(now, p->listed_until) || !describe(p, process, text)) {
			unused = p;
		} else if (p->listener == seen.listener && addr_ip_eq(&p->address, &seen.address)) {
			*p = seen;
			return;
		}
	}
	if (!unused || !describe(&seen, process, text))
		return;
	*unused = seen;
	log_warning("security", "%s", text);
}

void unlisted_proxies_report(
	const struct unlisted_proxies *list, const struct process *process, struct problems *to)
{
	char text[PROBLEM_TEXT_SIZE], subject[PROBLEM_TEXT_SIZE], ip[ADDR_TEXT_MAX];

	for (const struct unlisted_proxy *p = list->all; p < list->all + UNLISTED_PROXIES_MAX;
		p++) {
		if (mono_reached(mono_now(), p->listed_until) || !describe(p, process, text))
			continue;
		snprintf(subject, sizeof(subject), "%s/%s",
			generation_listener(process->generation, p->listener)->name,
			addr_format_ip(&p->address, ip));
		problems_add(to, &problem_proxy_unlisted, subject, "%s", text);
	}
}
