/* Ends the connections to an address that leaves this node. */
#ifndef DATA_WORKER_RESET_ADDRESS_H
#define DATA_WORKER_RESET_ADDRESS_H

struct worker;
struct worker_command;

/* Executes WORKER_RESET_ADDRESS, and replies with WORKER_EVENT_ADDRESS_RESET. */
void worker_reset_address(struct worker *w, const struct worker_command *command);

#endif
