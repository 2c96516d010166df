/* Collects one worker's offenses for automatic bans, and sends them to the control thread in
 * batches. An offense is a response or refusal that counts toward the `failures` of an auto_ban
 * rule. A full batch drops further clients, so a flood cannot fill the mailbox. */
#ifndef DATA_IO_OFFENSES_H
#define DATA_IO_OFFENSES_H

#include "data/io/timers.h"
#include "runtime/message.h"

struct config_auto_ban;
struct config_listener;
struct loop;

enum { OFFENSES_BATCH = 256 };

struct offenses_batch {
	struct timer timer;
	unsigned n;
	struct client_offenses all[OFFENSES_BATCH];
};

void offenses_init(struct loop *loop);

/* Counts one offense of a client, unless the rule exempts it. */
void offenses_add(struct loop *loop, const struct config_auto_ban *rule, const struct addr *client);

/* Counts a connection that a limit refused, under each rule of the listener that counts 429.
 * `l` may be NULL. */
void offenses_add_refusal(
	struct loop *loop, const struct config_listener *l, const struct addr *client);

#endif
