#include "control/backends/dns/verify.h"

#include "control/backends/dns/lookup.h"
#include "control/backends/dns/resolver_internal.h"
#include "control/backends/servers/resolved.h"
#include "control/core/process.h"
#include "runtime/address_check.h"
#include "runtime/load_counters.h"

#include <stdio.h>
#include <stdlib.h>

enum {
	VERDICT_MS = 200,     /* Docker needs longer to stop one container and start another */
	UNANSWERED_MS = 5000, /* a nameserver that hangs must not delay each connection */
};

struct verification {
	struct list of_resolver;
	struct resolver *resolver;
	struct dns_lookup *lookup;
	uint32_t id, key;
	char name[HOSTNAME_SIZE];
};

static bool is_container(const struct resolver *r, const struct server *s)
{
	return server_uses_dns(s) && resolver_find(r, s->initial.host.lookup)->is_container;
}

/* Does nothing if the server no longer needs checks. */
static void set_verdict(const struct resolver *r, uint32_t id, uint32_t key,
	enum address_verdict verdict, uint64_t ms)
{
	const struct address_check check = {verdict, key, mono_add_ms(mono_now(), ms)};

	if (atomic_load(&r->deps.load->address_checks[id]) != 0)
		atomic_store(&r->deps.load->address_checks[id], address_check_pack(check));
}

void dns_verify_update(const struct resolver *r, const struct servers *servers)
{
	const struct address_check expired = {.verdict = ADDRESS_USABLE};

	for (uint32_t id = 0; id < servers_ids(servers); id++) {
		const struct server *s = servers_by_id(servers, id);
		_Atomic uint64_t *word = &r->deps.load->address_checks[id];

		if (!s || is_container(r, s) == (atomic_load(word) != 0))
			continue;
		if (is_container(r, s))
			atomic_store(word, address_check_pack(expired));
		else
			atomic_store(word, 0);
	}
}

static bool has_address(const struct dns_name *name, const struct addr *a)
{
	for (size_t i = 0; i < dns_name_usable(name); i++)
		if (addr_ip_eq(&name->answer.records[i].addr, a))
			return !dns_name_drops(name, a);
	return false;
}

void dns_verify_server_deleted(const struct resolver *r, const struct server *s)
{
	if (!is_container(r, s) || has_address(resolver_find(r, s->initial.host.lookup), &s->addr))
		atomic_store(&r->deps.load->address_checks[s->id], 0);
}

static void free_verification(struct verification *v)
{
	list_del(&v->of_resolver);
	dns_lookup_free(v->lookup);
	free(v);
}

static void on_result(void *arg, const struct dns_result *result)
{
	struct verification *v = arg;
	struct dns_entry *e = resolver_entry(v->resolver, v->name);

	/* One may lack an answer because the container has just stopped. The next one then matters most. */
	if (e)
		e->unverified =
			result->is_confirmed || result->is_reassigned ? 0 : e->unverified + 1;
	set_verdict(v->resolver, v->id, v->key,
		result->is_reassigned ? ADDRESS_WRONG : ADDRESS_USABLE,
		e && e->unverified > 1 ? UNANSWERED_MS : VERDICT_MS);
	if (result->is_reassigned)
		resolver_hurry(v->resolver, v->name);
	free_verification(v);
}

/* Returns false if out of memory, descriptors or threads. */
static bool start(struct resolver *r, const struct server *s, uint32_t key)
{
	struct verification *v = malloc(sizeof(*v));
	const struct dns_answer previous = {.records[0].addr = s->addr, .n = 1};

	if (!v)
		return false;
	*v = (struct verification){.resolver = r, .id = s->id, .key = key};
	snprintf(v->name, sizeof(v->name), "%s", s->initial.host.lookup);
	list_add_tail(list_lazy_init(&r->verifications), &v->of_resolver);
	v->lookup = dns_lookup_verify(
		&(struct dns_request){r->deps.base, v->name, &previous, on_result, v},
		&r->deps.process->config->dns);
	if (v->lookup)
		return true;
	free_verification(v);
	return false;
}

void dns_verify(struct resolver *r, const struct servers *servers, uint32_t id, uint32_t key)
{
	const struct server *s = servers_by_id(servers, id);

	if (s && !is_container(r, s))
		atomic_store(&r->deps.load->address_checks[id], 0);
	else if (!s || s->unresolved || address_check_key(&s->addr) != key)
		set_verdict(r, id, key, ADDRESS_WRONG, VERDICT_MS);
	else if (!start(r, s, key))
		set_verdict(r, id, key, ADDRESS_USABLE, VERDICT_MS);
}

void resolver_cancel_verifications(struct resolver *r)
{
	list_for_each_safe (it, list_lazy_init(&r->verifications))
		free_verification(container_of(it, struct verification, of_resolver));
}
