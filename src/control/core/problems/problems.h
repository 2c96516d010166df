/* The list of problems: every lasting fault that this node knows of. It is the source of `show problems`, `aegisctl`,
 * `diagnose`, the dashboard, the alerts and the metrics.
 *
 * The list is not stored. Each reader asks the subsystems again, so a problem ends when it is no longer reported.
 * A subsystem declares each of its kinds in the file that reports it:
 *
 *	PROBLEM_KIND(disk_full, PROBLEM_WARNING, "The disk is full.", "Free some space.");
 *
 *	problems_add(list, &problem_disk_full, NULL, "cannot write %s: free some space", d->path);
 *
 * The reporting functions run once a second, so they must only read state. */
#ifndef CONTROL_CORE_PROBLEMS_PROBLEMS_H
#define CONTROL_CORE_PROBLEMS_PROBLEMS_H

#include <stdbool.h>

/* Critical problems and warnings are faults: they fail `diagnose --check`, and raise an alert after
 * alerts.down_for. The node must have observed that something does not work as configured, or is certain to stop.
 * A notice is a state that a healthy system can have too: an operator's choice, slowness or a suspicion. */
enum problem_severity { PROBLEM_CRITICAL, PROBLEM_WARNING, PROBLEM_NOTICE, PROBLEM_SEVERITIES };

enum { PROBLEM_TEXT_SIZE = 1280 }; /* holds the longest error of an outside service */

struct problem {
	enum problem_severity severity;
	const char *kind;    /* a stable identifier of at most 31 characters */
	const char *subject; /* with `kind`, it identifies the alert in the cluster */
	const char *alert;   /* the alert of alerts/detect.c that it starts; may be NULL */
	const char *joint;   /* what `diagnose` puts between subject and text; NULL for ": " */
	/* Host names, wildcards and backend names, separated by spaces, or "*" for all. `diagnose NAME` counts
	 * the problem as a cause if this or the subject matches, and only mentions it otherwise. May be NULL. */
	const char *affects;
	/* Hosts whose settings differ between the nodes, in the same form. `diagnose` remarks on them. May be NULL. */
	const char *differing_hosts;
	/* The hosts that the dashboard marks if the subject does not name them all, in the same form. May be NULL. */
	const char *hosts;
	/* It concerns every host that containers serve or may serve. `diagnose` then lists it first, because the
	 * host's other findings follow from it. */
	bool affects_containers;
	bool no_alert; /* for a threshold, or if another alert covers the problem */
	bool is_cause; /* a notice that `diagnose NAME` counts as a fault if it matches */
	unsigned
		alert_after_s; /* the shortest alert delay, for a state that is normal for a while */
};

/* Defines `problem_NAME`. Optional arguments set further members, such as `.affects = "*"`. CONDITION and FIX
 * are Markdown for `aegisctl help NAME`, with links that start in doc/. The row must begin a line. */
#define PROBLEM_KIND(name, level, condition, fix, ...)                                             \
	const struct problem problem_##name = {.severity = level, .kind = #name, __VA_ARGS__}

/* One pass over the list. Strings are valid only during `visit`, which never gets a NULL subject. */
struct problems {
	void (*visit)(void *arg, const struct problem *p, const char *text);
	void *arg;
	bool for_alerts;  /* sources may skip costly problems that have `no_alert` */
	const char *node; /* set by the source */
};

/* Asks every subsystem. The daemon implements it. */
struct problem_source {
	void (*collect)(void *arg, struct problems *list);
	void *arg;
};

/* Reports a problem of a kind, or of a copy of a kind with changed members. A NULL subject is this node.
 * The text is read after the subject and a colon. It gives the cause first and then the remedy,
 * because an alert keeps only 215 characters. It must not contain secrets. */
void problems_add(struct problems *list, const struct problem *kind, const char *subject,
	const char *fmt, ...) __attribute__((format(printf, 4, 5)));

/* Calls list->visit for each current problem. */
void problems_each(const struct problem_source *source, struct problems *list);

/* Returns "critical", "warning" or "notice". */
const char *problem_severity_name(enum problem_severity severity);

#endif
