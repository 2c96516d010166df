#include "config-build.h"

#include "ctl/users/search.h"

#include "ctl/client.h"
#include "ctl/cluster/own_file.h"
#include "ctl/conf_files.h"
#include "ctl/shared/draft.h"
#include "ctl/shared/session.h"
#include "paths/guarded.h"
#include "paths/paths.h"
#include "revision/sources.h"

#include <errno.h>
#include <grp.h>
#include <jansson.h>
#include <pwd.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

struct search {
	const struct users_request *request;
	struct users_place *place; /* the last file that was found */
	size_t n_found;
	const char *list;   /* a line for each of them */
	const char *others; /* a line for each file that the command does not mean */
	bool is_cut_off;    /* the daemon does not run the shared configuration of this node */
	const char *unsure; /* why this machine may have further files, or NULL */
	const char *user, *group; /* from the configuration; each may be NULL */
	uid_t daemon_user;	  /* 0 unless the daemon runs */
};

bool users_is_same_file(const char *a, const char *b)
{
	struct stat x, y;

	return text_eq(a, b) || (a && stat(a, &x) == 0 && stat(b, &y) == 0 &&
					x.st_dev == y.st_dev && x.st_ino == y.st_ino);
}

static void add(
	struct search *s, const char *shared, const char *path, struct span text, bool is_wanted)
{
	struct arena *a = s->request->arena;
	const char *line = shared ? arena_printf(a, "  %s --shared %s\n", path, shared)
				  : arena_printf(a, "  %s\n", path);

	if (!is_wanted && !strstr(s->others, line))
		s->others = arena_printf(a, "%s%s", s->others, line);
	if (!is_wanted || strstr(s->list, line) ||
		(!shared && !s->place->shared && users_is_same_file(s->place->path, path)))
		return;
	s->list = arena_printf(a, "%s%s", s->list, line);
	s->n_found++;
	s->place->path = arena_strdup(a, path);
	s->place->shared = shared ? arena_strdup(a, shared) : NULL;
	s->place->text = span_of(memcpy(arena_alloc(a, text.n + 1), text.p, text.n), text.n);
}

/* --- this machine's files --- */

/* Root writes the file that is found, so the daemon must have no say in its path. */
static bool accepts(void *arg, const char *path)
{
	struct search *s = arg;

	if (access(path, R_OK) == 0 && (geteuid() != 0 || s->daemon_user == 0 ||
					       guarded_is_protected_from(path, s->daemon_user)))
		return true;
	if (access(path, F_OK) == 0)
		s->unsure = arena_printf(s->request->arena,
			"%s is unreadable, or the daemon's user can change it", path);
	return false;
}

static void take_string(void *arg, const struct conf_token *t, const char *path)
{
	struct search *s = arg;
	const struct users_request *q = s->request;

	if (t->section.n == 0 && conf_is_one_of(t->key, " user group "))
		*(conf_is_one_of(t->key, " user ") ? &s->user : &s->group) =
			arena_printf(q->arena, "%.*s", (int)t->text.n, (const char *)t->text.p);
	s->place->has_shared |= t->section.n == 0 && conf_is_one_of(t->key, " shared ");
	if (!draft_names_users(t))
		return;
	if (strstr(path, "${") || strchr(path, '\\'))
		s->unsure = "the path of a user file has a variable or an escape";
	else
		add(s, NULL, path, span_str(""), !q->file || users_is_same_file(q->file, path));
}

static void search_machine(struct search *s, const char *configuration)
{
	struct textbuf text =
		conf_files_read(configuration, &(struct conf_visitor){accepts, take_string, s});
	const struct passwd *user = getpwnam(s->user ? s->user : "aegislb");
	const struct group *group = s->group ? getgrnam(s->group) : NULL;

	textbuf_release(&text);
	if (s->place->is_running && access(configuration, F_OK) < 0)
		s->unsure = "the daemon's configuration file is not accessible";
	s->place->group = group ? group->gr_gid : user ? user->pw_gid : (gid_t)-1;
}

/* --- shared configurations --- */

/* The operator may also name the original that the file was applied from. A path such as "users" alone does not
 * select a configuration that the operator has not asked for and the node does not run. */
static bool is_meant(
	const struct users_request *q, const char *path, struct span sources, bool is_other)
{
	struct sources_line line;

	if (!q->file || (!is_other && text_eq(q->file, path)) ||
		(path[0] == '/' && users_is_same_file(q->file, path)))
		return true;
	while (path[0] != '/' && sources_next(&sources, &line)) {
		const char *slash = strrchr(line.value, '/');

		if (line.kind == SOURCES_MAIN && slash &&
			users_is_same_file(
				q->file, arena_printf(q->arena, "%.*s/%s",
						 (int)(slash - line.value), line.value, path)))
			return true;
	}
	return false;
}

/* Returns false after printing why the active revision cannot be read. */
static bool search_shared(struct search *s, const char *name)
{
	const struct users_request *q = s->request;
	struct revision_content c = {0};
	const char *error = NULL;
	struct revision *r = NULL;
	struct session session;
	bool ok = session_open_to_read(q->socket, name, q->key_file, &session);

	if (ok && session_has_parent(&session)) {
		r = session_fetch(&session, NULL);
		error = r ? revision_open(r, session.keys, session.n_keys, &c) : NULL;
		ok = r && !error;
	}
	if (error)
		fprintf(stderr,
			"aegisctl: the active revision of %s %s; run this as root on a node "
			"that has the admin key\n",
			session.next.name, error);
	for (size_t i = 1; ok && i < c.n_files; i++)
		if (draft_is_users_file(c.files[0].data, c.files[i].path))
			add(s, session.next.name, c.files[i].path, c.files[i].data,
				is_meant(q, c.files[i].path, sources_record(&c),
					name && !q->shared));
	revision_content_release(&c);
	revision_free(r);
	sodium_memzero(&session, sizeof(session));
	return ok;
}

/* With two tiers, a balancer's own configuration has no users. */
static bool search_others(struct search *s, const char *own)
{
	json_t *all = client_run_json(s->request->socket, "show shared json");
	const json_t *entries = json_object_get(all, "shared");
	bool ok = all != NULL;

	for (size_t i = 0; i < json_array_size(entries); i++) {
		const char *name =
			json_string_value(json_object_get(json_array_get(entries, i), "name"));

		if (name && revision_is_name(name) && !text_eq(name, own))
			ok &= search_shared(s, name);
	}
	json_decref(all);
	return ok || s->n_found > 0 || s->request->file;
}

/* --- the choice --- */

static bool search_all(struct search *s, const json_t *daemon)
{
	const char *configuration = json_string_value(json_object_get(daemon, "configuration"));
	const char *own = json_string_value(json_object_get(daemon, "shared"));
	char buf[PATH_MAX];
	gid_t group = (gid_t)-1;

	if (s->request->shared)
		return search_shared(s, s->request->shared);
	if (daemon && !client_find_owner(s->request->socket, &s->daemon_user, &group))
		return false;
	search_machine(s, configuration ? configuration : own_file_default(PATHS_CLUSTER_DIR, buf));
	if (s->daemon_user != 0)
		s->place->group = group;
	s->is_cut_off = !own && s->place->has_shared;
	if (!own)
		return true;
	s->place->has_shared = true;
	if (!search_shared(s, NULL))
		return false;
	s->place->is_own = s->n_found > 0;
	return s->n_found > 0 || search_others(s, own);
}

static const char *choose(const struct search *s)
{
	const struct users_request *q = s->request;
	const char *path = q->file ? q->file : PATHS_CLUSTER_DIR "/users";
	bool is_missing = access(path, F_OK) < 0 && errno == ENOENT;

	/* An existing file may be the unused original of a revision's copy. */
	if (s->is_cut_off && (!q->file || (s->n_found == 0 && !(is_missing && q->may_create))))
		return arena_printf(q->arena,
			"the users are in the shared configuration, which this node is not "
			"running; "
			"%s aegislb, or use another node\n",
			s->place->is_running ? "restart" : "start");
	if (s->n_found == 0 && s->others[0])
		s->place->others = arena_printf(
			q->arena, "The configuration uses these user files:\n%s", s->others);
	if (s->n_found > 1)
		return arena_printf(q->arena,
			"there are several user files; add one of these to the command:\n%s",
			s->list);
	if (s->n_found == 0 && q->shared)
		return arena_printf(q->arena, "the shared configuration %s has no user file %s\n%s",
			q->shared, q->file ? q->file : "yet", s->place->others);
	if (s->unsure && !q->file)
		return arena_printf(q->arena, "name the user file, because %s\n", s->unsure);
	if (s->n_found == 0 && is_missing && !q->may_create)
		return arena_printf(
			q->arena, "there is no user file %s\n%s", path, s->place->others);
	if (s->n_found == 0)
		s->place->path = path;
	return NULL;
}

bool users_search(const struct users_request *q, struct users_place *ret)
{
	struct search s = {.request = q, .place = ret, .list = "", .others = ""};
	int error = client_probe(q->socket);
	bool is_absent = error == ENOENT || error == ECONNREFUSED || (error == EACCES && q->file);
	json_t *daemon = is_absent ? NULL : client_run_json(q->socket, "show user-files json");
	const char *refusal;
	bool ok;

	*ret = (struct users_place){.others = "", .is_running = daemon != NULL};
	ok = (daemon || is_absent) && search_all(&s, daemon);
	json_decref(daemon);
	s.is_cut_off &= error != EACCES; /* anyone may prepare a file for an apply */
	refusal = ok ? choose(&s) : NULL;
	if (refusal)
		session_print(span_str(arena_printf(q->arena, "aegisctl: %s", refusal)), true);
	return ok && !refusal;
}
