#include "ctl/import/traefik/traefik.h"

#include "ctl/import/ports.h"
#include "ctl/import/public_routes.h"
#include "ctl/import/traefik/document.h"
#include "ctl/import/traefik/internal.h"

enum { STATUS_PORT = 8081 };

/* Returns false, with an error, if the files cannot be a configuration of Traefik 2 or 3. */
static bool check_version(struct traefik *t)
{
	static const char *const v1[] = {
		"frontends", "backends", "defaultEntryPoints", "docker", "file"};
	static const char *const known[] = {"entryPoints", "providers", "http", "tcp"};

	for (size_t i = 0; i < COUNT(v1); i++)
		if (node_find(t->root, v1[i])) {
			import_report(t->im, IMPORT_ERROR, node_find(t->root, v1[i])->at,
				"%s: this is a setting of Traefik 1; expected the format of "
				"Traefik 2 or 3",
				v1[i]);
			return false;
		}
	for (size_t i = 0; i < COUNT(known); i++)
		if (node_find(t->root, known[i]))
			return true;
	import_report(t->im, IMPORT_ERROR, t->root->at,
		"found no entryPoints, providers, http or tcp section; expected Traefik's static "
		"and dynamic files");
	return false;
}

static size_t count(const struct traefik *t, const char *path)
{
	const struct node *n = node_find(t->root, path);

	return n ? n->n : 0;
}

void import_traefik(struct import *im, const struct import_file *files, size_t n)
{
	struct traefik t = {.im = im, .arena = im->arena, .root = document_read(im, files, n)};

	if (!t.root || !check_version(&t))
		return;
	static_read(&t);
	own_labels_read(&t);
	/* Each entry point can add a redirection, `ping` and `metrics` one router each, and each HTTP
	 * router a refusal. */
	t.routers = arena_array(t.arena,
		2 * count(&t, "http.routers") + count(&t, "tcp.routers") +
			count(&t, "entryPoints") + 2,
		sizeof(*t.routers));
	resolvers_read(&t);
	tls_read(&t);
	transports_read(&t);
	entrypoints_read(&t);
	services_translate(&t);
	middleware_translate(&t);
	routers_translate(&t);
	listeners_write(&t);
	if (t.uses_acme)
		conf_copy(im->conf, "acme", t.acme);
	if (conf_find(t.docker, "entrypoint"))
		conf_copy(conf_group(im->conf, "discovery"), "docker", t.docker);
	commands_write(&t);
	public_routes_mark(im);
	ports_bind_status(im->conf, STATUS_PORT);
	conf_keep(conf_list(im->conf, "backends"));
	section_report_rest(im, "", t.root);
}
