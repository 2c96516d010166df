/* Keeps state_dir/identity, agrees on the cluster's id, and reports duplicates of a node. */
#include "config-build.h"

#include "base/textfile.h"
#include "base/wire.h"
#include "config/digest.h"
#include "control/cluster/internal.h"
#include "control/core/problems/problems.h"
#include "control/core/store/store.h"

#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <sodium.h>
#include <string.h>

enum { RECORD_VERSION = 1, RECORD_BYTES = 1 + 8 + 8, FILE_MAX = 65536 };

static const char file_name[] = "identity";

/* The files whose contents come from the cluster, or would spread in it. */
static const char *const shared_files[] = {"state.json", "members", "peers", "alone",
	"protected-hosts", "acme.jsonl", "shared.revision", "shared.history"};

/* --- the current values --- */

/* Also returns the id that a cluster without one gets, which is equal on nodes with equal keys. */
static uint64_t read_keys(const struct cluster *cl, struct identity_file *f)
{
	uint8_t secrets[SEAL_KEYS_MAX][CLUSTER_SECRET_BYTES] = {{0}};
	uint64_t id = 0;

	f->n_keys = cluster_derive(cl, "identity", secrets, SEAL_KEYS_MAX);
	for (size_t i = f->n_keys; i-- > 0;) {
		struct wire_reader r = wire_read(span_of(secrets[i], CLUSTER_SECRET_BYTES));

		f->keys[i] = wire_u64(&r) ^ cl->cluster_id;
		id = wire_u64(&r) ^ cl->cluster_id;
	}
	sodium_memzero(secrets, sizeof(secrets));
	return id ? id : 1;
}

static uint64_t hash_settings(const struct config_cluster *c)
{
	char text[ADDR_TEXT_MAX];
	uint64_t sum = 0;

	for (size_t i = 0; i < c->n_peers; i++)
		sum += config_hash("peer", c->peers[i].family == AF_UNSPEC
						   ? c->peer_hosts[i].lookup
						   : addr_format(&c->peers[i], text));
	for (size_t i = 0; i < c->n_vips; i++)
		sum += config_hash("vip", addr_format_ip(&c->vips[i].addr, text));
	return sum;
}

uint64_t cluster_identity_joined_ns(const char *keys)
{
	const char *slash = strrchr(keys, '/');
	char path[PATH_MAX];
	struct stat st;

	snprintf(path, sizeof(path), "%.*scluster.conf", slash ? (int)(slash + 1 - keys) : 0, keys);
	if (stat(path, &st) < 0)
		return 0;
	return (uint64_t)st.st_mtim.tv_sec * 1000000000 + (uint64_t)st.st_mtim.tv_nsec;
}

/* --- loading the identity --- */

static bool load(const char *dir, struct identity_file *ret)
{
	char path[PATH_MAX];
	struct textfile f;
	bool ok;

	snprintf(path, sizeof(path), "%s/%s", dir, file_name);
	ok = textfile_read(path, FILE_MAX, TEXTFILE_NORMALIZE, &f) == 0 &&
	     identity_file_parse(f.text, ret);
	textfile_release(&f);
	return ok;
}

/* Returns 0 or an errno. */
static int set_aside(const char *dir, uint64_t id)
{
	char from[PATH_MAX], to[PATH_MAX];

	for (size_t i = 0; i < sizeof(shared_files) / sizeof(shared_files[0]); i++) {
		snprintf(from, sizeof(from), "%s/%s", dir, shared_files[i]);
		snprintf(to, sizeof(to), "%s/%s.cluster-%016" PRIx64, dir, shared_files[i], id);
		if (rename(from, to) < 0 && errno != ENOENT)
			return errno;
	}
	log_warning("state",
		"%s belongs to another cluster: its bans, server states, voters, members and "
		"certificates were set aside as *.cluster-%016" PRIx64,
		dir, id);
	return 0;
}

/* A higher stored epoch shows that the node has rejoined under a release before 0.3.0, which left
 * the file unchanged. */
static bool stays_removed(const struct cluster *cl, const struct identity_file *saved)
{
	uint64_t joined = cluster_identity_joined_ns(cl->conf->keys);

	return saved->left_epoch != 0 && (joined == saved->joined_ns || joined == 0) &&
	       cl->identity.previous_epoch <= saved->left_epoch;
}

/* A new name at a new address is a clone, whose original must stay. */
static void resume(struct cluster *cl, const struct identity_file *saved)
{
	struct cluster_identity *id = &cl->identity;

	if (!id->is_in_key_file) {
		id->file.cluster = saved->cluster;
		id->file.chosen_ms = saved->chosen_ms;
	}
	if (strcmp(saved->node, id->file.node) != 0) {
		if (addr_eq(&saved->addr, &id->file.addr))
			id->former_id = cluster_node_id(cl, saved->node);
	} else if (stays_removed(cl, saved)) {
		id->is_removed = id->is_silent = true;
		id->file.left_epoch = cluster_connectivity(cl).epoch;
		id->file.joined_ns = saved->joined_ns;
		cluster_leave(cl);
		log_warning("cluster", "this node has left the cluster and stays out: to add it "
				       "again, run `aegisctl rejoin` and restart aegislb");
	}
}

bool cluster_identity_open(struct cluster *cl)
{
	const char *dir = cl->setup.config->state_dir;
	struct cluster_identity *id = &cl->identity;
	struct identity_file *f = &id->file, saved;
	uint64_t derived = read_keys(cl, f);
	int error;

	if (!cluster_enabled(cl))
		return true;
	f->cluster = seal_ring_cluster(cluster_keys_ring(cl->keys));
	f->settings = hash_settings(cl->conf);
	f->addr = cl->conf->bind;
	snprintf(f->node, sizeof(f->node), "%s", cl->setup.config->node);
	id->is_in_key_file = f->cluster != 0;
	if (!load(dir, &saved)) {
		/* The directory is new, or a release before 0.3.0 wrote it. */
	} else if (identity_file_is_same_cluster(&saved, f)) {
		resume(cl, &saved);
	} else if ((error = set_aside(dir, saved.cluster)) != 0) {
		log_error("state",
			"state_dir %s belongs to another cluster, and its files cannot be renamed: "
			"%s; empty the directory",
			dir, strerror(error));
		return false;
	}
	if (f->cluster == 0) {
		f->cluster = derived;
		f->chosen_ms = log_wall_us() / 1000;
	}
	/* The new cluster's state must never be on disk under the old identity. */
	if (store_write_now(dir, file_name, identity_file_format(f, id->text)) != 0)
		id->text[0] = '\0';
	return true;
}

/* --- while running --- */

void cluster_identity_save(struct cluster *cl)
{
	struct cluster_identity *id = &cl->identity;
	char text[IDENTITY_TEXT_SIZE];

	if (id->file.cluster == 0)
		return;
	read_keys(cl, &id->file);
	if (id->file.left_epoch && id->file.left_epoch < cluster_connectivity(cl).epoch)
		id->file.left_epoch = cluster_connectivity(cl).epoch;
	identity_file_format(&id->file, text);
	if (strcmp(text, id->text) == 0 && store_error(cl->setup.store, file_name) == 0)
		return;
	memcpy(id->text, text, strlen(text) + 1);
	store_write(cl->setup.store, file_name, strdup(text));
}

void cluster_identity_configure(struct cluster *cl, const struct config_cluster *conf)
{
	cl->identity.file.settings = hash_settings(conf);
}

/* Nodes that chose their ids on either side of a key rotation adopt the oldest. */
static void agree(struct cluster *cl)
{
	struct identity_file *f = &cl->identity.file;
	uint8_t value[RECORD_BYTES];
	struct wire_writer w = wire_write(value, sizeof(value));
	struct gossip_member m;

	for (size_t i = 0; !cl->identity.is_in_key_file && gossip_member_at(cl->gossip, i, &m);
		i++) {
		struct wire_reader r = wire_read(cluster_record(cl, m.id, CLUSTER_RECORD_IDENTITY));
		uint8_t version = wire_u8(&r);
		uint64_t id = wire_u64(&r), chosen_ms = wire_u64(&r);

		if (r.failed || version != RECORD_VERSION || id == 0 || chosen_ms > f->chosen_ms ||
			(chosen_ms == f->chosen_ms && id >= f->cluster))
			continue;
		f->cluster = id;
		f->chosen_ms = chosen_ms;
	}
	wire_put_u8(&w, RECORD_VERSION);
	wire_put_u64(&w, f->cluster);
	wire_put_u64(&w, f->chosen_ms);
	cluster_publish(cl, CLUSTER_RECORD_IDENTITY, span_of(value, sizeof(value)));
}

static const char *duplicate_of(const struct gossip_member *m, char buf[ADDR_TEXT_MAX])
{
	struct addr a = cluster_addr_from(&m->duplicate);

	return addr_format(&a, buf);
}

static void log_yield(struct cluster *cl)
{
	bool has_yielded = cluster_connectivity(cl).yielded;
	char text[ADDR_TEXT_MAX];
	struct gossip_member self;

	if (has_yielded == cl->identity.has_yielded || !gossip_find(cl->gossip, cl->id, &self))
		return;
	cl->identity.has_yielded = has_yielded;
	if (has_yielded)
		log_error("cluster", "%s is already a member at %s: this node stays out", self.name,
			duplicate_of(&self, text));
	else
		log_notice("cluster", "%s is no longer reported at %s: joining in its place",
			self.name, duplicate_of(&self, text));
}

void cluster_identity_tick(struct cluster *cl)
{
	struct cluster_identity *id = &cl->identity;
	struct gossip_member self;

	if (id->former_id && gossip_find(cl->gossip, cl->id, &self))
		cluster_removal_record(cl, id->former_id, self.epoch, &self.addr);
	id->former_id = 0;
	agree(cl);
	log_yield(cl);
	cluster_removal_tick(cl);
	cluster_identity_save(cl);
}

/* --- interface --- */

uint64_t cluster_identity(const struct cluster *cl)
{
	return cl->identity.file.cluster;
}

bool cluster_is_outside(const struct cluster *cl)
{
	return cl->identity.is_removed || cluster_connectivity(cl).yielded;
}

void cluster_remove_self(struct cluster *cl)
{
	uint64_t stored = cl->files.marks.epoch;

	cl->identity.is_removed = true;
	cl->identity.file.left_epoch = stored ? stored : 1; /* an upgrade raises only the file's */
	cl->identity.file.joined_ns = cl->files.marks.joined_ns;
	cluster_identity_tick(cl);
}

bool cluster_allow_rejoin(struct cluster *cl)
{
	cl->identity.file.left_epoch = 0;
	cluster_identity_save(cl);
	return cluster_connectivity(cl).left;
}

PROBLEM_KIND(duplicate_node, PROBLEM_WARNING,
	"Two running nodes have [the same name](cluster.md#cloning-a-node). Critical on the one "
	"that stays out.",
	"Rename or stop one.");
PROBLEM_KIND(left_cluster, PROBLEM_NOTICE,
	"This node was [removed](cluster.md#removing-a-node) by `leave`.",
	"To undo that, run `rejoin` and restart.");

static void report_duplicate(const struct gossip_member *m, bool has_yielded, struct problems *list)
{
	struct problem stays_out = problem_duplicate_node;
	struct addr addr = cluster_addr_from(&m->addr);
	char own[ADDR_TEXT_MAX], other[ADDR_TEXT_MAX];

	stays_out.severity = PROBLEM_CRITICAL;
	stays_out.affects = "*";
	if (has_yielded)
		problems_add(list, &stays_out, m->name,
			"a node of this name is a member at %s, so this one stays out: give it "
			"another name, or stop the other one; then restart it",
			duplicate_of(m, other));
	else if (m->has_duplicate)
		problems_add(list, &problem_duplicate_node, m->name,
			"a second node at %s has this name, and is refused while the member at %s "
			"is alive: rename or stop it",
			duplicate_of(m, other), addr_format(&addr, own));
}

void cluster_report_identity(const struct cluster *cl, struct problems *list)
{
	struct gossip_member m;

	if (cl->identity.is_removed)
		problems_add(list, &problem_left_cluster, NULL,
			"this node has left the cluster: to add it again, %srestart aegislb",
			cl->identity.file.left_epoch ? "run `aegisctl rejoin` and " : "");
	for (size_t i = 0; gossip_member_at(cl->gossip, i, &m); i++)
		report_duplicate(&m, m.self && cluster_connectivity(cl).yielded, list);
}
