#include "data/stream/hello.h"

#include "base/bug.h"

static size_t whole_size(size_t want)
{
	return sizeof(struct hello) + HELLO_ROOM + want;
}

void hello_drop(struct buffers *b, struct hello **h)
{
	buffers_put(b, *h, (*h)->size);
	*h = NULL;
}

bool hello_reserve(struct buffers *b, struct hello **h, size_t want)
{
	struct hello *old = *h, *resized;
	size_t size;

	BUG_ON(old && (old->dispatch.is_queued || want < old->len));
	if (old && buffers_size(whole_size(want)) == old->size)
		return true;
	resized = buffers_get(b, whole_size(want), &size);
	if (!resized)
		return false;
	if (old) {
		memcpy(resized, old, whole_size(old->len));
		hello_drop(b, h);
	} else {
		*resized = (struct hello){0};
	}
	resized->size = (uint32_t)size;
	*h = resized;
	return true;
}

void hello_cut(struct hello *h, size_t n)
{
	BUG_ON(n > h->len);
	memmove(hello_bytes(h), hello_bytes(h) + n, h->len - n);
	h->len -= (uint32_t)n;
}
