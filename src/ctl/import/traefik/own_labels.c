/* Imports the labels of Traefik's own container, because discovery cannot read them once that
 * container is removed. They join the dynamic configuration under Traefik's names, NAME@docker. */
#include "ctl/import/traefik/document.h"
#include "ctl/import/traefik/internal.h"
#include "traefik/spelling.h"

bool own_labels_define(const char *name)
{
	return text_ends(name, "@docker");
}

/* In a label, a bare name belongs to the Docker provider. In the tree, it belongs to the files. */
static const char *qualified(struct arena *a, const char *option, const char *value)
{
	static const char *const references[] = {"service", "middlewares", "chain.middlewares",
		"errors.service", "tls.options", "loadbalancer.serverstransport"};
	struct traefik_list names = {0};
	size_t n = strcspn(option, "[");
	bool is_reference = false;

	for (size_t i = 0; i < COUNT(references); i++)
		is_reference |=
			strlen(references[i]) == n && strncasecmp(option, references[i], n) == 0;
	if (!is_reference || (strcasecmp(option, "tls.options") == 0 && text_eq(value, "default")))
		return value;
	for (; *(value += strspn(value, ", \t\n")); value += n) {
		n = strcspn(value, ", \t\n");
		traefik_append(a, &names,
			arena_printf(a, "%.*s%s", (int)n, value,
				memchr(value, '@', n) ? "" : "@docker"));
	}
	return traefik_join(a, names, ",");
}

/* Adds a label of a router, service or middleware to the tree. Returns false for any other label. */
static bool add_definition(struct traefik *t, struct node_source *source, const struct node *label)
{
	static const char *const kinds[] = {"http.routers", "http.services", "http.middlewares",
		"tcp.routers", "tcp.services", "tcp.middlewares"};

	for (size_t i = 0; i < COUNT(kinds); i++) {
		const char *name = traefik_below(label->key, kinds[i]);
		const char *dot = name ? strchr(name, '.') : NULL, *option, *of_server;

		if (!dot)
			continue;
		of_server = traefik_below(dot + 1, "loadbalancer.server");
		option = of_server ? arena_printf(t->arena, "loadbalancer.servers[0].%s", of_server)
				   : dot + 1;
		node_set(source, t->root,
			arena_printf(t->arena, "%s.%.*s@docker.%s", kinds[i], (int)(dot - name),
				name, option),
			qualified(t->arena, option, label->text));
		return true;
	}
	return false;
}

static void add_label(struct traefik *t, struct node_source *source, const struct node *label)
{
	const char *key = label->key;

	source->at = label->at;
	if (add_definition(t, source, label))
		return;
	if (traefik_below(key, "tls.stores.default"))
		node_set(source, t->root, key, label->text);
	else if (traefik_below(key, "http") || traefik_below(key, "tcp") ||
		 traefik_below(key, "udp"))
		import_report(t->im, IMPORT_DIFFERS, label->at, "traefik.%s: %s", key,
			traefik_why_unread(key));
	else if (strcasecmp(key, "enable") == 0 || traefik_below(key, "docker"))
		import_translated(t->im, label->at);
	else
		import_report(t->im, IMPORT_UNNECESSARY, label->at,
			"traefik.%s: Traefik ignores this label", key);
}

/* A service without a URL has Traefik itself as its server. It is usually a placeholder. */
static void skip_own_services(struct traefik *t, const char *path)
{
	const struct node *all = node_find(t->root, path);

	for (struct node *n = all ? all->first : NULL; n; n = n->next) {
		if (!n->key || !own_labels_define(n->key) || !node_find(n, "loadbalancer") ||
			node_find(n, "loadbalancer.servers[0].url"))
			continue;
		n->is_taken = true;
		import_report(t->im, IMPORT_UNNECESSARY, n->at,
			"%s.%s: its server is Traefik's own container", path, n->key);
	}
}

static bool is_enabled(const struct traefik *t, const struct node *labels)
{
	const struct node *enable = node_find(labels, "enable");

	if (!enable)
		return conf_find(t->docker, "exposed_by_default") != NULL;
	return strcasecmp(enable->text, "true") == 0 || strcasecmp(enable->text, "t") == 0 ||
	       text_eq(enable->text, "1");
}

void own_labels_read(struct traefik *t)
{
	const struct node *labels = node_child(t->root, DOCUMENT_OWN_LABELS);
	const struct node *provider = node_find(t->root, "providers.docker");
	struct node_source source = {.arena = t->arena};

	if (!labels && t->docker)
		import_report(t->im, IMPORT_NOTE, provider->at,
			"providers.docker: if Traefik's own container has labels, add its Compose "
			"file to the command line, because they disappear with it");
	if (!labels || labels->type != NODE_MAP || !labels->first)
		return;
	if (!t->docker) {
		import_report(t->im, IMPORT_DIFFERS, labels->at,
			"labels: left out, because no Docker provider was imported");
		return;
	}
	if (!is_enabled(t, labels)) {
		import_report(t->im, IMPORT_UNNECESSARY, labels->at,
			"labels: Traefik ignores them without traefik.enable=true");
		return;
	}
	for (const struct node *n = labels->first; n; n = n->next)
		add_label(t, &source, n);
	if (source.error)
		import_report(t->im, IMPORT_ERROR, source.error_at, "%s", source.error);
	skip_own_services(t, "http.services");
	skip_own_services(t, "tcp.services");
}

const char *own_labels_service(const struct traefik *t, const struct router *r)
{
	const struct node *all = node_find(t->root, "http.services"), *found = NULL;

	if (r->is.is_tcp || !own_labels_define(r->name))
		return r->is.service;
	for (const struct node *n = all ? all->first : NULL; n; n = n->next) {
		if (!n->key || !own_labels_define(n->key) ||
			(r->is.service[0] && !text_eq(n->key, r->is.service)))
			continue;
		if (found)
			return ""; /* Traefik does not choose among several either */
		found = n;
	}
	if (!found)
		return r->is.service[0] ? r->is.service : NULL;
	return node_find(found, "loadbalancer.servers[0].url") ? found->key : NULL;
}
