#include "config-build.h"

#include "ctl/cluster/admin_keys.h"

#include "base/textfile.h"
#include "ctl/cluster/effective.h"
#include "ctl/cluster/files.h"
#include "ctl/cluster/own_file.h"
#include "paths/guarded.h"

#include <errno.h>
#include <limits.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <sysexits.h>
#include <unistd.h>

enum { CONF_MAX = 1 << 20 };

/* --- key files --- */

void admin_key_generate_for(const struct seal_ring *tls_keys, struct admin_key *ret)
{
	admin_key_generate(ret);
	ret->has_revision_key = tls_keys != NULL;
	if (tls_keys)
		ret->revision_key =
			revision_key_derive(seal_ring_key(tls_keys, seal_ring_active(tls_keys)));
}

bool admin_key_load(const char *path, struct admin_key *ret)
{
	struct textfile file;
	int error = textfile_read(path, SEAL_FILE_MAX, TEXTFILE_STREAM, &file);
	const char *why = error ? textfile_error(error, "it is too large")
				: admin_key_parse(span_of(file.text, file.size), ret);

	if (!why && S_ISREG(file.stat.st_mode) && (file.stat.st_mode & 077))
		why = "other users have access to it; run chmod 0600 on it";
	textfile_release(&file);
	if (why)
		fprintf(stderr, "aegisctl: cannot use the admin key %s: %s%s\n", path, why,
			error == EACCES	  ? "; run this command as root"
			: error == ENOENT ? "; use the machine that ran \"aegisctl cluster init\" "
					    "or --key FILE, "
					    "or add a key with \"aegisctl cluster admin-key new\""
					  : "");
	return !why;
}

size_t admin_load_revision_keys(const char *path, struct revision_key ret[SEAL_KEYS_MAX])
{
	char why[256];
	struct seal_ring *ring = seal_ring_load(path, why, sizeof(why));
	size_t n = ring ? seal_ring_count(ring) : 0;

	for (size_t i = 0, standby = 1; i < n; i++) {
		uint32_t id = seal_ring_id(ring, i);

		ret[id == seal_ring_active(ring) ? 0 : standby++] =
			revision_key_derive(seal_ring_key(ring, id));
	}
	seal_ring_free(ring);
	return n;
}

/* --- cluster.conf --- */

struct conf {
	char path[PATH_MAX];
	struct textfile file;
	struct admin_list list;
};

/* Returns an errno. The caller releases ret->file. */
static int read_conf(const char *dir, struct conf *ret)
{
	int error;

	snprintf(ret->path, sizeof(ret->path), "%s/cluster.conf", dir);
	error = textfile_read(ret->path, CONF_MAX, 0, &ret->file);
	/* The daemon also accepts a file whose lines all end in a bare CR. */
	if (!error && !strchr(ret->file.text, '\n'))
		for (char *p = ret->file.text; (p = strchr(p, '\r'));)
			*p = '\n';
	admin_list_read(span_of(ret->file.text, error ? 0 : ret->file.size), &ret->list);
	return error;
}

bool admin_keys_exclude(const char *dir, const struct admin_public *key)
{
	struct conf conf = {0};

	read_conf(dir, &conf);
	textfile_release(&conf.file);
	return conf.list.n > 0 && !admin_public_is_in(key, conf.list.keys, conf.list.n);
}

static bool write_conf(const struct conf *c)
{
	char setting[ADMIN_LIST_TEXT_SIZE], *text = NULL;
	struct span old = c->list.setting;
	bool ok;

	admin_list_format(&c->list, setting);
	if (!old.p) {
		printf("Found no cluster group in %s. In this node's cluster group, add to the "
		       "list:\n"
		       "    %s;\n",
			c->path, setting);
		return true;
	}
	if (asprintf(&text, "%.*s%s%s%s%s", (int)((const char *)old.p - c->file.text), c->file.text,
		    old.n > 0 ? "" : "    ", setting, old.n > 0 ? "" : ";\n",
		    (const char *)old.p + old.n) < 0)
		return false;
	ok = cluster_files_replace(c->path, text, &c->file.stat);
	free(text);
	if (ok)
		printf("Updated %s. Run \"aegisctl reload\" on this node.\n", c->path);
	return ok;
}

/* --- the commands --- */

static bool has_room(const struct conf *c)
{
	if (c->list.n == ADMIN_KEYS_MAX)
		fprintf(stderr, "aegisctl: %s has %d admin keys, which is the limit; remove one\n",
			c->path, ADMIN_KEYS_MAX);
	return c->list.n < ADMIN_KEYS_MAX;
}

static bool run_add(struct conf *c, const struct admin_public *key)
{
	if (admin_public_is_in(key, c->list.keys, c->list.n)) {
		printf("%s already has this key.\n", c->path);
		return true;
	}
	if (!has_room(c))
		return false;
	c->list.keys[c->list.n++] = *key;
	return write_conf(c);
}

/* Finds the key that signed the revision which the node loads at its next start. */
static bool find_stored_signer(const char *file, struct admin_public *ret)
{
	const char *slash = strrchr(file, '/'), *state_dir;
	char name[REVISION_NAME_SIZE];
	struct textfile stored = {0};
	struct effective settings;
	struct revision *r = NULL;
	struct arena *a;
	bool is_found;

	if (!own_file_shared_name(file, name))
		return false;
	a = arena_new();
	effective_use_environment(slash ? arena_printf(a, "%.*s", (int)(slash - file), file) : ".");
	state_dir =
		effective_load(a, file, &settings) ? effective_find(&settings, "state_dir") : NULL;
	is_found = state_dir &&
		   guarded_read_state(arena_printf(a, "%s/shared.revision", state_dir),
			   effective_find(&settings, "user"), REVISION_SAVED_MAX, &stored) == 0 &&
		   !revision_decode_saved(span_of(stored.text, stored.size), &r) &&
		   text_eq(r->header.name, name);
	if (is_found)
		*ret = r->signer;
	revision_free(r);
	textfile_release(&stored);
	arena_free(a);
	return is_found;
}

static bool run_remove(struct conf *c, const char *file, const struct admin_public *key)
{
	struct admin_public signer;
	bool knows_signer;
	size_t kept = 0;

	for (size_t i = 0; i < c->list.n; i++)
		if (!admin_public_is_in(key, &c->list.keys[i], 1))
			c->list.keys[kept++] = c->list.keys[i];
	if (kept == c->list.n) {
		fprintf(stderr, "aegisctl: %s does not have this key\n", c->path);
		return false;
	}
	knows_signer = find_stored_signer(file, &signer);
	if (knows_signer && admin_public_is_in(key, &signer, 1)) {
		fputs("aegisctl: this key signed the revision that this node runs, so the node "
		      "would lose its sites at its next start. Nothing changed.\n"
		      "On a machine with another admin key, run\n"
		      "  aegisctl apply --sign-again\n"
		      "and then repeat this command. Until then, the key stays valid.\n",
			stderr);
		return false;
	}
	c->list.n = kept;
	if (!write_conf(c))
		return false;
	if (!knows_signer)
		puts("The reload fails if this key signed the active revision. In that case, run\n"
		     "\"aegisctl apply --sign-again FILE\" with another key before the node "
		     "restarts.");
	return true;
}

static bool run_new(struct conf *c, const char *dir)
{
	char path[PATH_MAX], text[ADMIN_PUBLIC_TEXT_SIZE], why[256];
	struct seal_ring *tls_keys;
	struct admin_public public;
	struct admin_key key;
	bool ok;

	snprintf(path, sizeof(path), "%s/tls.key", dir);
	tls_keys = seal_ring_load(path, why, sizeof(why));
	admin_key_generate_for(tls_keys, &key);
	seal_ring_free(tls_keys);
	public = key.public;
	ok = has_room(c) && cluster_files_write_admin_key(dir, &key);
	sodium_memzero(&key, sizeof(key));
	if (!ok)
		return false;
	printf("Wrote %s/" ADMIN_KEY_FILE ".\n", dir);
	ok = run_add(c, &public);
	printf("\nOn every other node, run:\naegisctl cluster admin-key add %s && aegisctl "
	       "reload\n",
		admin_public_format(&public, text));
	return ok;
}

static void run_list(const struct conf *c, const char *dir)
{
	char path[PATH_MAX], text[ADMIN_PUBLIC_TEXT_SIZE];
	struct admin_key own;
	bool has_own;

	snprintf(path, sizeof(path), "%s/" ADMIN_KEY_FILE, dir);
	has_own = access(path, R_OK) == 0 && admin_key_load(path, &own);
	for (size_t i = 0; i < c->list.n; i++)
		printf("%s%s\n", admin_public_format(&c->list.keys[i], text),
			has_own && admin_public_is_in(&own.public, &c->list.keys[i], 1)
				? "  (this machine's admin.key)"
				: "");
	if (has_own && !admin_public_is_in(&own.public, c->list.keys, c->list.n))
		printf("%s  (this machine's admin.key; not in cluster.conf)\n",
			admin_public_format(&own.public, text));
	else if (c->list.n == 0)
		printf("%s has no admin keys.\n", c->path);
	sodium_memzero(&own, sizeof(own));
}

int admin_keys_command(const char *dir, const char *file, const char *verb, const char *key)
{
	bool is_new = strcmp(verb, "new") == 0, is_add = strcmp(verb, "add") == 0, ok = true;
	bool needs_key = is_add || strcmp(verb, "remove") == 0;
	struct admin_public public = {0};
	struct conf conf = {0};
	int error;

	if (needs_key ? !key : key || !(is_new || strcmp(verb, "list") == 0)) {
		fputs("aegisctl: expected \"cluster admin-key\" and then new, list, add KEY or "
		      "remove KEY\n",
			stderr);
		return EX_USAGE;
	}
	if (needs_key && !admin_public_parse(key, &public)) {
		fputs("aegisctl: the key is incomplete or mistyped; expected a public key "
		      "admin1-..., "
		      "as \"aegisctl cluster admin-key list\" prints it\n",
			stderr);
		return EXIT_FAILURE;
	}
	/* A cluster that was set up by hand has no cluster.conf. */
	error = read_conf(dir, &conf);
	if (error && (error != ENOENT || needs_key)) {
		fprintf(stderr, "aegisctl: cannot read %s: %s%s\n", conf.path,
			textfile_error(error, "it is too large"),
			error == ENOENT
				? "; use --dir, or edit cluster.admin_keys in this node's file"
				: "");
		ok = false;
	} else if (needs_key) {
		ok = is_add ? run_add(&conf, &public) : run_remove(&conf, file, &public);
	} else if (is_new) {
		ok = run_new(&conf, dir);
	} else {
		run_list(&conf, dir);
	}
	textfile_release(&conf.file);
	return ok ? EXIT_SUCCESS : EXIT_FAILURE;
}
