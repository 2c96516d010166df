/* Updates traffic.json. Each process adds only its own new bytes, under a lock, so a process that
 * drains after a hot upgrade shares the file with its successor. Blocks; any thread. */
#ifndef CONTROL_MONITORING_TRAFFIC_FILE_H
#define CONTROL_MONITORING_TRAFFIC_FILE_H

#include "control/monitoring/traffic/format.h"

#include <sys/stat.h>

#define TRAFFIC_FILE "traffic.json"

struct traffic_update {
	const char *dir;
	struct traffic_totals unsaved; /* emptied once it is in the file */
	struct traffic_totals totals;  /* the file's content, if `loaded`; the caller releases it */
	struct traffic_totals backup;  /* the last good content; the caller releases it */
	bool loaded;		       /* false after an error, or if the file has not changed */
	bool recovered;		       /* with `damage`: the totals are those of the intact lines */
	bool changed_by_other;	       /* another process has written the file */
	struct stat seen;	       /* the file at the last update */
	char error[TRAFFIC_WHY_SIZE];  /* "" on success */
	char damage[TRAFFIC_WHY_SIZE]; /* why the file was renamed to *.bad, or "" */
};

/* Adds `unsaved` to the file and loads the result. Restores a damaged file from `backup`, or
 * without one from its intact lines. Never replaces a file of a later version. */
void traffic_file_update(struct traffic_update *u);

#endif
