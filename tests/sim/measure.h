/*
 * Measurements of the simulated cluster, one per line:
 *
 *         bandwidth       idle bytes per second and node, including all headers
 *         death           time from a node's failure until all others detect it
 *         item            time from a write until all nodes have it
 *         gap             time from the failure of a VIP's owner until another node holds it
 *         false           false deaths at 20 % loss; slow: 48 simulated hours for 2, 3 and 5 nodes
 *         all             all except `false`
 */
#ifndef SIM_MEASURE_H
#define SIM_MEASURE_H

#include <stdbool.h>

bool measure(const char *what); /* returns false for an unknown name */

#endif
