/* Passes the mirrored connections to a new process. The table keeps forwarding throughout. The
 * records are a memfd of entries: the u64 id of the origin, a u16 length and a cluster message. */
#include "config-build.h"

#include "control/failover/mirror/internal.h"

#include "base/wire.h"
#include "control/cluster/cluster.h"

#include <errno.h>
#include <stdio.h>
#include <sys/mman.h>
#include <unistd.h>

#define RECORDS_NAME "mirror-records1"

enum { ENTRY_HEAD = 10, POLL_MS = 5 };

int mirror_each_socket(const struct mirror *m, sockets_give *give, void *arg)
{
	int error = m->table ? give(arg, MIRROR_LAYOUT, m->table->fds, MIRROR_FDS) : 0;

	if (error != 0 || !m->table || m->table->link_fd < 0)
		return error;
	return give(arg, MIRROR_LINK_NAME, &m->table->link_fd, 1);
}

void mirror_suspend(struct mirror *m, void (*done)(void *arg), void *arg)
{
	m->phase = MIRROR_GATHERING;
	m->suspended = done;
	m->suspended_arg = arg;
	m->gather_until = mono_add_ms(mono_now(), MIRROR_HURRY_MS);
	mirror_send_batch(m);
	mirror_add_hurry(m, true);
	mirror_wake(m);
}

struct mono mirror_suspend_due(struct mirror *m, struct mono now)
{
	if (m->phase == MIRROR_GATHERING) {
		if (atomic_load(&m->deps.load->mirroring[MIRROR_PENDING]) > 0 &&
			!mono_reached(now, m->gather_until))
			return mono_add_ms(now, POLL_MS);
		mirror_add_hurry(m, false);
		atomic_store(&m->table->is_frozen, true);
		m->phase = MIRROR_RELEASING;
		m->releasing += m->deps.workers->count;
		workers_broadcast(
			m->deps.workers, &(struct worker_command){.kind = WORKER_MIRROR_RELEASE});
	}
	if (m->phase == MIRROR_RELEASING && m->releasing == 0) {
		m->phase = MIRROR_SUSPENDED;
		m->suspended(m->suspended_arg);
	}
	return MONO_NEVER;
}

static void put_entry(void *out, uint64_t origin, struct span message)
{
	uint8_t entry[ENTRY_HEAD + MIRROR_MESSAGE_MAX];
	struct wire_writer w = wire_write(entry, sizeof(entry));

	wire_put_u64(&w, origin);
	wire_put_u16(&w, (uint16_t)message.n);
	wire_put_bytes(&w, message);
	fwrite(entry, 1, wire_written(&w), out);
}

/* Takes `fd`, which may be -1. */
static FILE *open_stream(int fd, const char *mode)
{
	FILE *f = fd >= 0 ? fdopen(fd, mode) : NULL;

	if (!f && fd >= 0)
		close(fd);
	return f;
}

int mirror_save(struct mirror *m, sockets_give *give, void *arg)
{
	int fd, error = -ENOMEM;
	FILE *out;

	if (m->phase != MIRROR_SUSPENDED) {
		/* The new process inherits this node's cluster records, but has no table. */
		if (m->table)
			cluster_publish(m->deps.cluster, CLUSTER_RECORD_MIRROR, span_of(NULL, 0));
		return 0;
	}
	fd = memfd_create("aegislb-mirror", MFD_CLOEXEC);
	out = open_stream(fd, "w");
	if (!out)
		return error;
	replica_save(m->replica, mono_now(), put_entry, out);
	if (fflush(out) == 0 && !ferror(out) && lseek(fd, 0, SEEK_SET) == 0)
		error = give(arg, RECORDS_NAME, &fd, 1);
	fclose(out);
	return error;
}

static void run(struct mirror *m)
{
	m->phase = MIRROR_RUNNING;
	atomic_store(&m->table->is_frozen, false);
	replica_on_taken(m->replica, mono_now());
	mirror_wake(m);
}

void mirror_resume(struct mirror *m)
{
	if (m->phase == MIRROR_GATHERING)
		mirror_add_hurry(m, false);
	if (m->phase >= MIRROR_GATHERING)
		run(m);
}

/* A process whose successor did not take the table keeps its connections until they end. */
void mirror_hand_over(struct mirror *m)
{
	if (m->phase == MIRROR_SUSPENDED)
		m->phase = MIRROR_PASSIVE;
}

void mirror_join(struct mirror *m, struct inherit *inherit)
{
	uint8_t head[ENTRY_HEAD], message[MIRROR_MESSAGE_MAX];
	int fd = -1;
	FILE *in;

	if (!m->table)
		return;
	run(m);
	mirror_tick(m, mono_now());
	inherit_take(inherit, RECORDS_NAME, &fd, 1);
	in = open_stream(fd, "r");
	while (in && fread(head, sizeof(head), 1, in) == 1) {
		struct wire_reader r = wire_read(span_of(head, sizeof(head)));
		uint64_t origin = wire_u64(&r);
		size_t n = wire_u16(&r);

		if (n > sizeof(message) || fread(message, 1, n, in) != n)
			break;
		replica_restore(m->replica, mono_now(), origin, span_of(message, n));
	}
	if (in)
		fclose(in);
}
