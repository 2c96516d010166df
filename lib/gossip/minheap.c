#include "gossip/minheap.h"

#include "base/array.h"
#include "base/bug.h"

#include <stdlib.h>

static bool is_less(const struct minheap_node *a, const struct minheap_node *b)
{
	for (int i = 0; i < 3; i++) {
		if (a->key[i] != b->key[i])
			return a->key[i] < b->key[i];
	}
	return false;
}

static void store(struct minheap *h, size_t position, struct minheap_node *node)
{
	h->_nodes[position] = node;
	node->_position = position;
}

/* Sifts a node up or down from a vacant position. */
static void sift(struct minheap *h, size_t position, struct minheap_node *node)
{
	while (position > 0 && is_less(node, h->_nodes[(position - 1) / 2])) {
		store(h, position, h->_nodes[(position - 1) / 2]);
		position = (position - 1) / 2;
	}
	for (;;) {
		size_t child = 2 * position + 1;

		if (child + 1 < h->n && is_less(h->_nodes[child + 1], h->_nodes[child]))
			child++;
		if (child >= h->n || !is_less(h->_nodes[child], node))
			break;
		store(h, position, h->_nodes[child]);
		position = child;
	}
	store(h, position, node);
}

void minheap_release(struct minheap *h)
{
	free(h->_nodes);
	*h = (struct minheap){0};
}

bool minheap_reserve(struct minheap *h)
{
	return ARRAY_RESERVE(h->_nodes, h->_room, h->n + 1);
}

void minheap_put(struct minheap *h, struct minheap_node *node)
{
	BUG_ON(h->n >= h->_room);
	h->n++;
	h->_nodes[h->n - 1] = node;
	sift(h, h->n - 1, node);
}

void minheap_remove(struct minheap *h, struct minheap_node *node)
{
	size_t position = node->_position;
	struct minheap_node *last = h->_nodes[h->n - 1];

	BUG_ON(position >= h->n || h->_nodes[position] != node);
	h->n--;
	if (last != node)
		sift(h, position, last);
}

struct minheap_node *minheap_least(const struct minheap *h)
{
	return h->n > 0 ? h->_nodes[0] : NULL;
}
