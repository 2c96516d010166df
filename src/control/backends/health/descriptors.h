/* Finds out whether this process has the file descriptors to accept connections. */
#ifndef CONTROL_BACKENDS_HEALTH_DESCRIPTORS_H
#define CONTROL_BACKENDS_HEALTH_DESCRIPTORS_H

struct load;
struct servers;
struct workers;

enum descriptors_state {
	DESCRIPTORS_ENOUGH,
	DESCRIPTORS_TAKEN_BY_CLIENTS, /* such a load would follow them to another node */
	DESCRIPTORS_LACKING,
};

enum descriptors_state descriptors_check(
	const struct workers *workers, const struct servers *servers, const struct load *load);

#endif
