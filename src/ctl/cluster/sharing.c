/* The keys and the revision have no effect until the node's own file says `shared`. They are therefore
 * written first, the daemon loads them with a draft of that file, and one rename makes the change. */
#include "config-build.h"

#include "ctl/cluster/sharing.h"

#include "base/textfile.h"
#include "ctl/cluster/admin_keys.h"
#include "ctl/cluster/files.h"
#include "ctl/cluster/first_revision.h"
#include "ctl/cluster/local_sites.h"
#include "ctl/cluster/needs.h"
#include "ctl/cluster/own_file.h"
#include "ctl/cluster/places.h"
#include "ctl/cluster/split.h"
#include "ctl/shared/draft.h"
#include "ctl/shared/unapplied.h"
#include "ctl/shared/written.h"
#include "net/local_addr.h"
#include "paths/guarded.h"
#include "paths/paths.h"
#include "paths/rights.h"

#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/file.h>
#include <unistd.h>

/* Has the token while the command runs. After a crash, the next run completes the same set of keys. */
#define PENDING_FILE "init.pending"

/* A step that an error undoes. */
struct change {
	const struct change *previous;
	const char *path;  /* a file or directory that did not exist */
	const char *moved; /* if not NULL, the file was renamed from here */
	bool is_by_daemon; /* it was made with the permissions of the daemon's user */
};

struct sharing {
	struct arena *arena;
	const char *file, *folder, *dir; /* absolute; `folder` has `file`, and ends in a slash */
	const char *name, *state_dir, *copy;
	struct textfile old;
	struct effective before, after;
	struct file_access daemon; /* of the files that only the daemon may read */
	struct textbuf local;	   /* the settings that stay in the node's own file */
	struct revision_content content;
	const struct change *changes; /* the latest first */
	bool replaces_conf; /* the cluster.conf of an earlier `init` has other addresses */
	bool acts_as_daemon;
};

static bool exists(const char *path)
{
	struct stat st;

	return lstat(path, &st) == 0;
}

static const char *in_dir(const struct sharing *s, const char *name)
{
	return arena_printf(s->arena, "%s/%s", s->dir, name);
}

/* --- changes that can be undone --- */

static void record(struct sharing *s, const char *path, const char *moved)
{
	struct change *c = arena_alloc(s->arena, sizeof(*c));

	*c = (struct change){s->changes, path, moved, s->acts_as_daemon};
	s->changes = c;
}

static void undo_change(const struct change *c)
{
	if ((c->moved ? rename(c->path, c->moved) : remove(c->path)) < 0 && errno != ENOENT)
		cluster_files_fail(c->moved ? "rename" : "remove", c->path, errno);
}

static void undo(const struct sharing *s)
{
	struct rights before;

	for (const struct change *c = s->changes; c; c = c->previous) {
		if (!c->is_by_daemon || rights_assume(s->daemon.owner, s->daemon.group, &before))
			undo_change(c);
		if (c->is_by_daemon)
			rights_restore(&before);
	}
}

static bool create(struct sharing *s, const char *path, struct span data, struct file_access access)
{
	if (!cluster_files_create(path, data, access))
		return false;
	record(s, path, NULL);
	return true;
}

static bool give(const char *path, struct file_access to)
{
	return geteuid() != 0 || lchown(path, to.owner, to.group) == 0 ||
	       cluster_files_fail("change the owner of", path, errno);
}

static bool make_dir(struct sharing *s, const char *path, struct file_access access)
{
	if (exists(path))
		return true;
	if (paths_is_user_default(path)
			? !paths_create_user_dir(path)
			: !guarded_make_dir(path, access.mode, access.owner, access.group))
		return cluster_files_fail("create", path, errno);
	record(s, path, NULL);
	return true;
}

static const char *unused_name(const struct sharing *s, const char *path)
{
	const char *first = arena_printf(s->arena, "%s.before-shared", path), *name = first;

	for (unsigned i = 2; exists(name); i++)
		name = arena_printf(s->arena, "%s.%u", first, i);
	return name;
}

static bool set_aside(struct sharing *s, const char *path)
{
	const char *aside = unused_name(s, path);

	if (rename(path, aside) < 0)
		return errno == ENOENT || cluster_files_fail("rename", path, errno);
	record(s, aside, path);
	return true;
}

/* --- the working configuration --- */

static void find_daemon_account(struct sharing *s)
{
	const char *user = effective_find(&s->before, "user");
	const char *group = effective_find(&s->before, "group");
	const struct passwd *account = user ? getpwnam(user) : NULL;
	const struct group *members = group ? getgrnam(group) : NULL;

	s->daemon = (struct file_access){0600, account ? account->pw_uid : geteuid(),
		members	  ? members->gr_gid
		: account ? account->pw_gid
			  : getegid()};
}

static bool is_in_cluster(const struct effective *e)
{
	for (size_t i = 0; i < e->n; i++)
		if (text_starts(e->all[i].path, "cluster."))
			return true;
	return false;
}

static bool read_old(struct sharing *s)
{
	int error = textfile_read(s->file, REVISION_CONTENT_MAX, 0, &s->old);
	char name[REVISION_NAME_SIZE];

	if (error)
		return cluster_files_fail("read", s->file, error);
	if (own_file_shared_name(s->file, name)) {
		unlink(in_dir(s, PENDING_FILE));
		fprintf(stderr, "aegisctl: %s already has shared = \"%s\". %s\n", s->file, name,
			exists(in_dir(s, "cluster.key")) ? "\"aegisctl cluster token --admin\" "
							   "prints the command for another machine."
							 : "Remove that line first.");
		return false;
	}
	effective_use_environment(s->folder);
	if (!effective_load(s->arena, s->file, &s->before)) {
		fprintf(stderr, "aegisctl: --shared needs a working configuration in %s\n",
			s->file);
		return false;
	}
	/* A member may know revisions of this name, so only `apply` can number a new one. */
	if (is_in_cluster(&s->before)) {
		fprintf(stderr,
			"aegisctl: %s already makes this machine a member of a cluster. If it is "
			"the only one, remove "
			"the cluster group or its @include, and repeat this command. Otherwise see "
			"\"Switching from "
			"separate files\" in the manual's shared-configuration.md.\n",
			s->file);
		return false;
	}
	s->state_dir = effective_find(&s->before, "state_dir");
	find_daemon_account(s);
	return s->state_dir != NULL;
}

/* Moves the local settings of a file to s->local, and returns the rest. */
static struct span shared_part(void *arg, struct span text)
{
	struct sharing *s = arg;
	struct textbuf shared = {0};
	char *copy;

	split_configuration(text, &s->local, &shared);
	s->local.failed |= shared.failed;
	copy = arena_alloc(s->arena, shared.len + 1);
	text = span_of(shared.len > 0 ? memcpy(copy, shared.buf, shared.len) : copy, shared.len);
	textbuf_release(&shared);
	return text;
}

static bool make_content(struct sharing *s)
{
	struct draft_sources sources = {
		.dir = s->folder, .is_main_unsaved = true, .filter = shared_part, .arg = s};
	struct revision_file file = {arena_printf(s->arena, "%s.conf", s->name),
		shared_part(s, span_of(s->old.text, s->old.size))};

	if (!draft_collect(s->arena, file, &sources, &s->content))
		return false;
	s->content = unapplied_record(s->arena, &s->content, NULL, &(struct revision_content){0});
	return !s->local.failed || cluster_files_fail("read", s->file, ENOMEM);
}

/* --- the cluster's files --- */

static void take_keys(struct token *all, const struct token *earlier)
{
	static const enum token_field keys[] = {TOKEN_KEYS, TOKEN_TLS_KEYS, TOKEN_ADMIN_KEY};

	for (size_t i = 0; i < sizeof(keys) / sizeof(keys[0]); i++)
		memcpy(all->fields[keys[i]], earlier->fields[keys[i]], TOKEN_FIELD_SIZE);
}

static bool read_pending(const struct sharing *s, struct token *ret)
{
	struct textfile f;
	bool ok = textfile_read(in_dir(s, PENDING_FILE), TOKEN_TEXT_SIZE, 0, &f) == 0 &&
		  !token_decode(f.text, ret);

	textfile_release(&f);
	return ok;
}

/* Keeps the keys of an `init` that was interrupted, or that lacked --shared. A cluster.conf from `join`
 * names another machine. */
static bool reuse_keys(struct sharing *s, struct token *all)
{
	static const enum token_field settings[] = {
		TOKEN_VIPS, TOKEN_PEERS, TOKEN_LAYOUT, TOKEN_PUBLIC};
	struct token *earlier = arena_alloc(s->arena, sizeof(*earlier));
	struct addr peer;

	if (read_pending(s, earlier)) {
		take_keys(all, earlier);
		return true;
	}
	if (!exists(in_dir(s, "cluster.conf")))
		return true;
	*earlier = (struct token){0};
	if (!exists(in_dir(s, ADMIN_KEY_FILE)) || !cluster_files_read(s->dir, earlier) ||
		!addr_parse_ip(earlier->fields[TOKEN_PEERS], &peer) ||
		!(addr_is_local(&peer) ||
			text_eq(earlier->fields[TOKEN_PEERS], earlier->fields[TOKEN_ADVERTISE]))) {
		fprintf(stderr,
			"aegisctl: %s has the files of another cluster. To make a new one, move "
			"cluster.conf and the "
			".key files away.\n",
			s->dir);
		return false;
	}
	if (!cluster_files_read_admin_key(s->dir, earlier))
		return false;
	for (size_t i = 0; i < sizeof(settings) / sizeof(settings[0]); i++)
		s->replaces_conf |=
			strcmp(earlier->fields[settings[i]], all->fields[settings[i]]) != 0;
	/* A forgotten --vip must not drop the earlier VIPs. */
	s->replaces_conf &= all->fields[TOKEN_VIPS][0] || !earlier->fields[TOKEN_VIPS][0];
	take_keys(all, earlier);
	return true;
}

static bool write_cluster_files(struct sharing *s, const struct token *all, const struct token *own)
{
	static const char *const names[] = {
		"cluster.key", "tls.key", "cluster.conf", ADMIN_KEY_FILE};
	enum { DAEMON_FILES = 2, FILES = 4 };
	const char *pending = in_dir(s, PENDING_FILE);
	bool is_new[FILES];

	if (!make_dir(s, s->dir, (struct file_access){0755, geteuid(), (gid_t)-1}) ||
		(!exists(pending) &&
			!create(s, pending,
				span_str(token_encode(all, arena_alloc(s->arena, TOKEN_TEXT_SIZE))),
				(struct file_access){0600, (uid_t)-1, (gid_t)-1})))
		return false;
	if (s->replaces_conf && !set_aside(s, in_dir(s, "cluster.conf")))
		return false;
	for (int i = 0; i < FILES; i++)
		is_new[i] = !exists(in_dir(s, names[i]));
	if (!cluster_files_write(s->dir, own))
		return false;
	for (int i = 0; i < FILES; i++)
		if (is_new[i])
			record(s, in_dir(s, names[i]), NULL);
	for (int i = 0; i < DAEMON_FILES; i++)
		if (exists(in_dir(s, names[i])) && !give(in_dir(s, names[i]), s->daemon))
			return false;
	return true;
}

/* --- the revision --- */

/* The revisions of an earlier cluster would outrank the first one of this cluster. */
static bool store(struct sharing *s, const char *name, struct span data)
{
	const char *path = arena_printf(s->arena, "%s/%s", s->state_dir, name);
	struct rights before;
	bool ok;

	if (geteuid() != 0 || s->daemon.owner == 0 || guarded_is_protected(s->state_dir, 0))
		return set_aside(s, path) && create(s, path, data, s->daemon);
	/* The daemon's user may be able to replace the directory with a link. */
	s->acts_as_daemon = true;
	ok = rights_assume(s->daemon.owner, s->daemon.group, &before)
		     ? set_aside(s, path) && create(s, path, data, s->daemon)
		     : cluster_files_fail("write", path, EPERM);
	rights_restore(&before);
	s->acts_as_daemon = false;
	return ok;
}

static bool store_revision(struct sharing *s, const struct token *own)
{
	struct first_revision r;

	return first_revision_make(s->arena, own, &s->content, &r) &&
	       make_dir(s, s->state_dir,
		       (struct file_access){0750, s->daemon.owner, s->daemon.group}) &&
	       store(s, "shared.history", r.history) && store(s, "shared.revision", r.saved);
}

/* --- the node's own file --- */

/* The draft is beside the file, so that relative paths mean the same. */
static bool prove(struct sharing *s, const char *text)
{
	const char *draft =
		arena_printf(s->arena, "%s.%s.new", s->folder, s->file + strlen(s->folder));
	const char *difference;
	bool is_loaded;

	unlink(draft);
	if (!cluster_files_create(
		    draft, span_str(text), (struct file_access){0600, (uid_t)-1, (gid_t)-1}))
		return false;
	is_loaded = effective_load(s->arena, draft, &s->after);
	unlink(draft);
	if (!is_loaded) {
		fprintf(stderr, "aegisctl: %s does not load as a shared configuration\n", s->file);
		return false;
	}
	difference = effective_difference(&s->before, &s->after);
	if (difference)
		fprintf(stderr,
			"aegisctl: %s would change in a shared configuration; if it has a relative "
			"path, write an "
			"absolute one\n",
			difference);
	return !difference;
}

static bool replace_file(struct sharing *s)
{
	struct file_access access = {
		s->old.stat.st_mode & 0777, s->old.stat.st_uid, s->old.stat.st_gid};
	struct textbuf text = {0};
	bool ok;

	own_file_put_head(&text, s->dir, s->name);
	textbuf_str(&text, s->local.len > 0 ? "\n" : "");
	textbuf_terminated(&text, span_of(s->local.buf, s->local.len));
	s->copy = unused_name(s, s->file);
	ok = (!text.failed || cluster_files_fail("write", s->file, ENOMEM)) && prove(s, text.buf) &&
	     create(s, s->copy, span_of(s->old.text, s->old.size), access) &&
	     cluster_files_replace(s->file, text.buf, &s->old.stat);
	textbuf_release(&text);
	return ok;
}

static void report_sites(const struct sharing *s, struct token *all)
{
	bool has_places = all->fields[TOKEN_LAYOUT][0];

	if (has_places) {
		local_sites_put_hosts(&s->after, all);
		places_print_init(all, s->dir);
	}
	if (has_places && !all->fields[TOKEN_PUBLIC][0])
		local_sites_print_private(&s->after, all);
	else
		local_sites_print(&s->after);
}

static void report(const struct sharing *s)
{
	printf("This machine's configuration is now revision 1 of \"%s\". Change it with "
	       "\"aegisctl edit\".\n"
	       "%s keeps only this node's own settings. The old file is %s.\n"
	       "The cluster's settings and keys are in %s.\n",
		s->name, s->file, s->copy, s->dir);
	for (size_t i = 1, n = 0; i < s->content.n_files; i++) {
		const char *path = written_path(&s->content, i);

		if (path && n++ == 0)
			puts("The revision has its own copy of each file below, so a reload no "
			     "longer reads it. To change one:");
		if (path && draft_is_users_file(s->content.files[0].data, path))
			printf("  aegisctl users add|remove NAME %s\n", path);
		else if (path)
			printf("  aegisctl edit %s %s\n", s->name, path);
	}
	for (const struct change *c = s->changes; c; c = c->previous)
		if (c->moved)
			printf("An earlier %s is kept as %s.\n", strrchr(c->moved, '/') + 1,
				c->path);
	needs_print(&s->after, s->content.files[0].data);
}

static bool convert(struct sharing *s, bool keeps_tls_keys, struct token *all)
{
	struct token *own = arena_alloc(s->arena, sizeof(*own));

	if (!read_old(s) || !make_content(s) || !reuse_keys(s, all))
		return false;
	*own = *all;
	if (!keeps_tls_keys)
		own->fields[TOKEN_TLS_KEYS][0] = '\0';
	return write_cluster_files(s, all, own) && store_revision(s, own) && replace_file(s);
}

/* Does not follow links, because paths are relative to the name by which the daemon opens the file. */
static const char *absolute(struct arena *a, const char *path)
{
	char cwd[PATH_MAX];

	if (path[0] == '/' || !getcwd(cwd, sizeof(cwd)))
		return path;
	return arena_printf(a, "%s/%s", cwd[1] ? cwd : "", path);
}

/* Returns a descriptor that keeps a second `init` from undoing this one's files, or -1. */
static int lock_folder(const struct sharing *s)
{
	int fd = open(s->folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

	if (fd < 0) {
		cluster_files_fail("read", s->file, errno);
	} else if (flock(fd, LOCK_EX | LOCK_NB) < 0 && errno == EWOULDBLOCK) {
		fprintf(stderr, "aegisctl: another command is changing %s\n", s->file);
		close(fd);
		return -1;
	}
	return fd;
}

bool sharing_begin(const char *file, const char *dir, bool keeps_tls_keys, struct token *all)
{
	struct sharing s = {.arena = arena_new(), .name = all->fields[TOKEN_SHARED]};
	const char *slash;
	int lock;
	bool ok;

	s.file = absolute(s.arena, file);
	s.dir = absolute(s.arena, dir);
	slash = strrchr(s.file, '/');
	s.folder = arena_printf(s.arena, "%.*s", slash ? (int)(slash + 1 - s.file) : 0, s.file);
	lock = lock_folder(&s);
	ok = lock >= 0 && convert(&s, keeps_tls_keys, all);
	if (ok) {
		unlink(in_dir(&s, PENDING_FILE));
		report(&s);
		report_sites(&s, all);
	} else {
		undo(&s);
		fputs("Nothing changed.\n", stderr);
	}
	if (lock >= 0)
		close(lock);
	textfile_release(&s.old);
	textbuf_release(&s.local);
	arena_free(s.arena);
	return ok;
}
