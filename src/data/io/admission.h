/* Admission of new clients: allow and deny lists, bans, per-source limits and rate limits. */
#ifndef DATA_IO_ADMISSION_H
#define DATA_IO_ADMISSION_H

#include "data/io/loop.h"

/* The listener that accepted a connection. */
struct listener {
	struct loop *loop;
	const struct config_listener *conf; /* belongs to the generation `pin` */
	struct counters_listener *counters;
	uint16_t slot;
	pin_t pin; /* the newest generation that has this listener */
};

/* Tests a client against the listener's allow and deny lists. */
bool listener_allows(const struct loop *loop, uint16_t listener, const struct addr *client);

/* Returns the reason to refuse a client, or END_REASONS to admit it. If *ret_counted is set, the
 * caller must call admission_leave() when the connection ends. */
enum end_reason admission_enter(
	struct loop *loop, uint16_t listener, const struct addr *client, bool *ret_counted);

/* Counts a client that another balancer admitted. Returns whether to call admission_leave(). */
bool admission_adopt(struct loop *loop, const struct addr *client);
void admission_leave(struct loop *loop, const struct addr *client);

/* Closes, counts and logs a refused connection. `counted` comes from admission_enter(). */
void admission_refuse(struct listener *l, int fd, const struct addr *client, enum end_reason reason,
	bool counted);

#endif
