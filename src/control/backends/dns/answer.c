#include "control/backends/dns/answer.h"

#include "base/wire.h"
#include "control/backends/servers/args.h"

#include <string.h>

bool dns_is_short(const char *name)
{
	return !strchr(name, '.');
}

static int compare(const struct dns_record *a, const struct dns_record *b)
{
	int ip = memcmp(a->addr.ip, b->addr.ip, sizeof(a->addr.ip));

	if (a->priority != b->priority)
		return a->priority - b->priority;
	if (a->addr.family != b->addr.family)
		return a->addr.family - b->addr.family;
	if (ip != 0)
		return ip;
	return a->addr.port != b->addr.port ? a->addr.port - b->addr.port : b->weight - a->weight;
}

void dns_answer_add(struct dns_answer *a, const struct dns_record *r)
{
	size_t at = 0;

	while (at < a->n && !addr_eq(&a->records[at].addr, &r->addr))
		at++;
	if (at == DNS_RECORDS_MAX) {
		a->truncated = true;
		at--;
	}
	if (at == a->n)
		a->n++;
	else if (compare(&a->records[at], r) <= 0)
		return;
	for (; at > 0 && compare(&a->records[at - 1], r) > 0; at--)
		a->records[at] = a->records[at - 1];
	a->records[at] = *r;
}

bool dns_answer_eq(const struct dns_answer *a, const struct dns_answer *b)
{
	if (a->n != b->n)
		return false;
	for (size_t i = 0; i < a->n; i++)
		if (compare(&a->records[i], &b->records[i]) != 0)
			return false;
	return true;
}

uint32_t dns_answer_weight(const struct dns_answer *a, size_t i)
{
	uint32_t weight = a->records[i].weight, max = SERVER_WEIGHT_MAX;
	bool equal = true;

	for (size_t k = 0; k < a->n; k++) {
		equal = equal && a->records[k].weight == weight;
		if (a->records[k].weight > max)
			max = a->records[k].weight;
	}
	if (equal)
		return 0;
	weight = weight * SERVER_WEIGHT_MAX / max;
	return weight > 0 ? weight : 1;
}

/* A name ends with an empty label or a two-byte compression pointer. */
static void skip_name(struct wire_reader *r)
{
	uint8_t length;

	do {
		length = wire_u8(r);
		wire_bytes(r, length >= 0xc0 ? 1 : length);
	} while (length > 0 && length < 0xc0 && !r->failed);
}

uint32_t dns_message_ttl(struct span message)
{
	struct wire_reader r = wire_read(message);
	uint32_t lowest = INT32_MAX;
	unsigned questions, answers;

	wire_bytes(&r, 4); /* id and flags */
	questions = wire_u16(&r);
	answers = wire_u16(&r);
	wire_bytes(&r, 4); /* sizes of the other sections */
	for (unsigned i = 0; i < questions + answers && !r.failed; i++) {
		uint32_t ttl;

		skip_name(&r);
		wire_bytes(&r, 4); /* type and class */
		if (i < questions)
			continue;
		ttl = wire_u32(&r);
		if (ttl < lowest)
			lowest = ttl;
		wire_bytes(&r, wire_u16(&r));
	}
	return r.failed || answers == 0 ? 0 : lowest;
}
