/* Simulates host announcements: 20 nodes with 1,000 hosts each, under loss, partitions and a restart. */
#ifndef SIM_HOSTS_H
#define SIM_HOSTS_H

#include <stdbool.h>
#include <stdint.h>

/* Runs one seed, and prints its figures as a TAP comment. Returns false if a check failed. */
bool hosts_run(uint64_t seed);

#endif
