/* Frees memory near limits.memory: first caches, then idle connections, then those with
 * the highest scores. */
#ifndef DATA_WORKER_SHEDDING_H
#define DATA_WORKER_SHEDDING_H

struct worker;

/* Connects the worker to its loop's memory watch. */
void shedding_init(struct worker *w);

#endif
