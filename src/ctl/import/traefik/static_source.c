#include "ctl/import/traefik/static_source.h"

#include "ctl/import/traefik/internal.h"
#include "ctl/import/traefik/volumes.h"

#include <errno.h>
#include <sys/stat.h>

struct choice {
	struct import *im;
	struct document *documents;
	size_t n;
	struct document *compose; /* the first Compose file; may be NULL */
	struct document *file;	  /* the static file; NULL: flags or variables apply */
	/* The Compose setting that can give Traefik a file which this machine does not show */
	const struct node *hidden;
	const char *hidden_path; /* that file, if the setting names it */
	bool is_certain;
};

static const char *const extensions[] = {"toml", "yaml", "yml"};

static bool is_static(const struct node *n)
{
	static const char *const keys[] = {"accessLog", "api", "certificatesResolvers",
		"configFile", "core", "entryPoints", "experimental", "global", "hostResolver",
		"log", "metrics", "ocsp", "ping", "providers", "serversTransport", "spiffe",
		"tcpServersTransport", "tracing"};

	for (size_t i = 0; n->key && i < COUNT(keys); i++)
		if (strcasecmp(n->key, keys[i]) == 0)
			return true;
	return false;
}

/* Returns the first part of a static configuration that decides on traffic, or NULL. */
static const struct node *traffic_part(const struct node *root)
{
	const struct node *entrypoints = node_find(root, "entryPoints");

	return entrypoints ? entrypoints : node_find(root, "providers");
}

static void doubt(struct choice *c, struct import_place at, const char *why)
{
	c->is_certain = false;
	import_report(c->im, IMPORT_DIFFERS, at, "%s", why);
}

/* --- the files of the container --- */

/* Returns the document with the content of a file on this machine, or NULL if that is unreadable. */
static struct document *load(struct choice *c, const char *path)
{
	struct import_file file;

	if (import_read(c->im, path, &file))
		return NULL;
	for (size_t i = 0; i < c->n; i++)
		if (!c->documents[i].service && text_eq(c->documents[i].file.text, file.text))
			return &c->documents[i];
	import_report(c->im, IMPORT_NOTE, (struct import_place){file.name, 0},
		"imported too, because Compose mounts it as Traefik's static file");
	c->documents[c->n] = document_parse(c->im, &file);
	return &c->documents[c->n++];
}

/* Looks for a file in the container. `flag` is the --configFile that names it, or NULL. Returns true
 * if Traefik's search ends there. */
static bool look_at(struct choice *c, const char *path, const struct node *flag)
{
	const struct node *volume = volume_of(c->compose->root, path);
	struct stat status;

	if (volume && volume_is_bind_mount(volume) && !c->im->no_files) {
		const char *here = volume_host_path(c->im, volume, path);

		if (stat(here, &status) == 0)
			c->file = S_ISREG(status.st_mode) ? load(c, here) : NULL;
		else if (errno == ENOENT &&
			 stat(volume_host_path(c->im, volume, volume->key), &status) == 0)
			return false;
	}
	if (volume && (flag || text_eq(volume->key, path))) {
		c->hidden = volume;
		c->hidden_path = path;
	} else if (!c->hidden) {
		c->hidden = flag ? flag : volume;
	}
	return c->file || c->hidden_path;
}

/* Follows Traefik's search, which goes on to the default names if the file of --configFile is absent. */
static void search_container(struct choice *c, const struct node *flag)
{
	static const char *const unread[] = {"build", "entrypoint", "extends", "volumes_from"};
	const char *folders[COMPOSE_FOLDERS];

	compose_config_folders(c->im, c->compose->service, folders);
	if (flag && flag->text[0] &&
		look_at(c, volume_absolute(c->im, folders[COMPOSE_FOLDERS - 1], flag->text), flag))
		return;
	for (size_t i = 0; i < COMPOSE_FOLDERS; i++)
		for (size_t e = 0; e < COUNT(extensions); e++) {
			const char *name = arena_printf(c->im->arena, "traefik.%s", extensions[e]);

			if (look_at(c, volume_absolute(c->im, folders[i], name), NULL))
				return;
		}
	for (size_t i = 0; !c->hidden && i < COUNT(unread); i++)
		c->hidden = node_child(c->compose->service, unread[i]);
}

/* --- the files of the command line --- */

/* Returns the position of a file's name in Traefik's search. */
static size_t rank(const struct document *d)
{
	const char *name = import_basename(d->file.name);
	size_t i = 0;

	while (i < COUNT(extensions) &&
		!(text_starts(name, "traefik.") && text_eq(strchr(name, '.') + 1, extensions[i])))
		i++;
	return i;
}

static bool is_static_file(const struct document *d)
{
	return !d->service && traffic_part(d->root);
}

static void choose_given_file(struct choice *c)
{
	for (struct document *d = c->documents; d < c->documents + c->n; d++)
		if (is_static_file(d) && (!c->file || rank(d) < rank(c->file)))
			c->file = d;
	for (const struct document *d = c->documents; d < c->documents + c->n; d++)
		if (is_static_file(d) && d != c->file)
			doubt(c, traffic_part(d->root)->at,
				"Traefik reads only one static configuration; leave the other "
				"files out");
}

/* --- the choice --- */

/* Decides without having found a file in the container. `settings` are the flags or variables. */
static void choose_for_container(struct choice *c, const struct node *settings)
{
	choose_given_file(c);
	if (c->file && !c->hidden && settings->first) {
		doubt(c, traffic_part(c->file->root)->at,
			"Compose does not mount this file where Traefik looks for it; leave it "
			"out, "
			"or import the output of \"docker compose config\"");
		/* Without an entry point, the settings are more likely left over than the file. */
		if (node_find(settings, "entryPoints"))
			c->file = NULL;
	} else if (!c->file && c->hidden_path) {
		import_report(c->im, IMPORT_ERROR, c->hidden->at,
			"%s: Traefik takes its static configuration only from this file, which the "
			"importer cannot read; add a copy of it to the command line",
			c->hidden_path);
	} else if (!c->file && c->hidden) {
		doubt(c, c->hidden->at,
			arena_printf(c->im->arena,
				"%s: can give Traefik a static file, which would replace all flags "
				"and variables; if there is one, add a copy of it to the command "
				"line",
				c->hidden->key));
	}
}

/* Returns the flags or variables under `key` of a Compose service. Only used ones cause reports. */
static struct node *read_settings(
	struct choice *c, const struct document *d, const char *key, bool is_used)
{
	struct import silent = {.arena = c->im->arena};

	return compose_settings(is_used ? c->im : &silent, d->service, key);
}

/* Returns the key of the Compose service that Traefik uses if it finds no file. */
static const char *choose_source(struct choice *c)
{
	const struct node *flags = read_settings(c, c->compose, "command", false);
	const struct node *env_file = node_child(c->compose->service, "env_file");
	const char *key = flags->first ? "command" : "environment";

	search_container(c, node_find(flags, "configFile"));
	if (!c->file)
		choose_for_container(c, read_settings(c, c->compose, key, false));
	if (!c->file && !flags->first && env_file)
		doubt(c, env_file->at,
			"env_file: not read, so TRAEFIK_ variables may be missing; import the "
			"output "
			"of \"docker compose config\"");
	return key;
}

/* Removes the static settings from a tree, and reports each section. */
static void drop_static(struct choice *c, struct node *root, const char *kind, const char *source)
{
	struct node *n = root->first, *next;

	root->first = root->last = NULL;
	for (root->n = 0; n; n = next) {
		next = n->next;
		if (!is_static(n))
			node_append(root, n);
		else if (text_eq(kind, "flags") && strcasecmp(n->key, "configFile") == 0)
			import_translated(c->im, n->at);
		else
			import_report(c->im, IMPORT_NOTE, n->at,
				"%s: these %s are left out, because Traefik takes its static "
				"configuration only from %s",
				n->key, kind, source);
	}
}

/* Adds a service's flags or variables to its tree if `key` is the `used` one, or else reports them. */
static void settle_service(
	struct choice *c, struct document *d, const char *key, const char *used, const char *source)
{
	bool is_used = !c->file && d == c->compose && text_eq(key, used);
	struct node *settings = read_settings(c, d, key, is_used);

	if (!is_used)
		drop_static(c, settings, text_eq(key, "command") ? "flags" : "variables", source);
	for (struct node *n = is_used ? settings->first : NULL, *next; n; n = next) {
		next = n->next;
		node_append(d->root, n);
	}
}

bool static_source_choose(struct import *im, struct document *documents, size_t *n)
{
	struct choice c = {.im = im, .documents = documents, .n = *n, .is_certain = true};
	const char *key = "", *source;

	for (struct document *d = documents; d < documents + *n; d++)
		if (d->service && !c.compose)
			c.compose = d;
		else if (d->service)
			doubt(&c, d->service->at,
				"only the first Compose file decides on the static configuration; "
				"import the output of \"docker compose config\"");
	if (c.compose)
		key = choose_source(&c);
	else
		choose_given_file(&c);
	*n = c.n;
	source = text_eq(key, "command") ? "its flags" : "its variables";
	if (c.file)
		source = c.file->file.name;
	for (struct document *d = documents; d < documents + *n; d++)
		if (d->service) {
			settle_service(&c, d, "command", key, source);
			settle_service(&c, d, "environment", key, source);
		} else if (d != c.file && (c.file || c.compose)) {
			drop_static(&c, d->root, "settings", source);
		}
	return c.is_certain;
}
