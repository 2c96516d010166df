/* Resets the connections to a cluster member that is dead and also fails its health check, because
 * a machine without power sends no reset itself.
 *
 * The server's health state is not enough evidence. A `members` server is down and unchecked as soon
 * as its member is absent, and a peer's report can take any server down within a second. So this
 * module runs the backend's check itself. Control thread. */
#ifndef CONTROL_ROUTING_MEMBER_SERVERS_LOST_MEMBERS_H
#define CONTROL_ROUTING_MEMBER_SERVERS_LOST_MEMBERS_H

struct lost_members;
struct member_servers_deps;

/* Borrows `deps`. Returns NULL if out of memory. lost_members_free() accepts NULL. */
struct lost_members *lost_members_new(const struct member_servers_deps *deps);
void lost_members_free(struct lost_members *all);

/* Starts the checks that are due. Call once a second. */
void lost_members_tick(struct lost_members *all);

/* Cancels the running checks, and keeps their counts. Call in each reload, which frees their plans. */
void lost_members_cancel_checks(struct lost_members *all);

#endif
