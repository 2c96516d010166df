/* The state of one `diagnose` command. It first collects the recent failures and makes its test
 * requests (trials.c), and then writes the report (diagnose.c, failures.c). */
#ifndef CONTROL_ADMIN_DIAGNOSE_INTERNAL_H
#define CONTROL_ADMIN_DIAGNOSE_INTERNAL_H

#include "config/middleware/settings.h"
#include "control/admin/commands/commands.h"
#include "control/monitoring/broken_hosts/table.h"
#include "control/monitoring/failures/detect.h"
#include "control/monitoring/failures/failures.h"
#include "control/monitoring/site_test/direct_request.h"
#include "control/monitoring/site_test/site_test.h"
#include "idna/idna.h"

enum { DIAGNOSE_PATH_BYTES = 8192, TRIALS_MAX = 8, DETECTIONS_MAX = 4, FOLLOWUPS_MAX = 8 };
enum { TRIAL_MS = 5000, DETECTION_MS = 2000, OTHERS_SHOWN = 5 };

/* A test request to one of this node's listeners. It keeps no pointer into the configuration. */
struct trial {
	struct test_request *request;
	struct failure_trap trap;
	struct failure route; /* the listener, path and backend, as a failure would name them */
	struct span path;
	struct addr to;
	char owner[64]; /* `to` is a VIP that this other node holds; "": it is local */
	bool is_tls, is_passthrough;
	bool is_forwarded;     /* to another member, which loopback clients are not */
	bool may_reach_member; /* so the response may be that of another node */
	bool is_fixed;	       /* the route has a fixed response */
	bool has_no_servers;   /* the route itself responds, for example with a redirect */
	bool is_rerouted;      /* middleware may change the path, or the source of the response */
};

/* A direct test of one server. */
struct server_test {
	struct detection *detection;
	struct direct_request request;
	char backend[sizeof(((struct failure *)0)->backend)];
	struct addr server;
};

/* A test that continues a trial, or that looks for the fault in a visitor's exchange. */
struct followup {
	struct site_test *test;
	const struct trial *trial; /* NULL: for an exchange */
	unsigned visitors_status;
};

/* Findings are collected while the facts are written, and come last. */
struct diagnosis {
	char sent[IDNA_SIZE]; /* the name as a client would send it */
	char normal[HOSTNAME_SIZE];
	uint8_t path[DIAGNOSE_PATH_BYTES]; /* as a client would send it */
	size_t path_size;
	bool has_path; /* the operator gave one */
	bool check;    /* --check: end with the number of faults */

	struct worker_query *worker_query, *flush;
	struct file_comparison *file;
	struct resolution *resolution;
	struct failures *failures;
	struct failures_waiter waiter;
	struct trial trials[TRIALS_MAX];
	struct server_test tests[DETECTIONS_MAX];
	struct failure untried[DETECTIONS_MAX]; /* routes whose server is only tested directly */
	struct followup followups[FOLLOWUPS_MAX];
	bool sends_requests;
	unsigned n_untried, n_trials, n_tests, n_followups, n_running;

	json_t *subjects;   /* the subjects and kinds of problem that concern the name, as keys */
	json_t *unrelated;  /* the listeners that cannot serve the name, as a failure names them */
	bool is_named;	    /* a problem names the host */
	unsigned explained; /* the symptoms that have a finding, as bits */
	bool has_no_root;   /* visitors are served, but never at "/" */
	bool needs_engine;  /* containers serve the name, or may serve it */
	bool is_unknown;    /* a listener refuses it by default, or has a router for any host */
	bool has_http_route, shares_cookie;
	bool uses_type[CONFIG_TYPES_MAX]; /* the middleware keys of the routes that were shown */
	struct textbuf first_findings, findings, others;
	unsigned n_findings, n_faults, n_others;
};

/* Starts a finding that does not fail --check: an operator's choice, or an old event. */
static inline struct textbuf *remark(struct diagnosis *d)
{
	d->n_findings++;
	textbuf_str(&d->findings, "  - ");
	return &d->findings;
}

/* Starts a finding that fails --check. */
static inline struct textbuf *finding(struct diagnosis *d)
{
	d->n_faults++;
	return remark(d);
}

/* Records that the name depends on `subject`, so that its problems become findings. */
static inline void depends_on(struct diagnosis *d, const char *subject)
{
	json_object_set_new_nocheck(d->subjects, subject, json_true());
}

/* Collects the failures, makes the test requests, and then resumes the command. It is the callback of
 * d->worker_query. */
void diagnose_trials_start(void *cmd);
void diagnose_trials_release(struct diagnosis *d);

/* Ends one of the d->n_running tests. After the last, the command resumes. */
void diagnose_finish_one(void *cmd);

/* Tests whether the application responded without a server error. */
bool trial_has_passed(const struct trial *t);

/* Tests whether a failure of the host belongs to the path that the operator gave. */
bool diagnose_covers(const struct diagnosis *d, const struct failure *f);

/* Tests whether a successful test request proves that this failure has ended. */
bool diagnose_may_be_over(const struct failure_row *row);

/* Tests whether a failing test request would make these failures a fault, even below the threshold. */
bool diagnose_is_suspect(struct command *cmd, const struct failure_item *item);

/* Writes the results of the test requests, and turns them and the recent failures into findings. */
void diagnose_failures(struct command *cmd, struct diagnosis *d);

/* Turns the problems that concern the name into findings, and collects the node's other faults. */
void diagnose_problems(struct command *cmd, struct diagnosis *d);

/* Lists the skipped labels of the name's containers. If the name has no route, any container may be meant. */
void diagnose_labels(struct command *cmd, struct diagnosis *d, bool is_served);

/* Tests whether a passthrough listener sends the name to other servers than this node's listeners. */
bool diagnose_is_passed_through(struct command *cmd, const struct diagnosis *d);

/* Returns the passthrough listener in front of `l` that sends the name elsewhere, so that `l` gets none of
 * its clients. Returns NULL if they can reach `l`. */
const struct config_listener *diagnose_bypassed_by(
	struct command *cmd, const struct diagnosis *d, const struct config_listener *l);

/* tcp_listeners.c. Plain TCP has no host names, so such a listener is selected by its own name, or if
 * there is no other kind. */
bool diagnose_is_plain_tcp(const struct config_listener *l);
bool diagnose_has_only_plain_tcp(const struct config *c);
const struct config_listener *diagnose_named_tcp_listener(
	const struct diagnosis *d, const struct config *c);

/* Tests whether the report covers listener number `index`. */
bool diagnose_shows_listener(struct command *cmd, const struct diagnosis *d, size_t index);

bool diagnose_is_loopback_only(const struct config_listener *l);

/* Reports listeners that clients may be unable to reach. */
void diagnose_arrivals(struct command *cmd, struct diagnosis *d);

/* Shows the certificates that listener number `index` has for the name, and reports a missing one. */
void diagnose_certificates(
	struct command *cmd, struct diagnosis *d, const struct config_listener *l, size_t index);

/* Reports a certificate that clients may be unable to verify. */
struct cert;
void diagnose_chain(struct command *cmd, struct diagnosis *d, const struct cert *cert);

/* Returns the backend that a failure names, or NULL. */
const struct backend *diagnose_find_backend(struct command *cmd, const char *name);

/* Reports a route for the name and path that loses to the less specific `winner` by its priority. */
void diagnose_shadowed_route(
	struct diagnosis *d, const struct config_listener *l, const struct config_route *winner);

/* Tests whether a route of the file has the host or a wildcard for it, at any path. */
bool diagnose_file_has_host(const struct diagnosis *d, const struct config *c);

/* Reports that the name has routes, but only for other paths. Returns false if it has none. */
bool diagnose_other_paths(struct diagnosis *d, const struct config *c);

/* Reports two backends of the name that overwrite each other's sticky cookie. */
void diagnose_cookies(struct command *cmd, struct diagnosis *d, const struct config_listener *l);

/* Tests whether a direct test has found that the trial's server speaks another protocol. */
bool diagnose_has_mismatch(const struct diagnosis *d, const struct trial *t);

/* followups.c: start the follow-up tests, and report them. */
void diagnose_followups_start(struct command *cmd, struct diagnosis *d);
void diagnose_followups(struct command *cmd, struct diagnosis *d);

/* Tests whether a test request to the listener of this sample has ended at a page without a symptom. */
bool diagnose_has_sound_page(const struct diagnosis *d, const struct sample *s);

/* List the visitors' recent exchanges, and report what no follow-up has explained. */
void diagnose_write_exchanges(struct command *cmd, const struct diagnosis *d);
void diagnose_exchanges(struct command *cmd, struct diagnosis *d);

/* Iterates over the routes of the name and path that have recent exchanges. *at starts as 0. */
const struct site *diagnose_next_site(struct command *cmd, const struct diagnosis *d, size_t *at);

/* Tests whether an exchange still shows the site's state: no reload has followed it, and no success of its kind. */
bool diagnose_exchange_stands(
	struct command *cmd, const struct site *site, const struct exchange *e);

/* Appends a text such as "GET /login got 403". */
void diagnose_write_request(const struct sample *s, struct textbuf *out);

/* Returns a WebSocket that the application has refused since it last accepted one, or NULL. */
const struct exchange *diagnose_refused_websocket(struct command *cmd, const struct site *site);

/* Tests whether something has happened within the last hour, and since the last reload. */
bool diagnose_is_current(struct command *cmd, uint64_t then_ms, uint32_t generation);

/* Reports a body that is longer than its Content-Length. */
void diagnose_length(struct diagnosis *d, const struct server_test *t);

/* Writes what a report without findings does not cover, and which settings to check next. */
void diagnose_write_unchecked(struct command *cmd, const struct diagnosis *d);

/* Tests whether the file, or one that it includes, differs from the running configuration. */
bool diagnose_file_has_changed(const struct file_comparison *f);

/* file.c: start that comparison, and end it. The other functions accept its NULL. */
struct file_comparison *diagnose_file_start(struct command *cmd);
void diagnose_file_free(struct file_comparison *f);

/* Suspends the command until the result is there, for 2 s at most. Returns false if it is. */
bool diagnose_file_wait(struct file_comparison *f);

/* resolve.c: start the DNS lookup of the name, and end it. There is none for --check. The other
 * functions accept that NULL. */
struct resolution *diagnose_resolve_start(struct command *cmd, const struct diagnosis *d);
void diagnose_resolve_free(struct resolution *r);

/* Suspends the command until the result is there, for 1 s at most. Returns false if it is. */
bool diagnose_resolve_wait(struct resolution *r);

/* Shows where the name resolves. For a served name, reports records that may lead clients elsewhere. */
void diagnose_resolution(struct command *cmd, struct diagnosis *d, bool is_served);

#endif
