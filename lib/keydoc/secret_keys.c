#include "keydoc/secret_keys.h"

/* Every load asks this of every string, so most rows are ruled out by one byte. */
static bool is_called(const struct secret_key *k, struct span key)
{
	return key.n > 0 && key.p[0] == (uint8_t)k->name[0] && span_eq(key, span_str(k->name));
}

unsigned secret_key_flags(struct span key, struct span group)
{
	unsigned flags = 0;

	for (const struct secret_key *k = secret_keys; k->name; k++)
		if (is_called(k, key) && (!k->group || span_eq(group, span_str(k->group))))
			flags |= k->flags;
	return flags;
}

unsigned secret_key_group_flags(struct span key)
{
	unsigned flags = 0;

	for (const struct secret_key *k = secret_keys; k->name; k++)
		if (is_called(k, key) && k->group)
			flags |= k->flags;
	return flags;
}
