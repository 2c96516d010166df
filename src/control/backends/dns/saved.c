/* The resolver's state as JSON, for the state directory and the upgrade handoff:
 *
 *	{"version": 1, "names": {NAME: {"gone": false, "records": [[IP, PORT, PRIORITY, WEIGHT, TARGET]]}},
 *	 "total_us": 0, "failures": 0, "durations": [COUNT]}
 *
 * A name may also have "dropped": ["IP:PORT"].
 * It is a cache, so anything unreadable is skipped. */
#include "control/backends/dns/resolver_internal.h"

#include "control/backends/dns/lookup.h"
#include "control/core/process.h"
#include "control/core/store/store.h"

#include <jansson.h>
#include <limits.h>

enum { FORMAT_VERSION = 1 };

static const char file_name[] = "dns.json";

static json_t *save_name(const struct dns_name *n)
{
	json_t *records = json_array(), *dropped = n->is_unconfirmed ? json_array() : NULL;
	char ip[ADDR_TEXT_MAX];

	for (size_t i = 0; i < n->answer.n; i++) {
		const struct dns_record *r = &n->answer.records[i];

		json_array_append_new(
			records, json_pack("[siiiI]", addr_format_ip(&r->addr, ip), r->addr.port,
					 r->priority, r->weight, (json_int_t)r->target));
	}
	for (size_t i = 0; dropped && i < n->n_failed; i++)
		json_array_append_new(dropped, json_string(addr_format(&n->failed[i], ip)));
	return json_pack("{s:b,s:o,s:o*}", "gone", n->gone, "records", records, "dropped", dropped);
}

json_t *resolver_save(const struct resolver *r)
{
	json_t *names = json_object(), *durations = json_array();
	const struct dns_name *n;

	for (size_t at = 0; (n = resolver_next(r, &at)) != NULL;)
		json_object_set_new(names, n->name, save_name(n));
	for (size_t i = 0; i <= DNS_TIME_BOUNDS; i++)
		json_array_append_new(durations, json_integer((json_int_t)r->stats.durations[i]));
	return json_pack("{s:i,s:o,s:I,s:I,s:o}", "version", FORMAT_VERSION, "names", names,
		"total_us", (json_int_t)r->stats.total_us, "failures",
		(json_int_t)r->stats.failures, "durations", durations);
}

void resolver_store(const struct resolver *r)
{
	json_t *all = resolver_save(r);
	char *text = all ? json_dumps(all, JSON_COMPACT) : NULL;

	if (text)
		store_write(r->deps.store, file_name, text);
	json_decref(all);
}

static uint64_t number_at(const json_t *array, size_t i)
{
	return (uint64_t)json_integer_value(json_array_get(array, i));
}

static void load_name(struct dns_name *n, const json_t *o)
{
	const json_t *records = json_object_get(o, "records");
	const json_t *dropped = json_object_get(o, "dropped");

	n->gone = json_is_true(json_object_get(o, "gone"));
	for (size_t i = 0; i < json_array_size(records); i++) {
		const json_t *fields = json_array_get(records, i);
		const char *ip = json_string_value(json_array_get(fields, 0));
		struct dns_record r = {.priority = (uint16_t)number_at(fields, 2),
			.weight = (uint16_t)number_at(fields, 3),
			.target = (uint32_t)number_at(fields, 4)};

		if (!ip || !addr_parse_ip(ip, &r.addr))
			continue;
		r.addr.port = (uint16_t)number_at(fields, 1);
		dns_answer_add(&n->answer, &r);
	}
	for (size_t i = 0; i < json_array_size(dropped); i++) {
		const char *text = json_string_value(json_array_get(dropped, i));
		struct addr server;

		if (text && addr_parse(text, false, &server))
			n->is_unconfirmed |= dns_name_add_failed(n, &server);
	}
}

static void load_stats(struct dns_stats *stats, const json_t *all)
{
	stats->total_us = (uint64_t)json_integer_value(json_object_get(all, "total_us"));
	stats->failures = (uint64_t)json_integer_value(json_object_get(all, "failures"));
	for (size_t i = 0; i <= DNS_TIME_BOUNDS; i++)
		stats->durations[i] = number_at(json_object_get(all, "durations"), i);
}

static void load_all(struct resolver *r, json_t *all, bool is_upgrade)
{
	json_t *names = json_object_get(all, "names");
	/* A reboot reassigns the addresses of containers. */
	bool may_be_reassigned =
		names && !is_upgrade && dns_asks_engine(&r->deps.process->config->dns);

	if (json_integer_value(json_object_get(all, "version")) != FORMAT_VERSION)
		return;
	for (void *it = json_object_iter(names); it; it = json_object_iter_next(names, it)) {
		struct dns_entry *e = resolver_entry(r, json_object_iter_key(it));

		if (!e)
			return;
		load_name(&e->state, json_object_iter_value(it));
		if (is_upgrade) /* the answer is current, so there is no need to wait */
			e->finished = mono_now();
		else if (may_be_reassigned && dns_is_short(e->state.name))
			e->state.gone = true;
	}
	if (is_upgrade)
		load_stats(&r->stats, all);
}

void resolver_load(struct resolver *r, const char *handoff)
{
	char path[PATH_MAX];
	json_t *root;

	snprintf(path, sizeof(path), "%s/%s", r->deps.process->config->state_dir, file_name);
	root = handoff ? json_loads(handoff, 0, NULL) : json_load_file(path, 0, NULL);
	load_all(r, handoff ? json_object_get(root, "dns") : root, handoff != NULL);
	json_decref(root);
}
