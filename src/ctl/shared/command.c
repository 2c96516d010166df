#include "config-build.h"

#include "ctl/shared/command.h"

#include "ctl/cluster/own_file.h"
#include "ctl/shared/changes.h"
#include "ctl/shared/draft.h"
#include "ctl/shared/editor.h"
#include "ctl/shared/question.h"
#include "ctl/shared/session.h"
#include "ctl/shared/stale.h"
#include "ctl/shared/unapplied.h"
#include "ctl/shared/written.h"
#include "revision/sources.h"

#include <errno.h>
#include <getopt.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sysexits.h>
#include <unistd.h>

static const char usage[] =
	"usage: aegisctl apply [OPTION]... [NAME] FILE\n"
	"       aegisctl apply --edited [OPTION]... [NAME]\n"
	"       aegisctl apply --sign-again [OPTION]...\n"
	"       aegisctl edit [OPTION]... [NAME [FILE]]\n"
	"       aegisctl rollback [OPTION]... [NAME] [REVISION]\n"
	"       aegisctl export [--file FILE] [NAME] [REVISION]\n"
	"\n"
	"apply checks FILE on every node whose configuration says shared = \"NAME\", and then\n"
	"activates it. Its included files, users files and error pages go with it.\n"
	"With --edited, it changes only the files that were edited here since the last apply.\n"
	"edit opens the active revision, or one FILE of it, in $EDITOR and applies the result.\n"
	"rollback applies an earlier revision from `show shared`; by default the previous one.\n"
	"export prints a revision, or one FILE of it, as it was written. It needs no admin key.\n"
	"NAME defaults to this node's.\n"
	"\n"
	"  --key FILE     sign with this key (default: admin.key beside the cluster key)\n"
	"  --dry-run      only print the changes and check them on every node\n"
	"  --yes          do not ask before a host or access rule is lost or a change is undone;\n"
	"                 a script needs it to restore a removed user or an old password\n"
	"  --force        keep the revision even if a host stops working\n"
	"  --sign-again   make a revision even if nothing changes, to replace an admin key\n"
	"  --unencrypted  let nodes without tls.key, and so every member, read the revision\n"
	"\n"
	"example: aegisctl apply web.conf\n";

struct request {
	const char *key_file, *argument; /* the word after NAME; each may be NULL */
	const char *exported_file;	 /* may be NULL */
	const char *dir;		 /* of the files that were read on this machine, or NULL */
	bool is_dry_run, is_forced, is_unencrypted, is_confirmed, signs_again, takes_edited;
	struct arena *arena;
	struct session session;
	struct revision *active;	 /* NULL: there is none, or it is not available */
	struct revision_content content; /* of `active`; no files: it cannot be read */
};

/* --- earlier revisions --- */

/* Verifies and decrypts a revision from the daemon. Its files may be signed again, so without this check the
 * daemon could have the operator sign any content. */
static bool open_trusted(
	const struct request *q, const struct revision *r, struct revision_content *ret)
{
	const struct session *s = &q->session;
	const char *error =
		s->trust.admins.n > 0
			? "is signed with a key that is not in cluster.admin_keys"
			: "is signed with another key, and no cluster.admin_keys was found; list "
			  "that key in a cluster.conf beside the cluster key";

	if (session_trusts(s, r))
		error = revision_open(r, s->keys, s->n_keys, ret);
	if (error)
		fprintf(stderr, "aegisctl: revision %u of %s %s%s\n", r->header.number,
			r->header.name, error,
			error == revision_no_key ? "; use a node that has its tls.key" : "");
	return !error;
}

/* Returns false if the active revision cannot be read. */
static bool load_active(struct request *q)
{
	if (!session_has_parent(&q->session))
		return true;
	q->active = session_fetch(&q->session, NULL);
	return q->active && open_trusted(q, q->active, &q->content);
}

static bool wants_encryption(const struct request *q, const struct revision_content *c)
{
	enum draft_audience audience = draft_audience(c->files[0].data);

	return !q->is_unencrypted &&
	       (audience == DRAFT_FOR_TERMINATING_NODES ||
		       (audience == DRAFT_FOR_ANY_NODE && q->session.n_keys > 0));
}

/* Returns whether a revision was applied with --unencrypted. */
static bool was_unencrypted(
	const struct request *q, const struct revision *r, const struct revision_content *c)
{
	return r && !r->is_encrypted && wants_encryption(q, c);
}

/* --- a new revision --- */

static struct revision *sign(const struct request *q, const struct revision_content *c)
{
	const struct session *s = &q->session;
	struct revision_header header = s->next;
	bool encrypts = wants_encryption(q, c);
	struct revision *r = NULL;
	const char *error;

	header.is_forced = q->is_forced;
	draft_stamp(&header);
	if (encrypts && s->n_keys == 0)
		error = "is for nodes that terminate TLS, and this machine has no tls.key to "
			"encrypt it; use such a node, or --unencrypted if every member may read it";
	else
		error = revision_make(
			&header, c->files, c->n_files, &s->admin, encrypts ? s->keys : NULL, &r);
	if (error)
		fprintf(stderr, "aegisctl: the revision %s\n", error);
	return r;
}

static void show_changes(const struct request *q, const struct revision_content *c)
{
	struct textbuf text = {0};

	if (session_has_parent(&q->session) && q->content.n_files == 0)
		textbuf_str(
			&text, "The active revision is unknown, so all lines are shown as new.\n");
	changes_describe(&q->content, c, &text);
	if (text.len == 0)
		textbuf_str(&text, "The files are those of the active revision.\n");
	session_print(text.failed ? span_str("Cannot show the changes: out of memory.\n")
				  : span_of(text.buf, text.len),
		false);
	textbuf_release(&text);
	if (!wants_encryption(q, c))
		session_print(
			span_str("This revision is not encrypted, so every member can read it.\n"),
			false);
}

/* Signs a revision, shows how it differs from the active one, and applies it. The question follows a dry run,
 * so no apply is open while it waits. The daemon then refuses the revision if another has replaced its parent. */
static enum session_result submit(const struct request *q, const struct revision_content *draft)
{
	struct revision_content c = unapplied_record(q->arena, draft, q->active, &q->content);
	enum session_mode mode = q->is_dry_run				  ? SESSION_DRY_RUN
				 : q->is_confirmed || !question_can_ask() ? SESSION_APPLY
									  : SESSION_PREVIEW;
	struct revision *r = sign(q, &c);
	enum session_result result;
	enum stale stale;

	if (!r)
		return SESSION_REFUSED;
	show_changes(q, &c);
	stale = q->dir || q->session.next.restores
			? stale_warn(q->arena, &q->session, &q->content, &c, q->dir)
			: STALE_NONE;
	if (stale == STALE_RESTORES_USER && mode == SESSION_APPLY && !q->is_confirmed) {
		fputs("aegisctl: to restore a removed user or an old password, add --yes\n"
		      "Nothing changed.\n",
			stderr);
		revision_free(r);
		return SESSION_FAILED;
	}
	result = session_apply(&q->session, r, mode);
	revision_free(r);
	if (mode != SESSION_PREVIEW || result == SESSION_REFUSED || result == SESSION_FAILED ||
		result == SESSION_CONFLICT)
		return result;
	if ((result != SESSION_DONE || stale != STALE_NONE) &&
		!question_is_agreed(result == SESSION_LOSES_GUARD || stale != STALE_NONE))
		return SESSION_FAILED;
	/* The nodes remember the preview by its id, and would not check the same revision again. */
	r = sign(q, &c);
	result = r ? session_apply(&q->session, r,
			     result == SESSION_DONE ? SESSION_APPLY : SESSION_CONFIRMED)
		   : SESSION_REFUSED;
	revision_free(r);
	return result;
}

/* Tests whether an apply would change nothing, and reports that. Repeated applies would otherwise push real
 * changes out of the history. A new TLS key counts as a change, so that keys can be replaced. So does an
 * admin key that has not signed yet. Any other does not, or two machines would take turns. If this node no longer
 * lists the signer, load_active() leaves the content empty. */
static bool is_active_already(const struct request *q, const struct revision_content *c)
{
	const struct session *s = &q->session;
	struct revision_content same;

	if (q->is_dry_run || q->signs_again || !changes_are_none(&q->content, c) ||
		q->active->is_encrypted != wants_encryption(q, c) ||
		revision_open(q->active, s->keys, s->n_keys > 0, &same))
		return false;
	revision_content_release(&same);
	/* The same files are applied again if a node lacks them, or to end the report of a lost edit. */
	if (!session_is_settled(s) || !session_key_has_signed(s, q->active))
		return false;
	printf("No changes. Revision %u of %s is active.\n", q->active->header.number,
		s->next.name);
	if (!admin_public_is_in(&q->active->signer, &s->admin.public, 1))
		puts("Another admin key signed it. Before you remove that key, apply with "
		     "--sign-again.");
	return true;
}

/* --- the commands --- */

/* Signs the files of the active revision again, and reads none from this machine. */
static bool run_sign_again(struct request *q)
{
	if (!load_active(q))
		return false;
	if (!q->active) {
		fprintf(stderr, "aegisctl: %s has no revision yet\n", q->session.next.name);
		return false;
	}
	printf("Signing revision %u of %s again.\n", q->active->header.number,
		q->active->header.name);
	q->is_unencrypted |= was_unencrypted(q, q->active, &q->content);
	return submit(q, &(struct revision_content){.files = q->content.files,
				 .n_files = sources_count_others(&q->content)}) == SESSION_DONE;
}

/* Collects the files of an apply. A node's own file would pass every check, and remove all sites. */
static bool collect(struct request *q, struct revision_file file,
	const struct draft_sources *sources, struct revision_content *ret)
{
	q->dir = sources->dir;
	if (!draft_collect(q->arena, file, sources, ret))
		return false;
	if (!draft_is_own_file(ret->files[0].data))
		return true;
	fprintf(stderr,
		"aegisctl: %s%s has `shared` and nothing to serve, so it is a node's own file. To "
		"load it, run \"systemctl reload aegislb\". To change the shared configuration, "
		"run \"aegisctl edit\".\n",
		sources->dir, file.path);
	return false;
}

/* The operator later removes the shared settings from that file, which is no edit to be applied. */
static bool is_this_nodes_file(const struct request *q, const char *path)
{
	char own[PATH_MAX], name[REVISION_NAME_SIZE];
	struct stat a, b;

	return stat(own_file_default(q->session.trust.dir, own), &a) == 0 && stat(path, &b) == 0 &&
	       a.st_dev == b.st_dev && a.st_ino == b.st_ino && own_file_shared_name(own, name);
}

static bool run_apply(struct request *q)
{
	const char *path = q->argument, *slash = strrchr(path, '/');
	bool is_stream = strcmp(path, "-") == 0 || text_starts(path, "/dev/fd/") ||
			 strcmp(path, "/dev/stdin") == 0;
	struct draft_sources sources = {.dir = "", .base = &q->content};
	struct revision_file file = {.path = slash ? slash + 1 : path};
	struct revision_content draft;

	if (is_stream)
		file.path = arena_printf(q->arena, "%s.conf", q->session.next.name);
	else if (slash)
		sources.dir = arena_printf(q->arena, "%.*s", (int)(slash + 1 - path), path);
	if (!draft_read(q->arena, path, &file.data))
		return false;
	sources.is_main_unsaved = is_this_nodes_file(q, path);
	load_active(
		q); /* may fail: an apply must be able to replace a revision that cannot be read */
	return collect(q, file, &sources, &draft) &&
	       (is_active_already(q, &draft) || submit(q, &draft) == SESSION_DONE);
}

/* The other files on this machine may be older than the revision's copies, and would undo later changes. */
static bool run_apply_edited(struct request *q)
{
	struct draft_sources sources = {.dir = "", .base = &q->content};
	char path[SOURCES_PATH_SIZE];
	struct revision_content draft;
	struct revision_file file;
	const char *slash;

	if (!load_active(q))
		return false;
	if (!q->active || !sources_find_changed_main(q->active, &q->content, path)) {
		puts("No changes. No file of the active revision was edited on this machine.");
		return true;
	}
	q->is_unencrypted |= was_unencrypted(q, q->active, &q->content);
	file = written_main(&q->content);
	slash = strrchr(path, '/');
	if (slash) {
		sources.dir = arena_printf(q->arena, "%.*s", (int)(slash + 1 - path), path);
		sources.since_ms = sources_since_ms(q->active, &q->content);
		sources.is_main_unsaved = !slash[1];
		file.path = slash[1] ? slash + 1 : file.path;
	} else {
		sources.base_time_ms = sources_since_ms(q->active, &q->content);
	}
	if (slash && draft_is_newer(path, sources.since_ms) &&
		!draft_read(q->arena, path, &file.data))
		return false;
	return collect(q, file, &sources, &draft) && submit(q, &draft) == SESSION_DONE;
}

static bool run_rollback(struct request *q)
{
	struct revision *r = session_fetch(&q->session, q->argument ? q->argument : "previous");
	struct revision_content content;
	bool ok = r && open_trusted(q, r, &content);

	if (ok) {
		printf("Restoring revision %u of %s.\n", r->header.number, r->header.name);
		q->session.next.restores = r->header.number;
		q->is_unencrypted |= was_unencrypted(q, r, &content);
		load_active(q);
		ok = submit(q, &(struct revision_content){.files = content.files,
				       .n_files = sources_count_others(&content)}) == SESSION_DONE;
		revision_content_release(&content);
	}
	revision_free(r);
	return ok;
}

/* Applies the active revision with `text` in place of its file `edited`. */
static enum session_result submit_edit(
	const struct request *q, const struct revision_file *edited, struct span text)
{
	const struct revision_content *active = &q->content;
	struct draft_sources sources = {.dir = "",
		.base = active,
		.base_time_ms = q->active ? q->active->header.time_ms : 0};
	struct revision_file file = {edited->path, text};
	bool is_other = edited != active->files && q->active;
	struct revision_content draft = {.n_files = sources_count_others(active)};

	if (is_other && written_is_text(edited)) {
		sources.edited = (struct revision_file){q->argument, text};
		if (!draft_collect(q->arena, written_main(active), &sources, &draft))
			return SESSION_REFUSED;
	} else if (is_other) {
		draft.files = arena_array(q->arena, draft.n_files, sizeof(*draft.files));
		memcpy(draft.files, active->files, draft.n_files * sizeof(*draft.files));
		draft.files[edited - active->files] = file;
		if (!draft_check_file(&file))
			return SESSION_REFUSED;
	} else if (!draft_collect(q->arena, file, &sources, &draft)) {
		return SESSION_REFUSED;
	}
	if (q->signs_again || !changes_are_none(active, &draft))
		return submit(q, &draft);
	puts("No changes.");
	return SESSION_DONE;
}

static void list_files(const struct request *q, const struct revision_content *c)
{
	for (size_t i = 1; i < c->n_files; i++)
		if (written_path(c, i))
			session_print(
				span_str(arena_printf(q->arena, "  %s\n", written_path(c, i))),
				true);
}

/* Finds a file by its path, or the main file for NULL. Returns NULL after listing the files. */
static const struct revision_file *find_file(
	const struct request *q, const struct revision_content *c, const char *path)
{
	const struct revision_file *file;

	if (!path)
		return c->files;
	file = written_find(c, path);
	if (!file && c->n_files > 0 && text_eq(c->files[0].path, path))
		file = c->files;
	if (file)
		return file;
	fprintf(stderr, "aegisctl: the revision has no file %s; it has:\n", path);
	if (c->n_files > 0)
		session_print(span_str(arena_printf(q->arena, "  %s\n", c->files[0].path)), true);
	list_files(q, c);
	return NULL;
}

static struct span text_of(const struct revision_content *c, const struct revision_file *file)
{
	return file == c->files ? written_main(c).data : file->data;
}

static const struct revision_file *file_to_edit(const struct request *q)
{
	struct revision_file *first;

	if (q->active || q->argument)
		return find_file(q, &q->content, q->argument);
	first = arena_alloc(q->arena, sizeof(*first));
	*first = (struct revision_file){
		arena_printf(q->arena, "%s.conf", q->session.next.name), span_str("")};
	return first;
}

static bool run_edit(struct request *q)
{
	const struct revision_file *file = load_active(q) ? file_to_edit(q) : NULL;
	enum session_result result;
	char path[PATH_MAX];
	struct span before = file ? text_of(&q->content, file) : span_str(""), text;

	if (!file || !editor_create(q->argument ? q->argument : file->path, before, path))
		return false;
	q->is_unencrypted |= was_unencrypted(q, q->active, &q->content);
	q->dir = q->argument ? NULL : "";
	do {
		bool is_edited = editor_run(path);

		text = before;
		result = draft_read(q->arena, path, &text) && is_edited ? submit_edit(q, file, text)
									: SESSION_FAILED;
	} while (result == SESSION_REFUSED && editor_asks_again());
	if ((result == SESSION_DONE && !q->is_dry_run) || span_eq(text, before))
		editor_remove(path);
	else
		fprintf(stderr, "aegisctl: your edit is kept in %s\n", path);
	return result == SESSION_DONE;
}

static void release_request(struct request *q)
{
	revision_free(q->active);
	revision_content_release(&q->content);
	sodium_memzero(&q->session, sizeof(q->session));
	arena_free(q->arena);
}

/* The apply is forced, because a host that happens to fail during the test must not bring a user back. */
static enum session_result try_change(const struct shared_change *c)
{
	struct request q = {.is_forced = true, .is_confirmed = true, .arena = arena_new()};
	enum session_result result = SESSION_FAILED;
	const struct revision_file *file = NULL;
	struct span text;

	if (session_open(c->socket, c->name, c->key_file, &q.session) && load_active(&q))
		file = find_file(&q, &q.content, c->path);
	if (file && c->edit(c->arg, file->data, &text)) {
		q.is_unencrypted = was_unencrypted(&q, q.active, &q.content);
		result = submit_edit(&q, file, text);
	}
	release_request(&q);
	return result;
}

bool shared_change_users(const struct shared_change *c)
{
	enum { ATTEMPTS = 20, PAUSE_US = 400000 };
	enum session_result result = try_change(c);

	for (int i = 1; result == SESSION_CONFLICT && i < ATTEMPTS; i++) {
		fputs("Trying again.\n", stderr);
		usleep(PAUSE_US + randombytes_uniform(PAUSE_US));
		result = try_change(c);
	}
	return result == SESSION_DONE;
}

static bool print_file(struct span text)
{
	if (isatty(STDOUT_FILENO))
		session_print(text, false);
	else
		fwrite(text.p, 1, text.n, stdout);
	if (fflush(stdout) == 0 && !ferror(stdout))
		return true;
	fprintf(stderr, "aegisctl: cannot write to standard output: %s\n", strerror(errno));
	return false;
}

/* A revision whose signer has been removed is printed too, because nothing signs it unseen. */
static bool run_export(struct request *q)
{
	const struct session *s = &q->session;
	const struct revision_file *file;
	const char *error;

	q->active = session_fetch(s, q->argument ? q->argument : "");
	if (!q->active)
		return false;
	error = revision_open(q->active, s->keys, s->n_keys, &q->content);
	if (error) {
		fprintf(stderr, "aegisctl: revision %u of %s %s%s\n", q->active->header.number,
			s->next.name, error,
			error == revision_no_key
				? "; run this as root on a node that has its tls.key"
				: "");
		return false;
	}
	if (s->trust.admins.n > 0 && !trust_lists(&s->trust, &q->active->signer))
		fputs("warning: the revision is signed with a key that is not in "
		      "cluster.admin_keys\n",
			stderr);
	file = find_file(q, &q->content, q->exported_file);
	if (!file || !print_file(text_of(&q->content, file)))
		return false;
	if (!q->exported_file && isatty(STDERR_FILENO) && q->content.n_files > 1 &&
		written_path(&q->content, 1)) {
		fputs("The revision also has these files, which --file FILE prints:\n", stderr);
		list_files(q, &q->content);
	}
	return true;
}

static const struct form {
	const char *word;
	bool (*run)(struct request *q);
	bool takes_revision;
} forms[] = {{"apply", run_apply, false}, {"edit", run_edit, false},
	{"rollback", run_rollback, true}, {"export", run_export, true}, {0}};

static const struct form apply_edited = {"apply", run_apply_edited, false};
static const struct form sign_again = {"apply", run_sign_again, false};

static const struct form *form_of(const char *word)
{
	const struct form *f = forms;

	while (f->word && strcmp(f->word, word) != 0)
		f++;
	return f;
}

bool shared_is_command(const char *word)
{
	return form_of(word)->word != NULL;
}

/* Returns -1, or the exit status. */
static int read_options(char *const *words, int n, struct request *q)
{
	static const struct option options[] = {{"key", required_argument, NULL, 'k'},
		{"dry-run", no_argument, NULL, 'n'}, {"force", no_argument, NULL, 'f'},
		{"f", no_argument, NULL,
			'f'}, /* scripts may have it as the short form of --force */
		{"unencrypted", no_argument, NULL, 'u'}, {"yes", no_argument, NULL, 'y'},
		{"sign-again", no_argument, NULL, 's'}, {"file", required_argument, NULL, 'F'},
		{"edited", no_argument, NULL, 'e'}, {"help", no_argument, NULL, 'h'}, {0}};
	bool is_export = strcmp(words[0], "export") == 0;
	int option;

	optind = opterr = 0;
	while ((option = getopt_long(n, words, "h", options, NULL)) != -1) {
		if (option == 'h')
			return fputs(usage, stdout) < 0;
		if (option == '?' || (option == 'e' && !text_eq(words[0], "apply")) ||
			(option != 'k' && (option == 'F') != is_export)) {
			fprintf(stderr,
				"aegisctl: unknown option or missing value; see \"aegisctl %s "
				"--help\"\n",
				words[0]);
			return EX_USAGE;
		}
		if (option == 'k')
			q->key_file = optarg;
		if (option == 'F')
			q->exported_file = optarg;
		q->takes_edited |= option == 'e';
		q->is_confirmed |= option == 'y';
		q->signs_again |= option == 's';
		q->is_dry_run |= option == 'n';
		q->is_forced |= option == 'f';
		q->is_unencrypted |= option == 'u';
	}
	return -1;
}

/* Tests whether the only argument is a revision. A shared configuration of that name comes first. */
static bool is_revision(const char *socket, const char *word)
{
	enum { ID_DIGITS_MIN = 8 };
	const char *digits = strlen(word) < ID_DIGITS_MIN ? "0123456789" : "0123456789abcdef";

	return (text_eq(word, "previous") || (word[0] && !word[strspn(word, digits)])) &&
	       !session_name_exists(socket, word);
}

/* Tests whether the only argument of `apply` is a NAME whose FILE was forgotten. */
static bool lacks_file(const char *word)
{
	return revision_is_name(word) && !strchr(word, '.') && access(word, F_OK) < 0;
}

/* The only argument of `edit` is no NAME, so it may be a FILE. */
static void suggest_file(const char *socket, const char *word)
{
	struct session s;

	if (sodium_init() >= 0 && access(socket, W_OK) == 0 &&
		session_open_quietly(socket, NULL, &s) && !text_eq(s.next.name, word))
		fprintf(stderr, "If %s is a file, run \"aegisctl edit %s %s\".\n", word,
			s.next.name, word);
	sodium_memzero(&s, sizeof(s));
}

int shared_command(const char *socket, char *const *words, int n)
{
	const struct form *form = form_of(words[0]);
	struct request q = {0};
	int status = read_options(words, n, &q);
	const char *name;

	if (status >= 0)
		return status;
	if (q.takes_edited)
		form = &apply_edited;
	else if (q.signs_again && form->run == run_apply && optind == n)
		form = &sign_again;
	if (n - optind > (q.takes_edited ? 1 : 2) ||
		(form->run == run_apply &&
			(optind == n || (optind + 1 == n && lacks_file(words[optind]))))) {
		fputs(usage, stderr);
		return EX_USAGE;
	}
	name = optind < n ? words[optind] : NULL;
	q.argument = optind + 1 < n ? words[optind + 1] : NULL;
	if (name && !q.argument &&
		(form->run == run_apply || (form->takes_revision && is_revision(socket, name)))) {
		q.argument = name;
		name = NULL;
	}
	if ((name && !revision_is_name(name)) ||
		(form->takes_revision && q.argument && !revision_is_name(q.argument))) {
		fputs("aegisctl: NAME is the value of `shared` in the nodes' files, such as web; "
		      "REVISION is a number or an id from \"aegisctl show shared\"\n",
			stderr);
		if (form->run == run_edit && name && !q.argument)
			suggest_file(socket, name);
		return EX_USAGE;
	}
	q.arena = arena_new();
	status = sodium_init() >= 0 &&
				 (form->run == run_export ? session_open_to_read : session_open)(
					 socket, name, q.key_file, &q.session) &&
				 form->run(&q)
			 ? EXIT_SUCCESS
			 : EXIT_FAILURE;
	if (form->run == run_edit && name && !q.argument && !q.session.next.name[0])
		suggest_file(socket, name);
	release_request(&q);
	return status;
}
