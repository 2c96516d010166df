#include "config/discovered/discovery.h"

#include "base/nearest.h"
#include "config/middleware/settings.h"
#include "config/sites/sites.h"
#include "traefik/default_rule.h"
#include "traefik/pairs.h"
#include "url/url.h"

#include <errno.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>
#include <sys/un.h>

enum { NAMES_MAX = (CONFIG_DOCKER_TEXT_SIZE - 2) / (CONFIG_NAME_MAX + 1) };
enum { SOCKET_NAME_MAX = sizeof(((struct sockaddr_un *)0)->sun_path) - 1 };

#define SOCKET_EXPECTED                                                                            \
	"the path of Docker's socket such as \"/var/run/docker.sock\", or \"tcp://IP:PORT\""
#define ENTRYPOINT_EXPECTED "the name of a listener"

bool config_docker_address(const char *socket, struct addr *ret)
{
	const char *host = url_split(socket).after_scheme;
	char text[ADDR_TEXT_MAX];

	if (!text_starts(socket, "tcp://") && !text_starts(socket, "http://"))
		return false;
	if (strncmp(host, "localhost:", strlen("localhost:")) != 0)
		return addr_parse(host, false, ret);
	snprintf(text, sizeof(text), "127.0.0.1%.8s", host + strlen("localhost"));
	return addr_parse(text, false, ret);
}

/* A missing socket is only a warning, because Docker may start later. */
static void read_socket(struct config_reader *r, const config_setting_t *s, void *to)
{
	const char *text = config_setting_get_string(s), *path = NULL;
	struct addr addr;
	struct stat st;

	if (text && config_docker_address(text, &addr)) {
		*(const char **)to = arena_strdup(r->arena, text);
		return;
	}
	if (text && strncmp(text, "unix:///", strlen("unix:///")) == 0 &&
		strlen(text) <= SOCKET_NAME_MAX)
		path = arena_strdup(r->arena, text + strlen("unix://"));
	else
		config_read_path(r, s, SOCKET_NAME_MAX, SOCKET_EXPECTED, &path);
	if (!path)
		return;
	memcpy(to, &path, sizeof(path));
	if (stat(path, &st) < 0)
		config_warning_unlisted(r, s,
			"found \"%s\": %s; discovery starts when Docker is available", path,
			strerror(errno));
}

static bool belongs_to(const char *listener, const char *entrypoint)
{
	return strcasecmp(listener, entrypoint) == 0 || traefik_below(listener, entrypoint);
}

bool config_entrypoint_is_called(const struct config_entrypoint *e, const char *name)
{
	return belongs_to(e->name, name) || (e->uses_alias && strcasecmp(e->alias, name) == 0);
}

/* Returns the second name of a listener of `sites`, unless another listener has that name, or NULL. */
static const char *alias_of(const struct config *c, const char *listener)
{
	const char *alias = sites_listener_alias(listener);

	for (size_t i = 0; alias && i < c->n_listeners; i++)
		if (c->listeners[i].name && belongs_to(c->listeners[i].name, alias))
			return NULL;
	return alias;
}

static void refuse_entrypoint(struct config_reader *r, const config_setting_t *s, const char *near)
{
	const struct config *c = r->config;
	const char *name = near;

	for (size_t i = 0; i < c->n_listeners && !name; i++)
		if (c->listeners[i].mode == MODE_HTTP || i == c->n_listeners - 1)
			name = c->listeners[i].name;
	if (!name)
		config_error_as(r, CONFIG_UNDEFINED, s, SITES_EMPTY,
			"found %s; expected " ENTRYPOINT_EXPECTED
			", but the file has none; " SITES_FOR_CONTAINERS,
			config_found(r, s));
	else
		config_error_as(r, CONFIG_UNDEFINED, s,
			near ? NULL : arena_printf(r->scratch, "entrypoint = \"%s\";", name),
			"found %s; expected " ENTRYPOINT_EXPECTED "%s", config_found(r, s),
			near ? arena_printf(r->scratch, "; did you mean \"%s\"?", near) : "");
}

static void read_entrypoint(struct config_reader *r, const config_setting_t *s, void *to)
{
	const char *name = config_read_text(r, s, 1024, ENTRYPOINT_EXPECTED);
	struct nearest near = nearest_to(name ? name : "");

	for (size_t i = 0; name && i < r->config->n_listeners; i++) {
		const struct config_listener *l = &r->config->listeners[i];
		const char *alias =
			config_lookup(s->config, "sites") ? alias_of(r->config, l->name) : NULL;

		if (!l->name)
			continue;
		if (text_eq(l->name, name) || text_eq(alias, name)) {
			struct config_entrypoint *e = to;

			*e = (struct config_entrypoint){.mode = l->mode,
				.uses_alias = text_eq(alias, name),
				.tls = l->tls != NULL,
				.acme = l->tls && config_acme_is_on(&l->tls->acme)};
			snprintf(e->name, sizeof(e->name), "%s", l->name);
			snprintf(e->alias, sizeof(e->alias), "%s", alias ? alias : "");
			return;
		}
		nearest_try(&near, l->name);
	}
	if (!name)
		return;
	refuse_entrypoint(r, s, near.best);
}

struct reading {
	const char *socket;
	struct config_entrypoint *entrypoints, *defaults;
	const char **transports, **options;
	size_t n_defaults, n_transports, n_options;
	struct config_docker docker;
};

static void read_network(struct config_reader *r, const config_setting_t *s, void *to)
{
	const char *text =
		config_read_text(r, s, CONFIG_DOCKER_TEXT_SIZE - 1, "the name of a network");

	snprintf(to, CONFIG_DOCKER_TEXT_SIZE, "%s", text ? text : "");
}

static void read_default_rule(struct config_reader *r, const config_setting_t *s, void *to)
{
	static const char expected[] = "a rule that uses only .Name, .ContainerName, index "
				       ".Labels, normalize, lower and trimPrefix";
	const char *text = config_read_text(r, s, CONFIG_DOCKER_TEXT_SIZE - 1, expected);

	if (text && !traefik_default_rule(r->scratch, text,
			    &(struct traefik_container){.service = "", .name = ""}))
		config_error_found(r, s, expected);
	snprintf(to, CONFIG_DOCKER_TEXT_SIZE, "%s", text ? text : "");
}

static void read_name(struct config_reader *r, const config_setting_t *s, void *to)
{
	static const char expected[] = "a name, without @file";
	const char *name = config_read_text(r, s, CONFIG_NAME_MAX, expected);

	if (name && !config_name(name))
		config_error_found(r, s, expected);
	*(const char **)to = arena_strdup(r->arena, name ? name : "");
}

/* Stores the names as ",a,b,". */
static void join_names(const char **names, size_t n, char ret[CONFIG_DOCKER_TEXT_SIZE])
{
	size_t at = 0;

	for (size_t i = 0; i < n && i < NAMES_MAX; i++)
		at += (size_t)snprintf(
			ret + at, CONFIG_DOCKER_TEXT_SIZE - at, "%s%s,", i ? "" : ",", names[i]);
}

/* Lists, in the same form, the middleware that the file defines in place of a container. */
static void list_middleware(
	struct config_reader *r, const config_setting_t *s, struct config_docker *d)
{
	size_t at = 0;

	for (const struct config_middleware *m = r->config->middleware; m && m->name; m = m->next) {
		if (!text_starts(m->name, CONFIG_DISCOVERED_PREFIX))
			continue;
		if (at + strlen(m->name) >= sizeof(d->middleware))
			config_warning(r, s,
				"labels cannot use middleware \"%s\", because such names exceed 4 "
				"KiB in all",
				m->name);
		else
			at += (size_t)snprintf(d->middleware + at, sizeof(d->middleware) - at,
				"%s%s,", at ? "" : ",", m->name + strlen(CONFIG_DISCOVERED_PREFIX));
	}
}

bool config_docker_lists(const char *names, const char *name)
{
	char wanted[CONFIG_NAME_MAX + 3];

	snprintf(wanted, sizeof(wanted), ",%.63s,", name ? name : "");
	return name && config_name(name) && strstr(names, wanted);
}

/* Labels that are left over from Traefik must not be published unless the file asks for its names. */
static void share_aliases(struct reading *in)
{
	struct config_entrypoint *list = in->entrypoints;
	size_t n = in->docker.n_entrypoints;
	bool is_used = false;

	for (size_t i = 0; i < in->n_defaults; i++)
		is_used |= in->defaults[i].uses_alias;
	for (size_t i = 0; i < n; i++)
		is_used |= list[i].uses_alias;
	for (size_t i = 0; i < n; i++)
		list[i].uses_alias = is_used && list[i].alias[0];
}

/* A listener may be listed under both of its names. Returns the new length. */
static size_t drop_repeated(struct config_entrypoint *list, size_t n)
{
	size_t kept = 0;

	for (size_t i = 0; i < n; i++) {
		size_t k = 0;

		while (k < kept && !(list[i].alias[0] && text_eq(list[k].name, list[i].name)))
			k++;
		if (k == kept)
			list[kept++] = list[i];
	}
	return kept;
}

static void mark_defaults(struct config_reader *r, const config_setting_t *s, struct reading *in)
{
	struct config_docker *d = &in->docker;
	size_t found = 0;

	for (size_t i = 0; in->n_defaults > 0 && i < d->n_entrypoints && i < CONFIG_ENTRYPOINTS_MAX;
		i++) {
		size_t k = 0;

		while (k < in->n_defaults &&
			strcmp(in->defaults[k].name, d->entrypoints[i].name) != 0)
			k++;
		d->entrypoints[i].is_named_only = k == in->n_defaults;
		found += k < in->n_defaults;
	}
	if (found < in->n_defaults)
		config_error(r, config_setting_get_member(s, "default_entrypoint"),
			"expected only listeners that are also in entrypoint, each once");
}

static const struct config_key docker_keys[] = {
	CONFIG_KEY_OWN("socket", reading, socket, read_socket, .print = config_show_string),
	{.name = "entrypoint",
		.type = CONFIG_LIST,
		.read = read_entrypoint,
		.required = true,
		.min = 1,
		.max = CONFIG_ENTRYPOINTS_MAX,
		.expected = ENTRYPOINT_EXPECTED " that gets the containers' routes",
		CONFIG_ELEMENTS(reading, entrypoints, docker.n_entrypoints)},
	{.name = "default_entrypoint",
		.type = CONFIG_LIST,
		.read = read_entrypoint,
		.min = 1,
		.max = CONFIG_ENTRYPOINTS_MAX,
		.expected = ENTRYPOINT_EXPECTED,
		CONFIG_ELEMENTS(reading, defaults, n_defaults)},
	{.name = "insecure_transports",
		.type = CONFIG_LIST,
		.read = read_name,
		.max = NAMES_MAX,
		.expected = "a list of up to 7 names of servers transports",
		CONFIG_ELEMENTS(reading, transports, n_transports)},
	{.name = "tls_options",
		.type = CONFIG_LIST,
		.read = read_name,
		.max = NAMES_MAX,
		.expected = "a list of up to 7 names of TLS options",
		CONFIG_ELEMENTS(reading, options, n_options)},
	CONFIG_KEY("entrypoint_tls", CONFIG_FLAG, reading, docker.entrypoint_tls,
		.hides_default = true),
	CONFIG_KEY("exposed_by_default", CONFIG_FLAG, reading, docker.exposed_by_default),
	CONFIG_KEY_TIMEOUT("restart_wait", reading, docker.restart_wait_ms, CONFIG_DAY_MS),
	CONFIG_KEY_OWN("network", reading, docker.network, read_network),
	CONFIG_KEY_OWN("default_rule", reading, docker.default_rule, read_default_rule),
	{0},
};

static void read_docker(struct config_reader *r, const config_setting_t *s, void *to)
{
	struct reading *in = arena_alloc(r->arena, sizeof(*in));
	struct config_docker *docker = &in->docker;
	const char *names = "";

	in->socket = "/var/run/docker.sock";
	config_read_group(r, s, docker_keys, in);
	config_need(r->errors, NEED_DOCKER, in->socket);
	share_aliases(in);
	docker->n_entrypoints = drop_repeated(in->entrypoints, docker->n_entrypoints);
	docker->has_entrypoint_tls = config_setting_get_member(s, "entrypoint_tls") != NULL;
	if (docker->exposed_by_default && !config_setting_get_member(s, "default_rule"))
		snprintf(docker->default_rule, sizeof(docker->default_rule),
			"Host(`{{ normalize .Name }}`)");
	for (size_t i = 0; i < docker->n_entrypoints && i < CONFIG_ENTRYPOINTS_MAX; i++) {
		docker->entrypoints[i] = in->entrypoints[i];
		names = arena_printf(
			r->arena, "%s%s%s", names, i > 0 ? "," : "", in->entrypoints[i].name);
	}
	mark_defaults(r, s, in);
	list_middleware(r, s, docker);
	join_names(in->transports, in->n_transports, docker->insecure_transports);
	join_names(in->options, in->n_options, docker->tls_options);
	*(struct config_discovery *)to = (struct config_discovery){
		.socket = in->socket, .entrypoint = names, .docker = docker};
}

static bool entrypoint_eq(const struct config_entrypoint *a, const struct config_entrypoint *b)
{
	return text_eq(a->name, b->name) && text_eq(a->alias, b->alias) &&
	       a->uses_alias == b->uses_alias && a->mode == b->mode && a->tls == b->tls &&
	       a->acme == b->acme && a->is_named_only == b->is_named_only;
}

bool config_docker_eq(const struct config_docker *a, const struct config_docker *b)
{
	if (a->n_entrypoints != b->n_entrypoints)
		return false;
	for (size_t i = 0; i < a->n_entrypoints; i++)
		if (!entrypoint_eq(&a->entrypoints[i], &b->entrypoints[i]))
			return false;
	return text_eq(a->network, b->network) && text_eq(a->default_rule, b->default_rule) &&
	       text_eq(a->insecure_transports, b->insecure_transports) &&
	       text_eq(a->tls_options, b->tls_options) && text_eq(a->middleware, b->middleware) &&
	       a->exposed_by_default == b->exposed_by_default &&
	       a->restart_wait_ms == b->restart_wait_ms &&
	       a->has_entrypoint_tls == b->has_entrypoint_tls &&
	       a->entrypoint_tls == b->entrypoint_tls;
}

bool config_is_entrypoint(const struct config *c, const char *name)
{
	for (size_t i = 0; i < c->discovery.docker->n_entrypoints; i++)
		if (strcmp(c->discovery.docker->entrypoints[i].name, name) == 0)
			return true;
	return false;
}

static const struct config_key discovery_keys[] = {
	{.name = "docker",
		.type = CONFIG_OWN,
		.read = read_docker,
		.required = true,
		.expected = "docker = { entrypoint = \"NAME\"; }"},
	{0},
};

void config_read_discovery(struct config_reader *r, const config_setting_t *s, void *to)
{
	config_read_group(r, s, discovery_keys, to);
	config_print_empty_sites(r, config_setting_parent(s)); /* the aliases depend on it */
}
