/* What the keeper allows: the needs of each configuration that the serving process holds a lease for.
 * All functions are thread-safe, and none waits for storage. */
#ifndef KEEPER_POLICY_H
#define KEEPER_POLICY_H

#include "base/list.h"
#include "config/config.h"
#include "config/reader/needs.h"

#include <jansson.h>
#include <pthread.h>

/* The needs of one configuration. They do not change. */
struct grant {
	int id;
	json_t *needs
		[NEED_KINDS]; /* objects from a name or a command's ID to that name or command */
	json_t *acme;	      /* the members of a job that come from the configuration */
	json_t *records;      /* the same for the jobs of dns_failover, or NULL */
	struct config_text *local; /* may be NULL */
	struct textbuf reply;	   /* for struct config_lease */
	struct list _node;
};

struct policy {
	pthread_mutex_t _lock;
	struct list _grants;
	json_t *_lasting[NEED_KINDS];
	int _last_id;
};

void policy_init(struct policy *p);

/* Allows what `c` needs, until policy_remove(). Secrets and patterns remain even then: they also forbid
 * something, and the serving process decides when a lease ends. Returns NULL if out of memory. */
struct grant *policy_add(struct policy *p, const struct config *c);
void policy_remove(struct policy *p, struct grant *g);

bool policy_has(struct policy *p, enum config_need kind, const char *name);

/* These return a new reference or NULL: to the command with an ID, to an object with all needs of a kind,
 * and to a member of one lease's grant. */
json_t *policy_find(struct policy *p, enum config_need kind, const char *id);
json_t *policy_list(struct policy *p, enum config_need kind);
json_t *policy_acme(struct policy *p, int lease, bool is_records_job);
struct config_text *policy_text(struct policy *p, int lease);

#endif
