#include "config-build.h"

#include "ctl/users/command.h"

#include "base/escape.h"
#include "ctl/help.h"
#include "ctl/shared/command.h"
#include "ctl/shared/session.h"
#include "ctl/users/local.h"
#include "ctl/users/text.h"

#include <crypt.h>
#include <errno.h>
#include <getopt.h>
#include <jansson.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <sysexits.h>
#include <unistd.h>

/* bcrypt ignores the rest of a longer password. At this cost, a login takes about 60 ms. */
enum { PASSWORD_MAX = 72, PASSWORD_SIZE = PASSWORD_MAX + 3, BCRYPT_COST = 10 };

static const char usage[] =
	"usage: aegisctl users add [OPTION]... NAME [FILE]\n"
	"       aegisctl users remove [OPTION]... NAME [FILE]\n"
	"       aegisctl users list [OPTION]... [FILE]\n"
	"\n"
	"add asks for a password, or reads it from standard input. If the user exists, it\n"
	"changes the password. The change is in effect when the command returns.\n"
	"FILE is needed only if the configuration has several user files. If it has none,\n"
	"the default is /etc/aegislb/users. A file of a shared configuration is changed in\n"
	"the active revision, on all its nodes.\n"
	"\n"
	"  --shared NAME  use this shared configuration instead of the node's own\n"
	"  --key FILE     sign with this key (default: admin.key beside the cluster key)\n"
	"\n"
	"example: aegisctl users add alice\n";

struct edit {
	struct arena *arena;
	struct users_place place;
	struct users_change change;
};

/* --- passwords --- */

static void ask(const char *prompt, char ret[PASSWORD_SIZE])
{
	char *typed = getpass(prompt);

	snprintf(ret, PASSWORD_SIZE, "%s", typed ? typed : "");
	if (typed)
		sodium_memzero(typed, strlen(typed));
}

/* Returns the error, or NULL. */
static const char *read_password(char ret[PASSWORD_SIZE])
{
	char again[PASSWORD_SIZE];
	bool is_typed = isatty(STDIN_FILENO), is_same;
	size_t n = 0;

	if (is_typed) {
		ask("Password: ", ret);
		n = strlen(ret);
	}
	for (int c; !is_typed && n < PASSWORD_SIZE - 1 && (c = getchar()) != EOF && c != '\n';)
		ret[n++] = (char)c;
	n -= n > 0 && ret[n - 1] == '\r';
	ret[n] = '\0';
	if (n == 0)
		return "the password is empty";
	if (n > PASSWORD_MAX)
		return "the password is longer than bcrypt's limit of 72 bytes";
	for (size_t i = 0; i < n; i++)
		if ((uint8_t)ret[i] < ' ' || ret[i] == 0x7f)
			return "the password contains a control character";
	if (!is_typed)
		return NULL;
	ask("Repeat the password: ", again);
	is_same = strcmp(ret, again) == 0;
	sodium_memzero(again, sizeof(again));
	return is_same ? NULL : "the passwords differ";
}

/* Returns NULL after printing the error. Apache knows bcrypt by the prefix $2y$. */
static const char *hash_password(struct arena *a)
{
	char password[PASSWORD_SIZE];
	const char *error = read_password(password);
	const char *salt = error ? NULL : crypt_gensalt("$2y$", BCRYPT_COST, NULL, 0);
	struct crypt_data *data = arena_alloc(a, sizeof(*data));
	const char *hash = salt ? crypt_rn(password, salt, data, sizeof(*data)) : NULL;

	if (!hash)
		fprintf(stderr, "aegisctl: %s\n",
			error ? error : "libcrypt cannot make a bcrypt hash");
	sodium_memzero(password, sizeof(password));
	return hash;
}

/* --- the commands --- */

static bool edit_text(void *arg, struct span old, struct span *ret)
{
	struct edit *e = arg;
	const char *error = users_text_change(e->arena, old, &e->change, ret);

	if (!error && !e->change.hash && !e->change.was_listed)
		error = arena_printf(e->arena, "has no user %s", e->change.name);
	if (error)
		session_print(
			span_str(arena_printf(e->arena, "aegisctl: %s %s\n", e->place.path, error)),
			true);
	return !error;
}

static bool change_local(const struct users_request *q, struct edit *e)
{
	const struct users_change *c = &e->change;
	const char *path = e->place.path;
	enum users_use use;

	if (!users_local_change(&e->place, c->hash != NULL, edit_text, e))
		return false;
	use = e->place.is_running ? users_local_await(q->socket, path) : USERS_UNUSED;
	if (use == USERS_NOT_LOADED)
		return false;
	printf(!c->hash		? "Removed %s from %s.\n"
		: c->was_listed ? "Changed the password of %s in %s.\n"
				: "Added %s to %s.\n",
		c->name, path);
	if (use == USERS_UNUSED && e->place.has_shared)
		puts("Nothing is in effect yet. Name this file in auth.users of the shared "
		     "configuration, and apply that.");
	else if (use == USERS_UNUSED && e->place.is_running)
		puts("The daemon does not use this file yet. Name it in auth.users, and reload.");
	return true;
}

static bool change(const struct users_request *q, struct edit *e)
{
	struct shared_change shared = {q->socket, e->place.is_own ? NULL : e->place.shared,
		q->key_file, e->place.path, edit_text, e};
	bool ok = e->place.shared ? shared_change_users(&shared) : change_local(q, e);

	if (ok && e->change.n_users == 0)
		puts("That was the last user, so nobody can log in.");
	session_print(span_str(e->place.others), !ok);
	return ok;
}

static bool list(struct edit *e, bool json)
{
	struct span text = e->place.text;
	struct users_line line;
	char name[1024];
	json_t *names;

	if (!e->place.shared && !users_local_read(e->arena, e->place.path, &text))
		return false;
	names = json_array();
	while (users_text_next(e->arena, &text, &line)) {
		if (!line.name)
			continue;
		escape_copy(name, sizeof(name), line.name);
		if (json)
			json_array_append_new(names, json_string(name));
		else
			puts(name);
	}
	if (json && json_dumpf(names, stdout, JSON_COMPACT) == 0)
		putchar('\n');
	json_decref(names);
	return true;
}

int users_command(const char *socket, char *const *words, int n, bool json)
{
	static const struct option options[] = {{"key", required_argument, NULL, 'k'},
		{"shared", required_argument, NULL, 's'}, {"help", no_argument, NULL, 'h'}, {0}};
	struct users_request q = {.socket = socket};
	const char *verb, *error;
	bool adds, lists, ok;
	struct edit e = {0};
	int option;

	optind = opterr = 0;
	while ((option = getopt_long(n, words, "h", options, NULL)) == 'k' || option == 's')
		*(option == 'k' ? &q.key_file : &q.shared) = optarg;
	if (option == 'h')
		return fputs(usage, stdout) < 0;
	if (option != -1)
		return help_bad_option(usage, words);
	verb = optind < n ? words[optind++] : "";
	adds = q.may_create = text_eq(verb, "add");
	lists = text_eq(verb, "list");
	if (!adds && !lists && !text_eq(verb, "remove"))
		return help_misuse(usage, "expected add, remove or list", verb);
	if (!lists && (json || optind == n))
		return help_misuse(usage, json ? "only list has --json" : "expected a NAME", "");
	e.change.name = lists ? NULL : words[optind++];
	q.file = optind < n ? words[optind++] : NULL;
	if (optind < n)
		return help_misuse(usage, "expected nothing after FILE", words[optind]);
	if (q.shared && !revision_is_name(q.shared))
		return help_misuse(usage, "expected the name of a shared configuration", q.shared);
	error = adds ? users_text_check_name(e.change.name) : NULL;
	if (error) {
		fprintf(stderr, "aegisctl: %s\n", error);
		return EX_USAGE;
	}
	e.arena = q.arena = arena_new();
	ok = sodium_init() >= 0 && users_search(&q, &e.place);
	if (ok && adds)
		ok = (e.change.hash = hash_password(e.arena)) != NULL;
	ok = ok && (lists ? list(&e, json) : change(&q, &e));
	arena_free(q.arena);
	return ok ? EXIT_SUCCESS : EXIT_FAILURE;
}
