/* Translates logs, providers and the other global settings of the static configuration. */
#include "config-build.h"

#include "ctl/import/traefik/document.h"
#include "ctl/import/traefik/internal.h"
#include "net/addr.h"
#include "traefik/default_rule.h"
#include "url/url.h"

static const struct {
	const char *path;
	enum import_verdict verdict;
	const char *why;
} left_out[] = {
	{"global.checkNewVersion", IMPORT_UNNECESSARY, "aegislb never checks for versions"},
	{"global.sendAnonymousUsage", IMPORT_UNNECESSARY, "aegislb sends no statistics"},
	{"configFile", IMPORT_UNNECESSARY,
		"Traefik uses it only as a flag that names an existing file"},
	{"pilot", IMPORT_UNNECESSARY, "Traefik Pilot has been shut down"},
	{"experimental", IMPORT_UNNECESSARY,
		"there are no plugins; routers that use one are closed"},
	{"providers.providersThrottleDuration", IMPORT_UNNECESSARY, "changes are batched"},
	{"providers.precedence", IMPORT_NOTE, "the file wins a tie with a container"},
	{"core.strictTLSOptions", IMPORT_NOTE,
		"where the routers of a host conflict, one with its own clientAuth is always "
		"closed"},
	{"providers.docker.httpClientTimeout", IMPORT_UNNECESSARY, "the timeout is fixed"},
	{"providers.docker.swarmModeRefreshSeconds", IMPORT_UNNECESSARY, "only for Swarm"},
	{"log.noColor", IMPORT_UNNECESSARY, "the log has no colours"},
	{"log.maxSize", IMPORT_NOTE, "use journald or logrotate"},
	{"log.maxAge", IMPORT_NOTE, "use journald or logrotate"},
	{"log.maxBackups", IMPORT_NOTE, "use journald or logrotate"},
	{"log.compress", IMPORT_NOTE, "use journald or logrotate"},
	{"accessLog.bufferingSize", IMPORT_UNNECESSARY, "the log never blocks requests"},
	{"accessLog.addInternals", IMPORT_UNNECESSARY, "every request is logged"},
	{"accessLog.filters", IMPORT_UNNECESSARY, "every request is logged"},
	{"accessLog.fields", IMPORT_NOTE, "the access log has fixed fields"},
	{"tracing", IMPORT_UNNECESSARY, "there is no tracing"},
	{"udp", IMPORT_DIFFERS, "UDP is not supported"},
};

static void skip_left_out(struct traefik *t)
{
	for (size_t i = 0; i < COUNT(left_out); i++) {
		struct node *n = node_find(t->root, left_out[i].path);

		if (!n)
			continue;
		n->is_taken = true;
		import_report(t->im, left_out[i].verdict, n->at, "%s: %s", left_out[i].path,
			left_out[i].why);
	}
}

static void report_crowdsec(struct traefik *t)
{
	const struct node *plugins = node_find(t->root, "experimental.plugins");

	for (const struct node *n = plugins ? plugins->first : NULL; n; n = n->next) {
		const struct node *module = node_find(n, "moduleName");

		if (module && module->type == NODE_SCALAR && strcasestr(module->text, "crowdsec"))
			import_report(t->im, IMPORT_NOTE, module->at,
				"experimental.plugins: to use CrowdSec without its bouncer plugin, "
				"see doc/crowdsec.md");
	}
}

/* Returns a section that is present and not `false`, or NULL. */
static struct node *enabled(struct traefik *t, const char *path)
{
	struct node *n = node_find(t->root, path);

	if (!n || n->is_taken || n->type != NODE_SCALAR || strcasecmp(n->text, "false") != 0)
		return n;
	n->is_taken = true;
	import_translated(t->im, n->at);
	return NULL;
}

/* --- logs and status --- */

static void read_log_format(struct section *s, struct conf *log)
{
	if (strcasecmp(traefik_string(&s->o, "format"), "json") == 0)
		conf_string(log, "format", "json");
	traefik_note(&s->o, "filepath",
		"the log goes to standard error, and its fields differ, so a fail2ban jail needs "
		"aegislb's filter; see log.target and log.access");
}

static void read_logs(struct traefik *t)
{
	static const char *const levels[][2] = {{"trace", "debug"}, {"debug", "debug"},
		{"info", "info"}, {"warn", "warning"}, {"warning", "warning"}, {"error", "error"},
		{"fatal", "error"}, {"panic", "error"}};
	struct conf *log = conf_group(t->im->conf, "log");
	struct node *access = enabled(t, "accessLog");
	struct section s;

	section_open(t->im, "", enabled(t, "log"), &s);
	for (size_t i = 0; i < COUNT(levels); i++)
		if (strcasecmp(traefik_string(&s.o, "level"), levels[i][0]) == 0)
			conf_string(log, "level", levels[i][1]);
	read_log_format(&s, log);
	section_close(&s, "the default applies");
	section_open(t->im, "", access, &s);
	if (access)
		conf_string(log, "access", "stderr");
	read_log_format(&s, log);
	section_close(&s, "the default applies");
}

void static_enable_status(struct traefik *t)
{
	conf_group(conf_group(t->im->conf, "status"), "http");
}

static void read_status(struct traefik *t)
{
	struct node *api = enabled(t, "api"), *metrics = enabled(t, "metrics");
	const struct node *entrypoint = node_find(metrics, "prometheus.entryPoint");
	const struct node *manual = node_find(metrics, "prometheus.manualRouting");

	if (!manual || strcasecmp(manual->text, "false") == 0)
		t->prometheus = enabled(t, "metrics.prometheus");
	t->metrics_entrypoint = entrypoint ? entrypoint->text : "traefik";
	t->has_api = api != NULL;
	if (api) {
		api->is_taken = true;
		import_report(t->im, IMPORT_NOTE, api->at,
			"api: aegislb's own dashboard and API are at status.http");
	}
	if (metrics) {
		metrics->is_taken = true;
		import_report(t->im, IMPORT_NOTE, metrics->at,
			"metrics: only Prometheus is supported, with other metric names; "
			"status.http has them at /metrics, for local clients");
	}
	if (api || metrics)
		static_enable_status(t);
}

/* --- providers --- */

static void read_endpoint(struct section *s, struct conf *docker)
{
	const char *endpoint = traefik_string(&s->o, "endpoint");
	const char *host = url_split(endpoint).after_scheme;
	struct addr addr;

	if (!endpoint[0] || strcmp(endpoint, "unix:///var/run/docker.sock") == 0)
		return;
	if (strncmp(endpoint, "unix:///", strlen("unix:///")) == 0)
		conf_string(docker, "socket", host);
	else if (!text_starts(endpoint, "tcp://") && !text_starts(endpoint, "http://"))
		traefik_reject(&s->o, "endpoint", "unix:///PATH or tcp://IP:PORT");
	else if (addr_parse(host, false, &addr) || text_starts(host, "localhost:"))
		conf_string(docker, "socket", endpoint);
	else
		traefik_differs(&s->o, "endpoint",
			"a host name is not supported, so the local socket is used; set "
			"discovery.docker.socket to tcp://IP:PORT");
}

static void read_docker(struct traefik *t, struct node *node)
{
	struct conf *docker = conf_new(t->arena);
	const char *rule, *endpoint;
	struct section s;
	bool is_exposed;

	section_open(t->im, "providers", node, &s);
	read_endpoint(&s, docker);
	endpoint = traefik_string(&s.o, "endpoint");
	t->has_docker_socket = !endpoint[0] || text_ends(endpoint, "/run/docker.sock");
	section_copy_string(&s, "network", docker, "network");
	/* An empty value comes from a variable that only Compose knows. */
	is_exposed = traefik_flag(&s.o, "exposedbydefault", !node_find(node, "exposedByDefault"));
	if (is_exposed && node_child(t->root, DOCUMENT_UNCERTAIN)) {
		is_exposed = false;
		import_report(t->im, IMPORT_DIFFERS, node->at,
			"providers.docker: Traefik may use another static configuration, so only "
			"containers with traefik.enable=true are published; to publish all, set "
			"discovery.docker.exposed_by_default = true");
	}
	if (is_exposed)
		conf_bool(docker, "exposed_by_default", true);
	rule = traefik_string(&s.o, "defaultrule");
	if (!traefik_default_rule(
		    t->arena, rule, &(struct traefik_container){.service = "", .name = ""}) ||
		strlen(rule) > 511)
		traefik_differs(&s.o, "defaultrule",
			"the template is not supported; give each container a rule");
	else if (rule[0] || !is_exposed)
		conf_string(
			docker, "default_rule", rule[0] ? rule : "Host(`{{ normalize .Name }}`)");
	if (traefik_string(&s.o, "constraints")[0])
		traefik_fail(&s.o, "constraints",
			"not supported, and without it more containers would be exposed");
	if (traefik_flag(&s.o, "swarmmode", false))
		traefik_fail(&s.o, "swarmmode", "Swarm is out of scope");
	if (!traefik_flag(&s.o, "watch", true))
		traefik_differs(&s.o, "watch", "containers are always watched");
	if (traefik_flag(&s.o, "usebindportip", false))
		traefik_differs(&s.o, "usebindportip", "the container's own address is used");
	if (traefik_flag(&s.o, "allowemptyservices", false))
		traefik_differs(&s.o, "allowemptyservices",
			"the routes of an unhealthy container are removed");
	if (section_close(&s, "discovery is left off"))
		t->docker = docker;
}

/* Tests whether the file provider seems to read the static file too. A container can have that
 * file under Traefik's default name. */
static bool reads_static_file(const struct node *provider)
{
	const struct node *directory = node_find(provider, "directory");
	const struct node *file = node_find(provider, "filename");
	const char *name = file ? import_basename(file->text) : "";

	if (directory)
		return text_eq(directory->text, "/etc/traefik") ||
		       text_eq(directory->text, "/etc/traefik/");
	return text_eq(name, import_basename(provider->at.file)) ||
	       strncmp(name, "traefik.", strlen("traefik.")) == 0;
}

/* Returns why Traefik would not load a dynamic definition from `file`, or NULL. `loaded` keeps the
 * last file that it would load. */
static const char *why_unread(const struct node *provider, const char *file, const char **loaded)
{
	if (!provider)
		return "the static configuration has no providers.file";
	if (file == provider->at.file && !reads_static_file(provider))
		return "providers.file does not seem to include the static file";
	if (*loaded && *loaded != file && !node_find(provider, "directory"))
		return "providers.file names only one of the dynamic files";
	*loaded = file;
	return NULL;
}

/* Reports files whose definitions would take effect only in aegislb. `provider` may be NULL. */
static void report_unread(struct traefik *t, const struct node *provider)
{
	static const char *const sections[] = {"http", "tcp", "tls"};
	const char *loaded = NULL, *why;

	for (size_t i = 0; i < COUNT(sections); i++) {
		const struct node *section = node_find(t->root, sections[i]);

		for (const struct node *kind = section ? section->first : NULL; kind;
			kind = kind->next)
			for (const struct node *n = kind->first; n; n = n->next)
				if ((why = why_unread(provider, n->at.file, &loaded)))
					import_report(t->im, IMPORT_DIFFERS,
						(struct import_place){n->at.file, 0},
						"%s: imported, but Traefik may not load it: %s",
						sections[i], why);
	}
}

static void read_providers(struct traefik *t)
{
	struct node *docker = enabled(t, "providers.docker"), *file = enabled(t, "providers.file");

	if (docker)
		read_docker(t, docker);
	if (node_find(t->root, "entryPoints") || node_find(t->root, "providers"))
		report_unread(t, file);
	if (!file)
		return;
	file->is_taken = true;
	if (node_find(t->root, "http") || node_find(t->root, "tcp") || node_find(t->root, "tls"))
		import_report(t->im, IMPORT_NOTE, file->at,
			"providers.file: only the files on the command line are imported; later "
			"changes need a reload");
	else
		import_report(t->im, IMPORT_DIFFERS, file->at,
			"providers.file: add the dynamic files to the command line");
}

void static_read(struct traefik *t)
{
	skip_left_out(t);
	report_crowdsec(t);
	read_logs(t);
	read_status(t);
	read_providers(t);
}
