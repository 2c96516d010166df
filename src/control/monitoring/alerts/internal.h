/* The state that the files of this folder share. */
#ifndef CONTROL_MONITORING_ALERTS_INTERNAL_H
#define CONTROL_MONITORING_ALERTS_INTERNAL_H

#include "base/list.h"
#include "control/cluster/cluster.h"
#include "control/monitoring/alerts/alerts.h"
#include "control/monitoring/alerts/chat_api.h"
#include "keeper/helper_path.h"

enum {
	ALERTS_WATCHES_MAX = 768,
	ALERTS_QUEUE_MAX = 256,		/* per target */
	ALERTS_CLUSTER_TARGETS_MAX = 16 /* different names among all members */
};

#define ALERTS_MEMBER_LOST "member_lost"
#define ALERTS_CERTIFICATE "certificate"
#define ALERTS_RENEWAL_FAILING "renewal_failing"

/* This node's view of a condition. ABSENT: it does not have the subject. */
enum verdict { VERDICT_ABSENT, VERDICT_UNKNOWN, VERDICT_GOOD, VERDICT_BAD };

struct finding {
	enum verdict verdict;
	enum alert_severity severity;
	uint64_t delay_ms; /* how long a fault must last */
	bool is_daily;	   /* the alert is repeated while the fault lasts */
	char text[NOTICE_TEXT_SIZE];
};

/* A condition that is faulty on this node, or firing in the cluster. */
struct watch {
	struct list node;
	uint64_t key;
	char kind[NOTICE_KIND_SIZE], subject[NOTICE_SUBJECT_SIZE];
	struct finding finding;
	bool is_listed;		/* the finding comes from the list of problems */
	bool was_present;	/* this node has had the subject */
	struct mono bad_since;	/* zero unless the verdict is BAD */
	struct mono good_since; /* zero while a live node objects to the recovery */
	uint64_t last_id;	/* of the last announcement */
	struct mono last_seen;	/* when this process first saw it */
};

enum target_state {
	TARGET_ACTIVE,
	TARGET_STOPPED, /* after a permanent error; each new notification gets one attempt */
	TARGET_GONE,	/* the service has deleted the destination; nothing is attempted */
};

/* This node's delivery state for one configured target. */
struct target {
	struct alerts *alerts;
	const struct config_alert_target *conf;
	uint64_t id, settings; /* hashes of the name, and of the destination */
	bool was_sender;       /* at the previous tick */
	uint32_t failures;     /* in a row, while notifications are queued */
	struct mono retry_at;  /* after a failure */
	enum target_state state;
	uint32_t refusals;    /* in a row */
	size_t attempted;     /* the length of the queue at the last attempt */
	struct mono paced_to; /* the service's rate limit */
	struct post *post;    /* the delivery in progress, with the ids of its notices */
	uint64_t batch[CHAT_API_BATCH_MAX];
	size_t n_batch;
	uint64_t sent, failed, dropped;
	char error[CHAT_API_ERROR_SIZE];
};

/* The settings in force: this node's own, completed by those that the members publish. */
struct policy {
	uint64_t down_for_ms, up_for_ms;
	struct policy_target {
		uint64_t id;
		enum alert_severity min_severity;
		size_t queued; /* as of outbox_count() */
	} targets[ALERTS_CLUSTER_TARGETS_MAX];
	size_t n_targets;
};

struct alerts {
	struct alerts_deps deps;
	char program[PATH_MAX]; /* aegislb-alert */
	struct mono now;
	struct mono settled_at; /* until then, the items may lag behind the peers' */
	size_t n_live;
	struct policy policy;
	struct list watches;
	size_t n_watches;
	struct target *targets[CONFIG_ALERT_TARGETS_MAX]; /* in the order of the configuration */
	size_t n_targets;
};

/* alerts.c: returns whether this process may change items and start deliveries. */
bool alerts_may_act(const struct alerts *a);

/* conditions.c: turns findings into alerts and recoveries. */
void conditions_watch(struct alerts *a, const char *kind, const char *subject);
void conditions_list(struct alerts *a, const struct problem *p, const char *text);
void conditions_hold(struct alerts *a, const struct problem *p);
bool conditions_join_renewal(struct alerts *a, const struct problem *p);
void conditions_unlist_all(struct alerts *a);
void conditions_update(struct alerts *a);
void conditions_decide(struct alerts *a);
void conditions_vip_owner(struct alerts *a, const char *vip, const char *owner);
bool conditions_find(
	const struct alerts *a, const char *kind, const char *subject, struct notice *ret);
void conditions_free(struct alerts *a);

/* detect.c: detect_scan() watches each problem that needs an alert. detect_assess()
 * returns false, and changes nothing, for a kind that only the list of problems decides. */
void detect_scan(struct alerts *a);
bool detect_assess(struct alerts *a, const char *kind, const char *subject, struct finding *ret);

/* peers.c: the records in which nodes publish their targets and their faults. */
void peers_publish_targets(struct alerts *a);
void peers_publish_faults(struct alerts *a);
void peers_read_policy(struct alerts *a);
bool peers_report_fault(struct alerts *a, uint64_t key);
bool peers_member_reports_fault(struct alerts *a, uint64_t member, uint64_t key);
const struct cluster_member *peers_sender(struct alerts *a, uint64_t target);

/* outbox.c: each target's replicated queue. `alert` is the notice that a recovery ends or a reminder
 * replaces, or NULL. outbox_oldest() fills `ret` with deliverable notices, oldest first. */
void outbox_add(struct alerts *a, const struct notice *n, const struct notice *alert);
void outbox_count(struct alerts *a);
size_t outbox_length(const struct alerts *a, uint64_t target);
size_t outbox_oldest(
	const struct alerts *a, uint64_t target, struct notice ret[CHAT_API_BATCH_MAX]);
void outbox_remove(struct alerts *a, uint64_t target, uint64_t id);
void outbox_expire(struct alerts *a);

/* targets.c: delivers the queues. targets_find() returns NULL for another node's target. */
struct target *targets_find(const struct alerts *a, uint64_t id);
void targets_tick(struct alerts *a);
void targets_free(struct alerts *a);

#endif
