#include "control/lifecycle/shared_config/internal.h"

#include "base/textfile.h"
#include "config/shared.h"
#include "control/backends/servers/overrides.h"
#include "control/cluster/cluster.h"
#include "control/cluster/config_agreement.h"
#include "control/core/event_log.h"
#include "control/core/process.h"
#include "control/core/timer.h"
#include "control/failover/vip/vip.h"
#include "control/lifecycle/shared_config/watch.h"
#include "log/log.h"
#include "runtime/snapshot.h"
#include "runtime/sockets/sockets.h"

#include <errno.h>
#include <limits.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>

enum {
	BUSY_MS = 100,
	/* The owner of a VIP may be outranked for this long before the election learns of it. It normally
	 * catches up at once, and the VIP would move for nothing. */
	OWNER_PATIENCE_MS = 3000,
};

static const char history_file[] = "shared.history";

_Static_assert((int)ROLLOUT_ID_BYTES == (int)DOCUMENT_HASH_BYTES &&
		       (int)ROLLOUT_ID_BYTES == (int)REVISION_ID_BYTES,
	"a revision is fetched by its id");
_Static_assert(ROLLOUT_NAME_MAX + 1 == REVISION_NAME_SIZE &&
		       ROLLOUT_AUTHOR_MAX + 1 == REVISION_AUTHOR_SIZE &&
		       (int)ROLLOUT_KNOWN_MAX == (int)REVISION_KNOWN_MAX &&
		       (int)ROLLOUT_REVISION_MAX == (int)REVISION_BYTES_MAX,
	"a rollout holds any revision");
_Static_assert((int)ROLLOUT_PAGE_INDEX == (int)CLUSTER_RECORD_SHARED_KEYS, "the index is the body");

/* --- revisions --- */

static void convert_header(const struct revision_header *h, const struct revision_id *id,
	bool is_encrypted, struct rollout_header *ret)
{
	*ret = (struct rollout_header){.ref = {.number = h->number, .time_ms = h->time_ms},
		.known.n = h->n_known,
		.restores = h->restores,
		.is_encrypted = is_encrypted,
		.is_forced = h->is_forced};
	memcpy(ret->name, h->name, sizeof(ret->name));
	memcpy(ret->author, h->author, sizeof(ret->author));
	memcpy(ret->ref.id, id->bytes, ROLLOUT_ID_BYTES);
	memcpy(ret->parent, h->parent.bytes, ROLLOUT_ID_BYTES);
	for (size_t i = 0; i < h->n_known; i++)
		memcpy(ret->known.ids[i], h->known[i].bytes, ROLLOUT_ID_BYTES);
}

static const char *read_revision(void *arg, struct span bytes, struct rollout_header *ret)
{
	struct shared_config *sc = arg;
	const struct config_cluster *conf = &sc->deps.process->config->cluster;
	struct revision *r;
	const char *error = revision_decode(bytes, &r);

	if (error) {
		snprintf(sc->read_error, sizeof(sc->read_error), "the revision %s", error);
		return sc->read_error;
	}
	convert_header(&r->header, &r->id, r->is_encrypted, ret);
	if (!admin_public_is_in(&r->signer, conf->admin_keys, conf->n_admin_keys))
		error = "the revision is signed with a key that is not in cluster.admin_keys; see "
			"\"aegisctl cluster admin-key\"";
	revision_free(r);
	return error;
}

static void read_keys(struct shared_config *sc)
{
	const struct config_cluster *conf = &sc->deps.process->config->cluster;
	uint8_t admin[ROLLOUT_KEYS_MAX][PERMIT_PUBLIC_KEY_BYTES];
	uint8_t secret[ROLLOUT_KEYS_MAX][ROLLOUT_KEY_BYTES];
	size_t n_admin = 0, n_secret = 0;

	for (; n_admin < conf->n_admin_keys && n_admin < ROLLOUT_KEYS_MAX; n_admin++)
		memcpy(admin[n_admin], conf->admin_keys[n_admin].bytes, sizeof(admin[0]));
	for (; n_secret < conf->tls_keys.n && n_secret < ROLLOUT_KEYS_MAX; n_secret++)
		memcpy(secret[n_secret], &conf->tls_keys.keys[n_secret].revision,
			sizeof(secret[0]));
	rollout_set_keys(sc->rollout, (struct permit_keys){admin, n_admin}, secret, n_secret);
	sodium_memzero(secret, sizeof(secret));
}

/* --- checks, loads and the watch --- */

static void on_watch_event(void *arg, enum rollout_step step, const char *text)
{
	struct shared_config *sc = arg;

	if (step == ROLLOUT_READY)
		rollout_done(sc->rollout, true, sc->warnings);
	else
		rollout_watched(sc->rollout, step, text);
	shared_config_schedule(sc);
}

static void on_job_done(void *arg, const struct config *config, char *const *lines, size_t n)
{
	enum { SPARE_BYTES = 300 }; /* for the last line, and for the summary of losses */
	struct shared_config *sc = arg;
	struct textbuf text = {0};

	/* These come first, because only the first line reaches an apply on another node in full. */
	if (config && sc->job.is_check && shared_report_unknown_node(sc, config, &text) &&
		!config->shared->header.is_forced)
		config = NULL;
	if (config)
		shared_warn_of_restart(sc, config, &text);
	for (size_t i = 0; i < n; i++) {
		if (i > 0 && text.len + strlen(lines[i]) > sizeof(sc->warnings) - SPARE_BYTES) {
			textbuf_fmt(&text, "%zu more are not shown\n", n - i);
			break;
		}
		textbuf_fmt(&text, "%s\n", lines[i]);
	}
	snprintf(sc->warnings, sizeof(sc->warnings), "%.*s", text.len > 0 ? (int)text.len - 1 : 0,
		text.len > 0 ? text.buf : "");
	textbuf_release(&text);
	if (config && sc->job.is_check)
		shared_report_losses(sc, config);
	if (config && !sc->job.is_check)
		sc->activated = mono_now();
	/* Before a watched trial, the check also tests which hosts work now, and ends only in
	 * on_watch_event(). Otherwise a host that was already broken would fail the trial. */
	if (!config || !sc->needs_baseline)
		rollout_done(sc->rollout, config != NULL, sc->warnings);
	else if (!watch_prepare(sc->watch, config))
		rollout_done(sc->rollout, false, "out of memory");
	shared_config_schedule(sc);
}

static void start_job(struct shared_config *sc, struct span revision, bool is_check)
{
	sc->job = (struct reload_revision){
		.revision = revision, .is_check = is_check, .done = on_job_done, .arg = sc};
	reload_revision(sc->deps.reload, &sc->job);
}

static void check(void *arg, const struct rollout_revision *revision, bool is_watched)
{
	struct shared_config *sc = arg;

	sc->needs_baseline = is_watched;
	start_job(sc, revision->bytes, true);
}

static void load(void *arg, const struct rollout_revision *revision)
{
	struct shared_config *sc = arg;
	struct span bytes = revision ? revision->bytes : span_of(NULL, 0);

	/* The kept revision is loaded from its saved form, which works even after the TLS key that encrypted
	 * the revision has been removed. A revision without a commit is on trial, and must not discard
	 * overrides: a rollback would then put a drained server back in service. */
	if (revision && sc->kept &&
		memcmp(revision->header.ref.id, sc->kept_id, ROLLOUT_ID_BYTES) == 0)
		bytes = span_of(sc->kept, sc->kept_size);
	else if (revision && revision->commit.kind == PERMIT_NONE)
		overrides_set_provisional(sc->deps.overrides, true);
	sc->needs_baseline = false;
	start_job(sc, bytes, false);
}

static void watch(void *arg, bool on)
{
	struct shared_config *sc = arg;

	if (on)
		watch_start(sc->watch, sc->activated);
	else
		watch_stop(sc->watch);
}

/* --- the state directory --- */

static void forget_kept(struct shared_config *sc)
{
	if (sc->kept)
		sodium_memzero(sc->kept, sc->kept_size);
	free(sc->kept);
	sc->kept = NULL;
}

static void keep(void *arg)
{
	struct shared_config *sc = arg;
	const struct config_shared *shared = sc->deps.process->config->shared;

	forget_kept(sc);
	sc->kept_size = shared->saved.n;
	sc->kept = malloc(sc->kept_size);
	if (sc->kept)
		memcpy(sc->kept, shared->saved.p, sc->kept_size);
	memcpy(sc->kept_id, shared->id.bytes, ROLLOUT_ID_BYTES);
}

static void on_saved(void *arg)
{
	struct shared_config *sc = arg;
	int error = store_error(sc->deps.store, history_file);

	sc->save_error = error ? error : store_error(sc->deps.store, CONFIG_SHARED_FILE);
	rollout_saved(sc->rollout, sc->save_error == 0);
	shared_config_schedule(sc);
}

static void save(void *arg, const struct history *history)
{
	struct shared_config *sc = arg;
	uint8_t *file = NULL, *kept = NULL;
	size_t size = 0;

	/* The store is frozen during a hot upgrade. The save is then reported as failed, so that the rollout
	 * repeats it if the upgrade fails and this process continues. */
	if (!sc->deps.process->read_only_reason) {
		file = history_encode(history, &size);
		kept = sc->kept ? malloc(sc->kept_size) : NULL;
	}
	if (!file || (sc->kept_size > 0 && !kept)) {
		free(file);
		free(kept);
		sc->save_error = sc->deps.process->read_only_reason ? EBUSY : ENOMEM;
		return rollout_saved(sc->rollout, false);
	}
	store_write_bytes(sc->deps.store, history_file, file, size);
	if (kept)
		store_write_bytes(sc->deps.store, CONFIG_SHARED_FILE,
			memcpy(kept, sc->kept, sc->kept_size), sc->kept_size);
	if (!store_wait(sc->deps.store, &sc->saved))
		on_saved(sc);
}

/* --- the VIPs --- */

static bool holds_vip(const struct vip *vip)
{
	for (size_t i = 0; i < vip_count(vip); i++) {
		struct vip_status status;

		vip_status(vip, i, &status);
		if (status.mine)
			return true;
	}
	return false;
}

static void set_role(struct shared_config *sc, const struct cluster_member *m)
{
	rollout_set_role(sc->rollout, m->id,
		!m->balancer					? ROLLOUT_ROLE_NO_VIP
		: cluster_lacks_shared(sc->deps.cluster, m->id) ? ROLLOUT_ROLE_OWN_FILE
								: ROLLOUT_ROLE_BALANCER);
}

/* Tells the election whether another balancer has a better configuration. */
static void rank(struct shared_config *sc, struct mono now)
{
	static const unsigned failed[] = {[ROLLOUT_RANK_TOP] = 0,
		[ROLLOUT_RANK_INCOMPLETE] = ELECT_CHECK_COMPLETE,
		[ROLLOUT_RANK_OUTDATED] = ELECT_CHECK_CURRENT};
	enum rollout_rank own = rollout_rank(sc->rollout, cluster_self(sc->deps.cluster));
	struct mono *since = &sc->outranked_since;
	bool is_patient;

	if (own > sc->rank)
		*since = now;
	sc->rank = own;
	is_patient = holds_vip(sc->deps.vip) &&
		     !mono_reached(now, mono_add_ms(*since, OWNER_PATIENCE_MS));
	vip_set_standing(sc->deps.vip, is_patient ? 0 : failed[own]);
}

/* --- the cluster --- */

static void publish(void *arg, enum rollout_page page, struct span value)
{
	document_publish(((struct shared_config *)arg)->document, page, value);
}

static struct mono fetch(void *arg, uint64_t node, const uint8_t *id)
{
	static const uint8_t none[DOCUMENT_HASH_BYTES];
	struct shared_config *sc = arg;
	const struct document_status *status;

	document_fetch(sc->document, node, id ? id : none);
	status = document_status(sc->document, node);
	return status ? status->progressed : (struct mono){0};
}

static struct span find(void *arg, const uint8_t *id)
{
	const struct rollout_revision *r = rollout_find(((struct shared_config *)arg)->rollout, id);

	return r ? r->bytes : span_of(NULL, 0);
}

static void on_fetched(void *arg, uint64_t origin, struct span bytes)
{
	struct shared_config *sc = arg;

	(void)origin;
	rollout_fetched(sc->rollout, bytes);
	shared_config_schedule(sc);
}

static void on_member(void *arg, const struct cluster_member *m)
{
	struct shared_config *sc = arg;

	rollout_on_member(sc->rollout, m->id, m->name,
		cluster_is_live(m)	   ? ROLLOUT_LIVE
		: m->state == CLUSTER_LEFT ? ROLLOUT_GONE
					   : ROLLOUT_SILENT);
	set_role(sc, m);
	shared_config_schedule(sc);
}

static void on_forgotten(void *arg, uint64_t id)
{
	struct shared_config *sc = arg;

	rollout_on_forgotten(sc->rollout, id);
	shared_config_schedule(sc);
}

static void on_page(void *arg, uint64_t origin, unsigned page, struct span value)
{
	struct shared_config *sc = arg;
	const struct cluster_member *m = cluster_find(sc->deps.cluster, origin);

	if (!m || m->self)
		return;
	sc->is_in_use |= value.n > 0;
	sc->has_peer |= page == ROLLOUT_PAGE_STATUS;
	on_member(sc, m); /* the rollout ignores the pages of a node that it does not know */
	rollout_on_page(sc->rollout, origin, page, value);
	/* The election acts on each record at once. A node that has just returned could take a VIP before the
	 * next run showed that it is behind. */
	if (page == ROLLOUT_PAGE_STATUS && sc->rank != ROLLOUT_RANK_OUTDATED)
		rank(sc, mono_now());
}

/* --- running --- */

static uint64_t random_ticket(void *arg)
{
	uint64_t ticket;

	(void)arg;
	randombytes_buf(&ticket, sizeof(ticket));
	return ticket;
}

static void log_line(void *arg, enum rollout_level level, const char *text)
{
	if (level == ROLLOUT_ERROR)
		log_error("shared", "%s", text);
	else if (level == ROLLOUT_WARNING)
		log_warning("shared", "%s", text);
	else
		log_notice("shared", "%s", text);
	event_log_add(((struct shared_config *)arg)->deps.event_log, "shared: %s", text);
}

static void run(struct shared_config *sc)
{
	const struct process *process = sc->deps.process;
	struct mono now = mono_now();
	bool is_busy;

	shared_expire_uploads(sc);
	for (size_t i = 0; i < cluster_members(sc->deps.cluster); i++)
		set_role(sc, cluster_member_at(sc->deps.cluster, i));
	shared_follow_gaps(sc, now);
	rollout_set_holds_vip(sc->rollout, holds_vip(sc->deps.vip));
	rollout_set_paused(
		sc->rollout, process->phase != PROCESS_SERVING || process->read_only_reason);
	is_busy = rollout_run(sc->rollout, now);
	if (!is_busy) /* frees the tests of a revision that was checked and never tried */
		watch_stop(sc->watch);
	if (rollout_is_committed(sc->rollout)) {
		overrides_set_provisional(sc->deps.overrides, false);
		port_gaps_settle(&sc->deps.sockets->gaps);
	}
	rank(sc, now);
	if ((is_busy || !list_is_empty(&sc->waiting)) && !evtimer_pending(sc->timer, NULL))
		timer_add_ms(sc->timer, BUSY_MS);
	shared_resume_commands(sc);
}

static void on_timer(evutil_socket_t fd, short what, void *arg)
{
	(void)fd;
	(void)what;
	run(arg);
}

void shared_config_schedule(struct shared_config *sc)
{
	if (sc->is_in_use)
		timer_add_ms(sc->timer, 0);
}

void shared_config_configure(struct shared_config *sc)
{
	read_keys(sc);
	sc->has_counted_gaps = false;
	/* A reload of the local file may have removed the cause of a failed load. The rollout's own loads have
	 * not, and must not cancel its delay. */
	if (!reload_is_for_revision(sc->deps.reload))
		rollout_retry(sc->rollout);
	shared_config_schedule(sc);
}

bool shared_config_is_settled(const struct shared_config *sc)
{
	return !sc || !sc->name[0] || (sc->has_peer && !rollout_is_behind(sc->rollout));
}

/* --- setup --- */

static struct rollout *new_rollout(struct shared_config *sc)
{
	static const struct rollout_hooks hooks = {.read = read_revision,
		.random = random_ticket,
		.publish = publish,
		.fetch = fetch,
		.check = check,
		.load = load,
		.watch = watch,
		.keep = keep,
		.save = save,
		.log = log_line};
	const struct config *c = sc->deps.process->config;
	struct rollout_setup setup = {.hooks = &hooks,
		.arg = sc,
		.self = cluster_self(sc->deps.cluster),
		.node = c->node};
	struct rollout_header header;
	struct textfile file = {0};
	struct rollout *rollout;
	char path[PATH_MAX];
	int error;

	if (!c->shared)
		return rollout_new(&setup);
	snprintf(path, sizeof(path), "%s/%s", c->state_dir, history_file);
	error = textfile_read(path, HISTORY_FILE_MAX, 0, &file);
	if (error && error != ENOENT)
		log_warning("shared",
			"cannot read %s: %s; the other nodes will complete the history", path,
			textfile_error(error, "it is too large"));
	setup.name = c->shared->name;
	setup.history = span_of(file.text, file.size);
	if (c->shared->bytes.n > 0) {
		convert_header(
			&c->shared->header, &c->shared->id, c->shared->is_encrypted, &header);
		setup.header = &header;
		setup.bytes = c->shared->bytes;
		keep(sc);
	}
	rollout = rollout_new(&setup);
	textfile_release(&file);
	return rollout;
}

struct shared_config *shared_config_new(const struct shared_config_deps *deps)
{
	static const struct cluster_hooks hooks = {.member = on_member, .forgotten = on_forgotten};
	static const struct document_type type = {.first_key = CLUSTER_RECORD_SHARED,
		.n_records = CLUSTER_RECORD_SHARED_KEYS,
		.body_key = CLUSTER_RECORD_SHARED_INDEX,
		.message = CLUSTER_MESSAGE_SHARED,
		.changed = on_page,
		.find = find,
		.fetched = on_fetched};
	const struct config_shared *shared = deps->process->config->shared;
	struct shared_config *sc = calloc(1, sizeof(*sc));

	if (!sc)
		return NULL;
	sc->deps = *deps;
	sc->is_in_use = shared != NULL;
	snprintf(sc->name, sizeof(sc->name), "%s", shared ? shared->name : "");
	sc->saved = (struct store_waiter){.cb = on_saved, .arg = sc};
	list_init(&sc->uploads);
	list_init(&sc->waiting);
	sc->timer = evtimer_new(deps->base, on_timer, sc);
	sc->watch = watch_new(&sc->deps, on_watch_event, sc);
	sc->rollout = new_rollout(sc);
	if (sc->timer && sc->watch && sc->rollout)
		sc->document = cluster_document(deps->cluster, &type, sc);
	if (!sc->document) {
		shared_config_free(sc);
		return NULL;
	}
	cluster_subscribe(deps->cluster, &sc->subscriber, &hooks, sc);
	read_keys(sc);
	if (sc->is_in_use)
		run(sc);
	return sc;
}

void shared_config_free(struct shared_config *sc)
{
	if (!sc)
		return;
	reload_cancel_revision(sc->deps.reload);
	store_cancel(&sc->saved);
	rollout_free(sc->rollout);
	shared_release_commands(sc);
	watch_free(sc->watch);
	event_free_if(sc->timer);
	snapshot_tls_drop(sc->counted_tls);
	forget_kept(sc);
	free(sc);
}
