#include "data/upstream/spare_sockets.h"

#include "net/stream.h"

void spares_init(struct spares *s, struct poller *poller, unsigned max)
{
	*s = (struct spares){.poller = poller, .max = max < SPARES_MAX ? max : SPARES_MAX};
}

bool spares_put(struct spares *s, struct watch *w, enum socket_class kind)
{
	struct spares_pool *f = &s->pools[kind];

	if (f->n >= s->max || !stream_is_spare(w->fd))
		return false;
	poller_keep(s->poller, w);
	f->fds[f->n++] = w->fd;
	w->fd = -1;
	return true;
}

int spares_take(struct spares *s, enum socket_class kind)
{
	struct spares_pool *f = &s->pools[kind];
	int fd = f->n > 0 ? f->fds[--f->n] : -1;

	if (fd < 0 || stream_disconnect(fd))
		return fd;
	poller_drop(s->poller, fd);
	stream_close(fd);
	return -1;
}

void spares_trim(struct spares *s)
{
	for (struct spares_pool *f = s->pools; f < s->pools + SOCKET_CLASSES; f++)
		while (f->n > 0) {
			int fd = f->fds[--f->n];

			poller_drop(s->poller, fd);
			stream_close(fd);
		}
}
