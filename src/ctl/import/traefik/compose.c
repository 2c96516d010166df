/* Reads the Traefik service of a Compose file: its flags or variables, ports, labels and volumes. */
#include "ctl/import/traefik/document.h"

#include "ctl/import/traefik/volumes.h"
#include "traefik/pairs.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

struct flags {
	struct import *im;
	struct node_source *source;
	struct node *root;
};

/* Expands $$, $NAME, ${NAME} and ${NAME:-default} as Compose does. */
static const char *interpolate(struct flags *f, const char *text, bool reports_unset)
{
	struct arena *a = f->source->arena;
	const char *out = "", *dollar;

	if (strlen(text) > 4096 && strchr(text, '$'))
		node_fail(f->source, "a flag or label with a $ is longer than 4096 bytes");
	while (!f->source->error && (dollar = strchr(text, '$'))) {
		bool has_braces = dollar[1] == '{' && strchr(dollar, '}');
		const char *name = dollar + 1 + has_braces, *end = name, *value, *dash;

		while (isalnum((unsigned char)*end) || *end == '_')
			end++;
		name = arena_printf(a, "%.*s", (int)(end - name), name);
		value = name[0] ? getenv(name) : "$";
		dash = end + (*end == ':');
		if (has_braces && *dash == '-' && (!value || (!value[0] && dash > end)))
			value = arena_printf(a, "%.*s", (int)strcspn(dash + 1, "}"), dash + 1);
		if (!value && reports_unset)
			import_report(f->im, IMPORT_DIFFERS, f->source->at,
				"$%s: not set, so it is empty; export it, or import the output of "
				"\"docker compose config\"",
				name);
		out = arena_printf(
			a, "%s%.*s%s", out, (int)(dollar - text), text, value ? value : "");
		text = has_braces ? strchr(end, '}') + 1 : end + (dollar[1] == '$');
	}
	return arena_printf(a, "%s%s", out, text);
}

static void read_flag(struct flags *f, const char *flag)
{
	struct arena *a = f->source->arena;
	size_t n;

	if (flag[0] != '-') {
		if (strcmp(flag, "traefik") != 0)
			import_report(f->im, IMPORT_DIFFERS, f->source->at,
				"command: expected --NAME=VALUE");
		return;
	}
	flag = interpolate(f, flag + strspn(flag, "-"), true);
	n = strcspn(flag, "=");
	node_set(f->source, f->root, arena_printf(a, "%.*s", (int)n, flag),
		flag[n] ? flag + n + 1 : "true");
}

static void read_command(struct flags *f, const struct node *command)
{
	const char *p = command->text;

	f->source->at = command->at;
	for (p += strspn(p, " \t\n"); *p; p += strspn(p, " \t\n")) {
		int n = (int)strcspn(p, " \t\n");

		read_flag(f, arena_printf(f->source->arena, "%.*s", n, p));
		p += n;
	}
	for (const struct node *n = command->first; n; n = n->next) {
		f->source->at = n->at;
		read_flag(f, n->text);
	}
}

static void read_environment(struct flags *f, const struct node *environment)
{
	for (const struct node *n = environment->first; n; n = n->next) {
		const char *name = n->key ? n->key : n->text;
		char *flag = arena_printf(f->source->arena, "%s%s%s", n->key ? n->key : "",
			n->key ? "=" : "", n->text);

		if (strncmp(flag, "TRAEFIK_", strlen("TRAEFIK_")) != 0)
			continue;
		if (n->key ? n->type == NODE_NULL
			   : !strchr(flag, '=')) /* it comes from the shell */
			flag = arena_printf(f->source->arena, "%s=$%s", name, name);
		flag += strlen("TRAEFIK");
		for (char *p = flag; *p && *p != '='; p++)
			*p = (char)(*p == '_' ? '.' : tolower((unsigned char)*p));
		flag[0] = '-';
		f->source->at = n->at;
		read_flag(f, flag);
	}
}

static const char *text_of(const struct node *map, const char *key)
{
	return node_child(map, key) ? node_child(map, key)->text : "";
}

/* Copies the published TCP ports into the tree as "[IP:]HOST:CONTAINER", for the listeners. */
static void read_ports(struct flags *f, const struct node *ports)
{
	struct node *list = node_add(f->source, f->root, "published ports", NODE_LIST);

	for (const struct node *n = list ? ports->first : NULL; n; n = n->next) {
		const char *text = !n->first
					   ? n->text
					   : arena_printf(f->source->arena, "%s:%s:%s/%s",
						     text_of(n, "host_ip"), text_of(n, "published"),
						     text_of(n, "target"), text_of(n, "protocol"));

		f->source->at = n->at;
		if (!strstr(text, "/udp"))
			node_add_scalar(f->source, list, NULL, interpolate(f, text, true));
		list->is_taken = true;
	}
}

/* Compose expands variables in a whole KEY=VALUE of a list, but only in the value of a map. */
static void read_label(struct flags *f, const struct node *n, struct node *to)
{
	struct arena *a = f->source->arena;
	const char *label = n->key ? n->key : n->text, *key, *value;
	struct node *old;

	f->source->at = n->at;
	if (!traefik_below(label, "traefik") && label[0] != '$')
		return;
	value = interpolate(f, n->text, true);
	label = traefik_below(n->key ? arena_printf(a, "%s=%s", n->key, value) : value, "traefik");
	if (!label)
		return;
	key = arena_printf(a, "%.*s", (int)strcspn(label, "="), label);
	value = strchr(label, '=') ? strchr(label, '=') + 1 : "";
	old = node_child(to, key);
	if (old)
		old->text = value;
	else
		node_add_scalar(f->source, to, key, value);
}

static void read_labels(struct flags *f, const struct node *service)
{
	static const char *const elsewhere[] = {"label_file", "extends"};
	const struct node *labels = node_child(service, "labels"), *n;
	struct node *all;

	for (size_t i = 0; i < sizeof(elsewhere) / sizeof(elsewhere[0]); i++)
		if ((n = node_child(service, elsewhere[i])))
			import_report(f->im, IMPORT_DIFFERS, n->at,
				"%s: not read, so labels may be missing; import the output of "
				"\"docker compose config\"",
				n->key);
	f->source->at = labels ? labels->at : service->at;
	if (labels && labels->type == NODE_SCALAR)
		node_fail(f->source, "labels: expected a list or a map");
	all = node_add(f->source, f->root, DOCUMENT_OWN_LABELS, NODE_MAP);
	if (!all)
		return;
	all->is_taken = true;
	for (n = labels ? labels->first : NULL; n; n = n->next)
		read_label(f, n, all);
}

/* Adds a map that only the importer reads. Returns NULL at a limit. */
static struct node *add_map(struct flags *f, const char *key)
{
	struct node *map = node_add(f->source, f->root, key, NODE_MAP);

	if (map)
		map->is_taken = true;
	return map;
}

/* Splits an entry of a map, or of a list of texts such as KEY=VALUE. Returns the key. */
static const char *split_entry(
	struct flags *f, const struct node *n, const char *separators, const char **ret_value)
{
	const char *text = interpolate(f, n->text, false);
	size_t length = strcspn(text, separators);

	*ret_value = n->key ? text : text + length + (text[length] != '\0');
	return n->key ? n->key : arena_printf(f->source->arena, "%.*s", (int)length, text);
}

static const struct node *first_of(const struct node *service, const char *key)
{
	return node_child(service, key) ? node_child(service, key)->first : NULL;
}

/* Adds Compose's configs or secrets as volumes of unknown source. `folder` is their default place. */
static void read_mounted_files(
	struct flags *f, const struct node *first, const char *folder, struct node *volumes)
{
	for (const struct node *n = first; n; n = n->next) {
		const char *name = text_of(n, node_child(n, "target") ? "target" : "source");

		name = interpolate(f, n->first ? name : n->text, false);
		f->source->at = n->at;
		node_add_scalar(f->source, volumes, volume_absolute(f->im, folder, name), "");
	}
}

static void read_volumes(struct flags *f, const struct node *service)
{
	struct node *all = add_map(f, DOCUMENT_VOLUMES);

	for (const struct node *n = all ? first_of(service, "volumes") : NULL; n; n = n->next) {
		const char *target, *source = split_entry(f, n, ":", &target);
		size_t length;

		if (n->first) {
			source = interpolate(f, text_of(n, "source"), false);
			target = interpolate(f, text_of(n, "target"), false);
		}
		if ((n->first ? text_of(n, "source") : n->text)[0] == '$')
			source = ""; /* the variable may be set in .env, which is not read */
		length = strcspn(target, ":");
		if (length == 0)
			continue;
		while (length > 0 && target[length - 1] == '/')
			length--;
		f->source->at = n->at;
		node_add_scalar(f->source, all,
			arena_printf(f->source->arena, "%.*s", (int)length, target), source);
	}
	if (all) {
		read_mounted_files(f, first_of(service, "configs"), "/", all);
		read_mounted_files(f, first_of(service, "secrets"), "/run/secrets", all);
	}
}

/* Returns the entry of `environment` that sets a variable, or NULL. */
static const struct node *find_variable(const struct node *service, const char *name)
{
	for (const struct node *n = first_of(service, "environment"); n; n = n->next) {
		const char *key = n->key ? n->key : n->text;

		if (text_starts(key, name) && strchr("=", key[strlen(name)]))
			return n;
	}
	return NULL;
}

static const char *variable_or(
	struct flags *f, const struct node *service, const char *name, const char *unset)
{
	const struct node *n = find_variable(service, name);
	const char *value = unset;

	if (n)
		split_entry(f, n, "=", &value);
	return value;
}

/* Returns the entry that sets CF_NAME or CLOUDFLARE_NAME, unless it is written as empty. */
static const struct node *cloudflare_variable(
	struct flags *f, const struct node *service, const char *name)
{
	static const char *const prefixes[] = {"CF_", "CLOUDFLARE_"};

	for (size_t i = 0; i < sizeof(prefixes) / sizeof(prefixes[0]); i++) {
		const char *full = arena_printf(f->source->arena, "%s%s", prefixes[i], name);
		const struct node *n = find_variable(service, full);

		if (n && (n->key ? n->type == NODE_NULL || n->text[0]
				 : !text_eq(n->text + strlen(full), "=")))
			return n;
	}
	return NULL;
}

/* Records where Traefik's Cloudflare token is, or that it has the account's global key instead. */
static void read_cloudflare(struct flags *f, const struct node *service)
{
	const struct node *file = cloudflare_variable(f, service, "DNS_API_TOKEN_FILE");
	const char *path = "";
	struct node *mark = NULL;

	if (file)
		split_entry(f, file, "=", &path);
	if (path[0])
		mark = node_add_scalar(f->source, f->root, DOCUMENT_TOKEN_FILE, path);
	else if (!file && !cloudflare_variable(f, service, "DNS_API_TOKEN") &&
		 (cloudflare_variable(f, service, "API_KEY") ||
			 cloudflare_variable(f, service, "API_KEY_FILE")))
		mark = node_add_scalar(f->source, f->root, DOCUMENT_GLOBAL_KEY, "");
	if (mark)
		mark->is_taken = true;
}

/* Copies what decides how Traefik's container sees names and files. */
static void read_surroundings(
	struct flags *f, const struct node *services, const struct node *service)
{
	struct node *names = add_map(f, DOCUMENT_SERVICES);
	struct node *hosts = add_map(f, DOCUMENT_EXTRA_HOSTS);
	const char *key, *value;

	for (const struct node *n = names ? services->first : NULL; n; n = n->next)
		if (n->key)
			node_add_scalar(f->source, names, n->key, "");
	for (const struct node *n = hosts ? first_of(service, "extra_hosts") : NULL; n;
		n = n->next) {
		key = split_entry(f, n, ":=", &value);
		node_add_scalar(f->source, hosts, key, value);
	}
	read_cloudflare(f, service);
	read_volumes(f, service);
}

static bool runs_traefik(struct flags *f, const struct node *service)
{
	const struct node *image = node_child(service, "image");
	const char *name = image ? interpolate(f, image->text, false) : "",
		   *slash = strrchr(name, '/');

	name = slash ? slash + 1 : name;
	return strncmp(name, "traefik", strlen("traefik")) == 0 &&
	       strchr(":@", name[strlen("traefik")]);
}

struct node *document_from_compose(struct import *im, struct node_source *s,
	const struct node *services, const struct node **ret_service)
{
	struct flags f = {im, s, node_add(s, NULL, NULL, NODE_MAP)};
	const struct node *service = services->first;

	while (service && !runs_traefik(&f, service))
		service = service->next;
	s->at = services->at;
	if (!service || !f.root)
		return node_fail(s, "services: expected a Compose service with the image traefik");
	import_report(im, IMPORT_NOTE, service->at,
		"Compose: the labels of other containers are read at run time");
	for (const struct node *other = service->next; other; other = other->next)
		if (other->key && runs_traefik(&f, other))
			import_report(im, IMPORT_DIFFERS, other->at,
				"services.%s: left out, because only the first Traefik service is "
				"imported; import it from a separate Compose file",
				other->key);
	*ret_service = service;
	if (node_child(service, "ports") && strcmp(text_of(service, "network_mode"), "host") != 0)
		read_ports(&f, node_child(service, "ports"));
	read_labels(&f, service);
	read_surroundings(&f, services, service);
	if (services->n > 1 || node_child(service, "networks")) {
		struct node *mark = node_add(s, f.root, "other containers", NODE_SCALAR);

		if (mark)
			mark->is_taken = true;
	}
	return s->error ? NULL : f.root;
}

struct node *compose_settings(struct import *im, const struct node *service, const char *key)
{
	struct node_source s = {.arena = im->arena, .at = service->at};
	struct flags f = {im, &s, node_add(&s, NULL, NULL, NODE_MAP)};
	const struct node *from = node_child(service, key);

	if (from && text_eq(key, "command"))
		read_command(&f, from);
	else if (from)
		read_environment(&f, from);
	if (s.error)
		import_report(im, IMPORT_ERROR, s.error_at, "%s", s.error);
	return f.root;
}

void compose_config_folders(
	struct import *im, const struct node *service, const char *ret[COMPOSE_FOLDERS])
{
	struct node_source s = {.arena = im->arena, .at = service->at};
	struct flags f = {im, &s, NULL};

	ret[0] = "/etc/traefik";
	ret[1] = variable_or(&f, service, "XDG_CONFIG_HOME", "/");
	ret[2] = arena_printf(im->arena, "%s/.config", variable_or(&f, service, "HOME", "/root"));
	ret[3] = interpolate(&f, text_of(service, "working_dir"), false);
}
