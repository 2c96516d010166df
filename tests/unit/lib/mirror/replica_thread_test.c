/* The control thread stores a second owner's updates while a worker reads the slot. This is a plain
 * program, so that ThreadSanitizer can check the accesses. */
#include "mirror/replica.h"

#include "mirror/rewrite.h"

#include <pthread.h>
#include <stdio.h>

enum { PEER = 2, UPDATES = 1000 };

static const struct mono now = {1000000};
static struct mirror_slot slot = {.state = MIRROR_JOINED};
static bool has_miscounted;

static void discard(void *arg, uint64_t to, struct span message)
{
	(void)arg, (void)to, (void)message;
}

static enum replica_place place(void *arg, const struct mirror_slot *s)
{
	(void)arg, (void)s;
	return REPLICA_HELD;
}

static enum mirror_refusal check(void *arg, const struct mirror_slot *s, bool is_owned)
{
	(void)arg, (void)s, (void)is_owned;
	return MIRROR_REFUSAL_NONE;
}

/* Counts and probes as a worker does. */
static void *follow(void *arg)
{
	uint64_t last = 0;

	for (int i = 0; i < UPDATES && !mirror_is_over(&slot); i++) {
		uint64_t bytes = mirror_bytes(&slot, MIRROR_CLIENT);
		struct mirror_packet p;

		has_miscounted |= bytes < last || mirror_bytes(&slot, MIRROR_SERVER) != 0;
		last = bytes;
		mirror_build_probe(&p, &slot.end[MIRROR_CLIENT].tuple, true, MIRROR_AT_SENT);
		mirror_parse_options(&p);
		mirror_fill_probe(&slot, MIRROR_CLIENT, false, &p);
	}
	return arg;
}

/* Each update reports one more byte from the client. The server's FIN comes halfway. */
static void receive_updates(struct replica *r, struct mirror_message *m)
{
	uint8_t bytes[MIRROR_MESSAGE_MAX];

	for (m->seq = 1; m->seq <= UPDATES; m->seq++) {
		m->slot.end[MIRROR_SERVER].acked = m->seq;
		m->slot.end[MIRROR_SERVER].has_closed = m->seq > UPDATES / 2;
		replica_on_message(r, now, PEER, span_of(bytes, mirror_message_encode(m, bytes)));
	}
}

int main(void)
{
	static const struct replica_hooks hooks = {.send = discard, .place = place, .check = check};
	struct replica *r = replica_new(1, now, &hooks, NULL);
	uint8_t details[MIRROR_DETAILS_MAX];
	size_t n = mirror_details_encode(&(struct mirror_details){.retries = 0}, details);
	struct mirror_message m = {
		.type = MIRROR_UPDATE, .id = mirror_id(&slot), .details = span_of(details, n)};
	pthread_t worker;
	bool ok = r && replica_set_peer(r, &(struct replica_peer){PEER, 1, true, true, false}) &&
		  replica_on_joined(r, now, &slot, &m) &&
		  pthread_create(&worker, NULL, follow, NULL) == 0;

	if (ok) {
		receive_updates(r, &m);
		pthread_join(worker, NULL);
		ok = !has_miscounted && mirror_bytes(&slot, MIRROR_CLIENT) == UPDATES;
	}
	printf("1..1\n%s 1 - a worker counts the bytes that a second owner reports\n",
		ok ? "ok" : "not ok");
	replica_free(r);
	return !ok;
}
