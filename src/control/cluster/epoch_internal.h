/* The epoch orders the starts of a node. It is the wall clock in milliseconds, but always above
 * the previous epoch saved in state_dir. Peers correct a node that has lost both its state and
 * its clock. */
#ifndef CONTROL_CLUSTER_EPOCH_INTERNAL_H
#define CONTROL_CLUSTER_EPOCH_INTERNAL_H

#include <stdbool.h>
#include <stdint.h>

struct store;

/* Returns a new epoch and saves it synchronously. A failure to save is logged. */
uint64_t cluster_epoch_next(uint64_t kept, const char *state_dir, uint64_t wall_ms);

/* Saves an epoch that was raised at run time. */
void cluster_epoch_save(struct store *store, uint64_t epoch);

/* Returns the stored epoch, or 0 if the file is missing or invalid. */
uint64_t cluster_epoch_stored(const char *state_dir);

/* Does the same without logging. Any thread. */
uint64_t cluster_epoch_read(const char *state_dir, bool *ret_is_damaged);

#endif
