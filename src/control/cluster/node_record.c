#include "control/cluster/node_record_internal.h"

#include "base/bug.h"
#include "base/wire.h"

/* Field 2 is reserved. */
enum { FIELD_DIGEST = 1, FIELD_ACTIVE = 3, FIELD_KEYS, FIELD_FLAGS, FIELD_SECTIONS, FIELD_PUBLIC };
enum { IP_BYTES = 16 };

static void put_public_addresses(struct wire_writer *w, const struct cluster_public_addresses *list)
{
	uint8_t ip[IP_BYTES];

	wire_put_u8(w, FIELD_PUBLIC);
	wire_put_u8(w, (uint8_t)(list->n * IP_BYTES));
	for (size_t i = 0; i < list->n; i++) {
		addr_to_ipv6(&list->all[i], ip);
		wire_put_bytes(w, span_of(ip, sizeof(ip)));
	}
}

size_t cluster_node_encode(const struct cluster_node *n, uint8_t ret[CLUSTER_NODE_BYTES_MAX])
{
	struct wire_writer w = wire_write(ret, CLUSTER_NODE_BYTES_MAX);

	if (n->has_digest) {
		wire_put_u8(&w, FIELD_DIGEST);
		wire_put_u8(&w, 16);
		wire_put_u64(&w, n->digest);
		wire_put_u64(&w, n->common_digest);
	}
	if (n->sections_digest) {
		wire_put_u8(&w, FIELD_SECTIONS);
		wire_put_u8(&w, 24);
		wire_put_u64(&w, n->sections_digest);
		wire_put_u64(&w, n->shared);
		wire_put_u64(&w, n->revision);
	}
	if (n->flags) {
		wire_put_u8(&w, FIELD_FLAGS);
		wire_put_u8(&w, 4);
		wire_put_u32(&w, n->flags);
	}
	if (n->public_addresses.n > 0)
		put_public_addresses(&w, &n->public_addresses);
	wire_put_u8(&w, FIELD_ACTIVE);
	wire_put_u8(&w, 4);
	wire_put_u32(&w, n->active);
	wire_put_u8(&w, FIELD_KEYS);
	wire_put_u8(&w, (uint8_t)(n->n_keys * 4));
	for (size_t i = 0; i < n->n_keys; i++)
		wire_put_u32(&w, n->keys[i]);
	BUG_ON(w.failed);
	return wire_written(&w);
}

/* Unknown fields are skipped and count as valid. */
static bool read_field(uint8_t kind, struct span body, struct cluster_node *n)
{
	struct wire_reader r = wire_read(body);

	switch (kind) {
	case FIELD_DIGEST:
		n->digest = wire_u64(&r);
		n->common_digest = wire_u64(&r);
		n->has_digest = true;
		break;
	case FIELD_SECTIONS:
		n->sections_digest = wire_u64(&r);
		n->shared = wire_u64(&r);
		n->revision = wire_u64(&r);
		break;
	case FIELD_ACTIVE:
		n->active = wire_u32(&r);
		break;
	case FIELD_FLAGS:
		n->flags = wire_u32(&r);
		break;
	case FIELD_KEYS:
		if (body.n % 4 != 0 || body.n / 4 > SEAL_KEYS_MAX)
			return false;
		n->n_keys = body.n / 4;
		for (size_t i = 0; i < n->n_keys; i++)
			n->keys[i] = wire_u32(&r);
		break;
	case FIELD_PUBLIC:
		if (body.n % IP_BYTES != 0 || body.n / IP_BYTES > CONFIG_PUBLIC_ADDRESSES_MAX)
			return false;
		n->public_addresses.n = body.n / IP_BYTES;
		for (size_t i = 0; i < n->public_addresses.n; i++)
			n->public_addresses.all[i] = addr_from_ipv6(body.p + i * IP_BYTES, 0);
		break;
	default:
		return true;
	}
	return !r.failed;
}

bool cluster_node_decode(struct span body, struct cluster_node *ret)
{
	struct wire_reader r = wire_read(body);
	struct cluster_node n = {0};

	while (wire_left(&r) > 0) {
		uint8_t kind = wire_u8(&r), length = wire_u8(&r);
		struct span field = wire_bytes(&r, length);

		if (r.failed || !read_field(kind, field, &n))
			return false;
	}
	*ret = n;
	return true;
}

bool cluster_differs_only_in_order(const struct cluster_node *a, const struct cluster_node *b)
{
	return a->sections_digest != 0 && a->sections_digest == b->sections_digest &&
	       a->digest != b->digest;
}

bool cluster_node_holds(const struct cluster_node *n, uint32_t key)
{
	for (size_t i = 0; i < n->n_keys; i++)
		if (n->keys[i] == key)
			return true;
	return false;
}
