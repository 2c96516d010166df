#include "config-build.h"

#include "config/shared/source.h"

#include "config/access/removed_rules.h"
#include "config/advice/advice.h"
#include "config/lease.h"
#include "config/reader/parse.h"
#include "config/shared/local_keys.h"
#include "config/shared/merge.h"
#include "config/shared/migrate.h"
#include "paths/guarded.h"
#include "revision/sources.h"
#include "seal/ring.h"

#include <errno.h>
#include <pwd.h>
#include <sodium.h>
#include <string.h>

#define SERVICE_USER "aegislb"

enum { WHY_SIZE = PATH_MAX + 256 };

/* Takes the reference to `text`, which may be NULL after an error. */
static bool parse_again(struct config_reader *r, struct config_shared_source *s,
	struct config_text *text, config_t *parsed)
{
	if (!text)
		return false;
	config_text_free(*s->text);
	r->text = *s->text = text;
	config_parsed_release(parsed);
	*parsed = (config_t){0};
	return config_parse(text, parsed, r->errors);
}

/* --- the keys --- */

void config_read_shared(struct config_reader *r, const config_setting_t *s, void *to)
{
	const struct config_shared *shared = *(const struct config_shared **)to;

	/* The printed file has the revision's settings, so it must not load them again. */
	config_note(r, s)->is_dropped = shared->bytes.n > 0;
}

const char *config_show_shared(const void *member, char buf[CONFIG_SHOW_MAX])
{
	const struct config_shared *shared = *(const struct config_shared *const *)member;

	(void)buf;
	return shared ? shared->name : NULL;
}

/* The value is not quoted, because it may be the secret half by mistake. */
void config_read_admin_key(struct config_reader *r, const config_setting_t *s, void *to)
{
	const char *text = config_setting_get_string(s);

	if (!text || sodium_init() < 0 || !admin_public_parse(text, to))
		config_error_as(r, CONFIG_ERROR, s, config_example(r, s, NULL),
			"is incomplete or mistyped; expected a public key \"admin1-...\", as "
			"\"aegisctl cluster admin-key list\" prints it");
}

const struct revision_file *config_shared_file(struct config_reader *r, const config_setting_t *s)
{
	const char *path = config_setting_get_string(s);
	const struct revision_file *file = path ? config_text_attachment(r->text, path) : NULL;

	if (!file)
		config_error_found(r, s,
			"a path in one pair of quotes and without variables, so that the file "
			"becomes part of the revision");
	return file;
}

/* --- cluster.conf --- */

/* `aegisctl cluster` gives the keys to the service's account if that exists. */
static const char *default_user(struct config_reader *r, const config_t *parsed)
{
	const config_setting_t *cluster = config_lookup(parsed, "cluster");
	const char *file = cluster ? config_place_of(r, cluster).file : "";
	const char *slash = strrchr(file, '/');
	const struct passwd *user;
	struct stat key;

	if (r->running)
		return r->running->user ? arena_strdup(r->arena, r->running->user) : NULL;
	user = slash && !r->is_survey ? getpwnam(SERVICE_USER) : NULL;
	if (!user ||
		stat(arena_printf(r->scratch, "%.*s/cluster.key", (int)(slash - file), file), &key))
		return NULL;
	return key.st_uid == user->pw_uid ? SERVICE_USER : NULL;
}

bool config_shared_begin(struct config_reader *r, struct config_shared_source *s, config_t *parsed)
{
	const config_setting_t *key = config_lookup(parsed, "shared");
	const char *name = config_setting_get_string(key);
	struct config_shared *shared = arena_alloc(r->arena, sizeof(*shared));
	char dir[PATH_MAX];

	if (!name || !revision_is_name(name)) {
		config_error_found(r, key, "a name: up to 32 letters, digits, '-', '_' and '.'");
		return false;
	}
	*shared = (struct config_shared){.name = arena_strdup(r->arena, name),
		.is_waiting = s->is_waiting,
		.problem = s->problem ? arena_strdup(r->arena, s->problem) : NULL};
	r->config->shared = shared;
	if (!config_lookup(parsed, "cluster")) {
		if (!config_find_cluster_dir(r->config->file, dir)) {
			config_error(r, key,
				"needs a cluster; run \"aegisctl cluster init\" or \"aegisctl "
				"cluster join\" first");
			return false;
		}
		name = arena_printf(r->scratch, "%s/cluster.conf", dir);
		if (!parse_again(r, s, config_text_include(*s->text, name, r->errors), parsed))
			return false;
		if (!config_lookup(parsed, "cluster")) {
			config_error(r, config_lookup(parsed, "shared"),
				"needs a cluster group, but %s has none", name);
			return false;
		}
	}
	if (config_text_main(*s->text) != *s->text && !config_lookup(parsed, "user"))
		r->config->user = default_user(r, parsed);
	return true;
}

/* --- the revision --- */

/* Reads the settings that say where the revision is, and whom to trust. */
static bool read_trust(struct config_reader *r, const config_t *parsed, struct config *ret)
{
	static const struct config_key admin_keys = CONFIG_KEY_ADMIN_KEYS;
	const config_setting_t *s;

	*ret = (struct config){.state_dir = r->config->state_dir, .user = r->config->user};
	config_lookup_string(parsed, "user", &ret->user);
	if ((s = config_lookup(parsed, "state_dir")))
		config_read_path(r, s, PATH_MAX - 1, "a directory", &ret->state_dir);
	if ((s = config_lookup(parsed, "cluster.tls_keys")))
		config_read_path(r, s, PATH_MAX - 1, "a key file", &ret->cluster.tls_keys.path);
	if ((s = config_lookup(parsed, "cluster.admin_keys")))
		config_read_key(r, s, &admin_keys, &ret->cluster);
	if (ret->cluster.n_admin_keys == 0)
		config_warning(r, config_lookup(parsed, "shared"),
			"cluster.admin_keys is empty, so this node accepts no revision; see "
			"\"aegisctl cluster admin-key\"");
	return r->errors->n_errors == 0;
}

/* Returns NULL or an error, which `why` may hold. */
static const char *open_revision(struct config_shared_source *s, const char *key_file, char *why)
{
	const char *error = revision_open(s->revision, NULL, 0, &s->content);
	struct revision_key keys[SEAL_KEYS_MAX];
	struct seal_ring *ring;
	int n;

	if (error != revision_no_key)
		return error;
	if (!key_file)
		return "is encrypted for nodes that terminate TLS, but this node has no "
		       "cluster.tls_keys; give it tls.key or another `shared` name, or apply with "
		       "--unencrypted";
	n = snprintf(why, WHY_SIZE, "cannot be decrypted: ");
	ring = seal_ring_load(key_file, why + n, WHY_SIZE - (size_t)n);
	if (!ring)
		return why;
	for (size_t i = 0; i < seal_ring_count(ring); i++)
		keys[i] = revision_key_derive(seal_ring_key(ring, seal_ring_id(ring, i)));
	error = revision_open(s->revision, keys, seal_ring_count(ring), &s->content);
	sodium_memzero(keys, sizeof(keys));
	seal_ring_free(ring);
	return error != revision_no_key ? error
					: "is encrypted with a key that is not in this node's "
					  "cluster.tls_keys; apply it again on a node that has the "
					  "current tls.key";
}

/* Returns NULL or an error that continues "the revision ...". */
static const char *verify(
	struct config_reader *r, struct config_shared_source *s, const struct config_cluster *trust)
{
	char signer[ADMIN_PUBLIC_TEXT_SIZE];

	if (strcmp(s->revision->header.name, r->config->shared->name) != 0)
		return "belongs to another shared configuration";
	admin_public_format(&s->revision->signer, signer);
	if (!admin_public_is_in(&s->revision->signer, trust->admin_keys, trust->n_admin_keys))
		return arena_printf(r->scratch,
			"is signed with %s, which is not in cluster.admin_keys; %s", signer,
			s->from == REVISION_FROM_CALLER
				? "add it with \"aegisctl cluster admin-key add\" and reload"
				: "before you remove that key, apply again with another one "
				  "(--sign-again)");
	return open_revision(s, trust->tls_keys.path, arena_alloc(r->scratch, WHY_SIZE));
}

/* Leaves s->revision NULL if there is none for this name. Returns false after an error. */
static bool fetch(
	struct config_reader *r, struct config_shared_source *s, const struct config *trust)
{
	struct config_place at = {.file = r->config->file, .is_shared = true};
	const char *error = NULL;
	int failure = 0;

	if (s->from == REVISION_FROM_STATE_DIR) {
		at.file = arena_printf(r->scratch, "%s/" CONFIG_SHARED_FILE, trust->state_dir);
		failure = guarded_read_state(at.file, trust->user, REVISION_SAVED_MAX, &s->stored);
		s->bytes = span_of(s->stored.text, s->stored.size);
	}
	if (failure == ENOENT || (s->from != REVISION_FROM_STATE_DIR && s->bytes.n == 0))
		return true;
	if (failure)
		error = arena_printf(r->scratch, "cannot be read: %s",
			textfile_error(failure, "it is too large"));
	else if (sodium_init() < 0)
		error = "cannot be read: cannot initialise libsodium";
	else
		error = revision_decode_saved(s->bytes, &s->revision);
	if (!error && s->from != REVISION_FROM_CALLER &&
		strcmp(s->revision->header.name, r->config->shared->name) != 0) {
		revision_free(s->revision);
		s->revision = NULL;
	} else if (!error) {
		error = verify(r, s, &trust->cluster);
	}
	if (error)
		config_errors_add(r->errors, CONFIG_ERROR, at, "the revision of %s %s",
			r->config->shared->name, error);
	return !error;
}

/* A load for discovered services reads no file again. A new revision's check leaves the warning to the next reload. */
static const char *find_unapplied(struct config_reader *r, const struct config_shared_source *s)
{
	const char *known = r->certs && r->running->shared ? r->running->shared->unapplied : NULL;
	char buf[SOURCES_PATH_SIZE];
	const char *path = r->lease ? r->lease->unapplied : buf;

	if (r->certs)
		return known ? arena_strdup(r->arena, known) : NULL;
	if (r->lease ? !path[0] : !sources_find_changed(s->revision, &s->content, buf))
		return NULL;
	if (s->from != REVISION_FROM_CALLER)
		config_errors_add(r->errors, CONFIG_WARNING_UNLISTED,
			(struct config_place){.file = r->config->file}, "%s " SOURCES_CHANGED_TEXT,
			path);
	return arena_strdup(r->arena, path);
}

static void describe(struct config_reader *r, const struct config_shared_source *s)
{
	struct config_shared *shared = arena_alloc(r->arena, sizeof(*shared));
	const struct revision *rev = s->revision;

	*shared = (struct config_shared){.name = r->config->shared->name,
		.header = rev->header,
		.id = rev->id,
		.is_encrypted = rev->is_encrypted,
		.unapplied = find_unapplied(r, s)};
	shared->saved =
		revision_save(rev, &s->content, arena_alloc(r->arena, revision_saved_size(rev)));
	shared->bytes = span_of(span_end(shared->saved) - rev->bytes.n, rev->bytes.n);
	r->config->shared = shared;
}

/* A node must still load a revision that it has accepted after its own file has changed. */
static bool is_new(const struct config_reader *r, const struct config_shared_source *s)
{
	const struct config_shared *running = r->running ? r->running->shared : NULL;

	return s->from == REVISION_FROM_CALLER && running &&
	       s->revision->header.number > running->header.number;
}

static bool merge(struct config_reader *r, struct config_shared_source *s, config_t *parsed)
{
	const char *name = s->content.files[0].path;

	describe(r, s);
	/* The author of a new revision has the file. Elsewhere, no file of that name may exist. */
	if (s->from != REVISION_FROM_CALLER)
		name = arena_printf(
			r->scratch, "%s (shared revision %u)", name, s->revision->header.number);
	if (!parse_again(
		    r, s, config_text_add_shared(*s->text, name, &s->content, r->errors), parsed))
		return false;
	/* Only the check of an apply has an author who can correct the revision. */
	r->is_accepted = s->from != REVISION_FROM_CALLER || r->must_serve;
	if (r->is_accepted)
		config_migrate_keys(r, config_root_setting(parsed));
	return config_shared_drop_local_keys(r, config_root_setting(parsed), is_new(r, s)) &&
	       config_shared_merge(r, config_root_setting(parsed));
}

bool config_shared_add_revision(
	struct config_reader *r, struct config_shared_source *s, config_t *parsed)
{
	struct config trust;

	if (!read_trust(r, parsed, &trust) || !fetch(r, s, &trust) ||
		(s->revision && !merge(r, s, parsed)))
		return false;
	if (s->is_waiting)
		config_shared_keep_node_settings(config_root_setting(parsed));
	if (r->config->user) {
		config_setting_t *user =
			config_add(config_root_setting(parsed), "user", CONFIG_TYPE_STRING);

		config_setting_set_string(user, r->config->user);
	}
	return true;
}

struct loss_search {
	const struct config *running;
	struct config *next;
	struct arena *scratch;
};

static void find_losses(void *arg)
{
	struct loss_search *s = arg;
	struct config_shared *shared = arena_alloc(s->next->arena, sizeof(*shared));

	*shared = *s->next->shared;
	shared->losses = removed_rules_find(s->running, s->next, s->next->arena, s->scratch);
	s->next->shared = shared;
}

bool config_shared_find_losses(struct config *next, const struct config *running)
{
	struct loss_search s = {running, next, NULL};
	bool ok;

	if (!next->shared || !running->shared ||
		next->shared->header.number <= running->shared->header.number)
		return true;
	s.scratch = arena_try_new();
	ok = s.scratch && arena_try_both(next->arena, s.scratch, find_losses, &s);
	arena_free(s.scratch);
	return ok;
}

void config_shared_source_release(struct config_shared_source *s)
{
	textfile_release(&s->stored);
	revision_free(s->revision);
	revision_content_release(&s->content);
	s->revision = NULL;
}
