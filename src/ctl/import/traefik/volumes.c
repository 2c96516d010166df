#include "ctl/import/traefik/volumes.h"

#include "ctl/import/traefik/document.h"
#include "traefik/pairs.h"

#include <limits.h>
#include <string.h>
#include <unistd.h>

const char *volume_absolute(struct import *im, const char *folder, const char *path)
{
	char *result = arena_printf(im->arena, "%s/%s", path[0] == '/' ? "" : folder, path);
	char *to = result;

	for (const char *from = result; *from;) {
		if (text_starts(from, "//"))
			from++;
		else if (text_starts(from, "/./"))
			from += strlen("/.");
		else
			*to++ = *from++;
	}
	*to = '\0';
	return result;
}

const struct node *volume_of(const struct node *root, const char *path)
{
	const struct node *all = node_child(root, DOCUMENT_VOLUMES), *best = NULL;

	for (const struct node *n = all ? all->first : NULL; n; n = n->next)
		if (n->key && text_starts(path, n->key) && strchr("/", path[strlen(n->key)]) &&
			(!best || strlen(n->key) > strlen(best->key)))
			best = n;
	return best;
}

bool volume_is_bind_mount(const struct node *volume)
{
	return volume->text[0] == '/' || volume->text[0] == '.';
}

const char *volume_host_path(struct import *im, const struct node *volume, const char *path)
{
	const char *source = import_path(im, volume->at.file, volume->text);
	char folder[PATH_MAX];

	return volume_absolute(im, getcwd(folder, sizeof(folder)) ? folder : "",
		arena_printf(im->arena, "%s%s", source, path + strlen(volume->key)));
}
