/* Finds Traefik's files on this machine, and writes the commands that give aegislb those files,
 * Traefik's secrets and its access to Docker. */
#include "config-build.h"

#include "ctl/import/traefik/document.h"
#include "ctl/import/traefik/internal.h"
#include "ctl/import/traefik/volumes.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#define PROCESS "/proc/$(pidof traefik)"
#define ACME_COPY "/etc/aegislb/acme.json"

static const char *shell_word(struct arena *a, const char *text)
{
	static const char plain[] =
		"abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789/._-";
	char *word = arena_alloc(a, 4 * strlen(text) + sizeof("''")), *at = word;

	if (!text[strspn(text, plain)])
		return text;
	*at++ = '\'';
	for (; *text; text++)
		if (*text == '\'')
			at = stpcpy(at, "'\\''");
		else
			*at++ = *text;
	*at = '\'';
	return word;
}

/* Returns the shell's word for a file as the running Traefik sees it. */
static const char *through_process(struct traefik *t, const char *path)
{
	return arena_printf(t->arena, PROCESS "/%s%s", path[0] == '/' ? "root" : "cwd/",
		shell_word(t->arena, path));
}

/* The image's working directory is /. */
static const char *absolute_in_container(struct traefik *t, const char *path)
{
	return volume_absolute(t->im, "/", path);
}

const char *commands_find_file(struct traefik *t, const char *path)
{
	bool is_in_container = node_child(t->root, DOCUMENT_VOLUMES) != NULL;
	const struct node *volume;
	struct stat status;
	const char *here;
	char *real;

	if (is_in_container)
		path = absolute_in_container(t, path);
	volume = volume_of(t->root, path);
	if (t->im->no_files || (is_in_container && !volume))
		return NULL;
	if (volume && !volume_is_bind_mount(volume))
		return through_process(t, path);
	here = volume ? volume_host_path(t->im, volume, path) : path;
	if (stat(here, &status) < 0)
		return errno == EACCES ? through_process(t, path) : NULL;
	real = status.st_size > 0 && S_ISREG(status.st_mode) ? realpath(here, NULL) : NULL;
	path = real ? shell_word(t->arena, arena_strdup(t->arena, real)) : NULL;
	free(real);
	return path;
}

/* Returns a command that writes its input to a file which is private from the start. The data does
 * not go through install, because that of uutils cannot replace a file with a pipe or with a file
 * below /proc/PID/root. */
static const char *write_private(struct traefik *t, const char *to)
{
	return arena_printf(
		t->arena, "{ install -m 600 -o aegislb /dev/null %s && cat >%s; }", to, to);
}

/* `from` is a word of the shell. If that file is missing, the command leaves `to` alone. */
static void add_copy(struct traefik *t, const char *from, const char *to)
{
	import_add_command(t->im, arena_printf(t->arena, "%s <%s", write_private(t, to), from));
}

/* Without the variable, no file is written, so `aegislb -c` still fails. */
static void copy_token(struct traefik *t, const char *to)
{
	const struct node *file = node_child(t->root, DOCUMENT_TOKEN_FILE);

	if (file) {
		add_copy(t, through_process(t, file->text), to);
		return;
	}
	import_add_command(t->im, "token=$(tr '\\0' '\\n' <" PROCESS "/environ | sed -nE "
				  "'s/^(CF|CLOUDFLARE)_DNS_API_TOKEN=//p' | head -n 1)");
	import_add_command(t->im, arena_printf(t->arena, "[ \"$token\" ] && echo \"$token\" | %s",
					  write_private(t, to)));
	import_add_command(
		t->im, "[ \"$token\" ] || echo 'Found no CF_DNS_API_TOKEN; " CREATE_TOKEN "' >&2");
}

/* Returns the name of a file's copy. `copied` lists the sources that already have a command. */
static const char *copy_once(
	struct traefik *t, const char *from, const char *path, struct traefik_list *copied)
{
	const char *to;
	size_t i = 0;

	while (i < copied->n && !text_eq(copied->items[i], from))
		i++;
	to = arena_printf(t->arena, "/etc/aegislb/traefik-%zu-%s", i + 1,
		import_name(t->im, import_basename(path)));
	if (i == copied->n) {
		traefik_append(t->arena, copied, from);
		add_copy(t, from, to);
	}
	return to;
}

/* Returns the path under which aegislb finds a file of Traefik's container. */
static const char *outside_container(
	struct traefik *t, const char *path, struct traefik_list *copied)
{
	const struct node *volume = volume_of(t->root, path);
	const char *here = volume && volume_is_bind_mount(volume)
				   ? volume_host_path(t->im, volume, path)
				   : NULL,
		   *copy;
	struct import_place at = (volume ? volume : node_child(t->root, DOCUMENT_VOLUMES))->at;

	if (!volume && access(path, F_OK) == 0)
		return path;
	/* The systemd unit hides these two folders. */
	if (here && !text_starts(here, "/home/") && !text_starts(here, "/root/")) {
		import_report(t->im, IMPORT_NOTE, at,
			"%s: is %s outside the container; let the user aegislb read it", path,
			here);
		return here;
	}
	copy = copy_once(
		t, here ? shell_word(t->arena, here) : through_process(t, path), path, copied);
	import_report(t->im, IMPORT_NOTE, at,
		"%s: a command below copies it to %s; write later changes, such as a renewed "
		"certificate, to that copy",
		path, copy);
	return copy;
}

/* Replaces the container's paths in all settings below `group` that name a file. */
static void move_files(struct traefik *t, struct conf *group, struct traefik_list *copied)
{
	static const char *const keys[] = {"ca", "certificate", "client_ca", "key", "users"};

	for (struct conf *c = group->first; c; c = c->next) {
		move_files(t, c, copied);
		for (size_t i = 0; c->type == CONF_STRING && i < COUNT(keys); i++)
			if (text_eq(c->key, keys[i]))
				conf_string(group, c->key,
					outside_container(
						t, absolute_in_container(t, c->text), copied));
	}
}

void commands_write(struct traefik *t)
{
	struct conf *acme = conf_find(t->im->conf, "acme");
	const struct conf *token = conf_find(conf_find(acme, "dns"), "token_file");
	const struct conf *docker = conf_find(conf_find(t->im->conf, "discovery"), "docker");

	if (token && !node_child(t->root, DOCUMENT_GLOBAL_KEY))
		copy_token(t, token->text);
	if (acme && t->acme_file) {
		conf_comment(conf_string(acme, "import", ACME_COPY),
			"Traefik's account and certificates. Remove this line before you delete "
			"the file.");
		add_copy(t, t->acme_file, ACME_COPY);
	}
	if (node_child(t->root, DOCUMENT_VOLUMES) && !t->im->no_files)
		move_files(t, t->im->conf, &(struct traefik_list){0});
	if (docker && t->has_docker_socket)
		import_add_command(t->im, "usermod -aG docker aegislb");
}
