/* Writes the commands that give aegislb Traefik's secrets and its access to Docker. */
#include "config-build.h"

#include "ctl/import/traefik/document.h"
#include "ctl/import/traefik/internal.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>

#define PROCESS "/proc/$(pidof traefik)"
#define INSTALL "install -m 600 -o aegislb"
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

/* Returns the innermost volume that holds a path of Traefik's container, or NULL. */
static const struct node *volume_of(const struct traefik *t, const char *path)
{
	const struct node *all = node_child(t->root, DOCUMENT_VOLUMES), *best = NULL;

	for (const struct node *n = all ? all->first : NULL; n; n = n->next)
		if (n->key && text_starts(path, n->key) && strchr("/", path[strlen(n->key)]) &&
			(!best || strlen(n->key) > strlen(best->key)))
			best = n;
	return best;
}

const char *commands_find_file(struct traefik *t, const char *path)
{
	bool is_in_container = node_child(t->root, DOCUMENT_VOLUMES) != NULL;
	const struct node *volume;
	struct stat status;
	const char *here;
	char *real;

	if (is_in_container && path[0] != '/') /* the image's working directory is / */
		path = arena_printf(t->arena, "/%s", path + 2 * text_starts(path, "./"));
	volume = volume_of(t, path);
	if (t->im->no_files || (is_in_container && !volume))
		return NULL;
	if (volume && volume->text[0] != '/' && volume->text[0] != '.')
		return through_process(t, path);
	here = !volume ? path
		       : arena_printf(t->arena, "%s%s",
				 import_path(t->im, volume->at.file, volume->text),
				 path + strlen(volume->key));
	if (stat(here, &status) < 0)
		return errno == EACCES ? through_process(t, path) : NULL;
	real = status.st_size > 0 && S_ISREG(status.st_mode) ? realpath(here, NULL) : NULL;
	path = real ? shell_word(t->arena, arena_strdup(t->arena, real)) : NULL;
	free(real);
	return path;
}

/* Without the variable, no file is written, so `aegislb -c` still fails. */
static void copy_token(struct traefik *t, const char *to)
{
	const struct node *file = node_child(t->root, DOCUMENT_TOKEN_FILE);

	if (file) {
		import_add_command(t->im, arena_printf(t->arena, INSTALL " %s %s",
						  through_process(t, file->text), to));
		return;
	}
	import_add_command(t->im, "token=$(tr '\\0' '\\n' <" PROCESS "/environ | sed -nE "
				  "'s/^(CF|CLOUDFLARE)_DNS_API_TOKEN=//p' | head -n 1)");
	import_add_command(t->im,
		arena_printf(t->arena,
			"[ \"$token\" ] && echo \"$token\" | " INSTALL " /dev/stdin %s", to));
}

void commands_write(struct traefik *t)
{
	struct conf *acme = conf_find(t->im->conf, "acme");
	const struct conf *token = conf_find(conf_find(acme, "dns"), "token_file");
	const struct conf *docker = conf_find(conf_find(t->im->conf, "discovery"), "docker");

	if (token)
		copy_token(t, token->text);
	if (acme && t->acme_file) {
		conf_comment(conf_string(acme, "import", ACME_COPY),
			"Traefik's account and certificates. Remove this line before you delete "
			"the file.");
		import_add_command(
			t->im, arena_printf(t->arena, INSTALL " %s " ACME_COPY, t->acme_file));
	}
	if (docker && t->has_docker_socket)
		import_add_command(t->im, "usermod -aG docker aegislb");
}
