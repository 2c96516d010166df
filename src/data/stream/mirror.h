/* The worker's part of connection mirroring (doc/internals/mirroring.md). mirror_switch.c moves a
 * connection from its sockets to the packet path, and mirrored.c manages it there. */
#ifndef DATA_STREAM_MIRROR_H
#define DATA_STREAM_MIRROR_H

#include "data/stream/conn.h"
#include "runtime/message.h"

/* --- on sockets --- */

/* Adapts the endpoint so that the connection can be mirrored later, or notes why it cannot.
 * `source` receives an address that the endpoint then refers to. */
void mirror_prepare(struct conn *c, struct endpoint *to, struct addr *source);

/* Returns the client's round trip for the PROXY header, or 0 if the server need not prepare for it. */
uint32_t mirror_announced_round_trip(const struct conn *c);

/* Counts the established connection, and schedules its switch. */
void mirror_schedule(struct conn *c);

/* Starts or continues the switch when c->mirror.due is reached. May enter STEP_MIRRORED. */
void mirror_step(struct conn *c);

/* Call during the switch and while the connection is MIRROR_BUSY, before the tunnel handles socket events. */
void mirror_on_event(struct conn *c);

/* Abandons the switch, and lets the sockets continue. */
void mirror_cancel(struct conn *c);

/* Starts the switch now. A conn_table_cb. */
bool mirror_hurry(struct conn *c, void *unused);

/* Count the connection in load->mirroring under an obstacle, and remove it from there. */
void mirror_set_obstacle(struct conn *c, enum mirror_obstacle obstacle);
void mirror_uncount(struct conn *c);

/* --- bounded buffers, while c->mirror.is_bounded --- */

/* A side that has sent fewer bytes needs no limit. */
enum { MIRROR_BOUND_MIN = 32768 };

/* Sets or raises the limit on the data queued from a side. Call after a read. */
void mirror_bound(struct conn *c, unsigned from);

/* Returns the most that one read from the side may take. */
size_t mirror_read_limit(const struct conn *c, unsigned from);

/* Removes the limits permanently. */
void mirror_unbound(struct conn *c);

/* --- on the packet path --- */

/* Starts watching the peers of a joined slot. */
void mirror_watch_begin(struct conn *c);

/* Follows route changes, sends keepalive probes and looks for a stall. Returns END_NONE, or the
 * reason to end the connection. Sets *ret_probed if it has probed a peer. */
enum end_reason mirror_watch(struct conn *c, bool *ret_probed);

/* Enters STEP_MIRRORED, and reports the session in `event`, which comes from mirrored_event(). */
struct worker_event *mirrored_event(struct loop *loop, enum worker_event_kind kind);
void mirrored_begin(struct conn *c, struct worker_event *event);

/* Updates the byte counters and the idle time from the slot. */
void mirrored_count(struct conn *c);

/* Follows the slot and sends probes. Returns false if that finished the connection. */
bool mirrored_poll(struct conn *c);

/* Ends the slot, with resets unless both peers have closed. */
void mirrored_end(struct conn *c);

/* Takes over a session of another balancer or process. */
void mirrored_adopt(struct streams *streams, const struct mirror_session *session);

/* Frees the connection if it is mirrored, and leaves its slot working. Unless the struct addr is
 * AF_UNSPEC, that applies only to a replicated connection to this VIP. A conn_table_cb. */
bool mirrored_release(struct conn *c, void *address);

/* Tests whether a mirrored connection reaches its server from `vip` and cannot move with it. */
bool mirrored_loses_source(const struct conn *c, const struct addr *vip);

#endif
