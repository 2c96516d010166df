/* Tells the control thread that access records are waiting. The first record after a drain starts a
 * kernel timer, so a batch costs the workers one system call and the control thread one wake-up, and
 * an idle node pays nothing. A zeroed alarm is closed, and ignores records. */
#ifndef RUNTIME_ACCESS_ALARM_H
#define RUNTIME_ACCESS_ALARM_H

#include <stdbool.h>

enum { ACCESS_ALARM_MS = 50 };

struct access_alarm {
	int fd; /* readable ACCESS_ALARM_MS after the first record of a batch */
	_Atomic bool awaits_record;
};

/* For the control thread, while no worker runs. Opening returns 0 or an errno. */
int access_alarm_open(struct access_alarm *a);
void access_alarm_close(struct access_alarm *a);

/* For a worker, after it has put a record in its ring. */
void access_alarm_note_record(struct access_alarm *a);

/* For the control thread, when `fd` is readable. It must drain all rings afterwards. */
void access_alarm_reset(struct access_alarm *a);

#endif
