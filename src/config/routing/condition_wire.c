#include "config/routing/condition_wire.h"

enum { DEPTH_MAX = 32, IP_BYTES = 16, NODE_BYTES_MIN = 3 };

_Static_assert(CONDITION_CLIENT == 3 && CONDITION_QUERY == 9 && CONDITION_REGEX == 4,
	"the numbers are part of the cluster protocol");

static void put_string(struct wire_writer *w, const char *s)
{
	struct span bytes = span_str(s ? s : "");

	wire_put_u16(w, (uint16_t)bytes.n);
	wire_put_bytes(w, bytes);
}

void condition_encode(struct wire_writer *w, const struct config_condition *c)
{
	wire_put_u8(w, (uint8_t)c->kind);
	if (c->kind < CONDITION_CLIENT) {
		wire_put_u16(w, (uint16_t)c->n_children);
		for (size_t i = 0; i < c->n_children; i++)
			condition_encode(w, &c->children[i]);
	} else if (c->kind == CONDITION_CLIENT) {
		wire_put_u8(w, c->network.addr.family == AF_INET ? 4 : 6);
		wire_put_u8(w, c->network.bits);
		wire_put_bytes(w, span_of(c->network.addr.ip, IP_BYTES));
	} else {
		wire_put_u8(w, (uint8_t)c->test);
		put_string(w, c->name);
		put_string(w, c->value);
	}
}

struct decoder {
	struct arena *arena;
	struct wire_reader in;
	size_t nodes_left; /* that the input can hold; bounds the memory for nested groups */
};

static const char *read_string(struct decoder *d)
{
	struct span bytes = wire_bytes(&d->in, wire_u16(&d->in));

	return bytes.n > 0 ? memcpy(arena_alloc(d->arena, bytes.n + 1), bytes.p, bytes.n) : "";
}

static bool read_network(struct decoder *d, struct addr_prefix *ret)
{
	bool is_v4 = wire_u8(&d->in) == 4;

	ret->addr.family = is_v4 ? AF_INET : AF_INET6;
	ret->bits = wire_u8(&d->in);
	wire_copy(&d->in, ret->addr.ip, IP_BYTES);
	return ret->bits <= (is_v4 ? 32 : 128);
}

static bool read_test(struct decoder *d, struct config_condition *c)
{
	bool is_host = c->kind == CONDITION_HOST;
	uint8_t test = wire_u8(&d->in);
	char error[REGEX_ERROR_SIZE];

	c->name = read_string(d);
	c->value = read_string(d);
	if (test > CONDITION_REGEX || (is_host && test == CONDITION_UNDER && c->value[0] != '*'))
		return false;
	c->test = (enum condition_test)test;
	if (test != CONDITION_REGEX)
		return true;
	c->regex = regex_compile(d->arena, c->value, is_host ? REGEX_CASELESS : 0, error);
	return c->regex != NULL;
}

static bool read_condition(struct decoder *d, unsigned depth, struct config_condition *c)
{
	uint8_t kind = wire_u8(&d->in);
	struct config_condition *children;

	/* CONDITION_UP tests the other node's servers, which this node cannot do. */
	if (d->in.failed || kind > CONDITION_QUERY || depth > DEPTH_MAX)
		return false;
	c->kind = (enum condition_kind)kind;
	if (kind >= CONDITION_CLIENT)
		return kind == CONDITION_CLIENT ? read_network(d, &c->network) : read_test(d, c);
	c->n_children = wire_u16(&d->in);
	if (c->n_children > d->nodes_left)
		return false;
	d->nodes_left -= c->n_children;
	c->children = children = arena_array(d->arena, c->n_children, sizeof(*children));
	for (size_t i = 0; i < c->n_children; i++)
		if (!read_condition(d, depth + 1, &children[i]))
			return false;
	return true;
}

const struct config_condition *condition_decode(struct arena *a, struct span encoded)
{
	struct decoder d = {a, wire_read(encoded), encoded.n / NODE_BYTES_MIN};
	struct config_condition *c = arena_alloc(a, sizeof(*c));

	return read_condition(&d, 0, c) && !d.in.failed && wire_left(&d.in) == 0 ? c : NULL;
}
