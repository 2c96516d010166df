/* A validated job (doc/internals/acme-helper.md). Strings are borrowed from the JSON value, and are
 * NULL if absent. */
#ifndef ACME_JOB_H
#define ACME_JOB_H

#include "acme/failure.h"
#include "net/addr.h"

enum { JOB_VERSION = 1, JOB_NAMES_MAX = 100, JOB_RESOLVERS_MAX = 8 };
enum { JOB_CHANGES_MAX = 200 }; /* the limit of Cloudflare's free plan */
enum { JOB_COMMENT_MAX = 500 }; /* in bytes */

/* A secret that is given either directly or as a file. */
struct job_secret {
	const char *value, *file;
};

struct job_dns {
	const char *program; /* NULL selects Cloudflare */
	const char *api_url;
	struct job_secret token;
	struct addr resolvers[JOB_RESOLVERS_MAX];
	size_t n_resolvers;
	unsigned propagation_timeout, propagation_delay;
};

enum job_kind { JOB_ORDER, JOB_RENEWAL_INFO, JOB_ISSUE, JOB_READ_RECORDS, JOB_CHANGE_RECORDS };

struct job {
	enum job_kind kind;
	const json_t *roots; /* of the internal CA, as PEM strings; NULL or empty: none yet */
	const char *directory, *ca_file, *certificate;
	unsigned timeout;

	const json_t *requested; /* the names, including those that a wildcard covers */
	const char *names[JOB_NAMES_MAX];
	size_t n_names;
	const char *challenge, *profile, *key_type;
	const char *email, *account_key, *account_url;
	bool agree_tos;
	const char *eab_key_id;
	struct job_secret eab_key;
	struct job_dns dns;

	const json_t *zones;   /* by name; not validated */
	const json_t *changes; /* each has a name of `names`, and the members of its action */
};

/* Fills `job` from `json`. Reads no file. */
bool job_parse(const json_t *json, struct job *job, struct failure *f);

bool job_uses(const struct job *job, const char *challenge);

/* Returns the secret without surrounding white space. `what` names it in errors. The caller frees it. */
char *job_read_secret(const struct job_secret *secret, const char *what, struct failure *f);

#endif
